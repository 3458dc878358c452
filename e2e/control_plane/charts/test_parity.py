"""A chart renders what the operator renders for the same component, object by object."""

from __future__ import annotations

import base64
from typing import Any, Final

import pytest
from noctaya_charts.generated import CHARTS
from noctaya_helm.helm import Helm, Object
from noctaya_helm.parity import NAMESPACE, SERVICE, Objects, by_operator, comparable, without_operator
from noctaya_operator.render.prewarm import FAILURE_POLICY

Spec = dict[str, Any]

BACKEND: Final[Object] = {
    "name": SERVICE,
    "selector": {
        "app.kubernetes.io/name": SERVICE,
        "app.kubernetes.io/managed-by": "noctaya",
        "serving.noctaya.io/llmservice": SERVICE,
    },
    "targetPort": "web",
    "port": 9000,
    "healthPath": "/ready",
}
TLS: Final[Spec] = {"serverSecretName": "server", "authenticationRef": {"name": "keda"}}
SAME: Final[dict[str, tuple[Spec, Object]]] = {
    "defaults": ({}, {}),
    "everything": (
        {
            "scaling": {
                "min": 1,
                "max": 4,
                "target": 3,
                "activationTimeout": "90s",
                "scaleDownStabilization": "45s",
                "drainTimeout": "1500ms",
            },
            "endpoint": {
                "maxQueue": 7,
                "coldStart": {
                    "mode": "reject",
                    "heartbeats": False,
                    "heartbeatInterval": "2500ms",
                    "progress": True,
                },
                "authentication": {
                    "secretRef": {"name": "keys", "key": "all"},
                    "limits": {"requestsPerMinute": 600, "concurrentRequests": 8},
                },
                "streamUsage": "never",
                "stallTimeout": "2m30s",
                "accessLog": "errors",
                "resources": {"requests": {"cpu": "250m"}, "limits": {"memory": "256Mi"}},
            },
            "imagePullSecrets": [{"name": "one"}, {"name": "two"}],
        },
        {
            "scaling": {"min": 1, "max": 4, "target": 3, "scaleDownStabilization": "45s"},
            "gateway": {
                "maxQueue": 7,
                "activationTimeout": "1m30s",
                "coldStartMode": "reject",
                "heartbeats": False,
                "heartbeatInterval": "2.5s",
                "progress": True,
                "streamUsage": "never",
                "stallTimeout": "2m30s",
                "accessLog": "errors",
                "drainTimeout": "1.5s",
                "resources": {"requests": {"cpu": "250m"}, "limits": {"memory": "256Mi"}},
            },
            "authentication": {
                "secretName": "keys",
                "secretKey": "all",
                "limits": {"requestsPerMinute": 600, "concurrentRequests": 8},
            },
            "imagePullSecrets": ["one", "two"],
        },
    ),
    "replicas by load": (
        {"scaling": {"max": 3, "metric": "load", "scaleUpStabilization": "1m"}},
        {"scaling": {"max": 3, "metric": "load", "scaleUpStabilization": "1m"}},
    ),
    "a long drain": ({"scaling": {"drainTimeout": "10m"}}, {"gateway": {"drainTimeout": "10m0s"}}),
    "no drain": ({"scaling": {"drainTimeout": "0s"}}, {"gateway": {"drainTimeout": "0s"}}),
    "mutual TLS": (
        {"scaling": {"externalScaler": {"tls": TLS}}},
        {"tls": {"serverSecret": "server", "authenticationRef": {"name": "keda"}}},
    ),
}
"""An LLMService's spec and the chart's values that ask for the same."""


def by_chart(helm: Helm, chart: str, values: Object) -> Objects:
    objects = helm.template(CHARTS / chart, values, release=SERVICE, namespace=NAMESPACE)
    for each in objects:
        if each["kind"] == "Secret":
            assert len(base64.b64decode(each["data"]["token"], validate=True)) == 43
    return comparable(objects)


