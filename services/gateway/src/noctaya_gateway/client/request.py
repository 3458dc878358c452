"""One client request as the data path sees it: the raw head, and what the gateway must know about it.

Names, values, order, duplicates and the raw target are kept as they came, because they go to the backend
unchanged (rule G4). Everything else is found in one pass over the headers, which also
sorts out what goes on to the backend. What the parser lets
through but HTTP or safety does not allow ends up in `fault`, to be answered before anything else happens.
"""

from __future__ import annotations

import copy
import itertools
import os
from collections.abc import Collection

from noctaya_service.process.client_limits import head_size

from noctaya_gateway.client.head_pattern import HeadPattern, UnfitHead
from noctaya_gateway.client.subprotocols import HEADER as SUBPROTOCOLS
from noctaya_gateway.client.subprotocols import without_keys
from noctaya_gateway.errors import BadRequest, GatewayError

Header = tuple[bytes, bytes]

SAFE_METHODS = frozenset((b"GET", b"HEAD", b"OPTIONS"))
"""Methods that never wake a model and never take a slot (rule G3)."""

_HINTS = frozenset((b"traceparent", b"x-noctaya-heartbeats", b"x-noctaya-progress", b"x-noctaya-wake"))
"""Headers that say something to the gateway and are passed on all the same."""

OFF = frozenset((b"off", b"false", b"0", b"no"))
"""Values of our own request headers that mean no."""

NO_WAKE = b"/noctaya/no-wake"
"""Begin of a path that says what the header `x-noctaya-wake: off` does, for clients that can set only a URL;
not passed on."""

_USER_AGENT = frozenset((b"User-Agent", b"user-agent", b"User-agent", b"USER-AGENT"))

_FEW_HEADERS = 64

_REQUEST_ID_LIMIT = 200
"""Longest client request id that is kept, in bytes; a longer one is replaced."""

HOP_BY_HOP = frozenset(
    (
        b"connection",
        b"keep-alive",
        b"proxy-authenticate",
        b"proxy-authorization",
        b"proxy-connection",
        b"te",
        b"trailer",
        b"transfer-encoding",
        b"upgrade",
    )
)
"""Headers that belong to one connection only (RFC 9110 section 7.6.1)."""

NEVER_NAMED = frozenset(
    (b"close", b"keep-alive", b"", b"te", b"upgrade", b"host", b"content-length", b"x-request-id")
)
"""Connection options that name no header to remove, or one that must not be removed on a client's word."""

KEEP_ALIVE = frozenset(((b"Connection", b"keep-alive"), (b"connection", b"keep-alive")))
"""What most clients and servers send; it needs no parsing."""

NOTABLE = HOP_BY_HOP | {
    b"content-length",
    b"expect",
    b"host",
    b"traceparent",
    b"x-forwarded-for",
    b"x-noctaya-heartbeats",
    b"x-noctaya-progress",
    b"x-noctaya-wake",
    b"x-request-id",
}
"""Request headers that are not simply passed on; credential headers join them while authentication is on."""

_REQUEST_IDS = map((os.urandom(8).hex().encode() + b"-%x").__mod__, itertools.count(1))
"""Ids that no other gateway process makes: a random prefix and a counter."""


