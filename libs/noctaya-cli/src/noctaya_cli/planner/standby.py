"""What standby takes of an accelerator and of the host. Sizes are bytes."""

import math
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.standby.plan import SLEEPER_BYTES, beyond_share, host_memory

from noctaya_cli.nodes.offers import Accelerator
from noctaya_cli.planner.target import Defaults, Target
from noctaya_cli.text.sizes import GIB

ASSUMED_BYTES: Final = 24 * GIB
"""Of an accelerator whose tool does not report its memory."""
HOST_SHARE: Final = 0.9
"""Of a machine's memory, for all residents together."""
_ASSUMED_SLEEPERS: Final = 2
"""Where a node doesn't say among how many Pods it shares a device."""
_SLEEPERS_SHARE: Final = 0.25
"""The most of a machine's accelerator that is left to sleepers by default."""
_CPU_ENGINE_BYTES: Final = 2 * GIB
"""Beside its weights, of which it makes no copy on CPUs."""


class NoStandby(Exception):
    """A model of this machine has to run without the standby that it asks for. The message says why."""


def most_sleepers(target: Target, accelerator: Accelerator | None, memory: int) -> int:
    """Count the other models that can be on standby on a device with so much memory, 0 if unknown."""
    if not target.is_machine:
        return accelerator.shares - 1 if accelerator and accelerator.shares > 1 else _ASSUMED_SLEEPERS
    if target.residents is not None:
        return target.residents - 1
    return max(1, int((memory or ASSUMED_BYTES) * _SLEEPERS_SHARE) // SLEEPER_BYTES)


def awake_share(family: Family, memory: int, sleepers: int, defaults: Defaults) -> float:
    """Compute the value of the family's memory flag that leaves room for so many sleepers; 0 if none does."""
    reserved = (sleepers * defaults.sleeper_bytes + defaults.driver_bytes) / (memory or ASSUMED_BYTES)
    share = min(defaults.largest_share, 1 - reserved) - beyond_share(family)
    return max(0, math.floor(100 * share + 1e-9)) / 100


def resident_memory(weights: int, *, on_cpu: bool) -> int:
    """Compute the host memory that an engine with these weights holds on standby; 0 if they are unknown."""
    if not weights:
        return 0
    return weights + _CPU_ENGINE_BYTES if on_cpu else host_memory(weights)
