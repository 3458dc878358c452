"""Loopback ports for programs that can't choose their own."""

import random
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress

PORTS = range(20000, 32768)
"""Below the kernel's default ephemeral range, so that no connection takes one before the program binds it."""


def free_ports(count: int) -> list[int]:
    found = []
    for port in random.sample(PORTS, 1000):
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            found.append(port)
        if len(found) == count:
            return found
    raise OSError(f"no {count} free ports in {PORTS}")


@contextmanager
def closed_port() -> Iterator[int]:
    """A port that refuses connections. It is bound, so that no other process gets it."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]
