"""G23: a large body waits its turn like any other, unread while memory is short."""

from __future__ import annotations

import asyncio
import json

import pytest
from noctaya_kit import eventually

from .conftest import Serve
from .harness.backend import hold
from .harness.client import Client
from .harness.services import ServicesRig, name_model

BUDGET = 16 * 2**20
PHOTO = 900_000
READ = 5
"""Photos that are read: one runs, and four fill a batch's part of the budget."""


async def send(
    rig: ServicesRig, agent: bytes, size: int, *, target: bytes = b"/v1/completions", model: str = "busy"
) -> Client:
    """Send a request whose model comes last, as OpenAI's SDK writes it."""
    client = await rig.gateway.client()
    body = json.dumps({"user": agent.decode(), "prompt": "a" * size, "model": model}).encode()
    client.request(target=target, body=body, headers=[(b"User-Agent", agent)])
    return client


async def backlog(
    serve: Serve, count: int, *, target: bytes = b"/v1/completions"
) -> tuple[ServicesRig, list[Client]]:
    rig = serve(NOCTAYA_MAX_BUFFERED_BYTES=str(BUDGET))
    (await rig.add("busy", concurrency=1)).script = hold
    await rig.add("idle")
    await rig.gateway.start()
    await rig.set_healthy(busy=True, idle=True)
    batch = []
    for number in range(1, count + 1):
        batch.append(await send(rig, b"batch", PHOTO, target=target))
        await rig.shows("busy", pending=min(number, READ))
    return rig, batch


async def answer_all(rig: ServicesRig, clients: list[Client]) -> set[int]:
    engine = rig.backends["busy"]
    engine.script = name_model
    engine.calls[0].reply()
    engine.calls[0].finish()
    replies = await asyncio.gather(*(client.reply() for client in clients))

    async def is_empty() -> bool:
        return await rig.gateway.metric("noctaya_gateway_buffered_bytes") == 0

    await eventually(is_empty)
    return {reply.status for reply in replies}


@pytest.mark.parametrize("target", [b"/v1/completions", b"/v1/completions?model=busy"])
async def test_g23_more_photos_than_fit_wait_and_others_go_first(serve: Serve, target: bytes) -> None:
    rig, batch = await backlog(serve, 20, target=target)
    elsewhere = json.dumps({"prompt": "a" * PHOTO, "model": "idle"}).encode()
    assert (await rig.gateway.ask(body=elsewhere)).status == 200
    others = [await send(rig, b"photo", PHOTO), await send(rig, b"chat", 10)]
    await rig.shows("busy", pending=READ + 2)
    calls = rig.backends["busy"].calls
    assert len(calls) == 1
    assert await answer_all(rig, batch + others) == {200}
    assert {json.loads(call.data)["user"] for call in calls[:4]} == {"batch", "photo", "chat"}


@pytest.mark.parametrize("reset", [False, True])
async def test_g23_clients_that_leave_make_way_for_unread_bodies(serve: Serve, reset: bool) -> None:
    rig, (first, *leaving, last) = await backlog(serve, 12)
    for client in reversed(leaving):
        client.leave(reset=reset)
    await rig.shows("busy", pending=2)
    assert await answer_all(rig, [first, last]) == {200}


async def test_g23_a_chat_gets_in_when_even_unread_bodies_find_no_memory(serve: Serve) -> None:
    rig, batch = await backlog(serve, READ)
    while not any(client.wire.buffer for client in batch):
        batch.append(await send(rig, b"batch", PHOTO))
    chat = await send(rig, b"chat", 10)
    await rig.shows("busy", pending=READ + 1)
    assert await answer_all(rig, batch) == {200, 503}
    assert (await chat.reply()).status == 200


async def test_g23_bodies_that_come_in_one_piece_leave_memory_for_a_chat(serve: Serve) -> None:
    rig = serve(NOCTAYA_MAX_BUFFERED_BYTES="2000000")
    (await rig.add("busy", concurrency=1)).script = hold
    await rig.gateway.start()
    await rig.set_healthy(busy=True)
    batch = [await send(rig, b"batch", 19_900) for _ in range(60)]
    assert (await batch[-1].reply()).error["code"] == "buffer_full"
    chat = await send(rig, b"chat", 16_000)
    await rig.shows("busy", pending=50)
    assert await answer_all(rig, [chat]) == {200}


async def test_g23_bodies_that_wait_for_a_start_hold_up_no_other_client(serve: Serve) -> None:
    rig = serve(NOCTAYA_MAX_BUFFERED_BYTES=str(BUDGET))
    (await rig.add("busy", concurrency=1)).script = hold
    await rig.add("cold", healthy=False)
    await rig.gateway.start()
    await rig.set_healthy(busy=True)
    for number in range(1, 6):
        await send(rig, b"batch", PHOTO, model="cold")
        await rig.shows("cold", pending=number)
    agents = []
    for number in range(1, 4):
        agents.append(await send(rig, b"agent%d" % number, 300_000))
        await rig.shows("busy", pending=number)
    call = await rig.backends["busy"].call()
    rig.backends["busy"].script = name_model
    call.reply()
    call.finish()
    assert {(await client.reply()).status for client in agents} == {200}
