"""Which devices a model takes and how long its context is, or why it can't run. Pure; sizes are bytes."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Build, CacheKind, Choice, Device, Model
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.memory import DEFAULT_PROMPT_CACHE
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.devices.nvidia import is_slice
from noctaya_cli.fit.estimate import CONTEXT_STEP, HOST_SHARE, SHARED_SHARE, Estimate, Layout
from noctaya_cli.fit.refusal import Cause, Refusal, splits_into, too_large, uneven_heads
from noctaya_cli.text.sizes import GIB, size_text

AGENT_CONTEXT: Final = 32_768
"""Tokens. A coding agent sends about 10,000 before the user's first word."""
AMPLE_CONTEXT: Final = 16_384
"""Tokens; a shorter context is a reason for more accelerators, or for layers on the host."""
MIN_CONTEXT: Final = 4096
USUAL_INPUT: Final = 2048
"""Tokens that an embedder or a reranker reads at once: four passages of a search index."""
SMALL_CARD: Final = 0.25
"""Of the largest card's memory. A smaller one drives a display, and would slow the others down."""
_SHARED_SEQUENCES: Final = 4
"""For how many whole contexts a cache in the host's memory has room at most."""
_LARGEST_CAP: Final = 0.9
_UNSIZED_SEQUENCES: Final = 32
"""Concurrent sequences where the size of a recurrent state or of the device is unknown."""


@dataclass(frozen=True, kw_only=True)
class Constraints:
    """What the user or the platform has decided. Zero leaves the choice to `fit`."""

    line: CommandLine = field(default_factory=CommandLine)
    """The runtime's arguments and variables, then the user's."""
    context: int = 0
    """Wins over the arguments."""
    accelerators: int = 0
    is_bound: bool = False
    """Whether the engine sees all the devices, in their order, however few it needs."""
    split: tuple[float, ...] = ()
    """Each of those devices' part of the layers."""
    share: float = 0
    """The part of each device that is this model's, unless the arguments state one."""
    memory: int = 0
    """What the model is to take of each device, or on CPUs of the RAM."""
    fixed_context: bool = False
    """Whether the context is stated even to an engine that could measure it."""
    build: Build = field(default_factory=Build)
    """Of the engine."""
    is_installed: bool = False
    """Whether the engine is on this machine, where no Pod limits its RAM."""
    host_budget: str = ""
    """The option or field by which the user has stated the host's memory; empty if it is all there is."""
    has_neighbours: bool = False
    """Whether other models may run on its devices at the same time."""
    stays_on_device: bool = False
    """Whether an engine that could spill gets a shorter context instead."""


class ContextSource(Enum):
    """What decided the context."""

    USER = auto()
    ENGINE = auto()
    """Its default."""
    MODEL = auto()
    """Its limit."""
    AIM = auto()
    MEMORY = auto()
    NEIGHBOURS = auto()
    """The room that other models need."""


@dataclass(frozen=True, kw_only=True)
class Fit:
    """A way to run a model."""

    choice: Choice
    layout: Layout
    estimate: Estimate
    context: int
    """Tokens for which the estimate holds; an engine that measures may serve more or fewer."""
    context_source: ContextSource
    is_tight: bool
    """Whether the estimate exceeds the room."""
    warnings: tuple[str, ...] = ()


