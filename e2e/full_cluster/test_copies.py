"""Two nodes have one accelerator and a local disk each, and models use both."""

from __future__ import annotations

import base64
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from noctaya_api import names
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client
from noctaya_scenarios.damage import llama_cpp
from noctaya_scenarios.delivery import DELIVERY_SECONDS, prewarmed
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import STUB_IMAGE, merged, server
from noctaya_scenarios.scarcity import ANSWER_SECONDS, offered
from noctaya_scenarios.scene import READY_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns
from noctaya_scenarios.updates import GATEWAY, create_llmgateway, tiny_weights

pytestmark = pytest.mark.long

SCALING = {"activationTimeout": "10m", "scaleDownStabilization": "1h", "minRunTime": "0s"}
TWO_COPIES = {"cache": {"maxCopies": 2}}


@pytest.fixture
def nodes(lab: Lab) -> list[str]:
    found = list(lab.cluster.nodes)
    if len(found) < 2:
        pytest.skip("it needs two nodes")
    return found[:2]


def resource_of(scene: Scene) -> str:
    return f"noctaya.io/{scene.namespace}"


@contextmanager
def accelerator_on(scene: Scene, node: str) -> Iterator[None]:
    def is_offered() -> bool:
        return resource_of(scene) in scene.api.get(f"/api/v1/nodes/{node}")["status"]["allocatable"]

    with offered(scene, resource_of(scene), 1, node):
        scene.until(is_offered, within=READY_SECONDS, what=f"an accelerator on {node}")
        yield


def create_models(scene: Scene, *models: str, **changes: object) -> Client:
    """Create them one after another, under the Pod Security level `restricted`."""
    scene.gateways = 1
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    scene.api.merge(f"/api/v1/namespaces/{scene.namespace}", {"metadata": {"labels": labels}})
    create_llmgateway(scene)
    engine = {"accelerator": {"resourceName": resource_of(scene)}, "podSecurity": {"level": "restricted"}}
    spec = prewarmed(scene, scene.runtime(vllm=True, spec=engine), scaling=SCALING, **changes)
    for name in models:
        scene.create(name, updatePolicy="Rollback", **spec)
        scene.await_condition("Ready", "True", "ScaledToZero", name, within=DELIVERY_SECONDS)
    scene.await_members(models)
    client = scene.await_reach(GATEWAY)
    scene.await_cold(client)
    return client


def cache_nodes(scene: Scene, name: str = "chat") -> list[str]:
    copies = scene.status(name)["cache"]["copies"]
    return [each["node"] for each in copies if each["state"] == "Complete"]


def answering_node(scene: Scene, client: Client, name: str = "chat") -> str:
    answer = client.ask(model=name, temperature=0, within=ANSWER_SECONDS)
    assert answer.status == 200, (answer, scene.status(name))
    return scene.await_object("v1/pods", scene.replica(name))["spec"]["nodeName"]


def start_training(scene: Scene, node: str) -> None:
    deployment, _ = server("training", scene.namespace, 8000, image=STUB_IMAGE)
    pod = deployment["spec"]["template"]["spec"]
    pod["containers"][0]["resources"] = {"limits": {resource_of(scene): 1}}
    scene.run_pod("training", merged(pod, {"nodeSelector": {"kubernetes.io/hostname": node}}))


@pytest.mark.alone
@pytest.mark.release
def test_four_caches_spread_evenly(scene: Scene, turns: Turns, nodes: list[str]) -> None:
    def has_settled() -> bool:
        return all(each["status"]["phase"] == "Active" for each in scene.api.items("/api/v1/namespaces"))

    def imbalance() -> int:
        """Caches in other namespaces count too."""
        services = scene.api.items(f"/apis/{names.API_VERSION}/llmservices")
        copies = (copy for each in services for copy in each["status"].get("cache", {}).get("copies", ()))
        places = Counter(copy.get("node") for copy in copies)
        return abs(places[nodes[0]] - places[nodes[1]])

    models = ("one", "two", "three", "four")
    with turns.alone(), accelerator_on(scene, nodes[0]), accelerator_on(scene, nodes[1]):
        scene.until(has_settled, within=READY_SECONDS, what="the end of earlier scenarios")
        before = imbalance()
        create_models(scene, *models)
        assert all(cache_nodes(scene, name) for name in models)
        assert imbalance() <= max(1, before - len(models))


