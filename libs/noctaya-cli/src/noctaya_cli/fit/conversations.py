"""How one model spends spare memory on a prompt cache and on slots. Pure; sizes are bytes."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_core.engine.memory import CHECKPOINTS, DEFAULT_PROMPT_CACHE

from noctaya_cli.fit.bounds import size_of, why_unbounded
from noctaya_cli.fit.fitting import ContextSource, Fit
from noctaya_cli.fit.size import Size
from noctaya_cli.text.sizes import MIB, size_text

_MOST_CONVERSATIONS: Final = 8
"""A small model's size counts no larger cache than for so many conversations of its greatest length."""


def with_room(fit: Fit, room: Size, *, in_pod: bool, may_add_slots: bool, may_pool: bool) -> Fit:
    """Spend the room on a cache for two conversations, then on slots and their pool, then on a larger cache.

    A Pod reserves its cache, so that holds only one conversation.
    """
    layout = fit.layout
    least = most = layout.conversation(fit.context)
    if not in_pod:
        least *= 2
        many = _MOST_CONVERSATIONS * layout.conversation(layout.model.max_context or fit.context)
        most = max(least, min(many, DEFAULT_PROMPT_CACHE) if fit.choice.is_bounded else DEFAULT_PROMPT_CACHE)
    for_slots = room.host - _more_cache(fit, least, room.host)
    best, for_cache = fit, room.host
    for wider in _wider_fits(fit, may_add_slots=may_add_slots, may_pool=may_pool):
        added = added_size(fit, wider)
        host = added.host + added.device if layout.shares_host_memory else added.host
        if (
            added.device <= max(0, room.device)
            and host <= max(0, for_slots)
            and wider.layout.fits(fit.context)
        ):
            best, for_cache = wider, room.host - host
    return replace(best, choice=replace(best.choice, spare_host_memory=_more_cache(fit, most, for_cache)))


def added_size(fit: Fit, grown: Fit) -> Size:
    """Return how much more memory `grown` takes than `fit`."""
    before, after = size_of(fit), size_of(grown)
    return Size(device=after.device - before.device, host=after.host - before.host)


def shortage(fit: Fit, *, wants_slots: bool, has_share: bool = False) -> str:
    """Say what a model lacks because no memory was spare, or none in its share; empty if it lacks nothing."""
    use, effects = fit.layout.use, list[str]()
    if wants_slots and use.own_slots and not fit.choice.slots:
        effects.append("long requests run one at a time")
    cache, whole = use.prompt_cache + fit.choice.spare_host_memory, fit.layout.conversation(fit.context)
    if use.keeps_prompts and cache < whole:
        effects.append(
            f"the prompt cache has {size_text(cache)} of the {size_text(whole)} for a whole context"
        )
    if not effects:
        return ""
    if has_share:
        return f"within its share, {', and '.join(effects)}; `memory` in a models file sets a larger share"
    return f"for lack of spare memory, {', and '.join(effects)}; a shorter context needs less"


def _more_cache(fit: Fit, wanted: int, room: int) -> int:
    """Return what the prompt cache gets beyond the estimate, in whole MiB."""
    use = fit.layout.use
    lacking = -((use.prompt_cache - wanted) // MIB) if use.keeps_prompts else 0
    return MIB * max(0, min(lacking, room // MIB))


def _has_final_context(fit: Fit) -> bool:
    """Tell whether the estimate holds, and the engine would not use spare memory for a longer context."""
    may_grow = fit.choice.context_is_minimum and fit.context_source is not ContextSource.MODEL
    return bool(fit.choice.context) and not (may_grow or fit.estimate.spilled or why_unbounded(fit))


def _wider_fits(fit: Fit, *, may_add_slots: bool, may_pool: bool) -> Iterator[Fit]:
    """Yield the layouts of slots that spare memory may give, the best last. A pool has a larger mask."""
    if not _has_final_context(fit):
        return
    if may_pool and fit.layout.settings.contexts > 1:
        yield _pooled(fit)
    for count in fit.layout.use.own_slots if may_add_slots else ():
        wider = _with_slots(fit, count)
        yield wider
        if may_pool:
            yield _pooled(wider)


def _pooled(fit: Fit) -> Fit:
    layout = replace(fit.layout, settings=replace(fit.layout.settings, is_pooled=True))
    choice = replace(fit.choice, is_pooled=True)
    return replace(fit, choice=choice, layout=layout, estimate=layout.estimate(fit.context))


def _with_slots(fit: Fit, count: int) -> Fit:
    use = replace(fit.layout.use, slots=count, checkpoints=count * CHECKPOINTS)
    layout = replace(
        fit.layout, use=use, settings=replace(fit.layout.settings, contexts=count, is_pooled=False)
    )
    choice = replace(fit.choice, slots=count, context=fit.context, context_is_minimum=False)
    return replace(fit, choice=choice, layout=layout, estimate=layout.estimate(fit.context))
