"""What all services of one `noctaya run` share, and the logs and control files in its directory."""

from __future__ import annotations

import os
import re
import secrets
import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from noctaya_cli.local.directory.reserve import NO_ROOM, refill, release, reserve_for

if TYPE_CHECKING:  # `noctaya status` reads the files of runs, and does without half a second of imports
    from noctaya_cli.local.plan.ports import PortPool
    from noctaya_cli.local.replicas.child import Spawn
    from noctaya_cli.local.replicas.probing import Attempt

KEPT_RUNS = 10
"""Log directories of earlier runs that are kept."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Machine:
    """The seams to the operating system. `directory` holds the logs and control files of this run."""

    spawn: Spawn
    attempt: Attempt
    environment: Mapping[str, str]
    ports: PortPool
    directory: Path
    gateway_program: Path
    gateway_overrides: Mapping[str, str]
    standby_token: str = field(default_factory=secrets.token_urlsafe, repr=False)
    """What supervisors ask of the gateway, since every program on this machine can reach their ports."""


def make_run_directory(root: Path, *, stamp: str) -> Path:
    """A new directory for one run, only for this user; the oldest beyond `KEPT_RUNS` are removed.

    `stamp` sorts by time and is unique among runs. Raises OSError when it can't be created.
    """
    root.mkdir(parents=True, exist_ok=True)
    earlier = sorted(path for path in root.glob("run-*") if path.is_dir())
    for path in earlier[: max(0, len(earlier) - KEPT_RUNS + 1)]:
        if not is_running(path):
            shutil.rmtree(path, ignore_errors=True)  # another run may be removing it too
    directory = root / f"run-{stamp}"
    directory.mkdir(mode=0o700)
    try:
        (directory / "pid").write_text(f"{os.getpid()}\n")
    except OSError as error:  # a full disk is found when writing, without a name
        raise OSError(error.errno, error.strerror, str(directory)) from error
    return directory


def is_running(directory: Path) -> bool:
    """Does the run that made this directory still go on?"""
    try:
        os.kill(int((directory / "pid").read_text()), 0)
    except PermissionError:
        return True
    except (OSError, ValueError):
        return False
    return True


def write_atomically(path: Path, text: str) -> None:
    """Replace the file as a whole, so that a reader never sees half of it. A full disk uses the reserve."""
    temporary = path.with_name(f".{path.name}.new")
    content, reserve = text.encode(), reserve_for(path)
    try:
        temporary.write_bytes(content)
    except OSError as error:
        if reserve is None or error.errno not in NO_ROOM:
            raise
        release(reserve, temporary, len(content))
        temporary.write_bytes(content)
    temporary.replace(path)
    if reserve is not None:
        refill(reserve)


def replica_logs(directory: Path, service: str) -> dict[int, Path]:
    """The log of every replica that the service has had, by the replica's number, the oldest first."""
    pattern = re.compile(rf"{re.escape(service)}-([0-9]+)\.log")
    found = {
        int(named[1]): path for path in directory.glob("*.log") if (named := pattern.fullmatch(path.name))
    }
    return dict(sorted(found.items()))


def failed_log(directory: Path, service: str) -> Path:
    """The name of the replica in the first line, then the output of the last process that failed."""
    return directory / f"{service}.failed"


class ControlFile:
    """A small file through which the run informs another process, such as the gateway of its replicas.

    The newest text wins. What a full disk refuses is kept and tried again by `retry`.
    `failed` is called with the first error of a row.
    A file that `is_optional` is only created for a text, since its reader takes a missing one for empty.
    """

    def __init__(self, path: Path, *, failed: Callable[[OSError], None], is_optional: bool = False) -> None:
        self.path = path
        self._failed = failed
        self._is_optional = is_optional
        self._failing = False
        self._waiting: str | None = None
        self._text: str | None = None

    @property
    def is_written(self) -> bool:
        """Whether no text waits for the disk."""
        return self._waiting is None

    def tell(self, text: str) -> None:
        """Replace the content as a whole, now or as soon as the disk allows."""
        self._text = self._waiting = text
        self.retry()

    def tell_if_new(self, text: str) -> None:
        """Replace the content, unless it was last replaced with this text."""
        if text != self._text:
            self.tell(text)

    def retry(self) -> None:
        """Try again to write what couldn't be written; nothing when there is nothing."""
        if self._waiting is None:
            return
        try:
            if self._waiting or not self._is_optional or self.path.exists():
                write_atomically(self.path, self._waiting)
        except OSError as error:
            if not self._failing:
                self._failing = True
                self._failed(error)
        else:
            self._waiting = None
            self._failing = False
