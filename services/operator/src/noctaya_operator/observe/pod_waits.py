"""Reads the Events and the nodes that say why a Pod has no node. A Pod that is placed at once costs no read.

A failed or forbidden read costs an explanation, and never fails the pass.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ObservationReason, Phase, WaitCause
from noctaya_api.v1alpha1.llmservice_status import PodWait
from noctaya_core.turns import Obstacle

from noctaya_operator.decide.autoscaler_events import current_sign, node_requested, signs_of
from noctaya_operator.decide.pod_wait import (
    admission_wait,
    is_gated,
    is_ignored,
    is_unplaced,
    missing_mount,
    newest_verdict,
    of_present_nodes,
    rejection,
    scheduling_wait,
    signs_for,
    silence_wait,
)
from noctaya_operator.decide.turns.contenders import changed_at
from noctaya_operator.decide.turns.room_pods import foreign_placement, is_replica
from noctaya_operator.decide.turns.room_queues import is_under_volcano
from noctaya_operator.decide.turns.room_requests import MISSED_HAMI, missed_hami
from noctaya_operator.decide.update.pull_ahead import pull_pods
from noctaya_operator.judge.activation_record import timestamp
from noctaya_operator.judge.diagnose import diagnose_backend, refusal
from noctaya_operator.judge.pod_wait import (
    SENTENCES,
    created_at,
    is_passing,
    pulls_on_new_node,
    with_cache_advice,
)
from noctaya_operator.judge.start import live_stamp
from noctaya_operator.judge.state import backend_state
from noctaya_operator.kinds import WORKLOADS
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import NotFound
from noctaya_operator.kube.objects import Object, condition_of, key_of, labels_of, time_of, uid_of
from noctaya_operator.kube.pods import active, ip_of, is_ready, node_of, template_of
from noctaya_operator.kube.resources import EVENTS, NODES, PODS
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.pruning import keep_any_node
from noctaya_operator.observe.queues import QueueReader
from noctaya_operator.observe.read_cache import Entry, ReadCache
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.revision import stamp_of
from noctaya_operator.plan.turns import Shortage
from noctaya_operator.render.prewarm import ACCELERATOR_LABELS
from noctaya_operator.snapshot import SeenEvent, Snapshot, pods_of, soonest

SHORTEST: Final = 2.0
LONGEST: Final = 20.0
"""Seconds before the first read of a Pod's Events, and between reads; the time grows with the Pod's age."""
MOUNT_TIME: Final = 10.0
"""Seconds in which a healthy Pod has mounted its volumes, so that an ordinary wake costs no read."""
AUTOSCALER_TIME: Final = 12.0
"""Seconds in which an autoscaler has answered a new Pod. The Cluster Autoscaler looks every 10 seconds."""


class PodWaits:
    """Finds out why a service's Pod waits, and when a node was requested for it."""

    def __init__(self, client: KubeClient, caches: Caches) -> None:
        self._client = client
        self._reads = ReadCache()
        self._caches = caches
        self._queues = QueueReader(client, self._reads, caches.namespaces)
        self._reading_nodes = asyncio.Lock()
        self._reading_queues = asyncio.Lock()

    async def add_to(self, snapshot: Snapshot) -> Snapshot:
        """Add the wait of an engine's Pod, or else of the download's Pod."""
        now, backend = snapshot.now, backend_state(snapshot)
        engines = [pod for pod in snapshot.pods if names.LABEL_RUNTIME in labels_of(pod)]
        downloads = (
            pods_of(snapshot.job, snapshot.pods) if job_state(snapshot.job) is JobState.RUNNING else []
        )
        snapshot = await self._with_placed(snapshot)
        snapshot = await self._with_missing_mount(snapshot)
        if pulls_on_new_node(snapshot):  # its notice has to be renewed, and withdrawn
            snapshot = replace(snapshot, requeue_after=soonest(snapshot.requeue_after, LONGEST))
        for pods, download in ((engines, False), (downloads, True)):
            wait, again = rejection(pods, now) if download or backend.desired else None, LONGEST
            if wait is None and (unplaced := list(filter(is_unplaced, pods))):
                pod = min(unplaced, key=lambda pod: (created_at(pod, now), key_of(pod).name))
                age = (now - created_at(pod, now)).total_seconds()
                if age < SHORTEST:
                    snapshot = replace(
                        snapshot, requeue_after=soonest(snapshot.requeue_after, SHORTEST - age)
                    )
                    return _with_wait(snapshot, None)
                if download:  # the cache keeps what a Pod asks of a node only for engines
                    pod = pod | {"spec": pod["spec"] | foreign_placement(template_of(snapshot.job))}
                again = max(min(LONGEST, max(SHORTEST, age / 4)), self._reads.min_age)
                # The interval grows by a quarter, and the pass that it has brought about must read.
                wait, snapshot = await self._explain(snapshot, pod, max_age=0.75 * again)
            if wait is None and (ignored := _ignored(snapshot, pods)):
                wait = silence_wait(ignored, now)
                snapshot = replace(snapshot, requeue_after=soonest(snapshot.requeue_after, LONGEST / 2))
            if wait is not None:
                snapshot = replace(snapshot, requeue_after=soonest(snapshot.requeue_after, again))
                wait = wait if download else with_cache_advice(wait, snapshot)
                return _with_wait(snapshot, wait.model_copy(update={"download": download}))
        return _with_wait(snapshot, _quota_wait(snapshot))

    async def _explain(self, snapshot: Snapshot, pod: Object, *, max_age: float) -> tuple[PodWait, Snapshot]:
        """Find the cause of a Pod's wait, and add to the snapshot what else shows on the way."""
        needs_nodes = pod["spec"].get("requests") and not is_gated(pod)
        nodes = await self._nodes() if needs_nodes else ()
        if missed_hami(pod, nodes):  # a new node would not take this Pod either
            wait = PodWait(cause=WaitCause.UNSCHEDULABLE, message=MISSED_HAMI, pod=key_of(pod).name)
            return wait, replace(snapshot, missed_by_hami=key_of(pod))
        entry, before = await self._events_of(pod, max_age), snapshot.status.pod_wait
        if (
            entry.failed
            and before is not None
            and before.pod == key_of(pod).name
            and before.cause in SENTENCES
        ):
            return before, snapshot  # a read that fails must not end the wait for a node
        events: Sequence[SeenEvent] = entry.value or ()
        if is_gated(pod):
            return admission_wait(pod, *await self._verdict(pod, events, max_age)), snapshot
        labels = ACCELERATOR_LABELS.get(snapshot.plan.runtime.spec.vendor, ())
        signs = signs_for(pod, events, nodes, labels, snapshot.now)
        shortage = snapshot.turns.shortage if is_replica(pod) else await self._queue_shortage(pod)
        present = of_present_nodes(pod, nodes, labels, snapshot.now, shortage=shortage)
        wait = scheduling_wait(pod, current_sign(signs, snapshot.now), present)
        return wait, _with_request(snapshot, pod, node_requested(signs))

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

        title = f"the Workload of Pod {key}"
        await self._reads.refresh({title: read}, max_age=max_age)
        for condition in self._reads[title].value or ():
            return str(condition.get("reason", "")), str(condition.get("message", ""))
        created = (event.note.rpartition("/")[2] for event in events if event.reason == "CreatedWorkload")
        if (name := next(created, None)) is None:
            return "", ""
        workload = {"kind": "Workload", "metadata": {"namespace": key.namespace, "name": name}}
        return newest_verdict((await self._events_of(workload, max_age)).value or ())

    async def _with_placed(self, snapshot: Snapshot) -> Snapshot:
        """Read the Events of a Pod that has just been placed after a wait.

        Its node may have come between two reads, or while no operator ran.
        """
        record = snapshot.status.last_activation
        timed = record is not None and not record.ended and (record.scheduled or record.node_requested)
        for pod in () if timed or snapshot.status.replicas else snapshot.backend_pods:
            waited = changed_at(pod, "PodScheduled") - created_at(pod, snapshot.now).timestamp()
            if node_of([pod]) and waited >= SHORTEST:
                events = (await self._events_of(pod, 0.0)).value or ()
                snapshot = _with_request(snapshot, pod, node_requested(signs_of(events)))
        return snapshot

    async def _with_missing_mount(self, snapshot: Snapshot) -> Snapshot:
        """Read why a Pod has a node, but no address. Only its Events say that."""
        is_unproven = snapshot.update is not None and not snapshot.update.runs_good
        delay = SHORTEST if is_unproven else MOUNT_TIME
        replicas = (pod for pod in snapshot.backend_pods if stamp_of(pod) == live_stamp(snapshot))
        for pod in (*replicas, *pull_pods(snapshot)):
            if ip_of(pod) or not node_of([pod]) or is_ready(pod):
                continue
            snapshot = replace(snapshot, requeue_after=soonest(snapshot.requeue_after, MOUNT_TIME))
            if snapshot.now.timestamp() >= changed_at(pod, "PodScheduled") + delay:
                events = (await self._events_of(pod, MOUNT_TIME)).value or ()
                return replace(snapshot, missing_mount=missing_mount(events))
        return snapshot

    async def _events_of(self, obj: Object, max_age: float) -> Entry:
        key = key_of(obj)

        def keep(event: Object) -> Object | None:
            uid = (event.get("regarding") or {}).get("uid")
            return event if not uid or not uid_of(obj) or uid == uid_of(obj) else None

        async def read() -> tuple[list[SeenEvent], int]:
            selector = f"regarding.kind={obj['kind']},regarding.name={key.name}"
            page = await self._client.list_all(EVENTS, key.namespace, field_selector=selector, keep=keep)
            return list(filter(None, map(_seen, page.items))), len(page.items)

        title = f"Events of {obj['kind']} {key}"
        await self._reads.refresh({title: read}, max_age=max_age)
        self._reads.forget_unwanted()
        return self._reads[title]

    async def _nodes(self) -> Sequence[Object]:
        async def read() -> tuple[Any, int]:
            nodes = (await self._client.list_all(NODES, None, keep=keep_any_node)).items
            return nodes, len(nodes)

        # A pass that found another's read under way would go on without its answer.
        async with self._reading_nodes:
            await self._reads.refresh({"nodes": read}, max_age=max(LONGEST / 2, self._reads.min_age))
            return self._reads["nodes"].value or ()


