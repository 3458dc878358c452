"""What the status says while KEDA's operator is down, and that requests still wait for it."""

from __future__ import annotations

from noctaya_operator.kube.resources import DEPLOYMENTS
from world import World, simulated


def run_keda(world: World, *, ready: int) -> None:
    labels = {"app.kubernetes.io/name": "keda-operator"}
    metadata = {"namespace": "keda", "name": "keda-operator", "labels": labels}
    world.state.put(DEPLOYMENTS, metadata, status={"readyReplicas": ready})
    world.set_outage("keda", down=not ready)


@simulated
async def test_an_outage_shows_after_the_time_for_a_restart_and_fails_no_request() -> None:
    async with World() as world:
        run_keda(world, ready=1)
        await world.create()
        await world.settle(120)

        run_keda(world, ready=0)
        await world.settle(1)
        answer = world.ask()
        await world.settle(20)
        assert world.condition("AutoscalingReady")[0] == "True"
        await world.settle(20)
        assert world.condition("AutoscalingReady") == ("False", "KedaOperatorDown")
        assert "keda/keda-operator" in world.message("Ready")
        await world.settle(160)

        run_keda(world, ready=1)
        assert (await answer).ok
        assert world.condition("AutoscalingReady")[0] == "True"


@simulated
async def test_a_remark_on_the_spec_is_no_part_of_an_error() -> None:
    async with World() as world:
        await world.create(scaling={"max": 2})
        await world.settle(120)
        assert "replicas share the claim" in world.message("AutoscalingReady")

        run_keda(world, ready=0)
        await world.settle(40)
        assert world.message("AutoscalingReady").endswith("wait until it is back")
