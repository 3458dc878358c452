"""KEDA without its metrics server: first nothing serves external metrics, then another adapter does."""

import base64
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pytest
from noctaya_kit import Object, load_objects
from noctaya_kit.health import Health, argo_health, kstatus
from noctaya_scenarios import faults, manifests
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import READY_SECONDS, Scene, holds
from noctaya_scenarios.turns import Turns
from noctaya_scenarios.updates import tiny_weights
from trustme import CA

pytestmark = [pytest.mark.alone, pytest.mark.release]

API_SERVICE: Final = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io"
NO_API: Final = "the server could not find the requested resource"
UNKNOWN_METRIC: Final = "no metrics returned from external metrics API"
ADAPTER_PORT: Final = 6443
ADAPTER: Final = """
import json, os, ssl
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

GROUP = "external.metrics.k8s.io/v1beta1"

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": GROUP, "resources": []}
        if "/namespaces/" in self.path:
            body = {"kind": "ExternalMetricValueList", "apiVersion": GROUP, "items": []}
        self.send_response(200 if GROUP in self.path else 404)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

file = os.memfd_create("certificate")
os.write(file, CERTIFICATE)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(f"/proc/self/fd/{file}")
server = ThreadingHTTPServer(("", PORT), Handler)
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
"""
"""An adapter that knows none of KEDA's metrics."""


def register(scene: Scene, api_service: Object) -> None:
    scene.api.create(api_service)
    scene.until(
        lambda: holds(scene.api.get(API_SERVICE)["status"], "Available"),
        within=READY_SECONDS,
        what="the external metrics API",
    )


def unregister(scene: Scene) -> None:
    scene.api.delete(API_SERVICE)
    scene.until(lambda: not scene.api.find(API_SERVICE), within=READY_SECONDS, what="no APIService")


@contextmanager
def without_kedas_api(scene: Scene) -> Iterator[Object]:
    """Remove KEDA's APIService for the length of the block, which gets that object."""
    faults.await_keda(scene.api)
    stored = scene.api.get(API_SERVICE)
    metadata = {key: stored["metadata"][key] for key in ("name", "labels")}
    kedas = manifests.merged(stored | {"metadata": metadata}, {"status": None})
    try:
        unregister(scene)
        yield kedas
    finally:
        unregister(scene)
        register(scene, kedas)


def add_other_adapter(scene: Scene, kedas: Object) -> None:
    certificate = CA().issue_cert("adapter").private_key_and_cert_chain_pem.bytes()
    script = f"CERTIFICATE, PORT = {certificate!r}, {ADAPTER_PORT}\n{ADAPTER}"
    objects = manifests.server(
        "adapter", scene.namespace, ADAPTER_PORT, image=manifests.STUB_IMAGE, script=script
    )
    scene.api.apply_all(objects)
    service = {"namespace": scene.namespace, "name": "adapter", "port": ADAPTER_PORT}
    spec = {"service": service, "caBundle": None, "insecureSkipTLSVerify": True}
    register(scene, manifests.merged(kedas, {"spec": spec}))


def await_autoscaler_error(scene: Scene, error: str) -> None:
    def fails() -> bool:
        autoscaler = scene.await_object("autoscaling/v2/horizontalpodautoscalers", "keda-hpa-chat")
        return any(error in each["message"] for each in autoscaler["status"]["conditions"])

    scene.until(fails, within=READY_SECONDS, what=f"the autoscaler to say: {error}")


def assert_green(lab: Lab, scene: Scene) -> None:
    scene.await_phase("Ready")
    scene.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")
    _, explained = lab.noctaya("explain", "chat", f"--namespace={scene.namespace}")
    assert explained["problems"] == []
    service = scene.api.get(scene.path("chat"))
    assert (kstatus(service), argo_health(service)) == (Health.CURRENT, "Healthy")


def test_a_model_wakes_takes_edits_and_sleeps_without_the_metric(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    hub = Hub(scene)
    hub.repository("org/tiny", {"tiny.gguf": {"base64": base64.b64encode(tiny_weights()).decode()}})
    (example,) = load_objects(REPOSITORY / "examples/quickstart/runtime.yaml")
    runtime = scene.runtime("llamacpp", spec=example["spec"] | {"accelerator": None})

    def deploy(*options: str) -> str:
        words = ["deploy", "hf://org/tiny", "--name=chat", f"--runtime={runtime}", *options]
        place = f"--namespace={scene.namespace}", f"--kubeconfig={lab.cluster.kubeconfig}"
        argv = [sys.executable, "-m", "noctaya_cli", *words, *place, f"--timeout={READY_SECONDS:.0f}s"]
        variables = {**os.environ, "HF_ENDPOINT": hub.address}
        done = subprocess.run(argv, env=variables, capture_output=True, text=True, check=False)
        print(said := done.stderr + done.stdout)
        assert done.returncode == 0, said
        return said

    with turns.alone(), without_kedas_api(scene) as kedas:
        deploy()
        scene.change("chat", scaling={"drainTimeout": "2s"})
        scene.await_idle()
        scene.await_answer()
        first = scene.replica()
        await_autoscaler_error(scene, NO_API)
        assert "scale out" not in deploy("--context-length=1024")
        scene.await_another("backend", first)
        scene.await_answer()
        assert_green(lab, scene)

        add_other_adapter(scene, kedas)
        await_autoscaler_error(scene, UNKNOWN_METRIC)
        said = deploy("--keep", "--max-replicas=2")
        assert "can't scale out" in said
        scene.await_condition("AutoscalingReady", "False", "HorizontalPodAutoscalerNotReady")
        _, findings = lab.noctaya("doctor")
        assert f"not by KEDA, so {scene.namespace}/chat can't scale out" in str(findings)

        assert "scale out" not in deploy("--keep", "--max-replicas=1")
        assert_green(lab, scene)
        deploy("--keep", "--sleep-after=5s")
        scene.await_zero()


def test_a_pin_gets_its_replicas_without_the_metric(lab: Lab, scene: Scene, turns: Turns) -> None:
    client = scene.deploy(scaling={"max": 3, "scaleDownStabilization": "10m"})
    with turns.alone(), without_kedas_api(scene):
        scene.await_idle()
        assert client.ask().status == 200
        await_autoscaler_error(scene, NO_API)
        code, printed = lab.noctaya("pin", "chat", "--replicas=2", "--wait", f"--namespace={scene.namespace}")
        assert code == 0, printed
        assert len(scene.ready_pods("backend")) == 2
        assert lab.noctaya("unpin", "chat", f"--namespace={scene.namespace}")[0] == 0
        scene.change("chat", scaling={"scaleDownStabilization": "5s"})
        scene.await_zero()
