"""What the status says while a model's only cache keeps it from other nodes."""

from __future__ import annotations

import pytest
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import NODES
from test_spread import HOST_PATH, PREWARMED, deploy, two_nodes
from world import Node, World, simulated

WORDS = {"training": "other Pods hold", "cordon": "node a is cordoned", "outage": "node a is not ready"}


async def wait_of_a_start(world: World) -> Object:
    world.set_replicas(1)
    await world.settle(20)
    return world.status()["podWait"]


@pytest.mark.parametrize(
    ("storage", "obstacle", "field"),
    [
        ("local", "training", "cacheNode"),
        ("local", "cordon", "cacheNode"),
        ("local", "outage", "cacheNode"),
        ("zonal", "training", "cacheZone"),
    ],
)
@simulated
async def test_the_status_names_the_cache_the_free_gpu_and_the_setting(
    storage: str, obstacle: str, field: str
) -> None:
    async with two_nodes(storage=storage) as world:
        await deploy(world, "chat", cache=PREWARMED)
        if obstacle == "training":
            world.occupy("a")
        elif obstacle == "cordon":
            world.cordon("a")
        else:
            world.set_node("a", up=False)
        await world.settle(60)
        wait = await wait_of_a_start(world)
        assert (wait[field], wait["freeNode"]) == ("a", "b")
        assert "node b has a free accelerator; to use it, set cache.maxCopies" in wait["message"]
        assert WORDS[obstacle] in wait["message"]
        assert "suitable node" not in str(world.status())


@pytest.mark.parametrize("cache", [PREWARMED, HOST_PATH])
@simulated
async def test_a_gpu_that_is_taken_is_not_called_free(cache: Object) -> None:
    async with two_nodes(storage="local") as world:
        await deploy(world, "chat", cache=cache)
        world.occupy("a")
        world.occupy("b")
        await world.settle(10)
        wait = await wait_of_a_start(world)
        assert (wait["cacheNode"], wait.get("freeNode")) == ("a", None)
        assert "to use other nodes, set cache.maxCopies" in wait["message"]
        assert ("NodeLocalPVC" in wait["message"]) == (cache is HOST_PATH)


@simulated
async def test_a_model_that_waits_for_its_turn_names_a_node_that_joined_later() -> None:
    async with World([Node("a")], storage="local") as world:
        await deploy(world, "chat", cache=PREWARMED)
        await deploy(world, "code", cache=PREWARMED)
        world.add_node(Node("b"))
        assert (await world.ask("code")).ok
        answers = [world.ask("code", seconds=30), world.ask("chat")]
        await world.settle(20)
        assert world.status()["turn"]["state"] == "Waiting"
        assert world.status()["podWait"]["freeNode"] == "b"
        for answer in answers:
            assert (await answer).ok


@pytest.mark.parametrize("copies", [1, 2])
@simulated
async def test_a_late_device_plugin_is_named_and_no_copy_is_advised(copies: int) -> None:
    async with two_nodes(storage="local") as world:
        await deploy(world, "chat", cache=PREWARMED | {"maxCopies": copies})
        await world.settle(1800)
        node = world.state.nodes["a"]
        node.gpus = 0
        world.state.update(NODES, Key("", "a"), status={"allocatable": _without_gpus(world, "a")})
        wait = await wait_of_a_start(world)
        assert wait["cause"] == "DevicePluginDown"
        assert "node a has no allocatable nvidia.com/gpu" in wait["message"]
        assert "maxCopies" not in wait["message"]


def _without_gpus(world: World, node: str) -> Object:
    stored = world.state.get(NODES, "", node)
    assert stored is not None
    return stored["status"]["allocatable"] | {"nvidia.com/gpu": "0"}


@simulated
async def test_a_drain_names_the_cache_and_what_the_other_node_lacks() -> None:
    async with World([Node("a")], storage="local") as world:
        await deploy(world, "chat", cache=PREWARMED | {"maxCopies": 2}, resources={"cpu": "4"})
        world.add_node(Node("b", cpu="2"))
        world.drain("a")
        answer = world.ask()
        await world.settle(40)
        status = world.status()
        assert status["podWait"]["cause"] == "Unschedulable"
        assert "cache is on node a, and node a is cordoned; elsewhere" in status["podWait"]["message"]
        assert "a copy on another node would not help: it needs 4 of cpu" in status["turn"]["message"]
        assert "tolerations" not in status["turn"]["message"]
        world.uncordon("a")
        assert (await answer).ok
