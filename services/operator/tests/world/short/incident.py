"""What the short stories are made of."""

from __future__ import annotations

from dataclasses import dataclass, replace

from world.search.story import Changes, Step
from world.short.excuses import Excuse

ASLEEP = "asleep"
AWAKE = "awake"


@dataclass(frozen=True)
class Incident:
    """One edit or fault of the service `chat`, and what its owner may expect."""

    name: str
    steps: list[Step]
    cause: str = ""
    """A pattern for a red status, which fits no other cause. Without one, the story must end green."""
    restarts: bool = True
    """Whether it concerns the engine."""
    unanswered: tuple[Excuse, ...] = ()
    """Why no program could answer certain requests, or how the owner has forbidden that."""
    lasts: float = 0
    """The seconds between the request that meets it and the check."""
    states: tuple[str, ...] = (ASLEEP, AWAKE)
    """Those in which it can happen."""


@dataclass(frozen=True)
class Setup:
    """A cluster with services that work, and what may happen there."""

    name: str
    site: str
    objects: dict[str, Changes]
    incidents: list[Incident]
    kinds: tuple[list[Incident], ...] = ()
    """For a setup with too many pairs: only incidents from two of these lists meet."""


def service(changes: Changes) -> list[Step]:
    return [("edit", "chat", changes)]


def runtime(changes: Changes) -> list[Step]:
    return [("edit", "engine", changes)]


def gateway(changes: Changes) -> list[Step]:
    return [("edit", "shared", changes)]


def image(tag: str) -> list[Step]:
    return runtime({"container.image": f"example.com/engine:{tag}"})


def weights(repository: str) -> list[Step]:
    return service({"model.source": {"uri": f"hf://org/{repository}"}})


def damage(how: str) -> list[Step]:
    return [("damage", "chat", how)]


def disturbed(incident: Incident) -> list[Incident]:
    """Play it once while each write fails at first, and once while the operator keeps losing its memory."""
    troubles = {"failing writes": ("fail_each_write_once",), "restarts": ("keep_restarting_operator", 6, 25)}
    return [
        replace(incident, name=f"{incident.name} amid {name}", steps=[step, *incident.steps])
        for name, step in troubles.items()
    ]
