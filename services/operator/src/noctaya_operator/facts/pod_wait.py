"""Finds why a Pod has no node, from the Pod, its Events and the nodes. Pure.

The status quotes the autoscaler, Kueue or the kubelet. Clients get only a fixed sentence for each cause,
because those quotes name pools, queues and nodes.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, WaitCause
from noctaya_api.v1alpha1.llmservice_status import PodWait
from noctaya_core.cluster.cards import GPU_MEMORY, declaring_command
from noctaya_core.cluster.waits import WAITS, Outlook
from noctaya_service.text.log_text import safe_line

from noctaya_operator.cluster.symptoms import backend_symptom, pod_symptom, refusal
from noctaya_operator.facts.autoscaler_events import NODE_TIME, SeenEvent, Sign, signs_of
from noctaya_operator.facts.cache_home import CacheHome
from noctaya_operator.facts.facts import CacheFacts
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.objects import (
    Object,
    condition_of,
    created_at,
    deleting,
    key_of,
    labels_of,
    time_of,
)
from noctaya_operator.kube.pods import (
    INIT,
    MAIN,
    active,
    container_status,
    container_statuses,
    node_of,
    state_of,
)
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.turns import Shortage
from noctaya_operator.render.backend import BEFORE_START
from noctaya_operator.room.claims import awaits_claim
from noctaya_operator.room.placement import can_run, required_values
from noctaya_operator.room.pods import describe
from noctaya_operator.room.requests import (
    KUEUE_QUEUE,
    accelerators_of,
    gates_of,
    lacks_card_memory,
    reported_short,
)
from noctaya_operator.room.shared_card import declared_memory, offers_memory, requested_memory, why_no_memory
from noctaya_operator.room.shares import most_for_one_pod
from noctaya_operator.watched import Watched

REJECTIONS: Final = 2
REJECTION_WINDOW: Final = timedelta(minutes=2)
"""So many Pods of this age must have been rejected. A reboot rejects one, and rejected Pods stay for days."""
SCHEDULER_TIME: Final = timedelta(seconds=30)
"""A scheduler has answered a new Pod by then, even if it had to elect a new leader."""
_REJECTED: Final = ("UnexpectedAdmissionError", "OutOf", "TopologyAffinityError", "SMTAlignmentError")
_KUEUE_REASONS: Final = {
    "Inadmissible": WaitCause.QUEUE_UNUSABLE,
    "Misconfigured": WaitCause.QUEUE_UNUSABLE,
    "ExceedsMaxQuota": WaitCause.RESOURCE_QUOTA,
    "NoMatchingFlavor": WaitCause.RESOURCE_QUOTA,
}
"""Kueue's reasons that last until a queue or the service is changed. Any other reason is a wait."""
_KUEUE_WORDS: Final = {
    "doesn't match ClusterQueue selector": WaitCause.QUEUE_UNUSABLE,
    "> maximum capacity": WaitCause.RESOURCE_QUOTA,
    "unavailable in ClusterQueue": WaitCause.RESOURCE_QUOTA,
    "untolerated taint": WaitCause.RESOURCE_QUOTA,
    "doesn't match node affinity": WaitCause.RESOURCE_QUOTA,
}
"""The same in its messages, for the releases whose scheduler gives only the reason `Pending`."""
_KUEUE_PASSING: Final = ("unused quota", "to fit", "the preemption of", "is inactive", "is stopped")
"""Words for what may pass: a full flavor or topology, even beside unsuited flavors, and a queue on hold."""
_KUEUE_WAITS: Final = frozenset({"Pending", "WaitingForQuota", "Suspended"})
_MISSING_OBJECT: Final = re.compile(
    r'(configmap|secret)s? "[\w.-]+" not found|(configmap |secret )?references non-existent \w+ key: [\w.-]+'
)
_ANY_TAINT: Final = {"tolerations": [{"operator": "Exists"}]}
SENTENCES: Final = {cause: meaning.sentence for cause, meaning in WAITS.items()}
NO_ROOM_AT_CACHE: Final = "no node that can reach the model's cache has room for it"
MAX_DETAIL: Final = 400
"""Characters that are quoted."""
_BLIND_TO_THE_CACHE: Final = frozenset({WaitCause.ACCELERATORS_IN_USE, WaitCause.UNSCHEDULABLE})
"""The causes that the scheduler's message gives, which counts nodes that can't reach the cache."""
_BEFORE_THE_ENGINE: Final = frozenset({"ContainerCreating", "PodInitializing"})


