"""A model that has served meets damaged files, a lost disk or a broken GPU."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from samples import OCI
from world import Defect, Node, Weights, World, simulated
from world.combinations import cases
from world.damage import ADDED, Cache
from world.files import Wear

HOUR = 3600
HUB = "hf://org/model"
SERVED = Weights()
CACHES = {
    "local": {"prewarm": True},
    "shared": {"prewarm": True, "strategy": "SharedPVC", "storageClassName": "shared"},
    "host": {"prewarm": True, "strategy": "HostPath"},
    "named": {"prewarm": True, "strategy": "SharedPVC", "claimName": "common"},
    "per-replica": {"strategy": "PerReplica"},
    "engine's": {},
}
PREWARMED = ["local", "shared", "host", "named"]
SOURCES = {
    "hf": {"uri": HUB},
    "s3": {"uri": "s3://bucket/model", "secretRef": {"name": "s3"}},
    "oci": {"uri": OCI},
    "pvc": {"uri": "pvc://models/model"},
}


@asynccontextmanager
async def slept(cache: str, source: str = "hf", *, nodes: int = 2, **spec: Any) -> AsyncIterator[World]:
    """A model has answered on `gpu-1`, which the scheduler prefers, and sleeps."""
    machines = [Node(f"gpu-{n + 1}", is_preferred=n == 0) for n in range(nodes)]
    async with World(machines, busy=True) as world:
        world.put_secret("s3", {"AWS_SECRET_ACCESS_KEY": "s3-token"})
        world.put_claim("models", {"model": HUB})
        world.put_claim("common", {})
        if cache != "host":
            await world.change_runtime(podSecurity={"level": "restricted"})  # so it may keep its kernels
        await world.create(model={"source": SOURCES[source]}, cache=CACHES[cache] | {"kernels": True}, **spec)
        assert (await world.ask()).ok
        await world.settle(HOUR)
        assert not world.replicas()
        world.state.journal.downloads.clear()
        world.state.journal.lookups.clear()
        yield world


def cache_of(world: World) -> Cache:
    return world.cache(claim="common" if world.files("common") else "")


def harm(world: World, damage: str) -> None:
    if damage == "break_gpu":
        world.state.nodes["gpu-1"].has_broken_gpus = True
    else:
        getattr(cache_of(world), damage)()


def reasons(world: World) -> set[str]:
    return {reason for _, reason, _ in world.events()}


async def assert_answers(world: World, commit: str = SERVED.commit) -> None:
    answer = await world.ask()
    assert answer.commit == commit, (answer, world.message("Degraded"))


async def assert_rests(world: World) -> None:
    await world.settle(HOUR)
    assert world.status()["phase"] == "ScaledToZero"
    assert world.condition("Degraded")[0] == "False"


# Weights


@cases(
    "damage, cache, source",
    ["empty", "delete_weights", "cut_weights", "rot_weights"],
    PREWARMED,
    ["hf", "s3", "oci"],
    usual=["empty local hf", "cut_weights shared oci", "rot_weights host s3", "delete_weights named hf"],
)
@simulated
async def test_the_next_request_gets_the_weights_back(damage: str, cache: str, source: str) -> None:
    async with slept(cache, source) as world:
        harm(world, damage)
        await assert_answers(world)
        await assert_rests(world)
        assert len(world.state.journal.downloads) == 1
        assert {"Repairing", "Repaired"} <= reasons(world)


@cases(
    "damage, cache",
    ["lose_claim", "empty", "cut_weights"],
    ["local", "shared"],
    usual=["lose_claim local"],
)
@simulated
async def test_the_commit_that_served_comes_back(damage: str, cache: str) -> None:
    async with slept(cache, updatePolicy="Rollback") as world:
        world.outside.push(HUB, Defect.CRASHES_AT_START)
        harm(world, damage)
        await assert_answers(world)
        assert world.update()["state"] == "Verified"


@simulated
async def test_an_update_that_fits_no_node_is_rolled_back_while_the_cache_is_lost() -> None:
    async with slept("local", updatePolicy="Rollback") as world:
        harm(world, "lose_claim")
        await world.change(resources={"accelerators": 9})
        assert (await world.ask()).ok
        assert world.update()["state"] == "RolledBack"
        assert "download got no node" in world.message("Degraded")


@cases("cache", ["host", "per-replica"], usual=["host"])
@simulated
async def test_the_commit_that_served_comes_to_another_node(cache: str) -> None:
    async with slept(cache, updatePolicy="Rollback") as world:
        world.outside.push(HUB, Defect.CRASHES_AT_START)
        world.remove_node("gpu-1")
        await world.settle(HOUR)
        await assert_answers(world)


@cases("damage, source", ["empty", "lose_claim", "cut_weights"], ["hf", "s3"], usual=["empty hf"])
@simulated
async def test_the_newest_commit_replaces_one_that_is_gone(damage: str, source: str) -> None:
    uri = SOURCES[source]["uri"]
    async with slept("local", source, updatePolicy="Rollback") as world:
        world.outside.push(uri)
        world.outside.history.clear()
        harm(world, damage)
        await assert_answers(world, world.outside.sources[uri].commit)
        assert "WeightsChanged" in reasons(world)


@cases(
    "damage, cache, source",
    ["empty", "cut_weights", "lose_claim"],
    ["local", "shared"],
    ["hf", "oci"],
    usual=[
        "cut_weights local hf",
    ],
)
@simulated
async def test_a_repair_waits_for_the_hub_without_a_gpu(damage: str, cache: str, source: str) -> None:
    async with slept(cache, source, updatePolicy="Rollback") as world:
        world.outside.push(HUB, Defect.CRASHES_AT_START)
        world.set_outage("hub", down=True)
        harm(world, damage)
        assert not (await world.ask()).ok
        held = world.gpu_seconds()
        await world.settle(HOUR)
        assert not (await world.ask()).ok
        assert world.gpu_seconds() == held
        assert world.condition("Degraded")[0] == "True"
        assert "429" in world.message("Degraded")
        assert bool(world.cached()) == (damage == "cut_weights")

        world.set_outage("hub", down=False)
        await world.settle(HOUR / 3)
        await assert_answers(world)


@cases("cache", PREWARMED, usual=["local"])
@simulated
async def test_a_patched_cache_wakes_untouched_and_keeps_its_files_in_a_repair(cache: str) -> None:
    async with slept(cache, updatePolicy="Rollback") as world:
        journal = world.state.journal
        harm(world, "patch")
        patches = cache_of(world).patches()
        await assert_answers(world)
        await assert_rests(world)
        assert cache_of(world).patches() == patches
        assert journal.lookups == journal.hashes == []

        harm(world, "cut_weights")
        await assert_answers(world)
        (added,) = (path for path in patches if path.endswith(ADDED))
        assert added in cache_of(world).patches()
        assert len(cache_of(world).patches()) == len(patches)


@simulated
async def test_a_damaged_source_volume_is_reported_and_not_written_to() -> None:
    async with slept("local", "pvc") as world:
        world.cache(claim="models").cut_weights()
        before = dict(world.files("models"))
        assert not (await world.ask()).ok
        assert "weights are damaged" in world.message("Degraded")
        await world.settle(HOUR)
        assert world.files("models") == before


@cases("damage", ["empty", "lose_claim", "cut_weights"], usual=["cut_weights"])
@simulated
async def test_an_engine_that_downloads_its_weights_does_so_again(damage: str) -> None:
    async with slept("engine's") as world:
        harm(world, damage)
        await assert_answers(world)


# Kernels and nodes


@cases(
    "cache, hub",
    ["local", "shared", "named", "engine's"],
    ["up", "down"],
    usual=["shared down"],
)
@simulated
async def test_damaged_kernels_are_compiled_again(cache: str, hub: str) -> None:
    async with slept(cache) as world:
        world.set_outage("hub", down=hub == "down")
        harm(world, "cut_kernels")
        assert Wear.CUT in {file.wear for file in cache_of(world).files().values()}
        await assert_answers(world)
        await assert_rests(world)
        world.state.journal.starts.clear()
        await assert_answers(world)
        assert len(world.state.journal.starts) == 1
        assert not world.state.journal.downloads


@cases("cache, source", ["shared", "per-replica"], ["hf", "pvc"], usual=["shared hf"])
@simulated
async def test_a_model_leaves_a_broken_gpu(cache: str, source: str) -> None:
    async with slept(cache, source, updatePolicy="Rollback") as world:
        harm(world, "break_gpu")
        await assert_answers(world)
        assert [pod.node.name for pod in world.replicas() if pod.is_ready] == ["gpu-2"]
        assert world.update()["state"] == "Verified"


@simulated
async def test_a_model_that_is_bound_to_a_broken_gpu_names_the_node_and_returns_with_it() -> None:
    async with slept("local") as world:
        harm(world, "break_gpu")
        assert not (await world.ask()).ok
        assert "gpu-1" in world.message("Degraded")
        world.state.nodes["gpu-1"].has_broken_gpus = False
        await world.settle(HOUR / 3)
        await assert_answers(world)


@pytest.mark.parametrize("fault", ["has_broken_driver", "lacks_cdi_devices", "has_occupied_gpus"])
@simulated
async def test_a_model_leaves_a_node_whose_gpu_it_cannot_get(fault: str) -> None:
    async with slept("shared") as world:
        setattr(world.state.nodes["gpu-1"], fault, True)
        await assert_answers(world)
        assert world.status()["repair"]["steps"] == ["Node"]


@simulated
async def test_kernels_that_nobody_may_remove_are_named_instead_of_the_driver() -> None:
    async with slept("local") as world:
        cache_of(world).cut_private_kernels(owner=0)
        assert not (await world.ask()).ok
        assert "can't be removed: Permission denied" in world.message("Degraded")
        assert "driver" not in world.message("Degraded")


# All repairs


@simulated
async def test_a_new_pod_is_tried_if_nothing_else_can_be_repaired() -> None:
    async with World() as world:
        await world.create(cache={"prewarm": True}, scaling={"min": 1})
        (await world.ask()).pod.has_full_shm = True
        await world.settle(60)
        world.crash_engines("chat")
        await world.settle(300)
        assert world.status()["repair"]["steps"] == ["Check", "Pod"]
        await assert_answers(world)


@simulated
async def test_a_model_that_starts_nowhere_tries_each_repair_once() -> None:
    async with slept("shared", nodes=4) as world:
        journal = world.state.journal
        for node in world.state.nodes.values():
            node.has_broken_gpus = True
        assert not (await world.ask()).ok
        await world.settle(HOUR)
        # One Pod has served, one has failed, one had no kernels, and one was kept off the node.
        # Two more were tried, because the request still waited after the repair had failed.
        assert len({start.pod for start in journal.starts}) == 6
        assert not (await world.ask()).ok
        await world.settle(HOUR)
        assert len({start.pod for start in journal.starts}) <= 8
        assert len(journal.hashes) == 1
        assert not journal.downloads


@cases("damage", ["empty", "cut_weights", "cut_kernels"], usual=["cut_weights"])
@simulated
async def test_a_replica_serves_on_while_the_cache_is_repaired_for_another(damage: str) -> None:
    async with slept("shared", scaling={"max": 2}) as world:
        first = (await world.ask()).pod
        long_answer = world.ask(seconds=600)
        harm(world, damage)
        await world.change(scaling={"min": 2})
        assert (await long_answer).pod is first
        assert first.is_ready
        assert len(world.ready()) == 2


@cases(
    "damage",
    ["empty", "cut_weights", "lose_claim", "cut_kernels", "break_gpu"],
    usual=["cut_weights"],
)
@simulated
async def test_a_repair_outlasts_restarts_of_the_operator(damage: str) -> None:
    async with slept("shared", updatePolicy="Rollback") as world:
        world.outside.push(HUB, Defect.CRASHES_AT_START)
        harm(world, damage)
        asking = world.ask()
        while not asking.done():
            await world.restart()
            await world.settle(8)
        assert asking.result().commit == SERVED.commit, asking.result()
        assert len(world.state.journal.downloads) <= 1


@cases("damage", ["empty", "cut_weights", "cut_kernels"], usual=["empty"])
@simulated
async def test_the_same_damage_is_repaired_again_after_an_answer(damage: str) -> None:
    async with slept("local") as world:
        for _ in range(2):
            harm(world, damage)
            await assert_answers(world)
            await assert_rests(world)
