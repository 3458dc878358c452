"""Checks on a model's delivery: the download's status and Job, and the files that the engine sees."""

import hashlib
import json
import random
from collections.abc import Callable, Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_kit import Object

from noctaya_scenarios.hub import Hub
from noctaya_scenarios.manifests import ACCELERATOR, merged, service_spec
from noctaya_scenarios.scene import Scene

MIB: Final = 1 << 20
DELIVERY_SECONDS: Final = 240.0
"""Kubernetes waits up to 40 s before it restarts a failed download."""
CACHE: Final = {"strategy": "NodeLocalPVC", "size": "1Gi", "prewarm": True}
SHARED: Final = {**CACHE, "strategy": "SharedPVC", "storageClassName": "noctaya-shared"}
STAYS: Final = {"scaleDownStabilization": "2m"}
"""Keeps the engine up while a scenario inspects it."""
HASH_FILES: Final = """
import hashlib, json, pathlib, sys
root = pathlib.Path(sys.argv[1])
files = {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}
print(json.dumps({path: hashlib.sha256(content).hexdigest() for path, content in files.items()}))
"""


def model(size: int, *, seed: int = 0) -> dict[str, str]:
    return {"config.json": "{}", "model.safetensors": random.Random(seed).randbytes(size // 2).hex()}


def prewarmed(scene: Scene, runtime: str = "", **changes: Any) -> Object:
    """Start a hub with a small model. Returns the spec of a service that downloads it."""
    hub = Hub(scene)
    hub.repository("org/model", model(1024))
    source = {"source": {"uri": "hf://org/model", "endpoint": hub.endpoint}}
    return merged(service_spec(runtime or scene.runtime(), model=source, cache=CACHE, scaling=STAYS), changes)


def assert_engine_has(scene: Scene, files: Mapping[str, str], replica: str = "") -> None:
    actual = json.loads(scene.python(replica or scene.replica(), HASH_FILES, model_path(scene)))
    assert actual.pop(names.READY_MARKER, None), "the ready marker is missing"
    expected = {path: hashlib.sha256(content.encode()).hexdigest() for path, content in files.items()}
    assert actual == expected, f"the engine has {actual}, not {expected}"


def assert_read_only(scene: Scene) -> None:
    """Assert that the only replica mounts its weights read-only."""
    (pod,) = scene.pods("backend", leaving=False)
    (serving,) = pod["spec"]["containers"]
    path = model_path(scene)
    (mount,) = [each for each in serving["volumeMounts"] if path.startswith(each["mountPath"])]
    assert mount.get("readOnly"), mount


def model_path(scene: Scene) -> str:
    (serving,) = scene.await_object("apps/v1/deployments", "chat")["spec"]["template"]["spec"]["containers"]
    return str(serving["args"][0])


def await_download(scene: Scene, matches: Callable[[Object], object], what: str) -> Object:
    def look() -> Object | None:
        prewarm = scene.status().get("prewarm") or {}
        return prewarm if matches(prewarm) else None

    return scene.until(look, within=DELIVERY_SECONDS, what=f"a download that reports {what}")


def await_failure(scene: Scene, reason: str) -> None:
    await_download(scene, lambda status: status.get("reason") == reason and status.get("message"), reason)


def await_bytes(scene: Scene) -> Object:
    return await_download(
        scene, lambda status: status.get("state") == "Running" and status.get("bytesDone"), "progress"
    )


def paused_at_zero(scene: Scene) -> bool:
    scaled = scene.get("keda.sh/v1alpha1/scaledobjects", "chat") or {"metadata": {}}
    return bool(scaled["metadata"].get("annotations", {}).get(names.ANNOTATION_KEDA_PAUSED_REPLICAS) == "0")


def nothing_runs(scene: Scene) -> bool:
    """Whether the service is paused without a Pod, and its download asks for no accelerator."""
    takes_accelerator = any(
        ACCELERATOR in container.get("resources", {}).get("limits", {})
        for pod in scene.pods("download")
        for container in [*pod["spec"].get("initContainers", []), *pod["spec"]["containers"]]
    )
    return paused_at_zero(scene) and not scene.pods("backend") and not takes_accelerator


def give_up(scene: Scene) -> None:
    """Fail the download's Job now, as Kubernetes does after the last attempt."""
    path = f"/apis/batch/v1/namespaces/{scene.namespace}/jobs/chat-prewarm"
    scene.api.merge(path, {"spec": {"activeDeadlineSeconds": 1}})
