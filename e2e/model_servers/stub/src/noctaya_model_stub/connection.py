"""One HTTP/1.1 connection: httptools reads requests, a handler gives the bytes of each answer."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import cast
from urllib.parse import parse_qs

import httptools

from .echo import Echo


class Cut(Exception):
    """Raised in an answer to break its connection off."""


@dataclass(slots=True)
class Request:
    """One request, read whole; names of headers are in lower case."""

    method: str = ""
    path: str = ""
    query: dict[str, list[str]] = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    keep_alive: bool = True


Answer = bytes | AsyncGenerator[bytes]
"""A whole response, or its pieces over time."""
Handler = Callable[[Request], Answer]


class Connection(asyncio.Protocol):
    """Answers one request after the other; those sent ahead wait.

    `left` is called when a client goes in the middle of a request or its answer.
    """

    def __init__(self, handler: Handler, *, opened: set[Connection], left: Callable[[], None]) -> None:
        self._handler = handler
        self._opened = opened
        self._left = left
        self._reading = False
        self._parser = httptools.HttpRequestParser(self)
        self._request = Request()
        self._body: list[bytes] = []
        self._waiting: deque[Request] = deque()
        self._answer: asyncio.Task[None] | None = None
        self._writable = asyncio.Event()
        self._writable.set()
        self._echo: Echo | None = None
        self._transport: asyncio.Transport

    def abort(self) -> None:
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._opened.add(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._opened.discard(self)
        if self._reading or self._answer is not None:
            self._left()
        if self._answer is not None:
            self._answer.cancel()

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    def data_received(self, data: bytes) -> None:
        if self._echo is not None:
            self._echo.receive(data)
            return
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            self._upgrade(data[upgrade.args[0] :])
        except httptools.HttpParserError as error:
            self._transport.write(response(400, f"no request: {error}".encode(), kind="text/plain"))
            self._transport.close()

    def on_url(self, url: bytes) -> None:
        self._reading = True
        path, _, query = url.decode("latin-1").partition("?")
        self._request = Request(path=path, query=parse_qs(query) if query else {})
        self._body.clear()

    def on_header(self, name: bytes, value: bytes) -> None:
        self._request.headers[name.decode("latin-1").lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        if self._request.headers.get("expect", "").lower() == "100-continue":
            self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")

    def on_body(self, body: bytes) -> None:
        self._body.append(body)

    def on_message_complete(self) -> None:
        self._reading = False
        request = self._request
        request.method = self._parser.get_method().decode()
        if self._is_for_websocket():
            return
        request.body = b"".join(self._body)
        request.keep_alive = self._parser.should_keep_alive()
        self._waiting.append(request)
        self._answer_next()

    def _upgrade(self, early: bytes) -> None:
        """Speak WebSocket, the one other protocol; `early` was sent behind the request."""
        if not self._is_for_websocket():
            self._transport.close()
            return
        headers = self._request.headers
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        head = f"{self._request.method} {self._request.path} HTTP/1.1\r\n{lines}\r\n"
        self._echo = Echo(head.encode("latin-1"), self._transport)
        self._echo.receive(early)

    def _is_for_websocket(self) -> bool:
        return self._parser.should_upgrade() and self._request.headers["upgrade"].lower() == "websocket"

    def _answer_next(self) -> None:
        while self._waiting and self._answer is None and not self._transport.is_closing():
            request = self._waiting.popleft()
            answer = self._handler(request)
            if isinstance(answer, bytes):
                self._transport.write(answer)
                self._answered(request)
            else:
                self._answer = asyncio.create_task(self._send(request, answer))

    async def _send(self, request: Request, answer: AsyncGenerator[bytes]) -> None:
        try:
            async with aclosing(answer):
                async for piece in answer:
                    self._transport.write(piece)
                    await self._writable.wait()
        except Cut:
            self._transport.abort()
            return
        self._answer = None
        self._answered(request)
        self._answer_next()

    def _answered(self, request: Request) -> None:
        if not request.keep_alive:
            self._transport.close()


def head(status: int, *, kind: str, length: int | None, more: bytes = b"") -> bytes:
    """The head of a response; without a length its body comes in chunks. `more` are header lines."""
    size = b"transfer-encoding: chunked" if length is None else b"content-length: %d" % length
    first = b"HTTP/1.1 %d %b\r\ncontent-type: %b\r\n" % (status, _PHRASES[status], kind.encode())
    return first + size + b"\r\n" + more + b"\r\n"


def response(status: int, body: bytes, *, kind: str = "application/json", more: bytes = b"") -> bytes:
    return head(status, kind=kind, length=len(body), more=more) + body


def chunk(data: bytes) -> bytes:
    """A piece of a body without a length; an empty one is its end."""
    return b"%x\r\n%b\r\n" % (len(data), data)


_PHRASES = {status.value: status.phrase.encode() for status in HTTPStatus} | {
    status: b"Other" for status in range(400, 600) if status not in set(HTTPStatus)
}
