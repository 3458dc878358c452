"""The part of the memory that each model gets beside the others. Sizes are bytes.

Another size restarts an engine, so a model that has a size keeps it unless it is in a new model's way.
"""

import math
from bisect import bisect_left
from collections import ChainMap, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Final

from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.task import Task
from noctaya_core.cluster.sharing import memory_unit
from noctaya_core.standby.plan import host_memory

from noctaya_cli.fit.bounds import (
    MOST_HELPERS,
    Member,
    bounded,
    leaving_the_rest,
    on_virtual_device,
    size_of,
    size_together,
    spilling,
    usual_context,
    why_unbounded,
    with_modest_cache,
    within,
)
from noctaya_cli.fit.estimate import HOST_SHARE
from noctaya_cli.fit.fitting import SMALL_CARD, ContextSource, Fit, has_no_cache
from noctaya_cli.fit.size import Capacity, Demand, Memory, Size, fill, pack
from noctaya_cli.planner.placement import Placement, has_standby
from noctaya_cli.planner.standby import most_sleepers
from noctaya_cli.planner.target import Object, Target, value_at
from noctaya_cli.text.notes import Note, note
from noctaya_cli.text.sizes import MIB

_UNKNOWN_RAM: Final = 1 << 50
_SLACK_PART: Final = 8
"""A model with a stated size gets at most one part in so many of its node's RAM as slack."""
_MOST_LINES: Final = 50
"""Models for which the notes say beside which others they fit."""
Placements = Mapping[str, Placement]
"""By the names of their services."""


def size_models(
    alone: Placements, before: Placements, target: Target, *, edited: Collection[str]
) -> tuple[dict[str, Placement], list[Note]]:
    """Give the models their sizes, and say which fit together on a cluster.

    `alone` has each model as it would run by itself. `before` has the unchanged ones with their sizes so far.
    Only groups with an `edited` model get notes.
    """
    sized, notes = {**alone, **before}, list[Note]()
    for group in _groups(alone, target):
        if group.models.keys() - before.keys():
            sized |= group.resized({name: before[name] for name in group.models if name in before})
        if not (target.is_machine or group.models.keys().isdisjoint(edited)):
            notes += map(partial(note, "together"), group.lines(sized))
    for name, each in sized.items():
        if each.engine.is_counted and each.size is None:
            sized[name] = _with_own_size(each, target)
    return sized, notes


def _with_own_size(placement: Placement, target: Target) -> Placement:
    """Size a model on a shared card that has got no size beside others. It leaves room for later models."""
    whole = placement.unshared
    assert whole is not None
    room = whole.device_memory // MIB * MIB
    if reason := _why_whole(placement):
        fit = placement.fit
        notes = (*placement.notes, note("alone", f"it takes all the declared memory, as {reason}"))
        return _with_slack(replace(placement, notes=notes), fit, replace(size_of(fit), device=room), target)
    fit = spilling(whole.fit, reserved=0) if whole.fit.estimate.spilled else with_modest_cache(whole.fit)
    size = size_of(fit)
    return _with_slack(placement, fit, replace(size, device=min(size.device, room)), target)


def with_stated_size(placement: Placement, target: Target) -> Placement:
    """Hold a model to its `memory`, where memory is shared by size. Raises OptionError."""
    whole = placement if target.is_machine else placement.unshared
    if not (placement.spec.memory and whole and isinstance(whole.result, Fit)):
        return placement
    fit, size = within(whole.fit, placement.spec.memory)
    if placement.unshared and why_unbounded(whole.fit) and not placement.engine.is_virtual:
        fit = placement.fit  # held by the engine's fraction
    return _with_slack(placement, fit, size, target)


