"""A client's connection: model traffic below ASGI, inside uvicorn's connection class.

uvicorn (pinned) owns sockets, accept and shutdown, and builds one protocol object per connection; this
subclass of its httptools protocol keeps that contract and replaces what happens between bytes and
application. A request for a backend becomes an exchange directly; one for the gateway's own paths becomes
an `Operation`, that is, uvicorn's ASGI cycle.

The parser's callbacks only take notes; work begins after each read, when everything of that read is known,
so a request that came in one piece costs one call each way. A request that repeats an earlier head skips the
parser (`head_pattern`). Requests on a connection are answered one after the other.
"""

from __future__ import annotations

import asyncio
import logging
import math
from typing import Any

import httptools
from noctaya_api._shared.process.client_limits import MAX_HEADERS
from noctaya_api.process.head_timeout import HeadTimeout
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle
from uvicorn.protocols.utils import get_local_addr, get_remote_addr, is_ssl

from noctaya_gateway.client.accounting import Accounting
from noctaya_gateway.client.conversation import Conversation, Dispatcher
from noctaya_gateway.client.operation import Operation, is_operation
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.wire import request_bytes
from noctaya_gateway.client.writer import ResponseWriter
from noctaya_gateway.errors import BadRequest, GatewayError, HeadTooLarge

log = logging.getLogger(__name__)

HEAD_LIMIT = 256 * 1024
"""Bytes of a request head that is still not complete after which it is refused with 431."""

IDLE_TIMEOUT = 75.0
"""Seconds until an idle connection is closed unless the settings say otherwise."""

LINGER = 2.0
"""Seconds for which input is still read and dropped after a response that came before the request's end.
Closing earlier would reset the connection, and the client would never see the response."""


_VERSIONS = frozenset(("1.1", "1.0"))
_CLOSE = ((b"connection", b"close"),)


