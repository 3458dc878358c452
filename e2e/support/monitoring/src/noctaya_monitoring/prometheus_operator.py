"""Runs the real Prometheus Operator for the configuration that it makes of monitors and rules."""

import base64
import gzip
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

import yaml
from noctaya_apiserver.control_plane import ControlPlane
from noctaya_kit import Child, Object, load_objects, until
from noctaya_parts import ensure, go_source
from noctaya_parts.prometheus_operator import MODULE, VERSION

KINDS: Final = ("prometheuses", "prometheusrules", "servicemonitors", "podmonitors", "probes")
PROMETHEUS_VERSION: Final = "v2.34.0"
"""That of conda-forge's build. The operator leaves out the settings that a version lacks."""
WITHIN: Final = 240.0


class Configuration(NamedTuple):
    jobs: list[Object]
    rules: Object


@contextmanager
def prometheus_operator(plane: ControlPlane, folder: Path) -> Iterator[None]:
    """Install the operator's CRDs, and run it."""
    crds = go_source(MODULE, VERSION) / "example" / "prometheus-operator-crd"
    plane.client().install(load_objects(*(crds / f"monitoring.coreos.com_{kind}.yaml" for kind in KINDS)))
    child = Child(
        "prometheus-operator",
        [ensure("prometheus-operator")["prometheus-operator"], "--web.listen-address=127.0.0.1:0"],
        log=folder / "prometheus-operator.log",
        env={"KUBECONFIG": str(plane.kubeconfig())},
    )
    try:
        yield
    finally:
        child.kill()


def configure(plane: ControlPlane, namespace: str, objects: Sequence[Object], *, proxy: str) -> Configuration:
    """Create monitors, a PrometheusRule and a Prometheus in a new namespace. Return what the operator writes.

    The jobs are changed only to run outside a Pod, and to scrape as often as the test's Prometheus says.
    """
    api = plane.client()
    api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    prometheus: Object = {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "Prometheus",
        "metadata": {"name": "main"},
        "spec": {
            "version": PROMETHEUS_VERSION,
            "replicas": 0,
            "serviceMonitorSelector": {},
            "ruleSelector": {},
        },
    }
    for each in (*objects, prometheus):
        api.apply(each | {"metadata": each["metadata"] | {"namespace": namespace}}, fieldValidation="Strict")
    monitors = sum(each["kind"] == "ServiceMonitor" for each in objects)

    def written() -> Configuration | None:
        secret = api.find(f"/api/v1/namespaces/{namespace}/secrets/prometheus-main")
        files = api.find(f"/api/v1/namespaces/{namespace}/configmaps/prometheus-main-rulefiles-0")
        if not secret or not files or not files.get("data"):
            return None
        text = gzip.decompress(base64.b64decode(secret["data"]["prometheus.yaml.gz"])).decode()
        # In a Pod, the operator's sidecar fills in this variable.
        jobs = yaml.safe_load(text.replace("$(SHARD)", "0"))["scrape_configs"]
        (rules,) = files["data"].values()
        return Configuration(jobs, yaml.safe_load(rules)) if len(jobs) == monitors else None

    found = until(written, within=WITHIN, every=0.5, what="the rules, and a job for each monitor")
    for job in found.jobs:
        job.pop("scrape_interval", None)
        job["proxy_url"] = proxy
        for discovery in job["kubernetes_sd_configs"]:
            discovery["kubeconfig_file"] = str(plane.kubeconfig())
    return found
