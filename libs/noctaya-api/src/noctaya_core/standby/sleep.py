"""How an engine is put to sleep and woken."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from noctaya_api.messages.standby import Call

CHECK_PROMPT: Final = "The capital of France is"
"""Sent after a wake, to compare the answer with that before the sleep."""


@dataclass(frozen=True, kw_only=True)
class SleepTraits:
    """The flags and routes of one family. A change of a flag restarts every resident at an upgrade."""

    memory_flag: str
    """Sets the engine's share of the device's memory."""
    beyond_share: float = 0.0
    """Of the device's memory, for what that share does not cover."""
    exact_copy_since: tuple[int, ...] = ()
    """Earlier versions round each pinned block of a sleeper's weights up to a power of two."""
    device_flags: tuple[str, ...]
    """Make a sleep move the weights to host memory. Engines refuse them without an accelerator."""
    guard: tuple[str, str]
    """The flag and value that keep everyone but the supervisor from the sleep routes."""
    env: Mapping[str, str] = field(default_factory=dict)
    sleep: Call
    wake: Call
    is_sleeping: Call | None = None
    checks: tuple[Call, ...]
    key_variable: str = ""
    admin_key_flag: str = ""
    quiet_seconds: float = 0.0
