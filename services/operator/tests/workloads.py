"""Kubernetes' controllers and kubelets for the gateways of a `Cluster`, and a client without a key.

Rollouts, starts, drains and the delivery of documents each take their time, so that old and new Pods overlap.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Any

from cluster import NAMESPACE, Cluster, running
from fake_apiserver.writes import FOREGROUND
from noctaya_api import names
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.objects import Object, uid_of
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, PODS, SERVICES, Resource
from shared import raw_gateway

MISSING = "missing"
"""The name of a Secret that does not exist."""


@dataclass
class Pod:
    name: str
    ip: str
    deployment: str
    template: Object
    ready_at: float
    ready: bool = False
    gone_at: float | None = None
    files: dict[str, str] = field(default_factory=dict)
    """The documents in its volume."""

    @property
    def labels(self) -> dict[str, str]:
        return self.template["metadata"]["labels"]

    def key_file(self, service: str) -> str | None:
        """Which keys it asks of a client of the service: empty for none, None if it doesn't serve it."""
        if names.LABEL_LLMGATEWAY in self.labels:
            text = self.files.get(f"{service}.json")
            return text and json.loads(text).get("clientApiKeyFile", "").partition("/keys/")[2]
        if self.labels.get(names.LABEL_GATEWAY) != service:
            return None
        env = {entry["name"] for entry in self.template["spec"]["containers"][0]["env"]}
        if names.ENV_CLIENT_API_KEY_FILE not in env:
            return ""
        (secret,) = (
            entry["secret"] for entry in self.template["spec"]["volumes"] if entry["name"] == "client-auth"
        )
        return f"{secret['secretName']}/{secret['items'][0]['key']}"


class Workloads:
    """Use `async with playing() as (cluster, workloads)`."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster, self.pods, self._random, self._numbers = cluster, list[Pod](), Random(seed), count(1)
        self._scaler_ready: dict[str, bool] = {}
        cluster.progress = Answers(self)
        cluster.server.admission.append(_invalid_volume)

    def keys_at(self, url: str, service: str = "chat") -> set[str]:
        """What the Pods behind a Service ask of a client of `service`; an empty text for no key."""
        selector = next(
            (
                entry["spec"]["selector"]
                for entry in self._stored(SERVICES)
                if entry["metadata"]["name"] == url
            ),
            None,
        )
        selected = [
            pod for pod in self.pods if selector and pod.ready and selector.items() <= pod.labels.items()
        ]
        # A terminating Pod gets new connections only while there is no other.
        serving = [pod for pod in selected if pod.gone_at is None] or selected
        return {keys for pod in serving if (keys := pod.key_file(service)) is not None}

    async def run(self) -> None:
        while True:
            now = asyncio.get_running_loop().time()
            self._collect_garbage()
            deployments = {entry["metadata"]["name"]: entry for entry in self._stored(DEPLOYMENTS)}
            for name in sorted(deployments.keys() | {pod.deployment for pod in self.pods}):
                if name.endswith(("gateway", "scaler")):
                    self._roll(name, deployments.get(name, {}).get("spec"), now)
            for pod in list(self.pods):
                self._kubelet(pod, now)
            for service in self._stored(LLM_SERVICES):
                self._endpoints(service["metadata"]["name"])
            await asyncio.sleep(2)

    def _stored(self, kind: Resource) -> list[Object]:
        """The objects themselves: copies at every step would take most of a test's time."""
        return [obj for resource, _, obj in self.cluster.server.api.store.everything() if resource == kind]

    def _collect_garbage(self) -> None:
        """An owner that is being deleted in the foreground keeps no dependent, and waits for its own."""
        server = self.cluster.server
        stored = [(kind, obj) for kind, _, obj in server.api.store.everything()]
        waiting = [obj for _, obj in stored if FOREGROUND in obj["metadata"].get("finalizers", ())]
        solid = {uid_of(obj) for _, obj in stored} - set(map(uid_of, waiting))
        for kind, obj in stored:
            references = obj["metadata"].get("ownerReferences", [])
            kept = [reference for reference in references if reference["uid"] in solid]
            if references and not kept:
                server.remove(kind, NAMESPACE, obj["metadata"]["name"])
            elif kept != references:
                server.put({**obj, "metadata": {**obj["metadata"], "ownerReferences": kept}})
        for obj in waiting:
            if others := [name for name in obj["metadata"]["finalizers"] if name != FOREGROUND]:
                server.put({**obj, "metadata": {**obj["metadata"], "finalizers": others}})
            else:
                server.remove(server.resource_of(obj), NAMESPACE, obj["metadata"]["name"])

    def _roll(self, name: str, spec: Object | None, now: float) -> None:
        pods = [pod for pod in self.pods if pod.deployment == name and pod.gone_at is None]
        current = next((pod for pod in pods if spec and pod.template == spec["template"]), None)
        if spec and current is None:
            number = next(self._numbers)
            ip = f"10.1.{number // 250}.{number % 250}"
            current = Pod(f"{name}-{number}", ip, name, spec["template"], now + self._random.uniform(1, 20))
            self.pods.append(current)
            self._store(current)
        waits = spec and not current.ready and spec["strategy"]["rollingUpdate"]["maxUnavailable"] == 0
        for pod in pods:
            if pod is not current and not (waits and pod.ready):
                pod.gone_at = now + self._random.uniform(5, 30)
                self._store(pod)

    def _kubelet(self, pod: Pod, now: float) -> None:
        if pod.gone_at is not None and now >= pod.gone_at:
            self.pods.remove(pod)
            self.cluster.server.remove(PODS, NAMESPACE, pod.name)
            return
        volumes = (entry.get("secret", {}) for entry in pod.template["spec"]["volumes"])
        secrets = {volume.get("secretName") for volume in volumes if not volume.get("optional")}
        starts = not pod.ready and pod.gone_at is None and now >= pod.ready_at
        starts = starts and not secrets & {MISSING, "invalid-key-reference"}
        if names.LABEL_LLMGATEWAY in pod.labels and (starts or self._random.random() < 0.4):
            owner = {names.LABEL_LLMGATEWAY: pod.labels[names.LABEL_LLMGATEWAY]}.items()
            shards = (
                entry for entry in self._stored(CONFIGMAPS) if owner <= entry["metadata"]["labels"].items()
            )
            pod.files = {name: text for shard in shards for name, text in shard.get("data", {}).items()}
        if starts:
            pod.ready = True
            self._store(pod)

    def _store(self, pod: Pod) -> None:
        metadata = {**pod.template["metadata"], "name": pod.name, "namespace": NAMESPACE}
        if pod.gone_at is not None:
            metadata["deletionTimestamp"] = self.cluster.now().isoformat()
        container = pod.template["spec"]["containers"][0]["name"]
        status = running(ready=True, container=container) | {"phase": "Running", "podIP": pod.ip}
        stored = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod.template["spec"]}
        self.cluster.server.put(stored | {"status": status if pod.ready else {"phase": "Pending"}})

    def _endpoints(self, service: str) -> None:
        own = (pod for pod in self.pods if pod.deployment == f"{service}-gateway")
        ready = any(pod.ready and pod.gone_at is None for pod in own)
        if self._scaler_ready.get(service) != ready:
            self._scaler_ready[service] = ready
            self.cluster.scaler_endpoints(service, ready=ready)


