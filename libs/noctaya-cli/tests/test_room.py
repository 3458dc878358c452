"""Models share the accelerators and the host by their sizes, in virtual time."""

import asyncio
import random
from dataclasses import replace

import pytest
from noctaya_cli.control.crowding import crowding
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.scaling.room import Holding, Limits, MachineRoom, Need
from noctaya_cli.views.memory import DeviceMemory, Holder
from noctaya_core.turns import Obstacle
from noctaya_core.turns._victims import smallest_cover
from noctaya_kit.simulation.clock import now, virtual_time
from noctaya_kit.simulation.run import Model, Simulation, simulation

GIB = 1 << 30


def machine(*devices: int, host: int = 64, shared: bool = False) -> Capacity:
    cards = tuple(Memory(total=each * GIB) for each in devices)
    return Capacity(devices=cards, host=Memory(total=host * GIB), shares_host_memory=shared)


def gpu(run: Simulation, name: str, size: int, *, host: int = 0, **settings: float) -> Model:
    return run.add(name, size=Size(device=size * GIB, host=host * GIB), **settings)  # type: ignore[arg-type]


def cpu(run: Simulation, name: str, size: int, *, load: float = 1.0) -> Model:
    return run.add(name, size=Size(host=size * GIB), accelerators=0, vendor="cpu", load=load)


def running(run: Simulation) -> set[str]:
    return {name for name, model in run.models.items() if model.runs}


async def ask_each(*models: Model) -> None:
    for model in models:
        await model.ask()
        await asyncio.sleep(2)


@virtual_time
async def test_only_the_model_that_is_in_the_way_stops() -> None:
    async with simulation(capacity=machine(24)) as run:
        tiny, small, middle, large = (gpu(run, *each) for each in zip("tsml", (1, 2, 10, 16), strict=True))
        await ask_each(tiny, small, middle, tiny, small, middle)
        assert (running(run), tiny.starts) == ({*"tsm"}, 1)
        await large.ask()
        assert running(run) == {*"tsl"}
        holders = tuple(
            Holder(service=name, size=size * GIB) for name, size in (("t", 1), ("s", 2), ("l", 16))
        )
        assert run.rotation.memory() == (
            DeviceMemory(name="GPU 0", total=24 * GIB, holders=holders),
            DeviceMemory(name="RAM", total=64 * GIB),
        )


@virtual_time
async def test_the_memory_of_the_models_file_is_stated_but_not_the_host_memory_beside_it() -> None:
    async with simulation(capacity=machine(24)) as run:
        on_gpu, on_cpu = gpu(run, "gpu", 8, host=2), cpu(run, "cpu", 2)
        for model in (on_gpu, on_cpu):
            model.claim.update(replace(model.policy, has_given_size=True))
        await ask_each(on_gpu, on_cpu)

        def origins() -> list[str]:
            return [each.origin for device in run.rotation.memory() for each in device.holders]

        assert origins() == ["stated", "estimated", "stated"]
        on_cpu.claim.resize(Size(host=3 * GIB))
        assert origins() == ["stated", "estimated", "estimated"]


@pytest.mark.parametrize(("shared", "left"), [(False, {"gpu", "cpu"}), (True, {"cpu"})])
@virtual_time
async def test_memory_that_is_shared_with_the_host_counts_there_too(shared: bool, left: set[str]) -> None:
    async with simulation(capacity=machine(24, host=24, shared=shared)) as run:
        await ask_each(gpu(run, "gpu", 16, host=1), cpu(run, "cpu", 8))
        assert running(run) == left


@virtual_time
async def test_a_model_without_a_size_takes_its_accelerator_whole_and_leaves_the_cpus_alone() -> None:
    async with simulation(capacity=machine(24)) as run:
        a, b, on_cpu, whole = gpu(run, "a", 1), gpu(run, "b", 1), cpu(run, "cpu", 1), run.add("whole")
        await ask_each(a, b, on_cpu, whole)
        assert running(run) == {"cpu", "whole"}
        await a.ask()
        assert running(run) == {"cpu", "a"}


