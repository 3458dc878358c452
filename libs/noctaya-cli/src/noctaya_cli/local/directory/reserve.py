"""Disk space and inodes that a run sets aside, so that it can write its control files on a full disk."""

import errno
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

NO_ROOM: Final = frozenset({errno.ENOSPC, errno.EDQUOT})
FILE: Final = ".reserve"
SIZE: Final = 2 << 20
_INODES: Final = ".inodes"
"""A folder of empty files beside the reserve."""
_INODE_NAMES: Final = frozenset(map(str, range(32)))
_MARGIN: Final = 64 << 10
"""Covers the rounding to whole blocks."""


@contextmanager
def reserving(directory: Path) -> Iterator[None]:
    """Keep a reserve in a run's directory."""
    reserve = directory / FILE
    reserve.touch()
    (directory / _INODES).mkdir()
    refill(reserve)
    try:
        yield
    finally:
        shutil.rmtree(directory / _INODES, ignore_errors=True)
        with suppress(OSError):
            reserve.unlink()


def reserve_for(path: Path) -> Path | None:
    """Find the reserve of the run that a file belongs to."""
    return next((folder / FILE for folder in path.parents[:2] if (folder / FILE).is_file()), None)


def release(reserve: Path, file: Path, size: int) -> None:
    """Free room for only one file, since the program that filled the disk would take the rest."""
    os.truncate(reserve, max(0, reserve.stat().st_size - size - _MARGIN))
    if not file.exists() and (spare := next(reserve.with_name(_INODES).iterdir(), None)):
        spare.replace(file)


def refill(reserve: Path) -> None:
    """Take back as much as the disk has. The bytes are random, because a file system may compress zeros."""
    with suppress(OSError):
        if (missing := SIZE - reserve.stat().st_size) > 0:
            with reserve.open("ab", buffering=0) as file:
                file.write(os.urandom(missing))
    with suppress(OSError):
        folder = reserve.with_name(_INODES)
        for name in _INODE_NAMES.difference(os.listdir(folder)):  # noqa: PTH208 - at each write, so no Paths
            (folder / name).touch()


def disk_problem(directory: Path) -> str:
    """Say that a directory's disk is full; empty if it has room. Only a write also finds a quota."""
    try:
        with tempfile.TemporaryFile(dir=directory) as file:
            file.write(bytes(4 * _MARGIN))
    except OSError as error:
        if error.errno in NO_ROOM:
            return f"the disk of {directory} is full: logs are lost and starts may fail until it has room"
    return ""
