"""Blocking calls from the event loop: a bounded number of threads, and reads that all tabs share."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from math import inf
from typing import Final, TypeVar

from noctaya_service.process.threads import in_daemon_thread

T = TypeVar("T")

MAX_THREADS: Final = 16
REST_FACTOR: Final = 9
"""A read is reused for this many times its duration, so a large fleet is read a tenth of the time."""
MAX_REST: Final = 60.0
"""Seconds; the limit of that."""


class Busy(Exception):
    """Too much is being done at once."""


class Threads:
    """Runs blocking calls. Unlike an executor's threads, these don't keep the process from ending."""

    def __init__(self, limit: int = MAX_THREADS) -> None:
        self._free = threading.Semaphore(limit)

    def start(self, call: Callable[[], T]) -> asyncio.Future[T]:
        """The result of `call`, which goes on if that is cancelled. Raises Busy."""
        if not self._free.acquire(blocking=False):
            raise Busy("too many requests are under way; try again in a moment")

        def run() -> T:
            try:
                return call()
            finally:
                self._free.release()

        return in_daemon_thread(run)


@dataclass
class _Read:
    result: asyncio.Future[bytes]
    expires: float = inf


class SharedReads:
    """Results by key. However many ask, one read runs at a time, and its result or error is reused."""

    def __init__(self, threads: Threads, clock: Callable[[], float]) -> None:
        self._threads = threads
        self._clock = clock
        self._reads: dict[Hashable, _Read] = {}

    async def get(self, key: Hashable, read: Callable[[], bytes], *, lifetime: float) -> bytes:
        """The result of `read`, which is reused for at least `lifetime` seconds. Raises Busy."""
        begun = self._clock()
        self._reads = {each: known for each, known in self._reads.items() if known.expires > begun}
        if key not in self._reads:
            entry = self._reads[key] = _Read(self._threads.start(read))

            def set_expiry(result: asyncio.Future[bytes]) -> None:
                now = self._clock()
                rest = 0 if result.exception() else min(MAX_REST, REST_FACTOR * (now - begun))
                entry.expires = now + max(lifetime, rest)

            entry.result.add_done_callback(set_expiry)
        return await asyncio.shield(self._reads[key].result)

    def forget(self, *keys: Hashable) -> None:
        """Drop the results that a change has made old."""
        self._reads = {key: known for key, known in self._reads.items() if key not in keys}
