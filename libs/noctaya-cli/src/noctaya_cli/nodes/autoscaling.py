"""What adds and removes a pool's nodes, and which labels it knows before a node exists. Pure."""

import math
import operator
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_core.cluster.pool_labels import GROUP_LABELS

from noctaya_cli.nodes.labels import (
    AWS_FAMILY_LABELS,
    CLOUD_PRODUCT_LABELS,
    INSTANCE_TYPE,
    instance_product,
)

NODE_POOL: Final = "karpenter.sh/nodepool"
NODE_MINUTES: Final = 15
"""How long Karpenter and the Cluster Autoscaler wait for a node that they have asked for."""
_LATE_LABEL: Final = re.compile(
    r"kubernetes\.io/hostname|(nvidia\.com|(beta\.)?amd\.com|gpu\.intel\.com|feature\.node\.kubernetes\.io)/.*"
)
_COMPARISONS: Final = {"Gt": operator.gt, "Lt": operator.lt, "Gte": operator.ge, "Lte": operator.le}


@dataclass(frozen=True, kw_only=True)
class Autoscaling:
    """What is known of the autoscaler of a pool. Only a NodePool that was read fills more than its name."""

    node_pool: str = ""
    """The name of Karpenter's NodePool; empty for another autoscaler."""
    requirements: tuple[Mapping[str, Any], ...] = ()
    weight: int = 0
    consolidate_after: str = ""
    """How long an empty node stays: a duration or `Never`; empty if unknown."""
    most_nodes: float = math.inf
    """How many nodes of this kind the NodePool's limits allow."""
    obstacle: str = ""
    """Why the NodePool can add no node, as a clause."""
    is_presumed: bool = False
    """Whether only a cloud's labels suggest an autoscaler, so that the pool may have a fixed size."""


def autoscaling_of(labels: Mapping[str, str]) -> Autoscaling | None:
    """Tell from its labels whether a node is rented. No label says whether a cloud's group scales."""
    if NODE_POOL in labels:
        return Autoscaling(node_pool=labels[NODE_POOL])
    is_rented = labels.keys() & {*GROUP_LABELS, *CLOUD_PRODUCT_LABELS} or instance_product(labels)
    return Autoscaling(is_presumed=True) if is_rented else None


def lasting_selector(labels: Mapping[str, str]) -> dict[str, str]:
    """Choose the labels that lead to a rented node's card even when its pool is empty."""
    if NODE_POOL not in labels:
        return _first(labels, (*CLOUD_PRODUCT_LABELS, *GROUP_LABELS, INSTANCE_TYPE))
    # A NodePool may mix cards. The sizes of a family have the same card, unless they are fractions of it.
    families = [key for key in AWS_FAMILY_LABELS if not labels.get(key, "").endswith("f")]
    return {NODE_POOL: labels[NODE_POOL]} | _first(labels, (*families, INSTANCE_TYPE, *CLOUD_PRODUCT_LABELS))


def late_labels(keys: Iterable[str]) -> list[str]:
    """List the labels that only a running node has: its host name, and those that a DaemonSet adds."""
    return [key for key in keys if _LATE_LABEL.fullmatch(key)]


def admits(requirements: Iterable[Mapping[str, Any]], labels: Mapping[str, str]) -> bool:
    """Tell whether a NodePool's requirements allow these labels. Those on other keys don't count."""
    return all(_allows(each, labels[each["key"]]) for each in requirements if each["key"] in labels)


def _allows(requirement: Mapping[str, Any], value: str) -> bool:
    kind, values = requirement["operator"], requirement.get("values") or ()
    if compare := _COMPARISONS.get(kind):
        return value.isdecimal() and all(
            each.isdecimal() and compare(int(value), int(each)) for each in values
        )
    return {"In": value in values, "NotIn": value not in values, "DoesNotExist": False}.get(kind, True)


def _first(labels: Mapping[str, str], keys: Iterable[str]) -> dict[str, str]:
    return next(({key: labels[key]} for key in keys if labels.get(key)), {})
