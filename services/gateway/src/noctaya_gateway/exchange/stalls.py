"""Ends the requests that an engine will never answer, and leaves those of a slow one alone (rule G20).

One look a second at all running requests costs their chunks nothing. A look that comes late counts the time
that has passed, but ends no request for it: the engine's output may still wait to be read.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections import defaultdict
from collections.abc import Collection
from typing import TYPE_CHECKING, Final, Protocol

from noctaya_service.process.logs import about

from noctaya_gateway.errors import BackendStalled, GatewayError
from noctaya_gateway.fallback.first_content import error_status, has_content
from noctaya_gateway.services.counts import NO_SILENCE, Silence

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.bodies.body import RequestBody
    from noctaya_gateway.exchange.answer import Answer
    from noctaya_gateway.line.work import Work
    from noctaya_gateway.services.service import Service

log = logging.getLogger(__name__)

FIRST_OUTPUT_FACTOR: Final = 10
"""Times `stallTimeout` for an answer to begin. The engine's queue, a long prompt and all of an answer that is
not streamed look like a stall from outside."""
CHECK_SECONDS: Final = 10
"""A replica whose requests are all silent is asked this often whether it lives, and has as long to answer."""
GONE_SECONDS: Final = 60
"""Silence after which a replica that has left its service, and answers no check, is given up."""
SUSPECT_SECONDS: Final = 240
"""Silence after which a stream counts as a wait in vain. Heartbeats keep its client from giving up."""
LONGEST_PAUSE: Final = 30
"""Seconds between two looks at most. After more the gateway was suspended, and its engines may have been."""

_LOOK_SLACK: Final = 2
"""Requests that came within so many seconds of a stalled one end with it."""
_COMMENTS: Final = re.compile(rb"(?::[^\r\n]*[\r\n]+)+")
"""Engines send them from a timer, also while they generate nothing."""
_OPENING: Final = re.compile(rb'"type": ?"(?:response\.(?:created|queued|in_progress)|message_start)"')
"""Events that an engine may send before it has read the prompt."""
_DELTA: Final = re.compile(rb'[._]delta"')


class TransactionView(Protocol):
    """What the watch reads of a transaction."""

    body: RequestBody
    answer: Answer
    forwarded_at: float
    work: Work | None


class Watched(Protocol):
    """An exchange, as the watch sees it."""

    @property
    def service(self) -> Service:
        """The service that it is for."""

    @property
    def transaction(self) -> TransactionView:
        """Its request and answer."""

    @property
    def connection(self) -> UpstreamConnection | None:
        """The connection on which a replica has it."""

    def failed(self, error: GatewayError) -> None:
        """End with an error."""


class _Request:
    """The progress of one request on one connection."""

    __slots__ = ("begun", "connection", "exchange", "seconds", "sent", "served", "silent", "slow")

    def __init__(self, exchange: Watched, connection: UpstreamConnection) -> None:
        self.exchange = exchange
        self.connection = connection
        self.served = connection.served
        self.seconds = -1
        self.sent = 0
        self.begun = False
        self.silent = -1
        self.slow = 0
        """The looks in a row at which it has waited for its client."""

    def has_progressed(self) -> bool:
        """Whether the engine has sent output since the last look."""
        answer = self.exchange.transaction.answer
        new, self.sent = answer.sent - self.sent, answer.sent
        if not new or answer.awaits_events:  # the latter: heartbeats of the gateway
            return False
        tail = answer.tail
        if new <= len(tail) and _COMMENTS.fullmatch(tail[-new:]):
            return False
        if not self.begun:
            only_opens = _OPENING.search(tail) and not _DELTA.search(tail)
            self.begun = not (only_opens or _COMMENTS.fullmatch(tail))
        return True

    def is_silent_stream(self, seconds: int) -> bool:
        """Tell whether it has begun, and these seconds complete another `SUSPECT_SECONDS` of silence."""
        return self.sent > 0 and self.silent >= SUSPECT_SECONDS and self.silent % SUSPECT_SECONDS < seconds

    @property
    def waits_for_client(self) -> bool:
        """Whether the client reads or sends too slowly for the engine to go on."""
        transaction = self.exchange.transaction
        return transaction.answer.blocked or not (transaction.body.whole or self.connection.blocked)


class _Replica:
    """The running requests of a service at one address."""

    def __init__(self, service: Service, address: Address) -> None:
        self.service = service
        self.address = address
        self.requests: dict[Watched, _Request] = {}
        """The oldest first."""
        self.silent: int | None = None
        """Seconds since its last byte; None before the first."""
        self.unanswered = 0
        """Seconds since its last byte, or since it answered a check."""
        self._check: asyncio.Task[bool] | None = None
        self._hangs = False

    def look(self, seconds: int) -> None:
        """Count so many more seconds for the requests that have had nothing.

        An engine serves in order of arrival, so output for a request is progress for all later ones. Those
        before a request are finite, and so is its wait.
        """
        heard = moved = False
        for exchange, request in tuple(self.requests.items()):
            connection = request.connection
            if exchange.connection is not connection:
                del self.requests[exchange]
                if connection.served > request.served:
                    heard = moved = True
                continue
            passed = seconds if request.seconds >= 0 else 1  # a new request has come at some time since
            request.seconds += passed
            heard |= connection.had_data
            connection.had_data = False
            answer = exchange.transaction.answer
            if answer.status == 101:  # silence is normal on a WebSocket
                request.silent = 0
                continue
            progressed = request.has_progressed()
            if self.service.remote is not None:  # a provider has many engines, and no common order
                moved = False
            request.slow = request.slow + 1 if request.waits_for_client else 0
            if (work := exchange.transaction.work) is not None and request.slow > 1:
                self.service.room.end(work)  # the engine isn't working on it
            moved |= progressed or request.slow > 0
            request.silent = 0 if moved else request.silent + passed
            if work is not None and request.is_silent_stream(passed):
                self.service.balancer.note_wait(self.address, work.began_at)
        if heard:
            self._note_output()
            self.silent = 0
        elif self.silent is not None:
            self.silent += seconds
        self.unanswered += seconds
        self._follow_check(heard=heard)

    def _note_output(self) -> None:
        """Tell the balancer if a running request has had output since the last look (rule G22)."""
        is_noted = False
        for exchange in self.requests:
            work = exchange.transaction.work
            if work is None or not work.is_answered or error_status(work.last_piece):
                continue
            if not is_noted and has_content(work.last_piece):
                self.service.balancer.note_output(self.address, work.client_id, work.checksum)
                is_noted = True
            work.last_piece = b""

    def _follow_check(self, *, heard: bool) -> None:
        service = self.service
        if self._check is not None and self._check.done():
            check, self._check = self._check, None
            self._hangs = not check.cancelled() and check.result()
            heard |= not self._hangs
        # With standby, readiness is the word of the supervisor and not of the engine.
        if heard or (service.standby is None and service.balancer.is_trusted(self.address)):
            self.unanswered, self._hangs = 0, False
            self.stop_check()
        elif self._check is None and self.unanswered >= CHECK_SECONDS and service.watch is not None:
            self._check = asyncio.create_task(service.watch.hangs(self.address, CHECK_SECONDS))

    def stop_check(self) -> None:
        """Call off the check that is under way."""
        if self._check is not None:
            self._check.cancel()
            self._check = None

    def end_hopeless(self, late: int) -> None:
        """End the requests that had waited for too long when this look was due, `late` seconds ago."""
        service = self.service
        if self._hangs and self.unanswered - late >= self._limit:
            reason = f"The model server has answered nothing for {self.unanswered} seconds."
            self._log("backend is given up")
            for exchange, request in tuple(self.requests.items()):
                if exchange.connection is request.connection:
                    request.connection.end_as_lost(reason)
        elif timeout := service.settings.stall_timeout:
            for exchange, request in tuple(self.requests.items()):
                limit = timeout if request.begun else timeout * FIRST_OUTPUT_FACTOR
                if request.silent - late >= limit and exchange.connection is request.connection:
                    self._log("answer has stalled")
                    service.counts.upstream_error("stall")
                    error = BackendStalled(request.silent, begun=request.begun)
                    if service.remote is not None:
                        service.remote.note_failure(error.message)
                    self._end_stalled_line(timeout * FIRST_OUTPUT_FACTOR)
                    exchange.failed(error)

    def _end_stalled_line(self, seconds: float) -> None:
        """End the requests that have waited in line for `seconds` while no replica has sent anything."""
        service, since = self.service, asyncio.get_running_loop().time() - seconds
        if service.room.answered_at < since and all(
            each >= seconds for each in service.silence.replicas.values()
        ):
            service.line.fail_all(
                lambda: BackendStalled(int(seconds), begun=False), arrived_before=since + _LOOK_SLACK
            )

    @property
    def _limit(self) -> float:
        """One that is still meant to serve gets as long as a start: some servers answer nothing else while
        they compute."""
        if (watch := self.service.watch) is not None and watch.is_gone(self.address):
            return GONE_SECONDS
        return max(self.service.settings.activation_timeout, GONE_SECONDS)

    def _log(self, message: str) -> None:
        with about(self.service.log_name):
            log.warning(message, extra={"address": str(self.address)})


class StallWatch:
    """Follows `exchanges`, the open requests of all services."""

    def __init__(self, exchanges: Collection[Watched]) -> None:
        self._exchanges = exchanges
        self._replicas: dict[tuple[Service, Address], _Replica] = {}
        self._followed: set[Watched] = set()

    @property
    def follows_any(self) -> bool:
        """Whether the last look found a request at a replica."""
        return bool(self._replicas)

    def look(self, seconds: int = 1) -> None:
        """Called about once a second, with the `seconds` since the last call."""
        if seconds > LONGEST_PAUSE:
            seconds = 1
        self._follow_new()
        for replica in self._replicas.values():
            replica.look(seconds)
        self._publish()
        for key, replica in tuple(self._replicas.items()):
            if replica.requests:
                replica.end_hopeless(late=seconds - 1)
            else:
                replica.stop_check()
                del self._replicas[key]
        self._followed = {exchange for replica in self._replicas.values() for exchange in replica.requests}

    def _follow_new(self) -> None:
        new = [exchange for exchange in self._exchanges if exchange not in self._followed]
        for exchange in sorted(new, key=lambda exchange: exchange.transaction.forwarded_at):
            if (connection := exchange.connection) is not None:
                key = (exchange.service, connection.address)
                if key not in self._replicas:
                    self._replicas[key] = _Replica(*key)
                self._replicas[key].requests[exchange] = _Request(exchange, connection)

    def _publish(self) -> None:
        by_service: defaultdict[Service, list[_Replica]] = defaultdict(list)
        for replica in self._replicas.values():
            replica.service.silence = NO_SILENCE
            if replica.requests:
                by_service[replica.service].append(replica)
        for service, replicas in by_service.items():
            requests = [request for replica in replicas for request in replica.requests.values()]
            service.silence = Silence(
                stream=max((request.silent for request in requests if request.begun), default=0),
                first_output=max((request.silent for request in requests if not request.begun), default=0),
                replicas={each.address: each.silent for each in replicas if each.silent is not None},
                oldest={each.address: next(iter(each.requests.values())).seconds for each in replicas},
            )
