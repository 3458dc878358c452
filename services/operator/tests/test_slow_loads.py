"""A load that takes much longer than usual shows in the status, and nothing else comes of it."""

import pytest
from world import Node, Weights, World, simulated


@pytest.mark.parametrize(("usual", "limit"), [(3, 120), pytest.param(57, 300, marks=pytest.mark.slow)])
@simulated
async def test_a_wake_that_hangs_is_reported_while_its_request_waits(usual: int, limit: int) -> None:
    node = Node("gpu-1")
    async with World([node]) as world:
        world.outside.sources["hf://org/model"] = Weights(load_seconds=usual)
        await world.create(
            updatePolicy="Rollback", cache={"prewarm": True}, scaling={"activationTimeout": "20m"}
        )
        assert (await world.ask()).ok
        await world.until(lambda: not world.replicas())

        node.hanging_loads = 1
        asking = world.ask()
        await world.settle(limit - 10)
        assert world.condition("Degraded") == ("False", "Progressing")
        (pod,) = world.replicas()
        await world.settle(50)
        assert world.condition("Degraded") == ("False", "SlowLoad")
        assert f"Pod {pod.name} has been loading" in world.message("Ready")

        await world.settle(120)
        assert world.replicas() == [pod]
        assert world.update()["state"] == "Verified"
        world.state.delete_pod(pod)
        assert (await asking).ok
