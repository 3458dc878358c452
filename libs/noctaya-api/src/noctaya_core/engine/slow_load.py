"""When a load takes so long that the status reports it.

Nothing acts on that, because an engine that hangs can't be told from one that reads a slow disk.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from math import ceil
from statistics import median_low
from typing import Final

from noctaya_api.duration import format_duration
from noctaya_api.v1alpha1.llmservice_status import ActivationRecord

_FACTOR: Final = 5
SHORTEST_SLOW_LOAD: Final = 120
"""Seconds. A load of a few seconds takes many times as long once the weights have left the page cache."""


@dataclass(frozen=True)
class UsualLoad:
    """How long a model's engine usually takes from its start until it is ready."""

    seconds: int

    @property
    def limit(self) -> int:
        """The seconds from which a load is slow."""
        return max(SHORTEST_SLOW_LOAD, _FACTOR * self.seconds)

    def complaint(self, replica: str) -> str:
        """Say that a replica is past the limit, in words that don't change with time."""
        return (
            f"{replica} has been loading the model for over {format_duration(self.limit)}, "
            f"which usually takes {format_duration(self.seconds)}"
        )


def usual_load(starts: Iterable[ActivationRecord]) -> UsualLoad | None:
    """Take the median of the loads that have succeeded; None if there is none."""
    loads = [
        (datetime.fromisoformat(each.ready) - datetime.fromisoformat(each.started)).total_seconds()
        for each in starts
        if each.started and each.ready
    ]
    return UsualLoad(max(1, ceil(median_low(loads)))) if loads else None
