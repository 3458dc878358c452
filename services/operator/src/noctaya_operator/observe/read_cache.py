"""A cache of reads from the API server for objects that are not watched, with limits on time and load."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, TypeVar

from noctaya_operator.kube.errors import ApiError, Forbidden, NotFound

log = logging.getLogger(__name__)

CONCURRENCY: Final = 8
TIMEOUT: Final = 5.0
"""Seconds for all reads of one `refresh` together."""
RETRY_AFTER: Final = 30.0
"""Seconds before a read that was forbidden or not answered is tried again."""
MAX_STALENESS: Final = 120.0
"""Seconds for which an answer stands in for reads that fail."""
READS_PER_SECOND: Final = 20.0
OBJECTS_PER_READ: Final = 50
"""A list counts as one more read for each so many objects."""

Read = Callable[[], Awaitable[tuple[Any, int]]]
"""Returns what to keep, and how many objects the API server sent."""
K = TypeVar("K")
Rechecks = list[float]
"""Collects the seconds after which something that a pass has read may have changed without an event."""


@dataclass
class Entry:
    """The outcome of the reads of one thing."""

    value: Any = None
    """None if it is unknown or does not exist."""
    missing: bool = False
    forbidden: bool = False
    answered_at: float = -math.inf
    asked_at: float = -math.inf
    not_before: float = -math.inf
    cost: float = 1.0

    @property
    def failed(self) -> bool:
        """Whether it is unknown for a reason that may pass."""
        return self.value is None and not self.missing and not self.forbidden


class ReadCache:
    """Entries by the name of what was read, such as `Pods on node one`."""

    def __init__(self) -> None:
        self._entries: dict[str, Entry] = {}
        self._wanted: set[str] = set()
        self._swept = 0.0
        self._slots = asyncio.Semaphore(CONCURRENCY)

    def __getitem__(self, name: str) -> Entry:
        return self._entries.get(name) or Entry()

    @property
    def min_age(self) -> float:
        """The age at which entries can be read again without exceeding `READS_PER_SECOND`."""
        return sum(entry.cost for entry in self._entries.values()) / READS_PER_SECOND

    def predates(self, time: float) -> bool:
        """Whether an answer that was wanted since `forget_unwanted` is from before a time, and can change."""
        entries = (self._entries[name] for name in self._wanted)
        return any(entry.cost and entry.not_before <= entry.asked_at < time for entry in entries)

    async def one(self, title: str, read: Read, max_age: float) -> Entry:
        """Refresh one entry, and return it."""
        await self.refresh({title: read}, max_age=max_age)
        return self[title]

    async def each(
        self, title: str, keys: Iterable[K], read: Callable[[K], Awaitable[tuple[Any, int]]], max_age: float
    ) -> dict[K, Entry]:
        """Refresh the entry `TITLE KEY` of each key, and return them all."""
        titles = {key: f"{title} {key}" for key in keys}
        await self.refresh({name: partial(read, key) for key, name in titles.items()}, max_age=max_age)
        return {key: self[name] for key, name in titles.items()}

    async def refresh(self, reads: Mapping[str, Read], *, max_age: float, lasting: bool = False) -> None:
        """Make those reads that are older than `max_age`. A `lasting` answer is not read again."""
        now = asyncio.get_running_loop().time()
        self._wanted.update(reads)
        entries = {name: self._entries.setdefault(name, Entry()) for name in reads}
        due = [
            name
            for name, entry in entries.items()
            if entry.cost and entry.asked_at + max_age <= now and entry.not_before <= now
        ]
        unanswered = set(due)

        async def ask(name: str) -> None:
            async with self._slots:
                await _read(name, reads[name], entries[name], now, lasting=lasting)
            unanswered.remove(name)

        for name in due:
            entries[name].asked_at = now
            if entries[name].answered_at + max(MAX_STALENESS, 2 * max_age) < now:
                entries[name].value = None
        try:
            async with asyncio.timeout(TIMEOUT), asyncio.TaskGroup() as group:
                # The oldest first, so that a slow server does not leave the same ones unread each time.
                for name in sorted(due, key=lambda name: entries[name].answered_at):
                    group.create_task(ask(name))
        except TimeoutError:
            if unanswered:  # the last read may have ended at the time limit
                example = min(unanswered)
                log.warning("the API server did not answer %d reads, such as %s", len(unanswered), example)
            for name in unanswered:
                entries[name].not_before = now + RETRY_AFTER

    def forget_unwanted(self, *, every: float = 0.0) -> None:
        """Drop the stale entries that no read has used since the last sweep, at most once in `every` s."""
        now = asyncio.get_running_loop().time()
        if now < self._swept + every:
            return
        self._swept = now
        oldest = now - RETRY_AFTER
        self._entries = {
            name: entry
            for name, entry in self._entries.items()
            if name in self._wanted or entry.asked_at > oldest
        }
        self._wanted = set()


async def _read(name: str, read: Read, entry: Entry, now: float, *, lasting: bool) -> None:
    try:
        value, objects = await read()
    except NotFound:
        entry.value, entry.missing, entry.forbidden, entry.answered_at = None, True, False, now
    except Forbidden as error:
        if not entry.forbidden:
            log.info("%s may not be read: %s", name, error)
        entry.value, entry.forbidden, entry.not_before = None, True, now + RETRY_AFTER
    except ApiError as error:
        log.info("%s can't be read: %s", name, error)
    else:
        # An equal answer keeps its identity, which makes later comparisons cheap.
        entry.value = entry.value if value == entry.value else value
        entry.missing, entry.forbidden, entry.answered_at = False, False, now
        entry.cost = 0.0 if lasting else 1.0 + objects / OBJECTS_PER_READ
