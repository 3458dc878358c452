"""What keeps Karpenter or the Cluster Autoscaler from removing a node. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple

import yaml
from noctaya_api.duration import parse_duration
from noctaya_api.v1alpha1.label_selector import LabelSelector

from noctaya_cli.cluster.objects import path_of, seconds_since
from noctaya_cli.nodes.autoscaling import NODE_POOL
from noctaya_cli.views.objects import Object, field, integer_of, key_of

KARPENTER: Final = "Karpenter"
CLUSTER_AUTOSCALER: Final = "the Cluster Autoscaler"
_DO_NOT_DISRUPT: Final = "karpenter.sh/do-not-disrupt"
_SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
_NO_SCALE_DOWN: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
_CANDIDATE_TAINT: Final = "DeletionCandidateOfClusterAutoscaler"
_EKS_GROUP: Final = "eks.amazonaws.com/nodegroup"


class Keeper(NamedTuple):
    """What keeps a node, and how to end that."""

    what: str
    remedy: str
    is_lasting: bool = True
    """False if the autoscaler may end it by itself."""


@dataclass(frozen=True, kw_only=True)
class Autoscalers:
    """The pools that may grow and shrink."""

    node_pools: dict[str, Object]
    """The spec of each of Karpenter's NodePools, by name."""
    groups: dict[str, Object]
    """The sizes of each of the Cluster Autoscaler's node groups, by the cloud's name."""

    def of(self, node: Object) -> str:
        """Name the autoscaler that may remove a node; empty for a fixed node."""
        if pool := field(node, "metadata", "labels").get(NODE_POOL):
            return "" if "replicas" in self.node_pools.get(pool, {}) else KARPENTER
        taints = {taint.get("key") for taint in field(node, "spec").get("taints") or ()}
        return CLUSTER_AUTOSCALER if self._group(node) or _CANDIDATE_TAINT in taints else ""

    def setting_that_keeps(self, node: Object) -> Keeper | None:
        """Find the setting of a node or its pool that keeps even an empty node."""
        annotation = _DO_NOT_DISRUPT if self.of(node) == KARPENTER else _NO_SCALE_DOWN
        if field(node, "metadata", "annotations").get(annotation) == "true":
            remedy = f"Run `kubectl annotate node {key_of(node)[1]} {annotation}-`."
            return Keeper(f"its annotation {annotation} keeps it", remedy)
        pool = field(node, "metadata", "labels").get(NODE_POOL, "")
        if field(self.node_pools, pool, "disruption").get("consolidateAfter") == "Never":
            return Keeper(f"NodePool {pool} never consolidates", "Set its disruption.consolidateAfter.")
        group = self._group(node)
        if 0 < integer_of(group.get("cloudProviderTarget")) <= integer_of(group.get("minSize")):
            return Keeper("its node group is at its minimum size", "Set the group's minimum to 0.")
        return None

    def _group(self, node: Object) -> Object:
        """Find a node's group by the clouds' naming, since no label of a node holds the group's name."""
        name, eks = key_of(node)[1], field(node, "metadata", "labels").get(_EKS_GROUP)
        for group, sizes in self.groups.items():
            # GKE and AKS begin a node's name with its group's name. EKS appends a UUID to the label.
            prefix = group.rpartition("/")[2].removesuffix("grp")
            if name.startswith(prefix) or (eks and group.rsplit("-", 5)[0] == f"eks-{eks}"):
                return sizes
        return {}


def groups_of(status: Object) -> dict[str, Object]:
    """Read the groups that can change their size from the Cluster Autoscaler's status ConfigMap."""
    try:
        groups = field(yaml.safe_load(field(status, "data").get("status", ""))).get("nodeGroups")
    except yaml.YAMLError:  # before version 1.30 the status was prose
        return {}
    sizes = {str(field(each).get("name")): field(each, "health") for each in groups or ()}
    return {
        name: each
        for name, each in sizes.items()
        if integer_of(each.get("maxSize")) > integer_of(each.get("minSize"))
    }