def is_gated(pod: Object) -> bool:
    """Tell whether Kueue holds a Pod back."""
    return any(gate.startswith("kueue.x-k8s.io/") for gate in gates_of(pod))


def is_unplaced(pod: Object) -> bool:
    """Tell whether Kueue or the scheduler has left an active Pod without a node."""
    refused = condition_of(pod, "PodScheduled").get("reason") == "Unschedulable"
    return active(pod) and not node_of([pod]) and (refused or is_gated(pod))


def is_ignored(pod: Object) -> bool:
    """Tell whether a Pod is ready for the scheduler that it names, which has said nothing of it."""
    is_held = bool(gates_of(pod)) or awaits_claim(pod)
    is_seen = bool(node_of([pod]) or condition_of(pod, "PodScheduled"))
    return active(pod) and "schedulerName" in pod["spec"] and not is_held and not is_seen


def silence_wait(ignored: Sequence[Object], now: datetime) -> PodWait | None:
    """Name the scheduler of the oldest of these Pods, once it has had time to answer."""
    pod = min(ignored, key=lambda pod: (created_at(pod, now), key_of(pod).name))
    if now < created_at(pod, now) + SCHEDULER_TIME:
        return None
    return explain(WaitCause.SCHEDULER_SILENT, f"it names the scheduler {pod['spec']['schedulerName']}", pod)


def rejection(pods: Sequence[Object], now: datetime) -> PodWait | None:
    """Report that the kubelet rejects the Pods of one workload, unless a later Pod has fared otherwise."""
    rejected = [
        pod
        for pod in pods
        if str(pod["status"].get("reason")).startswith(_REJECTED)
        and now < created_at(pod, now) + REJECTION_WINDOW
    ]
    if len(rejected) < REJECTIONS:
        return None
    latest = max(created_at(pod, now) for pod in rejected)
    later = (pod for pod in pods if active(pod) and created_at(pod, now) >= latest)
    if any(container_statuses(pod, INIT, MAIN) or is_unplaced(pod) for pod in later):
        return None
    # No Pod is named, because a ReplicaSet replaces rejected Pods many times a second.
    details = (
        f"node {node_of([pod])}, {pod['status']['reason']}: {pod['status'].get('message', '')}"
        for pod in rejected
    )
    return explain(WaitCause.REJECTED_BY_KUBELET, min(details))


def missing_mount(events: Sequence[SeenEvent]) -> str:
    """Quote which object a Pod's volume lacks; empty if none does, or if the kubelet has gone on since."""
    if any(event.reason in {"Pulling", "Pulled"} for event in events):
        return ""
    found = (_MISSING_OBJECT.search(event.note) for event in events if event.reason == "FailedMount")
    return min((each[0] for each in found if each), default="")


def newest_verdict(workload_events: Iterable[SeenEvent]) -> tuple[str, str]:
    """Find Kueue's last reason and message in a Workload's Events. A missing queue causes no Event."""
    verdicts = (event for event in workload_events if event.reason in {*_KUEUE_WAITS, *_KUEUE_REASONS})
    newest = max(verdicts, key=lambda event: (event.last, event.note), default=None)
    return (newest.reason, newest.note) if newest else ("", "")


def admission_wait(pod: Object, reason: str, message: str) -> PodWait:
    """Explain the wait of a Pod that Kueue holds back with this reason and message."""
    queue = labels_of(pod).get(KUEUE_QUEUE)
    detail = ": ".join(filter(None, (queue and f"queue {queue}", message)))
    return explain(_admission_cause(reason, message), detail, pod)


def is_passing(wait: PodWait | None) -> bool:
    """Tell whether an engine's Pod waits for something that is expected to come by itself."""
    if wait is None or wait.download or wait.cause not in WAITS:
        return False
    return WAITS[wait.cause].outlook is Outlook.COMING


def is_node_coming(wait: PodWait | None) -> bool:
    """Tell whether a node is being added for an engine's Pod."""
    return wait is not None and not wait.download and wait.cause == WaitCause.NODE_COMING


def pulls_on_new_node(service: Watched) -> bool:
    """Tell whether a start has got the node that it asked for, and the engine's image may still be coming.

    If the start timed out now, the autoscaler would remove the node, and each retry would pull from nothing.
    """
    record, now = service.status.last_activation, service.now
    if record is None or record.started or record.ready or record.ended:
        return False
    if not record.node_requested and not _got_new_copy(service, datetime.fromisoformat(record.requested)):
        return False
    for pod in service.backend_pods:
        engine = container_status(pod, names.CONTAINER_SERVING)
        waits = not engine or (state_of(engine, "waiting") or {}).get("reason") in _BEFORE_THE_ENGINE
        placed = time_of(condition_of(pod, "PodScheduled").get("lastTransitionTime"))
        if waits and node_of([pod]) and placed and now < placed + timedelta(seconds=BEFORE_START):
            return True
    return False


