"""The target's file system: its room, what its errors mean, and writes that survive a crash.

A crash leaves the old file or the new one, because content and names are synced and a rename is atomic.
"""

import contextlib
import errno
import os
import secrets
from pathlib import Path

from noctaya_prewarm.errors import BadSettings, NoSpace, PrewarmError

_FULL = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
_CLOSED = frozenset({errno.EROFS, errno.EACCES, errno.EPERM})
_UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")


def free_bytes(path: Path) -> int:
    """Bytes that a process without privileges may still write on the file system of `path`."""
    status = os.statvfs(path)
    return status.f_bavail * status.f_frsize


def used_bytes(folder: Path) -> int:
    """Count the bytes that removing a directory would free. A file with a second name frees none."""
    found = (path.lstat() for path in folder.rglob("*"))
    return sum(512 * status.st_blocks for status in found if status.st_nlink == 1)


def shortfall(path: Path, *, needed: int, margin: int) -> int:
    """Count the bytes that the file system of `path` lacks to take `needed` more, and keep `margin` free."""
    return max(0, needed + margin - free_bytes(path))


def check_room(path: Path, *, needed: int, margin: int) -> None:
    """Refuse to begin what can't end.

    Args:
        path: a directory on the file system to write.
        needed: bytes still to be written.
        margin: bytes that must stay free.

    Raises:
        NoSpace: there is less room; the message gives the numbers.
    """
    free = free_bytes(path)
    if needed and needed + margin > free:
        raise NoSpace(
            f"{human(needed)} are still to be written and {human(margin)} must stay free, but the file "
            f"system of {path} has {human(free)} left; make the cache larger by at least "
            f"{human(needed + margin - free)}"
        )


def explained(error: OSError, path: Path) -> PrewarmError:
    """The agent's error for a failed file operation at or below `path`."""
    why = error.strerror or str(error)
    if error.errno in _FULL:
        return NoSpace(
            f"the file system of {path} is full ({why}); what has arrived stays, make the cache larger and "
            "the next run goes on from there"
        )
    if error.errno in _CLOSED:
        return BadSettings(
            f"{error.filename or path} can't be written ({why}); the cache must be mounted read-write and be "
            "writable for this user or its groups (in a pod: securityContext.fsGroup)"
        )
    return PrewarmError(f"{error.filename or path}: {why}")


def human(count: int) -> str:
    """Bytes for people: `512 B`, `1.5 GiB`."""
    value = float(count)
    for unit in _UNITS[:-1]:
        if value < 1024:
            return f"{count} B" if unit == "B" else f"{value:.1f} {unit}"
        value /= 1024
    return f"{value:.1f} {_UNITS[-1]}"


def sync_directory(path: Path) -> None:
    """Make the names in `path` durable. File systems that can't sync a directory say so and are believed.

    Raises:
        OSError: the directory can't be opened.
    """
    handle = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        # Some network and FUSE file systems answer EINVAL; their renames are durable by themselves or never.
        with contextlib.suppress(OSError):
            os.fsync(handle)
    finally:
        os.close(handle)


def write_all(handle: int, content: bytes) -> None:
    """Write all of `content`, however little each call takes. Raises OSError."""
    view = memoryview(content)
    while view:
        view = view[os.write(handle, view) :]


def write_synced(path: Path, content: bytes) -> None:
    """Put `content` at `path`, durable and all at once, whatever lay there before.

    Raises:
        OSError: it can't be written; nothing is left behind.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".noctaya-{secrets.token_hex(8)}.tmp")
    handle = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o664)
    try:
        try:
            write_all(handle, content)
            os.fsync(handle)
        finally:
            os.close(handle)
        draft.replace(path)
    except OSError:
        draft.unlink(missing_ok=True)
        raise
    sync_directory(path.parent)