def _with_slack(placement: Placement, fit: Fit, size: Size, target: Target) -> Placement:
    """Give a model a size that no group has chosen, with RAM beyond its estimate."""
    most = target.defaults.host_slack
    slack = min(most, placement.pool.memory // _SLACK_PART or most)
    return _with_size(placement, fit, replace(size, host=max(size.host + slack, placement.standby_memory)))


def as_stored(placement: Placement, service: Object) -> Placement:
    """Give a placement the size that its service has on the cluster."""
    device, host = (
        int(parse_quantity(str(value_at(service, path, dict[str, object]()).get("memory", 0))))
        for path in ("spec.resources.fraction", "spec.resources")
    )
    if placement.accelerator and placement.accelerator.shares_host_memory:
        host = max(0, host - device * placement.count)
    return replace(placement, size=Size(device=device, host=host) if device else None)


def stand_in(service: Object, others: Iterable[Placement], target: Target) -> Placement | None:
    """Hold the room of a stored service that could not be placed, beside a model on the same accelerator."""
    engine = target.engine(value_at(service, "spec.runtime.name", ""))
    task = Task(value_at(service, "spec.model.task", "") or Task.GENERATE)
    count = value_at(service, "spec.resources.accelerators", 1)
    for other in others:
        if (
            engine
            and other.unshared
            and engine.resource == other.engine.resource
            and other.pool.matches(engine.runtime.spec.accelerator.node_labels)
        ):
            own = as_stored(replace(other, count=count, model=replace(other.model, task=task)), service)
            return own if own.size else None
    return None


@dataclass(frozen=True)
class _Group:
    """Models that share the same memory."""

    models: Placements
    """Each as it would run alone."""
    capacity: Capacity
    target: Target
    most_at_once: int = 0
    """How many accelerators they may hold together; 0 if only the memory limits that."""

    def resized(self, before: Placements) -> dict[str, Placement]:
        """Size the new models, and shrink those of `before` that are in their way."""
        fresh = self._sized(kept={})
        if not before:
            return fresh

        def surplus(name: str) -> int:
            return _bytes(before[name]) - _bytes(fresh[name])

        by_surplus = sorted(before, key=surplus, reverse=True)

        @cache
        def shrinking(count: int) -> dict[str, Placement]:
            others = {name: before[name] for name in by_surplus[count:]}
            return self._sized(kept=others) if others else fresh

        def is_enough(count: int) -> bool:
            return self._fit_together(self.models, shrinking(count), self.target.other_demands)

        if self._fit_together(self.models, fresh, self.target.other_demands):
            return shrinking(
                0 if is_enough(0) else bisect_left(range(len(before)), True, lo=1, key=is_enough)
            )
        # Models take turns, so one shrinks only for what has to stay beside it: helpers and sleepers.
        kept, new = dict(before), [each for name, each in self.models.items() if name not in before]
        helpers = [name for name, each in self.models.items() if each.is_helper]
        helpers = sorted(helpers, key=lambda name: _bytes(fresh[name]))[:MOST_HELPERS]
        adds_helper = any(name not in before for name in helpers)
        adds_sleeper = bool(self.capacity.devices) and any(has_standby(each, self.target) for each in new)
        for name in before:
            company = sorted({name, *helpers})
            blocks = adds_helper and not self._fit_together(company, ChainMap(kept, fresh))
            if surplus(name) > 0 and (adds_sleeper or (blocks and self._fit_together(company, fresh))):
                del kept[name]
        return fresh | kept

    def lines(self, sized: Placements) -> Iterator[str]:
        """Say which models run at the same time on a cluster's accelerators."""
        names, first = list(self.models), next(iter(self.models.values()))
        device = first.pool.accelerators[first.engine.resource]
        where = f"{len(self.capacity.devices)} x {device.product or device.resource}"
        if self._fit_together(names, sized):
            yield f"{', '.join(names)} fit together on {where}"
            return
        yield f"not all fit on {where} and its node at once, so idle models stop when others need room:"
        helpers = [name for name in names if self.models[name].is_helper]
        candidates = list(dict.fromkeys((*helpers, *names)))
        described = candidates[len(helpers) :] or names
        for name in described[:_MOST_LINES]:
            company = fill(name, candidates, partial(self._fit_together, sized=sized))
            reason = _why_whole(self.models[name])
            alone = f"runs alone{f', as {reason}' if reason else ''}"
            yield f"  {name} {f'fits beside {beside}' if (beside := ', '.join(company[1:])) else alone}"
        if len(described) > _MOST_LINES:
            yield f"  and {len(described) - _MOST_LINES} more"

    def _sized(self, kept: Placements) -> dict[str, Placement]:
        """Size the models of which those in `kept` have their sizes already.

        A lone model keeps the whole device, unless it has no use for it and an edit may add others.
        """
        result, fixed, target = {**self.models, **kept}, list(self.target.other_demands), self.target
        is_lone, members = len(result) + len(fixed) < 2, dict[str, Member]()
        residents = target.other_residents + sum(has_standby(each, target) for each in self.models.values())
        for name, each in result.items():
            on_cards, sleeps = bool(each.count and self.capacity.devices), has_standby(each, target)
            asleep = host_memory(each.sleeping_weights) if sleeps and on_cards else 0
            shares_ram = each.spec.max_replicas > 1 and not on_cards
            leaves_room = not target.is_machine or shares_ram or (target.may_grow and _is_modest(each))
            if each.size is not None and name not in kept:
                result[name] = replace(each, size=replace(each.size, host=max(each.size.host, asleep)))
            if name in kept or each.size is not None or (is_lone and not leaves_room):
                fixed.append(demand_of(result[name], self.capacity))
            elif reason := _why_whole(each):
                fixed.append(demand_of(each, self.capacity))
                # On a cluster, `lines` says so.
                said = [note("alone", f"it runs alone, as {reason}")] if target.is_machine else []
                result[name] = replace(each, notes=(*each.notes, *said))
            else:
                fit = (each.unshared or each).fit
                if each.binding:  # a split is in the pool's order, and the owner's may differ
                    use = replace(fit.layout.use, takes_uneven_split=False)
                    fit = replace(fit, layout=replace(fit.layout, use=use))
                most = most_sleepers(target, each.accelerator, min(fit.layout.memories, default=0))
                sleepers = min(most, residents - 1 if sleeps else residents)
                members[name] = Member(
                    fit=fit,
                    cards=_allowed(each, self.capacity) if on_cards else (),
                    asleep=asleep,
                    remains=target.defaults.sleeper_bytes * sleepers if on_cards else 0,
                    leaves_room=leaves_room,
                )
        return result | self._divided(self._with_slack(members, fixed), fixed)

    def _with_slack(self, members: dict[str, Member], fixed: Sequence[Demand]) -> dict[str, Member]:
        """Give each member RAM beyond its estimate, where a limit would end it."""
        if not (members and (most := self.target.defaults.host_slack)):
            return members
        hosts = {
            name: size_of(bounded(each.fit, usual_context(each.fit))).host for name, each in members.items()
        }
        spare = (
            self.capacity.host.total
            - sum(hosts.values())
            - sum(each.size.host for each in fixed if each.size)
        )
        # Half of the spare RAM is left to models that are added later.
        slack = min(most, max(0, spare) // (2 * len(members)) // MIB * MIB)
        return {
            name: replace(each, asleep=max(hosts[name] + slack, each.asleep))
            for name, each in members.items()
        }

    def _divided(self, members: Mapping[str, Member], fixed: Sequence[Demand]) -> dict[str, Placement]:
        capacity, sized = self.capacity, dict[str, Placement]()
        for _ in range(2):
            sized, added = {}, list[int]()
            for name, part in zip(
                members, size_together(list(members.values()), fixed, capacity), strict=True
            ):
                if part.size is not None:
                    roomy = [each for each in part.cards if capacity.devices[each].usable >= part.size.device]
                    cards = part.cards if part.size.is_uneven else roomy
                    sized[name] = placed = _with_size(self.models[name], part.fit, part.size, cards)
                    added.append((placed.size or part.size).device - part.size.device)
            # A DRA driver may round sizes up; the second round leaves room for that.
            if not any(added):
                break
            at_once = sum(sorted(added)[-sum(each.is_helper for each in self.models.values()) - 2 :])
            devices = tuple(replace(each, foreign=each.foreign + at_once) for each in capacity.devices)
            capacity = replace(capacity, devices=devices)
        return sized

    def _fit_together(self, names: Iterable[str], sized: Placements, others: Sequence[Demand] = ()) -> bool:
        demands = [*(demand_of(sized[name], self.capacity) for name in names), *others]
        has_slots = not 0 < self.most_at_once < sum(each.count for each in demands)
        return has_slots and pack(demands, self.capacity) is not None


def demand_of(placement: Placement, capacity: Capacity) -> Demand:
    """Say what one replica of a model takes of the memory that models share."""
    count, cards = placement.count if capacity.devices else 0, placement.pool.cards
    ids = placement.possible_cards
    indices = [index for index, card in enumerate(cards) if count and card.id in ids]
    return Demand(size=placement.size, count=count, cards=indices)


def _groups(models: Placements, target: Target) -> Iterator[_Group]:
    """Group a machine's models, or those of a cluster that share the same kind of accelerator by memory."""
    if target.capacity is not None:
        yield _Group(models, target.capacity, target)
    kinds = defaultdict[tuple[str, str], dict[str, Placement]](dict)
    for name, each in models.items():
        if each.unshared:
            kinds[each.pool.name, each.engine.resource][name] = each
    for (_, resource), members in kinds.items():
        first = next(iter(members.values()))
        device, usable = first.pool.accelerators[resource], (first.unshared or first).device_memory
        memory = Memory(total=max(device.memory, usable), foreign=max(0, device.memory - usable))
        # The scheduler chooses the devices, so models are sized for as few as the widest of them needs.
        count = max(each.count for each in members.values())
        capacity = Capacity(
            devices=(memory,) * count,
            host=Memory(total=int(first.pool.memory * HOST_SHARE) or _UNKNOWN_RAM),
            shares_host_memory=device.shares_host_memory,
        )
        if len(members) > 1:
            yield _Group(members, capacity, target, device.slots * count)


def _why_whole(placement: Placement) -> str:
    """Say why no size can be chosen for a model, as a clause; empty if one can."""
    if not isinstance(fit := (placement.unshared or placement).result, Fit):
        return "it needs all the memory"
    if not placement.engine.takes_flags:
        return "its runtime passes no flags to the engine"
    if placement.engine.is_virtual and fit.layout.settings.memory_fraction:
        return "its `args` state a fraction of the device; give `memory` instead"
    return why_unbounded(fit)


def _with_size(placement: Placement, fit: Fit, size: Size, indices: Sequence[int] = ()) -> Placement:
    """Give a placement a bounded fit, and its size as it will be counted. `indices` are of its cards."""
    if (device := placement.accelerator) and device.claimed:
        counted = device.claimed.consumption({"memory": size.device})
        if counted is None:  # more than the driver allows for a part
            return placement
        size = replace(size, device=int(counted.get("memory", size.device)))
    if placement.engine.is_virtual:
        unit = memory_unit(placement.engine.runtime)
        size = replace(size, device=math.ceil(size.device / unit) * unit)
        fit = on_virtual_device(fit, size.device)
    if placement.engine.is_counted and device and fit.estimate.spilled:
        fit = leaving_the_rest(fit, (device.memory or placement.spec.accelerator_memory) - size.device)
    if placement.is_bound:
        return replace(placement, result=fit, size=size)
    cards = [card for index, card in enumerate(placement.pool.cards) if index in indices]
    if cards and not set(fit.choice.devices) <= set(cards):
        devices = tuple(cards[: len(fit.choice.devices)])
        choice, layout = replace(fit.choice, devices=devices), replace(fit.layout, devices=devices)
        fit = replace(fit, choice=choice, layout=layout)
    if fit.choice.split:  # the engine gets its cards in the pool's order
        parts = {card.id: part for card, part in zip(fit.layout.devices, fit.choice.split, strict=True)}
        split = tuple(parts[card.id] for card in placement.pool.cards if card.id in parts)
        fit = replace(fit, choice=replace(fit.choice, split=split))
    line, ids = (placement.unshared or placement).line, frozenset(card.id for card in cards)
    return replace(placement, line=line, result=fit, size=size, cards=ids)


def _bytes(placement: Placement) -> int:
    """Return what a model takes of the memory that it runs in; whole devices are more than any size."""
    return placement.size.device or placement.size.host if placement.size else 1 << 60


def _is_modest(placement: Placement) -> bool:
    """Tell whether a model would leave memory unused even if it had its devices to itself."""
    fit, layout = placement.fit, placement.fit.layout
    if why_unbounded(fit) or fit.estimate.spilled or fit.context_source is ContextSource.MEMORY:
        return False
    return (
        not layout.devices
        or layout.shares_host_memory
        or layout.use.uses_ggml
        or has_no_cache(placement.model)
    )


def _allowed(placement: Placement, capacity: Capacity) -> tuple[int, ...]:
    """List the indices of the suitable cards that the model's owner has not hidden from it."""
    suitable = _suitable(placement, capacity)
    if not placement.allowed:
        return suitable
    return tuple(index for index in suitable if placement.pool.cards[index].id in placement.allowed)


def _suitable(placement: Placement, capacity: Capacity) -> tuple[int, ...]:
    """List the indices of the cards on which the model takes the same memory as on those of its fit."""
    traits, fit, line, cards = placement.traits, placement.fit, placement.line, placement.pool.cards
    if not cards:  # those of a node are alike
        return tuple(range(len(capacity.devices)))
    if placement.is_bound:
        return tuple(demand_of(placement, capacity).cards)
    first, largest = fit.choice.devices[0], max(card.memory for card in cards)
    if len(fit.choice.devices) > 1 or fit.layout.stated_share or fit.estimate.spilled:
        alike = {card.id for card in fit.choice.devices}
        alike |= {card.id for card in cards if (card.product, card.memory) == (first.product, first.memory)}
        return tuple(index for index, card in enumerate(cards) if card.id in alike)
    doubts = set(traits.doubts(placement.model, first, fit.choice.build, line))
    return tuple(
        index
        for index, card in enumerate(cards)
        if card == first
        or (
            card.memory >= SMALL_CARD * largest
            and card.shares_host_memory == first.shares_host_memory
            and not traits.obstacle(placement.model, card, fit.choice.build, line)
            and doubts.issuperset(traits.doubts(placement.model, card, fit.choice.build, line))
        )
    )