def _got_new_copy(service: Watched, since: datetime) -> bool:
    """Tell whether a copy of the cache was mounted since then for the first time."""
    record = service.copies
    if record is None or record.mount is None or record.mount.since < since:
        return False
    copy = record.copies.get(record.mounted)
    return copy is not None and copy.last_used is None


def explain(cause: WaitCause, detail: str, pod: Object | None = None, *, advice: str = "") -> PodWait:
    """Build the status of a wait."""
    quoted = f" ({safe_line(detail, limit=MAX_DETAIL).rstrip('. ')})" if detail else ""
    message = SENTENCES[cause] + quoted + (f"; {advice}" if advice else "")
    return PodWait(cause=cause, message=message, pod=key_of(pod).name if pod else None)


def cache_advice(service: ServiceObjects, lack: str = "") -> str:
    """Say how the cache keeps a replica from nodes, and what to set. `lack` names what those are short of."""
    plan, pods = service.plan, service.backend_pods
    if plan.replicas_download and "ephemeral-storage" in lack:
        return "the weights need cache.size on a node's disk; use larger disks, or set cache.storageClassName"
    if plan.scaling.max == 1 or not node_of(pods) or not (plan.node or plan.kept_on_one_node):
        return ""
    cache = "the HostPath cache" if plan.node else f"the cache {plan.names.cache_claim.key.name}"
    node = plan.node or node_of(pods)
    return f"{cache} ties all replicas to node {node}; set cache.strategy to PerReplica or SharedPVC"


def with_cache_advice(wait: PodWait, service: ServiceObjects, misplaced: str) -> PodWait:
    """Add the cache's part in the wait of an engine's Pod."""
    if not WAITS[wait.cause].blames_nodes:
        return wait
    if misplaced:
        return wait.model_copy(update={"cause": WaitCause.TOO_LARGE, "message": misplaced})
    advice = cache_advice(service, wait.message)
    if not advice or wait is service.status.pod_wait:  # the stored wait has its advice
        return wait
    return wait.model_copy(update={"message": f"{wait.message.rstrip('.')}; {advice}"})


def with_only_cache(
    wait: PodWait, service: ServiceObjects, cache: CacheFacts, free_nodes: Sequence[str]
) -> PodWait:
    """Name a node with room from which the cache keeps the engine's Pod, and the place of an only cache."""
    plan = service.plan
    home = cache.home
    if home is None or node_of(service.backend_pods):
        return wait  # a further replica is not helped by copies
    has_other_cause = (
        cache.stranded or cache.node_lost or cache.misplaced or not WAITS[wait.cause].blames_nodes
    )
    needs_plugin = wait.cause == WaitCause.DEVICE_PLUGIN_DOWN
    if has_other_cause or needs_plugin or wait is service.status.pod_wait:
        return wait
    if wait.cause == WaitCause.TOO_LARGE and home.closure and home.is_large_enough:
        # Only the other nodes are too small, so a copy would not help either.
        message = f"the model's cache is {home.place}, and {home.closure}; elsewhere, {wait.message}"
        return wait.model_copy(update={"cause": WaitCause.UNSCHEDULABLE, "message": message})
    if plan.service.spec.cache.copy_limit > 1:
        return _with_copies(wait, home, free_nodes)
    tied = wait.model_copy(update={"cache_node": home.node, "cache_zone": home.zone})
    if not free_nodes and not home.rules_out_nodes:
        return tied

    cause = wait.cause
    obstacle = wait.message.rstrip(".")
    if home.closure and cause in _BLIND_TO_THE_CACHE:
        cause = WaitCause.UNSCHEDULABLE  # the scheduler has missed accelerators on other nodes
        obstacle = home.closure
    elif cause == WaitCause.ACCELERATORS_IN_USE:
        obstacle = "other Pods hold the accelerators there"
    free = min(free_nodes, default=None)
    message = f"the model's only cache is {home.place}, and {obstacle}; {_advice_on_copies(plan, free)}"
    return tied.model_copy(update={"cause": cause, "free_node": free, "message": message})


