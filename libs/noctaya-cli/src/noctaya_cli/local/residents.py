"""What residents take when their size is not stated."""

import math
from typing import Final

from noctaya_api._shared.standby.plan import SLEEPER_BYTES, beyond_share, host_memory
from noctaya_api.v1alpha1.inference_runtime import Family

GIB: Final = 1 << 30
DRIVER_BYTES: Final = GIB
"""For the awake engine's own context, and for a desktop."""
ASSUMED_BYTES: Final = 24 * GIB
"""Of an accelerator whose tool does not report its memory."""
CPU_ENGINE_BYTES: Final = 2 * GIB
"""Beside its weights, of which it makes no copy on CPUs."""
SLEEPERS_SHARE: Final = 0.25
"""The most of an accelerator's memory that is left to sleepers by default."""
LARGEST_SHARE: Final = 0.9
HOST_SHARE: Final = 0.9
"""Of the host's memory, for all residents together."""


def default_sleepers(memory: int) -> int:
    """How many engines may sleep on an accelerator with so many bytes, 0 if unknown."""
    return max(1, int((memory or ASSUMED_BYTES) * SLEEPERS_SHARE) // SLEEPER_BYTES)


def memory_share(family: Family, *, sleepers: int, memory: int) -> float:
    """The value of the family's memory flag that leaves room for so many sleepers."""
    reserved = (sleepers * SLEEPER_BYTES + DRIVER_BYTES) / (memory or ASSUMED_BYTES)
    return math.floor(100 * (min(LARGEST_SHARE, 1 - reserved) - beyond_share(family)) + 1e-9) / 100


def resident_memory(weights_bytes: int, *, on_cpu: bool) -> int:
    """Bytes of host memory that an engine with these weights holds on standby; 0 if they are unknown."""
    if not weights_bytes:
        return 0
    return weights_bytes + CPU_ENGINE_BYTES if on_cpu else host_memory(weights_bytes)
