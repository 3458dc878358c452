"""A backend that reads nothing does not fill the gateway's memory.

On loopback the kernel's buffers take megabytes at once, so that nothing seems to be held up. Here they are as
small as real networks have them at first.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator

import pytest
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.connection import UpstreamConnection
from noctaya_gateway.backends.pool import UpstreamPool
from noctaya_kit import eventually

from .conftest import MakeBackend, MakeStage
from .stage import PATIENCE, Stage, ok, read_head

MIB = 1 << 20
TOTAL = 24 * MIB
PIECE = b"x" * 65536


@pytest.fixture(autouse=True)
def small_buffers(monkeypatch: pytest.MonkeyPatch) -> None:
    dial = UpstreamPool._dial

    async def dial_small(pool: UpstreamPool, address: Address, within: float) -> UpstreamConnection:
        connection = await dial(pool, address, within)
        sock = connection._transport.get_extra_info("socket")
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 16384)
        return connection

    monkeypatch.setattr(UpstreamPool, "_dial", dial_small)


class Stalled:
    """A backend that reads a request's head, answers with `greeting`, and reads on when it may."""

    def __init__(self, greeting: bytes = b"", answer: bytes = ok()) -> None:
        self.greeting = greeting
        self.answer = answer
        self.may_read = asyncio.Event()
        self.read = 0

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_head(reader)
        writer.write(self.greeting)
        await self.may_read.wait()
        while self.read < TOTAL:
            self.read += len(await reader.read(MIB))
            if hasattr(socket, "TCP_QUICKACK"):  # or the small buffer waits 40 ms for each acknowledgement
                writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        writer.write(self.answer)


def unsent(gateway: Stage) -> int:
    """Bytes on their way to backends that this process holds, the budget's and others."""
    connections = sum(each._transport.get_write_buffer_size() for each in gateway.pool._open)
    return max(connections, gateway.budget.used)


@contextlib.asynccontextmanager
async def sending(writer: asyncio.StreamWriter) -> AsyncIterator[None]:
    """Send TOTAL bytes; the block begins when no more are taken, and all must be taken after it."""
    sent = 0

    async def send() -> None:
        nonlocal sent
        while sent < TOTAL:
            writer.write(PIECE)
            sent += len(PIECE)
            await writer.drain()

    task = asyncio.create_task(send())
    before = -1
    while before != sent:
        before = sent
        for _ in range(30):  # turns of the loop too: time alone also passes while this process is stalled
            await asyncio.sleep(0.01)
    yield
    await asyncio.wait_for(task, PATIENCE)


UPLOAD = (
    b"POST /v1/audio/transcriptions HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: %d\r\n\r\n"
    % TOTAL
)
UPGRADE = b"GET /v1/realtime HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
SWITCHING = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"


async def test_an_upload_waits_for_the_backend(stage: MakeStage, backend: MakeBackend) -> None:
    stalled = Stalled()
    gateway = await stage()
    gateway.warm(backend(stalled))
    reader, writer = await gateway.connect()
    writer.write(UPLOAD)
    async with sending(writer):
        assert 0 < unsent(gateway) <= 2 * MIB
        stalled.may_read.set()
    assert (await asyncio.wait_for(reader.read(-1), PATIENCE)).endswith(b"ok")
    assert stalled.read == TOTAL


async def test_a_websocket_waits_for_the_backend(stage: MakeStage, backend: MakeBackend) -> None:
    stalled = Stalled(SWITCHING, b"read")
    gateway = await stage()
    gateway.warm(backend(stalled))
    reader, writer = await gateway.connect()
    writer.write(UPGRADE)
    assert (await read_head(reader)).startswith(b"HTTP/1.1 101 ")
    async with sending(writer):
        assert 0 < unsent(gateway) <= 2 * MIB
        stalled.may_read.set()
    assert await asyncio.wait_for(reader.read(-1), PATIENCE) == b"read"
    assert stalled.read == TOTAL


async def test_an_upload_waits_at_the_client_while_the_model_starts(
    stage: MakeStage, backend: MakeBackend
) -> None:
    stalled = Stalled()
    stalled.may_read.set()
    gateway = await stage(budget=32 * MIB)
    server = backend(stalled)
    gateway.cool(server)
    reader, writer = await gateway.connect()
    writer.write(UPLOAD)
    async with sending(writer):
        assert gateway.admission.pending == 1, "it wakes the model before all of it is here"
        assert MIB <= gateway.budget.used <= 2 * MIB
        gateway.warm(server)
    assert (await asyncio.wait_for(reader.read(-1), PATIENCE)).endswith(b"ok")
    assert stalled.read == TOTAL


async def test_a_client_that_leaves_while_its_upload_waits_gives_everything_back(
    stage: MakeStage, backend: MakeBackend
) -> None:
    gateway = await stage(budget=32 * MIB)
    gateway.cool(backend(Stalled()))
    _, writer = await gateway.connect()
    writer.write(UPLOAD + PIECE * 40)
    await eventually(lambda: gateway.admission.pending == 1)
    writer.transport.abort()
    await eventually(gateway.at_rest)


async def test_a_held_body_counts_until_the_backend_has_taken_it(
    stage: MakeStage, backend: MakeBackend
) -> None:
    """Also when the backend answers before it has read the request."""
    body = b'{"a":"' + b"x" * (4 * MIB) + b'"}'
    stalled = Stalled(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", b"ok")
    gateway = await stage()
    server = backend(stalled)
    gateway.cool(server)
    reader, writer = await gateway.connect()
    writer.write(b"POST /v1/chat/completions HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n" % len(body))
    writer.write(body)
    await eventually(lambda: gateway.admission.pending == 1)
    assert gateway.budget.used == len(body), "a body that is not huge is taken in whole"
    gateway.warm(server)
    assert (await read_head(reader)).startswith(b"HTTP/1.1 200 ")
    assert gateway.budget.used == len(body)
    stalled.read = TOTAL - len(body)
    stalled.may_read.set()
    await eventually(lambda: gateway.budget.used == 0)
    assert await asyncio.wait_for(reader.readexactly(2), PATIENCE) == b"ok"
