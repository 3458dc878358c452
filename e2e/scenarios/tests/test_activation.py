"""A service that nobody asked yet, 0 to 1 and back: what a client sees, what KEDA is told."""

from __future__ import annotations

import pytest
from noctaya_scenarios.chat import Client
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

pytestmark = pytest.mark.long


def test_e1_e2_g3_e8_an_idle_service_wakes_for_a_held_stream_and_goes_back_to_zero(scene: Scene) -> None:
    client = scene.deploy(
        runtime=scene.runtime(STUB_STARTUP_DELAY="3s", **SLOW), scaling={"scaleDownStabilization": "25s"}
    )
    assert_idle_and_whole(scene, client)
    assert_keda_listens_to_the_scaler(scene)
    assert_looking_never_wakes(scene, client)
    stream = client.stream(tokens=LONG)  # it keeps the demand and the replica until they have been seen
    stream.await_heartbeats(2)
    scene.until(lambda: scene.demand() == 1, within=60, what="the demand of one request")
    stream.await_tokens(within=WAKE_SECONDS)
    scene.await_known(1)
    again, replica = client.ask(), scene.replica()
    assert (again.status, again.pod) == (200, replica)
    assert "x-noctaya-cold-start" not in again.headers
    scene.hurry(replica)
    seen = stream.result(WAKE_SECONDS)
    assert seen.whole, seen
    assert (seen.tokens, seen.body) == (LONG, "")
    assert seen.headers["content-type"] == "text/event-stream"
    assert seen.headers["x-noctaya-cold-start"] == "true"
    scene.await_zero()
    assert scene.demand() == 0


def assert_idle_and_whole(scene: Scene, client: Client) -> None:
    """E1."""
    assert not scene.pods("backend")
    told = [event["reason"] for event in scene.events() if event["regarding"]["kind"] == "Deployment"]
    assert told == [], "the backend's Deployment was scaled though nobody asked for it"
    assert client.get("/healthz").status == 200
    assert set(scene.objects(of="chat")) == {
        "deployments/chat",
        "deployments/chat-gateway",
        "deployments/chat-scaler",
        "services/chat",
        "services/chat-backend",
        "services/chat-pods",
        "services/chat-scaler",
        "scaledobjects/chat",
        "secrets/chat-demand-auth",
        "poddisruptionbudgets/chat-gateway",
    }


def assert_keda_listens_to_the_scaler(scene: Scene) -> None:
    """E2."""
    (trigger,) = scene.scaled_object()["spec"]["triggers"]
    assert trigger["type"] == "external-push"
    # The operator appends the Service's uid if KEDA's first poll came before the Service was reachable.
    address = f"chat-scaler.{scene.namespace}.svc:9090"
    uid = scene.await_object("v1/services", "chat-scaler")["metadata"]["uid"]
    assert trigger["metadata"]["scalerAddress"] in {address, f"{address}?uid={uid}"}
    scene.until(lambda: scene.streams() == 1, within=60, what="KEDA listens once")
    scene.until(
        lambda: (
            scene.scaler_sample("noctaya_scaler_gateway_members") == scene.gateways
            and scene.scaler_sample("noctaya_scaler_demand_unknown") == 0
        ),
        within=60,
        what="every gateway reports",
    )


def assert_looking_never_wakes(scene: Scene, client: Client) -> None:
    """G3."""
    listed = client.get("/v1/models")
    assert listed.status == 200
    (model,) = listed.json()["data"]
    assert (model["id"], model["noctaya"]["state"]) == ("chat", "cold")
    favicon = client.get("/favicon.ico")
    assert (favicon.status, favicon.code) == (503, "cold_start")
    scene.during(
        lambda: scene.demand() == 0 and scene.replicas() == 0,
        seconds=4,
        what="no demand after GET requests",
    )


@pytest.mark.release
def test_demand_outlives_the_client_that_caused_it_but_not_for_ever(scene: Scene) -> None:
    client = scene.deploy(
        runtime=scene.runtime(STUB_STARTUP_DELAY="4s"), scaling={"scaleDownStabilization": "30s"}
    )
    stream = client.stream()
    stream.await_heartbeats()
    stream.leave()
    (pod,) = scene.until(lambda: scene.ready_pods("backend"), within=WAKE_SECONDS, what="the model comes up")
    assert scene.stub(pod)["completed"] == 0, "the request of a client that left reached the backend"
    scene.await_zero()
