"""The memory of this machine that engines can use."""

import contextlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psutil
from noctaya_service.process.cgroup import memory_left, memory_limit

from noctaya_cli.errors import OptionError
from noctaya_cli.text.amounts import bytes_of

HOST_MEMORY_VARIABLE: Final = "NOCTAYA_HOST_MEMORY"
VMSTAT: Final = Path("/proc/vmstat")
_LEAST: Final = 1 << 26
_MOST: Final = 1 << 50


@dataclass(frozen=True, slots=True, kw_only=True)
class HostMemory:
    """Bytes of RAM."""

    total: int
    free: int
    is_stated: bool = False


def parse_size(text: str, *, label: str) -> int:
    """The bytes of a size for the host's memory. Raises OptionError, whose text begins with `label`."""
    with contextlib.suppress(ValueError):
        if _LEAST <= (size := bytes_of(text)) <= _MOST:
            return size
    raise OptionError(f"{label}{text[:40]!r}: expected a size with a unit, such as 32Gi, from 64Mi to 1024Ti")


def stated_host_memory(environment: Mapping[str, str]) -> str:
    """Return the user's budget as it is written; empty if there is none."""
    return environment.get(HOST_MEMORY_VARIABLE, "").strip()


def host_memory(environment: Mapping[str, str]) -> HostMemory:
    """What NOCTAYA_HOST_MEMORY states, or else the RAM within the cgroup's limit. Raises OptionError."""
    if text := stated_host_memory(environment):
        size = parse_size(text, label=f"{HOST_MEMORY_VARIABLE}=")
        return HostMemory(total=size, free=size, is_stated=True)
    memory = psutil.virtual_memory()
    total = min(memory.total, memory_limit() or memory.total)
    left = memory_left()
    return HostMemory(total=total, free=min(total, memory.available, total if left is None else left))


def oom_kills() -> int:
    """Count the processes that Linux has killed for lack of memory, also in a cgroup; 0 on other systems."""
    with contextlib.suppress(OSError):
        if found := re.search(r"^oom_kill (\d+)", VMSTAT.read_text(), re.MULTILINE):
            return int(found[1])
    return 0
