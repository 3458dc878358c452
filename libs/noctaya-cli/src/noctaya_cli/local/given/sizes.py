"""The memory of this machine, and the part of it that each given model gets."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from noctaya_api._shared.standby.plan import SLEEPER_BYTES, host_memory
from noctaya_api.engine.families import FAMILIES
from noctaya_api.manifests import Manifests
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.local.given.fitting import Circumstances, Fitted
from noctaya_cli.local.given.standby import has_standby, sleeping_weights
from noctaya_cli.local.options import RunOptions
from noctaya_cli.local.residents import default_sleepers
from noctaya_cli.models.bounds import why_unbounded
from noctaya_cli.models.devices.host import HostMemory
from noctaya_cli.models.estimate import SHARED_SHARE
from noctaya_cli.models.fit import SMALL_CARD, ContextSource, has_no_cache
from noctaya_cli.models.hardware import Hardware
from noctaya_cli.models.packing import Demand
from noctaya_cli.models.size import Capacity, Memory, Size
from noctaya_cli.models.together import Member, Sized, size_together
from noctaya_cli.models.visibility import interchangeable
from noctaya_cli.text.sizes import MIB

_SYSTEM_SHARE: Final = 0.1
"""Of the host's memory: the least that is left to other programs, unless the user states a budget."""


def capacity_of(hardware: Hardware, host: HostMemory) -> Capacity:
    """The memory that models can share, less what other programs use now."""
    others = 0 if host.is_stated else max(host.total - host.free, int(_SYSTEM_SHARE * host.total))
    if hardware.vendor is Vendor.CPU:
        # Apple silicon lets its GPU use only a part.
        beyond = host.total - hardware.cards[0].memory if hardware.cards else 0
        return Capacity(host=Memory(total=host.total, foreign=max(others, beyond)))
    # Memory that the firmware sets aside for an integrated GPU is not the host's.
    shared = all(card.shares_host_memory and card.memory <= host.total for card in hardware.cards)
    devices = []
    for card in hardware.cards:
        total = card.memory or host.total * card.shares_host_memory
        free = min(card.free_memory or total, int(SHARED_SHARE * host.total) if shared else total)
        devices.append(Memory(total=total, foreign=total - free))
    return Capacity(
        devices=tuple(devices), host=Memory(total=host.total, foreign=others), shares_host_memory=shared
    )


def steady(capacity: Capacity, run: Circumstances) -> Capacity:
    """The capacity for sizes. Other programs' RAM changes by the minute, and must not change settings."""
    if run.cards and not capacity.devices:
        return capacity
    reserve = min(capacity.host.foreign, int(_SYSTEM_SHARE * capacity.host.total))
    return replace(capacity, host=replace(capacity.host, foreign=reserve))


def demand_of(fitted: Fitted, run: Circumstances, capacity: Capacity) -> Demand:
    """What a model takes whose size is settled."""
    count = len(fitted.fit.choice.devices) if capacity.devices else 0
    ids = fitted.cards or interchangeable(fitted.fit.choice.devices, run.cards)
    cards = [index for index, card in enumerate(run.cards) if count and card.id in ids]
    return Demand(size=fitted.size, count=count, cards=cards)


