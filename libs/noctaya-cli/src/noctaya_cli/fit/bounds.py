"""Absolute sizes, within which engines stay, so that many models run at once. Pure; sizes are bytes."""

import functools
import math
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.memory import FREE_SHARE

from noctaya_cli.devices.visibility import are_alike
from noctaya_cli.errors import OptionError
from noctaya_cli.fit.estimate import CONTEXT_STEP, Layout
from noctaya_cli.fit.fitting import (
    AGENT_CONTEXT,
    AMPLE_CONTEXT,
    MIN_CONTEXT,
    ContextSource,
    Fit,
    fit_warnings,
    has_no_cache,
    max_sequences,
)
from noctaya_cli.fit.size import Capacity, Demand, Packing, Size, pack
from noctaya_cli.text.sizes import GIB, MIB, size_text

_DRIVER_CONTEXT: Final = GIB // 2
"""What an engine has taken of a device before it looks at the free memory."""
_CACHE_SLACK: Final = 1.1
"""Engines round their caches to blocks, and to equal groups of layers."""
_SEQUENCES: Final = 8
"""Concurrent sequences whose recurrent states the smallest cache holds."""
_LEAST_CACHE: Final = 64 * MIB
"""For an encoder on CPUs, where vLLM would otherwise claim most of the RAM."""
_LEAST_MARGIN: Final = 128 * MIB
"""For an engine that spills; with its default it would spill beside a neighbour although it fits."""
_HEADROOM: Final = 0.05
"""Of a device, and at least 1 GiB: spare memory that no cache gets, since the sizes are estimates."""
_HOST_PART: Final = 4
"""Caches get one part in so many of the spare RAM, which other programs need too."""
_FURTHER_CONTEXTS: Final = 3
"""The most that a cache in the host's memory grows by."""
MOST_HELPERS: Final = 8
"""A model that takes turns leaves room for at most so many embedders and rerankers, the smallest."""


def why_unbounded(fit: Fit) -> str:
    """Why a model needs whole devices, as a clause; empty if it can have a size."""
    layout, model, use = fit.layout, fit.layout.model, fit.layout.use
    if not layout.is_known:
        return "the accelerator's memory is unknown"
    if layout.settings.memory_fraction:
        return ""
    if not model.weights or (use.keeps_cache and not model.layers and not has_no_cache(model)):
        return "its size can't be read from its files"
    if layout.settings.has_unknown_room or not use.can_be_bounded:
        return "its engine can't be held to a size with these settings"
    is_split = layout.splits_layers and len(layout.devices) > 1
    if (
        fit.is_tight
        or layout.reads_from_disk
        or (fit.estimate.spilled and (is_split or not use.takes_placement))
    ):
        return "it needs all the memory"
    return "its engine splits it by each card's free memory" if is_split and not use.takes_placement else ""


def usual_context(fit: Fit) -> int:
    """The context of a model among several, given its fit alone."""
    return fit.context if _is_fixed(fit) else min(fit.context, AGENT_CONTEXT)


def longest_context(fit: Fit, *, least: int, most: int, holds: Callable[[int], bool]) -> int:
    """The longest context in this range for which `holds` is true; 0 if there is none."""
    lengths = [fit.context] if _is_fixed(fit) else [*range(min(least, most), most, CONTEXT_STEP), most]
    count = bisect_right(lengths, False, key=lambda each: not holds(each))
    return lengths[count - 1] if count else 0


