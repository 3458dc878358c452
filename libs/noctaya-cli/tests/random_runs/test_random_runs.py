"""Random machines, models and events in virtual time. NOCTAYA_TEST_SEEDS=FIRST:END plays other seeds."""

import asyncio
import contextlib
import os
import signal
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from noctaya_api.turn_limits import MIN_IDLE
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.facts.ending import Exit
from noctaya_kit.examples import seed_cases
from noctaya_kit.simulation.clock import virtual_time
from noctaya_kit.simulation.measuring import measure
from noctaya_kit.simulation.run import AnswerCut, EngineKilled, Model, Refused, Simulation, simulation

from ..test_preload import preload
from . import scenario as limits
from .checks import Checks
from .scenario import Scenario, Step, draw, fitting_together, with_room_for_another_program

CHOSEN = os.environ.get("NOCTAYA_TEST_SEEDS")
SEEDS = range(*map(int, CHOSEN.split(":"))) if CHOSEN else seed_cases(range(20), in_all=8)
TURN = limits.LONGEST_LOAD * 2.25 + limits.MAX_WAIT + limits.LONGEST_ANSWER + limits.LONGEST_STOP
"""The longest that one model can keep another waiting: its start, its run, its last answer and its stop."""


class Play:
    """Carries out a scenario."""

    def __init__(self, run: Simulation, scenario: Scenario) -> None:
        self.run, self.scenario = run, scenario
        self.patience = len(scenario.models) * TURN
        self.patience += sum(step.seconds + TURN for step in scenario.steps if step.action != "ask")
        self._killed: set[str] = set()
        self._ending = False
        for name, arguments in scenario.models.items():
            run.add(name, **arguments)
        self.checks = Checks(run)

    @property
    def failed_starts(self) -> Counter[str]:
        """Those that ran out of memory, by model."""
        engines = (each for model in self.run.models.values() for each in model.machine.children)
        return Counter(each.service for each in engines if each.is_out_of_memory)

    async def all(self) -> None:
        busy = [self.run.start(self._keep_busy(self.run.models[name])) for name in self.scenario.busy]
        steps = []
        for step in self.scenario.steps:
            await asyncio.sleep(step.pause)
            steps.append(self.run.start(self._step(step)))
        await asyncio.gather(*steps)
        self._ending = True
        await asyncio.gather(*busy)

    async def ask(self, model: Model, seconds: float = 0.1) -> None:
        try:
            with contextlib.suppress(EngineKilled):
                await asyncio.wait_for(model.ask(seconds), self.patience + seconds)
        except TimeoutError:
            self.checks.fail(f"a request for {model.name} still waits: {model.claim.explanation()}")
        except (AnswerCut, Refused) as error:
            self.checks.fail(f"a request for {model.name} ends with {error!r}")

    async def _keep_busy(self, model: Model) -> None:
        while not (self._ending or self.checks.broken):
            await self.ask(model, 0.7)

    async def _step(self, step: Step) -> None:
        model = self.run.models[step.model]
        if step.action == "ask":
            await self.ask(model, step.seconds)
        elif step.action == "pin":
            model.pin()
            await asyncio.sleep(step.seconds)
            model.pin(0)
        elif step.action == "kill" and model.engines and model.name not in self._killed:
            self._killed.add(model.name)  # a second time would be a crash loop, which ends requests
            model.engines[0].exit(Exit(signal=signal.SIGKILL))


@contextlib.asynccontextmanager
async def playing(scenario: Scenario, *, preloads: bool = False, state: str = "") -> AsyncIterator[Play]:
    """With a folder for its `state`, the run measures the memory."""
    async with simulation(len(scenario.capacity.devices), capacity=scenario.capacity) as run:
        with TemporaryDirectory() as logs:
            run.logs = Path(logs)
            play = Play(run, scenario)
            if state:
                measure(run, Path(state))
            if preloads:
                preload(run)
            await play.all()
            assert not play.checks.broken, play.checks.broken[0]
            yield play
            assert not play.checks.broken, play.checks.broken[0]


@pytest.mark.parametrize("seed", SEEDS)
@virtual_time
async def test_with_right_sizes_no_engine_runs_out_of_memory(seed: int) -> None:
    async with playing(draw(seed, actions=("pin", "kill")), preloads=seed % 3 == 0) as play:
        assert not play.failed_starts


