"""G7: a dead pooled connection costs nothing; nothing that may have begun to run is ever sent again."""

from __future__ import annotations

import asyncio

import pytest

from .harness.backend import Call, FakeBackend
from .harness.client import connected
from .harness.message import LAST_CHUNK, chunk
from .harness.rig import Rig

DELAYED_ACK = 0.25
"""Seconds within which a kernel confirms what it got, with some to spare."""


async def closing_when_reused(backend: FakeBackend, *, after: bytes = b"", reset: bool = False) -> None:
    """Answer the first request of a connection; take the second one, work, say `after` and die."""
    served: set[int] = set()

    async def script(call: Call) -> None:
        if id(call.wire) not in served:
            served.add(id(call.wire))
            call.reply(call.data)
            return
        if after:
            call.send(after)
        await call.wire.silent(DELAYED_ACK if reset else 0.05)
        if reset:
            call.wire.reset()
        else:
            call.wire.close()

    backend.script = script
    # Connections of earlier users have served once or more; the first to come must be fresh.
    for wire in backend.wires:
        wire.close()


async def echo(call: Call) -> None:
    call.reply(call.data)


async def fill_pool(rig: Rig) -> None:
    """One idle pooled connection."""
    assert (await rig.gateway.ask(body=b"warm-up")).status == 200
    rig.backend.calls.clear()


@pytest.mark.parametrize(("status", "reused"), [(400, True), (500, False), (503, True)])
async def test_g7_no_request_follows_a_500_on_its_connection(warm: Rig, status: int, reused: bool) -> None:
    """After an unhandled exception uvicorn answers 500, logs the traceback and only then closes."""

    async def refuse(call: Call) -> None:
        call.reply(b"No", status=b"%d No" % status)

    warm.backend.script = refuse
    assert (await warm.gateway.ask()).status == status
    warm.backend.script = echo
    assert (await warm.gateway.ask()).status == 200
    refused, answered = warm.backend.calls
    assert (answered.wire is refused.wire) == reused


@pytest.mark.parametrize(("server", "reused"), [(b"llama.cpp", False), (b"uvicorn", True)])
async def test_g7_no_request_follows_a_stream_of_llama_server(warm: Rig, server: bytes, reused: bool) -> None:
    """llama-server closes the connection a moment after a stream, without announcing it."""

    async def stream(call: Call) -> None:
        call.send_head(headers=[(b"Server", server), (b"Transfer-Encoding", b"chunked")])
        call.send_chunk(b"data: [DONE]\n\n")
        call.end_chunks()
        call.finish()

    warm.backend.script = stream
    assert (await warm.gateway.ask()).status == 200
    warm.backend.script = echo
    assert (await warm.gateway.ask()).status == 200
    streamed, answered = warm.backend.calls
    assert (answered.wire is streamed.wire) == reused


async def test_g7_a_request_that_met_a_dead_connection_is_sent_once_more(warm: Rig) -> None:
    """The backend closes an idle connection while the next request is on its way."""
    warm.backend.script = echo
    await fill_pool(warm)
    async with connected(warm.gateway.port) as client:
        assert (await client.exchange(body=b"opened")).data == b"opened"
        # One more round of its event loop: until then the kernel lists the backend's connection, which has
        # just answered, before all that happens next.
        replays = await warm.gateway.metric("noctaya_gateway_replays_total")
        warm.backend.calls.clear()
        # The gateway finds both when it goes on: first the request, then the end of the connection.
        async with warm.gateway.paused():
            client.request(body=b"next")
            for wire in warm.backend.wires:
                await wire.vanish()
        reply = await client.reply()
    assert (reply.status, reply.data) == (200, b"next")
    assert len(warm.backend.calls) == 1
    assert await warm.gateway.metric("noctaya_gateway_replays_total") == replays + 1


@pytest.mark.parametrize("reset", [False, True], ids=["closed", "reset"])
@pytest.mark.parametrize("body", [b"small", b"x" * (900 << 10)], ids=["small", "900 KiB"])
async def test_g7_a_request_that_arrived_ends_one_replica_at_most(
    warm: Rig, reset: bool, body: bytes
) -> None:
    """The engine died of the request, after it had worked on it."""
    await closing_when_reused(warm.backend, reset=reset)
    await fill_pool(warm)
    reply = await warm.gateway.ask(body=body)
    assert reply.status == 502
    assert len(warm.backend.calls) == 1


@pytest.mark.parametrize("after", [b"H", b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1 100 Continue\r\n\r\n"])
async def test_g7_nothing_is_replayed_after_a_response_byte(warm: Rig, after: bytes) -> None:
    await closing_when_reused(warm.backend, after=after)
    await fill_pool(warm)
    assert (await warm.gateway.ask()).status == 502
    assert len(warm.backend.calls) == 1


async def test_g7_a_fresh_connection_that_dies_is_not_retried(warm: Rig) -> None:
    async def die(call: Call) -> None:
        call.wire.close()

    for wire in warm.backend.wires:
        wire.close()
    await asyncio.sleep(0.1)
    warm.backend.script = die
    assert (await warm.gateway.ask()).status == 502
    assert len(warm.backend.calls) == 1


async def test_g7_a_body_that_was_streamed_is_not_replayed_in_part(warm: Rig) -> None:
    """More than the buffer went through already: the request can't be whole any more."""
    rig = warm
    await fill_pool(rig)
    rig.backend.read_bodies = False
    rig.backend.script = close_soon
    async with connected(rig.gateway.port) as client:
        client.request(headers=[(b"Transfer-Encoding", b"chunked")], body=None)
        for _ in range(30):
            client.send(chunk(b"x" * 100_000))
        await asyncio.sleep(0.2)
        client.send(LAST_CHUNK)
        reply = await client.reply()
    assert reply.status == 502
    assert len(rig.backend.calls) == 1


async def close_soon(call: Call) -> None:
    await call.wire.wait_for(lambda: len(call.wire.buffer) > 0)
    call.wire.close()


async def test_g7_idle_connections_closed_by_the_backend_are_never_seen_by_clients(warm: Rig) -> None:
    """As servers with a short keep-alive do. The next request comes with the close or a moment later."""
    warm.backend.script = echo
    async with connected(warm.gateway.port) as client:
        for number in range(60):
            reply = await client.exchange(body=b"%d" % number)
            assert (reply.status, reply.data) == (200, b"%d" % number)
            await warm.backend.calls[-1].wire.vanish()
            await asyncio.sleep(0.001 * (number % 3))


async def test_g7_connection_close_of_the_backend_is_obeyed(warm: Rig) -> None:
    async def last(call: Call) -> None:
        call.reply(headers=[(b"Connection", b"close")])
        await call.wire.ended()

    warm.backend.script = last
    for _ in range(5):
        assert (await warm.gateway.ask()).status == 200
    assert len({id(call.wire) for call in warm.backend.calls}) == 5
