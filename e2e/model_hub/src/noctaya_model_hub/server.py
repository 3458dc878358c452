"""An HTTP/1.1 server of its own, because ordinary servers refuse to send a wrong length or half a body."""

import asyncio
import socket
import ssl
import struct
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from http import HTTPStatus

from noctaya_model_hub.content import PIECE, Content
from noctaya_model_hub.exchange import Reply, Request, text_reply
from noctaya_model_hub.faults import Effect, Faults, LoggedRequest, RequestLog

Answer = Callable[[Request], Reply]

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
_WRITES_A_SECOND = 20
_ACCEPTING_TURNS = 5
"""Turns of the event loop from a connection to the task that answers it."""


class Server:
    def __init__(self, answer: Answer, *, faults: Faults, log: RequestLog) -> None:
        self._answer, self._faults, self._log = answer, faults, log
        self._connections: set[asyncio.Task[None]] = set()

    @asynccontextmanager
    async def listening(
        self, host: str = "127.0.0.1", port: int = 0, tls: ssl.SSLContext | None = None
    ) -> AsyncIterator[int]:
        """Yields the port, and closes every connection at the end."""
        server = await asyncio.start_server(self._connected, host or None, port, ssl=tls)
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            # A server that closes while it accepts a connection leaves that one open for ever.
            for listener in server.sockets:
                asyncio.get_running_loop().remove_reader(listener.fileno())
            for _ in range(_ACCEPTING_TURNS):
                await asyncio.sleep(0)
            server.close()
            for task in self._connections:
                task.cancel()
            await asyncio.gather(*self._connections, return_exceptions=True)
            await server.wait_closed()

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._connections.add(task)
        try:
            with suppress(
                ConnectionError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError
            ):
                while await self._serve(reader, writer):
                    pass
            writer.close()
            await _closed(writer)
        except asyncio.CancelledError:
            writer.transport.abort()
            await _closed(writer)
        finally:
            self._connections.discard(task)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Answer one request; returns whether the connection can take another."""
        request = await _read_request(reader)
        reply, effect = self._decide(request)
        keep_alive = request.headers.get("connection", "").lower() != "close"
        length = reply.end - reply.start + min(0, effect.announce)
        if effect.cut_after is not None:
            length = min(length, effect.cut_after)
        before_stall = length if effect.stall_after is None else min(length, effect.stall_after)
        clock, sent = asyncio.get_running_loop().time, 0
        try:
            await asyncio.sleep(effect.delay)
            writer.write(_head(reply, effect, keep_alive=keep_alive))
            if request.method == "HEAD":
                return keep_alive
            began = clock()
            for piece in _pieces(reply, before_stall, effect):
                writer.write(piece)
                await writer.drain()
                sent += len(piece)
                if effect.bytes_per_second and any(fault.effect is effect for fault in self._faults):
                    await asyncio.sleep(began + sent / effect.bytes_per_second - clock())
            if before_stall < length:
                await reader.read(1)  # until the client leaves or the server stops
                return False
            cut = effect.cut_after is not None or effect.announce > 0
            if cut and effect.reset:
                connection = writer.get_extra_info("socket")
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
                writer.transport.abort()
            return keep_alive and not cut
        finally:
            entry = LoggedRequest(
                route=reply.route,
                path=reply.path,
                method=request.method,
                target=request.target,
                range=request.headers.get("range", ""),
                authorization=request.headers.get("authorization", ""),
                status=reply.status,
                sent=sent,
            )
            self._log.append(entry)

    def _decide(self, request: Request) -> tuple[Reply, Effect]:
        try:
            reply = self._answer(request)
            effect = self._faults.effect(
                route=reply.route, path=reply.path, method=request.method, start=reply.start
            )
            if effect.then is not None:
                effect.then()
                reply = self._answer(request)
            return _altered(reply, effect), effect
        except Exception as error:  # noqa: BLE001  a server that fails says 500
            return text_reply("error", 500, f"the stand-in failed: {type(error).__name__}: {error}"), Effect()


async def _closed(writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError, ssl.SSLError):
        await writer.wait_closed()


async def _read_request(reader: asyncio.StreamReader) -> Request:
    first, *lines = (await reader.readuntil(b"\r\n\r\n"))[:-4].decode("latin-1").split("\r\n")
    method, target, _ = first.split(" ")
    pairs = (line.partition(":") for line in lines)
    headers = {name.strip().lower(): value.strip() for name, _, value in pairs}
    body = await reader.readexactly(int(headers.get("content-length", "0")))
    return Request(method=method, target=target, headers=headers, body=body)


def _altered(reply: Reply, effect: Effect) -> Reply:
    if effect.redirect:
        reply = replace(reply, status=302, headers={"Location": effect.redirect}, start=0, end=0)
    elif effect.status:
        body = Content(effect.body)
        reply = replace(reply, status=effect.status, headers={}, content=body, start=0, end=body.size)
    elif effect.keep_whole and reply.status == 206:
        headers = {name: value for name, value in reply.headers.items() if name != "Content-Range"}
        headers["Accept-Ranges"] = "none"
        reply = replace(reply, status=200, headers=headers, start=0, end=reply.content.size)
    changed = {name.lower() for name, _ in effect.headers}
    kept = {name: value for name, value in reply.headers.items() if name.lower() not in changed}
    return replace(reply, headers=kept | {name: value for name, value in effect.headers if value})


def _head(reply: Reply, effect: Effect, *, keep_alive: bool) -> bytes:
    lines = [f"HTTP/1.1 {reply.status} {HTTPStatus(reply.status).phrase}"]
    lines += [f"{name}: {value}" for name, value in reply.headers.items()]
    if reply.status not in {204, 304}:
        lines.append(f"Content-Length: {max(0, reply.end - reply.start + effect.announce)}")
    if not keep_alive:
        lines.append("Connection: close")
    return ("\r\n".join(lines) + "\r\n\r\n").encode("latin-1")


def _pieces(reply: Reply, length: int, effect: Effect) -> Iterator[bytes]:
    size = max(1, int(effect.bytes_per_second / _WRITES_A_SECOND)) if effect.bytes_per_second else PIECE
    position = reply.start
    for piece in map(bytearray, reply.content.pieces(position, position + length)):
        if effect.flip_at is not None and position <= effect.flip_at < position + len(piece):
            piece[effect.flip_at - position] ^= 0xFF
        position += len(piece)
        for offset in range(0, len(piece), size):
            yield bytes(piece[offset : offset + size])
