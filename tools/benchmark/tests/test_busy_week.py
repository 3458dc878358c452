import asyncio
from pathlib import Path

import pytest
from noctaya_bench.__main__ import main
from noctaya_bench.busy_week import (
    HPA_SECONDS,
    OVERFLOW_SECONDS,
    SLOTS,
    START_SECONDS,
    Autoscaler,
    Outcome,
    Pool,
    ideal_hours,
    planned,
    play,
)
from noctaya_bench.rates import Rates
from noctaya_bench.rented_week import ACTIVATION_TIMEOUT, FALLBACK, MODEL
from noctaya_bench.virtual_gateway import ANSWER_SECONDS, VirtualGateway
from noctaya_bench.weeks import HOUR
from noctaya_cli.planner.target import CLUSTER
from noctaya_kit.simulation.clock import now, virtual_time

DEFAULTS = planned(most=8)


@virtual_time
async def play_through_the_gateway(rates: Rates) -> Outcome:
    """Play the same arrivals through the real gateway, whose scaler sees every change of the demand."""
    queue = {"max_queue": CLUSTER.max_queue}
    settings = {"activation_timeout": ACTIVATION_TIMEOUT, "concurrency": SLOTS, "fallback": FALLBACK}
    gateway = VirtualGateway(
        {MODEL: settings | queue | {"overflow_after": OVERFLOW_SECONDS}, FALLBACK: queue}
    )
    gateway.add_replica(FALLBACK)
    service, autoscaler, began = gateway.services[MODEL], Autoscaler(DEFAULTS), now()
    pool, waits = autoscaler.pool, []
    service.demand.on_rise = lambda: autoscaler.wake(now() - began)

    async def watch() -> None:
        while True:
            autoscaler.note(state := service.demand.flush(), now() - began)
            await service.demand.changed(state.version)

    async def follow() -> None:
        while True:
            await asyncio.sleep(HPA_SECONDS / 5)
            autoscaler.note(service.demand.flush(), now() - began)
            autoscaler.poll(now() - began)
            while missing := pool.ready(now() - began) - len(service.balancer.addresses):
                (gateway.add_replica if missing > 0 else gateway.remove_replica)(MODEL)

    async def ask() -> None:
        asked = now()
        await gateway.ask(MODEL)
        waits.append(now() - asked - ANSWER_SECONDS)

    async with asyncio.TaskGroup() as tasks:
        endless = [tasks.create_task(watch()), tasks.create_task(follow())]
        for moment in rates.arrivals(1):
            await asyncio.sleep(began + moment - now())
            tasks.create_task(ask())
        await asyncio.sleep(began + rates.seconds - now())
        for task in endless:
            task.cancel()
    hours, answers = pool.paid_seconds(now=rates.seconds) / HOUR, gateway.answers
    return Outcome(hours, answers[MODEL], answers[FALLBACK], max(waits), pool.starts, pool.unused_starts)


def test_the_computed_line_agrees_with_the_real_gateway() -> None:
    rates = Rates("chat", 300, [0, 0.5, 2.6, 2.6, 4.2, 0.1, 0, 0, 0])
    computed, real = play(rates, DEFAULTS), play_through_the_gateway(rates)
    assert computed.own + computed.from_fallback == real.own + real.from_fallback
    assert computed.own_percent == pytest.approx(real.own_percent, abs=1)
    assert computed.node_hours == pytest.approx(real.node_hours, rel=0.03)
    assert computed.longest_wait == pytest.approx(real.longest_wait, abs=0.01)
    assert computed.starts == real.starts > 2


def test_the_ideal_pays_for_whole_replicas_in_each_window() -> None:
    assert ideal_hours(Rates("chat", 1800, [0, 0.1, 2, 2.1, 16])) == (0 + 1 + 1 + 2 + 8) / 2


def test_replicas_that_are_always_on_cost_all_hours_and_answer_what_they_have_room_for() -> None:
    outcome = play(Rates("chat", 1800, [0, 16]), planned(least=4, most=4))
    assert (outcome.node_hours, outcome.starts, outcome.longest_wait) == (4, 0, OVERFLOW_SECONDS)
    assert outcome.own_percent == pytest.approx(50, abs=1)


def test_a_node_is_paid_until_it_has_been_empty_for_a_minute_and_is_used_again_before() -> None:
    pool = Pool(0)
    pool.scale(2, 0)
    assert (pool.ready(START_SECONDS - 1), pool.ready(START_SECONDS)) == (0, 2)
    pool.scale(0, 1000)
    pool.scale(1, 1059)
    pool.scale(2, 1061)
    assert (pool.ready(1059 + 89), pool.ready(1059 + 90)) == (0, 1)
    pool.scale(1, 1200)
    assert (pool.ready(1200), pool.starts, pool.unused_starts) == (1, 4, 1)
    assert pool.paid_seconds(now=2000) == 2000 + 1060 + (1260 - 1061)


@pytest.mark.parametrize(
    ("rates", "starts"),
    [
        (Rates("a short burst every five minutes", 20, ([0.5] * 14 + [16]) * 12), 1),
        (Rates("a square wave of four minutes", 120, [5, 0.5] * 15), 3),
        (Rates("stairs up and down", 600, [0.6, 2.6, 4.2, 2.6, 0.6]), 3),
    ],
    ids=lambda value: getattr(value, "name", value),
)
def test_the_defaults_start_each_needed_replica_once(rates: Rates, starts: int) -> None:
    outcome = play(rates, DEFAULTS)
    assert (outcome.starts, outcome.unused_starts) == (starts, 0)


def test_the_command_writes_a_row_for_each_policy(tmp_path: Path) -> None:
    trace, page = tmp_path / "week.csv", tmp_path / "page.md"
    trace.write_text("second,chat\n0,1\n900,0\n1800,0\n2700,0\n")
    page.write_text("<!-- S9 table -->\n<!-- /S9 -->")
    assert main(["--only=S9", f"--trace={trace}", f"--write={page}"]) == 1
    assert "| four replicas always on | 4 h | 4.00 x | 1.00 x |" in page.read_text()
