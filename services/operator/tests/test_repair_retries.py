"""A repair has failed, because each new Pod met a node's fault. That fault then ends by itself."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import pairwise
from typing import Any

from test_bad_engines import spoil, traffic
from world import Answer, Defect, World, simulated
from world.combinations import cases
from world.machine import monotonic

MINUTE = 60
ASKS_EVERY = 20
STAYS = {"scaleDownStabilization": "1h"}
"""So that no sleep brings a new Pod."""
SCALINGS = {"stays": STAYS, "awake": {"min": 1}}


@asynccontextmanager
async def failed(world: World, **spec: Any) -> AsyncIterator[World]:
    """A model has answered. Then its Pod is replaced while the driver is being reinstalled."""
    async with world:
        await world.create(**{"cache": {"prewarm": True}, "scaling": STAYS} | spec)
        pod = (await world.ask()).pod
        pod.node.reinstalls_driver = True
        world.state.delete_pod(pod)
        await world.until(lambda: world.status().get("repair", {}).get("state") == "Failed")
        yield world


def end_fault(world: World) -> None:
    for node in world.state.nodes.values():
        node.reinstalls_driver = False


async def keep_asking(world: World, seconds: float) -> list[Answer]:
    """Ask until the model answers, or for so long."""
    answers: list[Answer] = []
    until = monotonic() + seconds
    while monotonic() < until:
        answers.append(await world.ask())
        if answers[-1].ok:
            break
        assert world.condition("Degraded")[0] == "True"
        await asyncio.sleep(ASKS_EVERY)
    return answers


@cases("scaling", list(SCALINGS), usual=["stays"])
@simulated
async def test_a_model_that_is_asked_answers_after_the_fault(scaling: str) -> None:
    async with failed(World(), scaling=SCALINGS[scaling]) as world:
        await world.settle(MINUTE)
        first = len(world.replicas(ever=True))
        refusals = await keep_asking(world, 20 * MINUTE)
        assert {each.status for each in refusals} == {503}
        assert max(each.seconds for each in refusals) < 20
        tries = [pod.placed_at for pod in world.replicas(ever=True)[first:]]
        pauses = [after - before for before, after in pairwise(tries)]
        assert MINUTE < pauses[0] < 3 * MINUTE
        assert 4 * MINUTE < pauses[-1] < 5 * MINUTE + 2 * ASKS_EVERY

        end_fault(world)
        ended = monotonic()
        answer = (await keep_asking(world, 20 * MINUTE))[-1]
        assert answer.pod.placed_at - ended < 5 * MINUTE + ASKS_EVERY
        await world.settle(10)
        assert world.status()["repair"]["state"] == "Repaired"
        assert world.condition("Degraded")[0] == "False"


@simulated
async def test_retries_end_with_the_requests_and_return_with_them() -> None:
    async with failed(World(), scaling={"min": 1}) as world:
        await keep_asking(world, 2 * MINUTE)
        await world.settle(6 * MINUTE)
        pods = world.replicas(ever=True)
        end_fault(world)
        await world.settle(60 * MINUTE)
        assert world.replicas(ever=True) == pods

        assert not (await world.ask()).ok
        await world.settle(3 * MINUTE)
        assert (await world.ask()).ok


@simulated
async def test_restarts_of_the_operator_neither_end_nor_hurry_the_retries() -> None:
    async with failed(World()) as world:
        first = len(world.replicas(ever=True))
        asking = world.state.spawn(keep_asking(world, 10 * MINUTE))
        while not asking.done():
            await world.restart()
            await world.settle(25)
        await asking
        assert 2 <= len(world.replicas(ever=True)) - first <= 4


@simulated
async def test_a_retry_rents_no_node() -> None:
    cache = {"prewarm": True, "strategy": "SharedPVC", "storageClassName": "shared"}
    async with failed(World(rentable=1), cache=cache) as world:
        await world.settle(15 * MINUTE)  # the node that came for the first new Pod goes
        first = len(world.replicas(ever=True))
        await keep_asking(world, 3 * MINUTE)
        assert len(world.replicas(ever=True)) > first
        assert set(world.state.nodes) == {"gpu-1", "system"}


@simulated
async def test_a_retry_stops_no_model_that_has_taken_its_place() -> None:
    async with failed(World(), scaling=STAYS | {"maxWait": "1m"}) as world:
        await world.create("other")
        asking = world.state.spawn(keep_asking(world, 8 * MINUTE))
        await world.until(lambda: "retrySince" in world.status()["repair"])
        end_fault(world)
        answer = await world.ask("other", seconds=3 * MINUTE)
        assert (await world.ask("other")).pod is answer.pod
        assert "retryHeldUntil" in world.status()["repair"]
        await asking  # after that pause it is a sleeping model, which takes its turn like any other


@cases("strategy", ["PerReplica", "None"], usual=["PerReplica"])
@simulated
async def test_no_pod_is_tried_that_would_download_the_weights_again(strategy: str) -> None:
    async with failed(World(), cache={"strategy": strategy}) as world:
        pods = world.replicas(ever=True)
        await keep_asking(world, 5 * MINUTE)
        assert world.replicas(ever=True) == pods


@simulated
async def test_a_retry_that_loses_its_place_goes_back_to_zero() -> None:
    cache = {"prewarm": True, "strategy": "SharedPVC", "storageClassName": "shared"}
    async with failed(World(rentable=1), cache=cache) as world:
        await world.settle(15 * MINUTE)
        asking = world.state.spawn(keep_asking(world, 3 * MINUTE))
        await world.until(lambda: "retrySince" in world.status()["repair"], 300)
        await world.until(lambda: not world.replicas(), 100)
        world.occupy("gpu-1")
        assert {each.status for each in await asking} == {503}
        assert not world.replicas()
        await world.settle(15 * MINUTE)  # this autoscaler orders a node at once, which goes unused
        assert world.replicas(ever=True)[-1].node is None
        assert set(world.state.nodes) == {"gpu-1", "system"}
        assert "retrySince" not in world.status()["repair"]


@simulated
async def test_a_refused_spec_ends_a_retry() -> None:
    async with World() as world:
        await world.create(cache={"prewarm": True})
        pod = (await world.ask()).pod
        await world.settle(20)
        pod.node.reinstalls_driver = True
        spoil(world, Defect.ANSWERS_500)
        for _ in range(60):
            await traffic(world, 10, every=10)
            if "retrySince" in world.status().get("repair", {}):
                break
        assert "retrySince" in world.status()["repair"]
        await world.change(runtime={"name": "engnie"})
        end_fault(world)
        await world.settle(20 * MINUTE)
        assert "retrySince" not in world.status()["repair"]
        assert not world.replicas()
