"""Decides whether a replica leaves a node that is not ready.

Kubernetes waits five minutes before it evicts a Pod. A shorter toleration would change every Pod template,
and would also evict replicas that have nowhere else to go and may be back in a moment. So the operator
deletes the Pod, and only if another node suits it. It waits for the node's NoExecute taint, which Kubernetes
withholds when many nodes fail at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.conditions import StepReason

from noctaya_operator.decide.placement import can_mount, can_run, tolerated
from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.kube.objects import Object, condition_holds, condition_of, key_of
from noctaya_operator.kube.pods import active, devices_of, node_of, template_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.snapshot import LostNode, Snapshot, engines

MOVE_AFTER: Final = timedelta(seconds=30)
"""From the taint, which comes 30 to 50 s after the node has gone: a minute's absence moves nothing."""
_TAINTS: Final = frozenset({"node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"})


def unreported(pod: Object) -> bool:
    """Whether the control plane has marked a Pod unready. A kubelet would also update ContainersReady."""
    ready = condition_of(pod, "Ready")
    gated = ready.get("reason") == "ReadinessGatesNotReady"
    return ready.get("status") == "False" and condition_holds(pod, "ContainersReady") and not gated


def describe_loss(
    snapshot: Snapshot, node: Object, nodes: Sequence[Object], volumes: Sequence[Object]
) -> LostNode:
    """What a node that is not ready means for a service, given all nodes and the service's volumes."""
    plan, name = snapshot.plan, key_of(node).name
    others = [other for other in nodes if key_of(other).name != name]
    # The affinity between replicas also counts a Pod that is terminating.
    shares_node = plan.kept_on_one_node and any(node_of([pod]) == name for pod in engines(snapshot.pods))
    only_there = (
        bool(others) and can_mount(node, volumes) and not any(can_mount(each, volumes) for each in others)
    )
    if plan.node == name or shares_node or only_there:
        return LostNode(name=name, has_weights=True, stays="the weights are tied to that node")
    backend = snapshot.objects.get(plan.names.backend)
    pod = backend["spec"]["template"]["spec"] if backend else {}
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
    return LostNode(name=name, move_at=min(added) + MOVE_AFTER if added else None)


def has_other_node(snapshot: Snapshot, name: str, nodes: Sequence[Object], volumes: Sequence[Object]) -> bool:
    """Tell whether a replica on the node of that name could run on another, and have its weights there."""
    pod = template_of(snapshot.objects.get(snapshot.plan.names.backend)).get("spec") or {}
    if pod.get("nodeName"):
        return False
    return any(_suits(pod, node, volumes) for node in nodes if key_of(node).name != name)


def _suits(pod: Object, node: Object, volumes: Sequence[Object]) -> bool:
    """Whether the Pod could run there. Room is left to the scheduler and to turns."""
    has_devices = all(node["status"]["allocatable"].get(resource) for resource in devices_of(pod))
    return condition_holds(node, "Ready") and has_devices and can_run(pod, node, volumes)


def evictions(snapshot: Snapshot) -> Iterator[Write]:
    """The deletions of replicas that are due to move."""
    due = {node.name for node in snapshot.lost_nodes if node.move_at and node.move_at <= snapshot.now}
    for pod in filter(active, engines(snapshot.pods)):
        if node_of([pod]) in due:
            yield Write(Verb.DELETE, ObjectRef(PODS, key_of(pod)), StepReason.DELETE_LOST_POD, pod)


def next_eviction(snapshot: Snapshot) -> float | None:
    """Seconds until a replica is due to move."""
    waits = ((node.move_at - snapshot.now).total_seconds() for node in snapshot.lost_nodes if node.move_at)
    return min((wait for wait in waits if wait > 0), default=None)
