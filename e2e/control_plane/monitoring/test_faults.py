"""Each alert fires on its fault in the running system, and says whose it is."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from noctaya_kit import NotYet, until
from noctaya_monitoring.faults import WITHIN, slow_start
from noctaya_monitoring.prometheus import Prometheus
from noctaya_wake import PAIRS, Fleet

FIRED = {
    "NoctayaQueueFull": "llmservice=full,namespace=models",
    "NoctayaScalerNotConnected": "llmservice=sealed,namespace=models",
    "NoctayaDemandUnheard": "llmservice=sealed,namespace=models",
    "NoctayaActivationTimeouts": "llmservice=sealed,namespace=models",
    "NoctayaCertificateExpires": "llmservice=sealed,namespace=models",
    "NoctayaActivationSlow": "llmservice=late,namespace=models",
    "NoctayaActivationSlowerThanUsual": "llmservice=late,namespace=models,phase=load",
    "NoctayaDemandUndelivered": "llmservice=pair,namespace=pairs",
    "NoctayaPrewarmStalled": "llmservice=heavy,namespace=models",
    "NoctayaGatewayDocuments": "namespace=models",
    "NoctayaServiceDegraded": "",
    "NoctayaUpdateFailed": "llmservice=edited,namespace=models",
    "NoctayaReconcileErrors": "controller=llmservice",
}
PASSING: dict[str, Callable[[Fleet], None]] = {
    "NoctayaActivationSlow": lambda fleet: slow_start(fleet, "15s"),
    "NoctayaActivationSlowerThanUsual": lambda fleet: slow_start(fleet, "90s"),
    "NoctayaReconcileErrors": lambda fleet: fleet.create("refused-too", PAIRS),
}
"""How to cause a fault once more that Prometheus can see only for a while. A busy machine can make it miss
the scrapes of that time, or make a usual start slow."""


@pytest.mark.usefixtures("faults")
@pytest.mark.parametrize("alert", FIRED)
def test_an_alert_fires_on_its_fault(prometheus: Prometheus, fleet: Fleet, alert: str) -> None:
    def await_alert(within: float) -> None:
        until(
            lambda: FIRED[alert] in prometheus.fired(alert),
            within=within,
            every=0.5,
            what=alert,
            seen=lambda: [rule for rule in prometheus.rules() if rule["name"] == alert],
        )

    if alert in PASSING:
        try:
            await_alert(30)
        except NotYet:
            PASSING[alert](fleet)
    await_alert(WITHIN)


@pytest.mark.usefixtures("faults")
def test_a_rollback_causes_no_second_alert(prometheus: Prometheus, fleet: Fleet) -> None:
    def about_it() -> list[str]:
        return [
            alert for alert in FIRED if any("llmservice=edited" in each for each in prometheus.firing(alert))
        ]

    until(lambda: about_it() == ["NoctayaUpdateFailed"], within=WITHIN, what="one alert", seen=about_it)
    status = fleet.world().status("edited")
    assert status["update"]["state"] == "RolledBack"
    assert status["phase"] != "Degraded", "NoctayaServiceDegraded counts the services in that phase"


@pytest.mark.usefixtures("faults")
def test_alerts_are_silent_about_a_service_whose_fault_is_over(prometheus: Prometheus) -> None:
    """KEDA listens to it, its queue has room, and its last cold start is a while ago."""

    def about_it() -> list[str]:
        return [
            alert for alert in FIRED if any("llmservice=late" in each for each in prometheus.firing(alert))
        ]

    until(lambda: not about_it(), within=WITHIN, every=0.5, what="silence about late", seen=about_it)
