"""Models with standby share the accelerators and the memory of a machine, in virtual time."""

import asyncio
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_core.turns import Obstacle
from noctaya_kit.simulation.clock import virtual_time
from noctaya_kit.simulation.run import simulation

PERIOD = 1000.0


@virtual_time
async def test_residents_share_an_accelerator_until_their_period_ends() -> None:
    async with simulation() as run:
        models = [run.add(name, standby=PERIOD) for name in "abc"]
        for model in (*models, *models):
            await model.ask()
        await asyncio.sleep(PERIOD - 50)
        await models[0].ask()
        assert [(model.runs, model.starts) for model in models] == [(1, 1)] * 3
        await asyncio.sleep(100)
        assert [model.runs for model in models] == [1, 0, 0]


@pytest.mark.parametrize("limits", [{"per_accelerator": 2, "memory": 100}, {"memory": 25}])
@virtual_time
async def test_beyond_a_limit_the_longest_idle_resident_stops(limits: dict[str, int]) -> None:
    async with simulation(**limits) as run:
        a, b, c = (run.add(name, standby=PERIOD, memory=10) for name in "abc")
        for model in (a, b, a, c):
            await model.ask()
            await asyncio.sleep(30)
        assert (a.runs, b.runs, c.runs) == (1, 0, 1)


@virtual_time
async def test_a_resident_that_is_larger_than_the_hosts_memory_runs_alone() -> None:
    async with simulation(2, memory=25) as run:
        small, large = run.add("small", standby=PERIOD, memory=1), run.add("large", standby=PERIOD, memory=99)
        await small.ask()
        await large.ask()
        assert (small.runs, large.runs) == (0, 1)


@pytest.mark.parametrize("together", [False, True])
@virtual_time
async def test_residents_spread_over_the_accelerators(together: bool) -> None:
    async with simulation(2) as run:
        models = [run.add(name, standby=PERIOD) for name in "abcd"]
        if together:
            await asyncio.gather(*(model.ask() for model in models))
        for model in models:
            await model.ask()
        assert sorted(device for model in models for device in model.devices) == [0, 0, 1, 1]


@virtual_time
async def test_a_model_without_standby_empties_the_accelerator_with_the_fewest_residents() -> None:
    async with simulation(2) as run:
        a, b, c = (run.add(name, standby=PERIOD) for name in "abc")
        plain, wide = run.add("plain"), run.add("wide", accelerators=2)
        for model in (a, b, c, plain):
            await model.ask()
        assert (a.devices, b.devices, c.devices, plain.devices) == ({0}, set(), {0}, {1})
        await b.ask()
        assert (b.devices, plain.runs) == ({0}, 1)
        await wide.ask()
        assert [model.runs for model in (a, b, c, plain, wide)] == [0, 0, 0, 0, 1]


@pytest.mark.parametrize(("yielding", "obstacle"), [(False, Obstacle.KEPT), (True, None)])
@virtual_time
async def test_no_resident_is_placed_beside_a_pinned_one(yielding: bool, obstacle: Obstacle | None) -> None:
    async with simulation() as run:
        kept, other = run.add("kept", standby=PERIOD), run.add("other", standby=PERIOD)
        kept.claim.scale(kept.scaling.schedule(0, asleep=False, pinned=1, yielding=yielding))
        await kept.ask()
        other.ask()
        await asyncio.sleep(10)
        assert (other.claim.wait and other.claim.wait.obstacle, other.runs) == (obstacle, int(yielding))


@virtual_time
async def test_a_resident_that_takes_no_turns_gets_a_free_share() -> None:
    async with simulation() as run:
        first, second = run.add("first", standby=PERIOD), run.add("second", standby=PERIOD, takes_turns=False)
        await first.ask()
        await second.ask()
        assert (first.runs, second.runs) == (1, 1)


@pytest.mark.parametrize(("resident", "ends"), [(True, 1000), (False, 10)])
def test_the_period_follows_a_pin_and_is_only_for_an_engine_that_has_started(
    resident: bool, ends: int
) -> None:
    scaling = Scaling(ScalingPolicy(minimum=0, maximum=1, target=1, stabilization=10, standby=1000))
    scaling.resident = resident
    scaling.schedule(0, asleep=False, pinned=1)
    scaling.polled(False, demand=0, now=0)
    scaling.schedule(0, asleep=False)
    assert [scaling.polled(False, demand=0, now=at) for at in (ends - 1, ends)] == [1, 0]


@pytest.mark.slow
@settings(max_examples=25, deadline=None, derandomize=True)
@given(
    accelerators=st.integers(1, 3),
    kinds=st.lists(st.sampled_from(["resident", "resident", "plain", "wide"]), min_size=2, max_size=5),
    requests=st.lists(
        st.tuples(st.integers(0, 4), st.sampled_from([0, 1, 20]), st.sampled_from([0, 5])), max_size=10
    ),
)
def test_every_request_is_answered_within_the_limits(
    accelerators: int, kinds: list[str], requests: list[tuple[int, int, int]]
) -> None:
    settings_of: dict[str, dict[str, Any]] = {
        "resident": {"standby": PERIOD, "memory": 10},
        "plain": {},
        "wide": {"accelerators": min(2, accelerators)},
    }

    @virtual_time
    async def play() -> None:
        async with simulation(accelerators, per_accelerator=2, memory=30) as run:
            models = [run.add(f"m{number}", **settings_of[kind]) for number, kind in enumerate(kinds)]
            answers = []
            for number, pause, seconds in requests:
                await asyncio.sleep(pause)
                answers.append(models[number % len(models)].ask(seconds))
            await asyncio.gather(*answers)

    play()
