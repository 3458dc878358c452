"""The memory that replicas take, the memory that a machine has, and whether they fit. Sizes are bytes."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

_MOST_MISSES: Final = 8
"""Candidates that don't fit beside a model, after which no further candidate is tried."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Size:
    """The memory of one replica."""

    device: int = 0
    """On each of its accelerators while it is awake; 0 on CPUs."""
    host: int = 0
    """In the host's memory, with the weights of a sleep if it has standby."""
    remains: int = 0
    """What it keeps on each of its accelerators on standby."""
    is_uneven: bool = False
    """Whether only its largest accelerator must hold `device`. It takes all of one that has less."""
    is_measured: bool = False
    is_stated: bool = False
    """Whether a user's manifest has this size."""
    runs_alone: bool = False
    """Whether it ran out of memory beside others, and takes whole devices until it is measured."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory:
    """The memory of one accelerator, or of the host."""

    total: int = 0
    """0 if unknown."""
    foreign: int = 0
    """What other programs use."""

    @property
    def usable(self) -> int:
        """What replicas may take together."""
        return max(0, self.total - self.foreign)


@dataclass(frozen=True, slots=True, kw_only=True)
class Capacity:
    """The memory of a run's accelerators, by their index, and of the host."""

    devices: tuple[Memory, ...] = ()
    host: Memory = Memory()
    shares_host_memory: bool = False
    """Whether what a replica takes on an accelerator is taken from the host too."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """What one running model takes."""

    size: Size | None
    """None for whole devices, or for all of the host's memory on CPUs."""
    count: int = 0
    """Of devices; 0 on CPUs."""
    cards: Sequence[int] = ()
    """The indices of the devices that suit it; empty for all."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Packing:
    """A place for each demand, and the memory that is left."""

    places: tuple[tuple[int, ...], ...]
    spare: tuple[int, ...]
    """On each device."""
    spare_host: int


def pack(demands: Sequence[Demand], capacity: Capacity) -> Packing | None:
    """The demands spread over the devices, or else packed tightly; None if neither way holds them."""
    packing = _pack(demands, capacity, spread=True) or _pack(demands, capacity, spread=False)
    if packing is None and any(0 < len(each.cards) < len(capacity.devices) for each in demands):
        # A large demand may have taken the only device that suits a smaller one.
        return _pack(demands, capacity, spread=True, bound_first=True)
    return packing


def fill(first: str, candidates: Sequence[str], fits: Callable[[Sequence[str]], bool]) -> list[str]:
    """List a model and the candidates that fit beside it, in order. The step doubles while they fit."""
    group, start, step, misses = [first], 0, 1, 0
    while start < len(candidates) and misses < _MOST_MISSES:
        if fits(larger := [*group, *(each for each in candidates[start : start + step] if each != first)]):
            group, start, step = larger, start + step, 2 * step
        elif step > 1:
            step = 1
        else:
            start, misses = start + 1, misses + 1
    return group


def _pack(
    demands: Sequence[Demand], capacity: Capacity, *, spread: bool, bound_first: bool = False
) -> Packing | None:
    # A device of unknown memory holds one model.
    whole = [each.usable if each.total else 1 for each in capacity.devices]
    spare, host = list(whole), capacity.host.usable
    places: dict[int, tuple[int, ...]] = {}

    def order(number: int) -> tuple[bool, bool, int, int]:
        each = demands[number]
        can_wait = bound_first and len(each.cards) != each.count
        return can_wait, each.size is not None, -each.count, -(each.size.device if each.size else 0)

    for number in sorted(range(len(demands)), key=order):
        demand = demands[number]
        size = demand.size
        needs = {
            card: size.device if size and capacity.devices[card].total else max(1, whole[card])
            for card in demand.cards or range(len(whole))
        }
        if size and size.is_uneven and any(size.device <= whole[card] for card in needs):
            needs = {card: min(need, max(1, whole[card])) for card, need in needs.items()}
        roomy = [card for card, need in needs.items() if need <= spare[card]]
        chosen = sorted(roomy, key=lambda card: -spare[card] if spread else spare[card])[: demand.count]
        for card in chosen:
            spare[card] -= needs[card]
            if capacity.shares_host_memory:
                host -= min(needs[card], capacity.host.usable)
        host -= size.host if size else 0 if demand.count else capacity.host.usable
        if len(chosen) < demand.count or host < 0:
            return None
        places[number] = tuple(chosen)
    return Packing(places=tuple(places[each] for each in sorted(places)), spare=tuple(spare), spare_host=host)
