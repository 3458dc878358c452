"""What comes in one read is taken in portions; nobody notices but those who would have waited."""

from __future__ import annotations

import asyncio
from itertools import pairwise
from typing import Any

from noctaya_kit import eventually
from uvicorn.server import ServerState

from .conftest import MakeBackend, MakeStage
from .stage import PATIENCE, post, read_head
from .test_splits import Wire

REQUESTS = 1700
LISTING = b"GET /v1/models HTTP/1.1\r\nHost: h\r\n\r\n"
EARLY = b"frame" * 2000


async def connection(stage: MakeStage) -> tuple[Any, Wire]:
    """A client's connection, and where its answers go."""
    config = (await stage()).server._config
    client: Any = config.http_protocol_class(config=config, server_state=ServerState(), app_state={})  # type: ignore[call-arg]
    wire = Wire()
    client.connection_made(wire)
    return client, wire


async def test_thousands_of_requests_in_one_read_let_others_have_their_turn(stage: MakeStage) -> None:
    client, wire = await connection(stage)
    client.data_received(LISTING * REQUESTS)
    answered = [0, len(wire.written)]
    while answered[-1] < REQUESTS:
        await asyncio.sleep(0)
        answered.append(len(wire.written))
        assert answered[-1] > answered[-2], "it goes on by itself"
    *turns, last_kilobyte = (after - before for before, after in pairwise(answered))
    assert max(turns) <= 2
    assert last_kilobyte < 50
    assert all(answer.startswith(b"HTTP/1.1 200 ") for answer in wire.written)
    client.connection_lost(None)


async def test_a_refusal_after_the_whole_body_keeps_the_connection(stage: MakeStage) -> None:
    """A cold service refuses a path that wakes nothing as soon as it has the head."""
    client, wire = await connection(stage)
    client.data_received(LISTING * 3 + post(b"x" * 100_000, path=b"/nowhere", close=False))
    await eventually(lambda: len(wire.written) == 4)
    assert wire.written[-1].startswith(b"HTTP/1.1 503 ")
    assert b"connection: close" not in wire.written[-1].lower()
    client.connection_lost(None)


async def test_what_a_client_sends_behind_its_upgrade_arrives(stage: MakeStage, backend: MakeBackend) -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_head(reader)
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        writer.write(await reader.readexactly(len(EARLY)))

    gateway = await stage()
    gateway.warm(backend(echo))
    reader, writer = await gateway.connect()
    upgrade = b"GET /v1/realtime HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
    writer.write(upgrade + EARLY)
    await read_head(reader)
    assert await asyncio.wait_for(reader.readexactly(len(EARLY)), PATIENCE) == EARLY
