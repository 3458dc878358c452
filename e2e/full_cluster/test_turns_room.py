"""A model yields only if the waiting Pod then fits, whether a node, a quota or a gate holds that Pod back."""

from __future__ import annotations

import pytest
from noctaya_api import names
from noctaya_api.quantity import parse_quantity
from noctaya_kit import Object
from noctaya_kit.repetition import repeating
from noctaya_scenarios.chat import Client
from noctaya_scenarios.scarcity import ANSWER_SECONDS, one_accelerator, sleeping_models
from noctaya_scenarios.scene import POLL_SECONDS, READY_SECONDS, WAKE_SECONDS, Scene
from noctaya_scenarios.turns import Turns

MODELS = HOLDER, WAITER = ("red", "green")
KUEUE_GATE = {"name": "kueue.x-k8s.io/admission"}


@pytest.mark.release
def test_a_pod_that_fits_no_node_stops_nobody_and_the_status_says_why(scene: Scene) -> None:
    with one_accelerator(scene, MODELS, minRunTime="0s", maxWait="0s") as client:
        set_memory(scene, WAITER, "640Gi")
        assert client.ask(model=HOLDER, within=ANSWER_SECONDS).status == 200
        holder = scene.replica(HOLDER)
        waiting = client.stream(model=WAITER)
        turn = scene.await_status(
            lambda status: "640Gi of memory" in status.get("turn", {}).get("message", ""),
            WAITER,
            within=WAKE_SECONDS,
        )["turn"]
        assert (turn["state"], turn["reason"]) == ("Waiting", "TooFew")
        assert "turn" not in scene.status(HOLDER)
        assert client.ask(model=HOLDER).pod == holder
        if waiting.running:
            waiting.leave()


@pytest.mark.alone
@pytest.mark.release
def test_a_model_yields_when_only_memory_is_short(scene: Scene, turns: Turns) -> None:
    with turns.alone(), one_accelerator(scene, MODELS, minRunTime="0s") as client:
        take_over_half_of(add_an_accelerator(scene), scene)
        ask_in_turn(scene, client)


@pytest.mark.alone
@pytest.mark.release
def test_models_on_cpus_take_turns_for_memory(scene: Scene, turns: Turns) -> None:
    with turns.alone():
        node = scene.api.items("/api/v1/nodes")[0]
        selector = {"kubernetes.io/hostname": node["metadata"]["labels"]["kubernetes.io/hostname"]}
        on_cpus = {"vendor": "cpu", "accelerator": {"resourceName": None, "nodeSelector": selector}}
        runtime = scene.runtime(vllm=True, spec=on_cpus)
        client = sleeping_models(scene, runtime, {name: {"minRunTime": "0s"} for name in MODELS})
        take_over_half_of(node, scene)
        ask_in_turn(scene, client)


@pytest.mark.release
def test_models_take_turns_under_a_quota_of_one_accelerator_on_a_node_with_two(scene: Scene) -> None:
    with one_accelerator(scene, MODELS, minRunTime="0s") as client:
        add_an_accelerator(scene)
        scene.apply("v1", "ResourceQuota", "one", spec={"hard": {f"requests.{resource(scene)}": "1"}})
        scene.until(
            lambda: scene.await_object("v1/resourcequotas", "one").get("status", {}).get("used"),
            within=READY_SECONDS,
            what="the quota is counted",
        )
        ask_in_turn(scene, client)


@pytest.mark.release
def test_a_model_yields_to_a_pod_behind_a_scheduling_gate(scene: Scene) -> None:
    path = f"/api/v1/namespaces/{scene.namespace}/pods"
    admitted: list[str] = []

    def admit() -> None:
        """Like Kueue with a quota of one: remove a gate once the Pod that was admitted before is gone."""
        pods = scene.api.items(path, labelSelector=names.LABEL_RUNTIME)
        if pods and all(pod["spec"].get("schedulingGates") for pod in pods):
            metadata = pods[0]["metadata"]
            admitted.append(metadata["labels"][names.LABEL_LLMSERVICE])
            scene.api.merge(f"{path}/{metadata['name']}", {"spec": {"schedulingGates": None}})

    with one_accelerator(scene, MODELS, minRunTime="0s") as client:
        gated = {"spec": {"schedulingGates": [KUEUE_GATE]}}
        scene.runtime(
            vllm=True, spec={"accelerator": {"resourceName": resource(scene)}, "podTemplate": gated}
        )
        scene.until(
            lambda: all("schedulingGates" in pod_spec(scene, name) for name in MODELS),
            within=READY_SECONDS,
            what="the engines' templates have the gate",
        )
        with repeating(admit, pause=POLL_SECONDS):
            ask_in_turn(scene, client)
    assert admitted == list(MODELS)


def ask_in_turn(scene: Scene, client: Client) -> None:
    """Both models answer, and the first has stopped for the second long before its cooldown."""
    for name in MODELS:
        answer = client.stream(model=name).result(ANSWER_SECONDS)
        assert answer.whole, answer
    assert [scene.replicas(name) for name in MODELS] == [0, 1]


def resource(scene: Scene) -> str:
    return f"noctaya.io/{scene.namespace}"


def add_an_accelerator(scene: Scene) -> Object:
    """Give the node with the scene's accelerator a second one. Returns the node once Pods can have both."""
    name = resource(scene)
    (node,) = (
        each for each in scene.api.items("/api/v1/nodes") if name in each["status"].get("capacity", {})
    )
    path = f"/api/v1/nodes/{node['metadata']['name']}"
    scene.api.merge(f"{path}/status", {"status": {"capacity": {name: "2"}}})

    def offered() -> Object | None:
        found: Object = scene.api.get(path)
        return found if found["status"]["allocatable"].get(name) == "2" else None

    return scene.until(offered, within=READY_SECONDS, what="two allocatable accelerators")


def take_over_half_of(node: Object, scene: Scene) -> None:
    """Let each model ask for just over half of a node's memory."""
    over_half = int(parse_quantity(node["status"]["allocatable"]["memory"])) // 2**21 + 1
    for name in MODELS:
        set_memory(scene, name, f"{over_half}Mi")


def set_memory(scene: Scene, name: str, memory: str) -> None:
    scene.change(name, resources={"memory": memory})
    scene.until(
        lambda: "memory" in pod_spec(scene, name)["containers"][0]["resources"]["limits"],
        within=READY_SECONDS,
        what=f"{name} asks for {memory}",
    )


def pod_spec(scene: Scene, name: str) -> Object:
    spec: Object = scene.await_object("apps/v1/deployments", name)["spec"]["template"]["spec"]
    return spec
