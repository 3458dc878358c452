"""An edit of the engine replaces several replicas one after the other."""

import asyncio
import signal
from dataclasses import replace
from pathlib import Path

import httpx
import pytest
from noctaya_api.gateway_services import ListedService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.plan.service_plan import LinePlan, ServicePlan
from noctaya_cli.local.reload.reloader import with_engine_of
from noctaya_cli.local.reload.rollout import can_serve_together, during_rollout
from noctaya_core.scaling.stop_order import LONG_ANSWER
from noctaya_kit import eventually
from noctaya_kit.simulation.clock import virtual_time
from noctaya_kit.simulation.run import simulation

from .running import Run, ask, manifests_of, pid_of, stream, until_listed
from .test_machine import service_plan

GIB = 2**30
SPARE_SLOTS = LinePlan(room=1)


def test_only_engines_with_the_same_model_and_accelerators_serve_together(tmp_path: Path) -> None:
    plan = service_plan(tmp_path)
    edited = replace(plan, container=replace(plan.container, arguments=("other",)))
    assert can_serve_together(plan, edited)
    assert not can_serve_together(plan, replace(edited, model="hf://other/model"))
    assert not can_serve_together(plan, replace(edited, turns=replace(plan.turns, accelerators=7)))
    assert not can_serve_together(plan, replace(edited, endpoint=replace(plan.endpoint, health_path="/up")))


def plan_with(folder: Path, line: LinePlan) -> ServicePlan:
    plan = service_plan(folder)
    return replace(plan, endpoint=replace(plan.endpoint, line=line))


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (SPARE_SLOTS, LinePlan(), SPARE_SLOTS),
        (SPARE_SLOTS, LinePlan(concurrency=4), LinePlan(room=1, concurrency=1)),
        (LinePlan(room=8), LinePlan(room=16), LinePlan(room=8)),
        (LinePlan(priorities=Family.VLLM), LinePlan(), LinePlan()),
    ],
)
def test_neither_engine_of_a_rollout_gets_more_than_its_room(
    tmp_path: Path, first: LinePlan, second: LinePlan, expected: LinePlan
) -> None:
    plans = plan_with(tmp_path, first), plan_with(tmp_path, second)
    for former, wanted in (plans, plans[::-1]):
        assert can_serve_together(former, wanted)
        assert during_rollout(former, wanted).endpoint.line == expected


@pytest.mark.parametrize("wanted", [LinePlan(), LinePlan(concurrency=4), LinePlan(priorities=Family.VLLM)])
def test_a_shared_context_keeps_its_room_while_the_next_model_downloads(
    tmp_path: Path, wanted: LinePlan
) -> None:
    meanwhile = with_engine_of(plan_with(tmp_path, SPARE_SLOTS), plan_with(tmp_path, wanted))
    assert meanwhile.endpoint.line == SPARE_SLOTS


@virtual_time
async def test_outdated_replicas_keep_their_size_until_they_are_gone() -> None:
    async with simulation(1, capacity=Capacity(devices=(Memory(total=24 * GIB),))) as run:
        wide = run.add("wide", maximum=3, size=Size(device=10 * GIB))
        wide.pin(3)
        await asyncio.sleep(20)
        wide.claim.keep_sizes()
        wide.claim.resize(Size(device=6 * GIB))
        assert (wide.runs, run.rotation.free_node(wide.claim)) == (2, None)
        wide.replicas.live[0].stop()
        await asyncio.sleep(20)
        sizes = [holding.need.size for holding in wide.claim.holdings.values()]
        assert sizes == [Size(device=each * GIB) for each in (10, 6, 6)]


def wide(*arguments: str, concurrency: int) -> str:
    text = manifests_of("wide", *arguments, maximum=3, scaling=f"min: 3, concurrency: {concurrency}")
    return text.replace("drainTimeout: 30s", "drainTimeout: 1h").replace(
        "heartbeatInterval: 100ms", "heartbeats: false"
    )


async def start(run: Run, *options: str) -> str:
    run.add("wide")
    run.manifests = wide(concurrency=2)
    (url,) = await run.start(*options)
    await eventually(lambda: len(run.events("replica_ready")) == 3)
    return url


def has_long_answer(listed: object) -> bool:
    return any(each.oldest_seconds >= LONG_ANSWER for each in ListedService.model_validate(listed).replicas)


@pytest.mark.slow
async def test_replicas_are_replaced_in_turn_and_a_long_answer_delays_no_request(
    run: Run, client: httpx.AsyncClient
) -> None:
    url = await start(run, "--accelerators", "3")
    reply, tokens = await stream(client, url, tokens=100_000)
    # A younger answer weighs as much as a short request, so its replica might not go last.
    await until_listed(client, url, "wide", has_long_answer)
    await run.edit(wide("--stub-token-count", "2", concurrency=4))
    async with asyncio.timeout(120):
        while len(run.events("replica_draining")) < 3:
            assert (await ask(client, url)).status_code == 200
            assert "error" not in await anext(tokens)
    assert len(run.events("replica_ready")) == 5
    await reply.aclose()
    await until_listed(client, url, "wide", lambda listed: listed["room"] == 3 * 4)
    assert pid_of(await ask(client, url)) in [event["pid"] for event in run.events("process_started")[3:]]
    assert run.end(signal.SIGTERM) == 0


@pytest.mark.slow
@pytest.mark.release
async def test_an_engine_that_cannot_start_leaves_the_others_serving_until_the_next_edit(
    run: Run, client: httpx.AsyncClient
) -> None:
    url = await start(run)
    await run.edit(wide("--stub-token-count", "many", concurrency=4))
    await eventually(lambda: run.events("replica_exited"))
    await until_listed(client, url, "wide", lambda listed: listed["room"] == 2 * 2)
    async with asyncio.timeout(120):
        while len(run.events("replica_exited")) < 2:
            answers = await asyncio.gather(*(ask(client, url) for _ in range(12)))
            assert {answer.status_code for answer in answers} == {200}
    assert len(run.events("replica_gone")) == 1
    await run.edit(wide("--stub-token-count", "2", concurrency=4))
    await eventually(lambda: len(run.events("replica_ready")) > 3)
    assert run.end(signal.SIGTERM) == 0


@pytest.mark.slow
@pytest.mark.release
async def test_the_last_replica_waits_for_a_successor_although_the_load_needs_only_one(run: Run) -> None:
    await start(run, "--accelerators", "3")
    edited = manifests_of("wide", "--stub-token-count", "2", maximum=3, idle="1h", scaling="min: 1")
    await run.edit(edited)
    await eventually(lambda: len(run.events("replica_draining")) == 3)
    assert len(run.events("replica_ready")) > 3
    assert run.end(signal.SIGTERM) == 0
