"""How many replicas this gateway's requests for a model would fill."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from noctaya_service.demand.signal import FULL_REPLICA

TREND_SECONDS: Final = 20.0
"""For how long the line is watched to tell whether it drains."""


class Requests(NamedTuple):
    """A model's requests at one moment."""

    running: int
    waiting: int
    """Those that wait for room. A pile of requests that wait for a start says nothing about the traffic."""
    at_fallback: int
    arrivals: int
    """All requests that have ever joined the line."""


class LoadMeter:
    """Computes the load of one model, in millionths of a replica. Pure: the time is handed in."""

    __slots__ = ("_room", "_samples", "at_fallback")

    def __init__(self) -> None:
        self.at_fallback = 0
        """The requests that the fallback is answering in the model's place."""
        self._room = 0
        self._samples: deque[tuple[float, Requests]] | None = None

    def measure(
        self, requests: Requests, *, room: int, is_ready: bool, start_seconds: float, now: float
    ) -> int:
        """Return the load, or 0 if a ready replica has no limit.

        `room` is that of one replica, or 0 if it is unknown. `start_seconds` is how long a start takes.
        """
        # Unless its room is stated, a sleeping model has the room that its last replica had.
        if is_ready or room:
            self._room = room
        count = requests.running + requests.at_fallback + self._lasting_backlog(requests, start_seconds, now)
        load = int(count * FULL_REPLICA // self._room) if self._room else 0
        # Without a load, the scaler would count the requests that wait for the start.
        return load if is_ready else max(load, 1)

    def _lasting_backlog(self, requests: Requests, start_seconds: float, now: float) -> float:
        """Count the waiting requests that a replica would still find if it started now."""
        if not requests.waiting:
            self._samples = None
            return 0
        samples = self._samples = self._samples or deque([(now, requests)])
        if now - samples[-1][0] >= 1:
            samples.append((now, requests))
        while len(samples) > 1 and samples[1][0] <= now - TREND_SECONDS:
            samples.popleft()
        then, before = samples[0]
        decline = before.waiting - requests.waiting
        # A line that new requests refill gets shorter only by chance.
        if decline <= requests.arrivals - before.arrivals or now == then:
            return requests.waiting
        return max(requests.waiting - decline / (now - then) * start_seconds, 0)
