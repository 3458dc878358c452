"""Kinds of traffic on which Noctaya must not be slower than the engine alone, and the engines for them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Final, NamedTuple

from ..request import API_KEY
from .clients import Team
from .engine.profiles import H100, LLAMA, RTX_4090, Profile
from .engine.server import WARM
from .traffic import Message, Part, Question

WARM_UP: Final = 5.0
"""Seconds of a workload that are not measured."""
QUEUE: Final = 1024
"""A `maxQueue` that holds the largest batch."""


@dataclass(frozen=True, slots=True)
class Shape:
    """The mean size of a client's requests, in tokens."""

    prompt: int
    answer: int
    stream: bool = True
    history: int = 0
    """Earlier turns of each worker, which the engine has in its cache."""
    image_bytes: int = 0
    schema: str = ""
    texts: int = 0
    """So many texts to embed, instead of a chat."""

    def draw(self, chance: Random, worker: int) -> Question:
        name = chance.randbytes(8).hex()
        if self.texts:
            return Question([Message("user", [Part(name, self.prompt)])] * self.texts, 0)
        messages = []
        if self.history:
            messages.append(Message("user", [Part(f"{WARM} {worker}", self.history)]))
            messages.append(Message("assistant", [Part(WARM, 2)]))
        messages.append(Message("user", [Part(name, round(self.prompt * chance.uniform(0.75, 1.25)))]))
        answer = max(round(self.answer * chance.uniform(0.51, 1.49)), 1)
        return Question(
            messages, answer, stream=self.stream, image_bytes=self.image_bytes, schema=self.schema
        )


@dataclass(frozen=True, slots=True)
class Group:
    """Workers that each ask, wait for the answer, and pause."""

    name: str
    """The name of their key, in which `{}` stands for the worker's number."""
    shape: Shape
    workers: int = 1
    pause: float = 0.0
    every: float = 0.0
    """If set, a worker asks so often without waiting for answers."""
    start: float = 0.5
    requests: int | None = None
    is_light: bool = False
    """Whether their wait for the first token is judged."""

    def team(self, worker: int) -> Team:
        return Team(f"{API_KEY}-{self.name.format(worker)}", "default")


class Machine(NamedTuple):
    """An engine, and the factors that fit people's pauses and agents' histories to its size."""

    profile: Profile
    pauses: float = 1.0
    histories: float = 1.0


MACHINES: Final = {
    "h100": Machine(H100),
    "h100-64": Machine(replace(H100, slots=64, states_slots=True)),
    "4090": Machine(RTX_4090, 8, 0.1),
    "4090-64": Machine(replace(RTX_4090, slots=64, states_slots=True), 8, 0.1),
    "llama": Machine(LLAMA, 16, 0.1),
}


def workloads_for(machine: Machine) -> Mapping[str, Sequence[Group]]:
    # With four slots, longer answers would make it a heavy client.
    short_chat = Shape(100, 4 if machine.profile is LLAMA else 32)
    light = Group("light", short_chat, every=0.7, start=0, is_light=True)
    turn = Shape(round(3750 * machine.histories), 150, history=round(71_250 * machine.histories))
    guided = Shape(100, 200, schema="small")
    return {
        "rag": [light, Group("batch", Shape(2000, 64, stream=False), 64)],
        "rag-stream": [light, Group("batch", Shape(2000, 64), 64)],
        "classify": [light, Group("batch", Shape(500, 1, stream=False), 32)],
        "images": [light, Group("batch", Shape(25, 100, stream=False, image_bytes=400_000), 16)],
        "embeddings": [
            replace(light, shape=Shape(25, 0, texts=1)),
            Group("batch", Shape(250, 0, texts=32), 8),
        ],
        "two-batches": [Group("one", Shape(1000, 128), 64), Group("two", Shape(1000, 128), 64)],
        "agents": [Group("agent{}", turn, 8, pause=0.5, is_light=True)],
        "many-keys": [Group("person{}", Shape(250, 150), 200, pause=8 * machine.pauses, is_light=True)],
        "guided": [
            light,
            Group("batch", guided, 3, start=0),
            Group("batch", Shape(100, 50, schema="large"), start=1, requests=1),
            Group("batch", guided, 61, start=4),
        ],
        "two-teams": [
            replace(light, shape=Shape(280, 128), every=0.25 * min(machine.pauses, 2)),
            Group("batch", Shape(770, 256), 384),
        ],
        "late-chat": [Group("batch", Shape(2000, 64), 256), replace(light, start=WARM_UP)],
    }


WORKLOADS: Final = tuple(workloads_for(MACHINES["h100"]))
USUAL_ROWS: Final = (
    "@h100,two-teams@h100-64,late-chat@4090,images@4090,two-teams@4090,images@llama,guided@llama"
)


class Row(NamedTuple):
    workload: str
    machine: str

    def __str__(self) -> str:
        return f"{self.workload}@{self.machine}"

    @property
    def groups(self) -> Sequence[Group]:
        return workloads_for(MACHINES[self.machine])[self.workload]

    @property
    def replicas(self) -> int:
        return 2 if self.workload == "two-teams" else 1

    @property
    def profiles(self) -> list[Profile]:
        """The engine as it comes, and then with priorities if it can have them."""
        plain = MACHINES[self.machine].profile
        if self.workload == "agents":  # their histories fit only into a KV cache of 8 bits
            plain = replace(plain, kv_tokens=2 * plain.kv_tokens, context_ms=plain.context_ms / 2)
        return [plain, replace(plain, has_priorities=True)] if plain.family == "vllm" else [plain]

    def key_lines(self) -> str:
        """Make the content of a file with all keys of the workload."""
        lines = {
            f"{group.team(worker).key} name={group.name.format(worker)}\n"
            for group in self.groups
            for worker in range(group.workers)
        }
        return "".join(sorted(lines))


def parse_rows(text: str) -> list[Row]:
    """Read a list of WORKLOAD@ENGINE, where a missing half means all. Raises ValueError."""
    rows = []
    for word in text.split(","):
        workload, _, machine = word.strip().partition("@")
        if workload not in {"", *WORKLOADS} or machine not in {"", *MACHINES} or not word.strip():
            known = f"the workloads are {', '.join(WORKLOADS)}; the engines are {', '.join(MACHINES)}"
            raise ValueError(f"there is no row {word!r}: {known}")
        for each in [machine] if machine else MACHINES:
            rows += [Row(name, each) for name in ([workload] if workload else WORKLOADS)]
    return list(dict.fromkeys(rows))
