"""The engine's side of an exchange: the request goes to a replica, and its response comes back."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from time import monotonic, time
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from noctaya_gateway.backends.response_head import FilteredHead, MalformedResponseError
from noctaya_gateway.bodies.refusals import INVALID, for_engine
from noctaya_gateway.bodies.renamed_request import replace_body
from noctaya_gateway.client.conversation import BODILESS, UNKNOWN, Header
from noctaya_gateway.client.responses import Reply
from noctaya_gateway.client.wire import chunk, render_request_head
from noctaya_gateway.errors import BackendUnavailable, GatewayError, InputTooLong, UseHttp
from noctaya_gateway.exchange.dialler import Dialler
from noctaya_gateway.exchange.evidence import checksum_of, note_end, note_given_up
from noctaya_gateway.exchange.llama_server import DIFFERING_PATHS, request_to_send
from noctaya_gateway.exchange.own_answers import stand_in
from noctaya_gateway.exchange.priority import with_priority
from noctaya_gateway.exchange.tokens.asked_stream import AskedStream
from noctaya_gateway.exchange.tokens.estimate import (
    SAMPLED_ABOVE,
    is_being_answered,
    sample_of,
    with_estimate,
)
from noctaya_gateway.exchange.tokens.readers import SocketReader, UsageReader, precedes_tokens, usage_reader
from noctaya_gateway.exchange.tokens.reports import document_usage
from noctaya_gateway.exchange.tokens.request import (
    USAGE_PATHS,
    asking_for_usage,
    engine_path,
    engine_to_ask,
    with_member,
)
from noctaya_gateway.exchange.tokens.running_counts import with_running_counts
from noctaya_gateway.fallback.first_content import FirstContent
from noctaya_gateway.fallback.tries import refusal_of
from noctaya_gateway.keys.cors import RESPONSE_HEADERS as CORS_OWNED
from noctaya_gateway.keys.usage import NO_USAGE
from noctaya_gateway.line.shared_context import needs_one_slot
from noctaya_gateway.services.inference import is_responses_socket

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.line.work import Work
    from noctaya_gateway.prompt_cache.cache import Visit
    from noctaya_gateway.services.service import Service

_NO_SUCH_SOCKET = frozenset((400, 403, 404, 405, 501))
"""Statuses with which engines refuse a WebSocket on a path that has none."""

_DONE: Final = b"data: [DONE]\n\n"
_STOPPING_STATUS: Final = 500
_STOPPING_LENGTHS: Final = frozenset(b"%d" % length for length in range(1, 257))
_STOPPING_MESSAGE: Final = "cannot schedule new futures after shutdown"
"""Python's, of the closed pool of threads in which vLLM would tokenize the prompt."""
_TOO_LONG: Final = re.compile(
    r"input (?:\((?P<tokens>\d+) tokens\) )?is (?:too large to process|larger than the max context size)"
    r"\D*(?P<limit>\d*)"
)
"""llama-server's 500 for too long a text to embed or to rank. Older builds give no numbers."""


class Owner(Protocol):
    """The exchange, as its upstream sees it."""

    @property
    def was_held(self) -> bool:
        """Whether the request stood in line."""

    @property
    def may_wait(self) -> bool:
        """Whether it stands in line when no replica is ready."""

    @property
    def beats(self) -> bool:
        """Whether it gets heartbeats."""

    def extra_lines(self) -> list[bytes]:
        """Header lines that the gateway adds to the response."""

    def admit(self) -> None:
        """Find another replica."""

    def unreachable(self, error: Exception, *, final: bool) -> None:
        """No replica could be connected to."""

    def finish(self, trailers: Sequence[Header]) -> None:
        """The response is complete."""

    def reply(self, reply: Reply) -> None:
        """End with this response in place of the engine's."""

    def malformed(self, fault: MalformedResponseError) -> None:
        """The response can't be passed on."""

    def failed(self, error: GatewayError) -> None:
        """End with an error."""


class WithheldResponse(NamedTuple):
    """A small 500 that is kept from the client until its body shows whether a stopping vLLM sent it.

    From SIGTERM on, vLLM refuses new requests with this 500 without running them (rule G7), while its
    `/health` stays 200 until its drain is over. So no probe finds such a replica, and a gateway may learn
    from DNS only seconds later that it leaves.
    """

    reason: bytes
    headers: list[Header]
    body: bytearray

    @property
    def message(self) -> str:
        """The error's message in the complete body, in OpenAI's form or in Anthropic's; else empty."""
        try:
            return str(json.loads(self.body)["error"]["message"])
        except (ValueError, LookupError, TypeError):
            return ""