def with_sizes(
    models: Mapping[str, Fitted],
    written: Manifests,
    run: Circumstances,
    options: RunOptions,
    *,
    kept: Mapping[str, Fitted],
) -> dict[str, Fitted]:
    """The models with their parts of `options.capacity`, of which those in `kept` have theirs already.

    A lone model keeps the whole device, unless it has no use for it and a models file may add others.
    """
    result, fixed = {**models, **kept}, list(written_demands(written, run.hardware))
    if options.capacity is None:
        return result
    capacity, members = steady(options.capacity, run), dict[str, Member]()
    is_lone = len(models) + len(fixed) < 2
    residents = sum(has_standby(each, run) for each in models.values()) + sum(
        bool(options.standby or each.spec.scaling.standby) for each in written.services
    )
    for name, each in result.items():
        on_cards, sleeps = bool(each.fit.choice.devices and capacity.devices), has_standby(each, run)
        asleep = -(-host_memory(sleeping_weights(each)) // MIB) * MIB if sleeps and on_cards else 0
        leaves_room = options.models_file is not None and _is_modest(each)
        if each.size is not None:
            result[name] = replace(each, size=replace(each.size, host=max(each.size.host, asleep)))
        if name in kept or each.size is not None or (is_lone and not leaves_room):
            fixed.append(demand_of(result[name], run, capacity))
        elif reason := why_unbounded(each.fit):
            fixed.append(demand_of(each, run, capacity))
            result[name] = replace(each, notes=(*each.notes, f"it runs alone, as {reason}"))
        else:
            memory = min(each.fit.layout.memories, default=0)
            most = default_sleepers(memory) if options.residents is None else options.residents - 1
            members[name] = Member(
                fit=each.fit,
                cards=_suitable(each, run) if on_cards else (),
                asleep=asleep,
                remains=SLEEPER_BYTES * min(most, residents - sleeps) * on_cards,
                leaves_room=leaves_room,
            )
    for name, sized in zip(members, size_together(list(members.values()), fixed, capacity), strict=True):
        result[name] = _with_size(models[name], sized, run, capacity)
    return result


def _is_modest(fitted: Fitted) -> bool:
    """Whether a model would leave memory unused even if it had its devices to itself."""
    fit, layout = fitted.fit, fitted.fit.layout
    if why_unbounded(fit) or fit.estimate.spilled or fit.context_source is ContextSource.MEMORY:
        return False
    return (
        not layout.devices or layout.shares_host_memory or layout.use.uses_ggml or has_no_cache(fitted.model)
    )


def _with_size(fitted: Fitted, sized: Sized, run: Circumstances, capacity: Capacity) -> Fitted:
    if sized.size is None:
        return fitted
    fit, size = sized.fit, sized.size
    cards = [run.cards[each] for each in sized.cards if capacity.devices[each].usable >= size.device]
    if cards and not set(fit.choice.devices) <= set(cards):
        devices = tuple(cards[: len(fit.choice.devices)])
        fit = replace(
            fit, choice=replace(fit.choice, devices=devices), layout=replace(fit.layout, devices=devices)
        )
    return replace(fitted, fit=fit, size=size, cards=frozenset(card.id for card in cards))


def _suitable(fitted: Fitted, run: Circumstances) -> tuple[int, ...]:
    """The indices of the cards on which the model takes the same memory as on those of its fit."""
    traits, fit, line = FAMILIES[fitted.family], fitted.fit, fitted.line
    first, largest = fit.choice.devices[0], max(card.memory for card in run.cards)
    if len(fit.choice.devices) > 1 or fit.layout.stated_share or fit.estimate.spilled:
        alike = {card.id for card in fit.choice.devices}
        alike |= {
            card.id for card in run.cards if (card.product, card.memory) == (first.product, first.memory)
        }
        return tuple(index for index, card in enumerate(run.cards) if card.id in alike)
    doubts = set(traits.doubts(fitted.model, first, fit.choice.build, line))
    return tuple(
        index
        for index, card in enumerate(run.cards)
        if card == first
        or (
            card.memory >= SMALL_CARD * largest
            and card.shares_host_memory == first.shares_host_memory
            and not traits.obstacle(fitted.model, card, fit.choice.build, line)
            and doubts.issuperset(traits.doubts(fitted.model, card, fit.choice.build, line))
        )
    )


def written_demands(written: Manifests, hardware: Hardware) -> Iterator[Demand]:
    """What the services of manifests take. On CPUs, those without a size are not counted."""
    vendors = {runtime.name: runtime.spec.vendor for runtime in written.runtimes}
    for service in written.services:
        resources = service.spec.resources
        host = int(resources.memory.amount) if resources.memory else 0
        part = (
            int(resources.fraction.memory.amount) if resources.fraction and resources.fraction.memory else 0
        )
        if Vendor.CPU in {vendors.get(service.spec.runtime.name or ""), hardware.vendor}:
            yield from [Demand(size=Size(host=max(part, host)))] * bool(part)
        elif resources.accelerators:
            yield Demand(size=Size(device=part, host=host) if part else None, count=resources.accelerators)
