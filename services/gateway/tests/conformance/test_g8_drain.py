"""G8: drain is real: no rollout truncates a stream, and the process ends cleanly and soon."""

from __future__ import annotations

import asyncio
import signal
import time
from pathlib import Path

import grpc
import pytest
from noctaya_gateway.lifecycle import LINE_INTERVAL
from noctaya_kit import eventually
from noctaya_kit.keda import Keda

from .conftest import COLD, Start
from .harness.backend import SSE_PIECES, Call, hold
from .harness.client import STREAM_BODY, ask, connected, open_client
from .harness.events import error_tail, split_heartbeats
from .harness.rig import Rig
from .test_asleep import put
from .test_g3_websocket import REALTIME, UPGRADE, accept
from .test_g13_turns import activity, drain

SSE = b"".join(SSE_PIECES)
LONG_DRAIN = {"NOCTAYA_DRAIN_TIMEOUT": "10m"}
"""Far longer than a test waits for the end."""


async def readyz(rig: Rig) -> int:
    return (await ask(rig.gateway.port, b"GET", b"/readyz", body=None)).status


async def refuses(port: int) -> bool:
    try:
        _, writer = await asyncio.open_connection("127.0.0.1", port)
    except ConnectionRefusedError:
        return True
    except ConnectionResetError:  # the listener is closing
        return False
    writer.close()
    return False


async def test_g8_twenty_streams_end_whole_and_the_exit_is_0(start: Start) -> None:
    rig = await start(NOCTAYA_LAME_DUCK="300ms", NOCTAYA_DRAIN_TIMEOUT="10m")

    async def slow(call: Call) -> None:
        await call.stream([*SSE_PIECES[:1] * 20, *SSE_PIECES], pause=0.1)

    rig.backend.script = slow
    clients = [await open_client(rig.gateway.port) for _ in range(20)]
    for client in clients:
        client.request(body=STREAM_BODY)
    await rig.backend.call(20)
    rig.gateway.terminate()
    for client in clients:
        await client.head()
    bodies = await asyncio.gather(*(client.stream_to_end() for client in clients))
    assert all(body.complete and body.data.endswith(SSE) for body in bodies)
    for client in clients:
        client.leave()
    assert await rig.gateway.exit_code() == 0


async def test_g8_lame_duck_fails_readiness_and_still_accepts(start: Start) -> None:
    rig = await start(NOCTAYA_LAME_DUCK="10m")
    assert await readyz(rig) == 200
    rig.gateway.terminate()

    async def failing() -> bool:
        return await readyz(rig) == 503

    await eventually(failing)
    assert (await ask(rig.gateway.port, b"GET", b"/healthz", body=None)).status == 200
    assert (await ask(rig.gateway.port, b"GET", b"/health", body=None)).status == 503
    assert (await rig.gateway.ask()).status == 200
    rig.gateway.signal(signal.SIGINT)  # a person does not wait for load balancers
    assert await rig.gateway.exit_code() == 0
    with pytest.raises(OSError):
        await open_client(rig.gateway.port)


async def test_g8_an_idle_gateway_does_not_wait_for_its_drain_budget(start: Start) -> None:
    rig = await start(**LONG_DRAIN)
    idle = await open_client(rig.gateway.port)
    assert (await idle.exchange()).status == 200
    rig.gateway.terminate()
    assert await rig.gateway.exit_code() == 0
    await idle.wire.ended()


async def test_g8_connected_keda_does_not_hold_up_the_end(start: Start) -> None:
    rig = await start(**LONG_DRAIN)
    async with Keda(rig.gateway.scaler_address) as keda:
        keda.watch()
        await keda.said(False)
        rig.gateway.terminate()
        assert await keda.stream_ended() is grpc.StatusCode.OK
        assert await rig.gateway.exit_code() == 0


async def test_g8_keda_is_let_go_when_another_gateway_takes_over(start: Start) -> None:
    """It would hear of no request to the new gateway as long as it is connected with the old one."""
    rig = await start(NOCTAYA_LAME_DUCK="1s", **LONG_DRAIN)
    rig.backend.script = hold
    async with connected(rig.gateway.port) as client:
        client.request()
        call = await rig.backend.call()
        async with Keda(rig.gateway.scaler_address) as keda:
            keda.watch()
            await keda.said(True)
            rig.gateway.terminate()
            assert await keda.stream_ended() is grpc.StatusCode.OK
            await eventually(lambda: refuses(rig.gateway.scaler_port), what="the scaler's port is closed")
        call.reply()
        assert (await client.reply()).status == 200
    assert await rig.gateway.exit_code() == 0


