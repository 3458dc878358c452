"""The short life of one service, after which the dashboards have something to show."""

import math

import httpx
from noctaya_apiserver.world import runtime
from noctaya_kit import until
from noctaya_wake import Fleet
from noctaya_wake.fleet import DRAINS, HEALTH, IMAGE

from .clients import clients
from .faults import WITHIN, cold_start, last_success, secret
from .prometheus import Prometheus
from .queries import queries

KEY = "sk-of-the-tests"
ROOM = "noctaya_gateway_room"
"""Only a service that is awake has this metric, so `live` checks its query."""


def live(fleet: Fleet, prometheus: Prometheus) -> None:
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
        (room,) = (expression for _, expression in queries("overview", "service") if ROOM in expression)
        until(lambda: prometheus.value(room) == 8, within=WITHIN, what="the room of the ready replica")
        control(cutAfter=2)
        until(lambda: count("upstream_errors_total"), within=WITHIN, what="a cut answer")
        control(cutAfter=0, healthy=False)
        until(lambda: count("control_reconnects_total"), within=WITHIN, what="a failed probe")
        control(healthy=True)
    cold_start(fleet, "chat", key=KEY)


def await_data(prometheus: Prometheus, *dashboards: str) -> None:
    """Wait until each query of these dashboards has answered with a number."""
    missing = [each for each in queries(*dashboards) if ROOM not in each[1]]

    def empty() -> list[tuple[str, str]]:
        missing[:] = [
            (title, expression)
            for title, expression in missing
            if not any(map(math.isfinite, prometheus.values(expression).values()))
        ]
        return missing

    until(lambda: not empty(), within=WITHIN, every=1.0, what="data for each query", seen=empty)
