"""Namespaces as administrators hand them out, and services as deployment tools install them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from noctaya_cluster import ClusterError
from noctaya_kit.health import Health, argo_health, kstatus
from noctaya_scenarios.chat import CHAT
from noctaya_scenarios.delivery import STAYS, prewarmed
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import STUB_IMAGE, service_spec
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.visitor import QUESTION, WAIT, visiting

POLICIES = REPOSITORY / "examples" / "security" / "network-policies-egress"
ENFORCE = "pod-security.kubernetes.io/enforce"
QUOTA = {"requests.cpu": "1", "requests.memory": "2Gi", "limits.cpu": "8", "limits.memory": "6Gi"}


def apply(scene: Scene, kind: str, spec: dict[str, Any], *, version: str = "v1", name: str = "team") -> None:
    scene.apply(version, kind, name, spec=spec)


@pytest.mark.long
@pytest.mark.release
def test_a_model_answers_under_a_quota_restricted_pod_security_and_policies_that_deny_all(
    lab: Lab, scene: Scene
) -> None:
    restricted = scene.runtime(spec={"podSecurity": {"level": "restricted"}})
    spec = prewarmed(scene, restricted, resources={"cpu": "10m", "cpuLimit": "1", "memory": "256Mi"})
    set_label(scene, ENFORCE, "restricted")
    deny_all_but_the_examples(scene)
    limits = {"min": {"cpu": "10m", "memory": "32Mi"}, "max": {"cpu": "2", "memory": "2Gi"}}
    apply(scene, "LimitRange", {"limits": [{"type": "Container", **limits}]})
    apply(scene, "ResourceQuota", {"hard": {**QUOTA, "services": "1"}})
    scene.until(
        lambda: scene.await_object("v1/resourcequotas", "team")["status"], within=90, what="the quota holds"
    )
    scene.create(**spec)
    scene.await_status(lambda status: "exceeded quota: team" in json.dumps(status.get("conditions")))

    apply(scene, "ResourceQuota", {"hard": {**QUOTA, "services": "10"}})
    assert_only_clients_are_answered(lab, scene)
    for part in ("gateway", "scaler", "backend", "download"):
        for pod in scene.pods(part):
            defaulted = pod["metadata"].get("annotations", {}).get("kubernetes.io/limit-ranger")
            assert not defaulted, "a quota without a LimitRange would refuse this Pod"


def set_label(scene: Scene, label: str, value: str | None) -> None:
    scene.api.merge(f"/api/v1/namespaces/{scene.namespace}", {"metadata": {"labels": {label: value}}})


def deny_all_but_the_examples(scene: Scene) -> None:
    version = "networking.k8s.io/v1"
    apply(scene, "NetworkPolicy", {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}, version=version)
    hub = {"podSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}, "ingress": [{}]}
    apply(scene, "NetworkPolicy", hub, version=version, name="hub")
    scene.kubectl("apply", "-k", str(POLICIES))


def assert_only_clients_are_answered(lab: Lab, scene: Scene) -> None:
    """Assert that a client wakes the model but doesn't reach its engine, and that a stranger is kept out."""
    with visiting(lab, "client", **{"client-access": "true"}) as client:
        scene.await_condition("Ready", "True", "ScaledToZero")
        gateway = f"http://chat.{scene.namespace}.svc"
        scene.until(
            lambda: client.fetch(f"{gateway}{CHAT}", QUESTION).startswith("200 "),
            within=WAKE_SECONDS,
            what="an answer",
        )
        (pod,) = scene.pods("backend")
        engine = f"http://{pod['status']['podIP']}:8000/health"
        scene.until(lambda: not client.gets(engine), within=60, what="policies are enforced on the new Pod")
        set_label(client.scene, "serving.noctaya.io/client-access", None)
        scene.until(lambda: not client.gets(f"{gateway}/healthz"), within=120, what="a stranger is kept out")


@pytest.mark.release
def test_restricted_pod_security_takes_every_pod_once_the_runtime_asks_for_it(scene: Scene) -> None:
    set_label(scene, ENFORCE, "restricted")
    scene.create(**prewarmed(scene, scaling={"min": 1}))
    scene.await_condition("Degraded", "True", "PodSecurityDenied")
    scene.runtime(spec={"podSecurity": {"level": "restricted"}})
    scene.await_answer()


@pytest.mark.release
def test_helm_waits_for_a_service_whose_pod_template_adds_a_runtime_class_a_secret_and_a_sidecar(
    lab: Lab, scene: Scene, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    """Helm 4 waits for custom resources, with the library by which Flux judges them; Helm 3 does not."""
    (tmp_path / "Chart.yaml").write_text("apiVersion: v2\nname: models\nversion: 1.0.0\n")
    (tmp_path / "templates").mkdir()
    service = scene.service(**service_spec(f"{scene.namespace}-stub", scaling=STAYS))
    (tmp_path / "templates" / "chat.yaml").write_text(json.dumps(service))
    install = ("upgrade", "--install", "models", str(tmp_path), f"--namespace={scene.namespace}", "--wait")
    with pytest.raises(ClusterError, match="deadline"):  # its runtime does not exist yet
        lab.release.helm(*install, "--timeout=5s", program="helm4")
    assert argo_health(scene.api.get(scene.path())) != "Healthy"

    scene.runtime(spec={"podTemplate": pod_template(scene, request)})
    lab.release.helm(*install, "--timeout=240s", program="helm4")
    assert scene.ready_pods("gateway")
    scene.await_idle()
    installed = scene.api.get(scene.path())
    assert (kstatus(installed), argo_health(installed)) == (Health.CURRENT, "Healthy")

    assert scene.client().ask().status == 200
    (pod,) = scene.pods("backend")
    assert pod["spec"]["overhead"] == {"memory": "7Mi"}
    assert {container["name"] for container in pod["spec"]["containers"]} == {"serving", "sidecar"}
    assert scene.python(scene.replica(), "import os; print(os.environ['LICENCE'])") == "granted"


def pod_template(scene: Scene, request: pytest.FixtureRequest) -> dict[str, Any]:
    """Create a RuntimeClass and a Secret, and return a template that uses both and adds a sidecar."""
    name = scene.namespace
    runtime_class = {"handler": "runc", "overhead": {"podFixed": {"memory": "7Mi"}}}
    scene.api.create(
        {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": name}, **runtime_class}
    )
    request.addfinalizer(lambda: scene.api.delete(f"/apis/node.k8s.io/v1/runtimeclasses/{name}"))
    scene.secret("licence", LICENCE="granted")
    containers = [
        {"name": "serving", "envFrom": [{"secretRef": {"name": "licence"}}]},
        {"name": "sidecar", "image": STUB_IMAGE, "command": ["python3", "-c", WAIT]},
    ]
    return {"spec": {"runtimeClassName": name, "containers": containers}}
