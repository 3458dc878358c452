"""Whether a turn would help a waiting Pod, decided from nodes, quotas, queues and Pods. Pure.

All Pods here are pruned, as the watch cache keeps them.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from noctaya_api import names
from noctaya_core.cluster.quotas import exceeded_quota
from noctaya_core.turns import Option, Place

from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    condition_of,
    deleting,
    key_of,
    labels_of,
    metadata_of,
)
from noctaya_operator.render.backend import on_node
from noctaya_operator.room.claims import Accounts, awaits_claim, device_class_of
from noctaya_operator.room.copies import Alternatives
from noctaya_operator.room.nodes import Candidates, Fit, NodePools
from noctaya_operator.room.pods import COMPUTE, amount_of, describe, placement_of
from noctaya_operator.room.queues import QueuePools
from noctaya_operator.room.quotas import REFUSED_BY, Quota, resource_of
from noctaya_operator.room.requests import (
    KUEUE_GATE,
    KUEUE_QUEUE,
    MISSED_HAMI,
    Request,
    gates_of,
    missed_hami,
    request_of,
)

MAX_MESSAGE: Final = 300
"""Characters of a scheduler's message that go into a status."""


@dataclass(frozen=True)
class ClusterRoom:
    """The pools of nodes, shared GPUs, quotas and queues, and what each Pod uses or needs of them.

    Args:
        nodes: the pools of nodes; None if none is known.
        quotas: by namespace, for those namespaces where a quota may hold a Pod back and could be read.
        requests: of the waiting Pods.
        accounts: of resource claims.
        queues: those of Volcano.
        alternatives: of the waiting Pods that a cache ties to some nodes.
    """

    nodes: NodePools = field(default_factory=lambda: NodePools(Candidates({}), {}, {}))
    quotas: Mapping[str, Sequence[Quota]] = field(default_factory=dict)
    requests: Mapping[Key, Request] = field(default_factory=dict)
    accounts: Accounts = field(default_factory=Accounts)
    queues: QueuePools = field(default_factory=QueuePools)
    alternatives: Mapping[Key, Alternatives] = field(default_factory=dict)

    @cached_property
    def capacity(self) -> Mapping[Place, int]:
        """How much of each pool there is for all our replicas together."""
        pools = [quota.pools(quota.available) for found in self.quotas.values() for quota in found]
        pools += [dict(self.accounts.quotas), self.queues.capacity]
        others = dict(item for each in pools for item in each.items())
        return self.nodes.capacity | others if others else self.nodes.capacity

    def uses(self, pod: Object) -> Mapping[Place, int]:
        """What a placed replica takes."""
        used = self.nodes.uses(pod)
        used.update(self.accounts.held.get(key_of(pod), {}))
        used.update(self.queues.charge(pod))
        for quota in self.quotas.get(pod["metadata"]["namespace"], ()):
            used |= quota.pools(quota.charge(pod))
        return used

    def options(self, pod: Object) -> Sequence[Option]:
        """Where a waiting Pod would fit if all our replicas stopped; the same object for equal requests."""
        return self.fit(pod).options

    def shortage(self, pod: Object) -> str:
        """Why a waiting Pod has no options; empty if it has some."""
        return self.fit(pod).shortage

    def fit(self, pod: Object) -> Fit:
        """A waiting Pod's options at all copies of its cache, or its shortage with the cause."""
        if refusal := self.refusal(pod):
            return Fit((), refusal)
        key = key_of(pod)
        request = self.requests.get(key) or request_of(pod, quotas=self.quotas.get(key.namespace, ()))
        copies = self.alternatives[key].by_claim.values() if key in self.alternatives else ()
        if len(copies) > 1:
            options = tuple(option for each in copies for option in self.nodes.fit(each).options)
            if options:
                return Fit(options)
        fit = self.nodes.fit(request)
        if fit.options or fit.cause or key not in self.alternatives:
            return fit
        return self._beyond_cache(request, self.alternatives[key].anywhere) or fit

    def _beyond_cache(self, request: Request, anywhere: Request) -> Fit | None:
        """Blame the cache, and say what other nodes lack; None unless only the cache rules them out."""
        candidates = self.nodes.candidates
        if request.obstacle or candidates.of(request) or not candidates.of(anywhere):
            return None
        closed = "no node that can reach its cache is ready to take it"
        lack = self.nodes.fit(anywhere).shortage
        return Fit((), f"{closed}, and a copy on another node would not help: {lack}" if lack else closed)

    def refusal(self, pod: Object) -> str:
        """Why a quota or its scheduler keeps a waiting Pod off every node; empty if neither does."""
        if missed_hami(pod, self.nodes.candidates.nodes.values()):
            return MISSED_HAMI
        quotas = self.quotas.get(key_of(pod).namespace)
        if REFUSED_BY in pod["spec"] and quotas is None:
            return f"{_refusing_quota(pod)} refuses it, and can't be read"
        for quota in quotas or ():
            for resource, amount in quota.needed(pod).items():
                if amount > quota.available[resource]:
                    return (
                        f"it needs {describe(resource, amount, round_up=True)} of {resource}, and the "
                        f"ResourceQuota {quota.name} has {describe(resource, quota.available[resource])} "
                        "for models"
                    )
        return ""


