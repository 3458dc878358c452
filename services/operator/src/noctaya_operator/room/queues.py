"""Volcano's queues as pools that the replicas of all namespaces draw from. Pure.

A queue's `status.allocated` is not read: it lags behind the Pods, so our replicas could not be told from the
others. Volcano charges a Pod to its queue, and to that queue's ancestors, from its placement to its deletion.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import WaitCause
from noctaya_core.cluster.queues import DEFAULT_QUEUE, VOLCANO, Queue, lineage, queue_trouble
from noctaya_core.turns import Place

from noctaya_operator.kube.objects import Key, Object, annotations_of
from noctaya_operator.kube.pods import active
from noctaya_operator.plan.turns import Shortage
from noctaya_operator.room.pods import FOREIGN, POD_COUNT, Amounts, amounts_of, describe
from noctaya_operator.room.requests import Request

GROUP_NAME: Final = "scheduling.k8s.io/group-name"
"""The annotation in which Volcano names a Pod's PodGroup."""
QUEUE_POOL: Final = "Volcano queue"
"""How the names of these pools begin, in messages too."""


@dataclass(frozen=True, kw_only=True)
class PodGroup:
    """The Pods of one workload, which Volcano admits to a queue together."""

    queue: str
    is_gang: bool
    """Whether room for one of its Pods is not enough to start that Pod."""
    reserved: Amounts
    """What the queue keeps for it after admitting it, until its Pods have nodes."""


def pod_group_of(obj: Object) -> PodGroup:
    """Read a PodGroup object."""
    spec = obj.get("spec") or {}
    is_admitted = (obj.get("status") or {}).get("phase") == "Inqueue"
    return PodGroup(
        queue=spec.get("queue") or DEFAULT_QUEUE,
        is_gang=spec.get("minMember", 1) > 1,
        reserved=amounts_of(spec.get("minResources")) if is_admitted else {},
    )


def is_under_volcano(pod: Object) -> bool:
    """Tell whether Volcano schedules a Pod, or the Pods of a template."""
    return (pod.get("spec") or {}).get("schedulerName") == VOLCANO


