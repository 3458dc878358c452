"""What clients can make the servers of scaler, operator and agent hold, before any token is checked."""

import asyncio
import contextlib
import resource
import socket
from collections.abc import AsyncIterator, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from noctaya_kit import WAIT_SECONDS, eventually
from noctaya_service.process.http_server import HttpServer
from noctaya_service.process.lifecycle import run

MIB = 1 << 20
START = b"GET / HTTP/1.1\r\nHost: test\r\n"
GET = START + b"\r\n"
POST = b"POST / HTTP/1.1\r\nHost: test\r\n"
LINE = b"a: b\r\n"
LONG = b"x" * (MIB // 2)

Client = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Site:
    """A server that answers without reading bodies, and its clients."""

    def __init__(self, **options: Any) -> None:
        self.server = HttpServer(self, listen="127.0.0.1:0", **{"header_timeout": 600, **options})
        self.requests = 0
        self.writers: list[asyncio.StreamWriter] = []

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        self.requests += 1
        body = b"x" * (8 * MIB) if scope["path"] == "/large" else b"done"
        headers = [(b"content-length", b"%d" % len(body))]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    async def send(self, data: bytes) -> Client:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.server.port)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        self.writers.append(writer)
        writer.write(data)
        return reader, writer


@contextlib.asynccontextmanager
async def serving(**options: Any) -> AsyncIterator[Site]:
    site = Site(timeout_keep_alive=600, **options)
    await site.server.start()
    try:
        async with asyncio.timeout(WAIT_SECONDS):
            yield site
    finally:
        for writer in site.writers:
            writer.transport.abort()
        await site.server.drain(0)


@pytest.mark.parametrize(
    ("request_", "status"),
    [(START + LINE * 255 + b"\r\n", 200), (START + LINE * 256 + b"\r\n", 431), (START + LINE * 2560, 431)],
    ids=["256", "257", "endless"],
)
async def test_a_head_may_have_256_headers(request_: bytes, status: int) -> None:
    async with serving() as site:
        reader, _ = await site.send(request_)
        assert (await reader.readline()).startswith(b"HTTP/1.1 %d " % status)


async def test_endless_trailers_end_the_connection() -> None:
    async with serving() as site:
        reader, _ = await site.send(POST + b"Transfer-Encoding: chunked\r\n\r\n0\r\n" + LINE * 2560)
        await reader.read()


@pytest.mark.parametrize(
    "large",
    [START + b"a: " + LONG, b"GET /" + LONG, START + b"a: " + LONG + b"\r\n\r\n"],
    ids=["header", "target", "answered"],
)
async def test_large_heads_share_8_mib_and_a_small_one_outlasts_them(large: bytes) -> None:
    async with serving() as site:
        reader, writer = await site.send(START)
        for _ in range(64):
            await site.send(large)
        await eventually(lambda: site.server.connections <= 1 + 8 * MIB // len(LONG))
        writer.write(b"\r\n")
        assert (await reader.readline()).startswith(b"HTTP/1.1 200 ")


async def test_idle_connections_leave_file_descriptors_for_a_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda kind: (32, 32))
    async with serving() as site:
        oldest, _ = await site.send(b"")
        for _ in range(100):
            await site.send(b"")
        probe, _ = await site.send(GET)
        assert (await probe.readline()).startswith(b"HTTP/1.1 200 ")
        assert site.server.connections <= 24
        assert await oldest.read() == b""


async def test_a_long_pipeline_is_answered_in_part_and_then_closed() -> None:
    async with serving() as site:
        reader, _ = await site.send(GET * 170)
        answers = await reader.read()
        assert answers.count(b"done") == site.requests == 17
        assert answers.count(b"connection: close") == 1


@pytest.mark.parametrize("more", [b"\r\n", b"x"], ids=["blank lines", "unread body"])
async def test_bytes_after_an_answer_do_not_keep_a_connection_for_ever(more: bytes) -> None:
    async with serving(header_timeout=0.5) as site:
        reader, writer = await site.send(POST + b"Content-Length: %d\r\n\r\n" % (99 if more == b"x" else 0))
        await reader.readuntil(b"done")
        writer.write(more)
        assert await reader.read() == b""


async def unread_answers_are_bounded() -> None:
    async with serving() as site:
        for number in range(1, 11):
            newest, _ = await site.send(b"GET /large HTTP/1.1\r\nHost: test\r\n\r\n")
            await newest.readuntil(b"\r\n\r\n")
            assert site.requests == number
        await eventually(lambda: site.server.connections == 4)
        await newest.readexactly(8 * MIB)


@pytest.mark.parametrize("runner", [asyncio.run, run], ids=["asyncio", "uvloop"])
def test_unread_answers_are_dropped_oldest_first(runner: Callable[[Coroutine[Any, Any, None]], None]) -> None:
    with ThreadPoolExecutor(1) as thread:  # its own loop, away from the one of the test session
        thread.submit(lambda: runner(unread_answers_are_bounded())).result()
