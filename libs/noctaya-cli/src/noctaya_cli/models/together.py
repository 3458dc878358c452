"""The sizes of several models on one machine, so that as many as possible run at once. Pure."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api.v1alpha1.task import Task

from noctaya_cli.models.bounds import bounded, longest_context, size_of, spilling, usual_context
from noctaya_cli.models.fit import AMPLE_CONTEXT, MIN_CONTEXT, Fit
from noctaya_cli.models.size import Capacity, Demand, Packing, Size, pack
from noctaya_cli.text.sizes import GIB

_HEADROOM: Final = 0.05
"""Of a device, and at least 1 GiB: spare memory that no cache gets, since the sizes are estimates."""
_HOST_PART: Final = 4
"""Caches get one part in so many of the spare RAM, which other programs need too."""
_FURTHER_CONTEXTS: Final = 3
"""The most that a cache in the host's memory grows by."""
_MOST_PROMPTS: Final = 7 * GIB
"""With what the estimate includes, this is about llama.cpp's default."""
MOST_HELPERS: Final = 8
"""A model that takes turns leaves room for at most so many embedders and rerankers, the smallest."""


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

    def packed(tokens: int, others: Sequence[Demand]) -> Packing | None:
        return pack([replace(_demand(_sized(member, room, tokens)), cards=home), *others], room)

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
    """A model with `more` on each device for a longer context and more cache, and `more_host` in RAM."""
    fit, layout = member.fit, member.fit.layout
    further = _FURTHER_CONTEXTS * layout.cache(tokens)
    prompts = min(more_host, further, _MOST_PROMPTS)
    if not layout.devices or layout.shares_host_memory:
        # The host's memory has other uses, so a model takes no more of it than it would alone.
        more = min(more if layout.devices and member.cards else more_host, more_host, further)
        return _sized(member, capacity, tokens, int(0.9 * more), prompts)

    def device_size(context: int) -> int:
        return _bytes(_demand(_sized(member, capacity, context)))

    budget = device_size(tokens) + more
    longer = longest_context(
        fit, least=tokens, most=fit.context, holds=lambda each: device_size(each) <= budget
    )
    # A tenth stays, as SGLang's size grows faster than its cache.
    rest = int(0.9 * (budget - device_size(longer)))
    return _sized(member, capacity, longer, rest, prompts)


def _sized(member: Member, capacity: Capacity, tokens: int, more: int = 0, more_host: int = 0) -> Sized:
    if member.fit.estimate.spilled:
        return Sized(fit=member.fit, size=None, cards=member.cards)
    largest = max((capacity.devices[card].total for card in member.cards), default=0)
    fit = bounded(member.fit, tokens, more_cache=more, more_host=more_host, largest=largest)
    size = size_of(fit)
    return Sized(fit=fit, size=replace(size, host=max(size.host, member.asleep)), cards=member.cards)


def _demand(sized: Sized) -> Demand:
    return Demand(size=sized.size, count=len(sized.fit.layout.devices) * bool(sized.cards), cards=sized.cards)


def _bytes(demand: Demand) -> int:
    """What a demand takes of the memory that it runs in."""
    return demand.size.device or demand.size.host if demand.size else 0


def _spare(packing: Packing, card: int, capacity: Capacity) -> int:
    return max(0, packing.spare[card] - max(GIB, int(_HEADROOM * capacity.devices[card].total)))
