"""A name that looks like a number or a boolean reaches Kubernetes as text."""

from __future__ import annotations

import json
import re

import pytest
from noctaya_charts.generated import CHARTS
from noctaya_helm.helm import Helm
from noctaya_service.text.yaml_documents import read_documents

ORDINARY = "ordinary"
ON = {"enabled": True}
TRACED = {"tracing": {"endpoint": "http://collector:4318", "headersSecret": ORDINARY}}
SCALED = {
    "demandAuth": {"existingSecret": ORDINARY},
    "tls": {"serverSecret": ORDINARY, "authenticationRef": {"name": ORDINARY}},
    "networkPolicy": ON | {"kedaNamespace": ORDINARY},
}
VALUES = {
    "operator": {
        **TRACED,
        "crds": {"install": False},
        "nameOverride": ORDINARY,
        "namespaces": [ORDINARY],
        "serviceAccount": {"name": ORDINARY},
        "operator": {"priorityClassName": ORDINARY},
        "metrics": {"serviceMonitor": ON},
        "networkPolicy": ON,
    },
    "gateway": {
        **TRACED,
        **SCALED,
        "gateway": {"replicas": 2},
        "backend": {"name": ORDINARY, "selector": {"app": ORDINARY}, "apiKeySecret": ORDINARY},
        "authentication": {"secretName": ORDINARY, "secretKey": ORDINARY},
        "serviceMonitor": ON,
    },
    "aggregate-scaler": {**TRACED, **SCALED, "backend": {"name": ORDINARY}},
    "prewarm-agent": {
        "source": {"uri": "hf://org/model", "secretName": ORDINARY},
        "claim": {"name": ORDINARY},
        "job": {"schedulerName": ORDINARY},
        "imagePullSecrets": [ORDINARY],
    },
}


def rendered(helm: Helm, chart: str, name: str) -> str:
    """Give everything this name, and return the JSON that Kubernetes reads, without the Job's hash."""
    values = json.loads(json.dumps(VALUES[chart]).replace(ORDINARY, name))
    text = helm.run("template", name, CHARTS / chart, "--namespace", name, values=values)
    objects = [each.value for each in read_documents(text)]
    return re.sub(r"-prewarm-[0-9a-f]{8}", "-prewarm", json.dumps(objects, indent=1))


@pytest.mark.parametrize("chart", VALUES)
def test_every_name_stays_text(helm: Helm, chart: str) -> None:
    ordinary = rendered(helm, chart, ORDINARY)
    for name in ("123", "1e3", "y", "no", "null"):
        assert rendered(helm, chart, name) == ordinary.replace(ORDINARY, name)


@pytest.mark.parametrize(("given", "meant"), [(8000, 8000), ("8000", 8000), ("on", "on")])
def test_a_target_port_is_a_number_or_a_name(helm: Helm, given: int | str, meant: int | str) -> None:
    backend = {"name": "vllm", "selector": {"app": "vllm"}, "targetPort": given}
    objects = helm.template(CHARTS / "gateway", {"backend": backend})
    services = [each for each in objects if each["metadata"]["name"].endswith(("-backend", "-pods"))]
    assert [each["spec"]["ports"][0]["targetPort"] for each in services] == [meant, meant]