def _with_copies(wait: PodWait, home: CacheHome, free_nodes: Sequence[str]) -> PodWait:
    if free_nodes:
        node = min(free_nodes)
        message = f"{NO_ROOM_AT_CACHE}; node {node} has room, but no complete copy"
        return wait.model_copy(update={"free_node": node, "message": message})
    if home.node and home.closure and wait.cause in _BLIND_TO_THE_CACHE:
        message = f"the model's cache is {home.place}, and {home.closure}"
        return wait.model_copy(update={"cause": WaitCause.UNSCHEDULABLE, "message": message})
    return wait


def _advice_on_copies(plan: ServicePlan, free_node: str | None) -> str:
    can_have_copies = plan.prewarm is not None and plan.cache is not None and plan.cache.one_node
    action = "set cache.maxCopies to 2 or more" + ("" if can_have_copies else " on a prewarmed NodeLocalPVC")
    if free_node is None:
        return f"to use other nodes, {action}"
    room = "a free accelerator" if plan.devices or plan.device_claim else "room"
    return f"node {free_node} has {room}; to use it, {action}"


def sentence_of(wait: PodWait) -> str:
    """Say why a Pod waits in words that clients may read."""
    return NO_ROOM_AT_CACHE if wait.free_node else SENTENCES[wait.cause]


def quota_wait(service: ServiceObjects, job_denial: str) -> PodWait | None:
    """Report a ResourceQuota that keeps the engine's or the download's Pod from being created."""
    found = backend_symptom(service.backend, map(pod_symptom, service.backend_pods))
    if found.reason is ObservationReason.QUOTA_EXCEEDED:
        return PodWait(cause=WaitCause.RESOURCE_QUOTA, message=found.message)
    if job_denial and refusal(job_denial)[0] is ObservationReason.QUOTA_EXCEEDED:
        message = job_refusal(service.plan, job_denial)
        return PodWait(cause=WaitCause.RESOURCE_QUOTA, message=message, download=True)
    return None


def job_refusal(plan: ServicePlan, denial: str) -> str:
    """Say why the prewarm Job has no Pod, given the API server's denial; empty without one."""
    return denial and f"Job {plan.names.prewarm_job.key.name} can't create its Pod: {refusal(denial)[1]}"


def _admission_cause(reason: str, message: str) -> WaitCause:
    if any(words in message for words in _KUEUE_PASSING):
        return WaitCause.AWAITING_ADMISSION
    if reason == "Pending":
        causes = (cause for words, cause in _KUEUE_WORDS.items() if words in message)
        return next(causes, WaitCause.AWAITING_ADMISSION)
    return _KUEUE_REASONS.get(reason, WaitCause.AWAITING_ADMISSION)


def signs_for(
    pod: Object, events: Iterable[SeenEvent], nodes: Sequence[Object], labels: Collection[str], now: datetime
) -> list[Sign]:
    """Collect the signs in a Pod's Events and in new nodes. `labels` mark nodes with the vendor's cards."""
    old = {key_of(node).name for node in nodes if _is_old(node, now)}
    pools = required_values(pod["spec"], "karpenter.sh/nodepool")
    signs = list(signs_of(events, old_nodes=old, pools=pools))
    # A new node has taints until it is set up.
    for node in _without_plugin(pod["spec"] | _ANY_TAINT, nodes, labels):
        if (name := key_of(node).name) not in old:
            since = max(created_at(node, now), created_at(pod, now))
            detail = f"node {name} has joined, and its device plugin is starting"
            signs.append(Sign(WaitCause.NODE_COMING, detail, since, since))
    return signs


def scheduling_wait(pod: Object, sign: Sign | None, present: PodWait | None, *, advises: bool) -> PodWait:
    """Explain the wait of an unschedulable Pod by an autoscaler's sign, or by the `present` nodes."""
    if sign is None:
        message = pod_symptom(pod, advises=advises).message
        return present or PodWait(cause=WaitCause.UNSCHEDULABLE, message=message, pod=key_of(pod).name)
    # An autoscaler also refuses the Pods that are meant for fixed nodes, and waits for a broken node.
    broken = present is not None and present.cause == WaitCause.DEVICE_PLUGIN_DOWN
    is_mismatch = WAITS[sign.cause].outlook is Outlook.NO_NODE_SUITS
    overruled = is_mismatch or (broken and sign.cause is not WaitCause.NODE_COMING)
    if present is not None and overruled:
        return present
    return explain(sign.cause, sign.detail, pod, advice=sign.advice)


