"""What the status says while a model's only cache keeps it from other nodes."""

from __future__ import annotations

import pytest
from noctaya_operator.kube.objects import Object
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