@pytest.mark.parametrize("seed", SEEDS)
@virtual_time
async def test_models_that_fit_together_come_to_stay_together(seed: int) -> None:
    async with playing(fitting_together(draw(seed))) as play:
        models, starts = list(play.run.models.values()), []
        for _ in range(2 * len(models) + 2):  # on several accelerators, a model may have to move
            for model in models:
                await play.ask(model)
            starts.append(sum(model.starts for model in models))
        assert starts[-1] == starts[-2]
        if len(play.scenario.capacity.devices) <= 1:
            assert starts[-1] == len(models)


@pytest.mark.parametrize("seed", SEEDS)
@virtual_time
async def test_preloading_delays_a_request_by_one_start_at_most(seed: int) -> None:
    scenario = draw(seed)
    first = scenario.steps[0]
    async with playing(replace(scenario, steps=[], busy=[]), preloads=True) as play:
        await asyncio.sleep(first.seconds)
        model = play.run.models[first.model]
        assert await model.ask() <= model.load + limits.LONGEST_LOAD + limits.LONGEST_STOP + MIN_IDLE + 0.5


@pytest.mark.parametrize("seed", SEEDS)
@virtual_time
async def test_a_wrong_estimate_costs_one_start_and_the_next_run_knows_better(seed: int) -> None:
    scenario = draw(seed, wrong=True)
    with TemporaryDirectory() as state:
        async with playing(scenario, state=state) as play:
            first = play.failed_starts
            for name, failures in first.items():
                size, actual = scenario.models[name]["size"], scenario.models[name]["actual"]
                has_two_wrong_sizes = size.device < actual.device and size.host < actual.host
                assert failures <= 1 + has_two_wrong_sizes, first
        async with playing(scenario, state=state) as play:
            assert not first & play.failed_starts


@pytest.mark.parametrize("seed", SEEDS)
@virtual_time
async def test_another_program_costs_no_request(seed: int) -> None:
    scenario = with_room_for_another_program(draw(seed))
    with TemporaryDirectory() as state:
        async with playing(replace(scenario, steps=scenario.steps[:2]), state=state) as play:
            hardware = play.run.hardware
            await asyncio.sleep(limits.LONGEST_LOAD)
            devices = tuple(
                replace(each, foreign=each.foreign + min(hardware.free(index), each.usable // 4))
                for index, each in enumerate(hardware.capacity.devices)
            )
            if not hardware.capacity.shares_host_memory:
                hardware.capacity = replace(hardware.capacity, devices=devices)
            await asyncio.gather(*map(play.ask, play.run.models.values()))
            assert not play.failed_starts  # the memory is read before room is given


@virtual_time
async def test_a_model_that_lacks_device_and_then_host_memory_loses_no_request() -> None:
    gib = limits.GIB
    capacity = Capacity(devices=(Memory(total=8 * gib),), host=Memory(total=64 * gib))
    models: dict[str, dict[str, Any]] = {
        "gpu": {"size": Size(device=6 * gib), "actual": Size(device=6 * gib)},
        "cpu": {
            "size": Size(host=40 * gib),
            "actual": Size(host=40 * gib),
            "accelerators": 0,
            "vendor": "cpu",
        },
        "wrong": {"size": Size(device=gib, host=gib), "actual": Size(device=4 * gib, host=40 * gib)},
    }
    with TemporaryDirectory() as state:
        async with playing(Scenario(capacity, models, steps=[], busy=[]), state=state) as play:
            for model in play.run.models.values():
                await play.ask(model)
            assert play.failed_starts == {"wrong": 2}


@virtual_time
async def test_a_neighbour_that_takes_too_much_host_memory_costs_one_start() -> None:
    gib = limits.GIB
    capacity = Capacity(devices=(Memory(total=8 * gib),), host=Memory(total=64 * gib))
    right, on_cpus = Size(device=gib, host=40 * gib), {"accelerators": 0, "vendor": "cpu"}
    models: dict[str, dict[str, Any]] = {
        "wrong": {"size": Size(host=10 * gib), "actual": Size(host=40 * gib), "load": 4, **on_cpus},
        "right": {"size": right, "actual": right, "load": 6},
    }
    with TemporaryDirectory() as state:
        async with playing(Scenario(capacity, models, steps=[], busy=[]), state=state) as play:
            await asyncio.gather(*map(play.ask, play.run.models.values()))
            assert play.failed_starts == {"right": 1}