def bounded(fit: Fit, tokens: int, *, more_cache: int = 0, largest: int = 0) -> Fit:
    """A lone model's fit with a fixed context, and a cache for that.

    Args:
        fit: of the model alone.
        tokens: the context.
        more_cache: for further contexts, on each device.
        largest: the memory of the largest device that it may get.
    """
    layout, use = fit.layout, fit.layout.use
    if layout.settings.memory_fraction:
        return fit
    count = max(1, len(layout.devices))
    whole_windows = use.whole_windows or use.counts_tokens
    # The cache that a lone model gets on CPUs is not the user's.
    stated = layout.settings.cache_tokens * layout.token_size // count
    stated = stated or (0 if fit.choice.cache else layout.settings.cache)
    layout = replace(layout, use=replace(use, spills=False, whole_windows=whole_windows))
    cache = 0 if stated else _cache(layout, tokens, more_cache)
    layout = replace(layout, settings=replace(layout.settings, cache=stated or cache))
    estimate = layout.estimate(tokens)
    # Other engines than ggml's refuse a context above the limit that they derive.
    is_open = not use.uses_ggml and not (layout.model.max_context and layout.model.layers)
    choice = replace(
        fit.choice,
        context=0 if is_open and fit.context_source is not ContextSource.USER else tokens,
        context_is_minimum=False,
        cache=cache,
        cache_tokens=(cache or stated) * count // (layout.token_size or 1) if use.counts_tokens else 0,
        is_bounded=True,
        margin=_LEAST_MARGIN if layout.devices and use.takes_placement else 0,
        spilled=estimate.spilled,
        max_sequences=max_sequences(layout, estimate, 0),
        spare_host_memory=0,
    )
    source = _source(fit, tokens) if choice.context else ContextSource.ENGINE
    result = replace(
        fit, choice=choice, layout=layout, estimate=estimate, context=tokens, context_source=source
    )
    if not layout.devices:
        return result
    if parts := _uneven_parts(result):
        overhead = _even_part(result) - (estimate.main.weights + estimate.main.cache) // count
        choice = replace(choice, split=tuple(max(0, each - overhead) // MIB for each in parts))
    # vLLM refuses to start unless its fraction of the device is free, even with a cache of a stated size.
    part = (_on_each_device(result) - _DRIVER_CONTEXT) / max(largest, *layout.memories)
    return replace(result, choice=replace(choice, memory_fraction=max(1, math.floor(1000 * part)) / 1000))


def spilling(fit: Fit, *, reserved: int) -> Fit:
    """The fit of a model that spills from one device, when it leaves so much of that to others."""
    (device,), (room,) = fit.layout.devices, fit.layout.rooms
    layout = replace(fit.layout, devices=(replace(device, free_memory=room - reserved),))
    estimate = layout.estimate(fit.context)
    choice = replace(
        fit.choice,
        context=fit.context,
        context_is_minimum=False,
        is_bounded=True,
        margin=layout.use.margin + reserved,
        spilled=estimate.spilled,
        spare_host_memory=0,
    )
    result = replace(fit, choice=choice, layout=layout, estimate=estimate)
    others = [each for each in fit.warnings if each not in set(fit_warnings(fit))]
    return replace(result, warnings=(*others, *fit_warnings(replace(result, layout=fit.layout))))


def with_modest_cache(fit: Fit) -> Fit:
    """Bound a lone model to the usual context, and its cache to at most half of the memory that is left."""
    layout = fit.layout

    def taken(tokens: int) -> int:
        return size_of(bounded(fit, tokens)).device

    most = usual_context(fit)
    least = min(most, MIN_CONTEXT)
    tokens = longest_context(fit, least=least, most=most, holds=lambda each: taken(each) <= layout.available)
    tokens = tokens or (fit.context if _is_fixed(fit) else least)
    spare = max(0, layout.available - taken(tokens))
    return bounded(fit, tokens, more_cache=min(spare // 2, _FURTHER_CONTEXTS * layout.cache(tokens)))


def leaving_the_rest(fit: Fit, rest: int) -> Fit:
    """Make an engine that fills its device leave `rest` of it free, which may be idle but is not its own."""
    use = fit.layout.use
    if not use.takes_placement or fit.choice.margin >= use.margin + rest:
        return fit
    return replace(fit, choice=replace(fit.choice, is_bounded=True, margin=use.margin + rest))


def within(fit: Fit, memory: int) -> tuple[Fit, Size]:
    """A lone model's fit and size when its user states its memory. Raises OptionError if that can't work."""
    layout, stated = fit.layout, f"memory: {size_text(memory)}"
    on_device = bool(layout.devices) and layout.devices[0].vendor is not Vendor.CPU
    if on_device and 0 < (most := min(layout.memories)) < memory:
        raise OptionError(f"{stated} is more than the accelerator has ({size_text(most)})")

    def taken(tokens: int) -> int:
        size = size_of(bounded(fit, tokens))
        return size.device or size.host

    least, warning = fit.context if _is_fixed(fit) else min(fit.context, MIN_CONTEXT), ""
    can_spill = on_device and layout.spills and layout.use.takes_placement and len(layout.devices) == 1
    if not can_spill and (weights := fit.estimate.main.weights // max(1, len(layout.devices))) > memory:
        raise OptionError(f"{stated} is less than its weights take ({size_text(weights)})")
    if reason := why_unbounded(fit):
        warning = f"it may exceed `{stated}`, as {reason}"
    elif tokens := longest_context(fit, least=least, most=fit.context, holds=lambda n: taken(n) <= memory):
        fit = bounded(fit, tokens, more_cache=int(0.9 * (memory - taken(tokens))))
    elif can_spill:
        tokens = max(least, min(fit.context, AMPLE_CONTEXT))
        shorter = replace(fit, context=tokens, context_source=_source(fit, tokens))
        fit = spilling(shorter, reserved=max(0, layout.available - memory))
    else:
        warning = f"it needs about {size_text(taken(least))}, which exceeds `{stated}`"
        fit = bounded(fit, least)
    size = Size(device=memory, host=_rounded(fit.estimate.host.total)) if on_device else Size(host=memory)
    return replace(fit, warnings=tuple(filter(None, (*fit.warnings, warning)))), size


def on_virtual_device(fit: Fit, memory: int) -> Fit:
    """A bounded fit for an engine that sees only its `memory`, as if that were the whole device."""
    choice = fit.choice
    if choice.memory_fraction:
        # Beside a stated cache the fraction only has to be free at the start, so it errs on the low side.
        free = memory - _DRIVER_CONTEXT * (2 if choice.cache else 1)
        choice = replace(choice, memory_fraction=max(1, 100 * free // memory) / 100)
    return replace(fit, choice=replace(choice, margin=min(choice.margin, fit.layout.use.margin)))


def size_of(fit: Fit) -> Size:
    """The size of a bounded fit, or of one with the user's own fraction, in whole MiB."""
    layout = fit.layout
    host = fit.estimate.host.total + (fit.choice.spare_host_memory if layout.use.keeps_prompts else 0)
    if not layout.devices:
        return Size(host=_rounded(int(layout.settings.memory_fraction * layout.host_memory) or host))
    if layout.devices[0].vendor is Vendor.CPU:
        return Size(host=_rounded(host + _on_each_device(fit)))
    return Size(device=_rounded(_on_each_device(fit)), host=_rounded(host), is_uneven=bool(fit.choice.split))


def _is_fixed(fit: Fit) -> bool:
    """Whether the context is not Noctaya's to change."""
    model = fit.layout.model
    return fit.context_source is ContextSource.USER or has_no_cache(model) or bool(fit.layout.stated_share)


def _cache(layout: Layout, tokens: int, more: int) -> int:
    """The size to state for each device; 0 for an engine or a model that takes none."""
    step = layout.use.cache_step
    if not step:
        return 0
    if not layout.model.layers:
        return max(step, _LEAST_CACHE) if layout.use.sizes_cpu_cache and not layout.devices else 0
    needed = _CACHE_SLACK * layout.cache(tokens) + _SEQUENCES * layout.sequence_state
    return step * (math.ceil(needed / max(1, len(layout.devices)) / step) + more // step)


def _on_each_device(fit: Fit) -> int:
    return max(_uneven_parts(fit), default=_even_part(fit))


def _uneven_parts(fit: Fit) -> tuple[int, ...]:
    """Fill the cards that are too small for an even part, and divide the rest; empty for an even split."""
    layout, level = fit.layout, _even_part(fit)
    if not layout.use.takes_uneven_split or are_alike(layout.devices) or level <= min(layout.rooms):
        return ()
    rest, rooms = level * len(layout.rooms), sorted(layout.rooms)
    while rooms[0] < min(level, rooms[-1]):
        rest -= rooms.pop(0)
        level = rest // len(rooms)
    return tuple(room if room < rooms[0] else level for room in layout.rooms)


def _even_part(fit: Fit) -> int:
    layout, main, count = fit.layout, fit.estimate.main, len(fit.layout.devices)
    if fraction := layout.settings.memory_fraction:
        beyond = layout.use.device_overhead if layout.use.counts_tokens else 0
        return min(int(fraction * min(layout.memories)) + beyond, *layout.memories) // MIB * MIB
    if fit.estimate.spilled:
        return layout.available // MIB * MIB
    held = (main.weights + main.cache) // count
    if layout.use.counts_tokens:
        return max(main.total // count, int(held / FREE_SHARE) + _DRIVER_CONTEXT)
    if layout.split:  # each device is counted with the largest part
        largest = int((main.weights + main.cache) * max(layout.split) / sum(layout.split))
        main = replace(main, weights=largest * count, cache=0)
    # An even split is still one of whole layers, and the last device has the output layer too.
    uneven = 2 * count * held // (layout.model.layer_count or 32) if layout.splits_layers and count > 1 else 0
    # An engine whose margin can't be set spills unless that much more is free.
    return main.total // count + uneven + (0 if layout.use.takes_placement else layout.use.margin)


def _source(fit: Fit, tokens: int) -> ContextSource:
    if tokens == fit.context and fit.context_source is not ContextSource.ENGINE:
        return fit.context_source
    if tokens == fit.layout.model.max_context:
        return ContextSource.MODEL
    return ContextSource.NEIGHBOURS if tokens < usual_context(fit) else ContextSource.AIM


def _rounded(size: int) -> int:
    return -(-size // MIB) * MIB


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """A model whose size can be chosen."""

    fit: Fit
    """As it would run alone."""
    cards: tuple[int, ...] = ()
    """The indices of the devices that suit it; empty on CPUs."""
    asleep: int = 0
    """The least host memory that it gets, such as for standby."""
    remains: int = 0
    """What other models on standby may keep on each of its devices."""
    leaves_room: bool = False
    """Whether it gets a size even on a device of its own, for models that are added later."""

    @property
    def is_helper(self) -> bool:
        """Whether it embeds or reranks, as clients ask for between the answers of another model."""
        return self.fit.layout.model.task in {Task.EMBED, Task.RERANK}


@dataclass(frozen=True, slots=True, kw_only=True)
class Sized:
    """A model with its part of the machine."""

    fit: Fit
    size: Size | None
    """None for whole devices."""
    cards: tuple[int, ...] = ()
    """The indices of the devices that it may get; empty for any that suits the fit."""


def size_together(members: Sequence[Member], fixed: Sequence[Demand], capacity: Capacity) -> list[Sized]:
    """Each member's part. `fixed` are the run's other models, whose sizes are not chosen here."""
    usual = [_sized(each, capacity, usual_context(each.fit)) for each in members]
    demands = [*map(_demand, usual), *fixed]
    if packing := pack(demands, capacity):
        return _all_at_once(members, usual, packing, capacity)
    helpers = [each for member, each in zip(members, usual, strict=True) if member.is_helper]
    large = [each for member, each in zip(members, usual, strict=True) if not member.is_helper]
    contested = {card for each in large for card in each.cards}
    # A helper with a card of its own needs no room on the others.
    beside = sorted((_demand(each) for each in helpers if contested.issuperset(each.cards)), key=_bytes)
    is_helper = [*(member.is_helper for member in members), *(False for _ in fixed)]
    smallest = _smallest({number: each for number, each in enumerate(demands) if not is_helper[number]})
    sized = []
    for number, member in enumerate(members):
        rivals = [demands[other] for other in smallest if other != number]
        sized.append(_in_turns(member, capacity, () if member.is_helper else beside[:MOST_HELPERS], rivals))
    # A helper that started on a card that an uneven split fills would have to leave again.
    filled = {
        card
        for each in sized
        for card in each.cards
        if each.size and each.size.is_uneven and capacity.devices[card].usable < each.size.device
    }
    for number, each in enumerate(sized):
        others = tuple(card for card in each.cards if card not in filled)
        if is_helper[number] and len(others) >= len(each.fit.layout.devices):
            sized[number] = replace(each, cards=others)
    return sized


def _smallest(demands: Mapping[int, Demand]) -> list[int]:
    """Pick the two smallest demands of each kind: if any other fits beside a model, one of these does."""
    kinds = defaultdict[tuple[int, bool], list[int]](list)
    for number in sorted(demands, key=lambda number: _bytes(demands[number])):
        kinds[demands[number].count, demands[number].size is None].append(number)
    return [number for kind in kinds.values() for number in kind[:2]]


def _all_at_once(
    members: Sequence[Member], usual: Sequence[Sized], packing: Packing, capacity: Capacity
) -> list[Sized]:
    """Each model keeps its place, since one that started elsewhere could take the room of another."""
    taken = [card for place in packing.places for card in place]
    places = packing.places[: len(members)]
    are_apart = all(packing.places) and len(taken) == len(set(taken))
    growing = [place for member, place in zip(members, places, strict=True) if not member.is_helper]
    sharers = Counter(card for place in growing for card in place)
    sized = []
    for member, own, place in zip(members, usual, places, strict=True):
        placed = replace(member, cards=place)
        if are_apart and not member.leaves_room:
            sized.append(Sized(fit=member.fit, size=None))
            continue
        if member.is_helper:
            sized.append(_sized(placed, capacity, own.fit.context))
            continue
        parts = (_spare(packing, card, capacity) // sharers[card] for card in place)
        more_host = packing.spare_host // _HOST_PART // len(growing)
        sized.append(_grown(placed, capacity, own.fit.context, min(parts, default=0), more_host))
    return sized


def _in_turns(
    member: Member, capacity: Capacity, helpers: Sequence[Demand], rivals: Sequence[Demand]
) -> Sized:
    """A model beside as many of the helpers as leave it an ample context, and beside the sleepers."""
    devices = tuple(replace(each, foreign=each.foreign + member.remains) for each in capacity.devices)
    room, fit = replace(capacity, devices=devices), member.fit
    # Whichever device it gets, the helpers must fit there too.
    home = sorted(member.cards, key=lambda card: -devices[card].usable)[: len(fit.layout.devices)]
    near = [replace(each, cards=home) for each in helpers]
    if fit.estimate.spilled:
        return _spilled(member, near)

    @functools.cache
    def demand(tokens: int) -> Demand:
        return replace(_demand(_sized(member, room, tokens)), cards=home)

    def packed(tokens: int, others: Sequence[Demand]) -> Packing | None:
        return pack([demand(tokens), *others], room)

    for count in range(len(near), -1, -1):
        others, least = near[:count], AMPLE_CONTEXT if count else MIN_CONTEXT
        tokens = longest_context(
            fit,
            least=least,
            most=usual_context(fit),
            holds=lambda each, others=others: bool(packed(each, others)),  # type: ignore[misc]
        )
        if not tokens or (packing := packed(tokens, others)) is None:
            continue
        if member.is_helper or any(packed(tokens, [*others, replace(each, cards=home)]) for each in rivals):
            return _sized(member, capacity, tokens)
        more = min((_spare(packing, card, room) for card in home), default=0)
        return _grown(member, capacity, tokens, more, 0 if home else packing.spare_host // _HOST_PART)
    return Sized(fit=fit, size=None)


def _spilled(member: Member, helpers: Sequence[Demand]) -> Sized:
    """A model that is partly in host memory moves more there, up to a quarter of the device."""
    reserved = member.remains
    for each in helpers:
        if reserved + _bytes(each) <= member.remains + member.fit.layout.available // 4:
            reserved += _bytes(each)
    if not 0 < reserved < member.fit.layout.available // 2:
        return Sized(fit=member.fit, size=None)
    fit = spilling(member.fit, reserved=reserved)
    if not fit.layout.fits(fit.context, spilling=True):
        return Sized(fit=member.fit, size=None)
    return Sized(fit=fit, size=size_of(fit))


def _grown(member: Member, capacity: Capacity, tokens: int, more: int, more_host: int) -> Sized:
    """A model with `more` on each device for a longer context and more cache, or `more_host` in RAM."""
    fit, layout = member.fit, member.fit.layout
    further = _FURTHER_CONTEXTS * layout.cache(tokens)
    if not layout.devices or layout.shares_host_memory:
        # The host's memory has other uses, so a model takes no more of it than it would alone.
        more = min(more if layout.devices and member.cards else more_host, more_host, further)
        return _sized(member, capacity, tokens, int(0.9 * more))

    def device_size(context: int) -> int:
        return _bytes(_demand(_sized(member, capacity, context)))

    budget = device_size(tokens) + more
    longer = longest_context(
        fit, least=tokens, most=fit.context, holds=lambda each: device_size(each) <= budget
    )
    # A tenth stays, as SGLang's size grows faster than its cache.
    rest = int(0.9 * (budget - device_size(longer)))
    return _sized(member, capacity, longer, rest)


def _sized(member: Member, capacity: Capacity, tokens: int, more: int = 0) -> Sized:
    if member.fit.estimate.spilled:
        return Sized(fit=member.fit, size=None, cards=member.cards)
    largest = max((capacity.devices[card].total for card in member.cards), default=0)
    fit = bounded(member.fit, tokens, more_cache=more, largest=largest)
    size = size_of(fit)
    return Sized(fit=fit, size=replace(size, host=max(size.host, member.asleep)), cards=member.cards)


def _demand(sized: Sized) -> Demand:
    count = len(sized.fit.layout.devices) if sized.cards else 0
    return Demand(size=sized.size, count=count, cards=sized.cards)


def _bytes(demand: Demand) -> int:
    """What a demand takes of the memory that it runs in."""
    return demand.size.device or demand.size.host if demand.size else 0


def _spare(packing: Packing, card: int, capacity: Capacity) -> int:
    return max(0, packing.spare[card] - max(GIB, int(_HEADROOM * capacity.devices[card].total)))
