"""The cache of downloaded weights on this machine: its layout, and who uses an entry.

    $XDG_CACHE_HOME/noctaya/weights/hf-0123456789abcdef           a model, written by the prewarm agent
                                    hf-0123456789abcdef.partial   its unfinished download
                                    ollama-0123456789abcdef       Ollama's store for one service
                                    adapters-0123456789abcdef     the adapters of one service
                                    hf-0123456789abcdef.source    what the entry holds, as one line

A model's files may be symbolic links into Hugging Face's cache, which is never written or cleaned.
A run holds a shared lock on the `.source` file of each of its entries, and removal needs the exclusive one.
The kernel releases both when their process ends, however it ends.
"""

import fcntl
import json
import os
import re
import shutil
import threading
from collections.abc import Container, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final

from noctaya_api.model_source import ALL_FILES, FileFilter, ModelSource, cache_dir
from noctaya_api.names import READY_MARKER
from noctaya_service.weights.hub_cache import are_copies_current, are_unchanged

from noctaya_cli.state import home_directory

_ENTRY: Final = re.compile(
    r"(?P<entry>(?:hf|modelscope|s3|ollama|adapters)-[0-9a-f]{16})(?:\.source|\.partial|\.old-[0-9a-f]+|\.lock\.\d+)?"
)
OLLAMA_COPY: Final = " (Ollama's copy)"
"""Ends the source of an entry that is Ollama's store."""
_held: dict[Path, tuple[int, str]] = {}
"""File descriptor and source of each lock that this process holds."""
_holding: Final = threading.RLock()
"""A run plans an edit in one thread, while another releases the entries of models that are gone."""


class InUse(Exception):
    """A run uses the entry."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Links:
    """The part of a model that lies in Hugging Face's cache. `size` and `downloaded`, the rest, are bytes."""

    cache: str
    size: int
    downloaded: int
    current: bool
    """Whether that cache has the model as it had when the links were made."""
    provisional: bool
    """Whether the hub may have further files, and could not be asked for them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """One model in the cache. `size` is bytes on disk, `used` the start of its last run in epoch seconds."""

    directory: Path
    source: str
    size: int
    used: float
    complete: bool
    in_use: bool
    links: Links | None = None

    @property
    def label(self) -> str:
        """What it holds, for a sentence. The source of a copy may be the user's own file."""
        if self.links is not None:
            return f"{'the downloaded part of' if self.links.downloaded else 'the links to'} {self.source}"
        if self.directory.name.startswith("adapters-"):
            base, _, contents = self.source.removesuffix(")").rpartition(" (")
            return f"the copy of the {contents} for {base}"
        original = self.source.removesuffix(OLLAMA_COPY)
        return self.source if original == self.source else f"Ollama's copy of {original}"


def cache_directory() -> Path:
    """$XDG_CACHE_HOME/noctaya/weights, by default below ~/.cache. XDG ignores a relative value."""
    base = Path(os.environ.get("XDG_CACHE_HOME", ""))
    return (base if base.is_absolute() else home_directory() / ".cache").resolve() / "noctaya" / "weights"


def marked_files(directory: Path) -> dict[str, int] | None:
    """Size of each file of a complete model, by relative path; None if any is missing or has changed."""
    try:
        files = json.loads((directory / READY_MARKER).read_bytes())["files"]
        for file in files:
            status = (directory / file["path"]).stat()
            if status.st_size != file["size"] or file.get("mtimeNs", 0) not in {0, status.st_mtime_ns}:
                return None
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return {file["path"]: file["size"] for file in files}


def included_files(source: ModelSource) -> Iterator[tuple[str, ...]]:
    """The `files.include` of each entry that was downloaded from a source."""
    for path in sorted(cache_directory().glob(f"{source.scheme}-*/{READY_MARKER}")):
        with suppress(OSError, ValueError, KeyError, TypeError):
            marker = json.loads(path.read_bytes())
            if marker["source"] == source.canonical_uri:
                yield tuple(map(str, marker["include"]))


def has_left_out(directory: Path) -> bool:
    """Whether the source of a complete model has further copies of its weights."""
    try:
        return bool(json.loads((directory / READY_MARKER).read_bytes())["leftOut"])
    except (OSError, ValueError, KeyError, TypeError):
        return False


def read_links(directory: Path) -> Links | None:
    """What a model's marker says about Hugging Face's cache; None if it has no file there."""
    try:
        marker = json.loads((directory / READY_MARKER).read_bytes())
        size = sum(file["size"] for file in marker["files"] if "link" in file)
        originals = {file["path"]: file["link"] for file in marker["files"] if "link" in file}
        return Links(
            cache=marker["hubCache"],
            size=size,
            downloaded=marker["bytes"] - size,
            current=are_unchanged(marker["stamps"]) and are_copies_current(directory, originals),
            provisional=marker.get("provisional", False),
        )
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return None


