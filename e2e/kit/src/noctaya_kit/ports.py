"""Free loopback ports, from below those that the kernel hands out by itself.

Neither etcd nor the API server can be told to choose a port. A port that another process gets by binding 0,
or for a connection it makes, comes from the kernel's range; one from below stays ours between looking and
starting, and while the API server is restarted.
"""

from __future__ import annotations

import random
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

LOWEST: Final = 20000
HIGHEST: Final = 32767
_RANGE_FILE: Final = Path("/proc/sys/net/ipv4/ip_local_port_range")


def free_ports(count: int) -> list[int]:
    top = _below_the_kernels_range()
    found = []
    for port in random.sample(range(LOWEST, top + 1), 1000):
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            found.append(port)
        if len(found) == count:
            return found
    raise OSError(f"no {count} free ports between {LOWEST} and {top}")


@contextmanager
def closed_port() -> Iterator[int]:
    """A loopback port that refuses connections: bound, so that nobody else gets it, and never listening."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


def _below_the_kernels_range() -> int:
    try:
        first = int(_RANGE_FILE.read_text().split()[0])
    except OSError:  # not Linux
        return HIGHEST
    return min(HIGHEST, first - 1) if first > LOWEST + 1000 else HIGHEST
