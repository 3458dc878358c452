"""Reads the nodes and the volume of a cache while a Pod waits for them. A service at rest costs no read."""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from typing import Final

from noctaya_operator.facts.cache_home import CacheHome, cache_home
from noctaya_operator.facts.copies import known_place, own_claims, uses_copies, waiting_download, waiting_pod
from noctaya_operator.facts.engine_nodes import (
    adapters_need_site,
    downloading_node,
    engine_devices,
    needs_site,
    site_of,
    suits_engine,
    why_misplaced,
)
from noctaya_operator.facts.facts import CacheFacts, CopyPlaces, NodeList
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.stranded import (
    MARKER_GRACE,
    SELECTED_NODE,
    homes_of,
    joined_after,
    never_had,
    seconds_without_weights,
    why_stranded,
)
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, NotFound
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, deleting, key_of, uid_of
from noctaya_operator.kube.pods import active, node_of
from noctaya_operator.kube.resources import NODES, PVCS
from noctaya_operator.observe.node_reads import NodeReads, list_nodes
from noctaya_operator.observe.pruning import keep_any_node
from noctaya_operator.observe.read_cache import Rechecks
from noctaya_operator.plan.copy_record import FIRST, copy_limit
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.service import ServicePlan

log = logging.getLogger(__name__)

RECHECK: Final = 10.0
"""Seconds between two reads while a Pod can't be scheduled."""
FRESH: Final = 1.0
"""Age in seconds up to which a list of nodes serves a new Job."""


