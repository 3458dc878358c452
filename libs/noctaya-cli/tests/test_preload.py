"""The rules of `--preload`, in virtual time."""

import asyncio
from collections.abc import Collection, Mapping

import pytest
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.journal.events import Event, EventLog
from noctaya_cli.local.scaling.preload import Preloadable, Preloader
from noctaya_kit.simulation.clock import now, virtual_time
from noctaya_kit.simulation.run import Simulation, simulation

from .test_room import cpu, gpu, machine, running


def preload(
    run: Simulation, *, downloading: Collection[str] = (), lost: Collection[str] = ()
) -> asyncio.Task[Mapping[str, object]]:
    """Preload all models. The task returns the details of the report."""

    def serving() -> dict[str, Preloadable]:
        return {
            name: Preloadable(model.scaling, model.replicas, model.claim, start_limit=300)
            for name, model in run.models.items()
            if name not in (*downloading, *lost)
        }

    async def report() -> Mapping[str, object]:
        events, log = list[Event](), EventLog()
        log.subscribe(events.append)
        await Preloader(
            list(run.models),
            serving=serving,
            is_coming=lambda name: name not in lost,
            rotation=run.rotation,
            events=log,
        ).run()
        return events[0].details

    return run.start(report())


@virtual_time
async def test_models_start_one_after_the_other_as_far_as_they_fit_and_stop_after_their_idle_time() -> None:
    async with simulation(capacity=machine(host=16)) as run:
        first, _, last = cpu(run, "a", 8, load=200), cpu(run, "b", 10), cpu(run, "c", 4, load=10)
        report = preload(run)
        await asyncio.sleep(199)
        assert running(run) == {"a"}
        assert (await report)["text"] == "preloaded: a, c; no room to preload: b"
        await asyncio.sleep(280)
        assert running(run) == {"a", "c"}
        await asyncio.sleep(40)
        assert running(run) == set()
        assert (first.starts, last.starts) == (1, 1)


@virtual_time
async def test_whole_accelerators_are_filled_and_a_minimum_comes_first() -> None:
    async with simulation(2) as run:
        run.add("a"), run.add("b"), run.add("kept", minimum=1)
        assert (await preload(run))["text"] == "preloaded: a, kept; no room to preload: b"
        assert run.models["b"].starts == 0


@pytest.mark.parametrize("settings", [{}, {"yield_after_idle": 600}, {"takes_turns": False}])
@pytest.mark.parametrize("asked_at", [5, 101])
@virtual_time
async def test_a_request_takes_the_room_at_once(asked_at: float, settings: dict[str, float]) -> None:
    async with simulation(capacity=machine(24)) as run:
        gpu(run, "slow", 16, host=0, load=100, **settings)
        asked, report = gpu(run, "asked", 16, load=10), preload(run)
        await asyncio.sleep(asked_at)
        assert await asked.ask() < 12
        await report
        assert running(run) == {"asked"}


@virtual_time
async def test_a_start_that_a_request_waits_for_gives_way_and_is_repeated() -> None:
    async with simulation(capacity=machine(24)) as run:
        slow, asked = gpu(run, "slow", 8, load=100), gpu(run, "asked", 8, load=10)
        report = preload(run)
        await asyncio.sleep(5)
        assert await asked.ask() < 12
        assert (await report)["loaded"] == ["slow", "asked"]
        assert (slow.starts, asked.starts) == (2, 1)


@virtual_time
async def test_a_start_goes_on_for_its_own_request_and_beside_one_on_another_accelerator() -> None:
    async with simulation(2, capacity=machine(24, 24)) as run:
        slow, other, third = gpu(run, "a", 20, load=60), gpu(run, "b", 24, load=60), gpu(run, "c", 2)
        report = preload(run)
        await asyncio.sleep(5)
        beside = other.ask(100)
        await asyncio.sleep(5)
        own = slow.ask()
        await asyncio.sleep(5)
        await asyncio.gather(own, beside, third.ask(), report)
        assert (slow.starts, other.starts, third.starts) == (1, 1, 1)


@virtual_time
async def test_a_model_that_has_had_a_request_is_protected_as_usual() -> None:
    async with simulation(1) as run:
        first, second = run.add("a", yield_after_idle=20), run.add("b")
        await preload(run)
        await first.ask()
        assert await second.ask() > 20


@virtual_time
async def test_a_crash_a_hang_a_failed_download_and_a_sleep_do_not_stop_the_rest() -> None:
    async with simulation(capacity=machine(host=16)) as run:
        crashing = cpu(run, "crashes", 10, load=50)
        cpu(run, "hangs", 10, load=10_000), cpu(run, "lost", 10)
        cpu(run, "asleep", 10).scaling.schedule(0, asleep=True)
        cpu(run, "good", 10)
        report = preload(run, lost=["lost"])
        await asyncio.sleep(5)
        crashing.machine.running[0].exit(Exit(code=1))
        details = await report
        assert (details["failed"], details["stopped"]) == (["crashes", "hangs", "lost"], ["asleep"])
        assert running(run) == {"good"}


@virtual_time
async def test_a_download_keeps_its_place_in_the_order() -> None:
    async with simulation(1) as run:
        run.add("a"), run.add("b")
        began, report = now(), preload(run, downloading=(downloading := ["a"]))
        asyncio.get_running_loop().call_later(30, downloading.clear)
        assert (await report)["loaded"] == ["a"]
        assert now() > began + 30
