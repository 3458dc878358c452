"""Reads the nodes of replicas that are not ready. Nodes are not watched, and ready replicas cost no read."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from noctaya_api.conditions import ObservationReason

from noctaya_operator.cluster.conditions import failure_of
from noctaya_operator.cluster.symptoms import unreported
from noctaya_operator.facts.facts import NodeList
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.stranded import SELECTED_NODE
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Key, Object, annotations_of, condition_of, deleting
from noctaya_operator.kube.pods import is_ready, node_of
from noctaya_operator.kube.resources import PVCS
from noctaya_operator.observe.node_reads import NodeReads
from noctaya_operator.observe.pruning import keep_claim
from noctaya_operator.observe.read_cache import Rechecks

RECHECK: Final = 10.0
"""Seconds between two reads of a node."""
LIST_MAX_AGE: Final = 30.0
"""Seconds for which the other nodes and the volumes are not read again."""
FIRST_CHECK: Final = 30.0
"""Age in seconds from which the node of a starting Pod is read. Kubernetes needs longer to miss a node."""


class LostNodes:
    """Finds the unready nodes that hold a service's replicas or its weights, and where else it could run."""

    def __init__(self, client: KubeClient) -> None:
        self._reads = NodeReads(client)

    async def unready(self, service: ServiceObjects, rechecks: Rechecks) -> dict[str, Object | None]:
        """Read the nodes that may be lost, and return those that are. None stands for an unreadable one."""
        suspects = [(name, wait) for name, wait in _suspects(service) if name]
        rechecks += (RECHECK if wait <= 0 else wait for _, wait in suspects)
        found = {}
        for name in sorted({name for name, wait in suspects if wait <= 0}):
            entry = await self._reads.node(name, RECHECK)
            if entry.value is None:
                is_silent = any(node_of([pod]) == name and unreported(pod) for pod in service.engines)
                is_lost = is_silent and not entry.missing
            else:
                is_lost = condition_of(entry.value, "Ready").get("status", "True") != "True"
            if is_lost:
                found[name] = entry.value
        return found

    async def others(self, service: ServiceObjects) -> NodeList:
        """Read all nodes, and the PersistentVolumes of the engine's Pods."""
        nodes = (await self._reads.all_nodes(LIST_MAX_AGE)).value
        volumes = []
        for name in service.backend.claim_names:
            claim = await self._reads.get(PVCS, Key(service.names.namespace, name), keep_claim, LIST_MAX_AGE)
            volumes += await self._reads.volumes_of(claim.value, LIST_MAX_AGE)
        return NodeList(nodes or (), volumes)


def _suspects(service: ServiceObjects) -> Iterator[tuple[str, float]]:
    """Nodes that may be lost, each with the seconds until it is worth a read."""
    pods, failure = service.engines, failure_of(service.status)
    for pod in pods:
        if not deleting(pod) and not is_ready(pod):
            yield node_of([pod]), 0.0 if unreported(pod) else FIRST_CHECK - service.age_of(pod)
    unplaced = any(condition_of(pod, "PodScheduled").get("status") == "False" for pod in pods)
    if unplaced or (failure is not None and failure.reason == ObservationReason.NODE_LOST):
        claim = service.objects.get(service.plan.names.cache_claim, {})
        left = (node_of([pod]) for pod in pods if deleting(pod))
        yield from (
            (name, 0.0) for name in (service.plan.node, annotations_of(claim).get(SELECTED_NODE, ""), *left)
        )
