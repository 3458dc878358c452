"""Finds the replica that holds a stored response or job, by its id (rule G17).

Gateways share no state and leave ids as they are, so a gateway asks the ready replicas for the object, and
remembers for a while which one had it.
"""

from __future__ import annotations

import asyncio
import re
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import LookupUnavailable
from noctaya_gateway.services.inference import inference_paths
from noctaya_gateway.services.service import Service

REMEMBERED: Final = 10_000
"""Objects whose place is remembered; the one that was used longest ago is forgotten first."""
MOST_QUESTIONS: Final = 512
"""Questions to the replicas of one service that wait or run; further ones count as unanswered. Each service
has its own limits, so that a slow one and its clients delay no other."""
MOST_CONNECTIONS: Final = 16
"""Connections that searches have open to one service."""
TIMEOUT: Final = 5.0
"""Seconds that a search takes at most."""

COLLECTIONS: Final = (
    *("responses", "conversations", "chat/completions", "messages/batches"),
    *("videos", "batches", "files"),
)
"""Paths under `/v1` below which engines keep objects by their id."""

_ID: Final = re.compile(r"[A-Za-z0-9][-\w.:]{0,199}", re.ASCII)
_OBJECT: Final = re.compile(
    rf"((?:/v1)?/(?:{'|'.join(COLLECTIONS)})/{_ID.pattern})(?:/[-\w/]*)?(?:\?.*)?".encode(), re.DOTALL
)


class Location(NamedTuple):
    """A replica of a service."""

    service: Service
    address: Address


Candidate = tuple[Service, Sequence[bytes]]
"""A service to ask, and the header lines with the key that its engine needs."""


def stored_path(request: Request) -> str:
    """The path of the stored object that a request's target is about; empty if there is none."""
    found = _OBJECT.fullmatch(request.target)
    if found is None or request.method == b"OPTIONS" or inference_paths().ask(b"POST", request.target):
        return ""
    return found[1].decode()


def response_path(response_id: str) -> str:
    """The path of a stored response; empty for text that is no id."""
    return f"/v1/responses/{response_id}" if _ID.fullmatch(response_id) else ""


def may_return(service: Service) -> bool:
    """Whether the service has a replica that can't be asked now, and may be soon without a new request."""
    if service.standby is not None and service.standby.at_rest:
        return False
    return service.balancer.withheld or service.balancer.unready > 0


class _Queue:
    """The questions to one service's replicas."""

    def __init__(self) -> None:
        self.questions = 0
        self.connections = asyncio.Semaphore(MOST_CONNECTIONS)


class StoredObjects:
    """The places of stored objects, by their path, for all services of a gateway."""

    def __init__(self) -> None:
        # With the service's key in place of the service, so that a removed one is not kept alive.
        self._places: OrderedDict[str, tuple[str, Address]] = OrderedDict()
        self._creators: OrderedDict[str, str] = OrderedDict()
        self._queues: dict[Service, _Queue] = {}

    def remembered(self, path: str, services: Iterable[Service]) -> Location | None:
        """Where the object was found, if that is a ready replica of one of `services`."""
        if (place := self._places.get(path)) is None:
            return None
        key, address = place
        for service in services:
            if service.key == key and address in service.balancer.ready_addresses:
                self._places.move_to_end(path)
                return Location(service, address)
        return None

    def note_creator(self, path: str, service: Service) -> None:
        """Remember that a fallback has made the object, since a remote model can't be asked for it."""
        self._creators[path] = service.key
        if len(self._creators) > REMEMBERED:
            self._creators.popitem(last=False)

    def creator(self, path: str) -> str:
        """Return the key of the fallback that has made the object; empty if none is known."""
        return self._creators.get(path, "")

    def forget(self, path: str) -> None:
        """The object is not where it was."""
        self._places.pop(path, None)

    async def search(self, path: str, candidates: Sequence[Candidate]) -> Location | None:
        """The ready replica that has the object; None if each has said that it has not.

        Raises:
            LookupUnavailable: none has said so, and not all could be asked.
        """
        asks = [
            asyncio.create_task(self._ask(Location(service, address), path, lines))
            for service, lines in candidates
            for address in service.balancer.ready_addresses
        ]
        complete = not any(self._may_hide(service, path) for service, _ in candidates)
        try:
            for ask in asyncio.as_completed(asks, timeout=TIMEOUT):
                location, holds = await ask
                if holds:
                    self._remember(path, location)
                    return location
                complete = complete and holds is not None
        except TimeoutError:
            complete = False
        finally:
            for task in asks:
                task.cancel()
        if not complete:
            raise LookupUnavailable(f"A model server that may have {path} does not answer at the moment.")
        return None

    def _may_hide(self, service: Service, path: str) -> bool:
        """Whether a replica that can't be asked may have the object: all are drained, one is closed, or the
        one that had it fails its probes, as a busy engine may."""
        key, address = self._places.get(path, ("", None))
        balancer = service.balancer
        unready = (
            key == service.key and address in balancer.addresses and address not in balancer.ready_addresses
        )
        return (unready or balancer.withheld or bool(balancer.suspicions.closed)) and may_return(service)

    async def _ask(
        self, location: Location, path: str, lines: Sequence[bytes]
    ) -> tuple[Location, bool | None]:
        """Whether the replica has the object; None if it gave no answer."""
        service = location.service
        queue = self._queues.setdefault(service, _Queue())
        if queue.questions >= MOST_QUESTIONS:
            return location, None
        queue.questions += 1
        try:
            async with queue.connections:
                return location, await service.holds(location.address, path, lines)
        except Unreadable:
            return location, None
        finally:
            queue.questions -= 1
            if not queue.questions:
                del self._queues[service]

    def _remember(self, path: str, location: Location) -> None:
        self._places[path] = location.service.key, location.address
        self._places.move_to_end(path)
        if len(self._places) > REMEMBERED:
            self._places.popitem(last=False)
