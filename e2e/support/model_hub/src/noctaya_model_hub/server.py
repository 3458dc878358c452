"""An HTTP/1.1 server of our own, because ordinary servers refuse to send a wrong length or half a body."""

import asyncio
import socket
import ssl
import struct
import time
from asyncio import StreamReader, StreamWriter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from typing import Any

from .exchange import Reply, Request
from .faults import Effect
from .repository import Hub

Answer = Callable[[Request], Reply]

RESET_ON_CLOSE = struct.pack("ii", 1, 0)
ACCEPT_TURNS = 5  # of the event loop, from a new connection to the task that serves it


@asynccontextmanager
async def listening(
    answer: Answer, hub: Hub, host: str = "127.0.0.1", port: int = 0, tls: ssl.SSLContext | None = None
) -> AsyncIterator[int]:
    """Serve with the hub's faults and log. Yields the port, and closes every connection at the end."""
    connections: set[asyncio.Task[Any]] = set()

    async def accept(reader: StreamReader, writer: StreamWriter) -> None:
        task = asyncio.current_task()
        assert task
        connections.add(task)
        with suppress(OSError):
            try:
                await _serve(answer, hub, reader, writer)
                writer.close()
                await asyncio.shield(writer.wait_closed())
            except asyncio.CancelledError:
                writer.transport.abort()
                await writer.wait_closed()

    server = await asyncio.start_server(accept, host or None, port, ssl=tls)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        # A server that closes while it accepts a connection leaks that connection.
        for listener in server.sockets:
            asyncio.get_running_loop().remove_reader(listener.fileno())
        for _ in range(ACCEPT_TURNS):
            await asyncio.sleep(0)
        server.close()
        for task in connections:
            task.cancel()
        await asyncio.gather(*connections, return_exceptions=True)


async def _serve(answer: Answer, hub: Hub, reader: StreamReader, writer: StreamWriter) -> None:
    with suppress(OSError, EOFError, asyncio.LimitOverrunError, ValueError):
        keep_alive = True
        while keep_alive:
            request = await _read_request(reader)
            with hub.deciding:
                # A download that fails leaves requests behind, and the test may be at its next step by now.
                if _has_left(writer):
                    return
                reply, effect = _decide(answer, hub, request)
                request.status = reply.status
                hub.requests.append(request)
            keep_alive = await _send(hub, request, reply, effect, reader, writer)


async def _read_request(reader: StreamReader) -> Request:
    first, *lines = (await reader.readuntil(b"\r\n\r\n"))[:-4].decode("latin-1").split("\r\n")
    method, target, _ = first.split(" ")
    pairs = (line.partition(":") for line in lines)
    headers = {name.strip().lower(): value.strip() for name, _, value in pairs}
    return Request(method, target, headers, await reader.readexactly(int(headers.get("content-length", 0))))


def _has_left(writer: StreamWriter) -> bool:
    """Ask the kernel whether the client has hung up, because the event loop learns that only later."""
    if writer.is_closing():
        return True
    with writer.get_extra_info("socket").dup() as twin:
        try:
            return not twin.recv(1, socket.MSG_PEEK)
        except OSError as error:
            return not isinstance(error, BlockingIOError)


def _decide(answer: Answer, hub: Hub, request: Request) -> tuple[Reply, Effect]:
    try:
        reply = answer(request)
        effect = hub.faults.effect_on(request, reply.span.start)
        if effect.then:
            effect.then()
            reply = answer(request)
        return effect.alter(reply), effect
    except Exception as error:  # noqa: BLE001 - any failure is a 500
        return Reply(500, f"the stand-in failed: {error!r}"), Effect()


async def _send(
    hub: Hub, request: Request, reply: Reply, effect: Effect, reader: StreamReader, writer: StreamWriter
) -> bool:
    """Returns whether the connection can take another request."""
    keep_alive = request.headers.get("connection", "").lower() != "close"
    length = max(0, len(reply.span) + effect.announce)
    headers = {**reply.headers, "Content-Length": length} | ({} if keep_alive else {"Connection": "close"})
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    await asyncio.sleep(effect.delay)
    writer.write(f"HTTP/1.1 {reply.status} {HTTPStatus(reply.status).phrase}\r\n{lines}\r\n".encode())
    if request.method == "HEAD":
        return keep_alive
    span, began = reply.span[:length][: effect.cut_after], time.monotonic()
    for piece in effect.pieces(reply.content, span[: effect.stall_after]):
        request.sent += len(piece)
        writer.write(piece)
        await writer.drain()
        if effect.bytes_per_second and any(fault.effect is effect for fault in hub.faults):
            await asyncio.sleep(began + request.sent / effect.bytes_per_second - time.monotonic())
    if request.sent < len(span):
        await reader.read(1)  # stalls until the client leaves or the server stops
    elif effect.reset:
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
        writer.transport.abort()
    return keep_alive and request.sent == length and effect.cut_after is None
