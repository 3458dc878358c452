"""The scrape job that the Prometheus Operator makes of a ServiceMonitor, but through a proxy.

A test that scraped with labels of its own would not notice wrong ones in `examples/observability`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

META: Final = "__meta_kubernetes_"
Job = dict[str, Any]


def job(monitor: Mapping[str, Any], *, kubeconfig: Path, proxy: str) -> Job:
    """The scrape job of a ServiceMonitor with one endpoint, for every namespace."""
    spec = monitor["spec"]
    (endpoint,) = spec["endpoints"]
    assert spec["namespaceSelector"] == {"any": True}
    return {
        "job_name": monitor["metadata"]["name"],
        "metrics_path": endpoint["path"],
        "honor_labels": endpoint.get("honorLabels", False),
        "proxy_url": proxy,
        "kubernetes_sd_configs": [{"role": "endpoints", "kubeconfig_file": str(kubeconfig)}],
        "relabel_configs": [
            *_selected(spec["selector"]),
            _keep("endpoint_port_name", endpoint["port"]),
            _label("namespace", "namespace"),
            _label("service", "service_name"),
            _label("job", "service_name"),
            _label("pod", "endpoint_address_target_name"),
            *_relabelings(endpoint, "relabelings"),
        ],
        "metric_relabel_configs": _relabelings(endpoint, "metricRelabelings"),
    }


def _relabelings(endpoint: Mapping[str, Any], field: str) -> list[Job]:
    return [{_snake(name): value for name, value in each.items()} for each in endpoint.get(field, [])]


def _selected(selector: Mapping[str, Any]) -> Iterable[Job]:
    for name, value in selector.get("matchLabels", {}).items():
        yield _keep(f"service_label_{_plain(name)}", re.escape(value))
    for each in selector.get("matchExpressions", []):
        action = {"Exists": "keep", "DoesNotExist": "drop"}[each["operator"]]
        yield _keep(f"service_labelpresent_{_plain(each['key'])}", "true") | {"action": action}


def _keep(name: str, regex: str) -> Job:
    return {"source_labels": [f"{META}{name}"], "regex": regex, "action": "keep"}


def _label(target: str, name: str) -> Job:
    return {"source_labels": [f"{META}{name}"], "target_label": target}


def _plain(label: str) -> str:
    """A label of Kubernetes as a part of a label of Prometheus."""
    return re.sub(r"[^a-zA-Z0-9_]", "_", label)


def _snake(name: str) -> str:
    return re.sub(r"[A-Z]", lambda found: f"_{found[0].lower()}", name)
