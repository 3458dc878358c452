"""How a repair keeps off a node without making Karpenter ignore the Pod."""

from __future__ import annotations

from world import Node, World, simulated

SPEC = {"model": {"source": {"uri": "hf://org/model"}}, "cache": {"strategy": "None"}}
SLEEP = 900
RENTED = {"karpenter.sh/nodepool": "gpu", "node.kubernetes.io/instance-type": "g6.xlarge"}


def nodes(labels: dict[str, str], good_zone: str) -> list[Node]:
    bad = Node("bad", labels=labels, zone="a", is_preferred=True)
    return [bad, Node("good", labels=labels, zone=good_zone)]


async def break_after_a_good_start(world: World) -> None:
    await world.create(**SPEC)
    assert (await world.ask()).ok
    await world.settle(SLEEP)
    world.state.nodes["bad"].has_broken_gpus = True


@simulated
async def test_a_node_of_karpenter_is_avoided_by_its_labels_until_the_sleep() -> None:
    async with World(nodes(RENTED, "b")) as world:
        await break_after_a_good_start(world)
        pod = (await world.ask()).pod
        assert pod.node.name == "good"
        assert "g6.xlarge" in str(pod.spec["affinity"])
        assert "bad" not in str(pod.spec["affinity"])
        await world.settle(SLEEP)
        assert "avoidedNode" not in world.status()["repair"]


@simulated
async def test_a_running_node_of_the_same_type_and_zone_is_still_used() -> None:
    async with World(nodes(RENTED, "a")) as world:
        await break_after_a_good_start(world)
        assert (await world.ask()).pod.node.name == "good"


@simulated
async def test_a_node_that_has_left_is_forgotten_when_a_pod_waits_and_not_while_one_runs() -> None:
    async with World(nodes({}, "a")) as world:
        await break_after_a_good_start(world)
        pod = (await world.ask()).pod
        world.remove_node("bad")
        await world.restart()
        await world.settle(30)
        assert (await world.ask()).pod is pod

        await world.settle(SLEEP)
        assert world.status()["repair"]["avoidedNode"] == "bad"
        world.remove_node("good")
        asking = world.ask()
        await world.settle(30)
        assert "avoidedNode" not in world.status()["repair"]
        world.add_node(Node("new"))
        assert (await asking).ok
