"""A backend that vanishes without closing its connections, as on a lost node."""

from __future__ import annotations

import asyncio
import ctypes
import socket
import struct
import sys
from collections.abc import AsyncIterator

import pytest
from noctaya_gateway.backends import pool
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.connection import UpstreamConnection, confirmed_bytes
from noctaya_kit import Unavailable, eventually

from .conftest import MakeBackend, MakeStage
from .stage import ok, post, read_request
from .test_arrival import Loser

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="needs Linux's TCP_INFO"),
    pytest.mark.slow,  # the quick tests run as any user
]

SO_ATTACH_FILTER = 26
BPF_RETURN = 6
LARGE = b"x" * (8 << 20)
"""More than the kernel buffers for a server that does not read."""

Pair = tuple[UpstreamConnection, socket.socket]


class Waiter:
    def __init__(self) -> None:
        self.connection: asyncio.Future[UpstreamConnection] = asyncio.Future()
        self.connected = self.connection.set_result
        self.connect_failed = self.connection.set_exception


def vanish(peer: socket.socket) -> None:
    """Make the kernel drop every packet for this socket."""
    program = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RETURN, 0, 0, 0))
    peer.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program)))


@pytest.fixture(autouse=True)
def right_to_filter() -> None:
    with socket.socket() as trial:
        try:
            vanish(trial)
        except PermissionError as error:
            raise Unavailable("run as root: this kernel lets no other user filter a TCP socket") from error


def send(connection: UpstreamConnection, request: bytes) -> Loser:
    receiver = Loser()
    connection.attach(receiver, head_only=False)  # type: ignore[arg-type]
    connection.send(request, last=True)
    return receiver


@pytest.fixture
async def pairs(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[list[Pair]]:
    """Two connections of a pool, each with the server's end."""
    monkeypatch.setattr(pool, "SILENT_SECONDS", 0.1)
    connections, made = pool.UpstreamPool(), []
    with socket.create_server(("127.0.0.1", 0)) as server:
        for waiter in (Waiter(), Waiter()):
            connections.connect(Address(*server.getsockname()), waiter)  # type: ignore[arg-type]
            made.append((await waiter.connection, server.accept()[0]))
        yield made
    await connections.close()
    for _, peer in made:
        peer.close()


async def test_g7_a_request_to_a_vanished_backend_is_given_up_but_not_one_that_is_only_unread(
    pairs: list[Pair],
) -> None:
    (to_busy, busy), (to_vanished, vanished) = pairs
    unread = send(to_busy, LARGE)
    vanish(vanished)
    lost = send(to_vanished, b"request")
    await eventually(lambda: lost.told)
    assert lost.told == [False], "it has not arrived, so it may be sent again"
    assert not to_vanished.is_usable()
    assert unread.told == []
    busy.sendall(ok())
    await eventually(lambda: unread.data == b"ok")


async def test_g7_a_request_whose_backend_vanishes_in_the_upload_is_given_up_for_good(
    pairs: list[Pair],
) -> None:
    connection, peer = pairs[0]
    lost = send(connection, LARGE)
    await eventually(lambda: (confirmed_bytes(connection._transport) or 0) > 0)
    vanish(peer)
    await eventually(lambda: lost.told)
    assert lost.told == [True]


async def test_g20_a_stream_from_a_vanished_backend_ends_and_says_so(
    stage: MakeStage, backend: MakeBackend
) -> None:
    async def begin_and_vanish(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\ndata: {}\n\n")
        vanish(writer.get_extra_info("socket"))
        (connection,) = gateway.pool._open
        own = connection._transport.get_extra_info("socket")
        options = (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
        idle, interval, count = (own.getsockopt(socket.IPPROTO_TCP, option) for option in options)
        default_seconds.append(idle + interval * count)
        for option in options:
            own.setsockopt(socket.IPPROTO_TCP, option, 1)
        await reader.read()

    gateway, default_seconds = await stage(), list[int]()
    gateway.warm(backend(begin_and_vanish))
    answer = await gateway.ask(post())
    assert b"can no longer be reached" in answer
    assert b"backend_interrupted" in answer
    assert default_seconds == [60]
