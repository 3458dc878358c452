"""Recognises an engine that has failed for lack of memory. Pure."""

import signal
from enum import Enum
from typing import Final

from noctaya_core.engine.errors import error_line, known_cause
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.local.facts.ending import Ending, Exit

_KILLED: Final = frozenset({Exit(signal=signal.SIGKILL), Exit(code=128 + signal.SIGKILL)})
"""SIGKILL, as the kernel reports it and as a shell around the engine does."""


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


def find_lack(output: str, *, ending: Ending | None = None, kernel_killed: bool = False) -> Lack | None:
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