class WithheldHead(NamedTuple):
    """A fallback's head, which is kept from the client until its body has content. Until then the request can
    still return to its model."""

    status: int
    reason: bytes
    headers: list[Header]
    filtered: FilteredHead | None
    content: FirstContent


def _may_be_refusal(headers: Sequence[Header]) -> bool:
    """Whether a 500 with these headers announces a body that is small enough."""
    return any(
        name.lower() == b"content-length" and value.strip() in _STOPPING_LENGTHS for name, value in headers
    )


class Upstream:
    """The connection and the replica that one request uses, with back-pressure both ways."""

    __slots__ = (
        "_address", "_answer", "_asked", "_dialler", "_length", "_lines", "_owner", "_reader", "_sample",
        "_service", "_starting", "_transaction", "_tunnelled", "_visit", "_withheld", "connection",
    )  # fmt: skip

    def __init__(self, owner: Owner, transaction: Transaction, service: Service) -> None:
        self._owner = owner
        self._transaction = transaction
        self._answer = transaction.answer
        self._service = service
        self._address: Address | None = None
        self.connection: UpstreamConnection | None = None
        self._dialler: Dialler | None = None
        self._visit: Visit | None = None
        self._starting: Work | None = None
        """The request's work, until its first token."""
        self._withheld: WithheldResponse | WithheldHead | None = None
        self._asked: UsageReader | None = None
        self._reader: UsageReader | None = None
        self._length = UNKNOWN
        """Of an answer with usage that needs no reader if it comes in one piece."""
        self._sample, self._lines, self._tunnelled = b"", 0, 0
        """What was relayed, from which tokens are estimated if the engine reports none."""

    @property
    def drained(self) -> bool:
        """Whether its replica is being drained for a turn."""
        return self._address is not None and self._service.balancer.is_drained(self._address)

    @property
    def expiry_reason(self) -> str:
        """Why the answer must end now, because a drain has taken too long; empty if it may go on."""
        turn, standby = self._service.turn, self._service.standby
        if turn.drain is not None and turn.drain.expired and self.drained:
            return turn.message
        return "" if standby is None or self._address is None else standby.expiry_reason(self._address)

    # The request

    def forward(self, address: Address) -> None:
        """Send the request to `address`."""
        transaction, service = self._transaction, self._service
        if transaction.trace is not None:
            transaction.trace.phase("upstream")
        if transaction.attempts == 0:
            transaction.forwarded_at = monotonic()
        if (work := transaction.work) is not None:
            service.room.begin(work, address, transaction.body.parts)
            self._starting = work
            work.last_piece = b""
            if service.balancer.streaks.open:
                work.checksum = checksum_of(transaction)
        self._address = transaction.address = address
        transaction.attempts += 1
        service.balancer.opened(address)
        # A saved conversation does not say with which adapter it was read.
        if service.prompt_cache is not None and not (transaction.request.safe or service.names.has_adapters):
            self._visit = service.prompt_cache.visit(address, transaction.body, work, self._connect)
        if self._visit is None:
            self._connect(address)

    def _connect(self, address: Address) -> None:
        # A body that can't be sent twice does not go out on a connection that may be dead already.
        connection = self._service.pool.checkout(address) if self._transaction.body.whole else None
        if connection is not None:
            self.reached(connection)
        else:
            self._dial().dial(address)

    def _dial(self) -> Dialler:
        if self._dialler is None:
            loop = self._transaction.context.loop
            self._dialler = Dialler(loop, self._service, self, waits=self._owner.may_wait)
        return self._dialler

    def unreachable(self, error: Exception, *, final: bool) -> None:
        """Called by the dialler: no replica could be connected to."""
        self._owner.unreachable(error, final=final)

    def reached(self, connection: UpstreamConnection, parts: list[bytes] | None = None) -> None:
        """Send the head, and `parts` or the body so far, unless the engine may have gone to sleep."""
        if (standby := self._service.standby) is not None and not standby.permits(connection.address):
            connection.close()
            self.leave()
            self._owner.admit()
            return
        self.connection = connection
        transaction, answer, owner = self._transaction, self._answer, self._owner
        request, body = transaction.request, transaction.body
        connection.attach(self, request.method == b"HEAD")
        if answer.blocked:
            connection.pause_reading()
        traceparent = transaction.trace.traceparent if transaction.trace is not None else b""
        identity_coding = answer.promised or (owner.was_held and owner.beats)
        length = (body.received if body.whole else UNKNOWN) if request.chunked else BODILESS
        parts, self._asked = parts or body.parts, None
        engine = body.whole and engine_to_ask(self._service, request.target)
        if engine and (asking := asking_for_usage(parts, transaction.limits_tokens)):
            self._asked = AskedStream(engine, self._service.balancer.chunk_form(connection.address))
            parts = asking
        if transaction.limits_tokens and body.whole:
            parts, self._asked = with_running_counts(
                parts, self._asked, service=self._service, target=request.target, address=connection.address
            )
        lines = request.passing
        if self._service.room.has_priorities and (work := transaction.work) is not None:
            lines, parts = with_priority(transaction, parts, self._service, is_heavy=work.is_heavy)
        shared = self._service.room.contexts.get(connection.address)
        if shared and transaction.work and needs_one_slot(transaction.work.need, shared):
            parts = with_member(parts, b"id_slot", 0)
        if parts is not body.parts:
            length, identity_coding = sum(map(len, parts)), True
        if body.held > SAMPLED_ABOVE:
            self._sample = sample_of(body.parts, body.held)
        if request.target.startswith(DIFFERING_PATHS):
            request = request_to_send(transaction, self._service)
        head = render_request_head(request, length, traceparent, identity_coding, lines=lines)
        if body.whole and len(parts) == 1:
            connection.send_whole(head, parts[0], transaction.context.outbox)
        elif body.whole:
            connection.send(head, *parts, last=True)
        else:
            self._begin_upload(connection, head)

    def _begin_upload(self, connection: UpstreamConnection, head: bytes) -> None:
        body = self._transaction.body
        if self._owner.beats:
            body.members()
        connection.send(head, last=False)
        for part in body.let_go():
            self.send_more(part)
        if not connection.blocked:
            self.upstream_drained()

    def send_more(self, data: bytes) -> None:
        """Send further body bytes."""
        connection = self.connection
        assert connection is not None
        whole = self._transaction.body.whole
        if self._transaction.request.chunked:
            data = chunk(data, last=whole)
        if data or whole:
            connection.send(data, last=whole)

    def send_raw(self, data: bytes) -> None:
        """Send bytes of a WebSocket."""
        if self.connection is not None:
            self._tunnelled += len(data)
            self.connection.send(data, last=False)

    def upstream_blocked(self) -> None:
        """The backend takes no more for now."""
        body = self._transaction.body
        if not body.whole or self._answer.status == 101:
            body.pause(self._transaction.client)

    def upstream_drained(self) -> None:
        """The backend takes bytes again."""
        body = self._transaction.body
        if not body.kept:
            body.release()
        body.resume(self._transaction.client)

    # The response

    def upstream_interim(self, status: int, reason: bytes, headers: list[Header]) -> None:
        """A 1xx."""
        if self._transaction.asked is None:
            self._answer.interim(status, reason, headers)

    def upstream_head(
        self, status: int, reason: bytes, headers: list[Header], filtered: FilteredHead | None = None
    ) -> None:
        """The response begins: from here on nothing can be sent again, unless it is withheld."""
        if status == _STOPPING_STATUS and self._withheld is None and _may_be_refusal(headers):
            self._withheld = WithheldResponse(reason, headers, bytearray())
            return
        transaction, service = self._transaction, self._service
        if transaction.asked is not None and status < 300 and transaction.can_return and not self._withheld:
            self._withheld = WithheldHead(status, reason, headers, filtered, FirstContent(headers))
            return
        if status >= 500:
            self._note(status)
        if status in INVALID and self._send_without_foreign_parts():
            return
        if status >= 400 and self._replace_refusal(status, headers):
            return
        if self.connection is not None and self.connection.blocked:
            transaction.body.let_go()
        else:
            transaction.body.release()
        transaction.answered_at = monotonic()
        if transaction.activation_id:
            service.timeline.first_byte(transaction.activation_id)
        if status < 300 and not transaction.request.safe:
            self._note_success(headers, filtered)
        owned = CORS_OWNED if (transaction.asked or service).cors_enabled else ()
        try:
            self._answer.begin(status, reason, headers, self._owner.extra_lines(), owned, filtered)
        except MalformedResponseError as fault:
            self._owner.malformed(fault)

    def _note_success(self, headers: list[Header], filtered: FilteredHead | None) -> None:
        """Note that the engine answers, and prepare to read the answer's tokens."""
        transaction, service, target = self._transaction, self._service, self._transaction.request.target
        service.balancer.answered_at = time()
        if transaction.work is not None:
            transaction.work.is_answered = True
        if filtered is not None and target in USAGE_PATHS:
            transaction.usage, self._length = NO_USAGE, filtered[1]
        elif (path := engine_path(target)) in USAGE_PATHS or service.inference.ask(b"POST", path):
            transaction.usage = NO_USAGE if path in USAGE_PATHS else None
            self._reader = usage_reader(headers, self._asked)

    def _note(self, status: int) -> None:
        if (work := self._transaction.work) is not None and self._address is not None:
            self._service.balancer.note_status(self._address, status, work.client_id, work.checksum)

    def _send_without_foreign_parts(self) -> bool:
        """Send a refused request again if its history has parts that only a provider reads; True if so."""
        request, body = self._transaction.request, self._transaction.body
        if not body.resendable or (mended := for_engine(request.target, body.parts)) is None:
            return False
        try:
            replace_body(request, body, [mended])
        except GatewayError:  # there is no room for it
            return False
        if self.connection is not None:
            self.connection.close()
            self.connection = None
        address = self.leave()
        assert address is not None
        self.forward(address)
        return True

    def _replace_refusal(self, status: int, headers: Sequence[Header]) -> bool:
        """End with the gateway's own response where the engine's error would mislead; True if so."""
        transaction, request = self._transaction, self._transaction.request
        if status == 404:
            transaction.context.stored.forget(transaction.stored)
        if transaction.can_return:  # also after a 400: the model may have a longer context, or take tools
            self._owner.failed(refusal_of(status, headers))
        elif status in _NO_SUCH_SOCKET and is_responses_socket(request.target, request.upgrade):
            self._owner.failed(UseHttp("The model server has no WebSocket for the Responses API."))
        elif (reply := stand_in(self._service, request, transaction.body, status)) is not None:
            self._owner.reply(reply)
        return transaction.done

    def upstream_data(self, data: bytes) -> None:
        """Body bytes."""
        if (work := self._transaction.work) is not None and data != _DONE:
            work.last_piece = data
        if self._withheld is not None:
            if isinstance(self._withheld, WithheldResponse):
                self._withheld.body.extend(data)
            else:
                self._await_content(self._withheld, data)
            return
        if self._starting is not None and (self._reader is None or not precedes_tokens(data)):
            work, self._starting = self._starting, None
            if self._reader is not None and self._reader.is_stream:
                self._transaction.first_token_seconds = self._transaction.context.loop.time() - work.began_at
            self._service.room.first_token(work)
        if self._reader is not None:
            if not (data := self._reader.feed(data)):
                return
        elif len(data) == self._length:
            self._transaction.usage = document_usage(data) or NO_USAGE
        elif self._length > 0:
            self._reader = UsageReader()
            self._reader.feed(data)
        try:
            self._answer.data(data)
        except MalformedResponseError as fault:
            self._owner.malformed(fault)

    def _await_content(self, head: WithheldHead, data: bytes | None) -> None:
        """Take the next bytes of a fallback's answer, or None at its end. Pass all on once it has content."""
        try:
            if data is None:
                head.content.end()
            elif not head.content.feed(data):
                return
        except GatewayError as error:
            self._service.counts.upstream_error("protocol")
            self._owner.failed(error)
            return
        # A subclass has seen this head and these bytes already.
        Upstream.upstream_head(self, head.status, head.reason, head.headers, head.filtered)
        self._withheld = None
        if not self._transaction.done:
            Upstream.upstream_data(self, bytes(head.content.held))

    def upstream_flush(self) -> None:
        """No more for the moment."""
        self._answer.flush()

    def follow_client(self) -> None:
        """Read the response only while the client takes it."""
        if self.connection is not None and self._answer.blocked:
            self.connection.pause_reading()
        elif self.connection is not None:
            self.connection.resume_reading()

    def upstream_switched(self, reason: bytes, headers: list[Header]) -> None:
        """101, which only a tunnel asks for."""
        if self._transaction.request.upgrade:
            self._transaction.body.release()
            if self._transaction.request.wakes:
                self._transaction.usage, self._reader = NO_USAGE, SocketReader()
            self._answer.switch(reason, headers, self._owner.extra_lines())
        else:
            self._service.counts.upstream_error("protocol")
            unasked = BackendUnavailable("The model server switched protocols without being asked to.")
            self._owner.failed(unasked)

    # Its ends

    def upstream_end(self, trailers: Sequence[Header], by_closing: bool = False) -> None:
        """The response is complete, and the connection has gone back to the pool."""
        self.connection = None
        answer = self._answer
        if isinstance(self._withheld, WithheldHead):
            self._await_content(self._withheld, None)
            if self._transaction.done:
                return
        if self._reader is not None:
            self._send_rest(self._reader)
        if isinstance(self._withheld, WithheldResponse):
            self._end_withheld(self._withheld)
        elif by_closing and answer.torn:
            self._cut("The model server closed the connection within an event.")
        elif not (by_closing and answer.status == 101 and self._ended_by_turn()):
            if self._reader is not None:
                self._take_usage(self._reader, ended=True)
            if self._address is not None and answer.outcome() < 300:
                note_end(self._service.balancer, self._address, self._transaction, self._lines)
            self._owner.finish(trailers)

    def _send_rest(self, reader: UsageReader) -> None:
        if rest := reader.rest():
            self._answer.data(rest)

    def _take_usage(self, reader: UsageReader, *, ended: bool) -> None:
        transaction, self._reader = self._transaction, None
        transaction.usage = reader.usage(ended=ended) or (NO_USAGE if reader.lines else transaction.usage)
        self._lines = reader.lines

    def _end_withheld(self, response: WithheldResponse) -> None:
        """Send the request elsewhere if a stopping engine refused it; pass any other response on.

        Too long an input is the client's mistake. With a 500, SDKs would repeat it and the replica would
        count as failing.
        """
        transaction, service, message = self._transaction, self._service, response.message
        if too_long := _TOO_LONG.match(message):
            self._withheld = None
            limit = int(too_long["limit"] or service.models.about(service.names.main).context)
            self._owner.failed(InputTooLong(int(too_long["tokens"] or 0), limit))
            return
        if message != _STOPPING_MESSAGE:
            self.upstream_head(_STOPPING_STATUS, response.reason, response.headers)
            self._withheld = None
            if not transaction.done:
                self.upstream_data(bytes(response.body))
            if not transaction.done:
                self._owner.finish(())
            return
        self._withheld = None
        if (address := self.leave()) is not None:
            service.balancer.report_stopping(address)
            service.pool.drop(address)  # a stopping engine closes its idle connections
        if transaction.body.resendable:
            service.counts.replay()
            self._owner.admit()
        else:
            self._owner.failed(BackendUnavailable("The model server is stopping. Send the request again."))

    def upstream_lost(self, reason: str, *, arrived: bool) -> None:
        """The connection broke before the response was complete. What arrived may have begun to run, and may
        be what the backend died of: it is never sent again."""
        self.connection = None
        address = self._address
        if self._reader is not None:
            self._send_rest(self._reader)
        if not arrived and address is not None and self._transaction.body.resendable:
            if self.drained:
                self.leave()
                self._owner.admit()
                return
            if self._dial().replay(address):
                self._transaction.attempts += 1
                return
        self._cut(reason)

    def _cut(self, reason: str) -> None:
        if not self._ended_by_turn():
            self._service.counts.upstream_error("cut")
            self._note(BackendUnavailable.status)
            if self._address is not None and self._service.waiting:  # it may have died, so probe it first
                self._service.balancer.report_unreachable(self._address)
            self._owner.failed(self._answer.lost(reason))

    def _ended_by_turn(self) -> bool:
        """Whether the backend was stopped for an expired turn, which has ended the request with its error."""
        self._service.turn.look()
        return self._transaction.done

    def leave(self) -> Address | None:
        """Stop counting as load of the replica; returns its address."""
        address, self._address = self._address, None
        if self._visit is not None:
            self._visit.end(None, 0.0)
            self._visit = None
        if address is not None:
            self._service.balancer.closed(address)
        return address

    def close(self, client_left: bool = False) -> None:
        """Settle the usage, and give up the connection and the replica."""
        transaction = self._transaction
        if self._reader is not None:
            self._take_usage(self._reader, ended=False)
        elif client_left and self.connection is not None and is_being_answered(transaction):
            transaction.usage = NO_USAGE
        if (usage := transaction.usage) is not None and not usage.complete:
            transaction.usage = with_estimate(
                usage, transaction, sample=self._sample, lines=self._lines, tunnelled=self._tunnelled
            )
        if self.connection is not None:
            note_given_up(self._service.balancer, self.connection.address, transaction)
            self.connection.close()
        if self._visit is not None:
            self._visit.end(transaction.usage, transaction.prompt_seconds)
        if self._dialler is not None:
            self._dialler.cancel()
        if self._address is not None:
            if not ((request := transaction.request).wakes or request.safe or transaction.stored):
                self._service.read_models(self._address)  # it may have loaded an adapter
            self._service.balancer.closed(self._address)
            self._address = None
