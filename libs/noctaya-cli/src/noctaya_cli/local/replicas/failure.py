"""Why an engine has failed, in its own words. Its output is kept for `noctaya logs --failed`."""

import contextlib
import time
from dataclasses import dataclass
from pathlib import Path

from noctaya_api._shared.engine.errors import Cause, error_line, known_cause

from noctaya_cli.local.machine import write_atomically
from noctaya_cli.local.replicas.log_tail import read_end
from noctaya_cli.local.replicas.replica import Replica

KEPT_BYTES = 1 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """One process that ended by itself, failed a probe or never became ready."""

    replica: str
    reason: str
    """How it ended, such as `exit code 1`."""
    said: str = ""
    """Its own error line; empty if it printed nothing."""
    cause: Cause | None = None
    at: float = 0.0
    """Unix time."""
    of_start: bool = False
    """Whether the process never was ready, or ended like the one before it."""

    @property
    def by_itself(self) -> bool:
        """Whether it exited, and so had the chance to say why."""
        return self.reason.startswith("exit code")

    def message(self, reason: str = "") -> str:
        """All of it in a line; `reason` replaces its own."""
        return f"{self.replica}: {reason or self.reason}" + (f"; it said: {self.said}" if self.said else "")


def record_failure(replica: Replica, reason: str, *, keep_in: Path) -> Failure:
    """The failure of a replica's last process, whose output replaces the file `keep_in`."""
    output = read_end(replica.log, start=replica.log_start, limit=KEPT_BYTES)
    with contextlib.suppress(OSError):  # a full disk loses the copy, and the error line is still shown
        write_atomically(keep_in, f"{replica.name}\n{output}")
    said = error_line(output)
    return Failure(
        replica=replica.name,
        reason=reason,
        said=said,
        cause=known_cause(said),
        at=time.time(),
        of_start=not replica.was_ready or replica.crash_looping,
    )
