"""Which models get a part of a card that the node's resource noctaya.io/gpu-memory divides.

`find_engines` calls this. A new service takes the method where a fixed node offers it. An existing service
keeps the way in which it shares, since another way would restart its engine.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_core.cluster.cards import GPU_MEMORY

from noctaya_cli.errors import OptionError
from noctaya_cli.nodes.offers import Accelerator, Pool
from noctaya_cli.nodes.shared_card import declaration_problem, declare_command, is_declared, missing_card
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Target
from noctaya_cli.text.notes import warning

Kind = tuple[Accelerator, list[Pool]]


def shared_kinds(kinds: Sequence[Kind], target: Target) -> Iterator[Kind]:
    """Make a further kind of each accelerator whose fixed nodes declare its memory."""
    for card, nodes in kinds if target.may_add_sharing else ():
        declaring = [node for node in nodes if _offers_method(node, card.resource)]
        if declaring:
            yield replace(_as_one_card(card), variant=f"{card.variant} by memory"), declaring


def _offers_method(pool: Pool, resource: str) -> bool:
    if pool.scales or not is_declared(pool, resource):
        return False
    card = pool.accelerators[resource]
    # These limit each Pod themselves.
    return not (card.method or card.claimed or card.mps)


def with_shared_card(pool: Pool, resource: str) -> Pool:
    """Describe a node as a Pod that requests its part of the card sees it."""
    card = replace(_as_one_card(pool.accelerators[resource]), declared=pool.gpu_memory or 0)
    return replace(pool, accelerators={**pool.accelerators, resource: card})


def _as_one_card(card: Accelerator) -> Accelerator:
    return replace(card, method=SharingMethod.EXTENDED_RESOURCE, count=1, pods=1, shares=1, slots=card.pods)


def with_one_way_of_sharing(
    engines: Sequence[Engine], spec: ModelSpec, target: Target, before: Engine | None
) -> list[Engine]:
    """Leave each shared card either to engines that count its memory, or to the others. Raises OptionError.

    `before` is the model's engine until now.
    """
    if "nodes" in target.unreadable or spec.accelerators == 0:
        return list(engines)
    others = [each for each in engines if not each.is_counted]
    counted = [each for each in engines if each.is_counted and each.pools]
    has_other_way = bool(before and before.resource and not before.is_counted)
    if not spec.runtime:
        if spec.standby or has_other_way:
            return others
        counted = [each for each in counted if _may_be_chosen(each, before)]
    required = next(iter(engines), None) if spec.runtime else before
    if required and required.is_counted and not (counted or (spec.node_selector and not spec.runtime)):
        raise OptionError(_no_card(required, target))
    cards = {(pool.name, each.resource) for each in counted for pool in each.pools}
    # An engine without nodes may stand for an empty pool, but not one that has just lost its nodes here.
    others = [rest for each in others if (rest := _off_cards(each, cards)).pools or not each.pools]
    return _without_problems(counted, others, target)


def _may_be_chosen(engine: Engine, before: Engine | None) -> bool:
    is_former = before is not None and before.runtime.name == engine.runtime.name
    return is_former or any(not pool.scales for pool in engine.pools)


def _off_cards(engine: Engine, cards: set[tuple[str, str]]) -> Engine:
    return replace(
        engine, pools=tuple(each for each in engine.pools if (each.name, engine.resource) not in cards)
    )


def _no_card(engine: Engine, target: Target) -> str:
    """Say why a runtime that shares a card has no node."""
    head = f"the runtime {engine.runtime.name} shares a card by {GPU_MEMORY}"
    selector = engine.runtime.spec.accelerator.node_labels
    nodes = [pool for pool in target.pools if pool.matches(selector)]
    if fault := next(filter(None, map(missing_card, nodes)), None):
        return f"{head}, but {fault}"
    for pool in nodes:
        if engine.resource in pool.accelerators and pool.gpu_memory is None:
            command = declare_command(pool, pool.accelerators[engine.resource])
            return f"{head}, which none of its nodes offers; to declare it: {command}"
    return f"{head}, and no node that takes its Pods offers that with {engine.resource} now"


def _without_problems(counted: Sequence[Engine], others: Sequence[Engine], target: Target) -> list[Engine]:
    """Leave out the nodes whose declaration can't be used. Raises OptionError if only CPUs would remain."""
    problems = {pool.name: _problem(pool, target) for each in counted for pool in each.pools}
    reasons = list(dict.fromkeys(filter(None, problems.values())))
    usable = [
        replace(each, pools=tuple(pool for pool in each.pools if not problems[pool.name])) for each in counted
    ]
    engines = [*(each for each in usable if each.pools), *others]
    if reasons and not any(each.resource and each.pools for each in engines):
        raise OptionError("\n".join(reasons))
    notes = tuple(warning("shared-card", reason) for reason in reasons)
    return [replace(each, notes=(*each.notes, *notes)) for each in engines]


def _problem(pool: Pool, target: Target) -> str:
    if not target.has_shared_cards:
        return (
            f"node {pool.name} offers {GPU_MEMORY}, but this cluster's Noctaya is too old for the sharing "
            "method ExtendedResource; upgrade its chart and CRDs"
        )
    return str(declaration_problem(pool) or "")
