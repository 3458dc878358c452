"""A card whose memory the node declares as an extended resource. See docs/decisions/0092.

The scheduler keeps the sum of the Pods that request the resource, and room and turns count it like any other.
This module covers the rest: nodes that declare nothing usable, and engines that the scheduler doesn't count.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_core.cluster.cards import GPU_MEMORY

from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.kube.pods import finished, node_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import can_surge

_LEAST_MEMORY: Final = 1 << 20
"""No fraction is smaller. A node with less was given a number without a unit."""


def requested_memory(pod: Object) -> int:
    """Read the bytes of a shared card that a pruned Pod requests; 0 if it isn't counted."""
    return int(pod["spec"].get("requests", {}).get(GPU_MEMORY, 0))


def declared_memory(node: Object | None) -> int | None:
    """Read the bytes that a pruned node declares; None if it lacks the resource, or is unknown."""
    declared: int | None = node["status"]["allocatable"].get(GPU_MEMORY) if node else None
    return declared


def offers_memory(node: Object) -> bool:
    """Tell whether a node declares enough for the smallest fraction."""
    return (declared_memory(node) or 0) >= _LEAST_MEMORY


def why_no_memory(node: Object) -> str:
    """Say what is wrong with the declaration of a node that offers no memory."""
    name = key_of(node).name
    declared = declared_memory(node)
    if declared is None:
        return f"node {name} doesn't declare {GPU_MEMORY}"
    if declared == 0:
        return f"node {name} has 0 of {GPU_MEMORY}, as after a reset of its kubelet"
    return f"node {name} declares {declared} of {GPU_MEMORY}, and a number without a unit is bytes"


def can_overlap(plan: ServicePlan, engines: Iterable[Object], nodes: Mapping[str, Object]) -> bool:
    """Tell whether a plan's Pod may start beside these pruned replicas. `nodes` are those that are known.

    On a shared card, that is safe only if the scheduler counts both the old Pod and the new one.
    """
    if not can_surge(plan):
        return False
    holders = [pod for pod in engines if pod["spec"].get("devices") and node_of([pod]) and not finished(pod)]
    method = plan.runtime.spec.accelerator.method
    if method is SharingMethod.EXTENDED_RESOURCE:
        return all(map(requested_memory, holders))
    if method is not None or not plan.devices:
        return True
    return not any(_is_on_shared_card(pod, nodes) for pod in holders)


def _is_on_shared_card(pod: Object, nodes: Mapping[str, Object]) -> bool:
    return bool(requested_memory(pod)) or declared_memory(nodes.get(node_of([pod]))) is not None
