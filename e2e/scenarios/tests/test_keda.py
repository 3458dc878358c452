"""KEDA dies while a request waits for a model, and while another model is busy."""

from __future__ import annotations

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault]


def test_keda_killed_in_a_hold_and_under_load_fails_nothing(lab: Lab, scene: Scene, turns: Turns) -> None:
    changes = {"activationTimeout": "5m", "scaleDownStabilization": "20s"}
    cold, warm = scene.deploy("cold", scaling=changes), scene.deploy("warm", scaling=changes)
    with turns.alone():
        scene.await_idle("cold")
        assert warm.ask().status == 200
        with Traffic(warm, streams=1) as traffic:
            faults.kill_keda(lab.api)
            scene.until(lambda: scene.streams("cold") == 0, within=60, what="KEDA no longer listens")
            stream = cold.stream(tokens=5)
            stream.await_heartbeats(2)
            seen = stream.result(2 * WAKE_SECONDS)
            assert seen.whole, seen
            faults.await_keda(lab.api)
            scene.until(lambda: scene.streams("warm") == 1, within=150, what="KEDA listens again")
            assert scene.replicas("warm") == 1
            traffic.stop_and_check(at_least=50)
    for name in ("cold", "warm"):
        scene.await_zero(name)
