"""A replica that an earlier release gave a folder for Python's bytecode runs on, whatever its image has."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from noctaya_core.engine.families import vllm
from test_update_rules import ALWAYS_AWAKE, MINUTE, MISTYPED_RESOURCE, reaches
from world import Node, World, simulated
from world.outside import Image

pytestmark = pytest.mark.slow

IMAGE = "vllm/vllm-openai:v0.35.0"


def has_variable(world: World) -> bool:
    (serving,) = world.the_deployment()["spec"]["template"]["spec"]["containers"]
    return any(entry["name"] == "PYTHONPYCACHEPREFIX" for entry in serving["env"])


@asynccontextmanager
async def upgraded(**spec) -> AsyncIterator[World]:
    """Serve under an operator that sets the variable, and go on with today's."""
    async with World([Node("one", gpus=1)]) as world:
        world.outside.images[IMAGE] = Image(pull_seconds=0)
        with pytest.MonkeyPatch.context() as earlier:
            earlier.setattr(vllm, "_BYTECODE_SINCE", (99,))
            await world.change_runtime(family="vllm", container={"image": IMAGE})
            await world.create(updatePolicy="Rollback", cache={"kernels": True}, **spec)
            await world.ask()
            await reaches(world, "Verified")
            await world.settle(MINUTE)
        before = world.replicas(), world.update()
        await world.restart()
        await world.settle(30)
        assert has_variable(world)
        assert (world.replicas(), world.update()) == before
        yield world


@simulated
async def test_the_variable_goes_while_the_model_sleeps_and_that_is_no_update():
    async with upgraded() as world:
        update = world.update()
        await world.until(lambda: not world.replicas())
        await world.settle(MINUTE)
        assert not has_variable(world)
        assert (await world.ask()).status == 200
        assert world.update() == update


@simulated
async def test_a_rollback_goes_back_to_the_replica_that_has_the_variable():
    async with upgraded(scaling=ALWAYS_AWAKE) as world:
        (working,) = world.replicas()
        await world.change_runtime(**MISTYPED_RESOURCE)
        await reaches(world, "RolledBack")
        await world.settle(4 * MINUTE)
        assert world.replicas() == [working]
