"""The ledger of accelerator time against sums made by hand."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from noctaya_api.v1alpha1.llmservice_usage import HISTORY_SPANS, SpanState, UsageStatus
from noctaya_service.usage.ledger import STATES, AlwaysOn, Holding, moved, record, totals

START = datetime(2026, 11, 30, 8, tzinfo=UTC)
ONE = AlwaysOn(accelerators=1)
AWAKE = Holding(state=SpanState.AWAKE, accelerators=1, node="one")
HOLDINGS = st.builds(
    Holding,
    state=st.sampled_from(SpanState),
    accelerators=st.sampled_from([0, 0.25, 1, 4]),
    node=st.sampled_from(["one", "two"]),
)


def at(seconds: float) -> datetime:
    return START + timedelta(seconds=seconds)


@settings(max_examples=50, derandomize=True, deadline=None)
@given(
    st.lists(st.tuples(st.lists(HOLDINGS, max_size=3), st.integers(0, 900), st.integers(0, 900)), min_size=1)
)
def test_the_totals_are_the_sums_over_time(steps: list[tuple[list[Holding], int, int]]) -> None:
    usage, now, held, saved, waited = None, 0, 0.0, 0.0, 0
    for holdings, seconds, busy in steps:
        before, usage = usage, record(usage, at(now), holdings, always_on=ONE, busy_seconds=busy)
        old, new = (before or usage).accelerator_seconds, usage.accelerator_seconds
        assert all(getattr(new, state) >= getattr(old, state) for state in (*STATES, "saved"))
        assert record(usage, at(now + seconds), holdings[::-1], always_on=ONE) is usage
        assert UsageStatus.model_validate(usage.manifest()) == usage
        amount = sum(holding.accelerators for holding in holdings)
        now, held, saved = now + seconds, held + amount * seconds, saved + max(0, 1 - amount) * seconds
        waited += seconds * any(holding.state is SpanState.WAITING for holding in holdings)
    assert usage is not None
    counted = totals(usage, at(now))
    found = counted.accelerator_seconds.held, counted.accelerator_seconds.saved, counted.wait_seconds
    assert found == pytest.approx((held, saved, waited), abs=0.1)


@pytest.mark.parametrize(("busy", "serving"), [(6, 12), (500, 40), (-1, 0)])
def test_busy_replica_seconds_become_accelerator_seconds_as_far_as_replicas_were_awake(
    busy: int, serving: int
) -> None:
    two = [Holding(state=SpanState.AWAKE, accelerators=2)] * 2
    usage = record(record(None, at(0), two, always_on=ONE), at(10), [], always_on=ONE, busy_seconds=busy)
    assert (usage.accelerator_seconds.serving, usage.accelerator_seconds.idle) == (serving, 40 - serving)


def test_the_history_drops_its_oldest_closed_spans_and_keeps_a_wait_in_any_crowd() -> None:
    usage = record(None, at(0), [AWAKE], always_on=ONE)
    for step in range(1, 2 * HISTORY_SPANS):
        other = Holding(state=SpanState.STARTING, node=f"node-{step}")
        usage = record(usage, at(step), [AWAKE, other], always_on=ONE)
    assert [span.node for span in usage.history[:2]] == ["one", f"node-{HISTORY_SPANS + 1}"]
    crowd = [Holding(state=SpanState.AWAKE, accelerators=1, node=str(node)) for node in range(100)]
    crowd.append(Holding(state=SpanState.WAITING, replicas=0))
    usage = record(usage, at(100), crowd, always_on=ONE)
    assert (len(usage.history), usage.accelerators.idle) == (HISTORY_SPANS, 100)
    assert totals(usage, at(110)).wait_seconds == 10
    assert record(usage, at(110), crowd, always_on=ONE) is usage


@pytest.mark.parametrize("jump", [-1000, 1000])
def test_a_jump_of_the_clock_is_no_time(jump: int) -> None:
    usage = record(record(None, at(0), [AWAKE], always_on=ONE), at(10), [AWAKE] * 2, always_on=ONE)
    assert totals(usage, at(-5)).accelerator_seconds.idle == 10
    usage = moved(usage, at(jump))
    assert totals(usage, at(jump + 5)).accelerator_seconds.idle == 20
    assert all(datetime.fromisoformat(span.start) <= at(jump) for span in usage.history)
