"""Services take turns on the accelerators of a machine, in virtual time."""

import asyncio
from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from noctaya_api.turn_limits import RETRY_GAP
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.replicas.accelerators import Accelerators, TooFewVisible
from noctaya_cli.local.report.sentences import describe
from noctaya_kit.simulation.clock import now, virtual_time
from noctaya_kit.simulation.run import AnswerCut, Model, simulation


@pytest.mark.parametrize("pause", [0, 0.3, 10, 100])
@virtual_time
async def test_a_lone_user_waits_only_for_the_engines_and_half_a_second_of_idleness(pause: float) -> None:
    async with simulation() as run:
        one, two = run.add("one", load=2), run.add("two", load=2)
        await one.ask()
        for model in (two, one, two, one):
            await asyncio.sleep(pause)
            assert await model.ask() < 2 + max(0.5 - pause, 0.25) + 0.05
        assert (one.starts, two.starts) == (3, 2)
        assert EventKind.REPLICA_DRAINING not in one.machine.kinds


@virtual_time
async def test_yield_after_idle_keeps_an_idle_model() -> None:
    async with simulation() as run:
        one, two = run.add("one", yield_after_idle=30), run.add("two")
        await one.ask()
        assert await two.ask() == pytest.approx(31, abs=0.1)


@pytest.mark.slow
@virtual_time
async def test_two_answers_of_200_seconds_both_arrive_in_about_400() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        assert await asyncio.gather(one.ask(200), two.ask(200)) == pytest.approx([201, 402], abs=1)
        assert (one.starts, two.starts) == (1, 1)


@pytest.mark.slow
@virtual_time
async def test_a_busy_model_holds_new_requests_after_max_wait_and_gets_the_next_turn() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        long = one.ask(200)
        await asyncio.sleep(10)
        other = two.ask(5)
        await asyncio.sleep(50)
        assert await one.ask() == 0
        await asyncio.sleep(20)
        held = one.ask()
        await asyncio.gather(long, other)
        assert not held.done()
        assert await held == pytest.approx(201 + 6 + 0.5 + 1 - 80, abs=0.5)


@pytest.mark.slow
@virtual_time
async def test_an_answer_is_ended_only_at_yield_timeout() -> None:
    async with simulation() as run:
        one, two = run.add("one", yield_timeout=100), run.add("two")
        endless = one.ask(3000)
        await asyncio.sleep(10)
        assert await two.ask() == pytest.approx(60 + 100 + 1, abs=0.5)
        with pytest.raises(AnswerCut, match="turn_timeout"):
            await endless


@virtual_time
async def test_a_model_that_yielded_does_not_start_again_for_nobody() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        await asyncio.gather(one.ask(100), two.ask())
        await asyncio.sleep(200)
        assert (one.runs, two.runs) == (0, 1)
        await asyncio.sleep(400)
        assert (one.starts, two.starts, two.runs) == (1, 1, 0)


@virtual_time
async def test_a_client_that_leaves_calls_its_turn_off() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        long, left = one.ask(200), two.ask()
        await asyncio.sleep(100)
        held = one.ask()
        await asyncio.sleep(1)
        assert not held.done()
        left.cancel()
        assert await held < RETRY_GAP + 1.5
        await long
        await asyncio.sleep(600)
        assert (one.starts, two.starts) == (1, 0)


@virtual_time
async def test_only_as_many_replicas_stop_as_the_waiting_one_needs() -> None:
    async with simulation(3) as run:
        wide, other = run.add("wide", maximum=3), run.add("other")
        await asyncio.gather(*(wide.ask(20) for _ in range(3)))
        assert wide.runs == 3
        await other.ask()
        assert await wide.ask() == 0
        await asyncio.sleep(100)
        assert (wide.runs, wide.starts, other.runs) == (2, 3, 1)


