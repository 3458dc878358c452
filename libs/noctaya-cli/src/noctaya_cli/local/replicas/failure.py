"""Why an engine has failed, in its own words, and whether it lacked memory.

Its output is kept for `noctaya logs --failed`.
"""

import contextlib
import time
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Final

from noctaya_api._shared.engine.errors import Cause, error_line, known_cause
from noctaya_api.engine.families import FAMILIES

from noctaya_cli.local.machine import write_atomically
from noctaya_cli.local.replicas.log_tail import read_end
from noctaya_cli.local.replicas.replica import Replica

KEPT_BYTES = 1 << 20
_KILLED: Final = frozenset({"killed by SIGKILL", "exit code 137"})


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


class Lack(Enum):
    """Which memory did not suffice."""

    DEVICE = "device"
    HOST = "host"


_CAUSES: Final = {
    "AcceleratorInUse": Lack.DEVICE,
    "AcceleratorMemory": Lack.DEVICE,
    "ContextTooLarge": Lack.DEVICE,
    "HostMemory": Lack.HOST,
}


def find_lack(output: str, *, ending: str = "", kernel_killed: bool = False) -> Lack | None:
    """Find the memory that an engine lacked; None for a failure with another cause.

    `ending` is how a process ended that was not ready yet. SIGKILL may come from a user, so it counts only
    if the `kernel_killed` a process for lack of memory meanwhile.
    """
    text, cause = output.lower(), known_cause(output)
    if cause is not None and cause.name not in _CAUSES:
        return None
    # A runtime need not name its family, and the words of one don't occur in another's log.
    if any(sign in text for traits in FAMILIES.values() for sign in traits.device_memory_signs):
        return Lack.DEVICE
    if cause is not None:
        return _CAUSES[cause.name]
    if not kernel_killed:
        return None
    if any(sign in text for traits in FAMILIES.values() for sign in traits.killed_worker_signs):
        return Lack.HOST
    # The kernel gives no time for last words. SGLang kills itself after any error.
    return Lack.HOST if ending in _KILLED and "Error" not in error_line(output) else None
