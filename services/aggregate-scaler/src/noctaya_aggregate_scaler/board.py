"""The board on which gateways leave their loads for each other. It has no effect on scaling."""

from collections import OrderedDict
from collections.abc import Callable
from typing import NamedTuple

from noctaya_service.demand.loads import LOAD_SECONDS, MAX_LOADS_BYTES, Load, OwnLoads, PeerLoads


class BoardFull(Exception):
    """No further member fits."""


class _Entry(NamedTuple):
    loads: dict[str, Load]
    size: int
    expires_at: float


class LoadBoard:
    """The last loads of at most `max_members` gateways, the oldest first."""

    def __init__(self, *, max_members: int, clock: Callable[[], float]) -> None:
        self._max_members = max_members
        self._clock = clock
        self._entries: OrderedDict[str, _Entry] = OrderedDict()

    def exchange(self, own: OwnLoads, *, size: int) -> PeerLoads:
        """Keep loads that came in `size` bytes, and return the other members' loads. Raises BoardFull."""
        now, entries = self._clock(), self._entries
        entries.pop(own.member, None)
        while entries and next(iter(entries.values())).expires_at <= now:
            entries.popitem(last=False)
        peers = self._loads_of(own.loads)
        if own.loads:
            if len(entries) >= self._max_members:
                raise BoardFull
            entries[own.member] = _Entry(own.loads, size, now + LOAD_SECONDS)
        return PeerLoads(peers=peers)

    def _loads_of(self, services: dict[str, Load]) -> dict[str, dict[str, Load]]:
        peers: dict[str, dict[str, Load]] = {}
        bytes_left = 2 * MAX_LOADS_BYTES
        for member, entry in reversed(self._entries.items()):
            common = services.keys() & entry.loads.keys()
            if common:
                bytes_left -= entry.size + len(common) * len(member)
            if bytes_left < 0:
                break
            for service in common:
                peers.setdefault(service, {})[member] = entry.loads[service]
        return peers
