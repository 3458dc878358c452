"""An engine's compiled code outlives its Pod."""

from __future__ import annotations

import pytest
from noctaya_scenarios import manifests
from noctaya_scenarios.delivery import DELIVERY_SECONDS, MIB, STAYS, model, model_path
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.scene import Scene

pytestmark = pytest.mark.long

COMPILE = """
import os, pathlib, sys
graph = pathlib.Path(os.environ["VLLM_CACHE_ROOT"], "graph")
print("found" if graph.exists() else "compiled", "rw" if os.access(sys.argv[1], os.W_OK) else "ro")
graph.mkdir(parents=True, exist_ok=True)
"""


def test_the_next_replica_finds_compiled_graphs_beside_read_only_weights(scene: Scene) -> None:
    def compile_in(pod: str) -> list[str]:
        return scene.python(pod, COMPILE, model_path(scene)).split()

    runtime = scene.runtime(vllm=True)
    as_user = {"spec": {"podSecurity": {"runAsUser": 1000}}}
    scene.api.apply(manifests.merged(manifests.stub_runtime(runtime, vllm=True), as_user))
    hub = Hub(scene)
    key, secret = "access-key-of-the-test", "secret-key-of-the-test"
    hub.bucket("models", model(MIB), keys={key: secret})
    scene.secret("bucket", AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    source = {"uri": "s3://models", "endpoint": hub.s3_endpoint, "secretRef": {"name": "bucket"}}
    cache = {"strategy": "NodeLocalPVC", "size": "1Gi"}
    scene.create(**manifests.service_spec(runtime, model={"source": source}, cache=cache, scaling=STAYS))
    scene.await_idle(within=DELIVERY_SECONDS)
    scene.until(lambda: scene.client().ask().status == 200, within=90, what="an answer of the model")
    first = scene.replica()
    assert compile_in(first) == ["compiled", "ro"]
    scene.delete_pod(first)
    assert compile_in(scene.await_another("backend", first)) == ["found", "ro"]
