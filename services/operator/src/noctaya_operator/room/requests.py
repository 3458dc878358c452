"""What a waiting Pod asks for, in a form that is equal for Pods with the same choice of nodes."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api import names
from noctaya_core.cluster.cards import GPU_MEMORY, HAMI, plugin_of
from noctaya_core.turns import Place

from noctaya_operator.kube.objects import Object, annotations_of, condition_of, labels_of, metadata_of
from noctaya_operator.kube.pods import finished, insufficient
from noctaya_operator.plan.turns import Shortage
from noctaya_operator.room.claims import DeviceRequest, Wanted, device_class_of
from noctaya_operator.room.placement import selects_pod
from noctaya_operator.room.pods import (
    CPU,
    FOREIGN,
    MEMORY,
    POD_COUNT,
    REQUIRED,
    amount_of,
    likeliest_accelerator,
)
from noctaya_operator.room.quotas import HAMI_MEMORY, REFUSED_BY, Quota
from noctaya_operator.room.shares import FILTERS

KUEUE_GATE: Final = "kueue.x-k8s.io/admission"
KUEUE_QUEUE: Final = "kueue.x-k8s.io/queue-name"
MISSED_HAMI: Final = (
    "HAMi's webhook did not give the Pod to HAMi's scheduler, so the Pod is replaced until it does; "
    "check that HAMi runs, and that its webhook covers this namespace"
)
_HOSTNAME: Final = "kubernetes.io/hostname"


@dataclass(frozen=True, kw_only=True)
class Request:
    """Everything about a waiting Pod that its options depend on."""

    accelerator: str
    """Its `main_resource`, which is memory for a Pod on CPUs."""
    amounts: tuple[tuple[str, int], ...]
    """Its requests, the accelerator first."""
    placement: str
    """JSON of its selectors, node affinity and tolerations, and of its PersistentVolumes."""
    only: frozenset[str] | None
    """The nodes that affinity to its service's other Pods allows; None for all."""
    never: frozenset[str]
    """The nodes that anti-affinity to them rules out."""
    gpu_filters: tuple[tuple[str, str], ...]
    quota: tuple[tuple[Place, int], ...]
    """What it needs of quotas and queues, beyond what it is already charged."""
    gpu_memory_quotas: tuple[tuple[Place, int], ...]
    """HAMi's quotas on memory, with their sizes. What a whole GPU takes of them depends on the GPU."""
    exists: bool
    reported: bool
    """Whether the scheduler says that nodes lack its accelerator. Used only where facts are missing."""
    unchecked: str
    """A requirement that turns can't evaluate, and that may be why the Pod waits; empty for none."""
    devices: tuple[DeviceRequest, ...]
    """What its resource claims have yet to be given."""
    obstacle: Shortage | None
    """Why its resource claims or its queue rule out a turn; None if they don't."""
    undecided: bool
    """Whether the scheduler has yet to look at its resource claims."""
    foreign_labels: tuple[tuple[str, str], ...] | None
    """The labels of another workload's Pod, for which no missing fact is guessed; None for a replica."""


def accelerators_of(pod: Object) -> tuple[str, int] | None:
    """The runtime's resource in a pruned Pod, and its amount."""
    devices = (pod.get("spec") or {}).get("devices")
    if not devices:
        return None
    name = likeliest_accelerator(devices) if len(devices) > 1 else next(iter(devices))
    return name, amount_of(name, str(devices[name]))


def main_resource(pod: Object) -> tuple[str, int]:
    """Name the resource that holds a pruned Pod's model, with its amount: accelerators, or else memory."""
    return accelerators_of(pod) or (MEMORY, pod["spec"].get("requests", {}).get(MEMORY, 0))


def amounts_on_node(pod: Object) -> dict[str, int]:
    """What a pruned Pod takes of its node, the main resource first."""
    first = [] if device_class_of(pod) else [main_resource(pod)]
    return {**dict(first), **pod["spec"].get("requests", {}), POD_COUNT: 1}


def reported_short(pod: Object) -> bool:
    """Whether the scheduler says that nodes lack a pruned Pod's main resource or its card's memory."""
    if device_class_of(pod):
        return "cannot allocate all claims" in _scheduler_message(pod)
    return main_resource(pod)[0] in insufficient(_scheduler_message(pod)) or lacks_card_memory(pod)


def lacks_card_memory(pod: Object) -> bool:
    """Whether the scheduler says that nodes lack the memory of a shared card."""
    return GPU_MEMORY in insufficient(_scheduler_message(pod))


def _scheduler_message(pod: Object) -> str:
    return str(condition_of(pod, "PodScheduled").get("message"))


def missed_hami(pod: Object, nodes: Iterable[Object]) -> bool:
    """Tell whether the default scheduler looks on the nodes for a share of a GPU that only HAMi counts."""
    if pod["spec"].get("nodeName") or "schedulerName" in pod["spec"]:
        return False
    plugin = plugin_of(main_resource(pod)[0])
    if plugin is None or plugin.name != HAMI.name:
        return False
    lacking = insufficient(_scheduler_message(pod)).intersection(plugin.per_gpu)
    # What a device plugin advertises can really run out, and a new Pod would fare no better.
    return bool(lacking) and bool(lacking.difference(*(node["status"]["allocatable"] for node in nodes)))