def fit(
    model: Model,
    family: Family,
    devices: Sequence[Device],
    host_memory: int,
    constraints: Constraints | None = None,
) -> Fit | Refusal:
    """The fewest of `devices` that give the model an ample context; without devices it runs on CPUs.

    Memory that is unknown (0) is taken on trust.
    """
    traits, constraints = FAMILIES[family], constraints or Constraints()
    line = constraints.line
    obstacles = [traits.obstacle(model, each, constraints.build, line) for each in devices or (None,)]
    if all(obstacles):
        return Refusal(cause=Cause.DEVICE, reason=obstacles[0])
    usable = [each for each, obstacle in zip(devices, obstacles, strict=False) if not obstacle]
    settings = traits.settings(line)
    ranks = (
        constraints.accelerators
        if usable and traits.sizing.tensor_parallel.flags and not settings.devices
        else 0
    )
    if ranks and not splits_into(model, ranks):
        return uneven_heads(model, ranks)

    def layout_on(group: tuple[Device, ...]) -> Layout:
        first = group[0] if group else None
        stated_context = constraints.context or settings.context
        use = traits.memory_use(model, first, constraints.build, line)
        if constraints.stays_on_device:
            # An engine whose margin can't be set spills unless that much is free.
            use = replace(use, spills=False, margin=0 if use.takes_placement else use.margin)
        return Layout(
            model=model,
            use=use,
            settings=settings,
            devices=group,
            host_memory=host_memory,
            host_is_budget=bool(constraints.host_budget),
            weights_scale=max(traits.weights_scale(model, each, line) for each in group or (None,)),
            stated_share=settings.memory_fraction or constraints.share,
            splits_layers=traits.splits_layers,
            split=constraints.split[: len(group)],
            # A longer input is rare, and only a Pod is killed for exceeding its size.
            usual_input=USUAL_INPUT if constraints.is_installed and not stated_context else 0,
        )

    groups = _bound_groups if constraints.is_bound and usable else _groups
    layouts = [
        layout_on(group)
        for group in groups(model, traits, usable, settings.devices or constraints.accelerators)
    ]
    fits = [_fit_slots(each, traits, constraints) for each in layouts if each.holds_weights]
    if not fits and constraints.is_installed:  # a Pod must request the memory for all its weights
        mapped = (replace(each, reads_from_disk=True) for each in layouts if each.use.maps_host_weights)
        fits = [_fit_slots(each, traits, constraints) for each in mapped if each.holds_weights]
    if not fits:
        roomiest = max(layouts, key=lambda each: each.device_capacity)
        return too_large(roomiest, traits, line, cards=len(usable), budget=constraints.host_budget)
    best = min(fits, key=_preference)
    doubts = (traits.doubts(model, each, constraints.build, line) for each in best.choice.devices or (None,))
    warnings = (*(doubt for each in doubts for doubt in each), *best.warnings, *fit_warnings(best))
    return replace(best, warnings=tuple(dict.fromkeys(warnings)))


def device_counts(model: Model, traits: EngineTraits, most: int) -> list[int]:
    """The numbers of accelerators, up to `most`, over which an engine spreads a model unasked."""
    if traits.splits_layers:
        return list(range(1, most + 1))
    # Other sizes than the heads' must divide too, and powers of two usually divide them.
    powers = (1 << exponent for exponent in range(most.bit_length()))
    return (
        [each for each in powers if splits_into(model, each)] if traits.sizing.tensor_parallel.flags else [1]
    )


def shortcomings(each: Fit) -> tuple[int, ...]:
    """The order of preference: within the room, nothing spilled, an ample context, few devices."""
    layout = each.layout
    excess = each.estimate.main.total - layout.available if each.is_tight else 0
    # Whole layers on a further device cost little, unlike tensor parallelism.
    enough = AGENT_CONTEXT if layout.splits_layers else AMPLE_CONTEXT
    return (each.is_tight, excess, each.estimate.spilled, -min(each.context, enough), len(layout.devices))


def _preference(each: Fit) -> tuple[int, ...]:
    """Order fits by their shortcomings, but take a further device to give each slot its own context."""
    *others, devices = shortcomings(each)
    return (*others, each.choice.shares_context, devices)