def _ignored(snapshot: Snapshot, pods: Sequence[Object]) -> list[Object]:
    """Select the Pods that their scheduler ignores, unless a missing or closed queue explains that."""
    reason = condition_of(snapshot.service, ConditionType.DEGRADED).get("reason")
    return [] if reason == ObservationReason.QUEUE_REFUSED else list(filter(is_ignored, pods))


def _with_request(snapshot: Snapshot, pod: Object, requested: datetime | None) -> Snapshot:
    times = {key_of(pod).name: timestamp(requested)} if requested else {}
    return replace(snapshot, nodes_requested={**snapshot.nodes_requested, **times})


def _with_wait(snapshot: Snapshot, wait: PodWait | None) -> Snapshot:
    """Add a wait. Turns see only the nodes that are there, so their "fits no node" gives way to it."""
    turns, pods = snapshot.turns, snapshot.backend_pods
    placed = (
        bool(pods) and all(node_of([pod]) for pod in pods) and len(pods) >= backend_state(snapshot).desired
    )
    ages = ((snapshot.now - created_at(pod, snapshot.now)).total_seconds() for pod in pods)
    unexplained = wait is None or wait.cause == WaitCause.UNSCHEDULABLE
    may_get_node = is_passing(wait) or (unexplained and max(ages, default=AUTOSCALER_TIME) < AUTOSCALER_TIME)
    # A Pod whose cache is lost waits for the weights, and not for a turn.
    lacks_weights = snapshot.stranded_cache or snapshot.node_lost or snapshot.status.phase is Phase.PREWARMING
    fits_none = turns.wait is not None and turns.wait.obstacle is Obstacle.TOO_FEW
    if (fits_none and (may_get_node or placed)) or (turns.wait is not None and lacks_weights):
        turns = replace(turns, wait=None, shortage=None)
    return replace(snapshot, pod_wait=wait, turns=turns)


def _quota_wait(snapshot: Snapshot) -> PodWait | None:
    """Report a ResourceQuota that keeps the engine's or the download's Pod from being created."""
    found = diagnose_backend(backend_state(snapshot))
    if found.reason is ObservationReason.QUOTA_EXCEEDED:
        return PodWait(cause=WaitCause.RESOURCE_QUOTA, message=found.message)
    if snapshot.job_refusal and refusal(snapshot.job_denial)[0] is ObservationReason.QUOTA_EXCEEDED:
        return PodWait(cause=WaitCause.RESOURCE_QUOTA, message=snapshot.job_refusal, download=True)
    return None


def _seen(event: Object) -> SeenEvent | None:
    """Reduce an Event of either Events API to what is read of it; None if it has no time."""
    stamps = (
        *map(event.get, ("eventTime", "deprecatedFirstTimestamp", "deprecatedLastTimestamp")),
        (event.get("series") or {}).get("lastObservedTime"),
    )
    times = list(filter(None, map(time_of, stamps)))
    reason, note = str(event.get("reason")), str(event.get("note") or "")
    return SeenEvent(reason, note, min(times), max(times)) if times else None
