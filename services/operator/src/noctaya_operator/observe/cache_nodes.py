"""Reads the nodes and the volume of a cache while a Pod waits for them. A service at rest costs no read."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from typing import Any, Final

from noctaya_operator.decide.download_site import (
    adapters_need_site,
    choose_site,
    engine_devices,
    needs_site,
    site_of,
    suits_engine,
    why_misplaced,
)
from noctaya_operator.decide.image_pull import downloading_node
from noctaya_operator.decide.stranded import (
    MARKER_GRACE,
    SELECTED_NODE,
    homes_of,
    joined_after,
    never_had,
    seconds_without_weights,
    why_stranded,
)
from noctaya_operator.decide.update.staging import downloading_plan
from noctaya_operator.judge.state import backend_state
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, deleting, key_of, uid_of
from noctaya_operator.kube.pods import active, node_of
from noctaya_operator.kube.resources import NODES, PERSISTENT_VOLUMES, PVCS, Resource
from noctaya_operator.observe.pruning import keep_any_node, keep_volume
from noctaya_operator.observe.read_cache import Entry, Read, ReadCache
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.snapshot import Snapshot, pods_of, soonest

log = logging.getLogger(__name__)

RECHECK: Final = 10.0
"""Seconds between two reads while a Pod can't be scheduled."""
FRESH: Final = 1.0
"""Age in seconds up to which a list of nodes serves a new Job."""


