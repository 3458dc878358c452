"""What `./dev test` runs, in which order, and what is prepared in the background meanwhile."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

QUICK: Final = ("-m", "not slow")


class UnknownPart(ValueError):
    """No part of the tests has this name."""


@dataclass(frozen=True, slots=True)
class Step:
    """One tox environment, with what follows it on the command line.

    Attributes:
        name: of the environment.
        arguments: for its command.
        after: the preparation that it needs to be through.
        beside: it mostly waits, so it runs beside the others.
    """

    name: str
    arguments: tuple[str, ...] = ()
    after: str = ""
    beside: bool = False

    @property
    def command(self) -> str:
        """What runs just this."""
        return " ".join(
            ("./dev", self.name, *(f"'{word}'" if " " in word else word for word in self.arguments))
        )

    @property
    def tox(self) -> tuple[str, ...]:
        """The same for Python."""
        return ("-m", "tox", "run", "-q", "-e", self.name, "--", *self.arguments)


@dataclass(frozen=True, slots=True)
class Preparation:
    """What takes minutes of compiling or downloading from empty caches, and nothing from warm ones."""

    name: str
    command: tuple[str, ...]


KEDA: Final = Preparation("KEDA", ("-m", "noctaya_parts", "build", "keda-operator"))
CLUSTER: Final = Preparation(
    "the cluster's programs", ("-m", "noctaya_parts", "build", "keda-adapter", "keda-webhooks", "kube-router")
)
IMAGES: Final = Preparation("images", ("-m", "noctaya_engine", "build"))

COMPONENTS: Final = ("api", "aggregate-scaler", "operator", "cli", "prewarm", "gateway")

VERDICT: Final = (
    Step("check"),
    Step("promises", QUICK),
    *(Step(name, QUICK) for name in (*COMPONENTS, "apiserver")),
    Step("wake", QUICK, after=KEDA.name),
)

ALL: Final = (
    Step("check"),
    Step("types"),
    Step("promises"),
    *(Step(name) for name in (*COMPONENTS, "apiserver", "charts", "docs", "packages", "security")),
    Step("kit", after=CLUSTER.name),
    Step("wake", after=KEDA.name),
    Step("demo"),
    Step("images", after=IMAGES.name),
    Step("monitoring", after=KEDA.name),
    Step("e2e", after=IMAGES.name, beside=True),
)

PARTS: Final = {**{step.name: (step,) for step in ALL}, "cluster": (ALL[-1],)}


def chosen(parts: Iterable[str], *, everything: bool) -> tuple[Step, ...]:
    """The steps of a run: everything, the parts named, or the quick verdict. Raises UnknownPart."""
    if everything:
        return ALL
    names = list(dict.fromkeys(parts))
    if unknown := [name for name in names if name not in PARTS]:
        raise UnknownPart(f"there is no part {', '.join(unknown)}; there are {', '.join(PARTS)}")
    return tuple(step for name in names for step in PARTS[name]) or VERDICT


def prepared_for(steps: Iterable[Step]) -> tuple[Preparation, ...]:
    """What to start in the background, in the order in which it is needed."""
    needed = {step.after for step in steps}
    everything = (KEDA, CLUSTER, IMAGES)
    last = max((number for number, item in enumerate(everything, 1) if item.name in needed), default=0)
    return everything[:last]
