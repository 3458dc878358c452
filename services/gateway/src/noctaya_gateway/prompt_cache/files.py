"""The saved conversations of one model. Every method that touches the disk may block."""

import errno
import os
import secrets
import shutil
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from noctaya_api.messages.prompt_cache import KEEP_SECONDS, OUTLINE_SUFFIX, SLOT_SUFFIX, EngineRecord

from noctaya_gateway.prompt_cache.outline import Prompt

PRIVATE: Final = 0o600
DISK_RESERVE: Final = 256 << 20
"""Bytes that a save leaves free, since the run needs the disk too."""


class Saved(Prompt):
    """What a slot's file holds."""

    size: int
    token_seconds: float
    """The time in which the engine read a token; 0 if unknown."""


class Files:
    """Keeps the files within their budget, and offers only those that are complete.

    A slot's file counts once its outline stands beside it. The outline is written after the file has reached
    the disk, since the engine would take zeros from a power cut for a cache.
    """

    def __init__(self) -> None:
        self.unfinished: dict[Path, Saved | None] = {}
        """This gateway's files without an outline; None while the engine still writes."""

    def read(self, folder: Path) -> dict[Path, Saved]:
        """List the conversations that the engine of `folder` can restore."""
        found = {}
        for path in folder.glob(f"*{SLOT_SUFFIX}"):
            with suppress(OSError, ValueError, msgspec.MsgspecError):
                outline = path.with_suffix(OUTLINE_SUFFIX)
                saved = self.unfinished.get(path) or msgspec.json.decode(outline.read_bytes(), type=Saved)
                status = path.stat()
                if status.st_size == saved.size and time.time() - status.st_mtime < KEEP_SECONDS:
                    found[path] = saved
        return found

    def create(self, record: EngineRecord, size: int, replaced: Sequence[Path]) -> Path:
        """Make room for `size` bytes, and create a private file for the engine to fill."""
        for folder in (record.folder.parent, record.folder):  # `noctaya cache` may have deleted them
            folder.mkdir(mode=0o700, exist_ok=True)
        self.trim(record, record.budget - size, first=replaced)
        if shutil.disk_usage(record.folder).free < size + DISK_RESERVE:
            raise OSError(errno.ENOSPC, "the disk is full")
        path = record.folder / (secrets.token_hex(16) + SLOT_SUFFIX)
        self.unfinished[path] = None
        path.touch(PRIVATE)
        return path

    def finish(self, path: Path, saved: Saved, record: EngineRecord, replaced: Sequence[Path]) -> None:
        """Make a file that the engine has written last, and delete those that it replaces."""
        try:
            self.trim(record, record.budget, first=replaced)  # its size was only estimated
            with path.open("rb") as file:
                os.fsync(file.fileno())
            outline = path.with_suffix(OUTLINE_SUFFIX)
            outline.touch(PRIVATE)
            outline.write_bytes(msgspec.json.encode(saved))
        except OSError:
            self.delete(path)
            raise
        self.unfinished.pop(path, None)
        for older in replaced:
            self.delete(older)
        self.trim(record, record.budget)

    def trim(self, record: EngineRecord, allowed: int, first: Sequence[Path] = ()) -> None:
        """Delete the rests of cut saves, then `first` and the oldest files until `allowed` bytes are left."""
        kept = []
        # A folder's suffix names its owner. Other runs may have a model of the same name.
        for path in record.folder.parent.glob(f"*{record.folder.suffix}/*{SLOT_SUFFIX}"):
            try:
                status = path.stat()
                outline = 0 if path in self.unfinished else path.with_suffix(OUTLINE_SUFFIX).stat().st_size
            except FileNotFoundError:
                self.delete(path)
            else:
                kept.append((path not in first, status.st_mtime, status.st_size + outline, path))
        for *_, size, path in sorted(kept, reverse=True):
            allowed -= size
            if allowed < 0:
                self.delete(path)

    def delete(self, path: Path) -> None:
        """Delete a conversation."""
        self.unfinished.pop(path, None)
        path.with_suffix(OUTLINE_SUFFIX).unlink(missing_ok=True)
        path.unlink(missing_ok=True)
