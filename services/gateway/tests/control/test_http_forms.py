"""HTTP as clients and backends really speak it (rule G4)."""

from __future__ import annotations

import asyncio

import pytest
from noctaya_gateway.listeners import model_protocol
from noctaya_gateway.settings import GatewaySettings
from noctaya_kit import eventually

from .conftest import MakeBackend, MakeStage
from .stage import PATIENCE, ok, post, read_head, read_request, replying


async def test_g4_chunked_upload_arrives_with_its_length(stage: MakeStage, backend: MakeBackend) -> None:
    seen: list[tuple[bytes, bytes]] = []

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        seen.append(await read_request(reader))
        writer.write(ok())

    gateway = await stage()
    gateway.warm(backend(handler))
    await gateway.ask(
        b"POST / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
        b'3;ext="x"\r\nabc\r\n1\r\nd\r\n0\r\nTrailer-Of: mine\r\n\r\n'
    )
    head, body = seen[0]
    assert body == b"abcd"
    assert b"\r\nContent-Length: 4\r\n" in head
    assert b"trailer-of" not in head.lower()


async def test_g4_early_hints_and_trailers_reach_who_can_take_them(
    stage: MakeStage, backend: MakeBackend
) -> None:
    raw = (
        b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n"
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nX-T: 1\r\n\r\n"
    )
    gateway = await stage()
    gateway.warm(backend(replying(raw)))
    reply = await gateway.ask(post(headers=b"TE: trailers\r\n"))
    assert reply.startswith(b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\n")
    assert reply.endswith(b"2\r\nok\r\n0\r\nX-T: 1\r\n\r\n")


async def test_own_paths_and_model_paths_mix_on_one_connection(
    stage: MakeStage, backend: MakeBackend
) -> None:
    gateway = await stage()
    gateway.warm(backend(replying(ok())))
    own = b"GET /healthz?x=1 HTTP/1.1\r\nHost: h\r\n\r\n"
    reply = await gateway.ask(own + post(close=False) + own + post())
    bodies = [part.rpartition(b"\r\n\r\n")[2] for part in reply.split(b"HTTP/1.1 200 OK")[1:]]
    assert bodies == [b'{"ok":true}', b"ok", b'{"ok":true}', b"ok"]


async def test_g4_upgrade_offer_with_a_body_is_an_ordinary_request(
    stage: MakeStage, backend: MakeBackend
) -> None:
    seen: list[tuple[bytes, bytes]] = []

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        seen.append(await read_request(reader))
        writer.write(ok())

    gateway = await stage()
    gateway.warm(backend(handler))
    offer = b"Connection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\nHTTP2-Settings: AAA\r\n"
    reader, writer = await gateway.connect()
    writer.write(b"POST / HTTP/1.1\r\nHost: h\r\n%bContent-Length: 6\r\n\r\nabc" % offer)
    await eventually(lambda: gateway.budget.used > 0)
    writer.write(b"def")
    assert (await read_head(reader)).startswith(b"HTTP/1.1 200 ")
    head, body = seen[0]
    assert body == b"abcdef"
    assert b"upgrade" not in head.lower()
    assert b"http2-settings" not in head.lower()


@pytest.mark.parametrize(
    "raw",
    [
        b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
        b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: +3\r\n\r\nabc",
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nX: a\r\n b\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nX: a\x00b\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nX: a\rb\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\nX: b\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nX : b\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: a\r\nHost: b\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/2.0\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
        b"NONSENSE\r\n\r\n",
    ],
)
async def test_g4_what_could_be_read_in_two_ways_is_refused_with_json(
    stage: MakeStage, backend: MakeBackend, raw: bytes
) -> None:
    server = backend(replying(ok()))
    gateway = await stage()
    gateway.warm(server)
    reply = await gateway.ask(raw + post())
    assert reply.startswith(b"HTTP/1.1 400 ")
    assert reply.count(b"\r\n\r\n") == 1
    assert b'"code":"bad_request"' in reply
    assert server.accepted == 0


async def test_endless_request_head_is_431(stage: MakeStage) -> None:
    gateway = await stage()
    reader, writer = await gateway.connect()
    writer.write(b"GET / HTTP/1.1\r\nHost: h\r\n")
    for _ in range(300):
        writer.write(b"X-A: " + b"a" * 2000 + b"\r\n")
    assert (await read_head(reader)).startswith(b"HTTP/1.1 431 ")


@pytest.mark.parametrize("tail", [b"0\r\n", b"1;ext="], ids=["trailers", "chunk extension"])
@pytest.mark.parametrize("endless", [b"X: y\r\n" * 1000, b"z" * 6000], ids=["lines", "one line"])
async def test_g5_endless_trailers_and_extensions_are_refused(
    stage: MakeStage, tail: bytes, endless: bytes
) -> None:
    gateway = await stage()
    reader, writer = await gateway.connect()
    writer.write(b"POST /v1/responses HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n" + tail)
    await writer.drain()
    for _ in range(100):
        writer.write(endless)
    head = await read_head(reader)
    assert head.startswith((b"HTTP/1.1 431 ", b"HTTP/1.1 400 "))


@pytest.mark.parametrize("endless", [b"X: y\r\n" * 1000, b"z" * 6000], ids=["lines", "one line"])
async def test_endless_trailers_of_the_backend_cut_the_response(
    stage: MakeStage, backend: MakeBackend, endless: bytes
) -> None:
    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n")
        while not writer.is_closing():
            writer.write(endless)
            await writer.drain()

    gateway = await stage()
    gateway.warm(backend(handler))
    reply = await gateway.ask(post())
    assert not reply.endswith(b"0\r\n\r\n")


async def test_idle_connection_is_closed_in_time_and_a_busy_one_is_not(
    stage: MakeStage, backend: MakeBackend
) -> None:
    answer = asyncio.Event()

    async def handler(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            head, _ = await read_request(reader)
            if head.startswith(b"POST /slow"):
                await answer.wait()
            writer.write(ok())

    gateway = await stage(header_timeout=0.1, client_idle=75)  # counts hundredths of a second
    gateway.warm(backend(handler))
    idle, idle_writer = await gateway.connect()
    idle_writer.write(post(close=False))
    await read_head(idle)
    busy, busy_writer = await gateway.connect()
    busy_writer.write(post(path=b"/slow"))
    assert await asyncio.wait_for(idle.read(-1), PATIENCE) == b"ok"
    answer.set()
    assert (await asyncio.wait_for(busy.read(-1), PATIENCE)).endswith(b"ok")


async def test_idle_connections_outlive_those_of_common_load_balancers(stage: MakeStage) -> None:
    """Envoy keeps them for an hour, Google's for ten minutes; both answer 502 when it ends first."""
    settings = GatewaySettings(backend_url="http://backend")
    protocol = model_protocol((await stage()).dispatcher, idle_timeout=settings.idle_timeout)
    assert -protocol.idle_age > 3600


async def test_head_that_does_not_end_is_dropped_in_time(stage: MakeStage) -> None:
    gateway = await stage(header_timeout=0.1)
    assert await gateway.ask(b"POST / HTTP/1.1\r\nHo") == b""
