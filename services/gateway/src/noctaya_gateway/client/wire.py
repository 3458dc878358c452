"""HTTP/1.1 bytes as they go over a wire: heads and chunks; pure functions."""

from __future__ import annotations

import http
from collections.abc import Collection, Iterable, Sequence

from noctaya_gateway.client.conversation import Header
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
