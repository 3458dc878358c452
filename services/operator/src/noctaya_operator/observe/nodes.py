"""Reads the nodes, quotas, volumes and other workloads' Pods that decide whether a turn helps.

None of them is watched: they are read only while a replica waits. Where the operator lacks the rights, the
scheduler's message stands in for the missing facts.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from typing import Any, Final

from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.pods import finished
from noctaya_operator.kube.resources import (
    NODES,
    PERSISTENT_VOLUMES,
    PODS,
    PVCS,
    RESOURCE_QUOTAS,
    STORAGE_CLASSES,
    Resource,
)
from noctaya_operator.observe import pruning
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.observe.devices import DeviceReader
from noctaya_operator.observe.queues import QueueReader
from noctaya_operator.observe.read_cache import ReadCache
from noctaya_operator.room.accounts import ClusterRoom
from noctaya_operator.room.claims import Wanted, device_class_of
from noctaya_operator.room.copies import Alternatives, Claims, alternatives_of
from noctaya_operator.room.nodes import Candidates, Load, NodePools, load_of
from noctaya_operator.room.pods import FOREIGN, MEMORY, is_own_download, is_replica
from noctaya_operator.room.quotas import Quota, may_await_quota, quota_of
from noctaya_operator.room.requests import Request, accelerators_of, kueue_queue, request_of

log = logging.getLogger(__name__)

FRESH: Final = 10.0
"""Seconds after which the room is to be read again while a replica waits, although no cache has changed."""
MAX_AGE: Final = 5.0
"""Seconds for which a read is used; longer where there is much to read, and shorter for a new waiting Pod."""
REMEMBER_REPLICAS: Final = 60.0
"""Seconds for which a replica that is gone still shows what its node and its queue allow."""
MANY_NODES: Final = 32
"""If more nodes suit a Pod that lacks memory, only the Pods of nodes with replicas are read."""
SPARE_NODES: Final = 8
"""The nodes with the fewest replicas that are searched for room for a further copy of a cache."""

_Keep = Callable[[Object], Object | None]


class RoomReader:
    """Builds the `ClusterRoom` for the Pods that wait. Call `read` from one task at a time."""

    def __init__(self, client: KubeClient, caches: Caches) -> None:
        self._client = client
        self._caches = caches
        self._reads = ReadCache()
        self._devices = DeviceReader(client, caches, self._reads)
        self._queues = QueueReader(client, self._reads, caches.namespaces)
        self._room = ClusterRoom()
        self._hosts: set[str] = set()
        """Nodes that have had replicas. A foreign Pod that leaves an emptied one unused gets no other."""
        self._changed_at = -math.inf
        """When a foreign Pod or one with resource claims last began or ceased to wait."""
        self.again_in = FRESH
        """Seconds after which `read` may know more, although no cache has changed."""
        self._waiting: list[Object] = []
        self._replicas: list[Object] = []
        self._copies: Mapping[Key, Claims] = {}
        self._read_at = -math.inf
        self._seen: dict[Key, tuple[float, Object]] = {}
        """Recent replicas, and when each was last there."""
        self.hidden = False
        """Whether the operator may not read nodes."""

    async def read(
        self,
        waiting: Sequence[Object],
        replicas: Sequence[Object],
        copies: Mapping[Key, Claims] | None = None,
    ) -> ClusterRoom:
        """The room for Pods without a node, or their stand-ins, beside the replicas that have a node.

        `copies` has the claims among which a waiting Pod can choose, by the Pod's key.
        """
        copies = copies or {}
        now = asyncio.get_running_loop().time()
        waiting, replicas = list(waiting), list(replicas)
        unchanged = waiting == self._waiting and replicas == self._replicas and copies == self._copies
        if _claimants(waiting) != _claimants(self._waiting):
            self._changed_at, self.again_in = now, 0.0
        if not waiting:
            self._waiting, self.again_in = [], FRESH
        stale = self.again_in < FRESH
        if not waiting or (unchanged and not stale and now < self._read_at + MAX_AGE):
            return self._room
        newcomer = any(key_of(pod) not in self._room.requests for pod in waiting)
        max_age = max(self._reads.min_age, 0.0 if newcomer or stale else MAX_AGE)
        self._seen = {key: seen for key, seen in self._seen.items() if seen[0] + REMEMBER_REPLICAS > now}
        self._seen |= {key_of(pod): (now, pod) for pod in replicas}
        recent = [pod for _, pod in self._seen.values()]
        every = bool(_claimants(waiting)) or not all(map(accelerators_of, waiting))

        (nodes, unread), quotas, claims, accounts, queues = await asyncio.gather(
            self._nodes(recent, max_age, every=every),
            self._quotas(waiting, max_age),
            self._claims(waiting, copies, max_age),
            self._devices.read(waiting, replicas, self._seen, max_age),
            self._queues.read(waiting, max_age),
        )
        requests = self._requests(waiting, recent, quotas, claims, accounts.wanted)
        requests = {key_of(pod): queues.add_to(requests[key_of(pod)], pod) for pod in waiting}
        alternatives = self._alternatives(requests, copies, claims)
        at_copies = [request for each in alternatives.values() for request in each.by_claim.values()]
        pools = self._room.nodes
        candidates = pools.candidates if nodes == pools.candidates.nodes else Candidates(nodes)
        self._hosts = (self._hosts & nodes.keys()) | {pod["spec"]["nodeName"] for pod in recent}
        wanted = set[str]()
        for request in {each for each in (*requests.values(), *at_copies) if not each.obstacle}:
            suitable = set(candidates.of(request))
            suitable &= accounts.pools.nodes if request.devices else suitable
            # The scheduler has found the other nodes full, and no turn can make room there.
            many = request.accelerator == MEMORY and request.reported and len(suitable) > MANY_NODES
            wanted |= suitable & self._hosts if many or request.foreign_labels is not None else suitable
        crowds = Counter(pod["spec"]["nodeName"] for pod in replicas)
        for request in {each.anywhere for each in alternatives.values()}:
            emptiest = sorted(candidates.of(request), key=crowds.__getitem__)
            wanted.update(emptiest[:SPARE_NODES])
        loads = await self._loads(wanted, max_age)
        accounts = accounts.beside(key for load in loads.values() for key in load.claimants)
        if (candidates, loads, unread, accounts.pools) != (
            pools.candidates,
            pools.loads,
            pools.unread,
            pools.devices,
        ):
            pools = NodePools(candidates, loads, unread, accounts.pools)
        room = ClusterRoom(pools, quotas, requests, accounts, queues, alternatives)
        if room != self._room:
            self._room = room
        self.again_in = min(FRESH, self._reads.min_age) if self._reads.predates(self._changed_at) else FRESH
        self._reads.forget_unwanted()
        self._waiting, self._replicas, self._read_at = waiting, replicas, now
        self._copies = copies
        return self._room

    async def _nodes(
        self, replicas: Sequence[Object], max_age: float, *, every: bool
    ) -> tuple[Mapping[str, Object], dict[str, list[Object]]]:
        """The nodes that can be read, and the specs of the replicas on those that can't.

        Nodes without extended resources are left out, unless `every` is set.
        """
        kind, keep = ("node", pruning.keep_any_node) if every else ("accelerator node", pruning.keep_node)
        listed = await self._reads.one(f"{kind}s", partial(self._list, NODES, keep), max_age)
        if listed.value is not None:
            self.hidden = False
            return {node["metadata"]["name"]: node for node in listed.value}, {}
        specs: defaultdict[str, list[Object]] = defaultdict(list)
        for pod in replicas:
            specs[pod["spec"]["nodeName"]].append(pod["spec"])
        reads = {f"{kind} {name}": partial(self._get, NODES, Key("", name), keep) for name in specs}
        await self._reads.refresh(reads, max_age=max_age)
        found = {name: self._reads[f"{kind} {name}"] for name in sorted(specs)}
        hidden = any(entry.forbidden for entry in found.values()) if found else listed.forbidden
        if hidden and not self.hidden:
            log.warning("nodes can't be read, so turns may not help")
        self.hidden = hidden
        return (
            {name: entry.value for name, entry in found.items() if entry.value},
            {name: specs[name] for name, entry in found.items() if entry.value is None and not entry.missing},
        )

    async def _loads(self, nodes: Iterable[str], max_age: float) -> dict[str, Load]:
        """What other workloads take of these nodes, where their Pods can be listed."""
        if self._caches.namespaces is not None:
            return {}
        entries = await self._reads.each("Pods on node", nodes, self._load, max_age)
        return {node: entry.value for node, entry in entries.items() if entry.value is not None}

    async def _load(self, node: str) -> tuple[Load, int]:
        load, count = Load(), 0
        async with aclosing(self._client.scan(PODS, field_selector=f"spec.nodeName={node}")) as batches:
            async for pods in batches:
                # Replicas are left out by their labels, not by name: they change faster than this is read.
                load = load_of((pod for pod in pods if not finished(pod) and not is_replica(pod)), load)
                count += len(pods)
        return load, count

    async def _quotas(self, waiting: Sequence[Object], max_age: float) -> dict[str, list[Quota]]:
        """The quotas of the namespaces in which one may hold a Pod back, where they can be read."""
        namespaces = {pod["metadata"]["namespace"] for pod in waiting if may_await_quota(pod)}
        entries = await self._reads.each("quotas of", namespaces, self._quotas_of, max_age)
        found = {}
        for namespace, entry in entries.items():
            if (quotas := entry.value) is not None:
                # Our Pods that have no node, or have finished, are charged but are nobody's replicas.
                ours = self._caches.reflectors[PODS].cache.list(namespace)
                engines = (pod for pod in ours if "devices" in pod["spec"])
                unplaced = [pod for pod in engines if not pod["spec"].get("nodeName") or finished(pod)]
                found[namespace] = [quota.without(unplaced) for quota in quotas]
        return found

    async def _quotas_of(self, namespace: str) -> tuple[list[Quota], int]:
        quotas = (await self._client.list_all(RESOURCE_QUOTAS, namespace)).items
        if not quotas:
            return [], 0
        others, count = await self._list(PODS, pruning.keep_charges, namespace)
        return [quota_of(quota).without(others) for quota in quotas], count

    async def _claims(
        self, waiting: Sequence[Object], copies: Mapping[Key, Claims], max_age: float
    ) -> dict[Key, Object | None]:
        """The claims of waiting Pods, with None for those that don't exist. Reads their volumes too."""
        keys = {key for pod in waiting for key in _claims_of(pod)}
        keys |= {Key(pod.namespace, name) for pod, each in copies.items() for name in each.others}
        claims = {key: claim for key in keys if (claim := self._caches.get(PVCS, key)) is not None}
        read = partial(self._get, PVCS, keep=pruning.keep_claim)
        entries = await self._reads.each("claim", keys - claims.keys(), read, max_age)
        found = claims | {key: entry.value for key, entry in entries.items() if entry.value or entry.missing}
        volumes = {name for claim in found.values() if claim and (name := claim["spec"].get("volumeName"))}
        reads = {
            f"volume {name}": partial(self._get, PERSISTENT_VOLUMES, Key("", name), pruning.keep_volume)
            for name in volumes
        }
        await self._reads.refresh(reads, max_age=max_age, lasting=True)
        return found

    def _requests(
        self,
        waiting: Sequence[Object],
        replicas: Sequence[Object],
        quotas: Mapping[str, Sequence[Quota]],
        claims: Mapping[Key, Object | None],
        wanted: Mapping[Key, Wanted],
    ) -> dict[Key, Request]:
        # One replica for each queue and set of tolerations is enough.
        admitted: defaultdict[object, dict[str, Object]] = defaultdict(dict)
        for replica in replicas:
            if (queue := kueue_queue(replica)) is not None:
                admitted[queue][repr(replica["spec"].get("tolerations"))] = replica
        requests = {}
        for pod in waiting:
            key, service = key_of(pod), service_of(pod)
            known = {each.name: claims[each] for each in _claims_of(pod) if each in claims}
            volumes = {name: self._volume_of(claim) for name, claim in known.items()}
            unusable = [name for name, claim in known.items() if self._unusable(claim)]
            if FOREIGN in pod["spec"] and not is_own_download(pod):
                unusable += [each.name for each in _claims_of(pod) if not volumes.get(each.name)]
            requests[key] = request_of(
                pod,
                volumes=list(filter(None, volumes.values())),
                unusable_claim=next(iter(unusable), ""),
                siblings=self._caches.of_service(PODS, service)
                if service and "affinity" in pod["spec"]
                else (),
                admitted=admitted[kueue_queue(pod)].values(),
                quotas=quotas.get(key.namespace, ()),
                wanted=wanted.get(key),
            )
        return requests

    def _alternatives(
        self,
        requests: Mapping[Key, Request],
        copies: Mapping[Key, Claims],
        claims: Mapping[Key, Object | None],
    ) -> dict[Key, Alternatives]:
        found = {}
        for pod, each in copies.items():
            names = (each.mounted, *each.others)
            volumes = {name: self._volume_of(claims.get(Key(pod.namespace, name))) for name in names}
            mounted = volumes[each.mounted]
            if mounted is None or mounted["spec"].get("nodeAffinity"):
                found[pod] = alternatives_of(requests[pod], each, volumes)
        return found

    def _volume_of(self, claim: Object | None) -> Object | None:
        return self._reads[f"volume {claim['spec'].get('volumeName')}"].value if claim else None

    def _unusable(self, claim: Object | None) -> bool:
        """Whether a claim keeps its Pod off all nodes: it is missing, or should be bound and is not."""
        if claim is None or (claim.get("status") or {}).get("phase") != "Pending":
            return claim is None
        storage = self._caches.get(STORAGE_CLASSES, Key("", claim["spec"].get("storageClassName") or ""))
        return storage is None or not storage.get("waitsForPod")

    async def _get(self, resource: Resource, key: Key, keep: _Keep) -> tuple[Object, int]:
        return keep(await self._client.get(resource, *key)) or {}, 1

    async def _list(self, resource: Resource, keep: _Keep, namespace: str | None = None) -> tuple[Any, int]:
        count = 0

        def counted(obj: Object) -> Object | None:
            nonlocal count
            count += 1
            return keep(obj)

        return (await self._client.list_all(resource, namespace, keep=counted)).items, count


def _claimants(waiting: Iterable[Object]) -> set[Key]:
    """The foreign Pods, and the replicas that claim their accelerators."""
    return {key_of(pod) for pod in waiting if FOREIGN in pod["spec"] or device_class_of(pod)}


def _claims_of(pod: Object) -> list[Key]:
    return [Key(pod["metadata"]["namespace"], name) for name in pod["spec"].get("claims") or ()]