def gateway(values: Object, replicas: int) -> Object:
    """Values of the gateway's chart. The operator writes durations as Go does, the chart as it is told."""
    defaults = {"activationTimeout": "5m0s", "drainTimeout": "2m0s", "replicas": replicas}
    return {**values, "backend": BACKEND, "gateway": {**defaults, **values.get("gateway", {})}}


def gateway_objects(spec: Spec, **defaults: Any) -> Objects:
    """What the operator renders for the same, without its own part."""
    objects = by_operator(spec, **defaults)
    del objects["Deployment", SERVICE]  # the backend: with a chart it is somebody else's
    key = ("Deployment", f"{SERVICE}-gateway")
    return objects | {key: without_operator(objects[key])}


@pytest.mark.parametrize("gateways", [1, 2, 5])
@pytest.mark.parametrize("name", SAME)
def test_the_gateway_chart_renders_what_the_operator_does(helm: Helm, name: str, gateways: int) -> None:
    spec, values = SAME[name]
    wanted = gateway_objects(spec, gateway_replicas=gateways)
    assert by_chart(helm, "gateway", gateway(values, gateways)) == wanted


@pytest.mark.parametrize("gateways", [1, 2])
def test_an_operations_port_is_as_the_operator_has_it(helm: Helm, gateways: int) -> None:
    wanted = gateway_objects({}, gateway_replicas=gateways, gateway_operations_port=8081)
    assert by_chart(helm, "gateway", gateway({"gateway": {"operationsPort": 8081}}, gateways)) == wanted


@pytest.mark.parametrize("name", SAME)
def test_the_aggregate_scaler_chart_renders_what_the_operator_does(helm: Helm, name: str) -> None:
    spec, values = SAME[name]
    given = {name: value for name, value in values.items() if name not in {"gateway", "authentication"}}
    queue = {"maxQueue": values["gateway"]["maxQueue"]} if "maxQueue" in values.get("gateway", {}) else {}
    given |= {"backend": {"name": SERVICE}, "gateways": {"count": 3, **queue}}
    wanted = by_operator(spec, gateway_replicas=3)
    mine = {
        ("Deployment", f"{SERVICE}-scaler"),
        ("Service", f"{SERVICE}-scaler"),
        ("Secret", f"{SERVICE}-demand-auth"),
        ("ScaledObject", SERVICE),
    }
    assert by_chart(helm, "aggregate-scaler", given) == {key: wanted[key] for key in mine}


@pytest.mark.parametrize("gateways", [1, 2])
@pytest.mark.parametrize("name", ["defaults", "mutual TLS"])
def test_traces_and_the_headers_for_their_collector_are_as_the_operator_has_them(
    helm: Helm, name: str, gateways: int
) -> None:
    spec, values = SAME[name]
    tracing = (
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318"),
        ("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment=test"),
    )
    wanted = gateway_objects(
        spec, gateway_replicas=gateways, tracing=tracing, traces_headers_secret="collector"
    )
    attributes = {
        "deployment.environment": "test",
        "k8s.namespace.name": NAMESPACE,
        "noctaya.llmservice": SERVICE,
    }
    traced = {
        "endpoint": "http://collector:4318",
        "headersSecret": "collector",
        "resourceAttributes": attributes,
    }
    assert by_chart(helm, "gateway", gateway({**values, "tracing": traced}, gateways)) == wanted


