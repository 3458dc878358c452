"""Plans for nodes that can't be seen: their pool is empty and has no NodePool, or they may not be listed."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_cli.errors import OptionError
from noctaya_cli.models.settings.selector import Selector, first_labels
from noctaya_cli.nodes.autoscaling import NODE_POOL, Autoscaling, autoscaling_of
from noctaya_cli.nodes.node_pools import described_node
from noctaya_cli.nodes.offers import Pool, vendor_of
from noctaya_cli.planner.gpu_lists import (
    alternatives,
    names_card,
)
from noctaya_cli.planner.rented import where_advice
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import KARPENTER_POOLS, Engine, Target
from noctaya_cli.text.sizes import size_text

MAX_ASSUMED_DEVICES: Final = 8


def with_absent_nodes(
    engines: Sequence[Engine], spec: ModelSpec, target: Target, former: str
) -> list[Engine]:
    """Give engines without pools the node that their selector and the options describe. Raises OptionError.

    Where nodes come and go, --accelerator-memory rules smaller cards out, instead of overruling their labels.
    """
    hidden = "nodes" in target.unreadable
    engines = [
        _assumed(each, target)
        if not each.pools and (hidden or _is_described(each, spec, target, former))
        else _with_absent_kinds(each, target)
        for each in engines
    ]
    if spec.accelerator_memory and spec.accelerators != 0:
        is_strict = target.has_rented_nodes and not spec.runtime
        reached = [(pool, each.resource) for each in engines if each.resource for pool in each.pools]
        kinds = {str(pool.accelerators[resource].selector) for pool, resource in reached}
        has_choice = len(kinds) > 1 and any(pool.scales for pool, _ in reached)
        engines = [
            each
            for each in engines
            if not (
                is_strict and _may_be_smaller(each, spec, has_choice=has_choice and not _stays(each, former))
            )
        ]
        if not any(each.resource and each.pools for each in engines):
            engines = [
                _assumed(each, target) if each.resource and _is_meant(each, spec, target, former) else each
                for each in engines
            ]
        if is_strict and not any(each.resource and each.pools for each in engines):
            raise OptionError(_no_pool(spec, target))
    return [replace(each, pools=tuple(_widened(pool, spec) for pool in each.pools)) for each in engines]


def _selector(engine: Engine) -> Selector:
    return engine.runtime.spec.accelerator.node_labels


def _stays(engine: Engine, former: str) -> bool:
    return engine.runtime.name == former


def _assumed(engine: Engine, target: Target) -> Engine:
    selectors = [*alternatives(_selector(engine)).values()] or [_selector(engine)]
    nodes = (_absent_node(first_labels(each), engine, target) for each in selectors)
    return replace(engine, pools=tuple(nodes), assumed=True)


def _with_absent_kinds(engine: Engine, target: Target) -> Engine:
    """Add a node for each listed card that has none now, since the model must fit that card too."""
    if not (engine.pools and engine.resource):
        return engine
    nodes = (
        _absent_node(first_labels(each), engine, target)
        for each in alternatives(_selector(engine)).values()
        if names_card(each, engine.resource) and not any(pool.matches(each) for pool in engine.pools)
    )
    # Among nodes that stay, it is away for maintenance or yet to be bought.
    absent = (node if engine.is_rented else replace(node, autoscaling=None) for node in nodes)
    return replace(engine, pools=(*engine.pools, *absent))


def _absent_node(selector: dict[str, str], engine: Engine, target: Target) -> Pool:
    # A pool that is known to be empty can only be filled by an autoscaler.
    rules = Autoscaling(node_pool=selector.get(NODE_POOL, ""))
    is_hidden = "nodes" in target.unreadable
    node = described_node(selector, engine.resource)
    return replace(node, autoscaling=autoscaling_of(selector) if is_hidden else rules)


def _is_described(engine: Engine, spec: ModelSpec, target: Target, former: str) -> bool:
    """Tell whether an engine's selector stands for an empty pool that the model may use."""
    selector, resource = _selector(engine), engine.resource
    reached = [pool for pool in target.pools if pool.matches(selector)]
    if any(resource in pool.accelerators or not (resource and pool.is_coming) for pool in reached):
        return False  # its nodes are known, and don't suit
    has_card = bool(resource and names_card(selector, resource))
    if spec.node_selector and selector == spec.selector:
        return has_card or not resource or bool(spec.accelerators)
    is_deleted = NODE_POOL in selector and not reached and KARPENTER_POOLS not in target.unreadable
    if engine.manifest or is_deleted or not autoscaling_of(first_labels(selector)):
        return False
    # A model doesn't move to CPUs because its pool happens to be empty.
    return has_card or _stays(engine, former)


def _may_be_smaller(engine: Engine, spec: ModelSpec, *, has_choice: bool) -> bool:
    """Tell whether a card may lack the memory. An unknown card is trusted if it is named or the only kind."""
    devices = [pool.accelerators[engine.resource] for pool in engine.pools if engine.resource]
    is_guess = has_choice and not spec.node_selector and not all(each.memory for each in devices)
    return is_guess or any(each.is_smaller_than(spec.accelerator_memory) for each in devices)


def _is_meant(engine: Engine, spec: ModelSpec, target: Target, former: str) -> bool:
    """Tell whether --accelerator-memory can be taken for the cards of an engine's empty pool."""
    if spec.runtime or _stays(engine, former):
        return True
    if spec.node_selector:
        return _selector(engine) == spec.selector
    # If no card is known, the cluster may have only one pool with GPUs, which needs no selector.
    has_cards = any(vendor_of(name) for pool in target.pools for name in pool.accelerators)
    return not (target.has_rented_nodes and has_cards)


def _widened(pool: Pool, spec: ModelSpec) -> Pool:
    """Trust --accelerators where a node's size is unknown."""
    if not pool.is_coming or pool.memory:
        return pool
    asked = min(spec.accelerators or 1, MAX_ASSUMED_DEVICES)
    wider = {
        name: replace(each, count=asked, pods=asked)
        for name, each in pool.accelerators.items()
        if each.count < asked
    }
    return replace(pool, accelerators={**pool.accelerators, **wider})


def _no_pool(spec: ModelSpec, target: Target) -> str:
    cards = f"cards of {size_text(spec.accelerator_memory)}"
    if spec.node_selector:
        return f"the nodes with {spec.node_selector} have no {cards} for this model; nothing was created"
    lines = [f"nothing says which pool has {cards}, so a smaller GPU could come; nothing was created"]
    if reason := target.unreadable.get(KARPENTER_POOLS):
        lines.append(
            f"  the {KARPENTER_POOLS} were not checked, which the role noctaya-planner allows: {reason}"
        )
    return "\n".join((*lines, next(where_advice(spec))))
