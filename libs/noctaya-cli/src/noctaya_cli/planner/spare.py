"""Spare memory for llama-server: a prompt cache, and slots with contexts of their own. Sizes are bytes.

This follows the sizing. A model gets only memory that no model which can be awake beside it needs, so
contexts keep their lengths, and models that fit together still do.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache
from itertools import accumulate
from typing import Final, NamedTuple

from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_cli.fit.bounds import size_of
from noctaya_cli.fit.conversations import added_size, shortage, with_room
from noctaya_cli.fit.estimate import HOST_SHARE
from noctaya_cli.fit.fitting import Fit, spare_ram
from noctaya_cli.fit.size import Capacity, Demand, Memory, Size
from noctaya_cli.planner.placement import Placement, has_standby
from noctaya_cli.planner.requests import held_on_host
from noctaya_cli.planner.sizing import Placements, demand_of
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target
from noctaya_cli.text.notes import SHORTAGE, note
from noctaya_cli.text.sizes import GIB

_HEADROOM: Final = 0.1
"""Of a card. A run adds this margin to a size when it measures more than the estimate."""
_ASSUMED_RAM: Final = 12 * GIB
"""For each accelerator of a node whose memory is unknown."""


class _Replica(NamedTuple):
    """What one replica takes."""

    cards: frozenset[int]
    """Those that it may get."""
    on_all_cards: int
    device: int
    """On each of its cards."""
    host: int
    added: Size
    """The spare memory that it has besides."""
    grows: bool
    is_bound: bool


def with_spare_memory(
    sized: Placements, former: Placements, specs: Mapping[str, ModelSpec], target: Target
) -> dict[str, Placement]:
    """Divide the spare memory. `former` are the placements of the previous plan.

    Another part restarts an engine, so a model keeps its part unless other models need that memory.
    """
    kept = {name: each for name, each in former.items() if each.lean and each.lean is sized.get(name)}
    while True:
        rooms = _shared_rooms({**sized, **kept}, specs, target)
        parts = {name: _added(each) for name, each in kept.items() if name in rooms}
        excess = {
            name: part.device + part.host
            for name, part in parts.items()
            if rooms[name].device < 0 < part.device or rooms[name].host < 0 < part.host
        }
        if not excess:
            break
        del kept[max(excess, key=excess.__getitem__)]
    result = {**sized, **kept}
    for name, each in result.items():
        if _grows(each):
            is_uncounted = target.is_machine and each.size is None
            shared = _uncounted_room(name, sized, specs, target) if is_uncounted else rooms.get(name)
            result[name] = _grown(each, shared, target)
    return result


def _grows(placement: Placement) -> bool:
    """Tell whether a model has a use for spare memory, and has not got its part yet."""
    if placement.lean or placement.is_helper or not isinstance(fit := placement.result, Fit):
        return False
    follows_plan = fit.choice.is_bounded or (placement.family is Family.LLAMACPP and placement.size is None)
    return (
        follows_plan
        and placement.engine.takes_flags
        and fit.layout.use.uses_ggml
        and bool(fit.layout.model.layers)
    )


def _added(placement: Placement | None) -> Size:
    """Return the spare memory that a model's size includes."""
    if not (placement and placement.size and placement.lean and (lean := placement.lean.size)):
        return Size()
    return Size(device=placement.size.device - lean.device, host=placement.size.host - lean.host)


