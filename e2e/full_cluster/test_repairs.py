"""A model that has served answers again after damage to its weights, its kernels or its node.

The engine is llama.cpp's server with tiny weights, or the stub in the place of vLLM.
"""

from __future__ import annotations

import pytest
from noctaya_api import names
from noctaya_scenarios.damage import Disk, ServedModel, llama_cpp
from noctaya_scenarios.delivery import DELIVERY_SECONDS, SHARED, nothing_runs
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scarcity import ANSWER_SECONDS
from noctaya_scenarios.scene import READY_SECONDS, Scene, holds

pytestmark = pytest.mark.long

DAMAGES = ((Disk.empty, "Refill"), (Disk.cut, "Weights"), (Disk.lose, "Refill"))
"""Each with the step that repairs it."""


@pytest.mark.parametrize("program", ["quickstart", pytest.param("llama-server", marks=pytest.mark.release)])
def test_the_same_weights_answer_after_each_damage(lab: Lab, scene: Scene, program: str) -> None:
    is_upstream = program == "llama-server"
    if is_upstream and lab.cluster.name != "host":
        pytest.skip("only the nodes of the provider host can mount a program of this machine")
    model = ServedModel(scene, llama_cpp(scene, is_upstream=is_upstream))
    for damage, step in DAMAGES:
        scene.await_zero()
        damage(model.disk)
        model.assert_answers()
        model.assert_repaired(step)


@pytest.mark.release
def test_a_repair_waits_for_the_hub_without_an_accelerator(lab: Lab, scene: Scene) -> None:
    model = ServedModel(scene, llama_cpp(scene, is_upstream=lab.cluster.name == "host"))
    for damage, step in DAMAGES:
        scene.await_zero()
        model.hub.go_down()
        damage(model.disk)
        left = set() if damage is Disk.lose else model.disk.weights()
        waiting = model.client.stream(model="chat")

        scene.await_condition("Degraded", "True", "PrewarmFailed", within=DELIVERY_SECONDS)
        scene.until(lambda: nothing_runs(scene), within=READY_SECONDS, what="a free accelerator")
        _, explained = lab.noctaya("explain", "chat", f"--namespace={scene.namespace}")
        assert explained["state"] == "failed"
        assert "503" in explained["problems"][0]["message"]
        assert model.disk.weights() == left

        model.hub.heal()
        scene.await_status(lambda status: not holds(status, "Degraded"), within=DELIVERY_SECONDS)
        waiting.result(ANSWER_SECONDS)
        scene.await_answer()
        model.assert_answers()
        model.assert_repaired(step)


@pytest.mark.release
def test_damaged_kernels_and_a_bad_node_are_repaired_without_the_hub(lab: Lab, scene: Scene) -> None:
    if len(lab.cluster.nodes) < 2:
        pytest.skip("it needs two nodes")
    bad = lab.cluster.nodes[0]
    model = ServedModel(scene, compiling_runtime(scene, favourite=bad), cache=SHARED | {"kernels": True})
    model.hub.go_down()

    scene.await_zero()
    model.disk.cut("compiled/**/vllm_compile_cache.py")
    model.assert_answers()
    model.assert_repaired("Kernels")

    scene.await_zero()
    model.disk.touch(f"ecc-of-{bad}")
    model.assert_answers()
    assert bad in model.assert_repaired("Node")
    assert not scene.api.get(f"/api/v1/nodes/{bad}")["spec"].get("unschedulable")


@pytest.mark.release
def test_damaged_kernels_of_the_images_own_user_are_removed(scene: Scene) -> None:
    runtime = scene.runtime(vllm=True, spec={"podSecurity": {}}, STUB_COMPILES="true")
    model = ServedModel(scene, runtime, cache={"kernels": True})
    scene.await_zero()
    model.disk.cut("compiled/**/vllm_compile_cache.py")
    model.assert_answers()
    model.assert_repaired("Kernels")


@pytest.mark.release
def test_an_emptied_cache_is_refilled_each_time(lab: Lab, scene: Scene) -> None:
    model = ServedModel(scene, llama_cpp(scene, is_upstream=lab.cluster.name == "host"))
    for _ in range(3):
        scene.await_zero()
        asked = model.hub.requests("info")
        model.assert_answers()
        assert model.hub.requests("info") == asked

        scene.await_zero()
        model.disk.empty()
        model.assert_answers()
        model.assert_repaired("Refill")


@pytest.mark.release
def test_a_new_pod_is_tried_after_a_failed_repair(scene: Scene) -> None:
    runtime = scene.runtime(vllm=True, STUB_ECC_FILE=f"{names.CACHE_MOUNT}/ecc")
    model = ServedModel(scene, runtime)
    scene.await_zero()
    scene.change(scaling={"scaleDownStabilization": "30m"})
    model.disk.touch("ecc")

    def is_refused() -> bool:
        return model.client.ask(model="chat", tokens=8, within=DELIVERY_SECONDS).status == 503

    def is_retrying() -> bool:
        assert is_refused()
        return "retrySince" in scene.status()["repair"]

    scene.until(is_retrying, within=DELIVERY_SECONDS, what="a retry")
    model.disk.remove("ecc")
    scene.until(lambda: not is_refused(), within=DELIVERY_SECONDS, what="an answer")
    model.assert_answers()
    model.assert_repaired("Pod")


def compiling_runtime(scene: Scene, *, favourite: str) -> str:
    """Apply a runtime that the scheduler puts on one node if it may. A file in the cache breaks a GPU."""
    place = {"key": "kubernetes.io/hostname", "operator": "In", "values": [favourite]}
    preference = {"weight": 100, "preference": {"matchExpressions": [place]}}
    env = [
        {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
        {"name": "STUB_ECC_FILE", "value": f"{names.CACHE_MOUNT}/ecc-of-$(NODE)"},
    ]
    pod = {
        "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [preference]}},
        "containers": [{"name": names.CONTAINER_SERVING, "env": env}],
    }
    spec = {"podTemplate": {"spec": pod}, "podSecurity": {"runAsUser": 1000}}
    return scene.runtime(vllm=True, spec=spec, STUB_COMPILES="true")
