"""The clients of one model, with their running and waiting requests.

Only a client that has a request is kept, so memory follows the requests and not the number of clients.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Iterator
from typing import Final, Generic, Protocol, TypeVar

ACTIVE_SECONDS: Final = 30.0
"""How long a client counts as active after its last request: a person reads an answer, and asks again."""
_LONGEST_AGENT: Final = 80

ClientId = str | tuple[bytes, bytes]
"""The name of a key. Without keys, an address with its `User-Agent`."""


class Numbered(Protocol):
    """A place in a line."""

    number: int


Place = TypeVar("Place", bound=Numbered)


def client_label(client: ClientId) -> str:
    """Name a client for people."""
    if isinstance(client, str):
        return client
    address, agent = (part[:_LONGEST_AGENT].decode("latin-1") for part in client)
    agent = "".join(filter(str.isprintable, agent))
    return f"{address} ({agent})" if agent else address


def insert_in_order(queue: OrderedDict[Place, None], place: Place) -> None:
    """Put `place` into a queue by its number. A place that comes back belongs near the front."""
    comes_back = bool(queue) and next(reversed(queue)).number > place.number
    queue[place] = None
    if comes_back:
        before = []
        for each in queue:
            if each.number > place.number:
                break
            before.append(each)
        for each in (place, *reversed(before)):
            queue.move_to_end(each, last=False)


class Client(Generic[Place]):
    """The requests of one client."""

    __slots__ = ("id", "left_at", "running", "starting", "waiting")

    def __init__(self, client_id: ClientId) -> None:
        self.id = client_id
        self.left_at = -math.inf
        """When it last had no request left."""
        self.running = 0
        self.waiting: OrderedDict[Place, None] = OrderedDict()
        self.starting: dict[object, float] = {}
        """When each of its streams without a first token began, the oldest first."""


class _Ranking(Generic[Place]):
    """Clients by a count. Of those with the same count, the one that has had it longest comes first.

    N requests make fewer than sqrt(2N) different counts, however many clients there are.
    """

    def __init__(self) -> None:
        self._by_count: dict[int, OrderedDict[Client[Place], None]] = {}

    def add(self, client: Client[Place], count: int) -> None:
        self._by_count.setdefault(count, OrderedDict())[client] = None

    def remove(self, client: Client[Place], count: int) -> None:
        del self._by_count[count][client]
        if not self._by_count[count]:
            del self._by_count[count]

    def ordered(self, *, highest_first: bool = False) -> Iterator[Client[Place]]:
        for count in sorted(self._by_count, reverse=highest_first):
            yield from self._by_count[count]


class Clients(Generic[Place]):
    """All clients that have a request, and the two that had one last."""

    __slots__ = ("_before_last", "_by_running", "_by_waiting", "_last", "on_first", "open")

    def __init__(self) -> None:
        self.open: dict[ClientId, Client[Place]] = {}
        self.on_first: Callable[[], None] | None = None
        """Called when a request comes while no client has one."""
        self._last: Client[Place] = Client("")
        self._before_last = self._last
        self._by_running = _Ranking[Place]()
        self._by_waiting = _Ranking[Place]()
        """Both rankings have only the clients with a waiting request."""

    def in_turn(self) -> Iterator[Client[Place]]:
        """List the clients that wait, beginning with the one that has the fewest running requests."""
        return self._by_running.ordered()

    def with_most_waiting(self) -> Client[Place] | None:
        """Return the client that has the most waiting requests, if any waits."""
        return next(self._by_waiting.ordered(highest_first=True), None)

    def has_other_than(self, client_id: ClientId, now: float) -> bool:
        """Tell whether another client is active."""
        if len(self.open) > (client_id in self.open):
            return True
        other = self._before_last if self._last.id == client_id else self._last
        return now - other.left_at < ACTIVE_SECONDS

    def has_any(self, now: float) -> bool:
        """Tell whether a client is active."""
        return next(self.active(now), None) is not None

    def active(self, now: float) -> Iterator[Client[Place]]:
        """List the active clients."""
        yield from self.open.values()
        for client in (self._last, self._before_last):
            if now - client.left_at < ACTIVE_SECONDS and client.id not in self.open:
                yield client

    def start_running(self, client_id: ClientId) -> Client[Place]:
        """Count a request that goes to a replica."""
        client = self.open.get(client_id) or self._add(client_id)
        if client.waiting:
            self._by_running.remove(client, client.running)
            self._by_running.add(client, client.running + 1)
        client.running += 1
        return client

    def stop_running(self, client: Client[Place], now: float) -> None:
        """Count a request that leaves its replica."""
        client.running -= 1
        if client.waiting:
            self._by_running.remove(client, client.running + 1)
            self._by_running.add(client, client.running)
        elif not client.running:
            self._drop(client, now)

    def start_waiting(self, client_id: ClientId, place: Place) -> None:
        """Put a request into its client's queue."""
        client = self.open.get(client_id) or self._add(client_id)
        if client.waiting:
            self._by_waiting.remove(client, len(client.waiting))
        else:
            self._by_running.add(client, client.running)
        insert_in_order(client.waiting, place)
        self._by_waiting.add(client, len(client.waiting))

    def stop_waiting(self, client_id: ClientId, place: Place, now: float) -> None:
        """Take a request out of its client's queue."""
        client = self.open[client_id]
        self._by_waiting.remove(client, len(client.waiting))
        del client.waiting[place]
        if client.waiting:
            self._by_waiting.add(client, len(client.waiting))
            return
        self._by_running.remove(client, client.running)
        if not client.running:
            self._drop(client, now)

    def _add(self, client_id: ClientId) -> Client[Place]:
        if self.on_first is not None and not self.open:
            self.on_first()
        client = self._last if self._last.id == client_id else Client(client_id)
        self.open[client_id] = client
        return client

    def _drop(self, client: Client[Place], now: float) -> None:
        del self.open[client.id]
        client.left_at = now
        if client.id != self._last.id:
            self._before_last = self._last
        self._last = client
