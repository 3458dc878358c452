"""Two kinds of week for one chat model: when people ask, and how its owner has set it up.

All chance is drawn before a week is played, so each policy meets the same clients.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import Final

SEEDS: Final = (1, 2, 3, 4, 5)
HOUR: Final = 3600.0
DAY: Final = 24 * HOUR
WEEK: Final = 7 * DAY
OPENS: Final = 9 * HOUR
CLOSES: Final = 18 * HOUR
WORKDAYS: Final = 5

Conversation = Sequence[float]
"""The seconds before each message: since Monday 0:00 for the first, and since the last answer for others."""


@dataclass(frozen=True)
class Policy:
    idle_minutes: int | None
    """None for a model that is always on."""
    fallback: bool = False
    requests_to_wake: int = 1

    @property
    def name(self) -> str:
        if self.idle_minutes is None:
            return "always on"
        fallback = ", fallback" if self.fallback else ""
        threshold = f", `requestsToWake: {self.requests_to_wake}`" if self.requests_to_wake > 1 else ""
        return f"{self.idle_minutes} idle minutes{fallback}{threshold}"


def office(seed: int) -> list[Conversation]:
    """Draw 60 conversations for each working day, and a stray question about every three hours otherwise."""
    chance = Random(seed)
    conversations = [
        _conversation(day * DAY + chance.uniform(OPENS, CLOSES), chance)
        for day in range(WORKDAYS)
        for _ in range(60)
    ]
    moment = 0.0
    while (moment := moment + chance.expovariate(1 / (3 * HOUR))) < WEEK:
        if not is_office_time(moment):
            conversations.append([moment])
    return conversations


def sparse(seed: int) -> list[Conversation]:
    """Draw 12 conversations for each day, at any time."""
    chance = Random(seed)
    return [_conversation(day * DAY + chance.uniform(0, DAY), chance) for day in range(7) for _ in range(12)]


def is_office_time(moment: float) -> bool:
    day, time = divmod(moment, DAY)
    return day < WORKDAYS and OPENS <= time < CLOSES


def _conversation(begins: float, chance: Random) -> Conversation:
    return [begins, *(45 * chance.uniform(0.5, 1.5) for _ in range(chance.randint(1, 7) - 1))]
