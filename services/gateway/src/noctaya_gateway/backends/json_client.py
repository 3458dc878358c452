"""Asks a replica for a small JSON document, on a connection of its own as a probe does."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Any, Final

import httptools
from pydantic_core import from_json, to_json

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.probe import HttpProbe, Streams, send

LARGEST_RESPONSE: Final = 1 << 20
"""Bytes of a response, with its head."""
TIMEOUT: Final = 10.0


class Unreadable(Exception):
    """The replica gave no usable response."""


class Response:
    """A response, filled by the callbacks of the HTTP parser; status 0 if none came."""

    def __init__(self) -> None:
        self.status = 0
        self.body = bytearray()
        self.complete = False

    def on_body(self, data: bytes) -> None:
        """Body bytes."""
        self.body += data

    def on_message_complete(self) -> None:
        """The end."""
        self.complete = True


async def read_json(
    probe: HttpProbe, address: Address, path: str, *, lines: Iterable[bytes] = (), body: object = None
) -> dict[str, Any]:
    """The object that `GET path` returns, or `POST path` with a `body`; `lines` are further headers.

    Raises:
        Unreadable: there is none within `TIMEOUT` and `LARGEST_RESPONSE`.
    """
    content = await read_body(probe, address, path, lines=lines, body=body)
    try:
        document = from_json(content, allow_inf_nan=False)
    except ValueError as error:
        raise Unreadable(f"{path}: {error}") from error
    if not isinstance(document, dict):
        raise Unreadable(f"{path}: the response is no JSON object")
    return document


async def read_body(
    probe: HttpProbe,
    address: Address,
    path: str,
    *,
    lines: Iterable[bytes] = (),
    body: object = None,
    is_slow: bool = False,
) -> bytes:
    """Do as `read_json` does, but return the body as it came. If it `is_slow`, `TIMEOUT` is lifted."""
    content = b"" if body is None else to_json(body)
    if content:
        lines = (*lines, b"Content-Type: application/json", b"Content-Length: %d" % len(content))
    request = probe.request_head("POST" if content else "GET", path, lines) + content
    response = await _ask(probe, address, path, request, is_slow=is_slow)
    if response.status != 200:
        raise Unreadable(f"{path}: status {response.status}")
    return bytes(response.body)


async def post(
    probe: HttpProbe, address: Address, path: str, *, lines: Iterable[bytes], media: bytes, body: bytes
) -> Response:
    """Return the response, with any status and however long it takes. Raises Unreadable."""
    lines = (*lines, b"Content-Type: " + media, b"Content-Length: %d" % len(body))
    return await _ask(probe, address, path, probe.request_head("POST", path, lines) + body, is_slow=True)


async def has_object(probe: HttpProbe, address: Address, path: str, lines: Iterable[bytes]) -> bool:
    """Whether `GET path` returns a document with the id that ends the path; some servers answer 200 to any
    path. The response is read only up to that id.

    Raises:
        Unreadable: the replica failed, or is too busy to say.
    """
    quoted_id = b'"%b"' % path.rpartition("/")[2].encode()
    response = await _ask(probe, address, path, probe.request_head("GET", path, lines), until=quoted_id)
    if response.status in (0, 408, 429) or (response.status >= 500 and response.status != 501):
        raise Unreadable(f"{path}: status {response.status}")
    return response.status == 200 and quoted_id in response.body


async def _ask(
    probe: HttpProbe,
    address: Address,
    path: str,
    request: bytes,
    *,
    until: bytes = b"",
    is_slow: bool = False,
) -> Response:
    try:
        async with asyncio.timeout(None if is_slow else TIMEOUT):
            streams = await probe.connect(address)
            try:
                return await exchange(streams, path, request, until=until)
            finally:
                streams[1].transport.abort()
    except OSError as error:
        raise Unreadable(f"{path}: {str(error) or type(error).__name__}") from error


async def exchange(streams: Streams, path: str, request: bytes, *, until: bytes = b"") -> Response:
    """Send a request, and read its response to the end or until its body has `until`.

    Raises:
        Unreadable: the response is malformed or too large.
        OSError: the connection broke.
    """
    reader, writer = streams
    response, received = Response(), 0
    parser = httptools.HttpResponseParser(response)
    send(writer, request)
    try:
        while not response.complete and (data := await reader.read(1 << 16)):
            received += len(data)
            if received > LARGEST_RESPONSE:
                raise Unreadable(f"{path}: the response has more than {LARGEST_RESPONSE} bytes")
            parser.feed_data(data)
            if until and until in response.body:
                break
    except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
        raise Unreadable(f"{path}: {str(error) or type(error).__name__}") from error
    response.status = parser.get_status_code()
    return response
