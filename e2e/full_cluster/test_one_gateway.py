"""Two gateways become one and two again under load; one alone is KEDA's scaler too, and may die."""

from __future__ import annotations

import pytest
from noctaya_kit import during
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault, pytest.mark.release]

CHANGE_SECONDS = 240
ONLY_WITH_TWO = {"deployments/chat-scaler", "secrets/chat-demand-auth", "poddisruptionbudgets/chat-gateway"}


def test_l4_one_gateway_does_all_that_two_do_and_the_way_there_and_back_fails_nothing(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    with turns.alone():
        # An upgrade between deployment and turn would replace the gateways twice, and late.
        client = scene.deploy(
            runtime=scene.runtime(**SLOW), scaling={"drainTimeout": "30s", "scaleDownStabilization": "15s"}
        )
        uid = scene.await_object("apps/v1/deployments", "chat-gateway")["metadata"]["uid"]
        try:
            stream = client.stream(tokens=LONG)
            stream.await_tokens(within=WAKE_SECONDS)
            with Traffic(client, clients=2, tokens=1) as traffic:
                before = set(scene.ready_pods("gateway"))
                lab.release.install(gateways=1)
                scene.until(
                    lambda: (now := scene.ready_pods("gateway")) and not before & set(now),
                    within=CHANGE_SECONDS,
                    what="another gateway, and none of the former two",
                )
                assert stream.running
                scene.hurry(scene.replica())
                assert stream.result(120).whole
                await_gateways(scene, 1)
                traffic.stop_and_check(at_least=20)
            assert_its_death_takes_no_model_along(scene)
            scene.await_zero()
            seen = client.stream(tokens=5).result(WAKE_SECONDS)
            assert seen.whole, seen
            with Traffic(client, clients=2, tokens=1) as traffic:
                lab.release.rollback()
                await_gateways(scene, lab.gateways)
                traffic.stop_and_check(at_least=20)
        finally:
            lab.release.install(gateways=lab.gateways)
    assert scene.await_object("apps/v1/deployments", "chat-gateway")["metadata"]["uid"] == uid


def await_gateways(scene: Scene, count: int) -> None:
    """Wait for just the objects that belong to this number of gateways, and KEDA at the right place."""
    scene.gateways = count

    def settled() -> bool:
        there = ONLY_WITH_TWO & set(scene.objects(of="chat"))
        right = there == (ONLY_WITH_TWO if count > 1 else set())
        return right and len(scene.ready_pods("gateway")) == count and scene.streams() == 1

    scene.until(settled, within=CHANGE_SECONDS, what=f"{count} gateways and no more")


def assert_its_death_takes_no_model_along(scene: Scene) -> None:
    """Killed under load it comes back, and the model's Pod has stayed."""
    client = scene.client()
    backend = scene.replica()
    # Until KEDA listens again it only looks every 5 s, and would miss requests that are over at once.
    scene.stub(backend, tokenDelay="1s")
    (gateway,) = scene.ready_pods("gateway")
    scene.delete_pod(gateway, grace=0)
    scene.await_another("gateway", gateway)
    scene.await_reach()
    with Traffic(client, clients=2, tokens=1) as traffic:
        # Longer than a service without demand would stay.
        during(lambda: scene.ready_pods("backend") == [backend], seconds=20, what="the busy model stays up")
        scene.until(lambda: scene.streams() == 1, within=150, what="KEDA listens again")
        traffic.stop_and_check(at_least=20)