def hold(directory: Path, source: str) -> None:
    """Protect an entry from removal until its release, and record what it holds. Raises OSError."""
    with _holding:
        if directory in _held:
            if os.fstat(_held[directory][0]).st_nlink:
                return
            os.close(_held.pop(directory)[0])
        directory.parent.mkdir(parents=True, exist_ok=True)
        descriptor = _lock(directory, fcntl.LOCK_SH)
        _held[directory] = descriptor, source
        line = os.fsencode(source) + b"\n"
        os.pwrite(descriptor, line, 0)
        os.ftruncate(descriptor, len(line))


def hold_again(directory: Path) -> None:
    """Renew the hold on an entry that was deleted by hand, lock and all. Raises OSError."""
    with _holding:
        if directory in _held:
            hold(directory, _held[directory][1])


def release_others(used: Container[Path]) -> None:
    """Release the entries that this process holds, except the `used` ones."""
    with _holding:
        for directory in [each for each in _held if each not in used]:
            os.close(_held.pop(directory)[0])


def marked_revision(directory: Path) -> str:
    """Read the commit of a downloaded model, or the digest of its listing; empty without a download."""
    try:
        return str(json.loads((directory / READY_MARKER).read_bytes())["revision"])
    except (OSError, ValueError, KeyError, TypeError):
        return ""


def list_entries(root: Path) -> list[Entry]:
    """The entries of the cache, by source. Anything with another name is not ours."""
    names = {match["entry"] for path in root.glob("*") if (match := _ENTRY.fullmatch(path.name))}
    entries = (_read_entry(root / name) for name in names)
    return sorted((entry for entry in entries if entry is not None), key=lambda entry: entry.source)


def remove_entry(directory: Path) -> None:
    """Delete an entry with its unfinished download. Raises InUse or OSError."""
    try:
        descriptor = _lock(directory, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise InUse from None
    try:
        if not directory.is_symlink():
            (directory / READY_MARKER).unlink(missing_ok=True)  # first, so that half a model is never served
        for path in sorted(_parts(directory), key=lambda path: path == _source_file(directory)):
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink(missing_ok=True)
    finally:
        os.close(descriptor)


def _read_entry(directory: Path) -> Entry | None:
    """None for an entry that holds nothing, as after a run whose download was refused."""
    folders = [path for path in _parts(directory) if path.is_dir() and not path.is_symlink()]
    if not folders:
        return None
    source, used, in_use = directory.name, 0.0, False
    with suppress(FileNotFoundError), _source_file(directory).open(errors="replace") as file:
        source, used = file.readline().strip() or source, os.fstat(file.fileno()).st_mtime
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            in_use = True
    return Entry(
        directory=directory,
        source=source,
        size=sum(map(_disk_usage, folders)),
        used=used,
        complete=directory.name.startswith(("ollama-", "adapters-")) or marked_files(directory) is not None,
        in_use=in_use,
        links=read_links(directory),
    )


def _disk_usage(folder: Path) -> int:
    """Blocks count, not lengths: an unfinished download is a sparse file."""
    total = 0
    for parent, _, files in os.walk(folder):
        for name in files:
            with suppress(FileNotFoundError):  # a download moves its files
                total += Path(parent, name).lstat().st_blocks * 512
    return total


def _parts(directory: Path) -> Iterator[Path]:
    return (path for path in directory.parent.glob(f"{directory.name}*") if _ENTRY.fullmatch(path.name))


def _source_file(directory: Path) -> Path:
    return directory.with_name(f"{directory.name}.source")


def _lock(directory: Path, operation: int) -> int:
    """A locked descriptor of the entry's `.source` file."""
    while True:
        descriptor = os.open(_source_file(directory), os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            fcntl.flock(descriptor, operation)
        except OSError:
            os.close(descriptor)
            raise
        if os.fstat(descriptor).st_nlink:
            return descriptor
        os.close(descriptor)  # removed while we waited for it


def weights_directory(source: ModelSource, files: FileFilter = ALL_FILES) -> Path:
    """Where a model lies in this machine's cache; the folder has the same name as in a cluster's cache."""
    return cache_directory() / PurePosixPath(cache_dir(source, files)).name


def downloaded_size(source: ModelSource) -> int | None:
    """Bytes of a model's files, linked ones too; None if the cache has no complete download of it."""
    folders = (weights_directory(source, FileFilter(include=each)) for each in (*included_files(source), ()))
    return max((sum(files.values()) for files in map(marked_files, folders) if files), default=None)
