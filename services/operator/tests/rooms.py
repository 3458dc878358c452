"""Nodes, quotas and Pods as Kubernetes writes them, and a `RoomReader` on the fake API server."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

from fake_apiserver import FakeApiServer
from noctaya_api import names
from noctaya_core.turns import Place
from noctaya_operator import kinds
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.pods import finished
from noctaya_operator.kube.resources import PODS, Resource
from noctaya_operator.observe import pruning
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.nodes import FRESH, RoomReader
from noctaya_operator.room.accounts import ClusterRoom, pod_of_template
from noctaya_operator.watches import WATCHES

GPU = "nvidia.com/gpu"
GI = 2**30
LACKING = f"0/1 nodes are available: 1 Insufficient {GPU}."
HAMI_FULL = 'admission webhook "vgpu.hami.io" denied the request: exceeding resource quota'


def container(limits: Object | None = None, requests: Object | None = None, **more: Any) -> Object:
    return {"name": "serving", "resources": {"limits": limits or {}, "requests": requests or {}}, **more}


def pod(
    name: str,
    limits: Object,
    *,
    node: str = "",
    namespace: str = "team",
    labels: Object | None = None,
    annotations: Object | None = None,
    phase: str = "",
    message: str = LACKING,
    **spec: Any,
) -> Object:
    """A Pod of another workload; without a node it is unschedulable."""
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    metadata = {
        "name": name,
        "namespace": namespace,
        "labels": labels or {},
        "annotations": annotations or {},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": [container(limits)], **({"nodeName": node} if node else {}), **spec},
        "status": {
            "phase": phase or ("Running" if node else "Pending"),
            "conditions": [] if node else [refused],
        },
    }


def service_labels(service: str) -> Object:
    return {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_LLMSERVICE: service}


def engine(name: str, limits: Object | None = None, *, labels: Object | None = None, **more: Any) -> Object:
    """A Pod of the service that its name begins with; by default it takes one GPU."""
    ours = service_labels(name.partition("-")[0]) | {names.LABEL_RUNTIME: "engine"}
    return pod(name, limits or {GPU: "1"}, labels=ours | (labels or {}), **more)


def refused_deployment(template: Object, requested: str, *, quota: str = "gpus") -> Object:
    """A Deployment that a ResourceQuota keeps from creating the Pod `template`.

    Without `requested`, the refusal is HAMi's, which has no amounts.
    """
    metadata = template["metadata"]
    message = (
        f'pods "{metadata["name"]}-7d9c-x2x5k" is forbidden: exceeded quota: {quota}, '
        f"requested: {requested}, used: {requested}, limited: {requested}"
    )
    message = message if requested else HAMI_FULL
    failure = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message}
    parts = {"labels": metadata["labels"], "annotations": metadata["annotations"]}
    return {
        "metadata": {"name": metadata["name"], "namespace": metadata["namespace"]},
        "spec": {"replicas": 1, "template": {"metadata": parts, "spec": template["spec"]}},
        "status": {"conditions": [failure | {"lastTransitionTime": "2026-01-01T00:00:00Z"}]},
    }


class World:
    """A fake API server, and caches that are filled as the test stores objects."""

    def __init__(self, *, namespaces: Sequence[str] | None = None) -> None:
        self.server = FakeApiServer(kinds.ALL)
        client = self.server.direct_client()
        self.caches = Caches(client, WATCHES, namespaces=namespaces)
        self.reader = RoomReader(client, self.caches)
        self.stand_ins: list[Object] = []

    def node(
        self,
        name: str,
        allocatable: Object | None = None,
        *,
        labels: Object | None = None,
        annotations: Object | None = None,
        ready: str = "True",
        **spec: Any,
    ) -> None:
        """A node with one GPU, 8 CPUs and 64Gi, unless `allocatable` says otherwise."""
        usual = {"cpu": "8", "memory": "64Gi", "ephemeral-storage": "100Gi", "pods": "110", GPU: "1"}
        status = {
            "allocatable": usual | (allocatable or {}),
            "conditions": [{"type": "Ready", "status": ready}],
        }
        metadata = {"name": name, "labels": labels or {}, "annotations": annotations or {}}
        self.server.put(
            {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status}
        )

    def quota(self, hard: Object, *, name: str = "gpus", **spec: Any) -> None:
        metadata = {"name": name, "namespace": "team"}
        body = {"spec": {"hard": hard, **spec}, "status": {"hard": hard}}
        self.server.put({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, **body})

    def add(self, full: Object) -> Object:
        """Store a Pod, and return it as it is cached."""
        self.server.put(full)
        kept = pruning.keep_pod(full)
        if names.LABEL_MANAGED_BY in full["metadata"]["labels"]:
            self.cache(PODS, kept)
        return kept

    def cache(self, resource: Resource, kept: Object) -> None:
        self.caches.reflectors[resource].cache.put(key_of(kept), kept)

    def remove(self, name: str) -> None:
        self.server.remove(PODS, "team", name)
        self.caches.reflectors[PODS].cache.remove(Key("team", name))

    def refuse(self, template: Object, requested: str = f"requests.{GPU}=1") -> Object:
        """Let a quota refuse a Pod, and return its stand-in."""
        stand_in = pod_of_template(refused_deployment(template, requested))
        assert stand_in is not None
        self.stand_ins.append(stand_in)
        return stand_in

    def forbid(self, resource: Resource, verb: str | None = None) -> None:
        self.server.faults.fail(
            status=403, reason="Forbidden", resource=resource, verb=verb, times=float("inf")
        )

    def engines(self, *, placed: bool) -> list[Object]:
        cached = self.caches.reflectors[PODS].cache
        engines = (each for each in cached if "devices" in each["spec"] and not finished(each))
        return [each for each in engines if bool(each["spec"]["nodeName"]) == placed]

    async def read(self) -> ClusterRoom:
        return await self.reader.read(
            [*self.engines(placed=False), *self.stand_ins], self.engines(placed=True)
        )

    async def read_later(self) -> ClusterRoom:
        await asyncio.sleep(FRESH)
        return await self.read()

    def fits(self, room: ClusterRoom, waiting: Object, *stopped: Object) -> set[str]:
        """The nodes that have room for a Pod once these replicas have stopped."""
        used: dict[Place, int] = {}
        for replica in self.engines(placed=True):
            if replica not in stopped:
                for place, amount in room.uses(replica).items():
                    used[place] = used.get(place, 0) + amount
        return {
            option.node
            for option in room.options(waiting)
            if all(used.get(place, 0) + need <= room.capacity[place] for place, need in option.needs.items())
        }
