"""One HTTP/1.1 connection to a backend, carrying one exchange at a time.

The parser (llhttp, strict) only tells where a response's head and end are and hands out the body bytes;
what came with one read is delivered together after it was parsed, so a small response costs its receiver
one write. A connection is fit for another request only when the response ended exactly where its framing
said, the request was sent whole, and both sides may keep it open. Anything else - a malformed response,
unexpected bytes - ends it. A response that repeats an earlier head skips the parser (`head_pattern`).
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
import struct
from collections.abc import Callable, Sequence
from typing import Any, Protocol

import httptools
from noctaya_service.process.client_limits import MAX_HEADERS

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.response_head import FilteredHead, response_pattern
from noctaya_gateway.client.conversation import Header
from noctaya_gateway.client.head_pattern import FIRST_PATTERN, NEXT_PATTERN, HeadPattern, UnfitHead
from noctaya_gateway.client.outbox import Outbox

_HEAD_LIMIT = 64 * 1024
"""Bytes of a response that are neither whole head nor body, after which the backend is taken to be talking
nonsense."""


_SMALL = 16 * 1024
"""Bytes up to which a copy costs less than a second buffer for the kernel."""


class Receiver(Protocol):
    """Who gets the response. Calls come in the order below; interim and data any number of times."""

    def upstream_interim(self, status: int, reason: bytes, headers: list[Header]) -> None:
        """A 1xx response other than 100 and 101."""

    def upstream_head(
        self, status: int, reason: bytes, headers: list[Header], filtered: FilteredHead | None = None
    ) -> None:
        """The final response's head; one that repeats an earlier head comes `filtered` too."""

    def upstream_data(self, data: bytes) -> None:
        """Body bytes without their transfer coding."""

    def upstream_flush(self) -> None:
        """Nothing more came with this read, so a head must not wait for its body. Later reads may skip it."""

    def upstream_end(self, trailers: Sequence[Header], *, by_closing: bool = False) -> None:
        """The response is complete. The connection is no longer the receiver's. `by_closing`: it had no
        other end than that of the connection."""

    def upstream_lost(self, reason: str, *, arrived: bool) -> None:
        """The connection is gone. `arrived`: the backend may have got some of the request."""

    def upstream_switched(self, reason: bytes, headers: list[Header]) -> None:
        """The backend switched protocols (101); from now on bytes come as `upstream_data`."""

    def upstream_blocked(self) -> None:
        """The backend takes no more bytes for now."""

    def upstream_drained(self) -> None:
        """The backend takes bytes again."""


