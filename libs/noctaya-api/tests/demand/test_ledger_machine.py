"""The ledger against a model that keeps every report ever sent and adds up from scratch."""

from dataclasses import dataclass

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from noctaya_service.demand.ledger import ANY, DemandLedger, Outcome
from noctaya_service.demand.report import INT64_MAX, DemandReport, ServicesReport

TTL = 10
MEMBERS = st.sampled_from(["a", "b", "c", "d", "e"])
SEQUENCES = st.integers(1, 8)
SERVICES = ["m/x", "m/y", "m/z"]
DEMANDS = st.one_of(st.integers(0, 12), st.sampled_from([INT64_MAX - 1, INT64_MAX]))


@dataclass
class Kept:
    sequence: int
    demand: dict[str, int]
    at: int
    named: set[str]


class LedgerMachine(RuleBasedStateMachine):
    """Whole seconds only, so that expiry at exactly the TTL happens often."""

    def __init__(self) -> None:
        super().__init__()
        self.now = 0
        self.kept: dict[str, Kept] = {}
        self.expired = 0
        self.complete = False
        self.heard: int | None = None
        """When the first report came."""
        self.by_name = False

    @initialize(
        max_members=st.integers(1, 5),
        max_demand=st.one_of(st.integers(1, 10), st.just(INT64_MAX)),
        expected=st.one_of(st.none(), st.integers(1, 4)),
    )
    def start(self, max_members: int, max_demand: int, expected: int | None) -> None:
        self.max_members, self.max_demand, self.expected = max_members, max_demand, expected
        self.ledger = DemandLedger(
            max_members=max_members,
            max_demand=max_demand,
            clock=lambda: float(self.now),
            ttl=float(TTL),
            expected_members=expected,
        )

    def live(self) -> dict[str, Kept]:
        return {name: kept for name, kept in self.kept.items() if self.now - kept.at < TTL}

    @rule(member=MEMBERS, sequence=SEQUENCES, demand=DEMANDS)
    def report(self, member: str, sequence: int, demand: int) -> None:
        """A gateway with one service."""
        self.record(DemandReport(member_id=member, sequence=sequence, demand=demand), {ANY: demand}, {ANY})

    @rule(
        member=MEMBERS,
        sequence=SEQUENCES,
        services=st.dictionaries(st.sampled_from(SERVICES), DEMANDS.filter(bool)),
        idle=st.none() | st.sets(st.sampled_from(SERVICES)),
    )
    def report_services(
        self, member: str, sequence: int, services: dict[str, int], idle: set[str] | None
    ) -> None:
        """A gateway with many."""
        before = self.live().get(member)
        named = set(services)
        if idle is not None:
            named |= idle
        elif before is not None:
            named |= before.named
        report = ServicesReport(
            member_id=member,
            sequence=sequence,
            services=services,
            idle=None if idle is None else tuple(sorted(idle)),
        )
        self.record(report, services, named)

    def record(self, report: DemandReport | ServicesReport, demand: dict[str, int], named: set[str]) -> None:
        member, sequence, live = report.member_id, report.sequence, self.live()
        recorded = self.ledger.record(report)
        if member in live and sequence <= live[member].sequence:
            assert recorded.outcome is Outcome.STALE
            return
        if member not in live and len(live) >= self.max_members:
            assert recorded.outcome is Outcome.CAPACITY
            return
        assert recorded.outcome is Outcome.ACCEPTED
        assert recorded.clamped == any(value > self.max_demand for value in demand.values())
        bounded = {service: min(value, self.max_demand) for service, value in demand.items()}
        self.kept[member] = Kept(sequence, bounded, self.now, named)
        self.heard = self.now if self.heard is None else self.heard
        self.by_name |= isinstance(report, ServicesReport)
        self.complete |= self.expected is not None and len(self.live()) >= self.expected

    @rule(seconds=st.sampled_from([1, 2, 3, 9, 10, 11]))
    def time_passes(self, seconds: int) -> None:
        self.now += seconds
        gone = [name for name, kept in self.kept.items() if self.now - kept.at >= TTL]
        for name in gone:
            del self.kept[name]
        self.expired += len(gone)

    @precondition(lambda self: self.live())
    @rule(data=st.data())
    def withdraw(self, data: st.DataObject) -> None:
        member = data.draw(st.sampled_from(sorted(self.live())))
        self.report(member, self.kept[member].sequence + 1, 0)
        assert not any(self.kept[member].demand.values())

    @invariant()
    def agrees(self) -> None:
        live = self.live()
        assert self.ledger.total() == min(INT64_MAX, sum(sum(kept.demand.values()) for kept in live.values()))
        for service in SERVICES:
            parts = [kept for kept in live.values() if kept.named & {service, ANY}]
            demand = sum(kept.demand.get(service, 0) + kept.demand.get(ANY, 0) for kept in parts)
            unknown = self.by_name and not parts
            assert self.ledger.demand(service) == (None if unknown else min(INT64_MAX, demand))
            assert (service in self.ledger) == any(service in kept.named for kept in parts)
        assert self.ledger.members == len(live)
        assert self.ledger.expired == self.expired
        late = self.heard is not None and self.now >= self.heard + TTL
        assert self.ledger.known == (self.complete or late)


LedgerMachine.TestCase.settings = settings(stateful_step_count=40)
TestLedger = LedgerMachine.TestCase