def _refusing_quota(stand_in: Object) -> str:
    name = stand_in["spec"][REFUSED_BY]
    return f"the ResourceQuota {name}" if name else "a ResourceQuota"


def lacks_room(pod: Object) -> bool:
    """Whether a Pod has no node because a scheduler, a scheduling gate or a quota holds it back."""
    spec = pod["spec"]
    held = bool(spec.get("schedulingGates")) or condition_of(pod, "PodScheduled").get("status") == "False"
    # The scheduler says nothing of a Pod whose claim a quota refuses.
    held = held or bool(device_class_of(pod))
    return held and not spec.get("nodeName") and not deleting(pod)


def why_unplaced(pod: Object) -> str:
    """What holds a Pod back although nodes and quotas have room for it."""
    spec, gates = pod["spec"], gates_of(pod)
    if REFUSED_BY in spec:
        return f"{_refusing_quota(pod)} refused its Pod, and Kubernetes has not tried again yet"
    if KUEUE_GATE in gates:
        queue = labels_of(pod).get(KUEUE_QUEUE)
        where = f" from the queue {queue}" if queue else ""
        return f"Kueue has not admitted its Pod{where}, and turns don't see Kueue's quotas"
    if gates:
        return f"its Pod has the scheduling gate {', '.join(gates)}, and turns don't see what that waits for"
    if awaits_claim(pod):
        return "Kubernetes has not created its ResourceClaim; the events of its Pod say why"
    scheduler = f"the scheduler {spec['schedulerName']}" if "schedulerName" in spec else "the scheduler"
    queue = annotations_of(pod).get(names.ANNOTATION_VOLCANO_QUEUE)
    where = f" in the queue {queue}" if queue else ""
    condition = condition_of(pod, "PodScheduled")
    # What follows is about the scheduler's own preemption.
    message = str(condition.get("message") or condition.get("reason") or "").partition(" preemption: ")[0]
    said = f" ({message[:MAX_MESSAGE].rstrip('. ')})" if message else ""
    return f"{scheduler} has not placed its Pod{where}{said}, and turns don't see that limit"


def pod_of_template(deployment: Object) -> Object | None:
    """A stand-in for the engine's Pod that a ResourceQuota keeps a Deployment from creating.

    It has the Deployment's name, and is unschedulable since the first refusal. None if there is no such Pod.
    """
    failure, spec = condition_of(deployment, "ReplicaFailure"), deployment.get("spec") or {}
    exceeded = exceeded_quota(str(failure.get("message"))) if failure.get("status") == "True" else None
    if exceeded is None or not spec.get("replicas") or deleting(deployment):
        return None
    template = spec.get("template") or {}
    placement = placement_of(template)
    if not placement:
        return None
    # The refusal has the amounts after admission, with the defaults of LimitRanges and what webhooks add.
    for limited, quantity in exceeded.requested.items():
        if limited.startswith(("requests.", "limits.", "hugepages-")) or limited in COMPUTE:
            amounts = placement.setdefault("limits" if limited.startswith("limits.") else "requests", {})
            amounts[resource_of(limited)] = amount_of(resource_of(limited), quantity)
    if node := template["spec"].get("nodeName"):
        placement["affinity"] = on_node(node)
    since = failure.get("lastTransitionTime")
    metadata = {
        **{name: metadata_of(deployment).get(name) for name in ("name", "namespace", "uid")},
        "labels": labels_of(template),
        "annotations": annotations_of(template),
        "creationTimestamp": since,
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"nodeName": None, "containers": [], **placement, REFUSED_BY: exceeded.name},
        "status": {
            "phase": "Pending",
            "conditions": [{"type": "PodScheduled", "status": "False", "lastTransitionTime": since}],
        },
    }


class WarmRoom:
    """The room that is free, and that which `warm` services could free.

    It spares the gateways' polls and a decision about all services for Pods that no turn would help.
    """

    def __init__(
        self, room: ClusterRoom, placed: Mapping[Key, Sequence[Object]], warm: Collection[Key]
    ) -> None:
        self._free, self._freeable = Counter(room.capacity), Counter[Place]()
        self._holders = defaultdict[Place, set[Key]](set)
        for service, pods in placed.items():
            for pod in pods:
                uses = room.uses(pod)
                self._free.subtract(uses)
                if service in warm or deleting(pod):
                    self._freeable.update(uses)
                for place in uses if service in warm else ():
                    self._holders[place].add(service)

    def in_the_way(self, options: Sequence[Option]) -> set[Key]:
        """The warm services whose stop could make one of the options fit; none if one fits already."""
        found = set[Key]()
        for option in options:
            needs = option.needs.items()
            lacking = {place: need - self._free[place] for place, need in needs if need > self._free[place]}
            if not lacking:
                return set()
            if all(amount <= self._freeable[place] for place, amount in lacking.items()):
                found.update(*(self._holders[place] for place in lacking))
        return found