class UpstreamConnection(asyncio.Protocol):
    """One HTTP/1.1 connection to a backend; made by the pool only.

    Attributes:
        address: where it leads.
        adapters: what llama-server has listed on this connection, if it was asked.
        engine: the program that has named itself on this connection, if it was asked.
        blocked: the backend takes no more bytes for now.
        is_direct: no proxy stands between this gateway and the server.
        had_data: bytes have come since its reader last cleared this.
        served: exchanges it completed; more than 0 means that it is being reused.
        idle_since: loop time at which it became idle.
    """

    __slots__ = (
        "_before", "_body", "_complete", "_extra", "_final_head", "_head_bytes", "_head_only", "_headers",
        "_heard", "_interims", "_keep", "_on_gone", "_on_idle", "_parser", "_pattern", "_reading_paused",
        "_reason", "_receiver", "_request", "_secure", "_sent", "_status", "_switched", "_transport",
        "_unparsed", "_until_pattern", "_written", "adapters", "address", "blocked", "engine",
        "had_data", "idle_since", "is_direct", "served",
    )  # fmt: skip

    def __init__(
        self,
        address: Address,
        *,
        on_idle: Callable[[UpstreamConnection], None],
        on_gone: Callable[[UpstreamConnection], None],
        is_direct: bool = False,
    ) -> None:
        self.address = address
        self.is_direct = is_direct
        self.served = 0
        self.adapters: Sequence[Any] | None = None
        self.engine = ""
        self.idle_since = 0.0
        self._on_idle = on_idle
        self._on_gone = on_gone
        self._transport: asyncio.Transport = None  # type: ignore[assignment]  # until connection_made
        self._parser = httptools.HttpResponseParser(self)
        self._receiver: Receiver | None = None
        self._switched = False
        self._reading_paused = False
        self.blocked = self.had_data = False
        self._written = 0
        self._request = b""
        self._before: int | None = 0
        self._body: list[bytes] = []
        self._interims: list[tuple[int, bytes, list[Header]]] = []
        self._pattern: HeadPattern | None = None
        self._until_pattern = FIRST_PATTERN
        self._unparsed = 0
        """Body bytes still to come of a response whose head the parser did not see."""
        self._headers: list[Header] = []
        self._final_head: list[Header] | None = None
        self._head_bytes = self._status = 0
        self._reason = b""
        self._head_only = self._heard = self._sent = self._complete = self._extra = self._keep = False

    # What the exchange does

    def attach(self, receiver: Receiver, head_only: bool) -> None:
        """Take the connection for one exchange; `head_only` when the request is HEAD."""
        self._receiver = receiver
        self._head_only = head_only
        self._headers = []
        self._final_head = None
        self._head_bytes = self._status = 0
        self._reason = b""
        self._heard = self._sent = self._complete = False
        # Under TLS only the kernel knows how many bytes earlier requests took.
        self._before = confirmed_bytes(self._transport) if self._secure else self._written

    def send(self, *parts: bytes, last: bool) -> None:
        """Send request bytes; `last` when the request ends with them."""
        self._sent = last
        self._written += sum(map(len, parts))
        if len(parts) == 1:
            self._transport.write(parts[0])
        else:
            self._transport.writelines(parts)

    def send_whole(self, head: bytes, body: bytes, outbox: Outbox) -> None:
        """Send a whole request; a small one goes through `outbox`."""
        if len(body) < _SMALL:
            self._request = head + body
            outbox.add(self._write_request)
        else:
            self.send(head, body, last=True)

    def _write_request(self) -> None:
        request, self._request = self._request, b""
        if not self._transport.is_closing():
            self._sent = True
            self._written += len(request)
            self._transport.write(request)

    def pause_reading(self) -> None:
        """Take no more response bytes from the backend for now."""
        if not self._reading_paused:
            self._reading_paused = True
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        """Undo `pause_reading`."""
        if self._reading_paused:
            self._reading_paused = False
            self._transport.resume_reading()

    def is_usable(self) -> bool:
        """False once either side began to close it."""
        return not self._transport.is_closing()

    def close(self) -> None:
        """End the connection at once, unsent bytes and all; the receiver hears nothing more."""
        self._receiver = None
        self._transport.abort()

    def end_if_silent(self, seconds: float) -> None:
        """End the exchange as a broken connection does, if the backend has confirmed nothing for so long."""
        if self._receiver is not None and silent_seconds(self._transport) >= seconds:
            self.end_as_lost(UNREACHABLE)

    def end_as_lost(self, reason: str) -> None:
        """End the exchange as a broken connection does."""
        if (receiver := self._receiver) is not None:
            arrived = self._may_have_arrived()
            self._receiver = None
            self._retire()
            receiver.upstream_lost(reason, arrived=arrived)

    def give_up(self) -> None:
        """No request waits for this connection any more; it may just have come about, or not."""
        if self._transport is not None:
            self._transport.abort()

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The transport is there."""
        self._transport = transport  # type: ignore[assignment]
        self._secure = transport.get_extra_info("sslcontext") is not None

    def data_received(self, data: bytes) -> None:
        """Bytes came."""
        self.had_data = True
        receiver = self._receiver
        if receiver is None:
            self._retire()
        elif self._switched:
            receiver.upstream_data(data)
            receiver.upstream_flush()
        elif self._unparsed:
            self._count_body(receiver, data)
        elif (
            not (self._heard or self._head_only)
            and self._pattern is not None
            and (found := self._pattern.match(data)) is not None
        ):
            headers, lines, self._unparsed, body = found
            self._heard = self._keep = True
            self._final_head = headers
            receiver.upstream_head(200, b"OK", headers, (lines, self._unparsed, False, False))
            if self._receiver is receiver:
                self._count_body(receiver, body)
        else:
            self._parse(receiver, data)

    def eof_received(self) -> None:
        """The other side sends no more; the transport closes then."""
        if self._receiver is None:
            self._retire()

    def connection_lost(self, exc: Exception | None) -> None:
        """The connection is gone."""
        self._on_gone(self)
        del self._parser  # it points back here, and would leave every closed connection to the collector
        receiver, self._receiver = self._receiver, None
        if receiver is None:
            return
        if exc is None and (self._switched or self._ends_by_closing()):
            receiver.upstream_end((), by_closing=True)
            return
        is_unread = self.is_direct and not self._heard and was_left_unread(exc, self.address)
        receiver.upstream_lost(why_lost(exc), arrived=not is_unread and self._may_have_arrived())

    def _may_have_arrived(self) -> bool:
        confirmed = None if self._heard or self._before is None else confirmed_bytes(self._transport)
        return confirmed is None or self._before is None or confirmed > self._before

    def pause_writing(self) -> None:
        """The transport holds as much as it may."""
        self.blocked = True
        if self._receiver is not None:
            self._receiver.upstream_blocked()

    def resume_writing(self) -> None:
        """The transport has room again."""
        self.blocked = False
        if self._receiver is not None:
            self._receiver.upstream_drained()

    # Parser callbacks: they only take notes, so that nothing of an exchange runs inside the parser

    def on_message_begin(self) -> None:
        """Parser callback."""
        if self._complete:
            self._extra = True

    def on_status(self, reason: bytes) -> None:
        """Parser callback."""
        self._reason += reason

    def on_header(self, name: bytes, value: bytes) -> None:
        """Parser callback."""
        self._headers.append((name, value))

    def on_headers_complete(self) -> None:
        """Parser callback."""
        status = self._parser.get_status_code()
        if self._complete or status == 101:
            return
        headers, self._headers = self._headers, []
        if status < 200:
            if status != 100:
                self._interims.append((status, self._reason, headers))
            self._reason = b""
            return
        self._status = status
        self._final_head = headers
        if self._head_only:
            self._complete = True
            self._keep = self._parser.should_keep_alive()
        elif status == 200:
            self._until_pattern -= 1
            if not self._until_pattern:
                self._learn(headers)

    def on_body(self, data: bytes) -> None:
        """Parser callback."""
        if self._complete:
            self._extra = True
        else:
            self._body.append(data)

    def on_message_complete(self) -> None:
        """Parser callback."""
        if self._final_head is not None and not self._complete:
            self._complete = True
            self._keep = self._parser.should_keep_alive() and not _closes_unannounced(self._final_head)

    def _learn(self, headers: list[Header]) -> None:
        """Keep the head that was just parsed as the pattern for later ones."""
        parser = self._parser
        self._until_pattern = NEXT_PATTERN
        if parser.should_keep_alive() and parser.get_http_version() == "1.1" and not parser.should_upgrade():
            with contextlib.suppress(UnfitHead):
                self._pattern = response_pattern(headers)

    # Delivery

    def _count_body(self, receiver: Receiver, data: bytes) -> None:
        left = self._unparsed - len(data)
        if left < 0:
            self._extra = bool(data[left:].strip(b"\r\n"))  # the parser skips empty lines too
            data, left = data[:left], 0
        self._unparsed = left
        if data:
            receiver.upstream_data(data)
        if self._receiver is not receiver:
            return
        if left:
            receiver.upstream_flush()
        else:
            self._end(receiver)

    def _parse(self, receiver: Receiver, data: bytes) -> None:
        awaiting_head = self._final_head is None
        self._heard = True
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            self._switch(data[upgrade.args[0] :])
            return
        except httptools.HttpParserError as error:
            if not self._complete:
                self._fail(f"The model server's response is not valid HTTP: {error}.")
                return
            self._extra = True
        if len(self._headers) > MAX_HEADERS or (awaiting_head and len(self._final_head or ()) > MAX_HEADERS):
            self._headers, self._final_head, self._interims = [], None, []
            self._fail(f"The model server's response has more than {MAX_HEADERS} headers.")
            return
        if awaiting_head and not self._deliver_head(receiver, len(data)):
            return
        body = self._body
        if body:
            self._body = []
            self._head_bytes = 0
            receiver.upstream_data(body[0] if len(body) == 1 else b"".join(body))
        if self._receiver is not receiver:
            return
        if self._complete:
            self._end(receiver)
        elif awaiting_head:
            receiver.upstream_flush()
        elif not body:
            self._count_head(len(data))

    def _deliver_head(self, receiver: Receiver, size: int) -> bool:
        """Hand over what came up to the final head; False when there is none yet."""
        if self._interims:
            interims, self._interims = self._interims, []
            for interim in interims:
                receiver.upstream_interim(*interim)
        head = self._final_head
        if head is None:
            self._count_head(size)
            return False
        receiver.upstream_head(self._status, self._reason, head)
        return self._receiver is receiver

    def _count_head(self, size: int) -> None:
        """Count bytes that brought no body: a head, trailers, chunk extensions."""
        self._head_bytes += size
        if self._head_bytes > _HEAD_LIMIT:
            self._fail("The head of the model server's response is too large.")

    def _switch(self, rest: bytes) -> None:
        receiver = self._receiver
        if receiver is None or self._status or self._complete:
            self._fail("The model server switched protocols in the middle of an answer.")
            return
        self._switched = True
        receiver.upstream_switched(self._reason, self._headers)
        if rest and self._receiver is receiver:
            receiver.upstream_data(rest)
            receiver.upstream_flush()

    def _end(self, receiver: Receiver) -> None:
        self._receiver = None
        self.served += 1
        trailers = self._headers
        # After the 500 of an unhandled exception, uvicorn closes the connection without announcing it.
        if self._keep and self._sent and not self._extra and not self.blocked and self._status != 500:
            if self._head_only:
                self._parser = httptools.HttpResponseParser(self)
            if self._reading_paused:
                self.resume_reading()
            self._on_idle(self)
        else:
            self._retire()
        receiver.upstream_end(trailers)

    def _ends_by_closing(self) -> bool:
        head = self._final_head
        framed = (b"content-length", b"transfer-encoding")
        return head is not None and not any(name.lower() in framed for name, _ in head)

    def _fail(self, reason: str) -> None:
        receiver, self._receiver = self._receiver, None
        self._retire()
        if receiver is not None:
            receiver.upstream_lost(reason, arrived=True)

    def _retire(self) -> None:
        self._on_gone(self)
        self._transport.abort()


def _closes_unannounced(head: list[Header]) -> bool:
    """Tell whether this is a stream of llama-server, which promises to keep the connection but closes it.

    The next request in the line would be sent before the close comes, and be lost with the connection.
    """
    return (b"Server", b"llama.cpp") in head and (b"Transfer-Encoding", b"chunked") in head


# Whether a request can have reached its backend, when the connection broke before any answer.
#
# A server that ends an idle connection may do so at the moment at which the next request leaves. The request
# then meets a socket that is closed and is lost, and may go out again. A server that took it, worked on it
# and died must not take a second one with it. The difference is known to the kernel: it counts the bytes that
# the other side has confirmed, and the end of a connection confirms all that came before it.
#
# The kernel of a killed server goes on confirming bytes while it frees the server's memory. It then resets
# each connection that holds unread bytes, and closes the others in order. So a reset tells that the server
# never had the whole request, provided that no proxy stands between, which may reset for reasons of its own.

_TCP_INFO = struct.Struct("=2xBB52xI60xQ")
"""`tcpi_retransmits`, `tcpi_probes`, `tcpi_last_ack_recv` and `tcpi_bytes_acked` of Linux's `tcp_info`."""
_LOOPBACK = ("127.0.0.1", "::1")

