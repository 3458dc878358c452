"""Reads the nodes of replicas that are not ready. Nodes are not watched, and ready replicas cost no read."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from noctaya_api.conditions import ObservationReason

from noctaya_operator.decide.lost_node import describe_loss, has_other_node, unreported
from noctaya_operator.decide.stranded import SELECTED_NODE
from noctaya_operator.judge.blame import Suspect, blame
from noctaya_operator.judge.conditions import failure_of
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, deleting, metadata_of
from noctaya_operator.kube.pods import is_ready, node_of
from noctaya_operator.kube.resources import NODES, PERSISTENT_VOLUMES, PVCS, Resource
from noctaya_operator.observe.pruning import keep_any_node, keep_claim, keep_volume
from noctaya_operator.observe.read_cache import Entry, Read, ReadCache
from noctaya_operator.snapshot import LostNode, Snapshot, engines, soonest

RECHECK: Final = 10.0
"""Seconds between two reads of a node."""
LIST_MAX_AGE: Final = 30.0
"""Seconds for which the other nodes and the volumes are not read again."""
FIRST_CHECK: Final = 30.0
"""Age in seconds from which the node of a starting Pod is read. Kubernetes needs longer to miss a node."""


class LostNodes:
    """Finds the lost nodes that hold a service's replicas or its weights."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._reads = ReadCache()
        self._reading = asyncio.Lock()

    async def add_to(self, snapshot: Snapshot) -> Snapshot:
        """The snapshot with its lost nodes. A failed read never fails the pass."""
        snapshot = await self._with_other_node(snapshot)
        suspects = [(name, wait) for name, wait in _suspects(snapshot) if name]
        lost: list[LostNode] = []
        if due := sorted({name for name, wait in suspects if wait <= 0}):
            # A pass that found another's read under way would go on without its answer.
            async with self._reading:
                lost = [loss for name in due if (loss := await self._loss(name, snapshot))]
                self._reads.forget_unwanted()
        recheck = (RECHECK if wait <= 0 else wait for _, wait in suspects)
        return replace(snapshot, lost_nodes=lost, requeue_after=soonest(snapshot.requeue_after, *recheck))

    async def _with_other_node(self, snapshot: Snapshot) -> Snapshot:
        """Find out whether a replica that may have failed because of its node has anywhere else to go."""
        found = blame(snapshot, snapshot.backend_pods)
        if found is None or Suspect.NODE not in found.suspects:
            return snapshot
        async with self._reading:
            nodes = (await self._read("nodes", self._list_nodes, max_age=LIST_MAX_AGE)).value
            volumes = await self._volumes(snapshot)
        return replace(snapshot, has_other_node=has_other_node(snapshot, found.node, nodes or (), volumes))

    async def _loss(self, name: str, snapshot: Snapshot) -> LostNode | None:
        entry = await self._get(NODES, "", name, keep_any_node, max_age=RECHECK)
        if entry.value is None:
            silent = any(node_of([pod]) == name and unreported(pod) for pod in engines(snapshot.pods))
            return (
                LostNode(name=name, stays="the operator can't read nodes")
                if silent and not entry.missing
                else None
            )
        if condition_of(entry.value, "Ready").get("status", "True") == "True":
            return None
        others = (await self._read("nodes", self._list_nodes, max_age=LIST_MAX_AGE)).value
        return describe_loss(snapshot, entry.value, others or (), await self._volumes(snapshot))

    async def _volumes(self, snapshot: Snapshot) -> list[Object]:
        """The PersistentVolumes of the engine's Pods."""
        volumes = []
        for name in _claims(snapshot):
            claim = (await self._get(PVCS, snapshot.plan.names.namespace, name, keep_claim)).value
            if claim and (bound := claim["spec"].get("volumeName")):
                volumes.append((await self._get(PERSISTENT_VOLUMES, "", bound, keep_volume)).value)
        return list(filter(None, volumes))

    async def _get(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        keep: Callable[[Object], Object],
        *,
        max_age: float = LIST_MAX_AGE,
    ) -> Entry:
        async def read() -> tuple[Object, int]:
            return keep(await self._client.get(resource, namespace, name)), 1

        return await self._read(f"{resource.kind} {namespace}/{name}", read, max_age=max_age)

    async def _list_nodes(self) -> tuple[Any, int]:
        nodes = (await self._client.list_all(NODES, None, keep=keep_any_node)).items
        return nodes, len(nodes)

    async def _read(self, title: str, read: Read, *, max_age: float) -> Entry:
        await self._reads.refresh({title: read}, max_age=max_age)
        return self._reads[title]


def _suspects(snapshot: Snapshot) -> Iterator[tuple[str, float]]:
    """Nodes that may be lost, each with the seconds until it is worth a read."""
    pods, failure = engines(snapshot.pods), failure_of(snapshot.status)
    for pod in pods:
        if not deleting(pod) and not is_ready(pod):
            created = metadata_of(pod).get("creationTimestamp") or snapshot.now.isoformat()
            age = (snapshot.now - datetime.fromisoformat(created)).total_seconds()
            yield node_of([pod]), 0.0 if unreported(pod) else FIRST_CHECK - age
    unplaced = any(condition_of(pod, "PodScheduled").get("status") == "False" for pod in pods)
    if unplaced or (failure is not None and failure.reason == ObservationReason.NODE_LOST):
        claim = snapshot.objects.get(snapshot.plan.names.cache_claim, {})
        left = (node_of([pod]) for pod in pods if deleting(pod))
        yield from (
            (name, 0.0) for name in (snapshot.plan.node, annotations_of(claim).get(SELECTED_NODE, ""), *left)
        )


def _claims(snapshot: Snapshot) -> list[str]:
    backend = snapshot.objects.get(snapshot.plan.names.backend)
    volumes = backend["spec"]["template"]["spec"].get("volumes") or () if backend else ()
    return [
        volume["persistentVolumeClaim"]["claimName"]
        for volume in volumes
        if "persistentVolumeClaim" in volume
    ]
