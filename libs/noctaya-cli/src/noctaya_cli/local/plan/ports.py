"""Loopback ports: is a wanted one free, and free ones for replicas.

Replicas get ports outside the kernel's ephemeral range, because a model may load for minutes before it
listens, and meanwhile an outgoing connection of any program may be given an ephemeral port. A port that has
been handed out stays reserved in this process until it is given back.
"""

import os
import random
import socket
from collections import deque
from collections.abc import Container
from pathlib import Path

LOOPBACK = "127.0.0.1"
EPHEMERAL_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")
LOWEST = 20_000
HIGHEST = 32_000
TRIES = 200
MAX_CLAIMS = 64
"""Only the newest claims are kept: their programs are those that may not listen yet."""

_claims: deque[int] = deque()


class PortUnavailable(Exception):
    """No such port can be listened on; the message says why."""


def check_free(host: str, port: int) -> None:
    """Raise PortUnavailable unless a server could listen on `host`:`port` now."""
    try:
        family, kind, protocol, _, address = socket.getaddrinfo(
            host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        with socket.socket(family, kind, protocol) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind(address)
            probe.listen(1)
    except OSError as error:
        raise PortUnavailable(f"can't listen on {host or '*'}:{port}: {error.strerror or error}") from error


def _claim(port: int) -> None:
    """Keep other runs from choosing a TCP port before its program listens, by binding its number for UDP.

    Raises PortUnavailable if it is claimed already.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as claim:
        try:
            claim.bind((LOOPBACK, port))
        except OSError as error:
            raise PortUnavailable(f"port {port} is claimed") from error
        _claims.append(claim.detach())
    if len(_claims) > MAX_CLAIMS:
        os.close(_claims.popleft())


def display_host(host: str) -> str:
    """How a listen address is written in a URL that works on this machine."""
    if host in {"", "0.0.0.0", "::"}:  # noqa: S104 - compared, not bound
        return LOOPBACK
    return f"[{host}]" if ":" in host else host


class PortPool:
    """Free loopback ports, each handed out once until it is given back. `take` leaves `spared` alone."""

    def __init__(self, randomness: random.Random | None = None, *, spared: Container[int] = ()) -> None:
        self._spared = spared
        self._random = randomness or random.Random()  # noqa: S311 - spreads ports, guards nothing
        self._taken: set[int] = set()
        self._low, self._high = port_range()

    def take(self) -> int:
        """A port nobody listens on. Raises PortUnavailable when none is found in a fair number of tries."""
        for _ in range(TRIES):
            port = self._random.randint(self._low, self._high)
            if port in self._taken or port in self._spared:
                continue
            try:
                check_free(LOOPBACK, port)
                _claim(port)
            except PortUnavailable:
                continue
            self._taken.add(port)
            return port
        raise PortUnavailable(f"no free port found on {LOOPBACK} in {self._low}..{self._high}")

    def reserve(self, port: int) -> None:
        """Never hand out this port."""
        self._taken.add(port)

    def __contains__(self, port: int) -> bool:
        """Whether the port was handed out or reserved."""
        return port in self._taken

    def give_back(self, port: int) -> None:
        """The port may be handed out again."""
        self._taken.discard(port)


def shared_port(host: str, wanted: int, pool: PortPool) -> int:
    """The port of all services: `wanted`, or any free one for 0. Raises PortUnavailable."""
    if wanted == 0:
        return pool.take()
    check_shared(host, wanted)
    pool.reserve(wanted)
    return wanted


def check_shared(host: str, port: int) -> None:
    """Raise PortUnavailable, with advice, unless the port of all services is free."""
    try:
        check_free(host, port)
    except PortUnavailable as error:
        raise PortUnavailable(f"{error}; choose another --port or --host") from error


def port_range() -> tuple[int, int]:
    """Where to look: 20000..32000, moved below the kernel's ephemeral range when that starts lower."""
    try:
        ephemeral = int(EPHEMERAL_RANGE.read_text().split()[0])
    except (OSError, ValueError, IndexError):  # not Linux: their ephemeral ranges start at 49152
        return LOWEST, HIGHEST
    if ephemeral > HIGHEST:
        return LOWEST, HIGHEST
    high = max(2_048, ephemeral - 1)
    return max(1_024, high - (HIGHEST - LOWEST)), high