class ModelProtocol(Accounting, HeadTimeout, HttpToolsProtocol):
    """One client connection; see the module."""

    # Attributes get slower in CPython when an object has more than 30 outside slots; uvicorn sets 24.
    __slots__ = ("_advancing", "_dispatcher", "_ending", "_head_bytes", "_peer", "_unparsed", "_writer")

    dispatcher: Dispatcher
    idle_age: int
    """Head age given to an idle connection, below 0: it grows by one a second with the default head timeout,
    and at 10 the connection is closed."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._advancing = False
        self._ending = False
        self._head_bytes = 0
        self._peer = b""
        self._dispatcher = self.dispatcher  # a slot is quicker to read than an attribute of the class
        self._unparsed = 0
        """Body bytes still to come of a request whose head the parser did not see."""
        self._writer: ResponseWriter = None  # type: ignore[assignment]  # set by connection_made

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The transport is there."""
        self.head_age = 0
        self.transport = transport  # type: ignore[assignment]
        self._writer = ResponseWriter(self, self._dispatcher.outbox)
        self.connections.add(self)
        self.server = get_local_addr(self.transport)
        self.client = get_remote_addr(self.transport)
        self.scheme = "https" if is_ssl(self.transport) else "http"
        if self.client is not None:
            self._peer = self.client[0].encode("ascii")
        self.limits.opened(self)

    def data_received(self, data: bytes) -> None:
        """Parse the bytes, or keep them until the request before them is answered."""
        if self._dropping:
            return
        if self._backlog or self._unread or (self._active is not None and self._answering):
            self._keep_back(data)
        elif self._unparsed:
            self._count_body(data)
        elif (
            self._between
            and (pattern := self._pattern) is not None
            and pattern.notable is self._dispatcher.notable
            and (found := pattern.match(data)) is not None
        ):
            request, body = found
            self._unparsed = request.content_length - len(body)
            self._whole = whole = not self._unparsed
            conversation = self._dispatcher.open(self._writer, request)
            self._incoming = None if whole else conversation
            self._begin(conversation)
            conversation.body_arrived(body, whole)
        else:
            self._feed(data)

    def connection_lost(self, exc: Exception | None) -> None:
        """The connection is gone."""
        self.connections.discard(self)
        if self._reading is not None:
            self._reading.end()
        self._let_go()
        del self._writer  # it points back here

    def shutdown(self) -> None:
        """Called by the server when it drains: end now if idle, else after the response under way."""
        self._ending = True
        if self._active is None:
            self.transport.close()

    # From bytes to conversations

    def on_headers_complete(self) -> None:
        """Parser callback."""
        parser = self.parser
        headers, self.headers = self.headers, []
        target, self.url = self.url, b""
        version = parser.get_http_version()
        dispatcher = self._dispatcher
        request = Request(
            parser.get_method(), target, headers, dispatcher.notable, version == "1.1", self._peer
        )
        if version not in _VERSIONS:
            request.refuse("Only HTTP/1.1 and HTTP/1.0 are spoken here.")
        elif len(headers) > MAX_HEADERS:
            request.fault = HeadTooLarge(MAX_HEADERS, "headers")
        request.keep_alive = parser.should_keep_alive()
        if self._incoming is not None:
            self._queue.append((self._incoming, self._parts, True))
        self._begun += 1
        self._in_parser = 0
        self._body_left = request.content_length
        self._parts = []
        self._whole = False
        if is_operation(request.target) and len(headers) <= MAX_HEADERS:
            self._incoming = Operation(self, request)
        else:
            self._learn(request, target, dispatcher.notable)
            self._incoming = dispatcher.open(self._writer, request)

    @property
    def _answering(self) -> bool:
        return self._unread or (self._active is not None and self._incoming is not self._active)

    def _feed(self, data: bytes) -> None:
        self._dispatch(data)
        if self._counted or self._incoming is not None or not self._between or self.cycle is not None:
            self._count_input()

    def _dispatch(self, data: bytes) -> None:
        try:
            parsed = self._parse(data)
        except httptools.HttpParserUpgrade as upgrade:
            self._upgrade(data[upgrade.args[0] :])
            return
        except httptools.HttpParserCallbackError:
            log.exception("a parser callback failed")
            self.transport.abort()
            return
        except httptools.HttpParserError as error:
            self._malformed(BadRequest(f"The request is not valid HTTP: {error}.", headers=_CLOSE))
            return
        if not self._between:
            self._count_unfinished(parsed)
            if len(self.headers) > MAX_HEADERS:
                self._malformed(HeadTooLarge(MAX_HEADERS, "headers"))
                return
        if self._incoming is None and self._active is None:
            if self.head_age is None or self.head_age < 0:
                self.head_age = 0
            self._count_head(parsed)
            return
        if not self._whole and not self._parts and not self._count_head(parsed):
            return
        self._advance()
        if parsed < len(data):
            self._go_on_later(data[parsed:])

    def _count_head(self, size: int) -> bool:
        """Count bytes that brought no body: a head, trailers, chunk extensions. False when they were too
        many."""
        self._head_bytes += size
        if self._head_bytes <= HEAD_LIMIT:
            return True
        self._malformed(HeadTooLarge(HEAD_LIMIT))
        return False

    def _count_body(self, data: bytes) -> None:
        body, rest = data[: self._unparsed], data[self._unparsed :]
        self._unparsed -= len(body)
        self._parts, self._whole = [body], not self._unparsed
        self._advance()
        self._go_on_later(rest)

    def _begin(self, conversation: Conversation) -> None:
        self._active = conversation
        self._writer.turn(conversation.request)
        self.head_age = None
        self._head_bytes = 0
        if self._blocked:
            conversation.client_blocked()
        conversation.begin()

    def _advance(self) -> None:  # noqa: PLR0912
        """Give the active conversation what came for it, or begin the next one, as far as that goes."""
        if self._advancing:
            return
        self._advancing = True
        while not (self._dropping or self._unread):
            queued = len(self._queue)
            if queued:
                conversation, parts, whole = self._queue[0]
            elif self._incoming is not None:
                conversation, parts, whole = self._incoming, self._parts, self._whole
            else:
                break
            begins = self._active is None
            if begins:
                self._begin(conversation)
            elif self._active is not conversation:
                break
            if queued:
                self._queue.popleft()
            else:
                self._parts = []
                if whole:
                    self._incoming = None
            if parts:
                self._head_bytes = 0
            if parts or whole or begins:
                conversation.body_arrived(parts[0] if len(parts) == 1 else b"".join(parts), whole=whole)
            if not (whole and (self._queue or self._incoming is not None)):
                break
        self._advancing = False
        if self._backlog:
            self._take_backlog()

    def _malformed(self, error: GatewayError) -> None:
        incoming = self._incoming
        if incoming is not None and not self._whole:
            if incoming is self._active:
                incoming.failed(error)
                return
            incoming.request.fault = error
            self._whole = True
            self._advance()
            return
        request = Request(b"GET", b"/", [], notable=())
        request.fault = error
        if incoming is not None:
            self._queue.append((incoming, self._parts, True))
        self._incoming, self._parts, self._whole = self._dispatcher.open(self._writer, request), [], True
        self._advance()

    def _upgrade(self, rest: bytes) -> None:
        incoming = self._incoming
        assert incoming is not None
        request = incoming.request
        wanted = b"".join(value for name, value in request.headers if name.lower() == b"upgrade")
        if request.method == b"CONNECT" or self._active is not None or self._queue:
            request.refuse("The connection can't be turned into a tunnel.")
        elif wanted.strip().lower() == b"websocket" and self.ws_protocol_class is not None:
            self._hand_over(request, rest)
            return
        elif request.method != b"CONNECT":
            self._feed_without_upgrade(request, rest)
            return
        self._advance()

    def _hand_over(self, request: Request, rest: bytes) -> None:
        self.connections.discard(self)
        self._let_go()
        tunnel: Any = self.ws_protocol_class(  # type: ignore[misc, call-arg]
            config=self.config, server_state=self.server_state, app_state=self.app_state
        )
        self.transport.set_protocol(tunnel)
        tunnel.connection_made(self.transport)
        tunnel.data_received(request_bytes(request, without=()) + rest)

    def _feed_without_upgrade(self, request: Request, rest: bytes) -> None:
        """Go on as if no upgrade had been asked for; the parser skipped the body, so it starts again."""
        self._incoming, self._parts, self._whole = None, [], False
        self.parser = httptools.HttpRequestParser(self)
        self._feed(request_bytes(request, without=(b"connection", b"upgrade", b"http2-settings")) + rest)

    # What the writer and the operations need

    @property
    def body_began(self) -> bool:
        """True when body bytes of the active request came already."""
        return bool(self._parts)

    @property
    def service(self) -> str:
        """Of several services the one whose request came last, `namespace/name`."""
        return self._writer.service

    def closes_next(self) -> bool:
        """True when the connection can't go on after the active response."""
        return (
            self._ending
            or self._dispatcher.is_draining()
            or (self._incoming is self._active and not self._whole)
        )

    def answered(self, keep: bool) -> None:
        """The active response is complete; with `keep` the connection goes on."""
        active, self._active = self._active, None
        if active is not None and self._incoming is active and not self._whole:
            self._linger()
        elif not keep:
            self._close()
        else:
            self._settle()

    def abort(self) -> None:
        """Cut the connection."""
        self._active = None
        self._dropping = True
        self.transport.abort()

    def run_cycle(self, cycle: RequestResponseCycle) -> None:
        """Start uvicorn's cycle of an operation."""
        self.cycle = cycle
        self.own_answer_begins()
        self._start_asgi_task(cycle, self.app)

    def operation_done(self, operation: Operation) -> None:
        """The operation's response is sent."""
        if self._active is operation:
            self.own_answer_written()
            self._active = self.cycle = None  # type: ignore[assignment]
            if not operation.keep_alive:
                self._dropping = True
            elif self._incoming is operation:
                self._linger()
            else:
                self._settle()

    def _settle(self) -> None:
        self.head_age = self.idle_age
        self.server_state.total_requests += 1
        if self._ending:
            self._close()
        elif not self._advancing and (self._queue or self._incoming is not None or self._backlog):
            self._advance()
        if self._counted:
            self._count_input()

    def _close(self) -> None:
        self._dropping = True
        self.transport.close()

    def _linger(self) -> None:
        self._dropping = True
        self.resume_reading()
        if self.transport.can_write_eof():
            self.transport.write_eof()
        self.loop.call_later(LINGER, self.transport.close)


def model_protocol(dispatcher: Dispatcher, *, idle_timeout: float = IDLE_TIMEOUT) -> type[ModelProtocol]:
    """The protocol class for a server whose requests go to `dispatcher`; an idle connection is closed after
    `idle_timeout` seconds."""
    bound = {"dispatcher": dispatcher, "idle_age": min(-1, 10 - math.ceil(idle_timeout))}
    return type("BoundModelProtocol", (ModelProtocol,), bound)
