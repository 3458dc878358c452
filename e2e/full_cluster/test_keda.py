"""KEDA dies while a request waits for a model and another model is busy, or while two on standby swap."""

from __future__ import annotations

import pytest
from noctaya_api import names
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.standby import GATEWAY_PODS, SharedDevice, shared_device, swap
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault, pytest.mark.release]

RESIDENTS = ("red", "green")


def test_keda_killed_in_a_hold_and_under_load_fails_nothing(lab: Lab, scene: Scene, turns: Turns) -> None:
    changes = {"activationTimeout": "5m", "scaleDownStabilization": "20s"}
    cold, warm = scene.deploy("cold", scaling=changes), scene.deploy("warm", scaling=changes)
    with turns.alone():
        scene.await_idle("cold")
        scene.await_idle("warm")
        assert warm.ask().status == 200
        with Traffic(warm, clients=2, streams=1) as traffic:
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
    scene.await_zero("cold")


def test_models_on_standby_swap_without_keda_the_operator_and_a_kubelet(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    with shared_device(scene, shares=2) as device:
        residents = device.behind_one_url({name: {} for name in RESIDENTS})
        with turns.alone():
            scene.await_members(RESIDENTS)
            scene.await_reach("models")
            swap(residents, *RESIDENTS)
            starts = device.count("start")
            faults.await_keda(lab.api)  # a Pod that is still being created has no process to stop
            keda = [pod["metadata"]["name"] for pod in lab.api.items(faults.KEDA_PODS)]
            with faults.stopped(scene.reach, *lab.operators(), *keda):
                swap(residents, *RESIDENTS * 2)
            faults.kill_keda(lab.api)
            swap(residents, *RESIDENTS)
            faults.await_keda(lab.api)
            restart_kubelet_during_a_wake(lab, device)
            assert device.count("start") == starts, "a resident was started anew"
            lab.await_operators()


def restart_kubelet_during_a_wake(lab: Lab, device: SharedDevice) -> None:
    """A new kubelet takes its Pods for unready at first, so the client goes around the Service."""
    scene, (red, green) = device.scene, RESIDENTS
    client = Client(*scene.reach.pod(scene.pods("gateway", GATEWAY_PODS)[0], names.GATEWAY_PORT))
    with device.held(red, "wake"):
        waiting = client.stream(model=red)
        device.await_state(client, red, "waking")
        lab.cluster.restart_component(f"{device.node}/kubelet")
        scene.until(device.kubelet_answers, within=120, what="the new kubelet")
    assert waiting.result(WAKE_SECONDS).whole, waiting
    swap(client, *(green, red) * 3)
    for name in RESIDENTS:
        scene.replica(name)
