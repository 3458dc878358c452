"""Hands that play the Pods of an LLMGateway in a `Cluster`."""

from __future__ import annotations

import json
from typing import Any

from cluster import NAMESPACE, Cluster, running
from noctaya_operator.kinds import LLM_GATEWAYS, SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, PODS, SERVICES

GATEWAY = {"app.kubernetes.io/managed-by": "noctaya", "serving.noctaya.io/gateway": ""}
SCALER = {"app.kubernetes.io/managed-by": "noctaya", "serving.noctaya.io/scaler": ""}


def raw_gateway(name: str = "models", *, age: int = 0, **spec: Any) -> Object:
    return {
        "apiVersion": "serving.noctaya.io/v1alpha1",
        "kind": "LLMGateway",
        "metadata": {"name": name, "namespace": NAMESPACE, "generation": 1},
        "spec": {"replicas": 1, "accessLog": "cold", "drainTimeout": "2m", **spec},
    }


async def shared_gateway(cluster: Cluster, name: str = "models", **spec: Any) -> Object:
    """Create an LLMGateway whose Pods come up and take what the ConfigMaps hold."""
    created = await cluster.user.create(raw_gateway(name, **spec), field_manager="user")
    await cluster.settle()
    await pods_are_ready(cluster, name)
    return created


async def pods_are_ready(
    cluster: Cluster, name: str = "models", *, number: int = 1, settle: float = 10
) -> None:
    """A gateway Pod and one of the scaler, as the kubelet reports them."""
    label = {"serving.noctaya.io/llmgateway": name}
    template = cluster.the(DEPLOYMENTS, f"{name}-llmgateway")["spec"]["template"]
    status = running(ready=True, container="gateway") | {"phase": "Running", "podIP": f"10.1.0.{number}"}
    pod = f"{name}-llmgateway-{number}"
    await cluster.pod(status, name=pod, labels=GATEWAY | label)
    metadata = {"annotations": template["metadata"]["annotations"]}
    spec = {"volumes": template["spec"]["volumes"]}
    await cluster.user.patch_merge(PODS, NAMESPACE, pod, {"metadata": metadata, "spec": spec})
    scaler = running(ready=True, container="scaler") | {"phase": "Running", "podIP": "10.1.1.1"}
    await cluster.pod(scaler, name=f"{name}-llmgateway-scaler-1", labels=SCALER | label)
    answers(cluster, name, number=number)
    await cluster.settle(settle)


def answers(cluster: Cluster, name: str = "models", *, number: int = 1) -> None:
    """The gateway Pod tells which documents it has: all that are written."""

    def answer() -> bytes:
        data = documents(cluster, name)
        revisions = {
            key.removesuffix(".revision"): text for key, text in data.items() if key.endswith("revision")
        }
        return json.dumps({"services": [], "revisions": revisions}).encode()

    cluster.progress = Anything(f"http://10.1.0.{number}:8080/noctaya/services", answer, cluster.progress)


class Anything(dict[str, Any]):
    """Answers whatever is asked about any service."""

    def __init__(self, url: str, answer: Any, others: dict[str, Any]) -> None:
        super().__init__(others)
        self._url, self._answer, self._others = url, answer, others

    def __contains__(self, url: object) -> bool:
        return str(url).partition("?")[0] == self._url or url in self._others

    def __getitem__(self, url: str) -> Any:
        return self._answer if url.partition("?")[0] == self._url else self._others[url]


def documents(cluster: Cluster, name: str = "models") -> dict[str, str]:
    """The files of all ConfigMaps together."""
    found: dict[str, str] = {}
    for config_map in cluster.server.all(CONFIGMAPS, NAMESPACE):
        if config_map["metadata"]["labels"].get("serving.noctaya.io/llmgateway") == name:
            found |= config_map.get("data") or {}
    return found


def document(cluster: Cluster, service: str = "chat", *, gateway: str = "models") -> Object | None:
    text = documents(cluster, gateway).get(f"{service}.json")
    return json.loads(text) if text else None


def leads_to(cluster: Cluster, service: str = "chat") -> str:
    """Which Pods the public Service of a service leads to."""
    selector = cluster.the(SERVICES, service)["spec"]["selector"]
    return str(selector.get("serving.noctaya.io/llmgateway") or selector["serving.noctaya.io/gateway"])


def scalers(cluster: Cluster, service: str = "chat") -> list[str]:
    """Whom KEDA asks."""
    triggers = cluster.the(SCALED_OBJECTS, service)["spec"]["triggers"]
    return [trigger["metadata"]["scalerAddress"].partition(".")[0] for trigger in triggers]


__all__ = ["LLM_GATEWAYS", "document", "documents", "leads_to", "pods_are_ready", "scalers", "shared_gateway"]