class Request:
    """A parsed request head.

    Attributes:
        method: upper case, as sent.
        target: raw path and query, never decoded; an absolute-form target is reduced to its path.
        headers: (name, value) in order; the case of names is the client's.
        passing: the header lines that go to the backend, without line ends.
        credentials: the headers that were meant for the gateway, with names in lower case.
        http11: False for an HTTP/1.0 client, which can be sent neither chunks nor interim responses.
        keep_alive: the client wants to use the connection again.
        peer: the client's IP address as text, empty when unknown.
        content_length: bytes announced, or -1.
        host: the Host header's value.
        chunked: the body comes in chunks of unknown total.
        request_id: the client's own, or a new one; `own_id` says which.
        connection: lower-case tokens of Connection, usually empty.
        upgrade: the protocol asked for by an Upgrade that can be honoured, else empty.
        traceparent: the client's own.
        heartbeats, progress: what the client asked for, `progress` None when it did not say.
        quiet: the client wants it to wake nothing and to keep nothing awake.
        wakes: it may start a backend and wait for it, which its service decides.
        small_post: known to be a POST with few and short headers; only a pattern finds that out.
        fault: why the request can't be served at all, or None.
    """

    __slots__ = (
        "chunked",
        "connection",
        "content_length",
        "credentials",
        "expects_continue",
        "fault",
        "headers",
        "heartbeats",
        "host",
        "http11",
        "keep_alive",
        "method",
        "own_id",
        "passing",
        "peer",
        "progress",
        "quiet",
        "request_id",
        "safe",
        "small_post",
        "target",
        "traceparent",
        "trailers",
        "upgrade",
        "wakes",
    )

    def __init__(  # noqa: PLR0912, PLR0917  one pass over the headers; keywords would cost a dict
        self,
        method: bytes,
        target: bytes,
        headers: list[Header],
        notable: Collection[bytes],
        http11: bool = True,
        peer: bytes = b"",
    ) -> None:
        self.method = method
        self.target = target
        self.headers = headers
        self.http11 = http11
        self.keep_alive = http11
        self.safe = method in SAFE_METHODS
        self.content_length = -1
        self.chunked = self.expects_continue = self.trailers = False
        self.heartbeats = self.own_id = True
        self.quiet = self.wakes = self.small_post = False
        self.connection: tuple[bytes, ...] = ()
        self.credentials: tuple[Header, ...] = ()
        self.upgrade = self.request_id = self.traceparent = self.host = b""
        self.progress: bool | None = None
        self.peer = peer
        self.fault: GatewayError | None = None
        passing: list[bytes] = []
        self.passing = passing
        hosts = 0
        forwarded = -1
        for header in headers:
            lower = header[0].lower()
            if lower in notable:
                if lower == b"host":
                    hosts += 1
                    self.host = header[1]
                elif lower == b"content-length":
                    self._note_length(header[1].strip())
                elif lower == b"x-forwarded-for":
                    forwarded = len(passing)
                elif lower == b"authorization":
                    self.credentials += ((lower, header[1]),)
                    continue
                elif header in KEEP_ALIVE or not self._note(lower, header[1]):
                    continue
            passing.append(b": ".join(header))
        if self.connection and not NEVER_NAMED.issuperset(self.connection):
            forwarded = self._drop_named(forwarded)
        if peer and forwarded >= 0:
            passing[forwarded] += b", " + peer
        elif peer:
            passing.append(b"X-Forwarded-For: " + peer)
        if not self.request_id:
            self.request_id = next(_REQUEST_IDS)
            passing.append(b"x-request-id: " + self.request_id)
        if hosts != 1:
            self._mend_host(hosts)
        if target[:4] != b"/v1/":
            self._reduce_target()

    @property
    def path(self) -> bytes:
        """The target without its query."""
        return self.target.partition(b"?")[0]

    @property
    def user_agent(self) -> bytes:
        """The value of the first `User-Agent` header; empty without one."""
        for name, value in self.headers:
            if name in _USER_AGENT:
                return value
        return b""

    @property
    def has_body(self) -> bool:
        """True when body bytes are to come."""
        return self.chunked or self.content_length > 0

    def size(self, body: list[bytes]) -> int:
        """Count the bytes that the head and these parts of the body take in memory."""
        return head_size(self.target, self.headers) + sum(map(len, body))

    def refuse(self, why: str) -> None:
        """The request can't be served; what follows it on the connection is not to be trusted either."""
        self.fault = BadRequest(why, headers=((b"connection", b"close"),))

    def pass_credentials(self) -> None:
        """They are for the backend after all."""
        for header in self.credentials:
            if header[0] == SUBPROTOCOLS:  # what else it named was passed on
                names = (line.partition(b":")[0].lower() for line in self.passing)
                self.passing[:] = itertools.compress(self.passing, [name != SUBPROTOCOLS for name in names])
            self.passing.append(b": ".join(header))
        self.credentials = ()

    def _drop_named(self, forwarded: int) -> int:
        """Leave out the client's headers that its Connection names, before the gateway adds its own.

        `forwarded` is the place of X-Forwarded-For, or -1, and so is what is returned.
        """
        named = {name for name in self.connection if name not in NEVER_NAMED}
        kept = [line.partition(b":")[0].lower() not in named for line in self.passing]
        self.passing[:] = itertools.compress(self.passing, kept)
        return sum(kept[:forwarded]) if forwarded >= 0 and kept[forwarded] else -1

    def _mend_host(self, hosts: int) -> None:
        """HTTP/1.0 does without a Host header, which the backend's HTTP/1.1 does not."""
        if hosts or self.http11:
            self.refuse("The request needs exactly one Host header.")
        else:
            self.passing.append(b"Host: localhost")

    def _note(self, name: bytes, value: bytes) -> bool:
        """Learn from a notable header; True when it is passed on."""
        if name not in NOTABLE:
            self.credentials += ((name, value),)
            if name == SUBPROTOCOLS and (others := without_keys(value)):
                self.passing.append(b"Sec-WebSocket-Protocol: " + others)
            return False
        if name == b"x-request-id":
            return self._note_request_id(value.strip())
        if name == b"expect":
            self.expects_continue = self.http11 and value.strip().lower() == b"100-continue"
            return not self.expects_continue
        if name in _HINTS:
            self._note_hint(name, value)
            return True
        if name == b"connection":
            self.connection += tuple(token.strip().lower() for token in value.split(b","))
        elif name == b"transfer-encoding":
            if value.strip().lower() != b"chunked" or self.chunked or not self.http11:
                self.refuse("Only `Transfer-Encoding: chunked` is supported, once and with HTTP/1.1.")
            self.chunked = True
        elif name == b"te":
            self.trailers = self.trailers or b"trailers" in value.lower()
        return False

    def _note_hint(self, name: bytes, value: bytes) -> None:
        if name == b"traceparent":
            self.traceparent = value
        elif name == b"x-noctaya-progress":
            self.progress = value.strip().lower() not in OFF
        elif name == b"x-noctaya-wake":
            self.quiet = self.quiet or value.strip().lower() in OFF
        else:
            self.heartbeats = value.strip().lower() not in OFF

    def _note_length(self, value: bytes) -> None:
        if not value.isdigit() or self.content_length >= 0:
            self.refuse("The Content-Length must be a single number.")
        else:
            self.content_length = int(value)

    def _note_request_id(self, value: bytes) -> bool:
        if self.request_id or not value or len(value) > _REQUEST_ID_LIMIT or not value.isascii():
            return False
        self.request_id = value
        self.own_id = False
        return True

    def _reduce_target(self) -> None:
        scheme, separator, rest = self.target.partition(b"://")
        if separator and scheme.lower() in (b"http", b"https"):
            end = min((at for at in (rest.find(b"/"), rest.find(b"?")) if at >= 0), default=len(rest))
            path = rest[end:]
            self.target = path if path[:1] == b"/" else b"/" + path
        elif self.target[:1] != b"/" and not (self.target == b"*" and self.method == b"OPTIONS"):
            self.refuse("The request target must be a path.")
        if self.target.startswith(NO_WAKE + b"/"):
            self.target = self.target[len(NO_WAKE) :]
            self.quiet = True


