"""Objects of a cluster that is well; tests break what they are about."""

import json
from typing import Any

from noctaya_api import names

Object = dict[str, Any]

ALL_SERVICES = "/apis/serving.noctaya.io/v1alpha1/llmservices"
OWN_SERVICES = "/apis/serving.noctaya.io/v1alpha1/namespaces/models/llmservices"
DEPLOYMENTS = "/apis/apps/v1/deployments"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
EVENTS = "/apis/events.k8s.io/v1/namespaces/models/events"
OPERATOR_LABELS = {
    "app.kubernetes.io/component": "controller-manager",
    "app.kubernetes.io/name": "noctaya",
}


def condition(kind: str, status: str, reason: str, message: str = "") -> Object:
    return {
        "type": kind,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": "2026-11-30T09:58:00Z",
    }


def llm_service(name: str = "chat", *, conditions: list[Object] | None = None, **status: Any) -> Object:
    if conditions is None:
        conditions = [
            condition("Ready", "True", "ScaledToZero"),
            condition("Degraded", "False", "Inactive"),
            condition("AutoscalingReady", "True", "ScaledObjectApplied"),
        ]
    return {
        "metadata": {
            "namespace": "models",
            "name": name,
            "uid": f"uid-{name}",
            "generation": 2,
            "resourceVersion": "7",
        },
        "spec": {"model": {"source": {"uri": "hf://org/model"}}, "scaling": {"max": 3}},
        "status": {
            "phase": "ScaledToZero",
            "observedGeneration": 2,
            "resolvedRuntime": "vllm",
            "conditions": conditions,
            **status,
        },
    }


ACTIVATION = {
    "outcome": "Succeeded",
    "pod": "chat-1",
    "requested": "2026-11-30T09:50:00.000Z",
    "replicasWritten": "2026-11-30T09:50:00.500Z",
    "scheduled": "2026-11-30T09:50:01Z",
    "imagesPulled": "2026-11-30T09:50:02Z",
    "started": "2026-11-30T09:50:03Z",
    "ready": "2026-11-30T09:50:20Z",
}


def gateway_pod(service: str = "chat", *, number: int = 1, ready: bool = True) -> Object:
    return {
        "metadata": {
            "namespace": "models",
            "name": f"{service}-gateway-{number}",
            "labels": {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_GATEWAY: service},
        },
        "spec": {
            "containers": [{"name": "gateway", "image": "noctaya.invalid/noctaya/noctaya-gateway:0.13.0"}]
        },
        "status": {"conditions": [{"type": "Ready", "status": str(ready)}]},
    }


def metrics_path(pod: Object, port: int = names.GATEWAY_PORT) -> str:
    meta = pod["metadata"]
    return f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}:{port}/proxy/metrics"


def metrics(*, demand: int = 0, held: int = 0, streams: int = 1, undelivered: float = 0) -> str:
    return (
        "# TYPE noctaya_gateway_demand gauge\n"
        f"noctaya_gateway_demand {demand}.0\nnoctaya_gateway_held {held}\nnoctaya_gateway_pending {held}\n"
        f"noctaya_gateway_scaler_streams {streams}\n"
        f"noctaya_gateway_undelivered_demand_seconds {undelivered}\n"
        'noctaya_gateway_requests_total{code="200"} 3\n'
    )


def deployment(
    namespace: str, name: str, labels: Object, *, image: str, ready: int = 1, **container: Any
) -> Object:
    return {
        "metadata": {"namespace": namespace, "name": name, "labels": labels},
        "spec": {
            "replicas": 1,
            "template": {
                "spec": {"serviceAccountName": "noctaya", "containers": [{"image": image, **container}]}
            },
        },
        "status": {"readyReplicas": ready},
    }


def operator(**changes: Any) -> Object:
    image = changes.pop("image", "noctaya.invalid/noctaya/noctaya:0.13.0")
    args = changes.pop("args", ["--leader-elect=true"])
    return deployment("noctaya-system", "noctaya", OPERATOR_LABELS, image=image, args=args, **changes)


def keda(**changes: Any) -> Object:
    labels = {"app.kubernetes.io/name": "keda-operator"}
    changes = {"image": "ghcr.io/kedacore/keda:2.20.2", **changes}
    return deployment("keda", "keda-operator", labels, **changes)


def lease(*, holder: str = "operator-1_x", renewed: str = "2026-11-30T09:59:55.000000Z") -> Object:
    return {
        "metadata": {"name": names.LEADER_LEASE, "namespace": "noctaya-system"},
        "spec": {"holderIdentity": holder, "renewTime": renewed},
    }


def established(kind: str = "Established") -> Object:
    return {"status": {"conditions": [{"type": kind, "status": "True"}]}}


GATEWAYS = "/apis/serving.noctaya.io/v1alpha1/namespaces/models/llmgateways"
ALL_GATEWAYS = "/apis/serving.noctaya.io/v1alpha1/llmgateways"


def llm_gateway(name: str = "all-models", *, ready: bool = True, **status: Any) -> Object:
    reason = "Available" if ready else "Starting"
    return {
        "metadata": {"namespace": "models", "name": name, "generation": 1},
        "spec": {"replicas": 1},
        "status": {
            "endpointURL": f"http://{name}.models.svc/v1",
            "services": 2,
            "replicas": 1,
            "readyReplicas": int(ready),
            "conditions": [condition("Ready", str(ready), reason)],
            **status,
        },
    }


def shared_pod(gateway: str = "all-models", *, number: int = 1, label: str = names.LABEL_GATEWAY) -> Object:
    """A Pod of an LLMGateway, or with the other label of its scaler."""
    pod = gateway_pod()
    pod["metadata"]["name"] = f"{gateway}-{label.rpartition('/')[2]}-{number}"
    pod["metadata"]["labels"] = {
        names.LABEL_MANAGED_BY: names.MANAGED_BY,
        names.LABEL_LLMGATEWAY: gateway,
        label: "",
    }
    return pod


def services_path(pod: Object) -> str:
    return metrics_path(pod).removesuffix("/metrics") + "/noctaya/services"


def listed(*services: str, **numbers: int) -> str:
    """What a shared gateway says of its services."""
    entries = [{"namespace": "models", "name": name, "state": "cold", **numbers} for name in services]
    return json.dumps({"services": entries})
