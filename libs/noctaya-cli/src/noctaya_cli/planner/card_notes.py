"""What a user must know of a card that Pods share: who isn't counted there, and how to have it counted."""

from collections.abc import Iterator

from noctaya_core.cluster.cards import GPU_MEMORY

from noctaya_cli.nodes.offers import Pool, amount_of
from noctaya_cli.nodes.shared_card import (
    HOW_TO_MOVE,
    declare_command,
    fraction_problem,
    is_declared,
    shared_nodes,
)
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.target import Engine, Object, Target, value_at
from noctaya_cli.text.notes import Note, warning
from noctaya_cli.text.sizes import MIB, size_text
from noctaya_cli.text.words import listed


def card_notes(placement: Placement, service: Object, target: Target) -> Iterator[Note]:
    """Warn of whatever may let a planned model and others take more memory than their card has."""
    yield from service_card_notes(placement.engine, service, target)
    card, pool = placement.accelerator, placement.pool
    if card is None:
        return
    if 0 < card.memory < card.declared:
        yield warning(
            "shared-card",
            f"node {pool.name} declares {size_text(card.declared)} of {GPU_MEMORY}, but its card has "
            f"{size_text(card.memory)}, so models may start that don't fit together",
        )
    if card.declared and placement.fit.estimate.spilled and not placement.knows_card_total:
        yield warning(
            "shared-card",
            "the engine fills the card's free memory, and may exceed its part, since no label says how "
            f"much the card has; give that with {placement.spec.option('acceleratorMemory')}",
        )
    if card.declared and (flag := _overruling_flag(placement)):
        yield warning("shared-card", f"with your {flag}, the engine may take more than its part of the card")
    if placement.count > 1 and not card.memory and _may_declare(placement):
        yield warning(
            "slices",
            f"no label shows that the {placement.count} {card.resource} are separate cards. If they are "
            f"slices of one card, the model won't fit, so declare its memory: {_command(placement)}",
        )


def _overruling_flag(placement: Placement) -> str:
    """Name the user's flag that wins over the limit for a model's part of a shared card."""
    fit, size = placement.fit, placement.size
    stated = fit.layout.settings.memory_fraction * min(fit.layout.memories)
    return placement.traits.sizing.memory_fraction.flags[0] if size and stated > size.device + MIB else ""


def service_card_notes(engine: Engine, service: Object, target: Target) -> Iterator[Note]:
    """Warn if a service or a neighbour isn't counted on a shared card, or if its part is not offered."""
    nodes = shared_nodes(engine.runtime, target.pools)
    if nodes and not engine.is_counted and not engine.method:
        yield warning(
            "uncounted",
            f"it doesn't request {GPU_MEMORY}, so on node {nodes[0].name} it may start beside models that "
            f"leave it no room. {_remedy(engine, service)}",
        )
    if not (nodes and engine.is_counted):
        return
    fraction = value_at(service, "spec.resources.fraction", Object()).get("memory", 0)
    if problem := fraction_problem(int(amount_of(fraction)), nodes):
        yield warning("shared-card", f"it can't start: {problem}")
    own = f"{value_at(service, 'metadata.namespace', '')}/{value_at(service, 'metadata.name', '')}"
    if neighbours := [name for name in _uncounted(nodes, target) if name != own]:
        yield warning(
            "uncounted",
            f"the card is also used without a request for {GPU_MEMORY}, and so may run out of memory, by "
            f"{listed(neighbours)}. To have a service counted, {HOW_TO_MOVE}",
        )


def _remedy(engine: Engine, service: Object) -> str:
    if any(not is_declared(pool, engine.resource) for pool in engine.pools):
        return "To keep it on its other nodes, give a node selector"
    if value_at(service, "spec.scaling.standby", ""):
        return f"To have it counted, leave standby out, and {HOW_TO_MOVE}"
    return f"To have it counted, {HOW_TO_MOVE}"


def _uncounted(nodes: list[Pool], target: Target) -> Iterator[str]:
    for name, runtime in sorted(target.runtime_by_service.items()):
        engine = target.engine(runtime)
        if engine and not engine.is_counted and shared_nodes(engine.runtime, nodes):
            yield name


def slice_remedies(closest: Placement) -> Iterator[str]:
    """Say how a model that is too large for its slice or its part of a card gets more of that card."""
    card, pool = closest.accelerator, closest.pool
    if card is None:
        return
    if card.declared:
        if card.declared < card.memory:
            yield f"more of the card's {size_text(card.memory)} in the {GPU_MEMORY} of node {pool.name}"
    elif card.time_sliced and not closest.spec.standby:
        if is_declared(pool, card.resource):
            yield f"the memory that node {pool.name} declares: {HOW_TO_MOVE}"
        elif _may_declare(closest):
            yield f"a card that models share by their sizes: {_command(closest)}"


def _may_declare(placement: Placement) -> bool:
    card, pool = placement.accelerator, placement.pool
    if card is None or card.claimed or card.method:
        return False
    return not (placement.engine.assumed or pool.scales or is_declared(pool, card.resource))


def _command(placement: Placement) -> str:
    return declare_command(placement.pool, placement.accelerator, placement.spec.accelerator_memory)
