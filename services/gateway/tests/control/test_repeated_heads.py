"""A connection that knows a head passes on the same bytes as one that parses every head."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from noctaya_gateway.backends.connection import UpstreamConnection
from noctaya_gateway.client.head_pattern import FIRST_PATTERN
from noctaya_gateway.client.request import NOTABLE, Request, RequestPattern
from noctaya_kit import eventually
from uvicorn.server import ServerState

from .servers import refusing_address
from .stage import Stage, ok, post
from .test_splits import Wire, split

LINES = (
    *(b"Date: Fri, 25 Dec 2026 10:00:00 GMT", b"X-Request-Id: abc", b"traceparent: 00-1-2-01", b"X-Empty: "),
    *(b"Connection: keep-alive", b"Connection: date, traceparent", b"X-Forwarded-For: 10.0.0.9"),
    *(b"Content-Type: text/event-stream", b"Content-Encoding: gzip", b"Expect: 100-continue", b"X-A:b "),
    *(b"TE: trailers", b"Authorization: Bearer k", b"Upgrade: h2c\r\nConnection: upgrade"),
)
INSERTS = (
    *(b"", b"0", b"7", b"9" * 20, b"x", b"x" * 200, b" ", b"\t", b"+", b"_", b"\0", b"\x7f", b"\xff"),
    *(b"\r", b"\n", b"\r\n", b"\r\n\r\n", b"\r\nTransfer-Encoding: chunked", b"\r\nContent-Length: 1"),
)
HEADERS = st.lists(st.sampled_from(LINES).map(lambda line: line + b"\r\n"), max_size=3).map(b"".join)
CHANGES = st.tuples(st.integers(0, 30), st.sampled_from(INSERTS))
CUTS = st.lists(st.integers(-12, -1), max_size=2)
BODY = b"0123456789"
ASK = post(close=False)


class Connections:
    """A client's connection and a backend's, on transports that keep what is written."""

    def __init__(self, stage: Stage) -> None:
        address, pool, config = refusing_address(), stage.pool, stage.server._config
        stage.balancer.set_addresses([address])
        stage.balancer.mark(address, ready=True)
        self.stage, self.to_backend, self.to_client = stage, Wire(), Wire()
        self.backend = UpstreamConnection(address, on_idle=pool._on_idle, on_gone=pool._on_gone)
        self.backend.connection_made(self.to_backend)  # type: ignore[arg-type]
        pool._on_idle(self.backend)
        self.client: Any = config.http_protocol_class(config=config, server_state=ServerState(), app_state={})  # type: ignore[call-arg]
        self.client.connection_made(self.to_client)
        self.client._linger = self.client._close

    def exchange(self, request: Sequence[bytes], response: Sequence[bytes]) -> None:
        forwarded = len(self.to_backend.written)
        for piece in request:
            self.client.data_received(piece)
        for piece in response:
            if len(self.to_backend.written) > forwarded and not self.to_backend.closed:
                self.backend.data_received(piece)

    def transcript(self) -> list[tuple[bytes, bool]]:
        """What each side got, without the gateway's own ids and dates, and whether it was closed."""
        own = re.compile(rb"[0-9a-f]{16}-[0-9a-f]+|\ndate: [^\r]+")
        wires = self.to_backend, self.to_client
        return [(own.sub(b"", b"".join(wire.written)), wire.closed) for wire in wires]


@asynccontextmanager
async def connections(keys: Path | None = None) -> AsyncIterator[Connections]:
    stage = Stage(keys=keys)
    await stage.server.start()
    pair = Connections(stage)
    try:
        yield pair
    finally:
        pair.client.connection_lost(None)
        await stage.close()


def changed(message: bytes, place: int, insert: bytes) -> bytes:
    """`message` with `insert` at its start, its end, or either end of a header's value."""
    places = [found.start() for found in re.finditer(rb"^|(?<=: )|(?=\r\n)|\Z", message)]
    at = places[place % len(places)]
    return message[:at] + insert + message[at:]


async def compare(usual: tuple[bytes, bytes], request: Sequence[bytes], response: Sequence[bytes]) -> None:
    transcripts = []
    for learns in (False, True):
        async with connections() as pair:
            if not learns:
                pair.client._until_pattern = pair.backend._until_pattern = 1000
            for _ in range(FIRST_PATTERN):
                pair.exchange(usual[:1], usual[1:])
            pair.exchange(request, response)
            pair.exchange(usual[:1], usual[1:])
            transcripts.append(pair.transcript())
    assert transcripts[0] == transcripts[1]