@virtual_time
async def test_the_other_replicas_serve_while_one_drains_and_stops() -> None:
    async with simulation(2) as run:
        wide, other = run.add("wide", maximum=2), run.add("other")
        answers = [wide.ask(100), wide.ask(10)]
        await asyncio.sleep(8)
        answers += [wide.ask(100), wide.ask(100)]
        waiting = other.ask()
        while not waiting.done():
            assert await wide.ask() == 0
            await asyncio.sleep(1)
        await asyncio.gather(*answers)
        assert (wide.runs, wide.starts) == (1, 2)


@virtual_time
async def test_more_replicas_do_not_take_room_that_is_reserved() -> None:
    async with simulation(3) as run:
        holder, wide = run.add("holder", min_run=0), run.add("wide", maximum=3, takes_turns=False)
        large = run.add("large", accelerators=2, max_wait=0)
        holder.ask(60), wide.ask(200)
        await asyncio.sleep(5)
        waiting = large.ask(100)
        await asyncio.sleep(5)
        wide.ask(200)
        assert await waiting == pytest.approx(157, abs=1)
        assert wide.starts == 1


@virtual_time
async def test_of_two_waiting_services_the_higher_priority_starts_first() -> None:
    async with simulation() as run:
        holder, low, high = run.add("holder"), run.add("low"), run.add("high", priority=1)
        holder.ask(20)
        await asyncio.sleep(5)
        first = low.ask()
        await asyncio.sleep(5)
        await high.ask()
        assert low.starts == 0
        await first


@pytest.mark.slow
@virtual_time
async def test_a_minimum_gets_its_accelerator_back_without_a_request() -> None:
    async with simulation() as run:
        kept, urgent, equal = run.add("kept", minimum=1), run.add("urgent", priority=1), run.add("equal")
        await asyncio.sleep(5)
        await urgent.ask(100)
        await asyncio.sleep(3)
        assert (kept.runs, kept.starts, urgent.runs) == (1, 2, 0)
        equal.ask()
        await asyncio.sleep(200)
        assert equal.starts == 0
        assert "kept (kept by scaling.min); a run with more --accelerators" in equal.claim.explanation()
        assert equal.notice is not None
        assert not equal.notice.queued


@pytest.mark.slow
@virtual_time
async def test_two_busy_models_that_load_slowly_serve_half_of_the_time_and_stay_queued() -> None:
    async def keep_asking(model: Model) -> None:
        while True:
            await model.ask(5)
            served[model.claim.name] += 5

    served = Counter[str]()
    async with simulation() as run:
        one, two = run.add("one", load=100), run.add("two", load=100)
        run.start(keep_asking(one)), run.start(keep_asking(two))
        renewals = set()
        while now() < 900:
            await asyncio.sleep(10)
            for model in (one, two):
                if not model.runs:
                    assert model.notice is not None
                    assert model.notice.queued
                    renewals.add(model.notice.renewal)
        assert renewals == {0, 1, 2, 3}
        assert min(served.values()) >= 900 / 4


@virtual_time
async def test_a_service_keeps_its_accelerator_until_its_window_ends() -> None:
    async with simulation() as run:
        first, second = run.add("first"), run.add("second")
        first.claim.scale(first.scaling.schedule(1, asleep=False))
        await asyncio.sleep(5)
        waiting = second.ask()
        await asyncio.sleep(100)
        assert (first.runs, second.runs) == (1, 0)
        first.claim.scale(first.scaling.schedule(0, asleep=False))
        assert await waiting < 102


@virtual_time
async def test_even_without_turns_a_model_yields_once_it_is_only_kept_warm() -> None:
    async with simulation() as run:
        one, two = (run.add(name, sleep_after=30, keep_warm=200, takes_turns=False) for name in "ab")
        await one.ask()
        assert 25 < await two.ask() < 50
        await asyncio.sleep(150)
        assert (one.runs, two.runs) == (0, 1)
        await asyncio.sleep(70)
        assert (one.starts, two.runs) == (1, 0)


