"""Runs after all others here: the operators are stopped."""

from __future__ import annotations

from typing import Any

from noctaya_kit import until
from noctaya_monitoring.faults import WITHIN
from noctaya_monitoring.prometheus import Prometheus
from noctaya_wake import Fleet

from .test_faults import FIRED

LAST = "NoctayaOperatorNotReconciling"


def test_the_last_alert_fires_when_the_operators_are_gone(
    prometheus: Prometheus, fleet: Fleet, rules: dict[str, Any]
) -> None:
    alerts = {rule["alert"] for group in rules["groups"] for rule in group["rules"]}
    # The fleet's node runs no supervisor and no engine that goes bad, so promtool's tests cover those two.
    assert alerts == {*FIRED, LAST, "NoctayaStandbyFails", "NoctayaEngineReplaced"}
    until(lambda: not prometheus.firing(LAST), within=WITHIN, what=f"silence of {LAST}")
    for operator in fleet.operators.values():
        assert operator.stop(grace=WITHIN) == 0
    until(lambda: prometheus.firing(LAST), within=WITHIN, every=0.5, what=LAST)