def pod_keepers(
    pods: Sequence[Object], autoscaler: str, budgets: Sequence[Object], now: datetime
) -> list[Keeper]:
    """List the Pods that keep their node, beginning with those that the autoscaler may not evict."""
    blocking, movable = [], []
    for pod in pods:
        name = f"Pod {path_of(pod)}"
        if obstacle := next(_obstacles(pod, autoscaler, budgets, now), ""):
            remedy = "Move the Pod, and taint the pool so that only Pods that need an accelerator run there."
            blocking.append(Keeper(f"{name} keeps it: {obstacle}", remedy))
        elif not _belongs_to_node(pod):
            remedy = "Make room on other nodes, and taint the pool so that such Pods stay off it."
            movable.append(
                Keeper(f"{name} keeps it until {autoscaler} moves that Pod", remedy, is_lasting=False)
            )
    return [*blocking, *movable]


def _obstacles(pod: Object, autoscaler: str, budgets: Sequence[Object], now: datetime) -> Iterator[str]:
    """Yield the reasons for which the autoscaler may not evict a Pod."""
    if autoscaler == KARPENTER and _forbids_disruption(pod, now):  # also a DaemonSet's Pod
        yield f"the Pod has the annotation {_DO_NOT_DISRUPT}"
    if _belongs_to_node(pod):
        return
    covering = [budget for budget in budgets if _covers(budget, pod)]
    # Kubernetes refuses to evict a Pod that has two budgets.
    if len(covering) > 1 or any(not field(each, "status").get("disruptionsAllowed") for each in covering):
        yield f"PodDisruptionBudget {path_of(covering[0])} allows no eviction"
    annotations = field(pod, "metadata", "annotations")
    if autoscaler == KARPENTER or annotations.get(_SAFE_TO_EVICT) == "true":
        return
    if annotations.get(_SAFE_TO_EVICT) == "false":
        yield f"the Pod has the annotation {_SAFE_TO_EVICT}: false"
    if not _owner_kinds(pod):
        yield "the Pod has no controller"
    if key_of(pod)[0] == "kube-system" and not covering:
        yield "the Pod is in kube-system and has no PodDisruptionBudget"
    expendable = annotations.get(f"{_SAFE_TO_EVICT}-local-volumes", "").split(",")
    for volume in field(pod, "spec").get("volumes") or ():
        on_disk = "emptyDir" in volume and field(volume, "emptyDir").get("medium") != "Memory"
        if (on_disk or "hostPath" in volume) and volume.get("name") not in expendable:
            yield f"the Pod has the local volume {volume.get('name')}"


def _forbids_disruption(pod: Object, now: datetime) -> bool:
    """Read Karpenter's annotation, which is `true` or a duration from the Pod's start."""
    value = field(pod, "metadata", "annotations").get(_DO_NOT_DISRUPT, "")
    with suppress(ValueError):
        return seconds_since(field(pod, "status").get("startTime"), now) < parse_duration(value)
    return bool(value == "true")


def _belongs_to_node(pod: Object) -> bool:
    """Tell a DaemonSet's Pod or a mirror Pod, which goes with its node, from other Pods."""
    is_mirror = "kubernetes.io/config.mirror" in field(pod, "metadata", "annotations")
    return is_mirror or not _owner_kinds(pod).isdisjoint({"DaemonSet", "Node"})


def _owner_kinds(pod: Object) -> set[str]:
    return {str(owner.get("kind")) for owner in field(pod, "metadata").get("ownerReferences") or ()}


def _covers(budget: Object, pod: Object) -> bool:
    selector = field(budget, "spec").get("selector")
    if selector is not None and key_of(budget)[0] == key_of(pod)[0]:
        with suppress(ValueError):
            return LabelSelector.model_validate(selector).matches(field(pod, "metadata", "labels"))
    return False
