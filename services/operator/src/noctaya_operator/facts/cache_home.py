"""Finds the node or the zone to which a cache ties the engine. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from noctaya_operator.facts.engine_nodes import (
    Needs,
    engine_needs,
    is_large_enough,
    short_resources,
    suits_engine,
)
from noctaya_operator.facts.stranded import zones_of
from noctaya_operator.kube.objects import Object, condition_holds, key_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.room.placement import can_mount


@dataclass(frozen=True, kw_only=True)
class CacheHome:
    """The one node, or else the one zone, from which a cache can be mounted."""

    node: str | None
    zone: str | None
    reachable: frozenset[str]
    """The names of the nodes there."""
    closure: str
    """Why no node there takes the engine, whatever runs on it; empty if one does."""
    is_large_enough: bool
    """Whether a node there could hold the engine."""
    rules_out_nodes: bool
    """Whether a node elsewhere would suit the engine."""

    @property
    def place(self) -> str:
        """Where it is, in words."""
        return f"on node {self.node}" if self.node else f"in zone {self.zone}"


def cache_home(
    plan: ServicePlan, homes: set[str], volumes: Sequence[Object], nodes: Sequence[Object]
) -> CacheHome | None:
    """Describe the place of a cache, which is None unless it has just one. `homes` are its only nodes."""
    places = homes or zones_of(volumes)
    if len(places) != 1:
        return None
    (place,) = places

    def is_there(node: Object) -> bool:
        return can_mount(node, volumes) if volumes else key_of(node).name == place

    needs = engine_needs(plan)
    unpinned = replace(plan, node="")
    large = [node for node in nodes if is_large_enough(node, needs)]
    there = list(filter(is_there, nodes))
    return CacheHome(
        node=place if homes else None,
        zone=None if homes else place,
        reachable=frozenset(key_of(node).name for node in there),
        closure=_closure(there if homes else list(filter(is_there, large)), needs),
        is_large_enough=any(map(is_there, large)),
        rules_out_nodes=any(suits_engine(unpinned, node) for node in large if not is_there(node)),
    )


def _closure(nodes: Sequence[Object], needs: Needs) -> str:
    if not nodes:
        return "no node there offers what the engine needs"
    ready = [node for node in nodes if condition_holds(node, "Ready")]
    if not ready:
        return f"node {key_of(nodes[0]).name} is not ready"
    if all(node["spec"].get("unschedulable") for node in ready):
        return f"node {key_of(ready[0]).name} is cordoned"
    if not any(is_large_enough(node, needs) for node in ready):
        return f"node {key_of(ready[0]).name} offers too little {short_resources(ready[0], needs)[0]}"
    return ""
