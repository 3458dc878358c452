"""What a namespace's LimitRanges allow one container, and the nearest amounts that they admit. Pure."""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Final

from noctaya_api.quantity import canonical_quantity, parse_quantity

UNLIMITED: Final = Decimal("Infinity")
_MIB: Final = 2**20
_STEPS: Final = {"cpu": Decimal("0.001"), "memory": Decimal(_MIB)}


@dataclass(frozen=True, kw_only=True)
class Bounds:
    """The strictest values of all LimitRanges for `cpu` or for `memory`."""

    resource: str
    least: Decimal = Decimal(0)
    most: Decimal = UNLIMITED
    ratio: Decimal = UNLIMITED
    default_limit: Decimal = UNLIMITED

    def admits(self, request: Decimal, limit: Decimal) -> bool:
        """Tell whether a container may have these amounts. The request must be above 0."""
        return self.least <= request <= limit <= self.most and limit <= request * self.ratio

    def nearest(self, request: Decimal, limit: Decimal) -> tuple[Decimal, Decimal]:
        """Move both into the bounds. A ratio raises the request, since a lower limit could stop the work."""
        limit, step = min(max(limit, self.least), self.most), _STEPS[self.resource]
        for_ratio = math.ceil(limit / self.ratio / step) * step
        return min(max(request, self.least, for_ratio), limit), limit

    def text(self, amount: Decimal) -> str:
        """Write an amount as Kubernetes stores it."""
        is_binary = self.resource == "memory" and amount % _MIB == 0
        return canonical_quantity(f"{int(amount) // _MIB}Mi" if is_binary else f"{amount:f}")


def bounds_of(limit_ranges: Iterable[Mapping[str, Any]], resource: str) -> Bounds:
    """Combine LimitRanges. A Pod's maximum holds for each of its containers too."""
    items = [item for each in limit_ranges for item in (each.get("spec") or {}).get("limits") or ()]

    def amounts(field: str, *types: str) -> list[Decimal]:
        stated = (item.get(field) or {} for item in items if item.get("type") in types)
        return [parse_quantity(each[resource]) for each in stated if resource in each]

    return Bounds(
        resource=resource,
        least=max(amounts("min", "Container"), default=Decimal(0)),
        most=min(amounts("max", "Container", "Pod"), default=UNLIMITED),
        ratio=min(amounts("maxLimitRequestRatio", "Container"), default=UNLIMITED),
        default_limit=min(amounts("default", "Container"), default=UNLIMITED),
    )
