"""Log files of processes: their last line, new lines for `--logs`, and a bound on their size."""

import shutil
from collections.abc import Callable
from pathlib import Path

from noctaya_core.engine.errors import MAX_LOG, error_line

CHUNK = 65_536
LINE_LIMIT = 1 << 20
"""Bytes of a line that is kept until its end comes."""
SIZE_LIMIT = 64 << 20
"""Bytes after which a log is moved aside; with the one before it, that bounds what a process can fill."""


def last_line(path: Path) -> str:
    """The line near the end of a log that best says why its process ended; empty when there is none."""
    return error_line(read_end(path))


def read_end(path: Path, *, start: int = 0, limit: int = 2 * MAX_LOG) -> str:
    """The last `limit` bytes of a log, but none before the offset `start`; empty if it can't be read."""
    try:
        with path.open("rb") as file:
            size = file.seek(0, 2)
            file.seek(max(start if start <= size else 0, size - limit))  # see bound_size
            return file.read(limit).decode(errors="replace")
    except OSError:
        return ""


def read_beginning(path: Path, *, start: int) -> str:
    """Read what a process has first written to a log, from the offset `start`; empty if that fails."""
    try:
        with path.open("rb") as file:
            file.seek(start)
            return file.read(2 * MAX_LOG).decode(errors="replace")
    except OSError:
        return ""


def bound_size(path: Path, *, limit: int = SIZE_LIMIT) -> None:
    """Move the content aside (to `.1`) and empty the file when it is larger than `limit`.

    The process goes on writing at the new end, since it appends; what it writes in the instant between is
    lost. So is all of it on a disk that has no room for a copy.
    """
    aside = path.with_name(f"{path.name}.1")
    try:
        if path.stat().st_size <= limit:
            return
    except FileNotFoundError:
        return
    try:
        shutil.copyfile(path, aside)
    except OSError:
        aside.unlink(missing_ok=True)
    with path.open("r+b") as file:
        file.truncate(0)


class LogFollower:
    """Calls `show(line)` for every line that is appended to a file, from its beginning."""

    def __init__(self, path: Path, *, show: Callable[[str], None]) -> None:
        self._path = path
        self._show = show
        self._offset = 0
        self._partial = b""

    def read(self) -> bool:
        """Show what has been appended; False when there was nothing new."""
        try:
            with self._path.open("rb") as file:
                if file.seek(0, 2) < self._offset:  # emptied, see bound_size
                    self._offset = 0
                file.seek(self._offset)
                data = file.read(CHUNK)
        except FileNotFoundError:
            return False
        self._offset += len(data)
        *lines, self._partial = (self._partial + data).split(b"\n")
        if len(self._partial) > LINE_LIMIT:
            lines.append(self._partial)
            self._partial = b""
        for line in lines:
            self._show(line.decode(errors="replace").rstrip("\r"))
        return bool(data)

    def flush(self) -> None:
        """Show the last line although its end has not come."""
        if self._partial:
            self._show(self._partial.decode(errors="replace").rstrip("\r"))
            self._partial = b""