@virtual_time
async def test_on_cpus_a_model_without_a_size_takes_all_host_memory() -> None:
    async with simulation(capacity=machine(host=8)) as run:
        a, b, whole = cpu(run, "a", 1), cpu(run, "b", 1), run.add("whole", vendor="cpu")
        await ask_each(a, b, whole)
        assert running(run) == {"whole"}
        await ask_each(a, b)
        assert running(run) == {"a", "b"}


@pytest.mark.parametrize(("devices", "resident", "host"), [((24,), False, 6), ((), True, 0), ((), True, 6)])
def test_the_host_memory_of_a_model_without_a_size_counts(
    devices: tuple[int, ...], resident: bool, host: int
) -> None:
    sized = Need(service="sized", amount=0, size=Size(host=7 * GIB))
    whole = Need(service="whole", amount=1, resident=resident, host=host * GIB)
    limits, holding = (
        Limits(count=1, capacity=machine(*devices, host=8)),
        Holding(need=sized, devices=frozenset()),
    )
    assert MachineRoom(limits, [sized, whole], [], wanting={"whole"}).free_node(whole) == "0"
    assert MachineRoom(limits, [sized, whole], [holding], wanting={"whole"}).free_node(whole) is None


@pytest.mark.slow
@virtual_time
async def test_a_stream_of_small_models_does_not_starve_a_large_one() -> None:
    async def keep_busy(model: Model, after: float) -> None:
        await asyncio.sleep(after)
        while True:
            await model.ask(7)

    async with simulation(capacity=machine(24)) as run:
        for number in range(20):
            run.start(keep_busy(gpu(run, f"small-{number}", 2), 20 * number))
        await asyncio.sleep(30)
        assert await gpu(run, "large", 23).ask() < 150


@pytest.mark.slow
@virtual_time
async def test_starts_queue_on_an_accelerator_but_not_in_host_memory() -> None:
    async with simulation(capacity=machine(24)) as run:
        slow, quick = gpu(run, "slow", 8, load=100), gpu(run, "quick", 1)
        slow.ask()
        cpu(run, "slow-cpu", 8, load=100).ask()
        await asyncio.sleep(1)
        queued = quick.ask()
        assert await cpu(run, "quick-cpu", 1).ask() < 2
        assert quick.notice is not None
        assert quick.notice.queued
        assert quick.notice.message == "the model waits for the start of slow on the same accelerator"
        assert 99 < await queued < 102


@pytest.mark.slow
@virtual_time
async def test_a_restart_after_a_crash_queues_too_and_keeps_its_memory() -> None:
    async with simulation(capacity=machine(24)) as run:
        crashing, slow = gpu(run, "crashing", 8), gpu(run, "slow", 8, load=100)
        await crashing.ask()
        started = slow.ask()
        await asyncio.sleep(1)
        crashing.machine.children[0].exit(Exit(code=1))
        await asyncio.sleep(50)
        assert (crashing.starts, crashing.devices) == (1, {0})
        await started
        await crashing.ask()
        assert crashing.starts == 2


@virtual_time
async def test_a_start_that_hangs_keeps_others_out_only_until_its_limit() -> None:
    async with simulation(capacity=machine(24)) as run:
        gpu(run, "hung", 8, load=3000, start_limit=100).ask()
        await asyncio.sleep(1)
        assert await gpu(run, "other", 1).ask() < 102


@pytest.mark.parametrize("grown", ["alone", "size", "foreign"])
@virtual_time
async def test_a_model_that_no_longer_fits_tries_again_alone_for_the_same_request(grown: str) -> None:
    async with simulation(capacity=machine(24)) as run:
        neighbour, failing = gpu(run, "neighbour", 8), gpu(run, "failing", 8, load=10)
        await neighbour.ask()
        request = failing.ask()
        await asyncio.sleep(5)
        if grown == "foreign":
            crowded = (Memory(total=24 * GIB, foreign=30 * GIB),)
            run.rotation.set_capacity(replace(machine(24), devices=crowded))
        else:
            size = Size(device=8 * GIB, runs_alone=True) if grown == "alone" else Size(device=30 * GIB)
            failing.claim.resize(size)
            run.rotation.changed()
        failing.machine.children[0].exit(Exit(code=1))
        await request
        assert (running(run), failing.starts) == ({"failing"}, 2)


