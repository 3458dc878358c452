"""Makes the operator as late as a busy one, so that one pass takes in the changes of several seconds.

Its passes are most of what a simulation costs.
"""

from __future__ import annotations

import asyncio
from contextlib import AbstractContextManager
from contextvars import Context
from unittest.mock import patch

from noctaya_kit.simulation.processes import Clock
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.workqueue import WorkQueue

DELAY = 3.0
"""Seconds from an event to the next pass. While nothing happens, a pass waits for two strides."""


class Backlog:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._add_at_once = WorkQueue.add
        self._held: dict[tuple[WorkQueue[Key], Key], str] = {}
        self._timer: asyncio.TimerHandle | None = None
        clock.on_stir = lambda: self._release_within(DELAY)

    def installed(self) -> AbstractContextManager[object]:
        def add(queue: WorkQueue[Key], key: Key, *, lane: str = "") -> None:
            self._held[queue, key] = lane
            self._release_within(max(DELAY, 2 * self._clock.stride))

        return patch.object(WorkQueue, "add", add)

    def _release_within(self, seconds: float) -> None:
        when = self._loop.time() + seconds
        if self._timer is not None:
            when = min(when, self._timer.when())
            self._timer.cancel()
        self._timer = self._loop.call_at(when, self._release, context=Context())

    def _release(self) -> None:
        self._timer = None
        held, self._held = self._held, {}
        for (queue, key), lane in held.items():
            self._add_at_once(queue, key, lane=lane)
