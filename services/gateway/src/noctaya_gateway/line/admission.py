"""Admission: a bounded number of slots, taken without waiting.

A slot covers a request from the moment its body is in until its last response byte, held or forwarded, so
the bound is also the warm concurrency cap of this gateway. Safe methods never take one (rule G3). A quiet
slot counts towards the bound and is no demand. Admission is the only source of "pending" demand; its
listener is called after every change.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from noctaya_gateway.errors import QueueFull


class Slot:
    """One admitted request; give it back with `release`, as often as you like."""

    __slots__ = ("_admission", "_quiet")

    def __init__(self, admission: Admission, quiet: bool) -> None:
        self._admission: Admission | None = admission
        self._quiet = quiet

    def become_demand(self) -> None:
        """Count a quiet slot as demand from now on; further calls do nothing."""
        if self._quiet and self._admission is not None:
            self._quiet = False
            self._admission.demand_began()

    def release(self) -> None:
        """Free the slot; further calls do nothing."""
        admission, self._admission = self._admission, None
        if admission is not None:
            admission.release_one(self._quiet)


class Poll:
    """A read of a stored object, which keeps the model awake without a slot; end it with `release`."""

    __slots__ = ("_admission",)

    def __init__(self, admission: Admission) -> None:
        self._admission: Admission | None = admission

    def release(self) -> None:
        """The read has ended; further calls do nothing."""
        if (admission := self._admission) is not None:
            self._admission = None
            admission.poll_ended()


class Admission:
    """At most `limit` (>= 1) slots at a time."""

    def __init__(
        self,
        limit: int,
        *,
        on_change: Callable[[], None] = lambda: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        if limit < 1:
            raise ValueError(f"admission needs at least one slot, got {limit}")
        self.limit = limit
        self.pending = 0
        """Slots taken."""
        self.demand = 0
        """Those of requests that want a backend to run."""
        self.polls = 0
        """Reads of stored objects under way; together they are a demand of one."""
        self._on_change = on_change
        self._clock = clock
        self._idle_since: float | None = None

    @property
    def idle_seconds(self) -> float | None:
        """Time since the last request that was demand ended; None while there is one, or if none came."""
        return (
            None
            if self.demand or self.polls or self._idle_since is None
            else self._clock() - self._idle_since
        )

    def notify(self, on_change: Callable[[], None]) -> None:
        """Call `on_change` after every change of `pending` from now on."""
        self._on_change = on_change

    def admit(self, quiet: bool = False) -> Slot:
        """Take a slot, or raise QueueFull at once."""
        if self.pending >= self.limit:
            raise QueueFull(self.limit)
        self.pending += 1
        if not quiet:
            self.demand += 1
        self._on_change()
        return Slot(self, quiet)

    def poll(self) -> Poll:
        """Begin a read of a stored object."""
        self.polls += 1
        self._on_change()
        return Poll(self)

    def poll_ended(self) -> None:
        """What `Poll.release` does."""
        self.polls -= 1
        self._idle_since = self._clock()
        self._on_change()

    def release_one(self, quiet: bool) -> None:
        """What `Slot.release` does once."""
        self.pending -= 1
        if not quiet:
            self.demand -= 1
            if not self.demand:
                self._idle_since = self._clock()
        self._on_change()

    def demand_began(self) -> None:
        """Add demand without a new slot, as `Slot.become_demand` does once."""
        self.demand += 1
        self._on_change()

    def demand_ended(self) -> None:
        """End demand that had no slot."""
        self.demand -= 1
        if not self.demand:
            self._idle_since = self._clock()
        self._on_change()
