"""Each query of the dashboards has data about a service that lived a little, and the right data if known."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime

import httpx
import pytest
from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_kit import until
from noctaya_monitoring.faults import WITHIN
from noctaya_monitoring.life import KEY, await_data, live
from noctaya_monitoring.prometheus import Prometheus
from noctaya_monitoring.queries import filled, query
from noctaya_service.usage.ledger import totals
from noctaya_wake import MODELS, Fleet

CHAT = f"llmservice=chat,namespace={MODELS}"


def panel(name: str, title: str) -> str:
    return filled(query(name, title), step="1s")


@pytest.fixture(scope="module")
def lived(fleet: Fleet, prometheus: Prometheus) -> None:
    live(fleet, prometheus)


@pytest.mark.usefixtures("lived", "faults")
def test_every_query_answers_with_data(prometheus: Prometheus) -> None:
    """Downloads are those of the service whose download stands still, and `faults` also uses a fallback."""
    await_data(prometheus, "overview", "service")


@pytest.mark.usefixtures("lived")
def test_cold_starts_are_counted_from_the_first_on(prometheus: Prometheus) -> None:
    count = panel("overview", "Cold starts an hour")
    until(
        lambda: prometheus.values(count).get(f"{CHAT},outcome=Succeeded") == 2,
        within=WITHIN,
        what="two cold starts",
    )
    times = panel("service", "Time of cold starts")
    until(lambda: prometheus.values(times).get("le=+Inf") == 2, within=WITHIN, what="the times of both")


@pytest.mark.usefixtures("lived")
def test_tokens_are_those_that_the_gateway_counted(prometheus: Prometheus, fleet: Fleet) -> None:
    (url,) = fleet.gateways("chat")
    page = httpx.get(f"{url}/noctaya/usage", headers={"x-api-key": KEY}, trust_env=False, timeout=WITHIN)
    (service,) = parse_gateway_usage(page.raise_for_status().content).services
    used = service.keys["batch"]
    counted = {"Input tokens": used.input_tokens, "Output tokens": used.output_tokens}
    counted["Answers without usage"] = used.answers_without_usage
    assert all(counted.values())

    def shown() -> dict[str, float]:
        return {title: prometheus.value(panel("service", title)) for title in counted}

    until(lambda: shown() == pytest.approx(counted, rel=0.2), within=WITHIN, what=f"{counted}", seen=shown)


@pytest.mark.usefixtures("lived")
def test_accelerator_hours_are_those_of_the_status(prometheus: Prometheus, fleet: Fleet) -> None:
    def seconds() -> tuple[list[float], list[float]]:
        """Held and saved, on the dashboard and in the status."""
        usage = UsageStatus.model_validate(fleet.world().status("chat")["usage"])
        counted = totals(usage, datetime.now(UTC)).accelerator_seconds
        hours = [
            prometheus.value(panel("service", f"Accelerator hours {kind}")) for kind in ("held", "saved")
        ]
        return [3600 * each for each in hours], [counted.held, counted.saved]

    def agree() -> bool:
        shown, counted = seconds()
        return all(shown) and shown == pytest.approx(counted, rel=0.2, abs=5)

    until(agree, within=WITHIN, what="the hours of the status", seen=seconds)
    # Prometheus would take a fall for a restart, and count the service's whole life again.
    assert not prometheus.values("resets(noctaya_operator_accelerator_seconds_total[1h]) > 0")


@pytest.mark.usefixtures("lived")
def test_services_by_phase_are_those_of_the_cluster(prometheus: Prometheus, fleet: Fleet) -> None:
    api = fleet.plane.client()

    def counted() -> bool:
        services = api.items("/apis/serving.noctaya.io/v1alpha1/llmservices")
        phases = Counter(service.get("status", {}).get("phase") for service in services)
        shown = prometheus.values(panel("overview", "Services by phase"))
        return all(shown.get(f"phase={phase}") == count for phase, count in phases.items())

    until(counted, within=WITHIN, what="phases as the API server has them")


@pytest.mark.usefixtures("lived")
def test_a_long_wait_leads_to_its_activation(prometheus: Prometheus) -> None:
    """Exemplars reach Prometheus, which reads OpenMetrics where it is offered."""
    query = 'noctaya_gateway_activation_wait_seconds_bucket{llmservice="chat"}'
    answer = prometheus.get("query_exemplars", query=query, start=prometheus.started_at)
    found = [exemplar["labels"] for series in answer for exemplar in series["exemplars"]]
    assert found
    assert all(len(each["activation_id"]) == 32 for each in found)
