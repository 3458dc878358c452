"""The aggregate scaler dies: clients notice nothing, KEDA never takes "unknown" for zero."""

from __future__ import annotations

import pytest
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

pytestmark = [pytest.mark.long, pytest.mark.fault, pytest.mark.release]

HELD = 20
RUNNING = 10
"""Each gateway nearly always gets two streams, which need both replicas while the other gateway stalls.

The scaler's own tests show that it never reports the demand of only some gateways.
"""


def test_a_scaler_that_dies_during_a_hold_loses_no_demand_and_many_requests_share_one_activation(
    scene: Scene,
) -> None:
    client = scene.deploy(runtime=scene.runtime(STUB_STARTUP_DELAY="25s"), scaling={"target": 100})
    streams = [client.stream(tokens=5) for _ in range(HELD)]
    for stream in streams:
        stream.await_heartbeats()
    scaler = scene.scaler()
    scene.delete_pod(scaler, grace=0)
    scene.await_another("scaler", scaler)
    ended = [stream.result(WAKE_SECONDS) for stream in streams]
    assert [seen for seen in ended if not seen.whole] == []
    assert len(scene.pods("backend")) == 1
    activations = sum(scene.gateway_sample(pod, "activations_total") for pod in scene.ready_pods("gateway"))
    assert activations <= scene.gateways


def test_s1_a_scaler_that_goes_under_load_never_scales_a_busy_service_down(scene: Scene) -> None:
    client = scene.deploy(
        runtime=scene.runtime(**SLOW),
        scaling={"max": 2, "target": 1, "scaleDownStabilization": "0s", "drainTimeout": "20s"},
    )
    streams = [client.stream(tokens=LONG) for _ in range(RUNNING)]
    scene.until(
        lambda: len(scene.ready_pods("backend")) == 2, within=WAKE_SECONDS, what="two replicas are ready"
    )
    for grace in (0, None):  # killed, then stopped in order
        scaler = scene.scaler()
        scene.delete_pod(scaler, grace=grace)
        scene.during(lambda: scene.replicas() == 2, seconds=20, what="two replicas while the streams run")
        scene.await_another("scaler", scaler)
    assert all(stream.running for stream in streams)
    scene.hurry(*scene.running_pods("backend"))
    ended = [stream.result(120) for stream in streams]
    assert all(seen.whole and seen.tokens == LONG for seen in ended), ended
    scene.await_zero()
