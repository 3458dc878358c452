"""Checks where a running engine really listens, from the kernel's socket tables. Linux only."""

import asyncio
import ipaddress
import struct
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from noctaya_cli.local.plan.gateway_plan import address
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase

TABLES: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
_LISTENING: Final = "0A"

IpAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


def listening_addresses(port: int) -> list[IpAddress]:
    """The addresses at which something listens on a TCP port; empty where the system has no such tables."""
    found = []
    for table in TABLES:
        try:
            rows = table.read_text().splitlines()[1:]
        except OSError:
            continue
        for _, local, _, state, *_ in map(str.split, rows):
            host, _, number = local.partition(":")
            if state == _LISTENING and int(number, 16) == port:
                found.append(_parse_host(host))
    return found


def _parse_host(text: str) -> IpAddress:
    """The kernel prints an address as 32-bit words in the machine's byte order."""
    words = [int(text[start : start + 8], 16) for start in range(0, len(text), 8)]
    host = ipaddress.ip_address(struct.pack(f"={len(words)}I", *words))
    return getattr(host, "ipv4_mapped", None) or host


class ListenerCheck:
    """Warns once for a service whose engine listens beyond loopback."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._done = False

    async def look(self, replicas: Iterable[Replica]) -> None:
        """Check the first ready replica. All replicas of a service have the same command line."""
        ready = next((replica for replica in replicas if replica.phase is ReplicaPhase.READY), None)
        if self._done or ready is None:
            return
        hosts = await asyncio.to_thread(listening_addresses, ready.port)
        # No address yet: a probe other than HTTP may pass before the engine listens.
        self._done = bool(hosts) or not TABLES[0].exists()
        if exposed := [address(str(host), ready.port) for host in hosts if not host.is_loopback]:
            self._warn(
                f"{ready.name} listens on {' and '.join(exposed)}: other machines can reach this engine "
                "directly, without an API key"
            )
