"""A backup of an earlier release's objects, restored into another namespace without its managed fields."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml
from noctaya_api import names
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import World
from noctaya_kit import Object, path_of, until

pytestmark = pytest.mark.slow

BACKUP = Path(__file__).parents[2] / "promises/stored/3134a243/gateway.yaml"
FORMER = "former-namespace"
RESTORE_LABEL = "velero.io/restore-name"


def restore(world: World, obj: Object) -> Object:
    """Create an object as Velero does, from a backup that was taken while all services were paused."""
    metadata = obj["metadata"]
    obj.pop("status", None)
    metadata.pop("ownerReferences", None)
    metadata["namespace"] = world.namespace
    metadata.setdefault("labels", {})[RESTORE_LABEL] = "monday"
    if obj["kind"] == "Service" and obj["spec"]["clusterIP"] != "None":
        del obj["spec"]["clusterIP"]
    elif obj["kind"] == "ScaledObject":
        metadata.setdefault("annotations", {})[names.ANNOTATION_KEDA_PAUSED_REPLICAS] = "0"
    elif obj["kind"] == "Deployment" and names.LABEL_RUNTIME in metadata["labels"]:
        obj["spec"]["replicas"] = 0
    return world.api.create(obj, fieldManager="velero")


def report_revision(world: World, service: str) -> None:
    """Give the Pod of a new prewarm Job the agent's report, which the stand-in for the kubelet lacks."""

    def finished() -> Object | None:
        pods = world.api.get(f"/api/v1/namespaces/{world.namespace}/pods")["items"]
        of_job = (pod for pod in pods if pod["metadata"]["name"].startswith(f"{service}-prewarm-"))
        return next((pod for pod in of_job if pod["status"]["phase"] == "Succeeded"), None)

    pod = until(finished, what=f"a new prewarm Job of {service}") | {"apiVersion": "v1", "kind": "Pod"}
    report = json.dumps({"code": 0, "revision": "a" * 40})
    pod["status"]["containerStatuses"][0]["state"]["terminated"]["message"] = report
    world.api.merge(f"{path_of(pod)}/status", {"status": pod["status"]})


def test_every_object_is_adopted_and_leaves_the_former_namespace(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    restored = []
    for obj in yaml.safe_load_all(BACKUP.read_text().replace("NAMESPACE", FORMER)):
        if obj["kind"] == "InferenceRuntime":
            bench.api.apply(obj)
        elif obj["kind"] != "Job":  # Velero skips finished Jobs
            restored.append(restore(bench, obj))
    start_operator()
    for service in ("chat", "code"):
        report_revision(bench, service)

    def adopted(old: Object) -> Object | None:
        new = bench.api.get(path_of(old))
        paused = names.ANNOTATION_KEDA_PAUSED_REPLICAS in new["metadata"].get("annotations", {})
        done = new["metadata"].get("ownerReferences") and not paused and FORMER not in json.dumps(new)
        return new if done else None

    for old in restored:
        if old["kind"] == "LLMService":
            # The stand-in for KEDA starts no minimum.
            phase = "Pending" if old["spec"]["scaling"].get("min") else "ScaledToZero"
            bench.await_phase(phase, old["metadata"]["name"])
        elif old["kind"] not in {"LLMGateway", "Secret"}:
            new = until(lambda old=old: adopted(old), what=f"the adoption of {path_of(old)}")
            assert new["metadata"]["uid"] == old["metadata"]["uid"]
            if "spec" in old:
                assert RESTORE_LABEL in new["metadata"]["labels"]
                for field in ("replicas", "clusterIP"):
                    assert new["spec"].get(field) == old["spec"].get(field)
