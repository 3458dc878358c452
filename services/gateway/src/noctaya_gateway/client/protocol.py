"""A client's connection: model traffic below ASGI, inside uvicorn's connection class.

uvicorn (pinned) owns sockets, accept and shutdown, and builds one protocol object per connection; this
subclass of its httptools protocol keeps that contract and replaces what happens between bytes and
application. A request for a backend becomes an exchange directly; one for the gateway's own paths becomes
an `Operation`, that is, uvicorn's ASGI cycle.

The parser's callbacks only take notes; work begins after each read, when everything of that read is known,
so a request that came in one piece costs one call each way. A request that repeats an earlier head skips the
parser (`head_pattern`). Requests on a connection are answered one after the other.

A single read may bring ten thousand small pipelined requests, which would hold the event loop for a second.
So the parser gets little at a time where requests may begin, and after a few of them the event loop has its
turn. While a request is being answered, what comes behind it is kept as raw bytes, up to a limit, so that the
client's leaving is still noticed.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import deque
from collections.abc import Collection
from typing import Any, Final

import httptools
from noctaya_service.process.client_limits import (
    HEADER_OVERHEAD,
    MAX_HEADERS,
    MIB,
    REQUEST_OVERHEAD,
    Awaited,
    ClientLimits,
)
from noctaya_service.process.head_timeout import HeadTimeout
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle
from uvicorn.protocols.utils import get_local_addr, get_remote_addr, is_ssl

from noctaya_gateway.client.conversation import Conversation, Dispatcher
from noctaya_gateway.client.departure import PausableReading
from noctaya_gateway.client.head_pattern import FIRST_PATTERN, NEXT_PATTERN, UnfitHead
from noctaya_gateway.client.operation import Operation, is_operation
from noctaya_gateway.client.request import Header, Request, RequestPattern
from noctaya_gateway.client.wire import request_bytes
from noctaya_gateway.client.writer import ResponseWriter
from noctaya_gateway.errors import BadRequest, GatewayError, HeadTooLarge

log = logging.getLogger(__name__)

HEAD_LIMIT = 256 * 1024
"""Bytes of a request head that is still not complete after which it is refused with 431."""
LINGER = 2.0
"""Seconds for which input is still read and dropped after a response that came before the request's end.
Closing earlier would reset the connection, and the client would never see the response."""
BACKLOG_LIMIT: Final = 64 * 1024
"""Bytes of further pipelined requests that are kept before the client is read no more."""
PORTION: Final = 1024
"""Bytes that the parser gets at once where requests may begin, unless a head ends before."""
LINES: Final = 40
"""Lines that it gets at once, of any length: one ordinary request, or 20 of the shortest."""
REQUESTS: Final = 2
"""So many that begin in one read give others their turn. One is an ordinary request, whatever its size."""

_VERSIONS: Final = frozenset(("1.1", "1.0"))
_CLOSE: Final = ((b"connection", b"close"),)
_HEAD_END: Final = b"\r\n\r\n"


class ModelProtocol(HeadTimeout, HttpToolsProtocol):
    """One client connection; see the module."""

    # Attributes get slower in CPython when an object has more than 30 outside slots; uvicorn sets 24.
    __slots__ = (
        "_active", "_advancing", "_backlog", "_begun", "_between", "_blocked", "_body_left", "_counted",
        "_dispatcher", "_dropping", "_ending", "_head_bytes", "_in_parser", "_incoming", "_parts", "_pattern",
        "_peer", "_queue", "_reading", "_unparsed", "_unread", "_until_pattern", "_whole", "_writer",
        "headers", "url",
    )  # fmt: skip

    limits = ClientLimits(waiting=10_000, input_bytes=16 * MIB, unread_bytes=32 * MIB)
    dispatcher: Dispatcher
    idle_age: int
    """Head age given to an idle connection, below 0: it grows by one a second with the default head timeout,
    and at 10 the connection is closed."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._dropping = False
        """Nothing more is read."""
        self._backlog = b""
        self._begun = 0
        """Requests whose heads were complete in this read."""
        self._body_left = 0
        """Announced bytes of the present body that did not come yet."""
        self._reading: PausableReading | None = None
        self.headers: list[Header] = []
        self.url = b""
        self._parts: list[bytes] = []
        self._whole = False
        self._between = True
        """The parser holds no part of a request."""
        self._pattern: RequestPattern | None = None
        self._until_pattern = FIRST_PATTERN
        self._queue: deque[tuple[Conversation, list[bytes], bool]] = deque()
        self._active: Conversation | None = None
        self._incoming: Conversation | None = None
        self._blocked = False
        self._counted = 0
        """Bytes of input last reported to the limits."""
        self._in_parser = 0
        """Bytes of an unfinished head or of unfinished trailers, at most."""
        self._unread = False
        """The client has not read an answer of the gateway's own; its next request waits for that."""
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

    def _let_go(self) -> None:
        """End what goes on for a client that is gone."""
        self.limits.closed(self)
        self._dropping = True
        self._queue.clear()
        active, self._active = self._active, None
        if active is not None:
            active.client_gone()
        self._incoming, self._parts, self.headers = None, [], []
        self._backlog = self.url = b""
        # The parser points back here; without this every closed connection would wait for the collector.
        self.parser = None  # type: ignore[assignment]

    def pause_writing(self) -> None:
        """The transport holds as much as it may."""
        self._blocked = True
        if self._active is not None:
            self._active.client_blocked()

    def resume_writing(self) -> None:
        """The transport has room again."""
        self._blocked = False
        if self._active is not None:
            self._active.client_drained()
        elif self._unread:
            self._unread = False
            self.limits.all_read(self)
            self._set_high_water(None)
            self._advance()

    def shutdown(self) -> None:
        """Called by the server when it drains: end now if idle, else after the response under way."""
        self._ending = True
        if self._active is None:
            self.transport.close()

    # From bytes to conversations

    def on_message_begin(self) -> None:
        """Parser callback."""
        self._between = False

    def on_url(self, url: bytes) -> None:
        """Parser callback."""
        self.url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        """Parser callback."""
        self.headers.append((name, value))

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
            request.refuse("Only HTTP/1.1 and HTTP/1.0 are supported.")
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
        if is_operation(request, dispatcher.hides_metrics) and len(headers) <= MAX_HEADERS:
            self._incoming = Operation(self, request)
        else:
            self._learn(request, target, dispatcher.notable)
            self._incoming = dispatcher.open(self._writer, request)

    def on_body(self, body: bytes) -> None:
        """Parser callback."""
        self._parts.append(body)
        self._body_left -= len(body)

    def on_message_complete(self) -> None:
        """Parser callback."""
        self._whole = self._between = True
        if self.headers:  # trailers, which belong to this connection only
            self.headers = []

    def _learn(self, request: Request, target: bytes, notable: Collection[bytes]) -> None:
        """Now and then, keep the head that was just parsed as the pattern for later ones."""
        self._until_pattern -= 1
        if self._until_pattern <= 0 and not (request.safe or self.parser.should_upgrade()):
            self._until_pattern = NEXT_PATTERN
            with contextlib.suppress(UnfitHead):
                self._pattern = RequestPattern(request, target, notable)

    @property
    def _answering(self) -> bool:
        """Whether a request is being answered that has come completely."""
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
        if not self._between:  # the read ended within a request
            if self._parts:
                self._in_parser = max(0, parsed - sum(map(len, self._parts)))
            else:
                self._in_parser += parsed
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

    def _parse(self, data: bytes) -> int:
        """Parse as much as may be in one turn; returns how many bytes. Raises the parser's errors."""
        size = len(data)
        # Most JSON bodies are one line, and looking for a line end is far cheaper than counting them.
        if size <= self._body_left or data.find(b"\n", PORTION) < 0 or data.count(b"\n") <= LINES:
            self.parser.feed_data(data)
            return size
        self._begun = parsed = 0
        view = memoryview(data)
        while parsed < size and (self._begun < REQUESTS or self._body_left > 0):
            if self._body_left > 0:
                end = parsed + self._body_left
            else:
                blank = data.find(_HEAD_END, parsed, parsed + PORTION)
                end = parsed + PORTION if blank < 0 else blank + len(_HEAD_END)
            portion = view[parsed:end]
            try:
                self.parser.feed_data(portion)
            except httptools.HttpParserUpgrade as upgrade:
                raise httptools.HttpParserUpgrade(parsed + upgrade.args[0]) from None
            parsed += len(portion)
            if len(self.headers) > MAX_HEADERS:
                break
        return parsed

    def _go_on_later(self, data: bytes) -> None:
        """Parse the rest of a read when others had their turn."""
        if data and not self._dropping:
            self._keep_back(data)
            self.loop.call_soon(self._take_backlog)

    def _keep_back(self, data: bytes) -> None:
        self._backlog += data
        if len(self._backlog) > BACKLOG_LIMIT:
            self.pause_reading()
        self._count_input()

    def _take_backlog(self) -> None:
        """Go on with what was kept back, unless it has to wait."""
        if self._backlog and not self._dropping and not self._answering:
            backlog, self._backlog = self._backlog, b""
            self.resume_reading()
            self._feed(backlog)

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
            request.refuse("CONNECT is not supported, nor an Upgrade behind unanswered requests.")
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

    def pause_reading(self) -> None:
        """Read no more for now, but notice when the client leaves."""
        if self._reading is None:
            self._reading = PausableReading(self.loop, self.transport)
        self._reading.pause()

    def resume_reading(self) -> None:
        """Undo `pause_reading`."""
        if self._reading is not None:
            self._reading.resume()

    def yield_turn(self) -> None:
        """Hold the active conversation back until the event loop's next turn."""
        if self._active is not None:
            self._active.client_blocked()
            self.loop.call_soon(self._take_turn, self._active)

    def _take_turn(self, conversation: Conversation) -> None:
        if self._active is conversation and not self._blocked and not self.transport.is_closing():
            conversation.client_drained()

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

    # Its share of the limits for all connections; a request that arrives in one piece is never counted

    @property
    def awaited(self) -> Awaited | None:
        """What the gateway waits for from the client; None while it works for it or sends an answer."""
        active = self._active
        if active is None:
            return None if self.transport.get_write_buffer_size() else "head"
        return "body" if active is self._incoming else None

    def evict(self) -> None:
        """Cut the connection and free its buffers now."""
        self._let_go()
        self.transport.abort()

    def own_answer_begins(self) -> None:
        """The gateway itself answers the active request, which therefore may have no key."""
        self._set_high_water(0)

    def own_answer_written(self) -> None:
        """Count what the client has not read of it."""
        if self._active is not None and not self._active.request.safe:
            # A pattern costs time and memory, and pays only for requests that reach a backend.
            self._pattern, self._until_pattern = None, NEXT_PATTERN
        self._unread = self.limits.hold_unread(self)
        if not self._unread:
            self._set_high_water(None)

    def _set_high_water(self, high: int | None) -> None:
        if not self.transport.is_closing():
            self.transport.set_write_buffer_limits(high)

    def _count_input(self) -> None:
        size = len(self._backlog)
        if not self._between:
            size += self._in_parser + HEADER_OVERHEAD * len(self.headers)
        for conversation, parts, _ in self._queue:
            size += REQUEST_OVERHEAD + conversation.request.size(parts)
        if self._incoming is not None:
            size += self._incoming.request.size(self._parts)
        if isinstance(self._active, Operation):
            size += self._active.request.size([])
        self._counted = size
        self.limits.hold_input(self, size)
