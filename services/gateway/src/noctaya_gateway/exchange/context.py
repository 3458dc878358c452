"""What a gateway process has once, for the requests of all its services."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Protocol

from noctaya_gateway.bodies.budget import BufferBudget, SharesBySize
from noctaya_gateway.client.outbox import Outbox
from noctaya_gateway.exchange.stalls import StallWatch, Watched
from noctaya_gateway.exchange.stored import StoredObjects
from noctaya_gateway.exchange.uploads import Uploads
from noctaya_gateway.services.counts import Counts

if TYPE_CHECKING:
    from noctaya_gateway.reports.access_log import AccessLog
    from noctaya_gateway.reports.tracing import Tracing
    from noctaya_gateway.services.service import Service

SILENCE = 15.0
"""Seconds between heartbeats while a ready backend is silent. The first comes after one or two times that, so
that it can send its own status and headers; proxies cut connections that are silent for 60."""


class OpenRequest(Protocol):
    """A request that goes on."""

    def part(self) -> None:
        """The process stops: end now, if an error can still reach the client."""


class OpenExchange(OpenRequest, Watched, Protocol):
    """One whose service is known."""

    @property
    def was_held(self) -> bool:
        """It stood in line, and sends its heartbeats since."""

    def long_silent(self) -> None:
        """Its client has heard nothing for a while."""

    def end_for_turn(self, service: Service) -> None:
        """End now if this request runs on a drained replica of `service`."""

    def end_for_removal(self, service: Service) -> None:
        """End now if this request is for `service` and has not gone to a replica."""


class ProxyContext:
    """The limits, reports and open requests that all services share.

    Args:
        budget: request bytes that may be held in total.
        max_body: largest request body in bytes.
        body_timeout: seconds for the first MiB of a body and for each further one.
        access: the access log; None for none.
        tracing: None when no collector is configured.
        hides_metrics: whether clients may read no metrics, not even those of an engine.
    """

    def __init__(
        self,
        *,
        budget: BufferBudget,
        max_body: int,
        body_timeout: float,
        access: AccessLog | None = None,
        tracing: Tracing | None = None,
        hides_metrics: bool = False,
    ) -> None:
        self.budget = budget
        self.max_body = max_body
        self.body_timeout = body_timeout
        self.access = access
        self.tracing = tracing
        self.hides_metrics = hides_metrics
        self.draining = False
        """True from SIGTERM on; readiness of this process, not of a backend."""
        self.exchanges: set[OpenExchange] = set()
        self.routers: set[OpenRequest] = set()
        """Requests that wait for something before their service is known."""
        self.unrouted = Counts()
        """Of the requests that ended without a service."""
        self.unrouted_budgets = SharesBySize(budget)
        self.uploads = Uploads(budget)
        self.stored = StoredObjects()
        self.loop = asyncio.get_running_loop()
        self.outbox = Outbox(self.loop, self.exchanges)
        self._older: set[OpenExchange] = set()
        self.stalls = StallWatch(self.exchanges)
        self.in_use = asyncio.Event()
        """Set from a request's arrival until a look finds none. Only so long does anything tick for them."""
        self.rests = True
        """The opposite, which is quicker to read. Whoever adds an exchange then calls `wake`."""
        self._began = self._counted_until = self.loop.time()
        self._silence_timer: asyncio.TimerHandle | None = None

    def wake(self) -> None:
        """Begin to look at the open requests regularly."""
        self.rests = False
        self.in_use.set()
        self._counted_until = self.loop.time()
        self.loop.call_later(1.0, self._look_for_stalls)
        until_beat = SILENCE - (self._counted_until - self._began) % SILENCE
        self._silence_timer = self.loop.call_later(until_beat, self._look_again)

    def cover_silence(self) -> None:
        """Send heartbeats to the clients that have waited for a ready backend since the last look.

        A look at all of them now and then costs less than a timer for each.
        """
        waiting = {exchange for exchange in self.exchanges if not exchange.was_held}
        for exchange in waiting & self._older:
            exchange.long_silent()
        self._older = waiting

    def part(self) -> None:
        """Send `draining` to each request whose protocol still allows an error; the others go on until they
        are cut."""
        for request in (*self.routers, *self.exchanges):
            request.part()

    def end_for_turn(self, service: Service) -> None:
        """Send `turn_timeout` to each request that runs on a drained replica of `service`."""
        for exchange in list(self.exchanges):
            exchange.end_for_turn(service)

    def end_for_removal(self, service: Service) -> None:
        """Send `model_not_found` to each request for `service` that has not gone to a replica."""
        for exchange in list(self.exchanges):
            exchange.end_for_removal(service)

    def _look_for_stalls(self) -> None:
        if self.exchanges or self.stalls.follows_any:
            self.loop.call_later(1.0, self._look_for_stalls)
        else:
            self._rest()
        seconds = max(round(self.loop.time() - self._counted_until), 1)
        self._counted_until += seconds
        self.stalls.look(seconds)

    def _rest(self) -> None:
        self.rests = True
        self.in_use.clear()
        self._older.clear()
        if self._silence_timer is not None:
            self._silence_timer.cancel()

    def _look_again(self) -> None:
        self.cover_silence()
        self._silence_timer = self.loop.call_later(SILENCE, self._look_again)
