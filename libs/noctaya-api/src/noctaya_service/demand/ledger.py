"""The aggregate's memory: the newest report of each gateway process, until it expires.

Pure bookkeeping: no I/O, no event loop, the clock is injected. Members are kept in the order of their expiry,
which is the order of their last accepted report because all live equally long; so expiry looks only at what
is due. The sum of each service is kept up to date instead of being added up for every reader, and readers can
ask which sums have changed.

A member whose reports name no service counts for every service, as `ANY`.
"""

import math
from collections.abc import Callable, Mapping, Set
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from noctaya_service.demand.report import INT64_MAX, DemandReport, ServicesReport
from noctaya_service.demand.signal import FULL_REPLICA

MEMBER_TTL: Final = 10.0
"""Seconds a report counts; five missed heartbeats."""
ANY: Final = ""
"""The service of gateways whose reports name none."""


class Outcome(StrEnum):
    """What became of a report; also the `result` label of the reports counter."""

    ACCEPTED = "accepted"
    STALE = "stale"
    CAPACITY = "capacity"


@dataclass(frozen=True, slots=True)
class Recorded:
    """The result of one report."""

    outcome: Outcome
    clamped: bool = False
    """Whether the reported demand was above the bound and counts as the bound (rule S1)."""


@dataclass(slots=True)
class _Member:
    sequence: int = 0
    expiry: float = 0.0
    demand: Mapping[str, int] = field(default_factory=dict)
    """Of its services that have any."""
    load: Mapping[str, int] = field(default_factory=dict)
    named: Set[str] = frozenset()
    """All of its services."""


@dataclass(slots=True)
class _Service:
    members: int = 0
    """How many name it."""
    demand: int = 0
    load: int = 0