def _grown(placement: Placement, shared: Size | None, target: Target) -> Placement:
    """Give a model its room. `shared` is its part of the memory that it shares with others, if it does."""
    fit, size, spec = placement.fit, placement.size, placement.spec
    room = _machine_room(placement, shared, target) if target.is_machine else _pod_room(placement, shared)
    # A Pod on CPUs reserves what it gets, and a card that is not counted by sizes may have other users.
    has_own_memory = bool(fit.layout.devices) and not (fit.layout.shares_host_memory or target.shares_cards)
    may_add_slots = not spec.concurrency and (has_own_memory or target.capacity is not None)
    may_pool = (
        target.knows_slot_cap
        # A saved conversation opens only in its own layout, and a pool comes and goes with the spare memory.
        and not spec.prompt_cache_disk
        and placement.traits.prefers_pool(placement.model, fit.choice, placement.line)
    )
    grown = with_room(fit, room, in_pod=not target.is_machine, may_add_slots=may_add_slots, may_pool=may_pool)
    if size and target.is_machine and (size.device or not spec.memory):
        added = added_size(fit, grown)
        device = size.device if spec.memory else size.device + added.device
        size = replace(size, device=device, host=size.host + added.host)
    text = shortage(grown, wants_slots=may_add_slots, has_share=placement.engine.is_counted)
    notes = [note(SHORTAGE, text)] if text else []
    return replace(placement, result=grown, size=size, lean=placement, notes=(*placement.notes, *notes))


def _machine_room(placement: Placement, shared: Size | None, target: Target) -> Size:
    """Compute what a model of this machine may take beyond its estimate."""
    fit, size = placement.fit, placement.size
    shared, used = shared or Size(), size_of(fit)
    if size is None or not placement.spec.memory:
        return shared
    if size.device:
        return Size(device=_left_of(size.device, fit), host=shared.host)
    return Size(host=size.host - used.host)


