"""The Eviction API with its disruption budgets, and the deletion of a namespace."""

from __future__ import annotations

import asyncio

from noctaya_operator.kube.resources import PDBS, PODS

from world.kubernetes.garbage import delete
from world.kubernetes.state import CORDON, Node, Pod, State, selects

RETRY_SECONDS = 5
"""After which `kubectl drain` asks again for an eviction that a budget has refused."""


def evict_from(state: State, node: Node) -> None:
    """Evict those Pods of a node whose budgets allow it. They get their grace periods."""
    for pod in list(state.pods.values()):
        if pod.node is node and not pod.is_leaving and not _is_protected(state, pod):
            state.set_condition(pod, "DisruptionTarget", True, reason="EvictionByEvictionAPI")
            state.delete_pod(pod)


async def keep_evicting(state: State, node: Node) -> None:
    """Return once a node has no Pod left, or is no longer cordoned."""
    while CORDON in node.taints and state.pods_on(node):
        await asyncio.sleep(RETRY_SECONDS)
        if CORDON in node.taints:
            evict_from(state, node)


def empty_namespace(state: State, namespace: str, *, spared: str) -> None:
    """Delete all objects of a namespace at once, except those of one name."""
    for resource, key, obj in state.store.everything():
        if key.namespace != namespace or key.name == spared:
            continue
        if resource == PODS:
            state.delete_pod(state.pods[key])
        else:
            delete(state, resource, obj)


def _is_protected(state: State, pod: Pod) -> bool:
    neighbours = [each for each in state.pods.values() if each.key.namespace == pod.key.namespace]
    for budget in state.store.all(PDBS, pod.key.namespace):
        spec = budget["spec"]
        covered = [each for each in neighbours if selects(spec["selector"], each.labels)]
        if pod not in covered:
            continue
        if not pod.is_ready and spec.get("unhealthyPodEvictionPolicy") == "AlwaysAllow":
            continue
        if sum(each.is_ready for each in covered if each is not pod) < spec["minAvailable"]:
            return True
    return False
