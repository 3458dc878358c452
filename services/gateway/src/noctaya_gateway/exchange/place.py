"""A request's slot at one service, and its place in that service's line."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from noctaya_gateway.errors import GatewayError, ServiceRemoved
from noctaya_gateway.services.slots import replica_for, take_slot

if TYPE_CHECKING:
    from noctaya_gateway.activation.timeline import Origin
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.line.admission import Slot
    from noctaya_gateway.line.waiting import Ticket
    from noctaya_gateway.line.work import Work
    from noctaya_gateway.services.service import Service

_SHORTEST_WAIT: Final = 0.01
"""Seconds. Any request that is released spends a moment in a line whose model is ready."""


class Holder(Protocol):
    """The request that has the place."""

    def resume(self) -> None:
        """Go on, since the place has got a replica or a refusal."""


class Place:
    """Keeps what the line says until the holder looks. A request may have a place at two services."""

    __slots__ = ("_holder", "_ticket", "address", "refusal", "service", "slot")

    def __init__(self, service: Service, holder: Holder, slot: Slot | None = None) -> None:
        self.service = service
        self._holder: Holder | None = holder
        self.slot = slot
        self._ticket: Ticket | None = None
        self.address: Address | None = None
        """The replica that the request may go to now."""
        self.refusal: GatewayError | None = None
        """Why the service can't take the request."""

    @property
    def is_in_line(self) -> bool:
        """Whether the request stands in the line now."""
        return self._ticket is not None and self._ticket.held

    def waits(self) -> tuple[float, float]:
        """Return the seconds that the request has waited for a start, and for room; -1 for no such wait."""
        if (ticket := self._ticket) is None:
            return -1.0, -1.0
        self.service.line.measure(ticket)
        for_room = ticket.seconds - ticket.cold_seconds
        return ticket.cold_seconds or -1.0, for_room if for_room >= _SHORTEST_WAIT else -1.0

    def claim(self, work: Work | None, origin: Origin | None = None) -> None:
        """Take a slot, and a replica if one has room. Ask for a start if none is ready. Raises a refusal."""
        service = self.service
        if self.slot is None:
            self.slot = take_slot(service, work)
        self.address = replica_for(service, work, service.balancer.trusted)
        if self.address is None and service.removed:
            raise ServiceRemoved(service.name)
        joins_backlog = self.address is None and self._ticket is None and service.waiting
        if joins_backlog and (notice := service.held_requests.long_sleep()) is not None:
            raise service.prewarming.refusal(notice)
        if not service.balancer.trusted:
            service.begin_activation(origin)

    def stand_in_line(self, work: Work | None, *, unread_seconds: float = 0.0) -> None:
        """Go to the end of the line, or back to the place that the request has had."""
        self._ticket = self.service.line.hold(self, work, again=self._ticket, unread_seconds=unread_seconds)
        if self.service.balancer.all_drained:
            self.service.demand.update()

    def take_address(self) -> Address | None:
        """Return the replica that the request has got, once. Raises the refusal that it has got, once."""
        try:
            if self.refusal is not None:
                raise self.refusal
            return self.address
        finally:
            self.address = self.refusal = None

    def step_aside(self, *, keeps_slot: bool = False) -> None:
        """Leave the line and free the slot. The request may come back to its place."""
        if self._ticket is not None:
            self.service.line.remove(self._ticket)
        if self.slot is not None and not keeps_slot:
            slot, self.slot = self.slot, None
            slot.release()

    def leave(self) -> None:
        """Give up the place for good."""
        self.step_aside()
        self._holder = self._ticket = self.refusal = None  # they point back here

    def released(self, address: Address) -> None:
        """See Waiter."""
        self.address = address
        if self._holder is not None:
            self._holder.resume()

    def failed(self, error: GatewayError) -> None:
        """See Waiter."""
        self.refusal = error
        if self._holder is not None:
            self._holder.resume()