_allocate = object.__new__


class RequestPattern:
    """Makes the requests that repeat the head of `request`, which no exchange has changed yet.

    `target` is the one that the client sent, and `notable` what `request` was made with.

    Raises:
        UnfitHead: it is no plain POST on a connection that stays open, or see HeadPattern.
    """

    __slots__ = ("_first", "_head", "notable")

    def __init__(self, request: Request, target: bytes, notable: Collection[bytes]) -> None:
        plain = request.method == b"POST" and request.http11 and request.keep_alive
        if not plain or request.fault or request.chunked or request.expects_continue:
            raise UnfitHead
        self._head = HeadPattern(b"POST %b HTTP/1.1" % target, request.headers, request.passing)
        self._first = copy.copy(request)
        self._first.small_post = len(request.passing) <= _FEW_HEADERS
        self.notable = notable

    def match(self, data: bytes) -> tuple[Request, bytes] | None:
        """The request that `data` begins and its body so far; None as in HeadPattern."""
        found = self._head.match(data)
        if found is None:
            return None
        first, request = self._first, _allocate(Request)
        request.headers, request.passing, request.content_length, body = found
        if first.own_id:
            request.request_id = next(_REQUEST_IDS)
            request.passing[-1] = b"x-request-id: " + request.request_id
        else:
            request.request_id = request.headers[self._head.places[b"x-request-id"]][1]
        request.traceparent = first.traceparent and request.headers[self._head.places[b"traceparent"]][1]
        request.connection = first.connection
        request.credentials = first.credentials
        request.heartbeats = first.heartbeats
        request.host = first.host
        request.own_id = first.own_id
        request.peer = first.peer
        request.progress = first.progress
        request.quiet = first.quiet
        request.small_post = first.small_post
        request.target = first.target
        request.trailers = first.trailers
        request.method = b"POST"
        request.http11 = request.keep_alive = True
        request.chunked = request.expects_continue = request.safe = request.wakes = False
        request.upgrade = b""
        request.fault = None
        return request, body
