"""When the endpoints files of services are looked at.

Ten times a second, if a service has a backend or a request waits for one. The files of services that sleep
take turns, a hundred in a round. While more than a hundred services all sleep, a round comes once a second.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from typing import Protocol

from noctaya_service.process.supervisor import Supervisor

INTERVAL = 0.1
"""Seconds between two rounds."""
IDLE_INTERVAL = 1.0
"""Seconds between two rounds while many services sleep and none is awake."""
ASLEEP = 100
"""Files of sleeping services that are looked at in a round."""


class EndpointsFile(Protocol):
    """The file of one service."""

    @property
    def asleep(self) -> bool:
        """Whether there is no backend, and no request waits for one."""

    def look(self) -> None:
        """Take up what it says now."""


class EndpointFiles:
    """One task looks at all; `supervisor` keeps it alive."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor
        self._files: deque[EndpointsFile] = deque()
        self._awake: set[EndpointsFile] = set()
        self._woken = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def follow(self, file: EndpointsFile) -> None:
        """Look at it from now on."""
        self._files.append(file)
        self.wake(file)
        if self._task is None:
            self._task = self._supervisor.start("discovery", self._follow)

    def wake(self, file: EndpointsFile) -> None:
        """A request waits for a backend of this service."""
        self._awake.add(file)
        self._woken.set()

    async def leave(self, file: EndpointsFile) -> None:
        """Look at it no more."""
        self._files.remove(file)
        self._awake.discard(file)
        if not self._files and self._task is not None:
            task, self._task = self._task, None
            task.cancel()
            await asyncio.wait([task])

    async def _follow(self) -> None:
        while True:
            if self._awake or len(self._files) <= ASLEEP:
                await asyncio.sleep(INTERVAL)
            else:
                self._woken.clear()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(IDLE_INTERVAL):
                        await self._woken.wait()
            self.look()

    def look(self) -> None:
        """One round."""
        looked = set(self._awake)
        for _ in range(min(ASLEEP, len(self._files))):
            looked.add(self._files[0])
            self._files.rotate(-1)
        for file in looked:
            file.look()
            if file.asleep:
                self._awake.discard(file)
            else:
                self._awake.add(file)