def test_a_model_whose_accelerator_is_taken_starts_at_a_copy(scene: Scene, nodes: list[str]) -> None:
    with accelerator_on(scene, nodes[0]), accelerator_on(scene, nodes[1]):
        client = create_models(scene, "chat")
        (taken,) = cache_nodes(scene)
        (free,) = set(nodes) - {taken}
        start_training(scene, taken)
        waiting = client.stream(model="chat")
        status = scene.await_status(lambda found: found["podWait"]["freeNode"] == free)
        assert status["podWait"]["cacheNode"] == taken
        assert "cache.maxCopies" in str(status["conditions"])

        scene.change(**TWO_COPIES)
        assert waiting.result(ANSWER_SECONDS).whole, waiting
        assert answering_node(scene, client) == free


@pytest.mark.release
def test_two_models_stop_taking_turns_when_a_node_joins(scene: Scene, nodes: list[str]) -> None:
    models = ("chat", "code")
    with accelerator_on(scene, nodes[0]):
        client = create_models(scene, *models, **TWO_COPIES)

        def are_apart() -> bool:
            return {answering_node(scene, client, name) for name in models} == set(nodes)

        with accelerator_on(scene, nodes[1]):
            scene.until(are_apart, within=ANSWER_SECONDS, what="a node for each model")
            pods = [scene.replica(name) for name in models]
            assert are_apart()
            assert [scene.replica(name) for name in models] == pods


@pytest.mark.alone
@pytest.mark.release
def test_a_drain_of_the_caches_node_fails_no_request(
    lab: Lab, scene: Scene, turns: Turns, nodes: list[str]
) -> None:
    if lab.cluster.name != "host":
        pytest.skip("only the nodes of the provider host can mount a program of this machine")
    with turns.alone():
        first, second = nodes
        create_llmgateway(scene)
        scene.await_reach(GATEWAY)
        with faults.cordoned(lab, first):  # the hub would lose its files in the drain
            hub = Hub(scene)
        with faults.cordoned(lab, second):
            client = deploy_llama_server(lab, scene, hub)
        assert answering_node(scene, client) == first

        with Traffic(client, clients=2, pause=0.5, model="chat", within=ANSWER_SECONDS) as traffic:
            with faults.drained(lab, first):
                assert answering_node(scene, client) == second
            traffic.stop_and_check(at_least=10)
        print(f"{dict(traffic.outcomes)}, the slowest in {traffic.slowest:.1f} s")

        hub.go_down()
        for wanted, other in ((first, second), (second, first)):
            scene.await_zero()
            with faults.cordoned(lab, other):
                assert answering_node(scene, client) == wanted
        lab.await_operators()
        faults.await_keda(lab.api)


def deploy_llama_server(lab: Lab, scene: Scene, hub: Hub) -> Client:
    hub.repository("org/chat", {"model.gguf": {"base64": base64.b64encode(tiny_weights()).decode()}})
    runtime = llama_cpp(scene, is_upstream=True, vendor="cpu", accelerator=None)
    command = [sys.executable, "-m", "noctaya_cli", "deploy", "hf://org/chat", "--cache-copies=2"]
    command += [f"--namespace={scene.namespace}", f"--runtime={runtime}", "--context-length=1024"]
    command += ["--sleep-after=15s", f"--timeout={DELIVERY_SECONDS:.0f}s"]
    command += ["--", "--grammar", "root ::= [a-z]+"]  # random weights would write invalid UTF-8
    variables = {"KUBECONFIG": str(lab.cluster.kubeconfig), "HF_ENDPOINT": hub.address}
    subprocess.run(command, env=os.environ | variables, check=True)
    scene.change(
        scaling={"drainTimeout": "20s"},  # an evicted Pod of this runtime waits for all of it
        resources={"cpu": "10m"},  # the drain also moves the Pods of waiting scenarios to the other node
    )
    scene.await_condition("Ready", "True", "ScaledToZero")
    scene.await_members(["chat"])
    client = scene.await_reach(GATEWAY)
    scene.await_cold(client)
    return client
