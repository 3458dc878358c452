"""Further replicas on one machine only borrow free room, and a scale-in cuts no answer."""

import asyncio
import signal

import httpx
import pytest
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.report.sentences import describe
from noctaya_kit import eventually
from noctaya_kit.simulation.clock import virtual_time
from noctaya_kit.simulation.run import simulation

from .running import Run, ask, pid_of, stream, until_listed

GIB = 2**30


@pytest.mark.parametrize("keep_warm", [0, 3600])
@virtual_time
async def test_a_further_replica_leaves_an_idle_model_its_card_and_starts_when_that_is_free(
    keep_warm: float,
) -> None:
    async with simulation(2) as run:
        idle = run.add("idle", sleep_after=10 if keep_warm else 300, keep_warm=keep_warm)
        wide = run.add("wide", maximum=2)
        await idle.ask()
        wide.ask(400), wide.ask(400)
        await asyncio.sleep(100)
        assert (idle.runs, wide.runs, wide.claim.without_room) == (1, 1, 1)
        assert (wide.claim.status(), wide.claim.explanation(), wide.notice) == (None, "", None)
        idle.claim.scale(idle.scaling.schedule(0, asleep=True))
        await asyncio.sleep(3)
        assert (wide.devices, wide.claim.without_room) == ({0, 1}, 0)


@virtual_time
async def test_a_further_replica_does_not_start_for_a_load_that_is_over() -> None:
    async with simulation(2) as run:
        other, wide = run.add("other", sleep_after=60), run.add("wide", maximum=2)
        await other.ask()
        await asyncio.gather(wide.ask(40), wide.ask(40))
        await asyncio.sleep(100)
        assert (other.runs, wide.starts, wide.claim.without_room) == (0, 1, 0)


@pytest.mark.parametrize("pinned", [0, 1])
@virtual_time
async def test_the_idle_further_replica_of_a_busy_model_yields_at_once_and_before_an_idle_model(
    pinned: int,
) -> None:
    async with simulation(3) as run:
        idle, wide, new = run.add("idle"), run.add("wide", maximum=2), run.add("new")
        await idle.ask()
        wide.pin(pinned)
        long, short = wide.ask(200), wide.ask(8)
        await short
        assert wide.runs == 2
        assert await new.ask() < 2
        assert (idle.runs, wide.runs) == (1, 1)
        await long


@pytest.mark.parametrize(("seconds", "left"), [(30, (1, 1)), (200, (0, 2))])
@virtual_time
async def test_a_further_replica_finishes_its_answer_and_after_max_wait_an_idle_model_yields_instead(
    seconds: float, left: tuple[int, int]
) -> None:
    async with simulation(3) as run:
        idle, wide, new = run.add("idle"), run.add("wide", maximum=2), run.add("new")
        await idle.ask()
        answers = [wide.ask(300), wide.ask(300)]
        await asyncio.sleep(10)
        answers.append(wide.ask(seconds))
        await asyncio.sleep(0)
        assert await new.ask() == pytest.approx(min(seconds, 60) + 1, abs=0.5)
        assert (idle.runs, wide.runs) == left
        said = [describe(event) for event in run.events]
        assert "yields 1 of its replicas to new: running answers end first" in said
        await asyncio.gather(*answers)


@virtual_time
async def test_a_model_of_higher_priority_keeps_its_further_replica_while_an_idle_model_can_yield() -> None:
    async with simulation(3) as run:
        idle, wide, new = run.add("idle"), run.add("wide", maximum=2, priority=1), run.add("new")
        await idle.ask()
        wide.ask(100), wide.ask(100)
        await asyncio.sleep(10)
        await new.ask()
        assert (idle.runs, wide.runs) == (0, 2)


@virtual_time
async def test_a_further_replica_goes_beside_another_model_rather_than_beside_its_own() -> None:
    async with simulation(2, capacity=Capacity(devices=(Memory(total=24 * GIB),) * 2)) as run:
        other = run.add("other", size=Size(device=4 * GIB))
        wide = run.add("wide", maximum=2, size=Size(device=8 * GIB))
        other.ask(100)
        await asyncio.sleep(2)
        wide.ask(100), wide.ask(100)
        await asyncio.sleep(20)
        assert (other.runs, wide.runs, wide.devices) == (1, 2, {0, 1})


@virtual_time
async def test_on_cpus_further_replicas_take_free_memory_and_give_it_back() -> None:
    async with simulation(memory=16 * GIB) as run:
        on_cpus = {"accelerators": 0, "vendor": "cpu", "size": Size(host=4 * GIB)}
        idle, new = run.add("idle", **on_cpus), run.add("new", **on_cpus)
        wide = run.add("wide", maximum=8, **on_cpus)
        await idle.ask()
        answers = [wide.ask(100) for _ in range(8)]
        await asyncio.sleep(20)
        fitting = run.rotation.limits.capacity.host.usable // (4 * GIB)
        assert (idle.runs, wide.runs) == (1, fitting - 1)
        assert await new.ask() < 2
        assert (idle.runs, wide.runs) == (1, fitting - 2)
        await asyncio.gather(*answers)


@pytest.mark.slow
async def test_a_scale_in_spares_the_long_answer_and_drains_without_pre_stop_drain(
    run: Run, client: httpx.AsyncClient
) -> None:
    run.add("wide", maximum=3, scaling="min: 3")
    run.manifests = run.manifests.replace("preStopDrain: true", "preStopDrain: false")
    run.manifests = run.manifests.replace("drainTimeout: 30s", "drainTimeout: 1h")
    (url,) = await run.start("--accelerators", "3")
    await until_listed(client, url, "wide", lambda wide: wide["readyEndpoints"] == 3)
    await eventually(lambda: len(run.events("replica_ready")) == 3)
    replicas = {event["pid"]: event["replica"] for event in run.events("process_started")}
    streams = {}
    while len(streams) < 3:
        reply, tokens = await stream(client, url, tokens=100_000)
        streams[replicas[pid_of(reply)]] = reply, tokens
    await eventually(lambda: [event["pending"] for event in run.events("demand")][-1:] == [3])
    await streams.pop("wide-1")[0].aclose()
    await eventually(lambda: [event["pending"] for event in run.events("demand")][-1:] == [2])
    await until_listed(client, url, "wide", lambda wide: wide["pending"] == 2)

    await run.edit(run.manifests.replace("max: 3", "max: 2").replace("min: 3", "min: 2"))
    await eventually(lambda: run.events("replica_gone"))
    assert [event["replica"] for event in run.events("replica_gone")] == ["wide-1"]

    await run.edit(run.manifests.replace("max: 3", "max: 1").replace("min: 3", "min: 1"))
    await until_listed(client, url, "wide", lambda wide: wide["readyEndpoints"] == 1)
    leaving = run.events("replica_draining")[-1]["replica"]
    for _ in range(15):
        assert replicas[pid_of(await ask(client, url))] != leaving
        for _, tokens in streams.values():
            assert "error" not in await anext(tokens)
    assert len(run.events("replica_stopping")) == 1
    await streams.pop(leaving)[0].aclose()
    await eventually(lambda: len(run.events("replica_gone")) == 2)
    await streams.popitem()[1][0].aclose()
    assert run.end(signal.SIGTERM) == 0
