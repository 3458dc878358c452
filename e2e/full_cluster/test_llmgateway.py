"""Three models behind one LLMGateway, and one that leaves it and comes back while clients use it."""

from __future__ import annotations

from typing import Any

import httpx
import pytest
from noctaya_api import names
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from openai import OpenAI

MODELS = ("red", "green", "blue")
MOVE_SECONDS = 240.0
"""For a new gateway to come up and the old one to drain, on a busy machine."""


@pytest.mark.long
@pytest.mark.release
def test_three_models_wake_at_one_url_and_a_move_in_and_out_loses_no_request(lab: Lab, scene: Scene) -> None:
    if not scene.reach.direct:
        pytest.skip("the port of a node that stands for a Service does not move with it")
    scene.api.create(
        {
            "apiVersion": names.API_VERSION,
            "kind": names.LLMGATEWAY_KIND,
            "metadata": {"name": "models", "namespace": scene.namespace},
            "spec": {"serviceSelector": {"matchLabels": {"shared": "yes"}}, "drainTimeout": "30s"},
        }
    )
    runtime = scene.runtime(STUB_STARTUP_DELAY="3s")
    for name in MODELS:
        spec = service_spec(runtime, scaling={"drainTimeout": "30s", "scaleDownStabilization": "20s"})
        scene.api.create(labelled(scene.service(name, **spec), "yes"))
    scene.until(
        lambda: gateway_status(scene).get("services") == 3, within=READY_SECONDS, what="three services"
    )
    for name in MODELS:
        scene.await_phase("ScaledToZero", name)
        scene.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", name)
        assert f"deployments/{name}-gateway" not in scene.objects(of=name)

    scene.await_members(MODELS)
    shared_url = scene.await_reach("models")
    host, port = shared_url.host, shared_url.port
    tokens = {}
    with (
        httpx.Client(trust_env=False, timeout=WAKE_SECONDS) as http,
        OpenAI(
            base_url=f"http://{host}:{port}/v1", api_key="none", http_client=http, max_retries=0
        ) as client,
    ):
        assert {model.id for model in client.models.list()} == set(MODELS)
        for name in MODELS:
            assert scene.replicas(name) == 0
            answer = client.chat.completions.create(model=name, messages=[{"role": "user", "content": "Hi"}])
            assert answer.choices[0].message.content
            assert answer.model == name
            assert answer.usage is not None
            tokens[name] = answer.usage.prompt_tokens, answer.usage.completion_tokens

    for name in MODELS:
        scene.await_status(lambda status: status.get("usage", {}).get("history"), name)
    code, report = lab.noctaya("usage", f"--namespace={scene.namespace}")
    assert code == 0, report
    traffic_of = {each["name"]: each["traffic"] for each in report["services"]}
    assert {name: (each["inputTokens"], each["outputTokens"]) for name, each in traffic_of.items()} == tokens
    assert all(each["hours"] for each in report["services"]), report

    # The moves below need the operator to find the new Pods' operations port.
    scene.api.merge(gateway_path(scene), {"spec": {"operationsPort": 8081}})
    scene.until(lambda: only_new_pods(scene), within=MOVE_SECONDS, what="gateways with an operations port")
    assert scene.await_reach("models").get(names.PATH_SERVICES).status == 404

    scene.await_zero("red")  # else KEDA may be stopping the replica that the first requests find
    warm, cold = scene.await_reach("red"), scene.await_reach("blue")
    with Traffic(warm, clients=2, streams=2) as traffic:
        engine = scene.replica("red")
        for shared, gateway in (("no", None), ("yes", "models")):
            scene.await_zero("blue")
            held = cold.stream(tokens=20)
            held.await_heartbeats()
            for name in ("red", "blue"):
                scene.api.merge(scene.path(name), {"metadata": {"labels": {"shared": shared}}})
            assert held.result(WAKE_SECONDS).whole, held
            for name in ("red", "blue"):
                scene.until(
                    lambda name=name, gateway=gateway: arrived(scene, name, gateway),
                    within=MOVE_SECONDS,
                    what=f"{name} served by {gateway or 'a gateway of its own'}",
                )
        assert scene.replica("red") == engine, "the engine was started anew"
        traffic.stop_and_check(at_least=50)


def arrived(scene: Scene, name: str, gateway: str | None) -> bool:
    """Whether the move is over: KEDA asks one scaler, and the status says who serves."""
    triggers = scene.scaled_object(name)["spec"]["triggers"]
    return len(triggers) == 1 and scene.status(name).get("gateway") == gateway


def labelled(manifest: dict[str, Any], shared: str) -> dict[str, Any]:
    """A manifest with the label that the LLMGateway selects by."""
    return {**manifest, "metadata": {**manifest["metadata"], "labels": {"shared": shared}}}


def only_new_pods(scene: Scene) -> bool:
    """Whether every Pod of the LLMGateway has an operations port."""
    selector = f"{names.LABEL_LLMGATEWAY}=models,{names.LABEL_GATEWAY}"
    pods = scene.api.items(f"/api/v1/namespaces/{scene.namespace}/pods", labelSelector=selector)
    return bool(pods) and all(
        names.ANNOTATION_OPERATIONS_PORT in pod["metadata"].get("annotations", {}) for pod in pods
    )


def gateway_path(scene: Scene) -> str:
    return f"/apis/{names.API_VERSION}/namespaces/{scene.namespace}/llmgateways/models"


def gateway_status(scene: Scene) -> dict[str, Any]:
    """The LLMGateway's status, empty when there is none."""
    status: dict[str, Any] = scene.api.get(gateway_path(scene)).get("status") or {}
    return status


@pytest.mark.release
@pytest.mark.parametrize("shared", [True, False], ids=["llmgateway", "own"])
def test_a_model_wakes_after_its_gateway_was_deleted_and_deployed_again(scene: Scene, shared: bool) -> None:
    scaler = "models-llmgateway-scaler" if shared else "chat-scaler"
    spec = service_spec(scene.runtime(), scaling={"activationTimeout": "45s"})

    def deploy_and_ask() -> None:
        if shared:
            scene.apply(names.API_VERSION, names.LLMGATEWAY_KIND, "models", spec={})
        scene.create(**spec)
        scene.scaled_object()
        answer = scene.await_reach().ask(model="chat")
        assert answer.status == 200, answer

    deploy_and_ask()
    scene.api.delete(scene.path("chat"))
    scene.api.delete(gateway_path(scene))
    scene.until(
        lambda: not scene.get("v1/services", scaler) and not scene.pods("backend"),
        within=MOVE_SECONDS,
        what="all is deleted",
    )
    # KEDA's connection outlives the ScaledObject, and its pauses between lookups grow.
    scene.during(lambda: not scene.get("v1/services", scaler), seconds=90, what="the scaler stays away")

    deploy_and_ask()
