"""HTTP/1.1 directly on httptools: in benchmarks the stub must cost less than the gateway in front of it."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qs

import httptools

if TYPE_CHECKING:  # Imported at the first upgrade, since it would be a quarter of each start.
    from websockets.server import ServerProtocol

Response = bytes | AsyncGenerator[bytes]


@dataclass(slots=True)
class Request:
    method: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str] = field(default_factory=dict)  # names in lower case
    body: bytearray = field(default_factory=bytearray)


@dataclass(eq=False)
class Connection(asyncio.Protocol):
    """Serves one request at a time, without pipelining. A WebSocket echoes each message."""

    respond: Callable[[Request], Response]
    connections: "set[Connection]"
    on_early_disconnect: Callable[[], None]

    def connection_made(self, transport: Any) -> None:
        self._transport: asyncio.Transport = transport
        self._parser = httptools.HttpRequestParser(self)
        self._in_request = False
        self._sender: asyncio.Task[None] | None = None
        self._websocket: ServerProtocol | None = None
        self._writable = asyncio.Event()
        self._writable.set()
        self.connections.add(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self.connections.discard(self)
        if self._in_request and not self._websocket:
            self.on_early_disconnect()
        if self._sender:
            self._sender.cancel()

    def abort(self) -> None:
        self._transport.abort()

    def close_if_idle(self) -> None:
        if not self._in_request:
            self._transport.close()

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    def data_received(self, data: bytes) -> None:
        try:
            if self._websocket:
                self._echo(self._websocket, data)
            else:
                self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            from websockets.server import ServerProtocol  # noqa: PLC0415

            headers = "".join(f"{name}: {value}\r\n" for name, value in self._request.headers.items())
            self._websocket = ServerProtocol(max_size=None)
            self._echo(self._websocket, f"GET / HTTP/1.1\r\n{headers}\r\n".encode("latin-1"))
            self._echo(self._websocket, data[upgrade.args[0] :])
        except httptools.HttpParserError as error:
            self._transport.write(f"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n{error}".encode())
            self._transport.close()

    def on_url(self, url: bytes) -> None:
        self._in_request = True
        path, _, query = url.decode("latin-1").partition("?")
        self._request = Request(self._parser.get_method().decode(), path, parse_qs(query) if query else {})

    def on_header(self, name: bytes, value: bytes) -> None:
        self._request.headers[name.decode("latin-1").lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        self._keep_alive = self._parser.should_keep_alive()
        if self._request.headers.get("expect", "").lower() == "100-continue":
            self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")

    def on_body(self, body: bytes) -> None:
        self._request.body += body

    def on_message_complete(self) -> None:
        if self._parser.should_upgrade():
            return
        response = self.respond(self._request)
        if isinstance(response, bytes):
            only_head = self._request.method == "HEAD"
            self._transport.write(response[: response.index(b"\r\n\r\n") + 4] if only_head else response)
            self._finish()
        else:
            self._sender = asyncio.create_task(self._send(response))

    async def _send(self, pieces: AsyncGenerator[bytes]) -> None:
        try:
            async with aclosing(pieces):
                async for piece in pieces:
                    await self._writable.wait()
                    self._transport.write(piece)
            self._finish()
        except ConnectionAbortedError:
            self._transport.abort()

    def _finish(self) -> None:
        self._in_request = False
        if not self._keep_alive:
            self._transport.close()

    def _echo(self, websocket: "ServerProtocol", data: bytes) -> None:
        from websockets.frames import DATA_OPCODES, Frame  # noqa: PLC0415
        from websockets.http11 import Request as Handshake  # noqa: PLC0415

        websocket.receive_data(data)
        for event in websocket.events_received():
            if isinstance(event, Handshake):
                websocket.send_response(websocket.accept(event))
            elif isinstance(event, Frame) and event.opcode in DATA_OPCODES:
                websocket.send_frame(event)
        self._transport.write(b"".join(websocket.data_to_send()))
        if websocket.close_expected():
            self._transport.close()
