"""The files that a path stands for and their text, as `kubectl apply -f` finds and decodes them."""

from __future__ import annotations

import codecs
import os
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import BinaryIO, Final

from noctaya_service.text.yaml_documents import YamlError, read_documents

LARGEST_FILE: Final = 16 << 20
"""Bytes of one file: enough for `kubectl get -o json` of a thousand services."""
STANDARD_INPUT: Final = Path("-")
UNDECODABLE: Final = "\ufffd"
"""Stands for bytes of another encoding, which do no harm in a comment."""

_SUFFIXES: Final = frozenset((".yaml", ".yml", ".json"))
_KUSTOMIZATIONS: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_LISTING_FIELDS: Final = frozenset(("apiVersion", "kind", "metadata", "resources"))


class UnusableFile(ValueError):
    """A file that can't hold manifests."""


@dataclass(frozen=True)
class Kustomization:
    """What a folder's kustomization says about the files beside it."""

    file: Path
    resources: frozenset[str]
    """Names of the files that are whole objects; any other may be a patch."""
    changes_objects: bool
    """Whether kustomize builds something else than the folder's own files."""


def manifest_files(folder: Path) -> list[Path]:
    """The manifests directly in a folder. Raises OSError."""
    return sorted(entry for entry in folder.iterdir() if is_manifest(entry.name) and entry.is_file())


def is_manifest(name: str) -> bool:
    """Tell by its name whether a file in a folder is one of `manifest_files`."""
    return name not in _KUSTOMIZATIONS and Path(name).suffix in _SUFFIXES


def subfolders(folder: Path) -> Iterator[Path]:
    """All folders below one that hold manifests. Links and hidden folders, such as `.git`, are left out."""
    for parent, folders, files in os.walk(folder):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        if Path(parent) != folder and any(Path(name).suffix in _SUFFIXES for name in files):
            yield Path(parent)


def is_kustomization(file: Path) -> bool:
    """Whether kustomize would read a file of this name."""
    return file.name in _KUSTOMIZATIONS


def read_kustomization(folder: Path) -> Kustomization | None:
    """The kustomization of a folder; None if it has none that can be read."""
    for file in (folder / name for name in _KUSTOMIZATIONS):
        try:
            value = next(read_documents(read_text(file)[0])).value
        except (OSError, UnusableFile, YamlError, StopIteration):
            continue
        listed = value.get("resources") if isinstance(value, dict) else None
        names = listed if isinstance(listed, list) else ()
        resources = frozenset(os.path.normpath(str(name)) for name in names)
        is_local = all("/" not in name and os.path.isfile(folder / name) for name in resources)  # noqa: PTH113
        is_listing = isinstance(value, dict) and _LISTING_FIELDS.issuperset(value)
        return Kustomization(file, resources, changes_objects=not (is_local and is_listing))
    return None


def read_text(file: Path) -> tuple[str, bool]:
    """The text of a file or of `-`, and whether it had undecodable bytes. Raises OSError or UnusableFile."""
    if file == STANDARD_INPUT:
        if sys.stdin is None or sys.stdin.isatty():
            raise UnusableFile("stands for standard input; pipe manifests into the command")
        content = _read_once(sys.stdin.buffer)
    else:
        with file.open("rb") as opened:
            content = opened.read(LARGEST_FILE + 1)
    if len(content) > LARGEST_FILE:
        raise UnusableFile(f"is larger than {LARGEST_FILE >> 20} MiB; split it into several files")
    # Windows PowerShell's `>` writes UTF-16.
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    encoding = "utf-16" if is_utf16 else "utf-8-sig"
    try:
        text, damaged = content.decode(encoding), False
    except UnicodeDecodeError:
        text, damaged = content.decode(encoding, errors="replace"), True
    if "\0" in text:
        raise UnusableFile("is not text in UTF-8, or in UTF-16 with a byte-order mark")
    # Files that were joined keep their marks.
    return text.replace("\n\ufeff", "\n"), damaged


@lru_cache(maxsize=1)
def _read_once(stream: BinaryIO) -> bytes:
    """A run reads its manifests again when one changes, and a pipe is empty by then."""
    return stream.read(LARGEST_FILE + 1)
