"""Finds the claim and the nodes at which a further copy would help."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from noctaya_api.conditions import WaitCause
from noctaya_core.cluster.autopilot import is_autopilot_node

from noctaya_operator.facts.engine_nodes import MAX_NODES, needs_site, suits_engine
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.copies.inventory import Inventory
from noctaya_operator.judge.demand import is_wanted
from noctaya_operator.kube.objects import Object, condition_holds, key_of, labels_of
from noctaya_operator.plan.copy_record import FIRST, NUMBERS, Fill
from noctaya_operator.render.copies import HOSTNAME, ZONE

_AUTOSCALER_REFUSES = {WaitCause.NODE_LAUNCH_FAILED, WaitCause.NODE_LIMIT_REACHED, WaitCause.NO_MATCHING_POOL}


def for_next_time(inventory: Inventory) -> Fill | None:
    """Plan a copy beside a free accelerator, for a model that gets its turn. No claim makes way for it."""
    return _on_running_nodes(inventory, inventory.facts.turn_orders.free_nodes, may_replace=False)


def for_waiting_pod(inventory: Inventory) -> Fill | None:
    """Plan a copy for a Pod that gets no accelerator at any; None if no copy would help."""
    orders = inventory.facts.turn_orders
    if nodes := orders.free_nodes or orders.turn_nodes:
        return _on_running_nodes(inventory, nodes, may_replace=True)
    return _on_new_node(inventory) if may_rent(inventory.facts) else None


def for_return(inventory: Inventory) -> Fill | None:
    """Plan to bring SERVICE-cache up to date, so that it can be the only claim again."""
    nodes = nodes_at_first(inventory)
    return _fill(inventory, FIRST, nodes) if nodes and not inventory.is_complete(FIRST) else None


def nodes_at_first(inventory: Inventory) -> list[Object]:
    """List the running nodes on which the engine could use SERVICE-cache."""
    if FIRST not in inventory.claims or inventory.defect(FIRST):
        return []
    return [node for node in _engine_nodes(inventory.facts) if inventory.reaches(FIRST, node)]


def for_download(inventory: Inventory) -> int | None:
    """Find another claim for a download whose own claim no usable node can reach; None if none helps."""
    nodes = _engine_nodes(inventory.facts)
    if not nodes or any(inventory.reaches(inventory.record.mounted, node) for node in nodes):
        return None
    near = (each for each in _outdated(inventory) if any(inventory.reaches(each, node) for node in nodes))
    return next(near, None) or _free_number(inventory, may_replace=True)


def _engine_nodes(facts: Facts) -> list[Object]:
    ready = (node for node in facts.copy_places.nodes if condition_holds(node, "Ready"))
    return [node for node in ready if suits_engine(facts.plan, node)]


def is_awaited(facts: Facts) -> bool:
    """Tell whether a request or a minimum waits for a replica. A trial does not."""
    return is_wanted(facts) and not facts.turn_orders.deserted


def may_rent(facts: Facts) -> bool:
    """Tell whether an autoscaler has no node for the mounted claim, and may have one elsewhere."""
    wait = facts.pod_wait
    if wait is None or wait.download or not is_awaited(facts):
        return False
    if facts.can_roll_back and not facts.update_fit.asks_no_more:
        return False  # the edit may ask for a node that exists nowhere
    return wait.cause in _AUTOSCALER_REFUSES


def _on_running_nodes(inventory: Inventory, names: Collection[str], *, may_replace: bool) -> Fill | None:
    nodes = [node for node in inventory.facts.copy_places.nodes if key_of(node).name in names]
    complete = filter(inventory.is_complete, inventory.claims)
    if any(inventory.reaches(number, node) for number in complete for node in nodes):
        return None  # the referee has yet to see that copy
    failed_on = inventory.record.failure.nodes if inventory.record.failure else ()
    untried = [node for node in nodes if key_of(node).name not in failed_on]
    for candidates in filter(None, (untried, nodes)):
        for number in _outdated(inventory):
            if near := [node for node in candidates if inventory.reaches(number, node)]:
                return _fill(inventory, number, near)
        if free := _free_number(inventory, may_replace=may_replace):
            return _fill(inventory, free, candidates)
    return None


def _on_new_node(inventory: Inventory) -> Fill | None:
    mounted = inventory.record.mounted
    is_tied = mounted in inventory.claims and (inventory.homes(mounted) or inventory.zones(mounted))
    if not is_tied or not needs_site(inventory.facts.plan):
        return None
    failure = inventory.record.failure
    outdated = list(filter(inventory.zones, _outdated(inventory)))
    untried = [number for number in outdated if failure is None or failure.number != number]
    numbers = (*untried, _free_number(inventory, may_replace=True), *outdated)
    number = next(filter(None, numbers), None)
    if not number:
        return None
    fill = _fill(inventory, number, ())
    return fill if _leaves_a_zone(inventory.facts, fill) else None


def _leaves_a_zone(facts: Facts, fill: Fill) -> bool:
    """Tell whether the runtime allows a zone that the copy doesn't avoid."""
    allowed = facts.plan.runtime.spec.accelerator.node_labels.get(ZONE)
    if allowed is None:
        return True
    return not set(fill.avoided_zones).issuperset([allowed] if isinstance(allowed, str) else allowed)


def _outdated(inventory: Inventory) -> list[int]:
    incomplete = (number for number in inventory.others if not inventory.is_complete(number))
    return [number for number in incomplete if not inventory.defect(number)]


def _free_number(inventory: Inventory, *, may_replace: bool) -> int | None:
    """Number a new claim. One that replaces another exceeds the limit until it is complete."""
    facts = inventory.facts
    allowed = inventory.limit + 1 if may_replace else inventory.limit
    if len(inventory.claims) >= allowed:
        return None
    unused = {number for number in NUMBERS if facts.names.claim_of(number) not in facts.objects}
    unused.discard(inventory.record.mounted)
    # Other people's claims are not watched, so a name that got nowhere may be taken.
    failure = inventory.record.failure
    refused = failure.number if failure and not failure.nodes else 0
    return min(unused, key=lambda number: (number <= refused, number), default=None)


def _fill(inventory: Inventory, number: int, nodes: Sequence[Object]) -> Fill:
    assert inventory.content is not None
    hosts = sorted(labels_of(node).get(HOSTNAME, key_of(node).name) for node in nodes)
    zones = {zone for other in inventory.claims for zone in inventory.zones(other)}
    return Fill(
        number=number,
        content=inventory.content.id,
        since=inventory.facts.now,
        hosts=tuple(hosts[:MAX_NODES]),
        avoided_zones=() if nodes or number in inventory.claims else tuple(sorted(zones)),
        # Autopilot lets no Pod on a GPU node that asks for no GPU.
        reserves=not nodes or any(is_autopilot_node(key_of(node).name) for node in nodes),
    )