class CacheNodes:
    """Finds where a download could run, and whether a cache was lost with its node."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._reads = NodeReads(client)

    async def read(self, service: ServiceObjects, rechecks: Rechecks) -> CacheFacts:
        """Read the facts. A failed read never fails the pass, and never strands a cache."""
        plan = service.plan
        backend = service.backend
        claim = backend.claim if plan.cache is not None and plan.cache.access_mode is not None else None
        download_waits = _unschedulable(service.job_pods)
        replica_waits = _unschedulable(backend.pods) and not backend.serving
        may_be_stranded = replica_waits or (download_waits and not backend.serving)
        if (claim and may_be_stranded) or (download_waits and needs_site(plan)):
            rechecks.append(RECHECK)

        wanted = service.downloading_plan
        places_download = needs_site(plan) and (not service.job or (download_waits and not _is_coming(claim)))
        places_update = wanted is not None and needs_site(wanted) and not service.job_of(wanted)
        places_adapters = adapters_need_site(wanted or plan, backend.claim) and not node_of(backend.pods)
        max_age = RECHECK if service.job else FRESH
        return CacheFacts(
            for_download=await self._list(claim, max_age) if places_download else None,
            for_update=await self._list(claim, FRESH) if places_update else None,
            for_adapters=await self._list(backend.claim, FRESH) if places_adapters else None,
            stranded=await self._stranded(service, claim) if claim and may_be_stranded else "",
            misplaced=await self._misplaced(plan, claim) if replica_waits else "",
            home=await self._home(plan, claim) if replica_waits else None,
            node_lost=await self._is_emptied(service, rechecks) or await self._is_node_lost(service),
            pull_on=await self._node_for_pull(service, rechecks),
        )

    async def of_copies(self, service: ServiceObjects) -> CopyPlaces:
        """Read where the copies of a cache are, as far as this pass needs that."""
        if not uses_copies(service):
            only = service.backend.claim
            is_new = only and SELECTED_NODE in annotations_of(only) and not known_place(service, only)
            if not (is_new and service.plan.has_local_claim):
                return CopyPlaces()
            return CopyPlaces(volumes={FIRST: await self._reads.volumes_of(only, RECHECK)})
        claims = own_claims(service)
        waiting = waiting_pod(service) or waiting_download(service)
        has_choice = waiting is not None or len(claims) > copy_limit(service.service)
        volumes = {
            number: await self._reads.volumes_of(claim, RECHECK)
            for number, claim in claims.items()
            if has_choice or not known_place(service, claim)
        }
        nodes = (await self._reads.all_nodes(RECHECK)).value if has_choice else None
        return CopyPlaces(nodes=nodes or (), volumes=volumes)

    async def _list(self, claim: Object | None, max_age: float) -> NodeList:
        nodes = await self._reads.all_nodes(max_age)
        if not nodes.value:
            return NodeList(has_failed=nodes.failed)
        return NodeList(nodes.value, await self._reads.volumes_of(claim, RECHECK))

    async def _node_for_pull(self, service: ServiceObjects, rechecks: Rechecks) -> str:
        if service.names.image_pull_job in service.objects or not (name := downloading_node(service)):
            return ""
        if suits_engine(service.plan, (await self._reads.node(name, RECHECK)).value):
            return name
        rechecks.append(RECHECK)  # a new node reports its devices late
        return ""

    async def _stranded(self, service: ServiceObjects, claim: Object) -> str:
        """Say why no usable node can reach the claim. If it is then deleted, only fresh answers count."""
        volumes = await self._reads.volumes_of(claim, RECHECK)
        if deleting(claim) or not homes_of(claim, volumes):
            return ""
        nodes = (await self._reads.all_nodes(RECHECK)).value
        devices = _unchecked_devices(service)
        why = why_stranded(claim, volumes, nodes, devices=devices, now=service.now) if nodes else ""
        if not why or not service.plan.service.spec.cache.replace_stranded:
            return why
        try:
            live = await self._client.get(PVCS, *key_of(claim))
            nodes, _ = await list_nodes(self._client)
        except ApiError as error:
            log.info("the claim %s is kept, because a read failed: %s", key_of(claim), error)
            return ""
        is_same = uid_of(live) == uid_of(claim)
        return why_stranded(live, volumes, nodes, devices=devices, now=service.now) if is_same else ""

    async def _misplaced(self, plan: ServicePlan, claim: Object | None) -> str:
        homes = {plan.node} if plan.node else set()
        if claim:
            homes = homes_of(claim, await self._reads.volumes_of(claim, RECHECK))
        nodes = (await self._reads.all_nodes(RECHECK)).value if homes else None
        return why_misplaced(plan, homes, nodes) if nodes else ""

    async def _home(self, plan: ServicePlan, claim: Object | None) -> CacheHome | None:
        volumes = await self._reads.volumes_of(claim, RECHECK)
        if not plan.node and not any(volume["spec"].get("nodeAffinity") for volume in volumes):
            return None
        homes = homes_of(claim, volumes) if claim else {plan.node}
        nodes = (await self._reads.all_nodes(RECHECK)).value
        return cache_home(plan, homes, volumes, nodes) if nodes else None

    async def _is_node_lost(self, service: ServiceObjects) -> bool:
        """Tell whether a Pod waits for a HostPath cache's node that has left, or never had its devices."""
        name = service.plan.node
        scheduled = (condition_of(pod, "PodScheduled").get("status") for pod in service.backend_pods)
        if not name or "False" not in scheduled:
            return False
        try:
            node = keep_any_node(await self._client.get(NODES, "", name))
        except NotFound:
            log.warning("node %s is gone with the weights of %s", name, key_of(service.service))
            return True
        except ApiError as error:
            log.info("node %s can't be read: %s", name, error)
            return False
        return not service.backend.serving and never_had(node, _unchecked_devices(service), now=service.now)

    async def _is_emptied(self, service: ServiceObjects, rechecks: Rechecks) -> bool:
        """Tell whether a replica misses the weights on a node that joined after their download."""
        if service.backend.serving or job_state(service.job) is not JobState.COMPLETE:
            return False
        for pod in service.backend_pods:
            if (waited := seconds_without_weights(pod, service.now)) is None:
                continue
            if waited < MARKER_GRACE:
                rechecks.append(MARKER_GRACE - waited)
            elif name := node_of([pod]):
                node = (await self._reads.node(name, RECHECK)).value
                if node and joined_after(node, service.job or {}):
                    return True
        return False


def _is_coming(claim: Object | None) -> bool:
    """Tell whether a volume is being created for the node that a Pod got, which still shows as waiting."""
    return (
        claim is not None and SELECTED_NODE in annotations_of(claim) and not claim["spec"].get("volumeName")
    )


def _unchecked_devices(service: ServiceObjects) -> Collection[str]:
    """Name the devices that a waiting replica needs, if its download was free to run on a node without them.

    The next download is not, so the weights can't be moved twice for this reason.
    """
    plan, job = service.plan, service.job
    waits = _unschedulable(service.backend_pods)
    return engine_devices(plan) if waits and job and needs_site(plan) and not site_of(plan, job) else ()


def _unschedulable(pods: Sequence[Object]) -> bool:
    return any(
        active(pod) and condition_of(pod, "PodScheduled").get("reason") == "Unschedulable" for pod in pods
    )
