"""When the endpoints files of services are looked at.

Each file is looked at when the system tells of its change. While a service has a backend or a request waits
for one, its file is also looked at ten times a second, so that no request depends on an event.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Protocol

from noctaya_service.process.file_events import SWAPPED, FileEvents
from noctaya_service.process.supervisor import Supervisor

INTERVAL = 0.1
"""Seconds between two looks."""
FILES_PER_SECOND = 1000
"""The most files of sleeping services that are looked at while the system gives no watch."""


class EndpointsFile(Protocol):
    """The file of one service."""

    @property
    def asleep(self) -> bool:
        """Whether there is no backend, and no request waits for one."""

    def look(self) -> None:
        """Take up what it says now."""


class EndpointFiles:
    """Two tasks look at all; `supervisor` keeps them alive."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor
        self._by_name: dict[str, list[EndpointsFile]] = {}
        self._folders: Counter[Path] = Counter()
        self._awake: set[EndpointsFile] = set()
        self._woken = asyncio.Event()
        self._events: FileEvents | None = None
        self._tasks: list[asyncio.Task[None]] = []

    def follow(self, file: EndpointsFile, path: Path) -> None:
        """Look at it from now on."""
        self._by_name.setdefault(path.name, []).append(file)
        self._folders[path.parent] += 1
        self.wake(file)
        if self._events is not None and self._folders[path.parent] == 1:
            self._events.wake()
        if not self._tasks:
            jobs = self._follow_events, self._follow_awake
            self._tasks = [self._supervisor.start("discovery", job) for job in jobs]

    def wake(self, file: EndpointsFile) -> None:
        """A request waits for a backend of this service."""
        self._awake.add(file)
        self._woken.set()

    async def leave(self, file: EndpointsFile, path: Path) -> None:
        """Look at it no more."""
        self._by_name[path.name].remove(file)
        if not self._by_name[path.name]:
            del self._by_name[path.name]
        self._folders -= Counter([path.parent])
        self._awake.discard(file)
        if not self._by_name:
            tasks, self._tasks = self._tasks, []
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    async def _follow_events(self) -> None:
        with FileEvents(lambda: self._folders, interval=INTERVAL, counts=self._counts) as events:
            self._events = events
            while True:
                events.interval = max(INTERVAL, len(self._by_name) / FILES_PER_SECOND)
                names: Iterable[str] = await events.wait()
                if not names or SWAPPED in names:
                    names = self._by_name
                self._look([file for name in names for file in self._by_name.get(name, ())])

    def _counts(self, name: str) -> bool:
        return name in self._by_name or name == SWAPPED

    async def _follow_awake(self) -> None:
        while True:
            if not self._awake:
                self._woken.clear()
                await self._woken.wait()
            await asyncio.sleep(INTERVAL)
            self._look(list(self._awake))

    def _look(self, files: Iterable[EndpointsFile]) -> None:
        for file in files:
            file.look()
            if file.asleep:
                self._awake.discard(file)
            else:
                self.wake(file)
