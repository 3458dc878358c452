"""Judges whether a replica could leave a node that is not ready, or on which it fails to start."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.copies.judgment import judge_copies
from noctaya_operator.kube.objects import Object, condition_holds, key_of
from noctaya_operator.kube.pods import devices_of, node_of, template_of
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.room.placement import can_mount, can_run, tolerated

_TAINTS: Final = frozenset({"node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"})


@dataclass(frozen=True, kw_only=True)
class LostNode:
    """A node that is not ready, and has a replica or the weights of the service."""

    name: str
    has_weights: bool = False
    """Whether replicas can run nowhere else."""
    stays: str = ""
    """Why a replica is not moved from it; empty if it is."""
    holds_disk: bool = False
    """Whether the only cache is still attached to it, so that no replica can start on another node."""
    tainted_at: datetime | None = None
    """Of a node that replicas may leave. Kubernetes withholds the taint when many nodes fail at once."""


def describe_loss(facts: Facts, name: str, node: Object | None) -> LostNode:
    """Judge what a node that is not ready means for a service. `node` is None if it can't be read."""
    if node is None:
        return LostNode(name=name, stays="the operator can't read nodes")
    plan = facts.plan
    volumes = _binding_volumes(facts)
    others = [other for other in facts.other_nodes.nodes if key_of(other).name != name]
    # The affinity between replicas also counts a Pod that is terminating.
    has_engine = any(node_of([pod]) == name for pod in facts.engines)
    shares_node = plan.kept_on_one_node and has_engine
    only_there = (
        bool(others) and can_mount(node, volumes) and not any(can_mount(each, volumes) for each in others)
    )
    if plan.node == name or (shares_node and not _can_change_claim(facts)) or only_there:
        return LostNode(name=name, has_weights=True, stays="the weights are tied to that node")
    pod = template_of(facts.deployment).get("spec") or {}
    taints = [
        taint
        for taint in node["spec"].get("taints") or ()
        if taint.get("key") in _TAINTS and taint.get("effect") == "NoExecute"
    ]
    if any(tolerated(taint, pod.get("tolerations") or ()) for taint in taints):
        return LostNode(name=name, stays="the replica's tolerations keep it there")
    if not any(_suits(pod, other, volumes) for other in others):
        return LostNode(name=name, stays="no other node suits the replica")
    added = [datetime.fromisoformat(taint["timeAdded"]) for taint in taints if taint.get("timeAdded")]
    holds_disk = has_engine and plan.has_local_claim and not _can_change_claim(facts)
    return LostNode(name=name, holds_disk=holds_disk, tainted_at=min(added, default=None))


def has_other_node(facts: Facts, name: str) -> bool:
    """Tell whether a replica on the node of that name could run on another, and have its weights there."""
    pod = template_of(facts.deployment).get("spec") or {}
    if pod.get("nodeName"):
        return False
    volumes = _binding_volumes(facts)
    return any(_suits(pod, node, volumes) for node in facts.other_nodes.nodes if key_of(node).name != name)


def _binding_volumes(facts: Facts) -> Sequence[Object]:
    """List the volumes that the next replica would have to reach."""
    return () if _can_change_claim(facts) else facts.other_nodes.volumes


def _can_change_claim(facts: Facts) -> bool:
    """Tell whether the cache has another complete copy, or may get one."""
    inventory = judge_copies(facts).inventory
    if inventory is None:
        return False
    if inventory.spares:
        return True
    has_weights = job_state(facts.job) is JobState.COMPLETE and not inventory.has_lost_mounted
    return has_weights and inventory.limit > 1 and not inventory.is_paused


def _suits(pod: Object, node: Object, volumes: Sequence[Object]) -> bool:
    """Whether the Pod could run there. Room is left to the scheduler and to turns."""
    has_devices = all(node["status"]["allocatable"].get(resource) for resource in devices_of(pod))
    return condition_holds(node, "Ready") and has_devices and can_run(pod, node, volumes)
