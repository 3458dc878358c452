"""The latest demand, with a version, for any number of readers that wait for a change.

Readers never see a queue of old values: one that was busy gets the newest state and no more. That is all KEDA
and the reporter need, and it keeps memory flat whatever the rate of changes.
"""

import asyncio
import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

FULL_REPLICA: Final = 1_000_000
"""The load that fills one replica's room."""


@dataclass(frozen=True, slots=True)
class DemandState:
    """One snapshot. `active` and the metric a scaler reports both come from it, so they can't disagree."""

    demand: int
    """Requests queued or in flight, or 1 for a lease; never negative."""
    version: int
    """Grows by one with each change of demand or load."""
    ended: float = field(default=-math.inf, compare=False)
    """When demand last went back to 0, on the signal's clock."""
    load: int = 0
    """How many replicas the requests would fill, in millionths; 0 if a replica's room is unknown."""

    @property
    def active(self) -> bool:
        """Whether KEDA shall run the backend at all."""
        return self.demand > 0


class DemandSignal:
    """Versioned latest value for one event loop; not for use from other threads.

    Args:
        initial: demand at first.
        clock: monotonic seconds.
    """

    def __init__(self, initial: int = 0, *, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._state = DemandState(_checked(initial), 0)
        self._waiters: set[asyncio.Future[None]] = set()

    def publish(self, demand: int, load: int = 0) -> None:
        """Make these the latest values and wake every waiter; without effect when they are so already.

        Raises:
            ValueError: `demand` is negative.
        """
        before = self._state
        load = load if demand else 0
        if demand == before.demand and load == before.load:
            return
        ended = self._clock() if demand == 0 else before.ended
        self._state = DemandState(_checked(demand), before.version + 1, ended, load)
        if self._waiters:
            for waiter in self._waiters:
                if not waiter.done():
                    waiter.set_result(None)
            self._waiters.clear()

    @property
    def state(self) -> DemandState:
        """The latest state."""
        return self._state

    def snapshot(self) -> DemandState:
        """The same as `state`, under the name by which the ExternalScaler asks its source."""
        return self._state

    async def changed(self, after: int) -> DemandState:
        """The latest state as soon as its version is above `after`; at once when it is already.

        Start with -1 to get the current state, then pass the version last seen. Cancelling is safe and leaves
        nothing behind.
        """
        while self._state.version <= after:
            waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._waiters.add(waiter)
            try:
                await waiter
            finally:
                self._waiters.discard(waiter)
        return self._state


def _checked(demand: int) -> int:
    if demand < 0:
        raise ValueError(f"demand can't be negative, got {demand}")
    return demand
