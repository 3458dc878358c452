"""Scrape jobs for a fleet, made from the shipped ServiceMonitors as the Prometheus Operator makes them."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

from noctaya_kit import Object, load_objects
from noctaya_wake import Fleet
from pydantic.alias_generators import to_snake


def publish_operators(fleet: Fleet) -> Callable[[str, int], str | None]:
    """Create the operators' Service. Returns a function that maps a scrape target to its loopback address."""
    service, endpoints = load_objects(Path(__file__).with_name("operators.yaml"))
    fleet.plane.client().create(service)
    fleet.plane.client().request("POST", "/api/v1/namespaces/noctaya-system/endpoints", endpoints)
    pairs = zip(endpoints["subsets"][0]["addresses"], fleet.operators.values(), strict=True)
    operators = {address["ip"]: operator.metrics_address for address, operator in pairs}
    return lambda host, port: operators.get(host) or fleet.node.resolve(host, port)


def job(monitor: Object, *, kubeconfig: Path, proxy: str = "") -> Object:
    assert monitor["spec"]["namespaceSelector"] == {"any": True}
    (endpoint,) = monitor["spec"]["endpoints"]
    (base,) = load_objects(Path(__file__).with_name("job.yaml"), **endpoint)
    base["relabel_configs"] += [*_filters(monitor["spec"]["selector"]), *_rules(endpoint, "relabelings")]
    return base | {
        "job_name": monitor["metadata"]["name"],
        "honor_labels": endpoint.get("honorLabels", False),
        **({"proxy_url": proxy} if proxy else {}),
        "kubernetes_sd_configs": [{"role": "endpoints", "kubeconfig_file": str(kubeconfig)}],
        "metric_relabel_configs": _rules(endpoint, "metricRelabelings"),
    }


def _rules(endpoint: Object, field: str) -> list[Object]:
    return [{to_snake(name): value for name, value in rule.items()} for rule in endpoint.get(field, [])]


def _filters(selector: Object) -> Iterator[Object]:
    def rule(action: str, label: str, value: str) -> Object:
        source = "__meta_kubernetes_service_" + re.sub(r"\W", "_", label)
        return {"action": action, "source_labels": [source], "regex": re.escape(value)}

    for name, value in selector.get("matchLabels", {}).items():
        yield rule("keep", f"label_{name}", value)
    for expression in selector.get("matchExpressions", []):
        action = {"Exists": "keep", "DoesNotExist": "drop"}[expression["operator"]]
        yield rule(action, f"labelpresent_{expression['key']}", "true")
