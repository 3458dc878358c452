"""The line in which a model's requests wait until a replica has room for them (rules G5, G7 and G23).

A cold model is the case in which no replica has room. One line has two timers, whatever the number of
requests: the next deadline, and the next look for room. All requests wait equally long, so the order of their
arrival is the order of their deadlines. Time in the queue for accelerators moves all deadlines alike
(`QueueClock`), and they begin anew whenever the line moves. A request that was released but could not connect
goes back to where it stood.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from typing import Final, Protocol

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.errors import GatewayError
from noctaya_gateway.line.clients import ClientId, insert_in_order
from noctaya_gateway.line.pacer import Pacer
from noctaya_gateway.line.queue_clock import QueueClock
from noctaya_gateway.line.room import Room
from noctaya_gateway.line.work import Work
from noctaya_gateway.timers import Timer, Timers

LOOK_SECONDS: Final = 0.01
"""Until the line looks again at a slot that is free, but that no waiting request may take yet."""


class Waiter(Protocol):
    """What the line holds. It gets one of the two calls, unless its ticket is cancelled first."""

    def released(self, address: Address) -> None:
        """Go to the replica at `address`, before this call returns."""

    def failed(self, error: GatewayError) -> None:
        """End the wait without a replica."""


class Ticket:
    """A place in the line. Its times are those of the event loop."""

    __slots__ = (
        "accepted", "arrived", "cold_before", "cold_seconds", "deadline", "held", "number", "queued_before",
        "seconds", "waiter", "work",
    )  # fmt: skip

    def __init__(self, waiter: Waiter, work: Work | None, *, number: int, arrived: float) -> None:
        self.waiter = waiter
        self.work = work
        """None for a waiter that needs a ready replica, but no room."""
        self.number = number
        """Position of arrival; grows with every newcomer."""
        self.arrived = arrived
        self.accepted = arrived
        """When it reached the gateway, which is earlier if its body was left unread."""
        self.held = False
        self.deadline = arrived
        """When the wait ends, if the line never moves and the service is never queued for accelerators."""
        self.queued_before = 0.0
        self.cold_before = 0.0
        """What the line's two stopwatches showed when the wait began."""
        self.seconds = 0.0
        self.cold_seconds = 0.0
        """The wait, and its part without a ready replica, up to the last `WaitingLine.measure`."""