@virtual_time
async def test_a_service_that_takes_no_turns_says_so_and_starts_in_free_room() -> None:
    async with simulation() as run:
        holder, apart = run.add("holder"), run.add("apart", takes_turns=False)
        await holder.ask()
        waiting = apart.ask()
        await asyncio.sleep(100)
        assert "takes no turns" in apart.claim.explanation()
        assert await waiting > 300


@virtual_time
async def test_no_replica_stops_while_the_gateway_does_not_say_that_it_is_idle() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        await one.ask()
        waiting = two.ask()
        await asyncio.sleep(0.1)
        run.gateway_answers = False
        await one.ask(20)
        run.gateway_answers = True
        assert await waiting < 22


@virtual_time
async def test_the_gateway_is_not_polled_while_nobody_waits() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        await one.ask()
        await two.ask()
        await asyncio.sleep(40)
        readings = run.readings
        await two.ask(100)
        await asyncio.sleep(100)
        assert run.readings == readings


@virtual_time
async def test_events_say_for_whom_why_and_about_how_long() -> None:
    async with simulation() as run:
        one, two = run.add("one"), run.add("two")
        one.ask(100)
        await asyncio.sleep(10)
        await two.ask()
        waits, gives, drains = run.events
        assert (waits.kind, waits.service, waits.details["givers"]) == ("awaits_accelerators", "two", [])
        assert "accelerators of one, still starting or in use; ready in about " in str(describe(waits))
        assert (gives.service, gives.details["taker"], gives.details["drain"]) == ("one", "two", True)
        assert "two has waited for scaling.maxWait" in str(describe(gives))
        assert drains.details["givers"] == ["one"]


@pytest.mark.slow
@settings(max_examples=6)
@given(
    services=st.lists(st.tuples(st.integers(1, 2), st.integers(0, 1)), min_size=2, max_size=4),
    requests=st.lists(st.tuples(st.integers(0, 3), st.integers(0, 30), st.integers(0, 20)), max_size=10),
)
@virtual_time
async def test_every_request_gets_its_whole_answer(
    services: list[tuple[int, int]], requests: list[tuple[int, int, int]]
) -> None:
    async with simulation(2) as run:
        models = [
            run.add(f"m{index}", accelerators=amount, priority=priority, maximum=2, min_run=5, max_wait=10)
            for index, (amount, priority) in enumerate(services)
        ]
        answers = []
        for index, seconds, pause in requests:
            answers.append(models[index % len(models)].ask(seconds))
            await asyncio.sleep(pause)
        await asyncio.gather(*answers)


def test_each_replica_learns_which_accelerators_are_its_own() -> None:
    accelerators = Accelerators(3, environment={"CUDA_VISIBLE_DEVICES": "4,GPU-1a, 7"})
    one, two = accelerators.take(1), accelerators.take(2)
    assert accelerators.environment(one, "nvidia") == {"CUDA_VISIBLE_DEVICES": "4"}
    assert accelerators.environment(two, "nvidia") == {"CUDA_VISIBLE_DEVICES": "GPU-1a,7"}
    assert accelerators.environment(two, "ascend") == {"ASCEND_RT_VISIBLE_DEVICES": "1,2"}
    assert accelerators.environment(two, "cpu") == {}
    accelerators.give_back(one)
    assert Counter(accelerators.take(1)) == Counter(one)


def test_fewer_visible_accelerators_than_are_to_be_used_are_refused() -> None:
    with pytest.raises(TooFewVisible, match="--accelerators 2: CUDA_VISIBLE_DEVICES=3 names 1"):
        Accelerators(2, environment={"CUDA_VISIBLE_DEVICES": "3"})


@virtual_time
async def test_a_model_on_cpus_waits_for_memory() -> None:
    async with simulation() as run:
        one = run.add("one", vendor="cpu")
        two = run.add("two", vendor="cpu")
        one.ask(10)
        await asyncio.sleep(2)
        two.ask()
        await asyncio.sleep(1)
        assert "waits for the memory of one" in two.claim.explanation()