def _groups(
    model: Model, traits: EngineTraits, devices: Sequence[Device], count: int
) -> list[tuple[Device, ...]]:
    """The sets of devices to try, the smallest first."""
    if not devices:
        return [()]
    # Free memory counts in whole GiB, so that a few megabytes don't change the order of equal cards.
    cards = sorted(devices, key=lambda each: -round((each.free_memory or each.memory) / GIB))
    if count:
        # Others may be on other machines, or hidden from the vendor's tool.
        unseen = [Device(vendor=cards[0].vendor)] * min(count - len(cards), 1024)
        return [(*cards[:count], *unseen)]
    largest = max(each.memory for each in cards)
    cards = [each for each in cards if each.memory >= largest * SMALL_CARD]
    counts = device_counts(model, traits, len(cards) if largest and not is_slice(cards[0]) else 1)
    # A model that needs no room to grow leaves the largest card to others.
    smaller = [(each,) for each in cards[::-1] if each.memory < largest] if has_no_cache(model) else []
    return [*smaller, *(tuple(cards[:each]) for each in counts)]


def _bound_groups(
    model: Model, traits: EngineTraits, devices: Sequence[Device], count: int
) -> list[tuple[Device, ...]]:
    """List the sets to try of named devices. Layers spread over all of them, and ranks take the first."""
    if count > len(devices):
        return _groups(model, traits, devices, count)
    if traits.splits_layers:
        return [tuple(devices)]
    counts = [count] if count else device_counts(model, traits, len(devices))
    return [tuple(devices[:each]) for each in counts]