class Answers(dict[str, Any]):
    """Each Pod of a shared gateway tells the operator which documents it has."""

    def __init__(self, workloads: Workloads) -> None:
        self._workloads = workloads

    def _pods(self, url: object) -> Iterator[Pod]:
        return (pod for pod in self._workloads.pods if f"//{pod.ip}:8080{names.PATH_SERVICES}" in str(url))

    def __contains__(self, url: object) -> bool:
        return any(self._pods(url))

    def __getitem__(self, url: str) -> bytes:
        files = next(self._pods(url)).files
        revisions = {
            name.removesuffix(".revision"): text for name, text in files.items() if ".revision" in name
        }
        return json.dumps({"services": [], "revisions": revisions}).encode()


def _invalid_volume(_verb: str, _resource: object, obj: Object) -> str | None:
    """The API server refuses a Deployment that names a Secret's key with a blank."""
    volumes = obj.get("spec", {}).get("template", {}).get("spec", {}).get("volumes", ())
    return (
        "a valid config key must consist of alphanumeric characters"
        if "api key" in json.dumps(volumes)
        else None
    )


@asynccontextmanager
async def playing(seed: int = 0) -> AsyncIterator[tuple[Cluster, Workloads]]:
    """A cluster whose gateways and scalers get Pods."""
    async with Cluster() as cluster, asyncio.TaskGroup() as group:
        workloads = Workloads(cluster, seed)
        task = group.create_task(workloads.run())
        yield cluster, workloads
        task.cancel()


def keys(secret: str | None, key: str = "keys", **limits: int) -> Object | None:
    """The value of `authentication`."""
    return secret and {"secretRef": {"name": secret, "key": key}, **({"limits": limits} if limits else {})}


async def gateway(cluster: Cluster, name: str, authentication: Object | None = None) -> None:
    """Create an LLMGateway for the services whose label `gateway` names it."""
    spec = {"serviceSelector": {"matchLabels": {"gateway": name}}}
    created = raw_gateway(name, **spec, **({"authentication": authentication} if authentication else {}))
    await cluster.user.create(created, field_manager="user")


async def label(cluster: Cluster, value: str | None, service: str = "chat") -> None:
    await cluster.user.patch_merge(
        LLM_SERVICES, NAMESPACE, service, {"metadata": {"labels": {"gateway": value}}}
    )


async def edit_gateway(cluster: Cluster, name: str, **spec: Any) -> None:
    await cluster.user.patch_merge(LLM_GATEWAYS, NAMESPACE, name, {"spec": spec})
