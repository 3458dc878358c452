"""The ledger where gateways report many services."""

import pytest
from noctaya_service.demand.ledger import ANY, MEMBER_TTL, DemandLedger, Outcome, Recorded
from noctaya_service.demand.report import INT64_MAX, DemandReport, ServicesReport


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def ledger(clock: Clock) -> DemandLedger:
    return DemandLedger(clock=clock, max_members=4, max_demand=100)


def report(member: str, sequence: int, services: dict[str, int], *idle: str) -> ServicesReport:
    return ServicesReport(member_id=member, sequence=sequence, services=services, idle=idle or None)


def test_a1_each_service_has_the_sum_of_the_newest_reports(ledger: DemandLedger) -> None:
    ledger.record(report("a", 1, {"m/x": 5, "m/y": 1}))
    ledger.record(report("b", 1, {"m/x": 7}, "m/y", "m/z"))
    assert [ledger.demand(name) for name in ("m/x", "m/y", "m/z")] == [12, 1, 0]
    assert ledger.total() == 13
    ledger.record(report("a", 2, {"m/y": 2}))
    assert [ledger.demand(name) for name in ("m/x", "m/y", "m/z")] == [7, 2, 0]
    assert ledger.record(report("a", 2, {"m/x": 9})) == Recorded(Outcome.STALE)
    assert ledger.total() == 9


def test_a_service_that_nobody_names_has_no_demand_not_even_none(ledger: DemandLedger) -> None:
    assert ledger.demand("m/x") == 0, "no gateway has named services yet"
    ledger.record(report("a", 1, {}, "m/y"))
    assert ledger.demand("m/x") is None
    assert ledger.demand("m/y") == 0


def test_a2_a_member_takes_its_demand_and_its_services_with_it(ledger: DemandLedger, clock: Clock) -> None:
    ledger.record(report("a", 1, {"m/x": 3, "m/y": 3}))
    clock.now += 4
    ledger.record(report("b", 1, {"m/x": 1}))
    clock.now += MEMBER_TTL - 4
    assert (ledger.demand("m/x"), ledger.demand("m/y"), ledger.total()) == (1, None, 1)


def test_a7_a_withdrawn_member_adds_nothing_but_its_services_stay_known(
    ledger: DemandLedger, clock: Clock
) -> None:
    ledger.record(report("a", 1, {"m/x": 3}))
    ledger.record(report("a", 2, {}))
    assert ledger.demand("m/x") == 0
    clock.now += MEMBER_TTL
    assert ledger.demand("m/x") is None


def test_services_are_forgotten_when_a_complete_report_leaves_them_out(ledger: DemandLedger) -> None:
    ledger.record(report("a", 1, {"m/x": 3}, "m/y"))
    ledger.record(report("a", 2, {"m/z": 1}))
    assert [ledger.demand(name) for name in ("m/x", "m/y", "m/z")] == [0, 0, 1]
    ledger.record(report("a", 3, {"m/z": 1}, "m/y"))
    assert [ledger.demand(name) for name in ("m/x", "m/y", "m/z")] == [None, 0, 1]


def test_s1_each_service_of_a_member_is_clamped(ledger: DemandLedger) -> None:
    recorded = ledger.record(report("a", 1, {"m/x": 101, "m/y": 100}))
    assert recorded == Recorded(Outcome.ACCEPTED, clamped=True)
    assert (ledger.demand("m/x"), ledger.demand("m/y")) == (100, 100)


def test_a_member_that_names_no_service_counts_for_each(ledger: DemandLedger, clock: Clock) -> None:
    ledger.record(DemandReport(member_id="old", sequence=1, demand=2))
    assert ledger.demand("m/x") == 2
    ledger.record(report("new", 1, {"m/x": 3}))
    assert (ledger.demand("m/x"), ledger.demand("m/y"), ledger.demand(ANY)) == (5, 2, 2)
    clock.now += MEMBER_TTL - 1
    ledger.record(report("new", 2, {"m/x": 3}))
    clock.now += 1
    assert (ledger.demand("m/x"), ledger.demand("m/y")) == (3, None)


def test_readers_hear_of_what_has_changed_and_of_nothing_else(ledger: DemandLedger, clock: Clock) -> None:
    many = {f"m/{number}": 1 for number in range(1000)}
    ledger.record(report("a", 1, many))
    assert ledger.changes() == {ANY, *many}
    ledger.record(report("a", 2, {**many, "m/7": 2}))
    ledger.record(report("b", 1, {}, *many))
    assert ledger.changes() == {"m/7"}
    ledger.record(report("a", 3, {name: 1 for name in many if name != "m/7"}))
    assert ledger.changes() == {"m/7"}
    clock.now += MEMBER_TTL
    assert ledger.changes() == set(many)
    assert ledger.changes() == set()


def test_the_sum_of_a_service_saturates_and_recovers(clock: Clock) -> None:
    ledger = DemandLedger(clock=clock, max_members=4, max_demand=INT64_MAX)
    ledger.record(report("a", 1, {"m/x": INT64_MAX}))
    ledger.record(report("b", 1, {"m/x": INT64_MAX}))
    assert ledger.demand("m/x") == ledger.total() == INT64_MAX
    ledger.record(report("a", 2, {"m/x": 1}))
    ledger.record(report("b", 2, {}))
    assert ledger.demand("m/x") == 1
