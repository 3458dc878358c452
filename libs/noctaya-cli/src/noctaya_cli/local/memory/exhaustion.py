"""Whether an engine has failed for lack of memory, from its output and the way it ended. Pure."""

from enum import Enum
from typing import Final

from noctaya_api._shared.engine.errors import error_line, known_cause
from noctaya_api.engine.families import FAMILIES

_KILLED: Final = frozenset({"killed by SIGKILL", "exit code 137"})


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
