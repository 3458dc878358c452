"""Each query of the dashboards has data about a service that lived a little, and the right data if known."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime

import httpx
import pytest
from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_apiserver.world import runtime
from noctaya_kit import until
from noctaya_monitoring.clients import clients
from noctaya_monitoring.prometheus import Prometheus
from noctaya_monitoring.queries import dashboard, filled, query
from noctaya_service.usage.ledger import totals
from noctaya_wake import MODELS, Fleet
from noctaya_wake.fleet import DRAINS, HEALTH, IMAGE

from .faults import WITHIN, cold_start, last_success, secret

KEY = "sk-of-the-tests"
CHAT = f"llmservice=chat,namespace={MODELS}"
ROOM = "noctaya_gateway_room"
"""Only a service that is awake has this metric, so `lived` checks its query."""


def queries() -> Iterator[tuple[str, str]]:
    """Title of the panel and expression. Without standby's: the fleet's node runs no supervisor."""
    for name in ("overview", "service"):
        for each in dashboard(name)["panels"]:
            for target in each["targets"]:
                yield each["title"], filled(target["expr"], step="1s")


def panel(name: str, title: str) -> str:
    return filled(query(name, title), step="1s")


@pytest.fixture(scope="module")
def lived(fleet: Fleet, prometheus: Prometheus) -> None:
    """Two cold starts of `chat`, with all that can happen to a client."""
    secret(fleet, "keys", keys=f"{KEY} name=batch\n")
    gpu = {"vendor": "nvidia", "accelerator": {"resourceName": "nvidia.com/gpu"}}
    fleet.plane.client().apply(
        runtime("gpu", image=IMAGE, health={"readiness": HEALTH}, lifecycle=DRAINS, **gpu)
    )
    keys = {"authentication": {"secretRef": {"name": "keys", "key": "keys"}}}
    fleet.create("chat", runtime={"name": "gpu"}, endpoint=keys, scaling={"concurrency": 8})
    (url,) = fleet.gateways("chat")
    held = 'noctaya_operator_accelerator_seconds_total{llmservice="chat"}'
    until(lambda: prometheus.values(held), within=WITHIN, what="a scrape before the first start")

    def count(metric: str) -> float:
        return prometheus.value(f'sum(noctaya_gateway_{metric}{{llmservice="chat"}})')

    cold = httpx.get(f"{url}/favicon.ico", headers={"x-api-key": KEY}, trust_env=False, timeout=WITHIN)
    assert cold.status_code == 503
    with clients(url, 3, key=KEY), clients(url, 1, pause=0.5, timeout=0.2, key=KEY):
        (engine,) = until(lambda: fleet.engines("chat"), within=WITHIN, what="an engine")

        def control(**behaviour: int | bool) -> None:
            where = f"http://{engine.address(8000)}/control"
            httpx.post(where, json=behaviour, trust_env=False, timeout=WITHIN).raise_for_status()

        until(lambda: last_success(fleet, "chat"), within=WITHIN, what="the record of the first start")
        (room,) = (expression for _, expression in queries() if ROOM in expression)
        until(lambda: prometheus.value(room) == 8, within=WITHIN, what="the room of the ready replica")
        control(cutAfter=2)
        until(lambda: count("upstream_errors_total"), within=WITHIN, what="a cut answer")
        control(cutAfter=0, healthy=False)
        until(lambda: count("control_reconnects_total"), within=WITHIN, what="a failed probe")
        control(healthy=True)
    cold_start(fleet, "chat", key=KEY)


@pytest.mark.usefixtures("lived", "faults")
def test_every_query_answers_with_data(prometheus: Prometheus) -> None:
    """Downloads are those of the service whose download stands still, and `faults` also uses a fallback."""
    missing = [each for each in queries() if ROOM not in each[1]]

    def empty() -> list[tuple[str, str]]:
        missing[:] = [
            (title, expression)
            for title, expression in missing
            if not any(map(math.isfinite, prometheus.values(expression).values()))
        ]
        return missing

    until(lambda: not empty(), within=WITHIN, every=1.0, what="data for each query", seen=empty)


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