class WaitingLine:
    """The waiting requests of one service; `timeout` is in seconds."""

    def __init__(
        self,
        *,
        timers: Timers,
        balancer: Balancer,
        room: Room,
        pacer: Pacer,
        timeout: float,
        timeout_error: Callable[[float], GatewayError],
        queue: QueueClock | None = None,
    ) -> None:
        self._queue = queue or QueueClock(timers.time)
        self._cold = QueueClock(timers.time)
        self._timers = timers
        self._balancer = balancer
        self._room = room
        self._pacer = pacer
        self._timeout = timeout
        self._timeout_error = timeout_error
        self._tickets: OrderedDict[Ticket, None] = OrderedDict()
        self._without_work: OrderedDict[Ticket, None] = OrderedDict()
        self.length = 0
        self.arrivals = 0
        self.cutoff = math.inf
        """Requests that were accepted at this time or later get no room."""
        self._renewal = (-math.inf, 0.0)
        """The `deadline` and `queued_before` of a request that arrived when the line last moved."""
        self._deadline_timer: Timer | None = None
        self._release_timer: Timer | None = None
        self._pumping = False
        self.crowded: Callable[[], bool] = lambda: False
        """Whether so many requests connect to backends that no further one may: thousands at once would all
        take so long that each gives up."""
        room.on_change = self._room_changed
        balancer.subscribe(ready=self._follow_readiness, cold=self._follow_readiness)

    def change(self, *, pacer: Pacer, timeout: float) -> None:
        """Go on with other settings. Held requests keep their deadlines, and no new one comes earlier."""
        self._pacer = pacer
        self._timeout = timeout
        self._room_changed(False)

    def forget(self, address: Address) -> None:
        """The address left."""
        self._pacer.forget(address)

    def __len__(self) -> int:
        return self.length

    # Coming and going

    def hold(
        self,
        waiter: Waiter,
        work: Work | None = None,
        *,
        again: Ticket | None = None,
        unread_seconds: float = 0.0,
    ) -> Ticket:
        """Put `waiter` at the end of the line, or back where its ticket `again` stood.

        Nothing is called back before this returns.
        """
        now, ticket = self._timers.time(), again
        self._cold.run(not self._balancer.ready)
        if ticket is None:
            self.arrivals += 1
            ticket = Ticket(waiter, work, number=self.arrivals, arrived=now)
            ticket.accepted -= unread_seconds
            ticket.deadline = now + self._timeout
            ticket.queued_before = self._queue.seconds
            ticket.cold_before = self._cold.seconds
        ticket.held = True
        self.length += 1
        insert_in_order(self._tickets, ticket)
        if ticket.work is None:
            insert_in_order(self._without_work, ticket)
        else:
            self._room.clients.start_waiting(ticket.work.client_id, ticket)
        if self._deadline_timer is None or next(iter(self._tickets)) is ticket:
            self.reschedule()
        if self._balancer.ready:
            self._schedule_release(now)
        return ticket

    def remove(self, ticket: Ticket) -> None:
        """Take a ticket out of the line in constant time, without a call. Idempotent."""
        if not ticket.held:
            return
        self.measure(ticket)
        ticket.held = False
        self.length -= 1
        del self._tickets[ticket]
        if ticket.work is None:
            del self._without_work[ticket]
        else:
            self._room.clients.stop_waiting(ticket.work.client_id, ticket, self._timers.time())

    def measure(self, ticket: Ticket) -> None:
        """Bring the seconds of a ticket that is held up to date."""
        if ticket.held:
            ticket.seconds = self._timers.time() - ticket.arrived
            ticket.cold_seconds = min(self._cold.seconds - ticket.cold_before, ticket.seconds)

    def make_way_for(self, client_id: ClientId, error: GatewayError) -> None:
        """Fail the newest request of the client that has the most waiting, unless `client_id` would then."""
        clients = self._room.clients
        own, greediest = clients.open.get(client_id), clients.with_most_waiting()
        if greediest is not None and len(greediest.waiting) > (len(own.waiting) if own else 0) + 1:
            self._fail(next(reversed(greediest.waiting)), error)

    def fail_all(
        self,
        make_error: Callable[[], GatewayError],
        *,
        deadline_after: float = 0.0,
        arrived_before: float = math.inf,
    ) -> None:
        """End the wait of all requests within these bounds, each with an error of its own."""
        for ticket in list(self._tickets):
            if ticket.held and ticket.accepted < arrived_before and self._due(ticket) > deadline_after:
                self._fail(ticket, make_error())

    def _fail(self, ticket: Ticket, error: GatewayError) -> None:
        self.remove(ticket)
        ticket.waiter.failed(error)

    def close(self) -> None:
        """Stop the timers; the line is not used afterwards."""
        for timer in (self._deadline_timer, self._release_timer):
            if timer is not None:
                timer.cancel()
        self._deadline_timer = self._release_timer = None

    # Who is next

    def cut_off(self, when: float) -> None:
        """Set `cutoff`; infinity lets all requests have room again."""
        if when > self.cutoff:
            self._schedule_release(self._timers.time())
        self.cutoff = when

    @property
    def has_request_before_cutoff(self) -> bool:
        """Whether a request waits that may still get room."""
        return self._first_before_cutoff(self._tickets) is not None

    def _first_before_cutoff(self, tickets: Iterable[Ticket]) -> Ticket | None:
        return next((ticket for ticket in tickets if ticket.accepted < self.cutoff), None)

    def pump(self) -> None:
        """Release requests as long as a replica has room for the next."""
        if self._pumping:
            return
        self._pumping = True
        try:
            while self.length and (found := self._next()) is not None:
                ticket, address = found
                self.remove(ticket)
                ticket.waiter.released(address)
        finally:
            self._pumping = False

    def _next(self) -> tuple[Ticket, Address] | None:
        """Find the next request and its replica. If time alone may bring one, look again later."""
        now, pause = self._timers.time(), math.inf
        if self.crowded():
            pause = LOOK_SECONDS
        else:
            for ticket in self._candidates():
                addresses, pacing = self._paced(ticket, now)
                if (address := self._choose(ticket, addresses)) is not None:
                    if self._is_paced(ticket, address):
                        self._pacer.take(address, now)
                    return ticket, address
                pause = min(pause, pacing, LOOK_SECONDS if addresses else math.inf)
                if not addresses:
                    break
        if pause < math.inf:
            self._schedule_release(now + pause)
        return None

    def _candidates(self) -> Iterator[Ticket]:
        """List the first request of each client, in the order of their turns."""
        if self._without_work:
            yield next(iter(self._without_work))
        if self._room.has_free_slot(self._balancer.trusted):
            for client in self._room.clients.in_turn():
                if (first := self._first_before_cutoff(client.waiting)) is None:
                    continue
                yield first
                # Only its own burst can keep a client from room that a later client may take.
                if not client.starting:
                    return

    def _choose(self, ticket: Ticket, addresses: list[Address]) -> Address | None:
        if not addresses:
            return None
        if ticket.work is None:
            return self._balancer.pick(set(self._balancer.trusted).difference(addresses), trusted=True)
        # A conversation waits for its own replica only while that keeps no other request from a free one.
        waited = self._timers.time() - ticket.arrived if self.length == 1 else math.inf
        return self._room.choose(ticket.work, addresses, waited=waited)

    def _paced(self, ticket: Ticket, now: float) -> tuple[list[Address], float]:
        """Return the replicas that the pacer allows now, and the seconds until it allows another."""
        waits = {
            address: self._pacer.wait(address, now) if self._is_paced(ticket, address) else 0.0
            for address in self._balancer.trusted
        }
        allowed = [address for address, seconds in waits.items() if seconds <= 0]
        return allowed, min((seconds for seconds in waits.values() if seconds > 0), default=math.inf)

    def _is_paced(self, ticket: Ticket, address: Address) -> bool:
        """The pacer spares a replica the burst after a cold start. A busy line is not slowed."""
        return self._cold.seconds > ticket.cold_before or self._room.limit_of(address) is None

    def _room_changed(self, has_moved: bool) -> None:
        if self.length:
            if has_moved:
                self._renew()
            self.pump()

    def _schedule_release(self, when: float) -> None:
        if self._release_timer is None:
            self._release_timer = self._timers.call_at(when, self._release_due)

    def _release_due(self) -> None:
        self._release_timer = None
        self.pump()

    # Deadlines

    def _follow_readiness(self) -> None:
        if self._cold.run(not self._balancer.ready) and self._cold.running and self._room.running:
            self._renew()  # its requests have waited for room so far, and get the whole time for a start

    def _renew(self) -> None:
        self._renewal = (self._timers.time() + self._timeout, self._queue.seconds)

    def _due(self, ticket: Ticket) -> float:
        deadline, queued_before = self._renewal
        if deadline > ticket.deadline:
            return self._queue.due(deadline, queued_before)
        return self._queue.due(ticket.deadline, ticket.queued_before)

    def reschedule(self) -> None:
        """Set the timer for the next deadline."""
        if self._deadline_timer is not None:
            self._deadline_timer.cancel()
            self._deadline_timer = None
        if self._tickets:
            self._deadline_timer = self._timers.call_at(self._due(next(iter(self._tickets))), self._expire)

    def _expire(self) -> None:
        self._deadline_timer = None
        if self._room.is_in_use:  # an answer may take longer than a start
            self._renew()
        now = self._timers.time()
        while (ticket := next(iter(self._tickets), None)) is not None and self._due(ticket) <= now:
            self._fail(ticket, self._timeout_error(now - ticket.arrived))
        if self._deadline_timer is None:
            self.reschedule()
