"""Small statistics, and how numbers are written."""

from __future__ import annotations

import math
from collections.abc import Sequence
from statistics import median

Round = dict[str, float]
"""The figures of one round, by name."""


def paired_ratio(ours: Sequence[Round], theirs: Sequence[Round], figure: str) -> float:
    """Median of the ratios round by round, because other work on the machine slows adjacent rounds alike."""
    return median(one[figure] / other[figure] for one, other in zip(ours, theirs, strict=True))


def percentile(values: Sequence[float], share: float) -> float:
    """Nearest-rank percentile; `share` is 0..100."""
    return sorted(values)[max(1, math.ceil(len(values) * share / 100)) - 1]


def milliseconds(seconds: Sequence[float], *shares: float) -> list[str]:
    """Table cells with these percentiles."""
    return [f"{percentile(seconds, share) * 1000:,.0f}" if seconds else "-" for share in shares]


def written(value: float) -> str:
    """Three significant digits: 0.123, 4.56, 78.9, 1,234."""
    size = abs(value)
    digits = 0 if size >= 100 or isinstance(value, int) else 1 if size >= 10 else 2 if size >= 1 else 3
    return f"{value:,.{digits}f}"
