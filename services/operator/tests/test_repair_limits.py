"""Where a repair holds back, gives up, or yields to the model's owner."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from cluster import NAMESPACE
from noctaya_api import names
from noctaya_operator.kube.resources import JOBS, SERVICES
from world import Node, World, simulated

HUB = "hf://org/model"
SLEEP = 900
SHARED = {"prewarm": True, "strategy": "SharedPVC", "storageClassName": "shared", "kernels": True}


@asynccontextmanager
async def slept(**spec: Any) -> AsyncIterator[World]:
    async with World([Node("gpu-1", is_preferred=True), Node("gpu-2")]) as world:
        await world.change_runtime(podSecurity={"level": "restricted"})
        await world.create(model={"source": {"uri": HUB}}, cache=SHARED, **spec)
        assert (await world.ask()).ok
        await world.settle(SLEEP)
        assert not world.replicas()
        yield world


@simulated
async def test_a_broken_gpu_costs_no_patch_and_is_used_again_if_no_other_is_left() -> None:
    async with slept() as world:
        world.cache().patch()
        patches = world.cache().patches()
        world.state.nodes["gpu-1"].has_broken_gpus = True
        assert (await world.ask()).pod.node.name == "gpu-2"
        assert world.cache().patches() == patches

        await world.settle(SLEEP)
        assert world.status()["repair"]["avoidedNode"] == "gpu-1"
        world.state.nodes["gpu-1"].has_broken_gpus = False
        world.remove_node("gpu-2")
        assert (await world.ask()).ok


@simulated
async def test_weights_and_kernels_are_repaired_for_one_request() -> None:
    async with slept() as world:
        world.cache().cut_weights()
        world.cache().cut_kernels()
        assert (await world.ask()).ok
        assert world.status()["repair"]["steps"] == ["Check", "Weights", "Check", "Kernels"]


@simulated
async def test_a_volume_that_keeps_nothing_is_filled_once() -> None:
    async with slept() as world:
        world.state.journal.downloads.clear()
        world.cache().empty()
        asking = world.ask()
        await world.until(world.cached)
        world.cache().empty()
        assert not (await asking).ok
        await world.restart()
        await world.settle(SLEEP)
        assert not (await world.ask()).ok
        assert len(world.state.journal.downloads) == 1
        assert "delete the Job chat-prewarm" in world.message("Degraded")

        await world.user.delete(JOBS, NAMESPACE, "chat-prewarm", propagation="Background")
        await world.settle(SLEEP)
        assert (await world.ask()).ok


@simulated
async def test_deleting_the_job_with_the_claim_leads_to_the_newest_commit() -> None:
    async with slept(updatePolicy="Rollback") as world:
        world.outside.push(HUB)
        world.cache().lose_claim()
        await world.settle(2)
        await world.user.delete(JOBS, NAMESPACE, "chat-prewarm", propagation="Background")
        assert (await world.ask()).commit == world.outside.sources[HUB].commit
        assert "WeightsChanged" in {reason for _, reason, _ in world.events()}


@simulated
async def test_a_patch_that_has_served_outlasts_broken_gpus_and_needs_no_hub() -> None:
    async with slept() as world:
        world.cache().patch()
        patches = world.cache().patches()
        assert (await world.ask()).ok
        await world.settle(SLEEP)

        world.set_outage("hub", down=True)
        for is_broken in (True, False):
            for node in world.state.nodes.values():
                node.has_broken_gpus = is_broken
            assert (await world.ask()).ok is not is_broken
            await world.settle(SLEEP)
        assert world.cache().patches() == patches


@simulated
async def test_an_edited_record_starts_no_check_on_another_node() -> None:
    async with slept() as world:
        world.cache().empty()
        assert (await world.ask()).ok
        record = world.status()["repair"] | {"state": "Repairing", "steps": ["Check"], "node": "gpu-2"}
        record["since"] = "2999-01-01T00:00:00Z"
        patch = {"metadata": {"annotations": {names.ANNOTATION_REPAIR: json.dumps(record)}}}
        await world.user.patch_merge(SERVICES, NAMESPACE, "chat-backend", patch)
        await world.settle(30)
        assert not world.state.journal.hashes
