"""Backend connections: reuse, replay, malformed answers, addresses that leave."""

from __future__ import annotations

import asyncio

import pytest
from noctaya_kit import eventually

from .conftest import MakeBackend, MakeStage
from .stage import PATIENCE, ok, post, read_head, read_request, replying


@pytest.mark.parametrize(
    "raw",
    [
        b"nonsense\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\nok",
        b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok",
        b"HTTP/1.1 200 OK\r\nContent-Length: two\r\n\r\nok",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\nok",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nX: a\r\n folded\r\nContent-Length: 2\r\n\r\nok",
        b"HTTP/1.1 200 OK\r\nX: a\x00b\r\nContent-Length: 2\r\n\r\nok",
        b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: Upgrade\r\n\r\n",
    ],
)
async def test_malformed_response_is_502_and_ends_its_connection(
    stage: MakeStage, backend: MakeBackend, raw: bytes
) -> None:
    server = backend(replying(raw))
    gateway = await stage()
    gateway.warm(server)
    reply = await gateway.ask(post())
    assert reply.startswith(b"HTTP/1.1 502 ")
    await eventually(lambda: gateway.pool.open_connections == 0)
    await eventually(lambda: server.open == 0)


async def test_bytes_that_come_while_idle_end_the_connection(stage: MakeStage, backend: MakeBackend) -> None:
    say = asyncio.Event()

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(ok())
        await say.wait()
        writer.write(ok(b"evil"))
        await reader.read(-1)

    server = backend(handler)
    gateway = await stage()
    gateway.warm(server)
    assert (await gateway.ask(post())).endswith(b"ok")
    say.set()
    await eventually(lambda: gateway.pool.open_connections == 0)
    say.clear()
    assert (await gateway.ask(post())).endswith(b"\r\n\r\nok")


async def test_idle_connections_to_an_address_that_left_are_dropped(
    stage: MakeStage, backend: MakeBackend
) -> None:
    old, new = backend(replying(ok())), backend(replying(ok()))
    gateway = await stage()
    gateway.warm(old)
    await gateway.ask(post())
    gateway.warm(new)
    await eventually(lambda: old.open == 0)
    assert (await gateway.ask(post())).endswith(b"ok")
    assert new.accepted == 1


async def test_a_connection_to_an_address_that_left_ends_with_its_answer(
    stage: MakeStage, backend: MakeBackend
) -> None:
    """A backend that leaves may wait for the last one."""
    left = asyncio.Event()

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        await left.wait()
        writer.write(ok())
        await reader.read()

    gateway = await stage(idle_seconds=3600.0)
    gateway.warm(backend(handler))
    asked = asyncio.create_task(gateway.ask(post()))
    await eventually(lambda: gateway.pool.open_connections == 1)
    gateway.warm()
    left.set()
    assert (await asked).endswith(b"ok")
    await eventually(lambda: gateway.pool.open_connections == 0)


async def test_idle_connections_age(stage: MakeStage, backend: MakeBackend) -> None:
    server = backend(replying(ok()))
    gateway = await stage(idle_seconds=0.05)
    gateway.warm(server)
    await gateway.ask(post())
    await eventually(lambda: server.open == 0)
    assert not any(gateway.pool._idle.values())


async def test_slow_reader_stops_the_backend(stage: MakeStage, backend: MakeBackend) -> None:
    sent = 0
    total = 64 * 1024 * 1024

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal sent
        await read_request(reader)
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % total)
        while sent < total:
            writer.write(b"x" * 65536)
            sent += 65536
            await writer.drain()

    gateway = await stage()
    gateway.warm(backend(handler))
    reader, writer = await gateway.connect()
    writer.write(post())
    head = await read_head(reader)
    assert head.startswith(b"HTTP/1.1 200 ")
    before = -1
    while before != sent:
        before = sent
        await asyncio.sleep(0.3)
    assert sent < total
    left = total
    while left:
        left -= len(await asyncio.wait_for(reader.read(1 << 20), PATIENCE))
    assert sent == total


async def test_slow_backend_stops_the_client(stage: MakeStage, backend: MakeBackend) -> None:
    total = 64 * 1024 * 1024
    go = asyncio.Event()
    got = 0

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal got
        await read_head(reader)
        await go.wait()
        while got < total:
            got += len(await reader.read(1 << 20))
        writer.write(ok())

    gateway = await stage()
    gateway.warm(backend(handler))
    reader, writer = await gateway.connect()
    writer.write(b"POST / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % total)
    sent = 0

    async def send() -> None:
        nonlocal sent
        while sent < total:
            writer.write(b"x" * 65536)
            sent += 65536
            await writer.drain()

    sending = asyncio.create_task(send())
    before = -1
    while before != sent:
        before = sent
        await asyncio.sleep(0.3)
    assert sent < total
    assert gateway.budget.used <= 2 * 1024 * 1024
    go.set()
    await asyncio.wait_for(sending, PATIENCE)
    assert (await asyncio.wait_for(reader.read(-1), PATIENCE)).endswith(b"ok")
    assert got == total


async def test_pipelining_client_that_reads_nothing_stops_the_backend(
    stage: MakeStage, backend: MakeBackend
) -> None:
    """Each response alone is over the mark at which the client counts as slow."""
    answered = 0

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal answered
        while True:
            await read_request(reader)
            writer.write(ok(b"x" * 100_000))
            await writer.drain()
            answered += 1

    gateway = await stage()
    gateway.warm(backend(handler))
    _, writer = await gateway.connect()
    writer.transport.pause_reading()  # type: ignore[attr-defined]
    writer.write(post(close=False) * 400)
    await eventually(lambda: answered)
    before = -1
    while before != answered:
        before = answered
        await asyncio.sleep(0.3)
    assert answered < 250
    writer.transport.abort()