def lacks_accelerators(pod: Object) -> bool:
    """Say whether a waiting Pod has accelerators, and the scheduler doesn't blame memory or CPUs instead."""
    blamed = insufficient(_scheduler_message(pod)) & {MEMORY, CPU}
    return accelerators_of(pod) is not None and (reported_short(pod) or not blamed)


def gates_of(pod: Object) -> list[str]:
    """The names of its scheduling gates."""
    return [str(gate.get("name")) for gate in pod["spec"].get("schedulingGates") or ()]


def kueue_queue(pod: Object) -> tuple[str, str] | None:
    """The namespace and name of its LocalQueue; None without one."""
    queue = labels_of(pod).get(KUEUE_QUEUE)
    return (str(metadata_of(pod).get("namespace")), queue) if queue else None


def request_of(
    pod: Object,
    *,
    volumes: Sequence[Object] = (),
    unusable_claim: str = "",
    siblings: Iterable[Object] = (),
    admitted: Iterable[Object] = (),
    quotas: Sequence[Quota] = (),
    wanted: Wanted | None = None,
) -> Request:
    """The request of a pruned Pod.

    Args:
        pod: a Pod without a node, or a stand-in.
        volumes: the PersistentVolumes of its claims.
        unusable_claim: the name of a claim that is missing, or that should be bound and is not.
        siblings: the Pods of its service.
        admitted: replicas that Kueue has admitted from its queue.
        quotas: those of its namespace.
        wanted: what its resource claims need.
    """
    spec, annotations = pod["spec"], annotations_of(pod)
    foreign, claimed = FOREIGN in spec, bool(device_class_of(pod))
    unread = (foreign or claimed) and "resourceClaims" in spec
    wanted = wanted or Wanted(obstacle="its resource claims have not been read" if unread else "")
    # An allocated claim ties a Pod to nodes as a volume does.
    volumes = [*volumes, *({"spec": {"nodeAffinity": {"required": each}}} for each in wanted.node_selectors)]
    exists = REFUSED_BY not in spec
    tolerations = list(spec.get("tolerations") or ())
    if KUEUE_GATE in gates_of(pod) or not exists:
        # Kueue adds the tolerations of a ResourceFlavor only when it admits the Pod.
        for replica in admitted:
            tolerations += [
                each for each in replica["spec"].get("tolerations", ()) if each not in tolerations
            ]
    affinity = spec.get("affinity") or {}
    placement = {
        "nodeSelector": spec.get("nodeSelector"),
        "tolerations": tolerations,
        "affinity": {"nodeAffinity": affinity.get("nodeAffinity")},
    }
    only, never, other_terms = _beside_siblings(pod, siblings)
    unchecked = spec.get("unchecked") or ("an affinity to other Pods" if other_terms else "")
    if unusable_claim:
        unchecked = f"the unbound claim {unusable_claim}"
    needs = (quota.pools(quota.needed(pod)) for quota in quotas)
    sizes = (pool for quota in quotas for pool in quota.pools(quota.available).items())
    return Request(
        accelerator=main_resource(pod)[0],
        amounts=tuple(amounts_on_node(pod).items()),
        placement=json.dumps([placement, volumes]),
        only=only,
        never=never,
        gpu_filters=tuple((name, annotations[name]) for name in FILTERS if name in annotations),
        quota=tuple(need for pools in needs for need in pools.items()) + wanted.fixed,
        gpu_memory_quotas=tuple((place, size) for place, size in sizes if place[0] == HAMI_MEMORY),
        exists=exists,
        reported=not foreign and reported_short(pod),
        unchecked=unchecked,
        devices=wanted.requests,
        obstacle=Shortage(wanted.obstacle) if wanted.obstacle else None,
        undecided=claimed and not condition_of(pod, "PodScheduled"),
        foreign_labels=tuple(labels_of(pod).items()) if foreign else None,
    )


def _beside_siblings(
    pod: Object, siblings: Iterable[Object]
) -> tuple[frozenset[str] | None, frozenset[str], bool]:
    """The only nodes and the excluded nodes by the Pod's terms on its own service, and if it has others."""
    affinity = pod["spec"].get("affinity") or {}
    placed = [each for each in siblings if each["spec"].get("nodeName") and not finished(each)]
    only: frozenset[str] | None = None
    never: frozenset[str] = frozenset()
    others = False
    for kind in ("podAffinity", "podAntiAffinity"):
        for term in (affinity.get(kind) or {}).get(REQUIRED) or ():
            if not _selects_siblings(term, pod):
                others = True
                continue
            nodes = frozenset(
                each["spec"]["nodeName"] for each in placed if selects_pod(term, labels_of(each))
            )
            if kind == "podAntiAffinity":
                never |= nodes
            elif nodes or not selects_pod(term, labels_of(pod)):
                # The first Pod that matches its own term may go anywhere.
                only = nodes if only is None else only & nodes
    return only, never, others


def _selects_siblings(term: Mapping[str, Any], pod: Object) -> bool:
    selector = term.get("labelSelector") or {}
    service = (selector.get("matchLabels") or {}).get(names.LABEL_LLMSERVICE)
    return (
        term.keys() == {"labelSelector", "topologyKey"}
        and term["topologyKey"] == _HOSTNAME
        and service is not None
        and service == labels_of(pod).get(names.LABEL_LLMSERVICE)
    )
