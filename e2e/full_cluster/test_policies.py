"""With the network policies of the examples everything works, and nobody else gets in."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator

import pytest
from noctaya_apiserver.operator_process import metric_in
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import Scene
from noctaya_scenarios.visitor import QUESTION, Visitor, visiting

POLICIES = REPOSITORY / "examples" / "security" / "network-policies-monitoring"


@pytest.fixture
def client(lab: Lab) -> Iterator[Visitor]:
    with visiting(lab, "client", **{"client-access": "true"}) as visitor:
        yield visitor


@pytest.fixture
def monitor(lab: Lab) -> Iterator[Visitor]:
    with visiting(lab, "monitor", **{"monitoring-access": "true"}) as visitor:
        yield visitor


@pytest.fixture
def stranger(lab: Lab) -> Iterator[Visitor]:
    with visiting(lab, "stranger") as visitor:
        yield visitor


@pytest.mark.long
@pytest.mark.release
def test_e5_policies_let_in_clients_keda_and_gateways_and_nobody_else(
    lab: Lab, scene: Scene, client: Visitor, monitor: Visitor, stranger: Visitor
) -> None:
    scene.deploy(scaling={"scaleDownStabilization": "10m"})
    scene.kubectl("apply", "-k", str(POLICIES))
    health = f"http://chat.{scene.namespace}.svc/healthz"
    scene.until(lambda: not stranger.gets(health), within=120, what="a stranger is kept out")
    scene.until(lambda: client.gets(health), within=120, what="a client gets in")
    # Connections that were there before the policies tell nothing: the scaler is made anew.
    (old,) = scene.ready_pods("scaler")
    scene.delete_pod(old, grace=0)
    scene.await_another("scaler", old)
    (scaler,) = scene.pods("scaler", leaving=False)
    metrics = f"http://{scaler['status']['podIP']}:9091/metrics"
    scene.until(lambda: not client.gets(metrics), within=60, what="a client is kept from the scaler")

    def connected() -> bool:
        _, _, text = monitor.fetch(metrics).partition(" ")
        members = metric_in(text, "noctaya_scaler_gateway_members")
        return (members, metric_in(text, "noctaya_gateway_scaler_streams")) == (scene.gateways, 1)

    scene.until(connected, within=120, what="every gateway and KEDA reach the scaler")
    completions = f"http://chat.{scene.namespace}.svc/v1/chat/completions"
    assert client.fetch(completions, QUESTION).startswith("200 "), "a cold request is served"
    (pod,) = scene.pods("backend")
    backend = f"http://{pod['status']['podIP']}:8000/health"
    scene.until(lambda: monitor.gets(backend), within=60, what="a monitor reaches the backend")
    scene.until(lambda: not client.gets(backend), within=60, what="a client is kept from the backend")
    # The policies don't admit the API server, so the commands need a port-forward.
    _, (row,) = lab.noctaya("status", "-n", scene.namespace)
    assert row["demand"] is not None
    where = ("-n", scene.namespace, f"--kubeconfig={lab.cluster.kubeconfig}")
    chat = [sys.executable, "-m", "noctaya_cli", "chat", "chat", "Hello", *where]
    assert subprocess.run(chat, stdout=subprocess.PIPE, check=True, timeout=120).stdout.strip()
