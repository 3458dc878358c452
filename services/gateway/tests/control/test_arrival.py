"""What the kernel knows about a request whose connection broke."""

from __future__ import annotations

import asyncio
import socket
import struct
import time
from collections.abc import Callable

import pytest
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.connection import UpstreamConnection
from noctaya_kit import eventually

from .stage import ok
from .test_splits import Taker

DELAYED_ACK = 0.25
"""Seconds within which a kernel confirms what it got, with some to spare."""


class Loser(Taker):
    """Notes whether the request may have arrived."""

    def upstream_lost(self, reason: str, *, arrived: bool) -> None:
        self.told.append(arrived)


def unread(peer: socket.socket) -> None:
    """The server ends the idle connection before it has looked at it again."""
    peer.close()


def read(peer: socket.socket) -> None:
    peer.recv(1000)
    peer.close()


def read_and_reset(peer: socket.socket) -> None:
    peer.recv(1000)
    time.sleep(DELAYED_ACK)
    peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    peer.close()


@pytest.mark.parametrize(
    ("before", "after", "arrived"),
    [
        (socket.socket.close, None, False),
        (None, unread, False),
        (None, read, True),
        (None, read_and_reset, True),
    ],
    ids=["closed before", "unread", "read", "read and reset"],
)
async def test_a_request_has_arrived_unless_the_kernel_knows_better(
    before: Callable[[socket.socket], None] | None,
    after: Callable[[socket.socket], None] | None,
    arrived: bool,
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        connection = UpstreamConnection(Address("h", 1), on_idle=lambda _: None, on_gone=lambda _: None)
        await asyncio.get_running_loop().create_connection(lambda: connection, *server.getsockname())
        peer, _ = server.accept()
        with peer:
            first, second = Taker(), Loser()
            connection.attach(first, head_only=False)  # type: ignore[arg-type]
            connection.send(b"first", last=True)
            peer.sendall(ok())
            await eventually(lambda: first.data == b"ok" and connection.served == 1)
            # Nothing is awaited until the request is out, so the connection's end is not known yet.
            if before is not None:
                before(peer)
            connection.attach(second, head_only=False)  # type: ignore[arg-type]
            connection.send(b"second", last=True)
            if after is not None:
                await asyncio.to_thread(after, peer)
            await eventually(lambda: bool(second.told))
    assert second.told == [arrived]