def of_present_nodes(
    pod: Object, nodes: Sequence[Object], labels: Collection[str], now: datetime, *, shortage: Shortage | None
) -> PodWait | None:
    """Explain why the nodes that the cluster has don't take a Pod; None if they don't show why."""
    spec, resource = pod["spec"], (accelerators_of(pod) or ("", 0))[0]
    suitable = [
        node
        for node in nodes
        if can_run(spec, node) and ("/" not in resource or node["status"]["allocatable"].get(resource))
    ]
    if undeclared := _undeclared_wait(pod, suitable, shortage):
        return undeclared
    if shortage and shortage.cause:
        return explain(shortage.cause, shortage.text, pod)
    if not spec.get("requests"):
        return None  # the cache has not kept what the Pod asks of a node
    if requested_memory(pod):
        suitable = list(filter(offers_memory, suitable))
    shortages = [_shortage(spec, node) for node in suitable]
    if not all(shortages):
        in_use = "/" in resource and reported_short(pod)
        lacking = GPU_MEMORY if lacks_card_memory(pod) else resource
        return explain(WaitCause.ACCELERATORS_IN_USE, lacking, pod) if in_use else None
    old = (node for node in nodes if _is_old(node, now))
    if broken := sorted(key_of(node).name for node in _without_plugin(spec, old, labels)):
        return explain(WaitCause.DEVICE_PLUGIN_DOWN, f"node {broken[0]} has no allocatable {resource}", pod)
    return explain(WaitCause.TOO_LARGE, max(filter(None, shortages))[1], pod) if suitable else None


def plugin_wait_at(
    home: CacheHome | None, pod: Object, nodes: Sequence[Object], labels: Collection[str], now: datetime
) -> PodWait | None:
    """Name a device plugin that is down at the cache. Other nodes' accelerators don't help the Pod then."""
    there = [node for node in nodes if home is not None and key_of(node).name in home.reachable]
    wait = of_present_nodes(pod, there, labels, now, shortage=None)
    return wait if wait is not None and wait.cause == WaitCause.DEVICE_PLUGIN_DOWN else None


def _undeclared_wait(pod: Object, suitable: Sequence[Object], shortage: Shortage | None) -> PodWait | None:
    """Name the node whose missing memory keeps a Pod of a shared card waiting; None if there is none."""
    lacking = [node for node in suitable if not offers_memory(node)]
    if not requested_memory(pod) or not lacking:
        return None
    # Only turns know that the cache keeps the Pod from the other nodes.
    is_confirmed = shortage is not None and shortage.cause is WaitCause.GPU_MEMORY_UNDECLARED
    if len(lacking) < len(suitable) and not is_confirmed:
        return None
    node = min(lacking, key=lambda node: (declared_memory(node) is None, key_of(node).name))
    advice = f"declare it, with a SIZE such as 20Gi: {declaring_command(key_of(node).name)}"
    return explain(WaitCause.GPU_MEMORY_UNDECLARED, why_no_memory(node), pod, advice=advice)


def _is_old(node: Object, now: datetime) -> bool:
    return now >= created_at(node, now) + NODE_TIME


def _shortage(spec: Object, node: Object) -> tuple[int, str] | None:
    """Find a resource of which even the empty node has too little: its amount, and the lack in words."""
    allocatable = node["status"]["allocatable"]
    for resource, amount in sorted(spec["requests"].items()):
        if resource in allocatable and (has := most_for_one_pod(node, resource, {})) < amount:
            needs = describe(resource, amount, round_up=True)
            return has, f"it needs {needs} of {resource}, and the node has {describe(resource, has)}"
    return None


def _without_plugin(spec: Object, nodes: Iterable[Object], labels: Collection[str]) -> Iterator[Object]:
    """Select the live nodes that suit a Pod and have its kind of card, but offer no device."""
    resource = (accelerators_of({"spec": spec}) or ("", 0))[0]
    vendor, slash, _ = resource.partition("/")
    for node in nodes if slash else ():
        allocatable = node["status"]["allocatable"]
        has_card = resource in allocatable or any(
            labels_of(node).get(key, "false") != "false" for key in labels
        )
        # With MIG, a working plugin offers the card under other names.
        offers = any(amount for name, amount in allocatable.items() if name.startswith(f"{vendor}/"))
        lost = condition_of(node, "Ready").get("status") == "Unknown"
        leaves = deleting(node) or node["spec"].get("unschedulable")
        if has_card and not (offers or lost or leaves) and can_run(spec, node):
            yield node
