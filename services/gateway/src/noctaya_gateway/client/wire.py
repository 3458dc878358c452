"""HTTP/1.1 bytes as they go over a wire: heads and chunks; pure functions."""

from __future__ import annotations

import http
from collections.abc import Collection, Iterable, Sequence

from noctaya_gateway.client.conversation import UNKNOWN, Header
from noctaya_gateway.client.request import Request

CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
LAST_CHUNK = b"0\r\n\r\n"

_STATUS_LINES = {
    (status.value, reason): b"HTTP/1.1 %d %b" % (status.value, status.phrase.encode())
    for status in http.HTTPStatus
    for reason in (b"", status.phrase.encode())
}


def render_head(status: int, reason: bytes, lines: Iterable[bytes]) -> bytes:
    """A response head; `lines` are the headers, without line ends."""
    top = _STATUS_LINES.get((status, reason)) or b"HTTP/1.1 %d %b" % (status, reason)
    return b"\r\n".join([top, *lines, b"\r\n"])


def request_bytes(request: Request, *, without: Sequence[bytes]) -> bytes:
    """The head of `request` for another parser, `without` the headers of these lower-case names."""
    lines = [b"%b: %b\r\n" % (name, value) for name, value in request.headers if name.lower() not in without]
    return b"%b %b HTTP/1.1\r\n%b\r\n" % (request.method, request.target, b"".join(lines))


def without(lines: Iterable[bytes], names: Collection[bytes]) -> list[bytes]:
    """Lines but for those of the headers named, in lower case."""
    return [line for line in lines if line.partition(b":")[0].lower() not in names]


def chunk(data: bytes, *, last: bool) -> bytes:
    """Body bytes, possibly none, as a chunk; with `last` the end of the body after it."""
    framed = b"%x\r\n%b\r\n" % (len(data), data) if data else b""
    return framed + LAST_CHUNK if last else framed


def last_chunk(trailers: Sequence[Header]) -> bytes:
    """The end of a chunked body."""
    if not trailers:
        return LAST_CHUNK
    return b"0\r\n" + b"".join(b"%b: %b\r\n" % trailer for trailer in trailers) + b"\r\n"


def lines_of(headers: Iterable[Header]) -> list[bytes]:
    """Headers as lines without their ends."""
    return [b": ".join(header) for header in headers]


def render_request_head(
    request: Request,
    length: int,
    traceparent: bytes = b"",
    identity_coding: bool = False,
    *,
    lines: list[bytes] | None = None,
) -> bytes:
    """Render the head to send to the backend.

    Everything is passed on in order, duplicates included, but for the headers that belong to one connection
    only (RFC 9110 section 7.6.1), credentials that were meant for the gateway, and the few that the gateway
    owns: the request id, X-Forwarded-For and the framing of the body.

    Args:
        request: what the client sent.
        length: bytes of a body that came in chunks or was changed; UNKNOWN to send chunks, BODILESS to keep
            the client's framing.
        traceparent: replaces the client's own when not empty.
        identity_coding: ask for an uncompressed answer, because the gateway adds to it or takes from it.
        lines: the header lines to pass on, if they are not the request's.
    """
    passing = request.passing if lines is None else lines
    if traceparent:
        passing = without(passing, (b"traceparent",))
    if identity_coding:
        passing = without(passing, (b"accept-encoding",))
    if length >= 0 and request.content_length >= 0:
        passing = without(passing, (b"content-length",))
    out = [b" ".join((request.method, request.target, b"HTTP/1.1")), *passing]
    if length == UNKNOWN:
        out.append(b"Transfer-Encoding: chunked")
    elif length >= 0:
        out.append(b"Content-Length: %d" % length)
    if request.trailers:
        out.append(b"TE: trailers")
    if request.upgrade:
        out += (b"Connection: Upgrade", b"Upgrade: " + request.upgrade)
    if traceparent:
        out.append(b"traceparent: " + traceparent)
    out.append(b"\r\n")
    return b"\r\n".join(out)