@dataclass(frozen=True)
class QueuePools:
    """The queues and PodGroups, and what other workloads take. It is empty if they can't be read."""

    queues: Mapping[str, Queue] = field(default_factory=dict)
    groups: Mapping[Key, PodGroup] = field(default_factory=dict)
    taken: Mapping[Place, int] = field(default_factory=dict)

    @cached_property
    def _sizes(self) -> dict[Place, int]:
        return {
            _place(queue, resource): amount
            for queue in self.queues.values()
            for resource, amount in amounts_of(queue.capability).items()
        }

    @cached_property
    def capacity(self) -> dict[Place, int]:
        """How much of each pool there is for all our replicas together."""
        return {place: max(0, size - self.taken.get(place, 0)) for place, size in self._sizes.items()}

    def rival_namespaces(self, waiting: Iterable[Object]) -> set[str]:
        """Find the namespaces whose Pods may draw from a pool that these Pods need."""
        needed = {place for pod in waiting for place in self.charge(pod)}
        probe = {resource: 1 for resource, _ in needed}
        rivals = {name for name in self.queues if not needed.isdisjoint(self._pools(name, probe))}
        return {key.namespace for key, group in self.groups.items() if group.queue in rivals}

    def without(self, others: Iterable[Object]) -> QueuePools:
        """Take away what is charged for the pruned Pods of other workloads."""
        taken = Counter[Place]()
        admitted: dict[Key, PodGroup] = {}
        for pod in filter(active, others):
            group = self.groups.get(_group_key(pod))
            if group is not None and group.reserved:
                admitted[_group_key(pod)] = group
            elif pod["spec"].get("nodeName"):
                taken.update(self.charge(pod))
        for group in admitted.values():
            taken.update(self._pools(group.queue, group.reserved))
        return replace(self, taken=taken)

    def charge(self, pod: Object) -> dict[Place, int]:
        """Work out what a pruned Pod takes once it has a node."""
        if not is_under_volcano(pod):
            return {}
        return self._pools(self._queue_of(pod), {**pod["spec"].get("requests", {}), POD_COUNT: 1})

    def add_to(self, request: Request, pod: Object) -> Request:
        """Add what a waiting Pod needs of its queue, or the reason why no turn would start it."""
        if not is_under_volcano(pod):
            return request
        name = self._queue_of(pod)
        group = self.groups.get(_group_key(pod))
        if name and self.queues and (trouble := queue_trouble(name, self.queues)):
            return replace(request, obstacle=Shortage(str(trouble), WaitCause.RESOURCE_QUOTA))
        if FOREIGN in pod["spec"] and (group is None or group.is_gang):
            return replace(request, obstacle=Shortage("it may be waiting for the other Pods of its PodGroup"))
        needs = self._needs(pod)
        if shortage := self._shortage(needs):
            return replace(request, obstacle=shortage)
        return replace(request, quota=(*request.quota, *needs.items()))

    def used_by(self, replicas: Iterable[Object]) -> Counter[Place]:
        """Add up what placed replicas take."""
        used = Counter[Place]()
        for pod in filter(is_under_volcano, replicas):
            used.update(self.charge(pod))
        return used

    def why_full(self, pod: Object, used: Counter[Place]) -> Shortage | None:
        """Name the queue of which our replicas leave too little for a waiting Pod; None for none."""
        needs = self._needs(pod)
        for (resource, pool), amount in needs.items():
            if used[resource, pool] + amount > self.capacity[resource, pool]:
                return self._shortage(needs) or Shortage(
                    f"other Pods fill the {pool}", WaitCause.QUEUE_IN_USE
                )
        return None

    def _needs(self, pod: Object) -> dict[Place, int]:
        """Work out what a waiting Pod has yet to get."""
        needs = self.charge(pod)
        group = self.groups.get(_group_key(pod))
        if group is None or not group.reserved:
            return needs
        if FOREIGN in pod["spec"]:
            return {}  # its reservation is part of `taken`
        # Volcano has admitted it, so the ancestors have room, or the hierarchy is turned off.
        own = f"{QUEUE_POOL} {group.queue}"
        return {(resource, pool): amount for (resource, pool), amount in needs.items() if pool == own}

    def _shortage(self, needs: Mapping[Place, int]) -> Shortage | None:
        """Say what a queue would lack even if all our replicas stopped; None for nothing."""
        for place, amount in needs.items():
            if amount <= self.capacity[place]:
                continue
            resource, pool = place
            wanted = describe(resource, amount, round_up=True)
            left = describe(resource, self.capacity[place])
            if amount > self._sizes[place]:
                text = f"it needs {wanted} of {resource}, and the {pool} has {left} for models"
                return Shortage(text, WaitCause.RESOURCE_QUOTA)
            has = f"which has {left} of {resource} for models, and it needs {wanted}"
            return Shortage(f"other Pods fill the {pool}, {has}", WaitCause.QUEUE_IN_USE)
        return None

    def _queue_of(self, pod: Object) -> str:
        """The PodGroup has the last word, since a namespace or an owner can name the queue too."""
        group = self.groups.get(_group_key(pod))
        return group.queue if group else annotations_of(pod).get(names.ANNOTATION_VOLCANO_QUEUE, "")

    def _pools(self, name: str, amounts: Amounts) -> dict[Place, int]:
        return {
            _place(queue, resource): amount
            for queue in lineage(name, self.queues)
            for resource, amount in amounts.items()
            if resource in queue.capability
        }


def _group_key(pod: Object) -> Key:
    return Key(pod["metadata"]["namespace"], annotations_of(pod).get(GROUP_NAME, ""))


def _place(queue: Queue, resource: str) -> Place:
    return resource, f"{QUEUE_POOL} {queue.name}"
