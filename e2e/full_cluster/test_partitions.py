"""Scalers that gateways or KEDA do not reach."""

from __future__ import annotations

import pytest
from noctaya_kit import during
from noctaya_scenarios import faults
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scene import Scene
from noctaya_scenarios.traffic import Traffic

PARTED_SECONDS = 30
"""Gateways that the scaler has not heard for 10 s count as gone."""


@pytest.mark.long
@pytest.mark.fault
@pytest.mark.release
def test_s1_a_busy_service_outlives_a_scaler_that_nobody_reaches(lab: Lab, scene: Scene) -> None:
    keda = [pod["status"]["podIP"] for pod in lab.api.items(faults.KEDA_PODS)]
    changes = {"scaleDownStabilization": "60s"}  # for so long gateways may be unheard
    names = ("unheard", "unasked")
    clients = [scene.deploy(name, scaling=changes) for name in names]
    assert [client.ask().status for client in clients] == [200, 200]
    gateways = [pod["status"]["podIP"] for pod in scene.pods("gateway", "unheard")]
    (unheard,), (unasked,) = (scene.ready_pods("scaler", name) for name in names)
    with Traffic(clients[0], clients=1) as first, Traffic(clients[1], clients=1) as second:
        with faults.parted(scene.reach, unheard, gateways), faults.parted(scene.reach, unasked, keda):
            during(
                lambda: [scene.replicas(name) for name in names] == [1, 1],
                seconds=PARTED_SECONDS,
                what="both busy services stay up",
            )
        scene.until(
            lambda: all(scene.demand(name) > 0 and scene.streams(name) == 1 for name in names),
            within=150,
            what="gateways and KEDA reach the scalers again",
        )
        assert [scene.replicas(name) for name in names] == [1, 1]
        for traffic in (first, second):
            traffic.stop_and_check(at_least=50)