async def test_g8_keda_is_kept_while_a_model_starts_for_held_requests(start: Start) -> None:
    rig = await start(healthy=False, NOCTAYA_LAME_DUCK="100ms", **LONG_DRAIN, **COLD)
    async with connected(rig.gateway.port) as client, Keda(rig.gateway.scaler_address) as keda:
        keda.watch()
        client.request()
        await keda.said(True)
        rig.gateway.terminate()
        await keda.said(True, after=time.monotonic() + 1)
        rig.backend.script = hold
        rig.backend.set_healthy(True)
        call = await rig.backend.call()
        assert await keda.stream_ended() is grpc.StatusCode.OK
        call.reply()
        assert (await client.reply()).status == 200
    assert await rig.gateway.exit_code() == 0


async def test_g8_a_backlog_outlasts_the_drain_budget_and_a_restart_of_the_engine(start: Start) -> None:
    """An edit of a model replaces its gateway and its engine at the same time."""
    rig = await start(
        NOCTAYA_CONCURRENCY="1", NOCTAYA_BACKLOG_TIMEOUT="10m", NOCTAYA_DRAIN_TIMEOUT="0s", **COLD
    )
    rig.backend.script = hold
    clients = [await open_client(rig.gateway.port) for _ in range(4)]
    for count, client in enumerate(clients, 1):
        client.request()
        await rig.holds(count)
    async with Keda(rig.gateway.scaler_address) as keda:
        keda.watch()
        await keda.said(True)
        rig.gateway.terminate()
        await keda.said(True, after=time.monotonic() + 1)
        rig.gateway.lines.clear()
        rig.backend.set_healthy(False)
        await eventually(lambda: "no backend is ready any more" in str(rig.gateway.lines))
        await keda.said(True, after=time.monotonic() + 2 * LINE_INTERVAL)
        rig.backend.set_healthy(True)
        for number, client in enumerate(clients[:-1], 1):
            call = await rig.backend.call(number)
            call.reply()
            call.finish()
            assert (await client.reply()).status == 200
    assert (await clients[-1].reply()).error["code"] == "draining", "a running answer has only the budget"
    assert await rig.gateway.exit_code() == 0


async def test_g8_the_backlog_timeout_is_a_bound(start: Start) -> None:
    rig = await start(healthy=False, NOCTAYA_BACKLOG_TIMEOUT="300ms", NOCTAYA_DRAIN_TIMEOUT="0s", **COLD)
    async with connected(rig.gateway.port) as client:
        client.request()
        await rig.holds(1)
        rig.gateway.terminate()
        assert (await client.reply()).error["code"] == "draining"


async def test_g8_a_new_gateway_counts_a_running_model_as_used_until_the_old_one_is_gone(
    start: Start,
) -> None:
    drains, gone = await start(NOCTAYA_PREDECESSOR_DRAIN="10m"), await start(NOCTAYA_PREDECESSOR_DRAIN="1s")
    assert await drains.gateway.demand() == 1

    async def unused() -> bool:
        return await gone.gateway.demand() == 0

    await eventually(unused)


@pytest.mark.parametrize("kind", ["plain", "stream"])
async def test_g8_held_requests_are_served_when_the_model_wakes_during_the_drain(
    start: Start, kind: str
) -> None:
    rig = await start(healthy=False, NOCTAYA_DRAIN_TIMEOUT="10m", **COLD)
    async with connected(rig.gateway.port) as client:
        client.request(body=STREAM_BODY if kind == "stream" else b"{}")
        await rig.holds(1)
        rig.gateway.terminate()
        await asyncio.sleep(0.6)
        rig.backend.set_healthy(True)
        reply = await client.reply()
        assert reply.status == 200
        assert reply.body.complete
        if kind == "stream":
            assert split_heartbeats(reply.data)[1] == SSE
    assert await rig.gateway.exit_code() == 0


async def test_g8_held_requests_are_told_when_the_drain_budget_ends(start: Start) -> None:
    rig = await start(healthy=False, NOCTAYA_DRAIN_TIMEOUT="1s", **COLD)
    plain, stream = await open_client(rig.gateway.port), await open_client(rig.gateway.port)
    plain.request()
    stream.request(body=STREAM_BODY)
    await stream.head()
    await rig.holds(2)
    rig.gateway.terminate()
    reply = await plain.reply()
    assert reply.status == 503
    assert reply.error["code"]
    body = await stream.stream_to_end()
    assert body.complete
    assert error_tail(split_heartbeats(body.data)[1])["code"]
    assert await rig.gateway.exit_code() == 0


