"""G23: a request waits in the gateway until a replica has room, and clients take turns."""

from __future__ import annotations

import asyncio
import json
import re
from typing import Any

import pytest
from noctaya_kit import eventually

from .harness.backend import Call, FakeBackend, hold
from .harness.client import Client, open_client, request_bytes
from .harness.pairs import Pair, answers, marks
from .harness.services import name_model

NOTABLE_WAIT = 0.02
"""Seconds. The gateway does not count a wait of less than half of this."""


async def busy(two: Pair, **fields: Any) -> FakeBackend:
    """Start a model with room for one request, whose engine answers when the test says so."""
    await two.start(awake=True, **{"concurrency": 1, **fields})
    two.engine.script = hold
    return two.engine


async def send(two: Pair, client: str, *names: object, **members: Any) -> list[Client]:
    """Send a request for each name, each once the gateway has the one before."""
    sent = []
    for name in names:
        pending = (await two.rig.services())[two.model].pending
        sent.append(await open_client(two.rig.gateway.port))
        body = json.dumps({"model": two.model, "user": name, **members}).encode()
        sent[-1].request(body=body, headers=[(b"User-Agent", client.encode())])
        await two.rig.shows(two.model, pending=pending + 1)
    return sent


def finish(call: Call) -> object:
    call.reply()
    call.finish()
    return json.loads(call.data)["user"]


async def add_replica(two: Pair, script: Any = hold) -> FakeBackend:
    other = two.rig.backends[f"{two.model}-replica"] = FakeBackend()
    other.script = script
    await other.start()
    two.rig.describe(two.model, backendEndpoints=[two.engine.endpoint, other.endpoint])
    await two.rig.shows(two.model, ready_endpoints=2)
    return other


@pytest.mark.parametrize("mode", ["keepalive", "reject"])
async def test_g23_another_client_is_next_and_each_keeps_its_order(two: Pair, mode: str) -> None:
    engine = await busy(two, coldstartMode=mode)
    clients = [*await send(two, "batch", 1, 2, 3), *await send(two, "chat", "hi")]
    assert len(engine.calls) == 1
    await asyncio.sleep(NOTABLE_WAIT)
    assert [finish(await engine.call(number)) for number in (1, 2, 3, 4)] == [1, "hi", 2, 3]
    replies = [await client.reply() for client in clients]
    assert {(reply.status, reply.head.one("x-noctaya-cold-start")) for reply in replies} == {(200, None)}
    usage = (await two.usage(two.model)).total
    assert (usage.waited, usage.busy_waited, two.other.calls) == (3, 3, [])


async def test_g23_the_gateway_shows_who_waits_for_whom(two: Pair) -> None:
    engine = await busy(two)
    clients = await send(two, "batch/1.0 (my-laptop)", 1, 2, 3)
    for name in "abc":
        clients += await send(two, name, name)
    listed = (await two.rig.services())[two.model]
    assert (listed.running, listed.room, listed.waiting, listed.held) == (1, 1, 5, 0)
    assert [(each.name, each.running, each.waiting) for each in listed.clients] == [
        ("127.0.0.1 (batch/1.0)", 1, 2),
        ("127.0.0.1 (a)", 0, 1),
        ("127.0.0.1 (b)", 0, 1),
    ]
    assert await shown(two, "running", "room", "waiting", "held") == [1, 1, 5, 0]
    await asyncio.sleep(NOTABLE_WAIT)
    for number in range(1, 7):
        finish(await engine.call(number))
    for client in clients:
        await client.reply()
    assert (await two.rig.services())[two.model].clients == ()
    assert await shown(two, "line_wait_seconds_count", "activation_wait_seconds_count") == [5, 0]


async def shown(two: Pair, *names: str) -> list[float]:
    """Read metrics of the model."""
    client = await open_client(two.rig.gateway.port)
    client.request(b"GET", b"/metrics")
    page = (await client.reply()).body.data.decode()
    found = dict(re.findall(rf'noctaya_gateway_(\w+){{[^}}]*service="{two.model}"}} (\S+)', page))
    return [float(found[name]) for name in names]


async def test_g23_a_full_line_refuses_the_newest_request_of_the_client_with_the_most(two: Pair) -> None:
    engine = await busy(two, maxQueue=4)
    two.rig.describe(two.model, fallback="")
    await two.rig.shows(two.model, fallback="")
    batch = await send(two, "batch", 1, 2, 3, 4)
    assert (await two.ask(headers=[(b"User-Agent", b"batch")])).status == 429
    chat = await open_client(two.rig.gateway.port)
    chat.request(body=json.dumps({"model": two.model, "user": "hi"}).encode())
    assert (await batch[-1].reply()).status == 429
    assert [finish(await engine.call(number)) for number in (1, 2, 3, 4)] == [1, "hi", 2, 3]


async def test_g23_a_stream_in_a_moving_line_gets_heartbeats_and_no_timeout(two: Pair) -> None:
    engine = await busy(two, activationTimeout="50ms", heartbeatInterval="20ms")
    _, second = await send(two, "batch", 1, 2, stream=True)
    assert (await second.head()).status == 200
    for _ in range(10):
        assert (await second.chunk()).startswith(b":")
    engine.script = name_model
    finish(engine.calls[0])
    assert b"[DONE]" in (await second.stream_to_end()).data


