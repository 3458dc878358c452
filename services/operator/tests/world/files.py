"""Disks, and the files on them."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from world.outside import Adapter, Weights

CONFIG = "config.json"
KERNELS = "compiled-graph"


class Wear(Enum):
    """What has happened to a file since a program wrote it."""

    CUT = auto()
    ROTTEN = auto()
    """It has other bytes, with the same size and time. Only a hash shows that."""
    PATCHED = auto()
    """A person wrote it, and it works."""


class Marker(NamedTuple):
    """What the prewarm agent has downloaded."""

    selection: tuple[str, ...]
    weights: Weights
    files: dict[str, File]
    """By their names."""


class File(NamedTuple):
    source: str = ""
    weights: Weights | None = None
    marker: Marker | None = None
    wear: Wear | None = None
    edited_at: float = float("inf")
    """When it was patched or cut."""
    owner: int | None = None
    """The only user who may remove it."""
    adapter: Adapter | None = None
    base: str = ""
    """The model that an adapter's configuration names."""
    memo: tuple[str, str] = ("", "")
    """What the prewarm agent was last asked to bring for a variant, and the digest that came of it."""

    @property
    def size(self) -> int:
        if self.weights is None:
            return 0
        return self.weights.size // 2 if self.wear is Wear.CUT else self.weights.size


@dataclass(eq=False)
class Disk:
    size: float = float("inf")
    files: dict[str, File] = field(default_factory=dict)
    """By their paths, which begin with a slash."""
    node: str = ""
    """The node that it is built into; empty for a network disk."""
    zone: str = ""
    """The only zone whose nodes can attach it; empty for any."""
    is_exclusive: bool = False
    """Whether it attaches to one node at a time."""

    @property
    def free(self) -> float:
        return self.size - sum(file.size for file in self.files.values())

    def below(self, place: str) -> dict[str, File]:
        """The file with this path, or the files in this folder."""
        return {path: file for path, file in self.files.items() if f"{path}/".startswith(f"{place}/")}

    def remove(self, place: str) -> None:
        for path in self.below(place):
            del self.files[path]
