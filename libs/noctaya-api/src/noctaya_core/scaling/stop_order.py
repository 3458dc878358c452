"""Which replica a scale-in takes first, on one machine and in a cluster. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from noctaya_api.gateway_services import ListedReplica

LONG_ANSWER: Final = 4
"""Seconds from which an answer's age counts. Younger answers come and go between two looks at a gateway."""


class Loss(NamedTuple):
    """What is lost if a replica stops. The replica with the least goes first."""

    is_ready: bool
    is_working: bool
    answer_seconds: int
    """The rough age of its oldest answer, which is the likeliest to outlast a drain."""
    requests: int


def loss_of(entries: Collection[ListedReplica], *, is_ready: bool, is_failing: bool) -> Loss:
    """Weigh a replica by its `entries` in the lists of all gateways."""
    return Loss(
        is_ready=is_ready,
        is_working=not is_failing,
        answer_seconds=rough_age(max((entry.oldest_seconds for entry in entries), default=0)),
        requests=sum(entry.requests for entry in entries),
    )


def rough_age(seconds: int) -> int:
    """Round an answer's age down to a power of two, so that the order seldom changes."""
    return 1 << (seconds.bit_length() - 1) if seconds >= LONG_ANSWER else 0