DIGEST: Final = "sha256:" + "5" * 64
PATTERNS: Final = {"include": ["*.safetensors", "*.json"], "exclude": ["original/*"]}
BUCKET: Final = {"uri": "s3://models/qwen", "region": "eu-central-1", "endpoint": "https://s3.example.com"}
ARTIFACT: Final = {
    "uri": f"oci://r.example.com:5000/models/qwen@{DIGEST}",
    "endpoint": "http://r.example.com:5000",
}
SOURCES: Final[dict[str, tuple[Spec, str]]] = {
    "hub": ({"uri": "hf://org/name@main"}, ""),
    "another hub": ({"uri": "modelscope://org/name", "endpoint": "https://mirror.example.com"}, ""),
    "gated hub": ({"uri": "hf://org/name", "files": PATTERNS}, "hub"),
    "bucket": (BUCKET, "s3"),
    "artifact": ({"uri": f"oci://r.example.com/qwen@{DIGEST}"}, ""),
    "private artifact": (ARTIFACT, "registry"),
}
"""A source of weights as both name it, and its Secret."""
UNREAD_BY_THE_AGENT: Final = {"VLLM_USE_MODELSCOPE"}
"""Environment of engines that the operator hands on."""


@pytest.mark.parametrize("name", SOURCES)
def test_the_prewarm_chart_s_job_has_the_pod_of_the_operator_s(helm: Helm, name: str) -> None:
    source, secret = SOURCES[name]
    cache = {"strategy": "SharedPVC", "size": "20Gi", "prewarm": True, "prewarmTimeout": "90m"}
    reference = {"secretRef": {"name": secret}} if secret else {}
    wanted = by_operator({"model": {"source": {**source, **reference}}, "cache": cache})
    operator_job = wanted["Job", f"{SERVICE}-prewarm"]
    values = {
        "source": {**source, "secretName": secret},
        "claim": {"name": f"{SERVICE}-cache", "path": path_of(operator_job)},
        "job": {"stagingSize": "20Gi", "deadline": "1h30m0s"},
    }
    ((key, job),) = by_chart(helm, "prewarm-agent", values).items()
    assert key[1].startswith(f"{SERVICE}-prewarm-")
    assert job["spec"]["backoffLimit"] == operator_job["spec"]["backoffLimit"]
    # No operator renews the chart's Job after evictions, so it always has the policy, which needs `Never`.
    evictions = {"rules": [rule for rule in FAILURE_POLICY["rules"] if rule["action"] == "Ignore"]}
    assert job["spec"]["podFailurePolicy"] == operator_job["spec"].get("podFailurePolicy", evictions)
    assert pod_of(job) == pod_of(operator_job) | {"restartPolicy": "Never"}
    for metadata in (found["spec"]["template"]["metadata"] for found in (job, operator_job)):
        assert metadata["labels"]["sidecar.istio.io/inject"] == "false"
        assert metadata["annotations"]["linkerd.io/inject"] == "disabled"


def path_of(job: Object) -> str:
    """Where on the claim the weights go: an argument of the operator's Job."""
    words = [word for each in job["spec"]["template"]["spec"]["containers"] for word in each["args"]]
    return str(words[words.index("--target") + 1]).removeprefix("/cache/")


def pod_of(job: Object) -> Object:
    pod: Object = dict(job["spec"]["template"]["spec"])
    for container in pod["containers"]:
        # Only the operator knows the engine, and so which further files it needs.
        container["args"] = [word for word in container["args"] if not word.startswith("--keep")]
        env = [each for each in container.pop("env", []) if each["name"] not in UNREAD_BY_THE_AGENT]
        if env:
            container["env"] = env
    return pod


def test_the_prewarm_chart_makes_another_job_for_other_values_whose_pods_are_nobody_s_service(
    helm: Helm,
) -> None:
    values: Object = {"source": {"uri": "hf://org/name"}, "claim": {"name": "models"}}
    same, again = (by_chart(helm, "prewarm-agent", values) for _ in range(2))
    assert same == again
    assert by_chart(helm, "prewarm-agent", values | {"commonLabels": {"stage": "test"}}).keys() != same.keys()
    (job,) = same.values()
    assert job["spec"]["template"]["metadata"]["labels"] == {
        "sidecar.istio.io/inject": "false",
        "app.kubernetes.io/name": f"{SERVICE}-prewarm",
        "app.kubernetes.io/managed-by": "noctaya",
    }