UNREACHABLE = "The model server can no longer be reached."


def why_lost(error: Exception | None) -> str:
    """The message for the client of a connection that ended with `error` before the answer did."""
    if isinstance(error, OSError) and error.errno in (errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH):
        return UNREACHABLE
    return "The model server closed the connection before its answer ended."


def was_left_unread(error: Exception | None, address: Address) -> bool:
    """Tell whether the server on this machine, reached without a proxy, ended before it read the request."""
    return isinstance(error, ConnectionResetError) and address.host in _LOOPBACK


def confirmed_bytes(transport: asyncio.BaseTransport) -> int | None:
    """Bytes that the other side has confirmed since the connection began; None if unknown."""
    info = _tcp_info(transport)
    return None if info is None else info[3] - 1  # the first one stands for the connection itself


def silent_seconds(transport: asyncio.BaseTransport) -> float:
    """The time since the other side confirmed anything, if the kernel is repeating itself in vain; else 0.

    Keepalive does not cover unconfirmed bytes, which the kernel repeats for 15 minutes. `TCP_USER_TIMEOUT`
    would, but it also ends a connection whose server is alive and has not read a large request yet.
    """
    retransmits, probes, milliseconds, _ = _tcp_info(transport) or (0, 0, 0, 0)
    return milliseconds / 1000 if retransmits > 1 or probes > 1 else 0.0


def _tcp_info(transport: asyncio.BaseTransport) -> tuple[int, ...] | None:
    sock = transport.get_extra_info("socket")
    option = getattr(socket, "TCP_INFO", None)
    if sock is None or option is None or sock.family not in (socket.AF_INET, socket.AF_INET6):
        return None
    try:
        return _TCP_INFO.unpack(sock.getsockopt(socket.IPPROTO_TCP, option, _TCP_INFO.size))
    except (OSError, struct.error):
        return None
