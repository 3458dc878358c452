"""An engine cannot fill the gateway's memory, and a large compressed answer still arrives whole."""

from __future__ import annotations

import asyncio
import gzip
import zlib
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.client.writer import ResponseWriter
from noctaya_gateway.exchange import coding, sse
from noctaya_kit import eventually

from .conftest import MakeBackend, MakeStage
from .servers import Handler, Server
from .stage import PATIENCE, Stage, ok, post, read_head, read_request, replying

MIB = 1 << 20
EVENT = b"data: " + b"a" * (MIB - 8) + b"\n\n"
GZIP = b"Content-Encoding: gzip\r\n"
EVENTS = b"Content-Type: text/event-stream\r\n"
ASKING = post(b'{"stream":true}').replace(b"HTTP/1.1", b"HTTP/1.0")
"""HTTP/1.0, so that the answer comes without chunks."""

Client = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def after_a_heartbeat(gateway: Stage, engine: Server) -> Client:
    gateway.cool(engine)
    reader, writer = await gateway.connect()
    writer.write(ASKING)
    await asyncio.wait_for(reader.readuntil(b": heartbeat\n"), PATIENCE)
    gateway.warm(engine)
    return reader, writer


async def rest(reader: asyncio.StreamReader) -> bytes:
    return (await asyncio.wait_for(reader.read(), PATIENCE)).replace(b": heartbeat\n", b"")


def unsent(gateway: Stage) -> int:
    connections = gateway.server._server.server_state.connections
    return sum(connection.transport.get_write_buffer_size() for connection in connections)


def unfinished(response: bytes) -> Handler:
    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(response)
        await reader.read()

    return handler


@pytest.mark.parametrize("level", [9, 0], ids=["in one read", "in many reads"])
async def test_a_compressed_stream_is_inflated_only_as_fast_as_the_client_reads(
    stage: MakeStage, backend: MakeBackend, level: int
) -> None:
    stream = EVENT * 32
    gateway = await stage(heartbeat_interval=0.01)
    engine = backend(replying(ok(gzip.compress(stream, level), headers=EVENTS + GZIP)))
    reader, _ = await after_a_heartbeat(gateway, engine)
    await eventually(lambda: unsent(gateway))
    assert unsent(gateway) < MIB
    assert (await rest(reader) == stream) is True


async def test_inflating_for_a_fast_client_lets_others_have_their_turn(
    stage: MakeStage, backend: MakeBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes: list[int] = []
    monkeypatch.setattr(ResponseWriter, "send_body", lambda self, data: sizes.append(len(data)))
    gateway = await stage(heartbeat_interval=0.01)
    engine = backend(replying(ok(gzip.compress(EVENT * 32), headers=EVENTS + GZIP)))
    gateway.cool(engine)
    _, writer = await gateway.connect()
    writer.write(ASKING)
    await eventually(lambda: sizes)
    gateway.warm(engine)
    async with asyncio.timeout(PATIENCE):
        while (before := sum(sizes)) < 32 * MIB:
            await asyncio.sleep(0)
            assert sum(sizes) - before <= 2 * MIB


async def test_damage_behind_what_the_client_has_read_ends_the_stream_with_an_error(
    stage: MakeStage, backend: MakeBackend
) -> None:
    damaged = gzip.compress(EVENT * 32)[:-8] + b"checksum"
    gateway = await stage(heartbeat_interval=0.01)
    reader, _ = await after_a_heartbeat(gateway, backend(replying(ok(damaged, headers=EVENTS + GZIP))))
    assert b"does not match its Content-Encoding" in (await rest(reader))[-500:]


@given(st.lists(st.integers(0, 200_000), min_size=1, max_size=3), st.lists(st.integers(0, 700), max_size=5))
def test_gzip_members_are_inflated_in_pieces_however_they_are_cut(sizes: list[int], cuts: list[int]) -> None:
    coded = b"".join(gzip.compress(b"a" * size) for size in sizes) + b"\0\0\x1f padding"
    inflater = coding.Inflater([(b"Content-Encoding", b"gzip")])
    pieces: list[bytes] = []
    for begin, end in pairwise([0, *sorted(cuts), None]):
        inflater.feed(coded[begin:end])
        pieces += iter(inflater.read, b"")
    assert sum(map(len, pieces)) == sum(sizes)
    assert all(len(piece) <= coding.PIECE for piece in pieces)
    assert inflater._coded == b"", "the padding is not kept"


@pytest.mark.parametrize(("status", "limit"), [(200, 8 * MIB), (500, 64 * 1024)])
async def test_a_document_is_not_inflated_beyond_what_is_used_of_it(
    stage: MakeStage, backend: MakeBackend, status: int, limit: int
) -> None:
    """The damage lies behind the limit, so it shows if the gateway inflates that far."""
    damaged = zlib.compress(b"a" * (limit + MIB))[:-4] + b"none"
    response = ok(damaged, headers=b"Content-Encoding: deflate\r\n").replace(b"200", b"%d" % status, 1)
    gateway = await stage(heartbeat_interval=0.01)
    reader, _ = await after_a_heartbeat(gateway, backend(replying(response)))
    assert (b"a huge document" if status == 200 else b"aaaa") in await rest(reader)


async def test_collected_documents_share_32_mib_until_their_requests_end(
    stage: MakeStage, backend: MakeBackend
) -> None:
    document = b'"' + b"a" * (7 * MIB) + b'"'
    response = ok(gzip.compress(document), headers=GZIP)
    gateway = await stage(heartbeat_interval=0.01)
    before = sse.Reframing.collected
    holders = []
    for number in range(1, 5):
        holders.append(await after_a_heartbeat(gateway, backend(unfinished(response[:-1]))))
        held = before + number * len(document)
        await eventually(lambda: sse.Reframing.collected == held)  # noqa: B023
    reader, _ = await after_a_heartbeat(gateway, backend(replying(response)))
    assert b"a huge document" in await rest(reader)
    for _, writer in holders:
        writer.transport.abort()
    await eventually(lambda: sse.Reframing.collected == before)
    reader, _ = await after_a_heartbeat(gateway, backend(replying(response)))
    assert (await rest(reader) == b"data: " + document + b"\n\ndata: [DONE]\n\n") is True
    assert sse.Reframing.collected == before


@pytest.mark.parametrize(
    ("response", "status"),
    [
        (ok(headers=b"a: b\r\n" * 255), 200),
        (ok(headers=b"a: b\r\n" * 256), 502),
        (b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 2560, 502),
        (b"HTTP/1.1 200 OK\r\na: " + b"b" * 640 * 1024, 502),
    ],
    ids=["256", "257", "endless headers", "endless line"],
)
async def test_the_head_of_a_response_is_bounded(
    stage: MakeStage, backend: MakeBackend, response: bytes, status: int
) -> None:
    gateway = await stage()
    gateway.warm(backend(unfinished(response)))
    reader, writer = await gateway.connect()
    writer.write(post())
    assert (await read_head(reader)).startswith(b"HTTP/1.1 %d " % status)
