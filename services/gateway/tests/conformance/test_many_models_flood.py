"""Many models on one address: a flood for one neither refuses nor delays requests for another."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from .conftest import Serve
from .harness.client import request_bytes
from .harness.services import ServicesRig, chat

MEBIBYTE = 1024 * 1024


async def flooded(serve: Serve, *, queue: int = 5000, **env: str) -> ServicesRig:
    """`flood` sleeps, `other` is ready."""
    rig = serve(**env)
    await rig.add("flood", healthy=False, maxQueue=queue)
    await rig.add("other")
    await rig.gateway.start()
    await rig.set_healthy(other=True)
    return rig


async def others(rig: ServicesRig, *sizes: int) -> list[int]:
    """The statuses of requests for `other` with so many bytes, its name first and last."""
    bodies = [
        body
        for size in sizes
        for body in (
            b'{"model":"other","messages":"%b"}' % (b"A" * size),
            b'{"messages":"%b","model":"other"}' % (b"A" * size),
        )
    ]
    return [(await rig.gateway.ask(body=body)).status for body in bodies]


async def test_a_full_queue_refuses_only_its_own(serve: Serve) -> None:
    rig = await flooded(serve, queue=3)
    asking = [asyncio.create_task(rig.gateway.ask(body=chat("flood"))) for _ in range(30)]
    await rig.shows("flood", held=3)
    assert await others(rig, 10) == [200, 200]
    rig.backends["flood"].set_healthy(True)
    replies = await asyncio.gather(*asking)
    assert Counter(reply.status for reply in replies) == {200: 3, 429: 27}


@pytest.mark.parametrize("first", [True, False], ids=["model first", "model last"])
async def test_held_bodies_of_one_model_leave_room_for_another(serve: Serve, first: bool) -> None:
    rig = await flooded(serve, NOCTAYA_MAX_BUFFERED_BYTES=str(8 * MEBIBYTE))
    text = b"A" * MEBIBYTE
    body = b'{"model":"flood","x":"%b"}' % text if first else b'{"x":"%b","model":"flood"}' % text
    clients = [await rig.gateway.client() for _ in range(12)]
    asking = [asyncio.create_task(client.exchange(body=body)) for client in clients]
    refused, _ = await asyncio.wait(asking, return_when=asyncio.FIRST_COMPLETED)
    assert {task.result().error["code"] for task in refused} == {"buffer_full"}
    assert await others(rig, 10, MEBIBYTE) == [200] * 4
    rig.backends["flood"].set_healthy(True)
    replies = Counter(reply.status for reply in await asyncio.gather(*asking))
    assert set(replies) == {200, 503}
    assert replies[200] >= 3, "half of 8 MiB holds three of these bodies"


async def test_uploads_that_never_end_leave_room_for_another(serve: Serve) -> None:
    """Nobody knows yet which model these are for."""
    rig = await flooded(serve, NOCTAYA_MAX_BUFFERED_BYTES=str(8 * MEBIBYTE))
    for size in (400_000, 10_000):
        refused = False
        while not refused:
            client = await rig.gateway.client()
            client.send(request_bytes(body=b'{"messages":"%b"}' % (b"A" * size))[:-2])
            before = await rig.gateway.metric("noctaya_gateway_buffered_bytes")
            refused = before + size > 4 * MEBIBYTE
    assert await others(rig, 10, 100_000) == [200] * 4


@pytest.mark.parametrize("count", [200, pytest.param(4000, marks=pytest.mark.release)])
async def test_held_streams_delay_no_other_model(serve: Serve, count: int) -> None:
    """While the others' answers come, most of them wait for their turn, awake or asleep."""
    # This process is all their clients and both engines: it has to find time for probes too.
    times = {"NOCTAYA_HEARTBEAT_INTERVAL": "5s", "NOCTAYA_PROBE_TIMEOUT": "60s"}
    rig = await flooded(serve, NOCTAYA_RELEASE_RATE="1", NOCTAYA_ACTIVATION_TIMEOUT="10m", **times)
    for _ in range(count):
        client = await rig.gateway.client()
        client.request(body=chat("flood", stream=True))
    assert await others(rig, 10, 10) == [200] * 4
    await rig.shows("flood", held=count)
    assert await others(rig, 10, 10) == [200] * 4
    rig.backends["flood"].set_healthy(True)
    await rig.backends["flood"].call()
    assert await others(rig, 10, 10) == [200] * 4
    assert len(rig.backends["flood"].calls) < count / 2
