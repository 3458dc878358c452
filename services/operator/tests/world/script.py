"""What a test can do in the world, and what it can see there."""

from __future__ import annotations

import asyncio
import base64
import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from cluster import NAMESPACE
from noctaya_api import names
from noctaya_operator.kinds import QUEUES
from noctaya_operator.kube.objects import Key, Object, key_of, labels_of, owner_reference
from noctaya_operator.kube.resources import CONFIGMAPS, PVCS, RESOURCE_QUOTAS, SECRETS
from samples import ALL_TEMPLATES, raw_service
from shared import raw_gateway

from world.damage import Cache
from world.files import File
from world.keda import set_replicas
from world.kubernetes.admission import create_pod
from world.kubernetes.evictions import evict_from, keep_evicting
from world.kubernetes.state import GPU, HOSTNAME, Node, Pod
from world.kubernetes.storage import disk_of, provision
from world.machine import monotonic
from world.outside import Adapter
from world.programs.client import Answer, origin_in
from world.wiring import WiredCluster

CHAT = "/v1/chat/completions"
_TRAINING = "training"
"""The namespace of other people's Pods."""


class World(WiredCluster):
    """Use as `async with World() as world`. It is a `Cluster`, so it also has `change` and `status`."""

    # Owners and administrators

    async def create(self, name: str = "chat", *, labels: Object | None = None, **spec: Any) -> None:
        """Create an LLMService, and give its gateway the time to start."""
        service = raw_service(name=name, **spec)
        service["metadata"]["labels"] = labels or {}
        await self.user.create(service, field_manager="user")
        await self.settle(10)

    async def create_gateway(self, name: str = "shared", **spec: Any) -> None:
        """Create an LLMGateway for the services whose label `gateway` names it."""
        selector = {"serviceSelector": {"matchLabels": {"gateway": name}}}
        await self.user.create(raw_gateway(name, **selector | spec), field_manager="user")
        await self.settle(10)

    def allow_pod_templates(self) -> None:
        """Let services have Pod templates too, from the operator's next start on."""
        self._defaults = replace(self._defaults, pod_templates=ALL_TEMPLATES)

    def set_replicas(self, replicas: int, name: str = "chat", namespace: str = NAMESPACE) -> None:
        """Scale as KEDA would, in a world without traffic."""
        set_replicas(self.state, Key(namespace, name), replicas)

    def put_secret(self, name: str, data: dict[str, str]) -> None:
        encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
        self.state.put(SECRETS, _named(name), data=encoded)

    def put_config_map(self, name: str, data: dict[str, str]) -> None:
        self.state.put(CONFIGMAPS, _named(name), data=data)

    def put_quota(self, hard: dict[str, str], name: str = "accelerators") -> None:
        self.state.put(RESOURCE_QUOTAS, _named(name), spec={"hard": hard})

    def put_kueue_queue(self, name: str, *, gpus: int) -> None:
        self.state.kueue_queues[name] = gpus
        self.state.stale.set()

    def put_volcano_queue(self, name: str, *, gpus: int) -> None:
        self.state.put(QUEUES, {"name": name}, spec={"capability": {GPU: gpus}}, status={"state": "Open"})

    def put_claim(self, name: str, folders: dict[str, str]) -> None:
        """Create a shared PVC, with the weights of a source in each of its folders."""
        spec = {"storageClassName": "shared", "accessModes": ["ReadWriteMany"]}
        self.state.put(PVCS, _named(name), spec=spec | {"resources": {"requests": {"storage": "500Gi"}}})
        provision(self.state, Key(NAMESPACE, name), "")
        for folder, source in folders.items():
            weights = self.outside.sources[source]
            self.files(name).update({f"/{folder}/{file}": File(source, weights) for file in weights.files})

    def add_node(self, node: Node) -> None:
        self.kubernetes.nodes.add(node)

    def declare_gpu_memory(self, node: str, size: str | None) -> None:
        self.kubernetes.nodes.declare_gpu_memory(self.state.nodes[node], size)

    def cordon(self, node: str) -> None:
        self.kubernetes.nodes.set_cordon(self.state.nodes[node], cordoned=True)

    def uncordon(self, node: str) -> None:
        self.kubernetes.nodes.set_cordon(self.state.nodes[node], cordoned=False)

    def drain(self, node: str) -> asyncio.Task[None]:
        """Do as `kubectl drain` does. The result ends with the node's last Pod, or with an uncordon."""
        self.cordon(node)
        evict_from(self.state, self.state.nodes[node])
        return self.state.spawn(keep_evicting(self.state, self.state.nodes[node]))

    # Other people

    def occupy(self, node: str) -> None:
        """Start a training job that takes all GPUs of a node, as soon as they are free."""
        limits = {GPU: str(self.state.nodes[node].gpus)}
        container = {"name": "trainer", "image": "example.com/engine:1", "resources": {"limits": limits}}
        spec = {
            "containers": [container],
            "nodeSelector": {HOSTNAME: node},
            "restartPolicy": "Always",
            "schedulerName": "default-scheduler",
        }
        owner = self.state.put(CONFIGMAPS, {"name": "trainer", "namespace": _TRAINING})
        template = {"metadata": {"labels": {}}, "spec": spec}
        create_pod(self.state, template, owner=owner, reference=owner_reference(owner))

    def vacate(self) -> None:
        """End all training jobs."""
        self.state.remove(CONFIGMAPS, Key(_TRAINING, "trainer"))

    def sell_out(self, *zones: str) -> None:
        """From now on, the autoscaler gets no node in exactly these zones."""
        self.kubernetes.nodes.sold_out = set(zones)
        self.state.stale.set()

    # Clients

    def ask(
        self,
        name: str = "chat",
        *,
        model: str | None = None,
        key: str = "",
        user: str = "",
        seconds: float = 1,
        patience: float = 3600,
        stream: bool = False,
        path: str = CHAT,
        namespace: str = NAMESPACE,
    ) -> asyncio.Task[Answer]:
        """Send a request to the URL of a service or an LLMGateway. Its answer takes `seconds` to write.

        Await the result at once, or later. By default, `user` is a number that no other request has.
        """
        members = {"messages": [{"role": "user", "content": "Hello"}], "seconds": seconds}
        members |= {"user": user or str(next(self.state.numbers))} | ({"model": model} if model else {})
        body = json.dumps(members | ({"stream": True} if stream else {})).encode()
        headers = {"Host": f"{name}.{namespace}.svc", "Content-Type": "application/json"}
        headers |= {"Content-Length": str(len(body))} | ({"Authorization": f"Bearer {key}"} if key else {})
        return self.state.spawn(self._post(path, headers, body, patience))

    async def _post(self, path: str, headers: dict[str, str], body: bytes, patience: float) -> Answer:
        began = monotonic()
        self.clock.clients += 1
        self.clock.stir()
        try:
            async with asyncio.timeout(patience):
                caller = await self.kubernetes.network.server_at(headers["Host"], 80).post(
                    path, headers, body
                )
        except (ConnectionRefusedError, TimeoutError) as error:
            return Answer(0, str(error) or "the client gave up", monotonic() - began)
        finally:
            self.clock.clients -= 1
            self.clock.stir()
        response = (caller.status, caller.body.decode(), monotonic() - began)
        if caller.status == 200 and (origin := origin_in(caller.body)):
            pod = self.state.history[origin["pod"] - 1]
            adapters = tuple(Adapter(**each) for each in origin["adapters"])
            return Answer(*response, pod, origin["source"], origin["commit"], adapters)
        return Answer(*response)

    # Faults

    def set_node(self, name: str, *, up: bool) -> None:
        self.state.nodes[name].is_up = up
        self.state.stale.set()

    def remove_node(self, name: str) -> None:
        self.kubernetes.nodes.remove(self.state.nodes[name])

    def set_outage(self, what: str, *, down: bool) -> None:
        """Take the `hub`, the `registry` or `keda` down, or bring it back."""
        if what == "keda":
            self.keda.is_running = not down
        elif down:
            self.outside.down.add(what)
        else:
            self.outside.down.discard(what)
        self.state.stale.set()

    def fail_starts(self, times: int = 1) -> None:
        """The next engines of each node find the GPU's memory still in use."""
        for node in self.state.nodes.values():
            node.failing_starts = times

    def cache(self, name: str = "chat", *, claim: str = "") -> Cache:
        """The cache of a service, to damage it or to look into it."""
        return Cache(self.state, name, claim)

    def crash_engines(self, name: str = "chat") -> None:
        for pod in self.replicas(name):
            if container := pod.containers.get(names.CONTAINER_SERVING):
                for server in container.servers.values():
                    server.crash()

    def delay_watches(self, kind: str, seconds: float) -> None:
        self.kubernetes.late_watches[kind] = monotonic() + seconds

    # What can be seen

    async def until(self, holds: Callable[[], object], within: float = 3600) -> None:
        async with asyncio.timeout(within):
            while not holds():
                await self.state.store.changed()

    def replicas(self, name: str = "chat", *, ever: bool = False) -> list[Pod]:
        """The engine's Pods that have not ended, or all that there `ever` were; the oldest first."""
        engines = [pod for pod in self.state.history if names.LABEL_RUNTIME in pod.labels]
        own = [pod for pod in engines if pod.labels.get(names.LABEL_LLMSERVICE) == name]
        return [pod for pod in own if ever or not pod.has_ended]

    def ready(self, name: str = "chat") -> list[str]:
        """The images of the ready replicas."""
        return sorted(pod.image for pod in self.replicas(name) if pod.is_ready)

    def update(self, name: str = "chat") -> Object:
        return self.status(name).get("update", {})

    def variants(self, name: str = "chat") -> dict[str, Object]:
        return {each["name"]: each for each in self.status(name).get("variants", ())}

    def claims(self, name: str = "chat") -> dict[str, str]:
        """The PVCs of a service, each with the node or the zone that it is tied to, if any."""
        places = {}
        for claim in self.state.store.all(PVCS, NAMESPACE):
            if labels_of(claim).get(names.LABEL_LLMSERVICE) == name:
                disk = disk_of(self.state, key_of(claim))
                places[key_of(claim).name] = (disk.node or disk.zone) if disk else ""
        return places

    def files(self, claim: str = "chat-cache") -> dict[str, File]:
        """The files on the disk of a PVC. A test may change them."""
        disk = disk_of(self.state, Key(NAMESPACE, claim))
        return disk.files if disk else {}

    def cached(self, claim: str = "chat-cache") -> set[str]:
        """The sources whose weights are on the disk of a PVC."""
        return {file.source for file in self.files(claim).values() if file.weights}

    def gpu_seconds(self, name: str = "chat") -> float:
        """For how long the replicas of a service have held accelerators, added up."""
        holders = [
            pod for pod in self.replicas(name, ever=True) if pod.node and pod.requests[pod.node.resource]
        ]
        return sum((pod.ended_at or monotonic()) - pod.placed_at for pod in holders)


def _named(name: str) -> Object:
    return {"name": name, "namespace": NAMESPACE}