def _fit_slots(layout: Layout, traits: EngineTraits, constraints: Constraints) -> Fit:
    """Give each slot a whole context. Where those don't fit, the slots have one together, with a warning."""
    own, slots = _fit(layout, traits, constraints), layout.settings.contexts
    if slots == 1 or constraints.line.has(traits.sizing.context):
        return own
    if layout.use.can_share_context:
        one = _fit(replace(layout, settings=replace(layout.settings, contexts=1)), traits, constraints)
        one = replace(one, choice=replace(one.choice, shares_context=True))
        effect = "share one, and long requests can fail when they come together"
    elif constraints.context >= slots:
        one = _fit(layout, traits, replace(constraints, context=constraints.context // slots))
        effect = f"divide one, and each request gets {one.context:,} tokens"
    else:
        return own

    def lack(each: Fit) -> tuple[int, ...]:
        needed = each.layout.estimate(min(each.context, constraints.context or AGENT_CONTEXT)).main.total
        excess = max(0, needed // max(1, len(layout.devices)) - (constraints.memory or needed))
        return (excess, *shortcomings(each))

    if lack(own) <= lack(one):
        return own
    return replace(one, warnings=(f"{slots} whole contexts don't fit, so its {slots} slots {effect}",))


def _fit(layout: Layout, traits: EngineTraits, constraints: Constraints) -> Fit:
    model, use = layout.model, layout.use
    asked = constraints.context or layout.settings.context or model.stored_context
    asked = min(asked, layout.settings.context_cap or asked)
    tokens, source = (asked, ContextSource.USER) if asked else _context(layout, constraints)
    own_memory = bool(layout.devices) and not layout.shares_host_memory
    # Only ggml reserves memory for a context that the model doesn't need or state.
    is_open = not model.max_context and (own_memory or not use.uses_ggml)
    is_open |= not use.uses_ggml and (has_no_cache(model) or not (layout.is_known or use.measures_context))
    if not traits.sizing.context.flags or (is_open and not asked):
        source = ContextSource.ENGINE
    measures = use.measures_context and own_memory and not asked and not has_no_cache(model)
    measures &= not constraints.fixed_context and bool(use.batch)
    if layout.split:  # the engine measures all its devices together, and would overfill one
        measures &= layout.available + use.margin >= sum(layout.rooms)
    stated = 0 if source is ContextSource.ENGINE else tokens
    cpu_cache = _cpu_cache(layout, tokens, constraints)
    if cpu_cache:
        layout = replace(layout, settings=replace(layout.settings, cache=cpu_cache))
    estimate = layout.estimate(tokens)
    cap = _cap(layout, estimate, constraints) if traits.sizing.memory_fraction.flags else 0
    choice = Choice(
        devices=layout.devices,
        context=min(stated, AGENT_CONTEXT) if measures and use.uses_ggml else stated,
        context_is_minimum=measures,
        memory_fraction=cap,
        cache=cpu_cache,
        cache_tokens=_cache_tokens(layout, estimate, tokens) if constraints.share else 0,
        spilled=estimate.spilled,
        reads_from_disk=layout.reads_from_disk,
        max_sequences=max_sequences(layout, estimate, cap),
        spare_host_memory=min(_spare(layout, estimate, constraints), DEFAULT_PROMPT_CACHE - use.prompt_cache),
        build=constraints.build,
    )
    return Fit(
        choice=choice,
        layout=layout,
        estimate=estimate,
        context=tokens,
        context_source=source,
        is_tight=not layout.fits(tokens, spilling=True),
    )


def _context(layout: Layout, constraints: Constraints) -> tuple[int, ContextSource]:
    """A device's own memory is used up; on the host's, the context stops at the aim."""
    model = layout.model
    limit = model.max_context or AGENT_CONTEXT
    aim = min(limit, AGENT_CONTEXT)
    fills = bool(layout.devices and layout.is_known and model.layers and layout.use.batch)
    fills &= not (constraints.has_neighbours and layout.use.uses_ggml)
    most = limit if fills and not layout.shares_host_memory else aim
    tokens = layout.longest_context(most)
    # Experts on the host cost little speed, and whole layers a lot.
    worth_spilling = aim if model.expert_weights else min(aim, AMPLE_CONTEXT)
    if layout.spills and tokens < worth_spilling:
        tokens = max(tokens, layout.longest_context(worth_spilling, spilling=True))
    tokens = max(tokens, min(limit, MIN_CONTEXT))
    if layout.token_scores and layout.host_memory and not layout.use.batch:
        tokens = min(tokens, _longest_input(layout, constraints))
    if tokens == model.max_context:
        return tokens, ContextSource.MODEL
    return tokens, ContextSource.AIM if tokens == most else ContextSource.MEMORY


def _longest_input(layout: Layout, constraints: Constraints) -> int:
    """Count the tokens whose scores fit into the RAM, or for a Pod into a quarter of its node."""
    room = int(layout.host_memory * HOST_SHARE) - layout.host_weights
    room = room if constraints.is_installed else layout.host_memory // 4
    return max(USUAL_INPUT, room // layout.token_scores // CONTEXT_STEP * CONTEXT_STEP)


def has_no_cache(model: Model) -> bool:
    """Whether a model is known to keep nothing of a sequence."""
    return not model.layers and (model.is_encoder or model.task not in {None, Task.GENERATE})


def _spare(layout: Layout, estimate: Estimate, constraints: Constraints) -> int:
    """Return the spare RAM of this machine. A Pod has only what it requests."""
    return spare_ram(layout, estimate) if constraints.is_installed else 0


def spare_ram(layout: Layout, estimate: Estimate) -> int:
    """Return half of the RAM that a lone model leaves."""
    used = estimate.host.total + (estimate.main.total if layout.shares_host_memory else 0)
    return max(0, int(layout.host_memory * HOST_SHARE) - used) // 2


def _cpu_cache(layout: Layout, tokens: int, constraints: Constraints) -> int:
    """Whole GiB for the context and the engine's rounding to blocks; 0 where no size must be stated."""
    settings = layout.settings
    if layout.devices or not layout.use.sizes_cpu_cache or settings.cache or settings.memory_fraction:
        return 0
    if not layout.model.layers and not has_no_cache(layout.model):
        return max(1, layout.host_memory // GIB // 8) * GIB
    one = layout.cache(tokens)
    more = min((_SHARED_SEQUENCES - 1) * one, _spare(layout, layout.estimate(tokens), constraints))
    return max(1, math.ceil(1.05 * one / GIB), min(one + more, layout.host_memory // 8) // GIB) * GIB


def _cache_tokens(layout: Layout, estimate: Estimate, context: int) -> int:
    """The cache that fills a share, for an engine whose own fraction can't state one; else 0."""
    use, main = layout.use, estimate.main
    if not (use.counts_tokens and use.can_be_bounded and layout.is_known and layout.token_size):
        return 0
    room = layout.available - main.total + main.cache
    return 0 if layout.settings.memory_fraction else max(context, room // layout.token_size)


def _cap(layout: Layout, estimate: Estimate, constraints: Constraints) -> float:
    """The part of each device to which the engine must be limited; 0 to leave its default."""
    if not layout.devices or layout.settings.memory_fraction:
        return 0
    if constraints.share:
        return constraints.share
    if not layout.is_known:
        return SHARED_SHARE if layout.shares_host_memory else 0
    need, memory, room = estimate.devices[0], min(layout.memories), min(layout.rooms)
    if layout.shares_host_memory:
        unsized = not layout.model.layers and not has_no_cache(layout.model)
        ample = room if unsized else need.total + max(GIB, (_SHARED_SEQUENCES - 1) * need.cache)
        return min(_LARGEST_CAP, math.ceil(100 * max(need.total, min(ample, room)) / memory) / 100)
    pairs = zip(layout.devices, layout.memories, strict=True)
    # The engine's own context takes some memory before it measures what is free.
    free = min(
        (device.free_memory - GIB // 2) / whole if device.free_memory else 1 for device, whole in pairs
    )
    # With too little free, the model can start only after the other programs have ended.
    return math.floor(100 * free) / 100 if need.weights / memory < free < layout.use.least_free else 0


def max_sequences(layout: Layout, estimate: Estimate, cap: float) -> int:
    """How many sequences have room for their recurrent states; 0 for a model without any."""
    default = layout.use.max_sequences
    is_recurrent = any(each.kind is CacheKind.RECURRENT for each in layout.model.layers)
    if not (default and is_recurrent and layout.devices) or layout.settings.max_sequences:
        return 0
    if not (layout.sequence_state and layout.is_known):
        return _UNSIZED_SEQUENCES
    available = min(layout.available, int(cap * sum(layout.memories)) or layout.available)
    room = layout.stated_cache or available - estimate.main.total + estimate.main.cache
    return min(default, max(1, room // layout.sequence_state))


def fit_warnings(best: Fit) -> Iterator[str]:
    """What a lack of memory does to a fit."""
    layout, estimate, model = best.layout, best.estimate, best.layout.model
    if best.is_tight:
        most = min(best.context, model.max_context or best.context)
        shorter = layout.longest_context(most, spilling=True)
        remedy = f"; the model's limit is {most:,} tokens" if most < best.context else ""
        remedy += f"; a context of {shorter:,} tokens would fit" if shorter else ""
        yield f"it may not fit: {_excess(best)}{remedy}"
    if layout.reads_from_disk:
        yield (
            f"{size_text(estimate.host.weights)} of its weights stay on the host, which has "
            f"{size_text(layout.spare_host_memory)} of RAM, so the engine reads them from disk, slowly"
        )
    elif estimate.spilled:
        yield f"about {size_text(estimate.spilled)} of it stay in host memory, which makes it slower"
    if (
        best.is_tight
        or estimate.spilled
        or (best.context_source is ContextSource.MEMORY and best.context < AGENT_CONTEXT)
    ):
        for device in layout.devices:
            if device.free_memory and (used := device.memory - device.free_memory) >= GIB:
                yield f"other programs use {size_text(used)} of {device.product or 'the device'}"
    ranks = layout.settings.tensor_parallel
    if ranks > 1 and not splits_into(model, ranks):
        yield uneven_heads(model, ranks).reason


def _excess(tight: Fit) -> str:
    """The size that exceeds its room, and that room."""
    layout, needed, host = tight.layout, tight.estimate.main.total, tight.estimate.host.total
    if layout.is_known and needed > layout.available:
        return f"it needs about {size_text(needed)}, and {size_text(layout.available)} are available"
    if 0 < layout.stated_cache < (cache := layout.cache(tight.context)):
        return f"its cache takes {size_text(cache)}, and is limited to {size_text(layout.stated_cache)}"
    return f"it needs about {size_text(host)} of RAM, and the host has {size_text(layout.spare_host_memory)}"
