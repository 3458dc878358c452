"""What the programs in the Pods have really done, whatever any status says."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TYPE_CHECKING

from world.files import Disk, File
from world.machine import monotonic

if TYPE_CHECKING:
    from world.kubernetes.state import Pod


class Obstacle(Enum):
    """The damage on which an engine's start has failed."""

    GPU = auto()
    WEIGHTS = auto()
    KERNELS = auto()


@dataclass
class Start:
    """One start of an engine that has got past its command line."""

    pod: Pod
    disk: Disk
    """Where it looked for its weights."""
    downloads_itself: bool
    file: File | None = None
    obstacle: Obstacle | None = None
    has_loaded: bool = False
    at: float = field(default_factory=monotonic)


@dataclass
class Work:
    """Something that the prewarm agent has done for the weights of a source."""

    pod: Pod
    source: str
    disk: Disk | None = None
    at: float = field(default_factory=monotonic)


@dataclass
class Journal:
    starts: list[Start] = field(default_factory=list)
    lookups: list[Work] = field(default_factory=list)
    downloads: list[Work] = field(default_factory=list)
    """Those that have brought weights, and were completed."""
    hashes: list[Work] = field(default_factory=list)
    adapter_lookups: list[Work] = field(default_factory=list)
    early_removals: list[Work] = field(default_factory=list)
    """Of adapters' folders that a running engine knew."""
