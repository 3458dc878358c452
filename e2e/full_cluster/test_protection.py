"""A service that asked for keys answers no client without one, whatever changes around it."""

from __future__ import annotations

import pytest
from noctaya_api import names
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import Scene, at_every_gateway
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.visitor import QUESTION, visiting

MOVE_SECONDS = 240.0
"""For a new gateway to come up and the old one to drain, on a busy machine."""
UNAUTHORIZED = "401 invalid_api_key"


def llmgateway(scene: Scene, name: str, **spec: object) -> None:
    selector = {"matchLabels": {"gateway": name}}
    scene.apply(
        names.API_VERSION,
        names.LLMGATEWAY_KIND,
        name,
        spec={"serviceSelector": selector, "drainTimeout": "5s", **spec},
    )


def await_gateway(scene: Scene, gateway: str | None) -> None:
    """Wait until the move is over: KEDA asks one scaler, and the status says who serves."""

    def arrived() -> bool:
        triggers = scene.scaled_object()["spec"]["triggers"]
        return len(triggers) == 1 and scene.status().get("gateway") == gateway

    scene.until(arrived, within=MOVE_SECONDS, what=f"chat served by {gateway or 'its own gateway'}")


@pytest.mark.long
def test_no_request_without_a_key_is_answered_through_moves_a_refusal_and_a_deleted_gateway(
    scene: Scene, lab: Lab
) -> None:
    if not scene.reach.direct:
        pytest.skip("the port of a node that stands for a Service does not move with it")
    scene.secret("keys", keys="# the team's key\r\nthe-key-of-the-first-gateway\r\n")
    llmgateway(scene, "first", authentication={"secretRef": {"name": "keys", "key": "keys"}})
    llmgateway(scene, "second")
    scaling = {"drainTimeout": "5s", "scaleDownStabilization": "10m"}
    service = scene.service(
        **service_spec(scene.runtime(), scaling=scaling, endpoint={"isolateEngine": True})
    )
    service["metadata"]["labels"] = {"gateway": "first"}
    scene.api.create(service)
    scene.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")
    scene.await_condition("Protected", "True", "GatewayKeys")
    stranger = scene.await_reach()
    member = stranger.with_key("the-key-of-the-first-gateway")
    # The client names the Service's address, which reaches each gateway some time after the Service exists.
    scene.until(
        lambda: at_every_gateway(lambda: member.ask().status == 200),
        within=MOVE_SECONDS,
        what="answers with the key",
    )
    engine = scene.replica()
    assert member.get("/flush_cache").code == "admin_route"

    with Traffic(stranger, clients=1, pause=0.05) as without_key, Traffic(member, clients=1) as with_key:
        scene.api.merge(scene.path(), {"metadata": {"labels": {"gateway": "second"}}})
        await_gateway(scene, "second")
        assert "kept from LLMGateway first" in str(scene.await_condition("Protected", "True", "RetainedKeys"))

        scene.change(runtime={"name": "misspelt"})
        scene.await_condition("Degraded", "True", "RuntimeResolution")
        scene.kubectl("delete", "llmgateway", "second", f"--timeout={MOVE_SECONDS:g}s")
        await_gateway(scene, None)
        with_key.stop_and_check(at_least=50)
    assert without_key.outcomes.keys() == {UNAUTHORIZED}, without_key.outcomes
    assert scene.replica() == engine, "the engine was started anew"

    with visiting(lab, "neighbour") as neighbour:
        (pod,) = scene.pods("backend")
        around = (f"{pod['status']['podIP']}:8000", f"chat-backend.{scene.namespace}.svc")
        urls = [f"http://{address}/health" for address in around]
        gateway = f"http://chat.{scene.namespace}.svc/v1/chat/completions"
        scene.until(
            lambda: neighbour.gets(f"http://chat.{scene.namespace}.svc/healthz"),
            within=60,
            what="the gateway",
        )
        assert (neighbour.fetch(gateway, QUESTION), [*map(neighbour.gets, urls)]) == (
            "HTTPError",
            [False, False],
        )
        scene.change(endpoint={"isolateEngine": False, "public": True})
        scene.until(lambda: all(map(neighbour.gets, urls)), within=60, what="the engine without its policy")
    scene.until(lambda: stranger.ask().status == 200, within=MOVE_SECONDS, what="an answer without a key")