class CacheNodes:
    """Finds where a download may run, and whether a cache was lost with its node."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._reads = ReadCache()
        self._reading = asyncio.Lock()

    async def add_to(self, snapshot: Snapshot) -> Snapshot:
        """Add the facts to a snapshot. A failed read never fails the pass, and never strands a cache."""
        plan, backend = snapshot.plan, backend_state(snapshot)
        claim = backend.claim if plan.cache is not None and plan.cache.access_mode is not None else None
        download_waits = _unschedulable(pods_of(snapshot.job, snapshot.pods))
        if needs_site(plan):
            site = await self._site(snapshot, claim, waits=download_waits)
            snapshot = replace(snapshot, plan=replace(plan, download_site=site))
        if snapshot.update and (wanted := downloading_plan(snapshot)) and needs_site(wanted):
            site = await self._site(replace(snapshot, plan=wanted), claim, waits=False)
            update = replace(snapshot.update, wanted_plan=replace(wanted, download_site=site))
            snapshot = replace(snapshot, update=update)
        newest = downloading_plan(snapshot) or plan
        if adapters_need_site(newest, backend.claim) and not node_of(backend.pods):
            site = await self._site(replace(snapshot, plan=newest), backend.claim, waits=False)
            snapshot = replace(snapshot, adapter_site=site)
        if claim and not backend.serving and (download_waits or _unschedulable(backend.pods)):
            stranded = await self._stranded(snapshot, claim)
            snapshot = _again_in(replace(snapshot, stranded_cache=stranded), RECHECK)
        if not backend.serving and _unschedulable(backend.pods):
            snapshot = replace(snapshot, misplaced_cache=await self._misplaced(snapshot, claim))
        if plan.node and not backend.serving and (devices := _unchecked_devices(snapshot)):
            node = await self._get(NODES, plan.node, keep_any_node)
            if node and never_had(node, devices, now=snapshot.now):
                snapshot = replace(snapshot, node_lost=True)
        if not backend.serving and job_state(snapshot.job) is JobState.COMPLETE:
            snapshot = await self._with_emptied_node(snapshot)
        if plan.names.image_pull_job not in snapshot.objects and (name := downloading_node(snapshot)):
            snapshot = await self._with_pull(snapshot, name)
        return _again_in(snapshot, RECHECK) if download_waits and needs_site(plan) else snapshot

    async def _with_pull(self, snapshot: Snapshot, node: str) -> Snapshot:
        if suits_engine(snapshot.plan, await self._get(NODES, node, keep_any_node)):
            return replace(snapshot, pull_on=node)
        return _again_in(snapshot, RECHECK)  # a new node reports its devices late

    async def _site(self, snapshot: Snapshot, claim: Object | None, *, waits: bool) -> DownloadSite | None:
        plan, job = snapshot.plan, snapshot.job
        # A Pod keeps its last condition while the volume is created for the node that it got.
        provisioning = (
            claim is not None
            and SELECTED_NODE in annotations_of(claim)
            and not claim["spec"].get("volumeName")
        )
        if job is not None and (provisioning or not waits):
            return site_of(plan, job)
        nodes = await self._nodes(max_age=FRESH if job is None else RECHECK)
        if nodes.value:
            return choose_site(plan, nodes.value, await self._volumes(claim))
        if job is not None:
            return site_of(plan, job)
        # The engine's resources lead to a right node without a list. Without the right to list, they would
        # take an accelerator for every download.
        return choose_site(plan, (), ()) if nodes.failed else None

    async def _stranded(self, snapshot: Snapshot, claim: Object) -> str:
        """Say why no usable node can reach the claim. If it is then deleted, only fresh answers count."""
        volumes = await self._volumes(claim)
        if deleting(claim) or not homes_of(claim, volumes):
            return ""
        nodes = (await self._nodes(max_age=RECHECK)).value
        devices, now = _unchecked_devices(snapshot), snapshot.now
        why = why_stranded(claim, volumes, nodes, devices=devices, now=now) if nodes else ""
        if not why or not snapshot.plan.service.spec.cache.replace_stranded:
            return why
        try:
            live = await self._client.get(PVCS, *key_of(claim))
            nodes, _ = await self._list_nodes()
        except ApiError as error:
            log.info("the claim %s is kept, because a read failed: %s", key_of(claim), error)
            return ""
        return (
            why_stranded(live, volumes, nodes, devices=devices, now=now)
            if uid_of(live) == uid_of(claim)
            else ""
        )

    async def _misplaced(self, snapshot: Snapshot, claim: Object | None) -> str:
        plan = snapshot.plan
        homes = {plan.node} if plan.node else set()
        if claim:
            homes = homes_of(claim, await self._volumes(claim))
        nodes = (await self._nodes(max_age=RECHECK)).value if homes else None
        return why_misplaced(plan, homes, nodes) if nodes else ""

    async def _with_emptied_node(self, snapshot: Snapshot) -> Snapshot:
        """Mark the weights as lost if a replica misses them on a node that joined after their download."""
        for pod in snapshot.backend_pods:
            if (waited := seconds_without_weights(pod, snapshot.now)) is None:
                continue
            if waited < MARKER_GRACE:
                snapshot = _again_in(snapshot, MARKER_GRACE - waited)
            elif name := node_of([pod]):
                node = await self._get(NODES, name, keep_any_node)
                if node and joined_after(node, snapshot.job or {}):
                    return replace(snapshot, node_lost=True)
        return snapshot

    async def _volumes(self, claim: Object | None) -> list[Object]:
        """Read the claim's PersistentVolume; the list is empty without a volume that can be read."""
        name = claim["spec"].get("volumeName") if claim else None
        volume = await self._get(PERSISTENT_VOLUMES, name, keep_volume) if name else None
        return [volume] if volume else []

    async def _get(self, resource: Resource, name: str, keep: Callable[[Object], Object]) -> Object | None:
        async def read() -> tuple[Object, int]:
            return keep(await self._client.get(resource, "", name)), 1

        found: Object | None = (await self._read(f"{resource.kind} {name}", read, max_age=RECHECK)).value
        return found

    async def _nodes(self, *, max_age: float) -> Entry:
        return await self._read("nodes", self._list_nodes, max_age=max_age)

    async def _list_nodes(self) -> tuple[Any, int]:
        nodes = (await self._client.list_all(NODES, None, keep=keep_any_node)).items
        return nodes, len(nodes)

    async def _read(self, title: str, read: Read, *, max_age: float) -> Entry:
        # A pass that found another's read under way would go on without its answer.
        async with self._reading:
            await self._reads.refresh({title: read}, max_age=max_age)
            self._reads.forget_unwanted()
            return self._reads[title]


def _unchecked_devices(snapshot: Snapshot) -> Collection[str]:
    """Name the devices that a waiting replica needs, if its download was free to run on a node without them.

    The next download is not, so the weights can't be moved twice for this reason.
    """
    plan, job = snapshot.plan, snapshot.job
    waits = _unschedulable(snapshot.backend_pods)
    return engine_devices(plan) if waits and job and needs_site(plan) and not site_of(plan, job) else ()


def _unschedulable(pods: Sequence[Object]) -> bool:
    return any(
        active(pod) and condition_of(pod, "PodScheduled").get("reason") == "Unschedulable" for pod in pods
    )


def _again_in(snapshot: Snapshot, seconds: float) -> Snapshot:
    return replace(snapshot, requeue_after=soonest(snapshot.requeue_after, seconds))
