"""The release is taken away and put back: services live on, and wake, without an operator."""

from __future__ import annotations

import pytest
from noctaya_kit import Refused
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.release import NAMESPACE, OPERATOR
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault, pytest.mark.release]

POLLING_SECONDS = 300
"""KEDA asks so seldom for the time of the test: what wakes the model is the push."""


def test_e6_without_an_operator_one_gateways_demand_wakes_the_model_though_the_other_is_gone(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    client = scene.deploy(runtime=scene.runtime(**SLOW), scaling={"activationTimeout": "5m"})
    with turns.alone():
        scene.await_idle()
        before = {path: obj["metadata"]["uid"] for path, obj in scene.objects(of="chat").items()}
        lab.release.uninstall()
        with pytest.raises(Refused):
            lab.api.get(f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{OPERATOR}")
        path = f"/apis/keda.sh/v1alpha1/namespaces/{scene.namespace}/scaledobjects/chat"
        interval = scene.scaled_object()["spec"]["pollingInterval"]
        scene.api.merge(path, {"spec": {"pollingInterval": POLLING_SECONDS}})
        scene.until(lambda: scene.streams() == 1, within=120, what="KEDA listens after the change")
        stream = client.stream(tokens=LONG)
        scene.until(lambda: scene.demand() == 1, within=60, what="the demand is known")
        (idle,) = [pod for pod in scene.ready_pods("gateway") if not scene.gateway_sample(pod, "pending")]
        scene.delete_pod(idle)
        scene.until(lambda: scene.replicas() == 1, within=POLLING_SECONDS / 3, what="a replica")
        scene.hurry(scene.replica())
        seen = stream.result(WAKE_SECONDS)
        assert seen.whole, seen
        notes = lab.release.install(gateways=lab.gateways)
        assert "kubectl" in notes, "the notes say how to go on"
        lab.await_operators()
        scene.until(
            lambda: scene.scaled_object()["spec"]["pollingInterval"] == interval,
            within=120,
            what="our interval is back",
        )
        after = {path: obj["metadata"]["uid"] for path, obj in scene.objects(of="chat").items()}
        assert after == before
