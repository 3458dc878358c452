"""Connections that stay in memory, and an engine's side of one."""

from __future__ import annotations

import asyncio
import json
from contextvars import Context, copy_context
from typing import Protocol

import httptools


class Server(Protocol):
    connections: list[Connection]

    def take(self, connection: Connection, path: str, key: str, body: bytes) -> None: ...


def connect(client: asyncio.Protocol, server: asyncio.Protocol) -> tuple[asyncio.Transport, asyncio.Protocol]:
    near = _End(client, copy_context())
    far = _End(server, Context())
    near.peer, far.peer = far, near
    server.connection_made(far)
    client.connection_made(near)
    return near, client


class _End(asyncio.Transport):
    """One end of a connection. Messages are small, so nothing needs flow control."""

    peer: _End

    def __init__(self, protocol: asyncio.Protocol, context: Context) -> None:
        super().__init__()
        self.protocol = protocol
        self._context = context
        self._loop = asyncio.get_running_loop()
        self._is_closed = False

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if data and not self._is_closed:
            self._loop.call_soon(self.peer._receive, bytes(data), context=self.peer._context)

    def _receive(self, data: bytes) -> None:
        if not self._is_closed:
            self.protocol.data_received(data)

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._loop.call_soon(self.protocol.connection_lost, None, context=self._context)
            self._loop.call_soon(self.peer.close)

    abort = close

    def is_closing(self) -> bool:
        return self._is_closed

    def get_write_buffer_size(self) -> int:
        return 0

    def _ignore(self, *_: object, **__: object) -> None:
        pass

    pause_reading = resume_reading = set_write_buffer_limits = _ignore


class Connection(asyncio.Protocol):
    def __init__(self, server: Server) -> None:
        self.answering: asyncio.Task[None] | None = None
        self._server = server
        self._parser = httptools.HttpRequestParser(self)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self._server.connections.append(self)

    def connection_lost(self, error: Exception | None) -> None:
        self._server.connections.remove(self)
        if self.answering:
            self.answering.cancel()

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def on_url(self, url: bytes) -> None:
        self._path = url.decode()
        self._key = ""
        self._body = b""

    def on_header(self, name: bytes, value: bytes) -> None:
        if name.lower() == b"authorization":
            self._key = value.decode().removeprefix("Bearer ")

    def on_body(self, data: bytes) -> None:
        self._body += data

    def on_message_complete(self) -> None:
        self._server.take(self, self._path, self._key, self._body)

    def reply(self, status: int, document: object) -> None:
        self._send(status, b"application/json", json.dumps(document).encode())

    def reply_with_event(self, document: object) -> None:
        """Answer with a stream of one event."""
        self._send(200, b"text/event-stream", f"data: {json.dumps(document)}\n\ndata: [DONE]\n\n".encode())

    def _send(self, status: int, media: bytes, body: bytes) -> None:
        self.answering = None
        head = b"HTTP/1.1 %d X\r\nContent-Type: %b\r\nContent-Length: %d\r\n\r\n"
        self.transport.write(head % (status, media, len(body)) + body)
