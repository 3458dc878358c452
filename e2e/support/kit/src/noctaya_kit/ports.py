"""Loopback ports for programs that can't choose their own."""

import os
import random
import socket
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress

PORTS = range(20000, 32768)
"""Below the kernel's default ephemeral range, so that no connection takes one before the program binds it."""
MAX_CLAIMS = 64

_claims: deque[int] = deque()


def free_ports(count: int) -> list[int]:
    """The newest stay bound for UDP, which keeps other tests and `noctaya run` from choosing them too."""
    found = []
    for port in random.sample(PORTS, 1000):
        with socket.socket() as probe, socket.socket(type=socket.SOCK_DGRAM) as claim, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            claim.bind(("127.0.0.1", port))
            _claims.append(claim.detach())
            found.append(port)
        if len(_claims) > MAX_CLAIMS:
            os.close(_claims.popleft())
        if len(found) == count:
            return found
    raise OSError(f"no {count} free ports in {PORTS}")


@contextmanager
def closed_port() -> Iterator[int]:
    """A port that refuses connections. It is bound, so that no other process gets it."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]