async def test_g23_a_new_replica_takes_from_the_backlog_and_a_killed_one_loses_only_its_own(
    two: Pair,
) -> None:
    engine = await busy(two)
    clients = await send(two, "batch", *range(5))
    other = await add_replica(two)
    call = await other.call()
    await engine.stop()
    assert (await clients[0].reply()).status == 502
    other.script = name_model
    assert finish(call) == 1
    assert [(await client.reply()).status for client in clients[1:]] == [200] * 4


async def test_g23_a_client_that_leaves_frees_its_room_and_its_place(two: Pair) -> None:
    engine = await busy(two)
    first, second, _ = await send(two, "batch", 1, 2, 3)
    second.leave()
    await two.rig.shows(two.model, pending=2)
    first.leave()
    assert finish(await engine.call(2)) == 3


async def test_g23_what_does_not_run_the_model_needs_no_room(two: Pair) -> None:
    engine = await busy(two)
    await send(two, "batch", 1, 2)
    engine.script = name_model
    assert (await two.ask(target=b"/v1/messages/count_tokens")).status == 200


@pytest.mark.parametrize("slow", ["reader", "upload"])
async def test_g23_a_slow_client_holds_no_room(two: Pair, slow: str) -> None:
    engine = await busy(two)
    client = await open_client(two.rig.gateway.port, receive_buffer=4096)
    if slow == "reader":
        client.wire.pause()
        client.request(body=json.dumps({"model": two.model}).encode())
        call = await engine.call()
        call.send_event_stream_head()
        call.send_chunk(b"data: %b\n\n" % (b"a" * 2**24))
    else:
        engine.read_bodies = False
        body = json.dumps({"model": two.model, "prompt": "a" * 17 * 2**20}).encode()
        client.send(request_bytes(body=body)[: 2**21])
        call = await engine.call()
        reading = asyncio.create_task(call.read_body())
    engine.script, engine.read_bodies = name_model, True
    assert (await two.ask()).status == 200
    if slow == "upload":
        reading.cancel()


async def test_g23_ollamas_routes_wait_in_the_same_line(two: Pair) -> None:
    engine = await busy(two, modelDescription='{"engine":"vllm"}')
    await send(two, "batch", 1, 2)
    chat = await open_client(two.rig.gateway.port)
    body = {"model": two.model, "messages": [{"role": "user", "content": "hi"}]}
    chat.request(target=b"/api/chat", body=json.dumps(body).encode())
    await two.rig.shows(two.model, pending=3)
    assert len(engine.calls) == 1
    finish(engine.calls[0])
    assert b"messages" in (await engine.call(2)).data


async def test_g23_a_replica_that_fails_at_once_gets_few_requests(two: Pair) -> None:
    await two.start(awake=True)
    failing = await add_replica(two, answers({}, b"500 No"))
    two.engine.script = hold
    clients = []
    for number in range(1, 41):
        clients.append(await open_client(two.rig.gateway.port))
        clients[-1].request(body=json.dumps({"model": two.model}).encode())
        await eventually(lambda sent=number: len(two.engine.calls + failing.calls) == sent)
    assert 1 <= len(failing.calls) < 20  # a stalled machine gives it further trials


async def test_g23_the_fallback_answers_after_overflow_after(two: Pair) -> None:
    await busy(two, overflowAfter="200ms")
    await send(two, "batch", 1)
    started = asyncio.get_running_loop().time()
    assert marks(await two.ask()) == (two.spare, two.spare, "full")
    assert asyncio.get_running_loop().time() - started > 0.19
    await two.rig.shows(two.model, pending=1)


async def test_g23_what_the_fallback_answers_is_load_until_it_ends(two: Pair) -> None:
    await busy(two, overflowAfter="10ms")
    two.other.script = hold
    await send(two, "batch", 1)
    for number in (1, 2):
        client = await open_client(two.rig.gateway.port)
        client.request(body=json.dumps({"model": two.model, "user": number}).encode())
        await two.other.call(number)
    await two.rig.shows(two.model, pending=1, load=3)
    assert re.search(r"noctaya_gateway_load\S* 3.0", await two.metrics())
    client.leave()
    await two.rig.shows(two.model, load=2)
    await answers({"choices": [{"message": {"content": "hi"}}]})(two.other.calls[0])
    await two.rig.shows(two.model, load=1)


async def test_g23_requests_at_a_silent_fallback_return_as_the_model_has_room(two: Pair) -> None:
    await two.start(concurrency=1)
    two.engine.script = two.other.script = hold
    for number in (1, 2):
        (await open_client(two.rig.gateway.port)).request(
            body=json.dumps({"model": two.model, "user": 1}).encode()
        )
        await two.other.call(number)
    two.engine.set_healthy(True)
    call = await two.engine.call()
    await two.rig.shows(two.model, pending=2)
    await eventually(lambda: len(two.other.open_calls) == 1)
    finish(call)
    await two.engine.call(2)
    await eventually(lambda: not two.other.open_calls)
