"""The state of a run's manifest files, by which an edit is noticed.

It follows renames, links and network file systems alike, and costs one `stat` a file.
"""

import stat
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from noctaya_core.manifests.files import STANDARD_INPUT, manifest_files


class Stamp(NamedTuple):
    """What changes when a file is written or replaced."""

    inode: int
    modified: int
    changed: int
    size: int


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The `paths` of the command line that exist, and the `files` that they stand for."""

    paths: list[Path]
    files: dict[Path, Stamp]

    def emptied_since(self, before: "Snapshot") -> list[Path]:
        """The files that had content and have none now, as while a program writes them anew."""
        return [
            file
            for file, stamp in self.files.items()
            if not stamp.size and file in before.files and before.files[file].size
        ]


def take_snapshot(paths: Sequence[Path]) -> Snapshot:
    """The state of this moment."""
    existing, files = list[Path](), dict[Path, Stamp]()
    for path in paths:
        try:
            if path != STANDARD_INPUT:
                found = manifest_files(path) if stat.S_ISDIR(path.stat().st_mode) else [path]
                files |= {file: stamp for file in found if (stamp := _stamp(file)) is not None}
        except FileNotFoundError:
            continue
        except OSError:
            pass  # what can't be read was not removed; planning reports it
        existing.append(path)
    return Snapshot(existing, files)


def can_be_read_again(paths: Sequence[Path]) -> bool:
    """False if one is a pipe, such as `<(helm template ...)`. Standard input is remembered."""
    return all(path == STANDARD_INPUT or path.is_file() or path.is_dir() for path in paths)


def _stamp(file: Path) -> Stamp | None:
    try:
        found = file.stat()
    except FileNotFoundError:
        return None
    return Stamp(found.st_ino, found.st_mtime_ns, found.st_ctime_ns, found.st_size)
