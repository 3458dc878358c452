"""The charts of the gateway and the scaler scale a user's own Deployment, as the scaler's README shows."""

import pytest
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, STUB_IMAGE, server
from noctaya_scenarios.scene import WAKE_SECONDS, ZERO_SECONDS, Scene

pytestmark = pytest.mark.long

ZONES = ("east", "west")


def test_the_charts_wake_a_deployment_and_outlive_a_killed_gateway(lab: Lab, scene: Scene) -> None:
    create_engine(scene)
    install_charts(lab, scene)
    east, west = (scene.await_reach(zone) for zone in ZONES)
    scene.await_demand(0)
    assert scene.replicas("engine") == 0

    survivor = east.stream(tokens=LONG)
    survivor.await_tokens(within=WAKE_SECONDS)
    west.stream(tokens=LONG).await_tokens(within=WAKE_SECONDS)
    scene.await_demand(2)

    (killed,) = scene.running_pods("gateway", "west")
    scene.delete_pod(killed, grace=0)
    scene.await_demand(1)
    scene.until(lambda: scene.ready_pods("gateway", "west"), within=WAKE_SECONDS, what="a new gateway")
    later = scene.await_reach("west").stream(tokens=LONG)
    scene.await_demand(2)

    (engine,) = scene.api.items(f"/api/v1/namespaces/{scene.namespace}/pods", labelSelector="app=engine")
    scene.hurry(engine["metadata"]["name"])
    for stream in (survivor, later):
        assert stream.result(WAKE_SECONDS).whole, stream
    scene.until(lambda: scene.replicas("engine") == 0, within=ZERO_SECONDS, what="the Deployment at zero")


def create_engine(scene: Scene) -> None:
    deployment, _ = server("engine", scene.namespace, 8000, image=STUB_IMAGE)
    deployment["spec"]["replicas"] = 0
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    container["env"] = [{"name": name, "value": value} for name, value in SLOW.items()]
    scene.api.create(deployment)


def install_charts(lab: Lab, scene: Scene) -> None:
    scaler = {"backend.name": "engine", "gateways.count": len(ZONES), "scaling.scaleDownStabilization": "25s"}
    lab.release.install_part("aggregate-scaler", "chat", scene.namespace, scaler)
    gateway = {
        "backend.selector.app": "engine",
        "scaling.enabled": "false",
        "aggregateScaler.url": f"http://chat-scaler.{scene.namespace}.svc:9091",
        "demandAuth.existingSecret": "chat-demand-auth",
    }
    for zone in ZONES:
        lab.release.install_part("gateway", zone, scene.namespace, gateway)
