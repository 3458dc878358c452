"""Three kinds of working day: a machine, its models, and clients who wait for each answer.

All chance is drawn before a day is played, so each policy meets the same clients.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Final

SEED: Final = 1
LENGTH: Final = 9 * 3600
"""Seconds in which conversations begin."""
SMALLEST, LARGEST = 2.5, 42.0


@dataclass(frozen=True)
class Model:
    gigabytes: float
    """On each of its GPUs, while awake."""
    gpus: int = 1
    prefix_seconds: float = 0.0
    """What an answer takes longer if the engine has lost the prompt of the client's last request."""

    @property
    def start_seconds(self) -> float:
        """vLLM starts in 60 to 150 s, by size."""
        return 60 + 90 * (self.gigabytes - SMALLEST) / (LARGEST - SMALLEST)


@dataclass(frozen=True)
class Exchange:
    """A question, task or message: the unit whose wait is reported."""

    pause: float
    """Seconds since the client's last exchange ended, or since the day began."""
    requests: Sequence[tuple[str, float]]
    """One after the other: the model, and the seconds of its answer."""


@dataclass(frozen=True)
class Day:
    name: str
    gpus: Sequence[int]
    """Gigabytes of each."""
    models: Mapping[str, Model]
    clients: Sequence[Sequence[Exchange]]


def rag(seed: int = SEED) -> Day:
    chance = Random(seed)
    models = {"embedder": Model(2.5), "reranker": Model(2.5), "chat": Model(16)}
    clients = [
        [
            Exchange(pause, [("embedder", 0.1), ("reranker", 0.3), ("chat", _about(7, chance))])
            for pause in _pauses(chance.randint(2, 8), 50, chance)
        ]
        for _ in range(30)
    ]
    return Day("RAG, a question", [24], models, clients)


def agent(seed: int = SEED) -> Day:
    def task() -> Exchange:
        requests = []
        for _ in range(15):
            requests.append(("large", _about(6, chance)))
            if chance.random() < 0.25:
                requests.append(("small", _about(2, chance)))
        return Exchange(_about(400, chance), requests)

    chance = Random(seed)
    models = {"large": Model(21, prefix_seconds=10), "small": Model(7)}
    return Day("agent, a task", [48], models, [[task() for _ in range(20)]])


def team(seed: int = SEED, *, gpus_of_largest: int = 1) -> Day:
    """The sizes are evenly spaced, and have nothing to do with how often a model is asked."""
    chance = Random(seed)
    sizes = [3 + (LARGEST - 3) * step / 11 for step in range(12)]
    chance.shuffle(sizes)
    models = {
        f"rank{rank}": Model(size, gpus_of_largest if size == LARGEST else 1)
        for rank, size in enumerate(sizes, 1)
    }
    clients = [
        [Exchange(pause, [(name, _about(8, chance))]) for pause in _pauses(chance.randint(1, 7), 45, chance)]
        for name in chance.choices(list(models), [1 / rank for rank in range(1, 13)], k=250)
    ]
    variant = " with a model on both GPUs" if gpus_of_largest > 1 else ""
    return Day(f"team{variant}, a message", [80, 80], models, clients)


def _about(seconds: float, chance: Random) -> float:
    return seconds * chance.uniform(0.5, 1.5)


def _pauses(exchanges: int, apart: float, chance: Random) -> list[float]:
    """Those of a conversation that begins at any time of the day."""
    return [chance.uniform(0, LENGTH), *(_about(apart, chance) for _ in range(exchanges - 1))]
