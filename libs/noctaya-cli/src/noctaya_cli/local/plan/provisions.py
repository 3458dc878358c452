"""What the planning of a service knows of this machine."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from noctaya_core.engine.description import Build

from noctaya_cli.fit.size import Capacity


@dataclass(frozen=True, slots=True, kw_only=True)
class Provisions:
    """What this machine offers in place of a cluster.

    `volumes`: directory of each PersistentVolumeClaim. `secrets`: directory of each Secret, one file a key.
    `path`: where programs are looked up (the value of PATH). `accelerators`: how many there are, None when
    they are not counted. `expose_engines`: engines listen where their manifests say, not on loopback.
    `capacity`: the memory that models share by their sizes, None when they take whole accelerators.
    `build`: the program that the planner has found for a given model, None for a manifest's.
    `source`: the file or folder of such a model, if it is given by its path.
    `models_file`: that of the run, but None for a model that is given as an argument.
    """

    volumes: Mapping[str, Path] = field(default_factory=dict)
    secrets: Mapping[str, Path] = field(default_factory=dict)
    path: str = ""
    accelerators: int | None = None
    expose_engines: bool = False
    capacity: Capacity | None = None
    build: Build | None = None
    source: Path | None = None
    models_file: Path | None = None
