"""What the short stories are made of."""

from __future__ import annotations

from dataclasses import dataclass

from world.search.story import Changes, Step

ASLEEP = "asleep"
AWAKE = "awake"


@dataclass(frozen=True)
class Incident:
    """One edit or fault of the service `chat`, and what its owner may expect."""

    name: str
    steps: list[Step]
    cause: str = ""
    """A pattern for what a red status must name. Without one, the story must end green and as written."""
    restarts: bool = True
    """Whether it concerns the engine."""
    unanswered: str = ""
    """Why no program could answer each request, or how the owner has forbidden that."""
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