class DemandLedger:
    """Newest report per member.

    Args:
        max_members: members known at once, above 0; a further one is refused.
        max_demand: the most one member can contribute, above 0; more is clamped.
        clock: monotonic seconds.
        ttl: seconds a report counts; at exactly its end it has expired.
        expected_members: after this many different members have reported, the total is complete without
            waiting for one `ttl` to pass since the first report; None when the number isn't known.

    Raises:
        ValueError: a bound that is not above 0.
    """

    def __init__(
        self,
        *,
        max_members: int,
        max_demand: int,
        clock: Callable[[], float],
        ttl: float = MEMBER_TTL,
        expected_members: int | None = None,
    ) -> None:
        if max_members < 1 or max_demand < 1 or ttl <= 0:
            raise ValueError("max_members, max_demand and ttl must be above 0")
        if expected_members is not None and expected_members < 1:
            raise ValueError("expected_members must be above 0")
        self._max_members = max_members
        self._max_demand = max_demand
        self._clock = clock
        self._ttl = ttl
        self._expected = expected_members
        self._members: dict[str, _Member] = {}
        self._services: dict[str, _Service] = {}
        self._changed: set[str] = set()
        self._by_name = False
        self._sum = 0
        self._expired = 0
        self._known_at = math.inf
        self._known = False

    def record(self, report: DemandReport | ServicesReport) -> Recorded:
        """Take up a report, unless it is stale or from one member too many.

        A sequence not above the stored one is stale and changes nothing, not even the member's expiry.
        """
        now = self._clock()
        self._expire(now)
        member = self._members.get(report.member_id)
        if member is None:
            if len(self._members) >= self._max_members:
                return Recorded(Outcome.CAPACITY)
            member = _Member()
        elif report.sequence <= member.sequence:
            return Recorded(Outcome.STALE)
        else:
            del self._members[report.member_id]
        self._members[report.member_id] = member
        member.sequence, member.expiry = report.sequence, now + self._ttl
        self._known_at = min(self._known_at, member.expiry)
        if isinstance(report, ServicesReport):
            if not self._by_name:
                self._by_name = True
                self._changed.add(ANY)
            demand = report.services
            load = report.load or {}
            named = demand.keys() | (member.named if report.idle is None else report.idle)
        else:
            demand, named = {ANY: report.demand}, {ANY}
            load = {ANY: report.load or 0}
        clamped = max(demand.values(), default=0) > self._max_demand
        if clamped:
            demand = {service: min(value, self._max_demand) for service, value in demand.items()}
        most = self._max_demand * FULL_REPLICA
        load = {service: min(value, most) for service, value in load.items() if demand.get(service)}
        self._update(member, demand, load, named)
        if self._expected is not None and len(self._members) >= self._expected:
            self._known = True
        return Recorded(Outcome.ACCEPTED, clamped=clamped)

    def total(self) -> int:
        """Sum over the live members and all services, saturating at the largest int64."""
        self._expire(self._clock())
        return min(self._sum, INT64_MAX)

    def demand(self, service: str) -> int | None:
        """Sum of one service, `namespace/name`, over the live members, saturating at the largest int64.

        None: no live member names it. That is never so before the first report that names services, nor while
        a live member names none.
        """
        self._expire(self._clock())
        sums = [self._services[key].demand for key in {service, ANY} if key in self._services]
        return None if self._by_name and not sums else min(sum(sums), INT64_MAX)

    def load(self, service: str) -> int:
        """Sum the load of one service over the live members, in millionths of a replica."""
        self._expire(self._clock())
        return sum(self._services[key].load for key in {service, ANY} if key in self._services)

    def busy(self) -> dict[str, int]:
        """The demand of each service that has any, `ANY` for that of members which name none."""
        self._expire(self._clock())
        return {key: min(found.demand, INT64_MAX) for key, found in self._services.items() if found.demand}

    def __contains__(self, service: str) -> bool:
        """Whether a live member names the service; for `ANY`, whether one names none."""
        self._expire(self._clock())
        return service in self._services

    def changes(self) -> set[str]:
        """The services whose sum has changed, that are new or gone since the last call; `ANY` for all."""
        self._expire(self._clock())
        changed, self._changed = self._changed, set()
        return changed

    @property
    def known(self) -> bool:
        """Whether the total can be relied on: false after a start until every member must have reported.

        That is one member TTL after the first report, or at once when every expected member was heard.
        Without a report nothing is known: it is the way to the members that is broken. Never false again.
        """
        if not self._known:
            self._known = self._clock() >= self._known_at
        return self._known

    @property
    def known_at(self) -> float:
        """The moment, on the ledger's clock, at which the total is known at the latest; infinity before the
        first report."""
        return self._known_at

    @property
    def members(self) -> int:
        """Live members, withdrawn ones included until they expire."""
        self._expire(self._clock())
        return len(self._members)

    @property
    def expired(self) -> int:
        """Members that have expired since the start."""
        self._expire(self._clock())
        return self._expired

    def _expire(self, now: float) -> None:
        while self._members:
            member_id, oldest = next(iter(self._members.items()))
            if oldest.expiry > now:
                return
            del self._members[member_id]
            self._update(oldest, {}, {}, frozenset())
            self._expired += 1

    def _update(
        self, member: _Member, demand: Mapping[str, int], load: Mapping[str, int], named: Set[str]
    ) -> None:
        """Replace what a member adds."""
        before, former = member.demand, member.named
        if named != former:
            # Gateways of one fleet have the same services: one set of names is enough for all.
            equals = (other.named for other in self._members.values() if other.named == named)
            member.named = next(equals, named)
            for service in named - former:
                found = self._services.setdefault(service, _Service())
                found.members += 1
                if found.members == 1:
                    self._changed.add(service)
        if demand != before:
            for service, value in demand.items():
                self._add(service, value - before.get(service, 0))
            for service in before.keys() - demand.keys():
                self._add(service, -before[service])
            member.demand = demand
        for service in load.keys() | member.load.keys():
            if difference := load.get(service, 0) - member.load.get(service, 0):
                self._services[service].load += difference
                self._changed.add(service)
        member.load = load
        if named != former:
            for service in former - named:
                self._services[service].members -= 1
                if not self._services[service].members:
                    del self._services[service]
                    self._changed.add(service)

    def _add(self, service: str, difference: int) -> None:
        if difference:
            self._services[service].demand += difference
            self._sum += difference
            self._changed.add(service)
