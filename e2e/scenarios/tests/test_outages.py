"""While DNS or the API server is away, a warm model answers and a cold request waits."""

from __future__ import annotations

import time

import pytest
from noctaya_kit import during
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault]

SILENT_SECONDS = 15
"""Three times what gateways remember of DNS."""
AWAY_SECONDS = 30.0
"""Twice a lease."""


def test_without_dns_or_an_api_server_no_warm_request_fails_and_cold_requests_wait(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    warm = scene.deploy("warm")
    cold = scene.deploy("cold", scaling={"activationTimeout": "5m"})
    with turns.alone():
        scene.await_idle("cold")
        scene.await_idle("warm")
        assert warm.ask().status == 200
        with Traffic(warm, clients=2, streams=1) as traffic:
            wake_without_dns(lab, scene, cold)
            scene.await_zero("cold")
            wake_without_an_api_server(lab, cold)
            traffic.stop_and_check(at_least=100)
        lab.await_operators()


def wake_without_dns(lab: Lab, scene: Scene, cold: Client) -> None:
    """Send a cold request while DNS is silent, and await its answer while DNS is slow."""
    with faults.silent_dns(lab):
        stream = cold.stream(tokens=5)
        during(lambda: scene.replicas("warm") == 1, seconds=SILENT_SECONDS, what="the busy model")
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
