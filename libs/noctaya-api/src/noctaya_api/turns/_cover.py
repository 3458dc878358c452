"""The smallest set of replicas whose stop frees enough."""

from __future__ import annotations

import heapq
from collections.abc import Mapping, Sequence
from typing import Final

from noctaya_api.turns.facts import Place

MAX_STEPS: Final = 2000
"""Bounds the search. With one lacking pool it never backtracks; with several it can be exponential."""

Amounts = Mapping[Place, int]


def covers(uses: Sequence[Amounts], lacking: Amounts) -> bool:
    """Whether these uses together are at least what is lacking."""
    return all(sum(each.get(place, 0) for each in uses) >= amount for place, amount in lacking.items())


def smallest_cover(uses: Sequence[Amounts], lacking: Amounts) -> list[int] | None:
    """The indexes of the fewest `uses` that cover `lacking`, the earliest among equals; None if all don't.

    After `MAX_STEPS`, a set from which none can be left out.
    """
    if not covers(uses, lacking):
        return None
    steps = 0

    def search(first: int, size: int, left: Amounts) -> list[int] | None:
        nonlocal steps
        if not left:
            return []
        for index in range(first, len(uses)):
            steps += 1
            if steps > MAX_STEPS or not _could_cover(uses[index:], size, left):
                break
            rest = search(index + 1, size - 1, _minus(left, uses[index]))
            if rest is not None:
                return [index, *rest]
        return None

    for size in range(len(uses) + 1):
        if (found := search(0, size, lacking)) is not None:
            return found
    return _without_spare(uses, lacking)


def _could_cover(uses: Sequence[Amounts], size: int, lacking: Amounts) -> bool:
    return all(
        sum(heapq.nlargest(size, (each.get(place, 0) for each in uses))) >= amount
        for place, amount in lacking.items()
    )


def _minus(lacking: Amounts, freed: Amounts) -> Amounts:
    left = {place: amount - freed.get(place, 0) for place, amount in lacking.items()}
    return {place: amount for place, amount in left.items() if amount > 0}


def _without_spare(uses: Sequence[Amounts], lacking: Amounts) -> list[int]:
    chosen = list(range(len(uses)))
    for spared in reversed(range(len(uses))):
        if covers([uses[index] for index in chosen if index != spared], lacking):
            chosen.remove(spared)
    return chosen
