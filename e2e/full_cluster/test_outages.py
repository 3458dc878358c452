"""While DNS or the API server is away, a warm model answers and a cold request waits."""

from __future__ import annotations

import time

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault, pytest.mark.release]

MODELS = ("warm", "cold")
TEN_MINUTES = 12_000
"""In tokens of the stub."""
SILENT_SECONDS = 15
"""Three times what gateways remember of DNS."""
AWAY_SECONDS = 20.0
"""Longer than a lease. A stall prolongs the pause, and after 45 s Kubernetes may take the nodes for lost."""


def test_without_dns_or_an_api_server_no_warm_request_fails_and_cold_requests_wait(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    with turns.alone():
        # An upgrade between deployment and turn would replace the gateways twice, and late.
        for name in MODELS:
            scene.create(name, **service_spec(scene.runtime(), scaling={"activationTimeout": "5m"}))
        for name in MODELS:
            scene.await_idle(name)
        warm, cold = map(scene.client, MODELS)
        # Between short requests, a stall of this process would let the model go to zero with good reason.
        busy = warm.stream(tokens=TEN_MINUTES)
        busy.await_tokens(within=WAKE_SECONDS)
        scene.await_phase("Ready", "warm")
        with Traffic(warm, clients=2, streams=1, pause=0.3) as traffic:
            wake_without_dns(lab, scene, cold)
            scene.await_zero("cold")
            wake_without_an_api_server(lab, cold)
            traffic.stop_and_check(at_least=100)
        scene.stub(scene.replica("warm"), tokenDelay="0s")
        assert busy.result(WAKE_SECONDS).whole, busy
        lab.await_operators()


def wake_without_dns(lab: Lab, scene: Scene, cold: Client) -> None:
    """Send a cold request while DNS is silent, and await its answer while DNS is slow."""
    with faults.silent_dns(lab):
        stream = cold.stream(tokens=5)
        scene.during(lambda: scene.replicas("warm") == 1, seconds=SILENT_SECONDS, what="the busy model")
    with faults.slow_dns(lab):
        assert stream.result(WAKE_SECONDS).whole, stream


def wake_without_an_api_server(lab: Lab, cold: Client) -> None:
    with lab.cluster.pause_api_server():
        begun = time.monotonic()
        stream = cold.stream(tokens=5)
        stream.await_heartbeats(2)
        time.sleep(max(0.0, begun + AWAY_SECONDS - time.monotonic()))
        assert stream.running, stream
        assert stream.tokens == 0
    assert stream.result(WAKE_SECONDS).whole, stream