@given(headers=HEADERS, change=CHANGES, cuts=CUTS)
@example(headers=b"X-Request-Id: abc\r\n", change=(5, b"\r\nTransfer-Encoding: chunked"), cuts=[])
@example(headers=b"", change=(-1, b"x"), cuts=[-5])
@example(headers=b"", change=(-3, b"0"), cuts=[])
def test_a_request_is_read_as_the_parser_reads_it(
    headers: bytes, change: tuple[int, bytes], cuts: list[int]
) -> None:
    request = changed(post(BODY, headers=headers, close=False), *change)
    asyncio.run(compare((post(headers=headers, close=False), ok()), split(request, cuts), [ok()]))


@given(headers=HEADERS, change=CHANGES, cuts=CUTS)
@example(headers=b"", change=(-1, b"x"), cuts=[-5])
@example(headers=b"", change=(-1, b"\r\n"), cuts=[-5])
def test_a_response_is_read_as_the_parser_reads_it(
    headers: bytes, change: tuple[int, bytes], cuts: list[int]
) -> None:
    response = changed(ok(BODY, headers=headers), *change)
    asyncio.run(compare((ASK, ok(headers=headers)), [ASK], split(response, cuts)))


@pytest.mark.parametrize("start", [b"POST /x HTTP/1.1\r\nX-A: ", post(ASK, close=False)[: -len(ASK)]])
async def test_a_known_head_within_another_request_begins_none(start: bytes) -> None:
    await compare((ASK, ok()), [start.replace(b"Host", b"HOST"), ASK], [ok()])
    await compare((ASK, ok()), [start, ASK], split(ok(ok()), [-len(ok())]))


def test_a_repeated_request_has_every_attribute_of_a_parsed_one() -> None:
    def parsed(value: bytes) -> Request:
        names = b"Content-Length", b"X-Request-Id", b"Traceparent"
        headers = [(b"Host", b"h"), (b"x-noctaya-progress", b"on"), *((name, value) for name in names)]
        return Request(b"POST", target, headers, NOTABLE, peer=b"10.0.0.1")

    target = b"/noctaya/no-wake/v1/x"
    expected = parsed(b"22")
    head = b"POST %b HTTP/1.1\r\n%b\r\n\r\n" % (target, b"\r\n".join(map(b": ".join, expected.headers)))
    found = RequestPattern(parsed(b"1"), target, NOTABLE).match(head)
    assert found is not None
    for name in set(Request.__slots__) - {"small_post"}:  # the parser leaves that unknown
        assert getattr(found[0], name) == getattr(expected, name), name


async def test_other_lengths_dates_and_ids_need_no_parser() -> None:
    async with connections() as pair:
        for number in range(12):
            if number == FIRST_PATTERN:
                pair.client.parser = pair.backend._parser = Mock(spec=[])
            body, headers = b"x" * (number + 1), b"date: %d\r\ntraceparent: %d\r\n" % (number, number)
            request, response = post(body, headers=headers, close=False), ok(body, headers=headers)
            pair.exchange(split(request, [-len(body)]), [response])
            for wire in (pair.to_backend, pair.to_client):
                assert headers in wire.written[-1]
                assert wire.written[-1].endswith(b"\r\n\r\n" + body)
        assert len(set(re.findall(rb"x-request-id: .+", b"".join(pair.to_backend.written)))) == 12


@pytest.mark.parametrize(("valid", "sent"), [("rotated", b"key-1"), ("key-1", b"key-2")])
async def test_a_known_head_needs_a_valid_key(tmp_path: Path, valid: str, sent: bytes) -> None:
    keys = tmp_path / "keys"
    keys.write_text("key-1")
    request = post(headers=b"Authorization: Bearer key-1\r\n", close=False)
    async with connections(keys) as pair:
        for _ in range(FIRST_PATTERN + 1):
            pair.exchange([request], [ok()])
        assert pair.to_client.written[-1].startswith(b"HTTP/1.1 200")
        keys.write_text(valid)
        loop = asyncio.get_running_loop()
        written = loop.time()
        await eventually(lambda: loop.time() > written)  # the file is looked at once for each reading
        pair.exchange([request.replace(b"key-1", sent)], [ok()])
        assert pair.to_client.written[-1].startswith(b"HTTP/1.1 401")