def _uncounted_room(name: str, models: Placements, specs: Mapping[str, ModelSpec], target: Target) -> Size:
    """Compute the room of a model without a size. It has its cards to itself, but not the RAM."""
    fit = models[name].fit
    replicas = target.other_services + sum(max(1, specs[each].max_replicas) for each in models)
    sharers = max(replicas, target.accelerators) if target.may_grow else replicas
    counted = sum(each.size.host for each in models.values() if each.size)
    part = (spare_ram(fit.layout, fit.estimate) - counted // 2) // sharers
    # The fit already has llama-server's default cache, as far as the RAM allows that.
    return Size(device=_left_on_own_cards(fit), host=max(part, fit.choice.spare_host_memory))


def _pod_room(placement: Placement, shared: Size | None) -> Size:
    """Compute what a Pod may take beyond its estimate. A size or a stated `memory` does not grow."""
    fit, size, accelerator = placement.fit, placement.size, placement.accelerator
    used = size_of(fit)
    if size:
        return Size(device=_left_of(size.device, fit), host=size.host - used.host - GIB)
    if accelerator is None:
        stated = placement.spec.memory
        return Size(host=int(stated * HOST_SHARE) - used.host) if stated else shared or Size()
    ram = placement.count * (int(placement.pool.memory * HOST_SHARE) // accelerator.pods or _ASSUMED_RAM)
    in_ram = max(used.host, held_on_host(placement))
    return Size(device=_left_on_own_cards(fit), host=(ram - in_ram) // 2)


def _left_on_own_cards(fit: Fit) -> int:
    return _left_of(min(fit.layout.rooms, default=0), fit)


def _left_of(memory: int, fit: Fit) -> int:
    return int(memory * (1 - _HEADROOM)) - size_of(fit).device


def _shared_rooms(models: Placements, specs: Mapping[str, ModelSpec], target: Target) -> dict[str, Size]:
    """Compute each model's part of the spare memory; negative where the parts so far are too large."""
    capacity, demands = _shared_memory(models, target)
    if not capacity.host.total:
        return {}
    own = {name: _replica(each, capacity, models[name]) for name, each in demands.items()}
    replicas = Counter(_replica(each, capacity, None) for each in target.other_demands)
    for name, each in own.items():
        replicas[each] += max(1, specs[name].max_replicas)
    asleep = _held_by_sleepers(models, target)

    @cache
    def room_of(replica: _Replica) -> Size:
        others = list((replicas - Counter([replica])).elements())
        return _room(replica, others, capacity, asleep, target.busy_memory)

    return {name: room_of(each) for name, each in own.items() if each.grows or each.added != Size()}


def _shared_memory(models: Placements, target: Target) -> tuple[Capacity, dict[str, Demand]]:
    """Return a machine's memory or a node's RAM, and what the models need of that."""
    if target.capacity is None:
        on_cpus = {name: each for name, each in models.items() if not (target.is_machine or each.count)}
        node = min((each.pool.memory for each in on_cpus.values()), default=0)
        return Capacity(host=Memory(total=int(node * HOST_SHARE))), {
            name: Demand(size=Size(host=each.spec.memory or each.fit.estimate.host.total))
            for name, each in on_cpus.items()
        }
    capacity = target.capacity
    return capacity, {name: demand_of(each.lean or each, capacity) for name, each in models.items()}


def _held_by_sleepers(models: Placements, target: Target) -> Size:
    """Add up what this machine's models on standby keep while others have their turn."""
    sleepers = [each for each in models.values() if target.is_machine and has_standby(each, target)]
    host = sum(each.size.host if each.size else each.sleeping_weights for each in sleepers)
    if target.other_residents:
        host += sum(each.size.host for each in target.other_demands if each.size)
    return Size(device=(len(sleepers) + target.other_residents) * target.defaults.sleeper_bytes, host=host)


def _replica(demand: Demand, capacity: Capacity, placement: Placement | None) -> _Replica:
    cards = frozenset(demand.cards or range(len(capacity.devices))) if demand.count else frozenset[int]()
    whole = min((capacity.devices[card].usable for card in cards), default=0)
    size, added = (
        demand.size or Size(device=whole, host=0 if cards else capacity.host.usable),
        _added(placement),
    )
    if capacity.shares_host_memory:
        size, added = (replace(each, host=each.host + each.device * demand.count) for each in (size, added))
    total = size.device * demand.count
    if size.is_uneven:
        total = sum(min(size.device, capacity.devices[card].usable) for card in cards)
    grows = bool(placement and _grows(placement))
    is_bound = bool(placement and placement.is_bound)
    return _Replica(cards, total, size.device, size.host, added, grows, is_bound)


def _room(own: _Replica, others: Sequence[_Replica], capacity: Capacity, asleep: Size, busy: int) -> Size:
    """Compute a replica's even part of what is left beside the largest others that can be awake with it."""
    on_host = capacity.host.usable - own.host
    # Models that nearly fit together may do so once they are measured.
    on_cards = int(sum(each.usable for each in capacity.devices) * (1 + _HEADROOM)) - own.on_all_cards
    beside = [each for each in others if each.host <= on_host and each.on_all_cards <= on_cards]
    if own.is_bound:  # room on other cards is no help to models that must share these
        on_own = sum(capacity.devices[card].usable for card in own.cards) * (1 + _HEADROOM) - own.on_all_cards
        beside = [each for each in beside if each.cards - own.cards or each.on_all_cards <= on_own]
    most = min(
        _most_within([each.host for each in beside], on_host),
        _most_within([each.on_all_cards for each in beside], on_cards),
    )

    def left(free: int, sizes: Sequence[int]) -> int:
        return free - sum(sorted(sizes, reverse=True)[:most])

    def sharers(company: Sequence[_Replica]) -> int:
        return 1 + min(most, sum(each.grows for each in company))

    host = left(on_host - own.added.host - asleep.host, [each.host + each.added.host for each in beside])
    # Other programs need RAM too: half is left to them, and more if they use much already.
    host //= (2 if 3 * busy <= host else 4) * sharers(beside)
    if not own.cards:
        return Size(host=host)
    card = min(capacity.devices[index].usable for index in own.cards) - asleep.device
    near = [each for each in beside if each.cards & own.cards]
    device = left(card - own.device - own.added.device, [each.device + each.added.device for each in near])
    headroom = max(GIB, int(_HEADROOM * card)) if own.grows else 0
    return Size(device=(device - headroom) // sharers(near), host=host)


def _most_within(sizes: Sequence[int], room: int) -> int:
    """Count how many of these sizes fit at most."""
    return bisect_right(list(accumulate(sorted(sizes))), room)