async def test_g8_requests_that_a_stop_or_turn_holds_are_refused_at_once(
    start: Start, tmp_path: Path
) -> None:
    """The files of a terminating Pod stay as they are, so this gateway would never see the drain end."""
    notice = tmp_path / "notice"
    rig = await start(NOCTAYA_PREWARMING_FILE=str(notice), **LONG_DRAIN, **COLD)
    rig.backend.script = hold
    async with connected(rig.gateway.port) as running, connected(rig.gateway.port) as held:
        running.request()
        call = await rig.backend.call()
        put(notice, drain())
        await activity(rig)
        held.request()
        await rig.holds(2)
        rig.gateway.terminate()
        reply = await held.reply()
        assert (reply.status, reply.error["code"], reply.head.one("retry-after")) == (503, "draining", b"1")
        call.reply()
        assert (await running.reply()).status == 200
    assert await rig.gateway.exit_code() == 0


async def test_g8_a_request_that_needs_a_start_after_keda_was_let_go_is_refused_at_once(start: Start) -> None:
    rig = await start(**LONG_DRAIN, **COLD)
    async with connected(rig.gateway.port) as client:
        client.request(headers=[(b"Content-Length", b"2")], body=None)
        client.send(b"{")
        await eventually(lambda: rig.gateway.metric("noctaya_gateway_buffered_bytes"))
        rig.gateway.terminate()
        await eventually(lambda: refuses(rig.gateway.scaler_port), what="the scaler's port is closed")
        await rig.backend.stop()
        client.send(b"}")
        reply = await client.reply()
        assert (reply.status, reply.error["code"]) == (503, "draining")
    assert await rig.gateway.exit_code() == 0


async def test_g8_the_drain_budget_is_a_bound(start: Start) -> None:
    rig = await start(NOCTAYA_DRAIN_TIMEOUT="1s")

    async def endless(call: Call) -> None:
        call.send_event_stream_head()
        while call.wire.open:
            call.send_chunk(b"data: {}\n\n")
            await asyncio.sleep(0.05)

    rig.backend.script = endless
    async with connected(rig.gateway.port) as client:
        client.request(body=STREAM_BODY)
        await client.head()
        begun = time.monotonic()
        rig.gateway.terminate()
        body = await client.stream_to_end()
        assert await rig.gateway.exit_code() == 0
        assert time.monotonic() - begun > 0.9
        assert body.complete
        assert error_tail(body.data)["code"] == "draining"


async def test_g8_requests_on_kept_connections_are_told_to_close_while_draining(start: Start) -> None:
    rig = await start(NOCTAYA_LAME_DUCK="10m")
    async with connected(rig.gateway.port) as client:
        assert (await client.exchange()).status == 200
        rig.gateway.terminate()

        async def failing() -> bool:
            return await readyz(rig) == 503

        await eventually(failing)
        reply = await client.exchange()
        assert reply.status == 200
        assert (reply.head.one("connection") or b"").lower() == b"close"


async def test_g8_sigint_drains_as_well(start: Start) -> None:
    rig = await start()
    rig.gateway.signal(signal.SIGINT)
    assert await rig.gateway.exit_code() == 0


async def test_g8_an_open_websocket_is_cut_at_the_end_of_the_budget(start: Start) -> None:
    rig = await start(NOCTAYA_DRAIN_TIMEOUT="1s")
    rig.backend.script = accept
    async with connected(rig.gateway.port) as client:
        client.request(b"GET", REALTIME, body=None, headers=UPGRADE)
        assert (await client.head()).status == 101
        begun = time.monotonic()
        rig.gateway.terminate()
        assert await client.wire.ended() - begun > 0.9
        assert await rig.gateway.exit_code() == 0


async def test_g8_a_body_being_sent_when_the_drain_begins_is_still_served(start: Start) -> None:
    rig = await start(NOCTAYA_LAME_DUCK="200ms", NOCTAYA_DRAIN_TIMEOUT="10m")
    async with connected(rig.gateway.port) as client:
        client.request(headers=[(b"Content-Length", b"10")], body=None)
        client.send(b"01234")
        await eventually(lambda: rig.gateway.metric("noctaya_gateway_buffered_bytes"))
        rig.gateway.terminate()
        await asyncio.sleep(0.8)
        client.send(b"56789")
        assert (await client.reply()).status == 200
    assert await rig.gateway.exit_code() == 0
    assert rig.backend.calls[0].data == b"0123456789"


async def test_g8_an_interrupt_ends_the_waiting_and_a_repeated_sigterm_does_not(start: Start) -> None:
    """Ctrl-C is a person; a kubelet that restarts repeats its SIGTERM."""
    rig = await start(NOCTAYA_DRAIN_TIMEOUT="10m")
    rig.backend.script = hold
    async with connected(rig.gateway.port) as client:
        client.request()
        await rig.backend.call()
        await rig.gateway.begin_drain()
        rig.gateway.terminate()
        await asyncio.sleep(0.5)
        assert rig.gateway.running
        rig.gateway.signal(signal.SIGINT)
        reply = await client.reply()
        assert (reply.status, reply.error["code"]) == (503, "draining")
        assert await rig.gateway.exit_code() == 0
        await client.wire.ended()
