"""Reads the Events and the nodes that say why a Pod has no node. A Pod that is placed at once costs no read.

A failed or forbidden read costs an explanation, and never fails the pass.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ObservationReason, WaitCause
from noctaya_api.v1alpha1.llmservice_status import PodWait

from noctaya_operator.cluster.conditions import timestamp
from noctaya_operator.facts.autoscaler_events import SeenEvent, Sign, current_sign, node_requested, signs_of
from noctaya_operator.facts.cache_home import CacheHome
from noctaya_operator.facts.facts import CacheFacts, PlacingFacts
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.pod_wait import (
    SENTENCES,
    admission_wait,
    cache_advice,
    is_gated,
    is_ignored,
    is_unplaced,
    missing_mount,
    newest_verdict,
    of_present_nodes,
    plugin_wait_at,
    pulls_on_new_node,
    quota_wait,
    rejection,
    scheduling_wait,
    signs_for,
    silence_wait,
    with_cache_advice,
    with_only_cache,
)
from noctaya_operator.kinds import WORKLOADS
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import NotFound
from noctaya_operator.kube.objects import (
    Object,
    changed_at,
    condition_of,
    created_at,
    key_of,
    labels_of,
    time_of,
    uid_of,
)
from noctaya_operator.kube.pods import active, ip_of, is_ready, node_of, template_of
from noctaya_operator.kube.resources import EVENTS, PODS
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.node_reads import list_nodes
from noctaya_operator.observe.queues import QueueReader
from noctaya_operator.observe.read_cache import Entry, ReadCache, Rechecks
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.turns import Shortage, TurnOrders
from noctaya_operator.render.prewarm import ACCELERATOR_LABELS
from noctaya_operator.room.pods import foreign_placement, is_replica
from noctaya_operator.room.queues import is_under_volcano
from noctaya_operator.room.requests import MISSED_HAMI, missed_hami

SHORTEST: Final = 2.0
LONGEST: Final = 20.0
"""Seconds before the first read of a Pod's Events, and between reads; the time grows with the Pod's age."""
MOUNT_TIME: Final = 10.0
"""Seconds in which a healthy Pod has mounted its volumes, so that an ordinary wake costs no read."""


class PodWaits:
    """Finds out why a service's Pod waits, and when a node was requested for it."""

    def __init__(self, client: KubeClient, caches: Caches) -> None:
        self._client = client
        self._reads = ReadCache()
        self._caches = caches
        self._queues = QueueReader(client, self._reads, caches.namespaces)
        self._reading_nodes = asyncio.Lock()
        self._reading_queues = asyncio.Lock()

    async def read(
        self,
        service: ServiceObjects,
        rechecks: Rechecks,
        *,
        turns: TurnOrders,
        cache: CacheFacts,
        denial: str,
    ) -> PlacingFacts:
        """Read why an engine's Pod waits, or else the download's. `denial` says why the Job has no Pod."""
        requested = await self._requests_for_placed(service)
        mount = await self._missing_mount(service, rechecks)
        if pulls_on_new_node(service):
            rechecks.append(LONGEST)  # its notice has to be renewed, and withdrawn
        found = await self._first_wait(service, turns, cache.home, rechecks)
        wait = found.wait if found else quota_wait(service, denial)
        if found and wait and not wait.download:
            wait = with_only_cache(wait, service, cache, turns.free_nodes)
            wait = with_cache_advice(wait, service, cache.misplaced)
        return PlacingFacts(
            wait=wait,
            missed_by_hami=found.missed_by_hami if found else None,
            missing_mount=mount,
            nodes_requested={**requested, **found.nodes_requested} if found else requested,
        )

    async def _first_wait(
        self, service: ServiceObjects, turns: TurnOrders, home: CacheHome | None, rechecks: Rechecks
    ) -> PlacingFacts | None:
        """Look at the first Pod that has no node; None if there is none."""
        replicas = [pod for pod in service.pods if names.LABEL_RUNTIME in labels_of(pod)]
        downloads = service.job_pods if job_state(service.job) is JobState.RUNNING else []
        for pods, download in ((replicas, False), (downloads, True)):
            if (download or service.backend.desired) and (wait := rejection(pods, service.now)):
                rechecks.append(LONGEST)
                return PlacingFacts(wait=_marked(wait, download))
            if unplaced := list(filter(is_unplaced, pods)):
                pod = min(unplaced, key=lambda pod: (created_at(pod, service.now), key_of(pod).name))
                return await self._of_unplaced(service, pod, turns, home, rechecks, download=download)
            if ignored := _ignored(service, pods):
                rechecks.append(LONGEST / 2)
                if wait := silence_wait(ignored, service.now):
                    return PlacingFacts(wait=_marked(wait, download))
        return None

    async def _of_unplaced(
        self,
        service: ServiceObjects,
        pod: Object,
        turns: TurnOrders,
        home: CacheHome | None,
        rechecks: Rechecks,
        *,
        download: bool,
    ) -> PlacingFacts:
        """Find why Kueue or the scheduler has left a Pod without a node."""
        if (age := service.age_of(pod)) < SHORTEST:
            rechecks.append(SHORTEST - age)
            return PlacingFacts()
        again = max(min(LONGEST, max(SHORTEST, age / 4)), self._reads.min_age)
        rechecks.append(again)
        max_age = 0.75 * again  # the interval grows by a quarter, and the pass that it brings must read
        if download:  # the cache keeps what a Pod asks of a node only for engines
            pod = pod | {"spec": pod["spec"] | foreign_placement(template_of(service.job))}

        nodes = await self._nodes() if pod["spec"].get("requests") and not is_gated(pod) else ()
        if missed_hami(pod, nodes):  # a new node would not take this Pod either
            wait = PodWait(cause=WaitCause.UNSCHEDULABLE, message=MISSED_HAMI, pod=key_of(pod).name)
            return PlacingFacts(wait=_marked(wait, download), missed_by_hami=key_of(pod))
        entry = await self._events_of(pod, max_age)
        before = service.status.pod_wait
        if entry.failed and before and before.pod == key_of(pod).name and before.cause in SENTENCES:
            return PlacingFacts(wait=before)  # a read that fails must not end the wait for a node
        events: Sequence[SeenEvent] = entry.value or ()
        if is_gated(pod):
            wait = admission_wait(pod, *await self._verdict(pod, events, max_age))
            return PlacingFacts(wait=_marked(wait, download))

        labels = ACCELERATOR_LABELS.get(service.plan.runtime.spec.vendor, ())
        signs = signs_for(pod, events, nodes, labels, service.now)
        shortage = turns.shortage if is_replica(pod) else await self._queue_shortage(pod)
        present = plugin_wait_at(home, pod, nodes, labels, service.now)
        present = present or of_present_nodes(pod, nodes, labels, service.now, shortage=shortage)
        advises = download or not cache_advice(service, str(condition_of(pod, "PodScheduled").get("message")))
        advises = advises and not turns.free_nodes
        wait = scheduling_wait(pod, current_sign(signs, service.now), present, advises=advises)
        return PlacingFacts(wait=_marked(wait, download), nodes_requested=_request_time(pod, signs))

    async def _queue_shortage(self, download: Object) -> Shortage | None:
        """Say what a download's Volcano queue lacks; None for nothing. Turns say that only of engines."""
        if not is_under_volcano(download):
            return None
        async with self._reading_queues:
            pools = await self._queues.read([download], max(LONGEST / 2, self._reads.min_age))
        replicas = filter(is_replica, self._caches.reflectors[PODS].cache)
        placed = (pod for pod in replicas if active(pod) and node_of([pod]))
        return pools.why_full(download, pools.used_by(placed))

    async def _verdict(self, pod: Object, events: Sequence[SeenEvent], max_age: float) -> tuple[str, str]:
        """Read Kueue's reason and message from the Pod's Workload, or else from that Workload's Events."""
        key = key_of(pod)

        async def read() -> tuple[Any, int]:
            selector = f"kueue.x-k8s.io/job-uid={uid_of(pod)}"
            try:
                page = await self._client.list_all(WORKLOADS, key.namespace, label_selector=selector)
            except NotFound:  # Kueue before 0.15
                former = WORKLOADS._replace(version="v1beta1")
                page = await self._client.list_all(former, key.namespace, label_selector=selector)
            return [condition_of(each, "QuotaReserved") for each in page.items], len(page.items)

        entry = await self._reads.one(f"the Workload of Pod {key}", read, max_age)
        for condition in entry.value or ():
            return str(condition.get("reason", "")), str(condition.get("message", ""))
        created = (event.note.rpartition("/")[2] for event in events if event.reason == "CreatedWorkload")
        if (name := next(created, None)) is None:
            return "", ""
        workload = {"kind": "Workload", "metadata": {"namespace": key.namespace, "name": name}}
        return newest_verdict((await self._events_of(workload, max_age)).value or ())

    async def _requests_for_placed(self, service: ServiceObjects) -> dict[str, str]:
        """Read the Events of a Pod that has just been placed after a wait.

        Its node may have come between two reads, or while no operator ran.
        """
        record = service.status.last_activation
        timed = record is not None and not record.ended and (record.scheduled or record.node_requested)
        times: dict[str, str] = {}
        for pod in () if timed or service.status.replicas else service.backend_pods:
            waited = changed_at(pod, "PodScheduled") - created_at(pod, service.now).timestamp()
            if node_of([pod]) and waited >= SHORTEST:
                events = (await self._events_of(pod, 0.0)).value or ()
                times |= _request_time(pod, signs_of(events))
        return times

    async def _missing_mount(self, service: ServiceObjects, rechecks: Rechecks) -> str:
        """Read why a Pod has a node, but no address. Only its Events say that."""
        is_unproven = service.update is not None and not service.update.runs_good
        delay = SHORTEST if is_unproven else MOUNT_TIME
        for pod in (*service.stamped_pods(service.live_stamp), *service.pull_pods):
            if ip_of(pod) or not node_of([pod]) or is_ready(pod):
                continue
            rechecks.append(MOUNT_TIME)
            if service.now.timestamp() >= changed_at(pod, "PodScheduled") + delay:
                events = (await self._events_of(pod, MOUNT_TIME)).value or ()
                return missing_mount(events)
        return ""

    async def _events_of(self, obj: Object, max_age: float) -> Entry:
        key = key_of(obj)

        def keep(event: Object) -> Object | None:
            uid = (event.get("regarding") or {}).get("uid")
            return event if not uid or not uid_of(obj) or uid == uid_of(obj) else None

        async def read() -> tuple[list[SeenEvent], int]:
            selector = f"regarding.kind={obj['kind']},regarding.name={key.name}"
            page = await self._client.list_all(EVENTS, key.namespace, field_selector=selector, keep=keep)
            return list(filter(None, map(_seen, page.items))), len(page.items)

        entry = await self._reads.one(f"Events of {obj['kind']} {key}", read, max_age)
        self._reads.forget_unwanted()
        return entry

    async def _nodes(self) -> Sequence[Object]:
        read = partial(list_nodes, self._client)
        # A pass that found another's read under way would go on without its answer.
        async with self._reading_nodes:
            await self._reads.refresh({"nodes": read}, max_age=max(LONGEST / 2, self._reads.min_age))
            return self._reads["nodes"].value or ()


def _ignored(service: ServiceObjects, pods: Sequence[Object]) -> list[Object]:
    """Select the Pods that their scheduler ignores, unless a missing or closed queue explains that."""
    reason = condition_of(service.service, ConditionType.DEGRADED).get("reason")
    return [] if reason == ObservationReason.QUEUE_REFUSED else list(filter(is_ignored, pods))


def _marked(wait: PodWait, download: bool) -> PodWait:
    return wait.model_copy(update={"download": download})


def _request_time(pod: Object, signs: Iterable[Sign]) -> dict[str, str]:
    requested = node_requested(signs)
    return {key_of(pod).name: timestamp(requested)} if requested else {}


def _seen(event: Object) -> SeenEvent | None:
    """Reduce an Event of either Events API to what is read of it; None if it has no time."""
    stamps = (
        *map(event.get, ("eventTime", "deprecatedFirstTimestamp", "deprecatedLastTimestamp")),
        (event.get("series") or {}).get("lastObservedTime"),
    )
    times = list(filter(None, map(time_of, stamps)))
    reason, note = str(event.get("reason")), str(event.get("note") or "")
    return SeenEvent(reason, note, min(times), max(times)) if times else None
