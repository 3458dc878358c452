"""The replicas that pass their health checks and still answer requests with server errors (rule G22)."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from typing import Final, Generic, TypeVar

AVOIDED_AFTER: Final = 3
"""Errors in a row after which a replica gets only trials."""
SHORTEST_REST: Final = 2.0
LONGEST_REST: Final = 10.0
"""The seconds after an error in which other replicas come first. They double with each trial that fails."""
STALE_AFTER: Final = 300
"""Seconds. A success may never come to this gateway: the clients have left, or use another one."""
_COMPARED_REQUESTS: Final = 2
"""One request may fail by chance, and succeed at its retry."""
_MOST_REQUESTS: Final = 64
_MOST_CLIENTS: Final = 64

Replica = TypeVar("Replica")


@dataclass(slots=True)
class ErrorStreak:
    """The server errors of one replica since its last output."""

    first: float
    last: float
    count: int = 0
    status: int = 0
    """Of the last one."""
    rests_until: float = 0.0
    clients: set[Hashable] = field(default_factory=set)
    """Who got the errors."""
    others: dict[Hashable, bool] = field(default_factory=dict)
    """For each other replica that these clients have reached since, whether it has always answered them."""
    checksums: deque[int] = field(default_factory=lambda: deque(maxlen=_MOST_REQUESTS))
    """Of the last failed requests, until another replica answers them."""
    compared: int = 0
    """The failed requests that another replica has answered. Answers to other requests prove nothing."""
    is_confirmed: bool = False
    """Whether the replica has never answered a client, and has failed one form of the probe too."""

    @property
    def answered_elsewhere(self) -> bool:
        """Whether another replica shows that the clients' requests are not the cause."""
        return self.compared >= _COMPARED_REQUESTS and any(self.others.values())

    def rest(self, now: float) -> None:
        """Begin the pause before the next trial."""
        doublings = min(max(self.count - AVOIDED_AFTER, 0), 8)
        self.rests_until = now + min(SHORTEST_REST * 2**doublings, LONGEST_REST)


class Streaks(Generic[Replica]):
    """The error streaks of one service's replicas; times are handed in."""

    __slots__ = ("excused", "open")

    def __init__(self) -> None:
        self.open: dict[Replica, ErrorStreak] = {}
        """The ready replicas whose last request for inference ended with a server error."""
        self.excused: set[Replica] = set()
        """The replicas that answered when they were last suspected."""

    def note_error(
        self, replica: Replica, status: int, now: float, client: Hashable = None, checksum: int = 0
    ) -> None:
        """Extend the streak of a replica. `checksum` is that of the request, or 0 if it is unknown."""
        streak = self.open.setdefault(replica, ErrorStreak(now, now))
        streak.last = now
        streak.count += 1
        if checksum:
            streak.checksums.append(checksum)
        streak.status = status
        streak.rest(now)
        if len(streak.clients) < _MOST_CLIENTS:
            streak.clients.add(client)
        for other in self.open.values():
            if other is not streak and client in other.clients:
                other.others[replica] = False

    def note_output(self, replica: Replica, client: Hashable, checksum: int = 0) -> None:
        """End the streak of a replica that answers a client, and compare the other replicas with it."""
        self.open.pop(replica, None)
        for other in self.open.values():
            if client in other.clients:
                other.others.setdefault(replica, True)
                if checksum in other.checksums:
                    other.checksums.remove(checksum)
                    other.compared += 1

    def note_trial(self, replica: Replica, now: float) -> None:
        """Note a request for a replica. An avoided replica gets no further one until its result is known."""
        if (streak := self.open.get(replica)) is not None and streak.count >= AVOIDED_AFTER:
            streak.rest(now)

    def forget(self, replica: Replica) -> None:
        """Forget a replica that is not ready any more."""
        self.open.pop(replica, None)
        self.excused.discard(replica)

    def recent(self, now: float) -> dict[Replica, ErrorStreak]:
        """Return the streaks whose last error still says something about the replica."""
        return {
            replica: streak
            for replica, streak in self.open.items()
            if now - streak.last < STALE_AFTER and (streak.is_confirmed or self._is_blamed(replica))
        }

    def divide(
        self, replicas: Sequence[Replica], ready: Sequence[Replica], now: float, client: Hashable = None
    ) -> tuple[Sequence[Replica], Sequence[Replica]]:
        """Return the `replicas` to use, and those to use only if the former are full. Others are avoided.

        If all `ready` replicas have failed, the cause is probably the request, and none is avoided.
        """
        if not self.open or all(each in self.open for each in ready):
            return replicas, ()
        first: list[Replica] = []
        second: list[Replica] = []
        for replica in replicas:
            streak = self.open.get(replica)
            if streak is None or now >= streak.rests_until:
                first.append(replica)
            elif streak.count < AVOIDED_AFTER or not self._is_blamed(replica):
                (second if client in streak.clients else first).append(replica)
        return first, second

    def _is_blamed(self, replica: Replica) -> bool:
        return replica not in self.excused or self.open[replica].answered_elsewhere
