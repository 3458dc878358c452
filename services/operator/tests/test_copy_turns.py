"""Models take turns at all copies of their caches."""

from __future__ import annotations

import pytest
from cluster import NAMESPACE
from world import Node, World, simulated

COPIES = {"prewarm": True, "maxCopies": 2}


async def node_that_answers(world: World, name: str) -> str:
    answer = await world.ask(name)
    assert answer.ok, answer
    return answer.pod.node.name


async def copy_to_a_second_node(world: World) -> None:
    """Leave `chat` asleep with the claim on gpu-2, where `code` has its only one."""
    assert await node_that_answers(world, "chat") == "gpu-1"
    world.add_node(Node("gpu-2"))
    world.drain("gpu-1")
    await world.create("code")
    assert await node_that_answers(world, "chat") == "gpu-2"
    await world.settle(1000)
    assert await node_that_answers(world, "code") == "gpu-2"
    world.uncordon("gpu-1")


@pytest.mark.parametrize(("turns", "namespaces"), [(True, None), (False, None), (True, [NAMESPACE])])
@simulated
async def test_nobody_yields_while_a_copy_has_a_free_gpu(turns: bool, namespaces: list[str] | None) -> None:
    async with World(namespaces=namespaces) as world:
        await world.create(cache=COPIES, scaling={"turns": turns})
        await copy_to_a_second_node(world)
        await world.settle(30)

        answer = await world.ask(patience=40)

        assert answer.ok, answer
        assert answer.pod.node.name == "gpu-1"
        assert world.ready("code")


@simulated
async def test_a_model_takes_its_turn_at_a_copy_that_is_not_mounted() -> None:
    async with World() as world:
        await world.create("idle")
        await world.create(cache=COPIES)
        await copy_to_a_second_node(world)
        long_answer = world.ask("code", seconds=600)
        assert await node_that_answers(world, "idle") == "gpu-1"

        answer = await world.ask(patience=45)

        assert answer.ok, answer
        assert answer.pod.node.name == "gpu-1"
        assert (await long_answer).ok


@simulated
async def test_two_models_stop_taking_turns_when_a_node_joins() -> None:
    async with World() as world:
        for name in ("chat", "code"):
            await world.create(name, cache=COPIES)
        await world.settle(100)
        world.add_node(Node("gpu-2"))
        for name in ("chat", "code") * 3:
            await node_that_answers(world, name)
        starts = len(world.state.journal.starts)

        nodes = {await node_that_answers(world, name) for name in ("chat", "code") * 2}

        assert nodes == {"gpu-1", "gpu-2"}
        assert len(world.state.journal.starts) == starts