@pytest.mark.parametrize(("pause", "devices"), [(0, 2), (60, 1)])
@virtual_time
async def test_busy_models_get_an_accelerator_each_and_idle_ones_leave_one_free(
    pause: float, devices: int
) -> None:
    async with simulation(2, capacity=machine(24, 24)) as run:
        a, b = gpu(run, "a", 4), gpu(run, "b", 4)
        await a.ask()
        await asyncio.sleep(pause)
        await b.ask()
        assert len(a.devices | b.devices) == devices


@virtual_time
async def test_a_model_waits_for_the_accelerator_that_is_large_enough_and_learns_what_is_missing() -> None:
    async with simulation(2, capacity=machine(8, 24)) as run:
        busy, late = gpu(run, "busy", 14), gpu(run, "late", 16)
        busy.ask(20)
        await asyncio.sleep(5)
        request = late.ask()
        await asyncio.sleep(5)
        reason = "needs 6.0 GiB more on GPU 1, and waits for the memory of busy, still starting or in use"
        assert late.claim.explanation().startswith(reason)
        assert late.notice is not None
        assert late.notice.message == f"the model {reason}"
        await request
        assert late.devices == {1}


@virtual_time
async def test_a_model_that_is_kept_is_named_without_advice_on_accelerators() -> None:
    async with simulation(capacity=machine(host=10)) as run:
        kept = run.add("kept", size=Size(host=6 * GIB), accelerators=0, vendor="cpu", minimum=1)
        late, small = cpu(run, "late", 7), cpu(run, "small", 4)
        await kept.ask()
        late.ask()
        await small.ask()
        await asyncio.sleep(1)
        assert late.claim.wait is not None
        assert late.claim.wait.obstacle is Obstacle.KEPT
        assert late.claim.explanation().endswith("waits for the memory of kept (kept by scaling.min)")
        needs = {name: run.rotation.needs(model.claim) for name, model in run.models.items()}
        assert (
            crowding("kept", needs)
            == "late can't start while kept is kept awake; late needs 3.0 GiB more RAM"
        )
        needs["late"] = needs["late"].model_copy(update={"kept_replicas": 1})
        assert crowding("late", needs).startswith("there is no room for late beside kept")


@pytest.mark.parametrize(("size", "left"), [(20, {*"abc"}), (21, {*"bc"})])
@virtual_time
async def test_each_resident_can_wake_beside_the_remains_of_the_others(size: int, left: set[str]) -> None:
    async with simulation(capacity=machine(24)) as run:
        await ask_each(
            *(
                run.add(name, standby=1000, size=Size(device=each * GIB, remains=2 * GIB))
                for name, each in (("a", size), ("b", 4), ("c", 4))
            )
        )
        assert running(run) == left


@pytest.mark.parametrize(
    ("count", "cards"), [(12, (24, 48)), pytest.param(40, (24, 24, 48, 80), marks=pytest.mark.release)]
)
@virtual_time
async def test_many_models_that_are_asked_at_once_are_all_answered(
    count: int, cards: tuple[int, ...]
) -> None:
    sizes = random.Random(36)
    async with simulation(len(cards), capacity=machine(*cards, host=128)) as run:
        models = [gpu(run, f"m{n}", sizes.randint(1, 20), host=sizes.randint(0, 8)) for n in range(count)]
        began = now()
        await asyncio.gather(*(model.ask(1) for model in models))
        assert now() - began < 300
        assert {model.starts for model in models} == {1}


def test_a_cover_in_bytes_of_two_pools_has_no_replica_to_spare() -> None:
    sizes, pools = random.Random(36), [("memory", "0"), ("memory", "here")]
    uses = [{pool: sizes.randrange(GIB) for pool in pools} for _ in range(100)]
    lacking = dict.fromkeys(pools, 30 * GIB)
    chosen = smallest_cover(uses, lacking) or []
    totals = {pool: sum(uses[index][pool] for index in chosen) for pool in pools}
    assert min(totals.values()) >= 30 * GIB
    assert all(any(totals[pool] - uses[index][pool] < 30 * GIB for pool in pools) for index in chosen)
