"""A stop or a sleep treats the requests that wait for room as it treats running requests."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from noctaya_api.messages.turns import Drain, TurnNotice

from .conftest import Start
from .harness.backend import hold
from .harness.client import Client, request_bytes
from .harness.rig import Rig
from .test_asleep import put
from .test_g13_turns import activity, send, shows

ONE_AT_A_TIME = {"NOCTAYA_CONCURRENCY": "1"}
LITTLE_MEMORY = {**ONE_AT_A_TIME, "NOCTAYA_MAX_BUFFERED_BYTES": str(16 * 2**20)}
PHOTO = json.dumps({"prompt": "a" * 900_000}).encode()
"""Four of them fill a batch's part of that memory."""
SMALL_VLLM = {"NOCTAYA_ENGINE_ROOM": "1", "NOCTAYA_MODEL_DESCRIPTION": json.dumps({"engine": "vllm"})}


async def busy(start: Start, folder: Path, **env: str) -> tuple[Rig, list[Client]]:
    """Start a model with three requests, for which `env` leaves too little room."""
    rig = await start(
        healthy=False,
        NOCTAYA_PREWARMING_FILE=str(folder / "notice"),
        NOCTAYA_BACKEND_ENDPOINTS=f"file://{folder / 'endpoints'}",
        **env,
    )
    put(folder / "endpoints", rig.backend.endpoint)
    await rig.set_healthy(True)
    rig.backend.script = hold
    clients = [await send(rig) for _ in range(3)]
    await rig.holds(3)
    await rig.backend.call()
    assert len(rig.backend.calls) < 3
    return rig, clients


async def stop(rig: Rig, folder: Path, *, expired: bool = False) -> None:
    drain = Drain(id="7", stop=True, expired=expired)
    put(folder / "notice", TurnNotice(message="the model is being stopped", drain=drain).text())
    await activity(rig)


async def answer(rig: Rig, clients: list[Client], *, first: int = 1) -> None:
    for number in range(first, first + len(clients)):
        call = await rig.backend.call(number)
        call.reply()
        call.finish()
    assert {(await client.reply()).status for client in clients} == {200}


@pytest.mark.parametrize("expires", [False, True])
async def test_a_stop_deals_with_the_backlog_and_holds_later_requests(
    start: Start, tmp_path: Path, expires: bool
) -> None:
    rig, clients = await busy(start, tmp_path, **ONE_AT_A_TIME)
    await stop(rig, tmp_path)
    await send(rig, headers=[(b"User-Agent", b"next-in-turn")])
    await rig.holds(4)
    if expires:
        await stop(rig, tmp_path, expired=True)
        assert {(await client.reply()).error["code"] for client in clients} == {"turn_timeout"}
    else:
        await answer(rig, clients)
    await shows(rig, drained="7", running=0, waiting=1)
    put(tmp_path / "notice", "")
    await rig.backend.call(2 if expires else 4)


async def test_a_sleep_gives_vllm_its_backlog_and_refuses_later_requests(
    start: Start, tmp_path: Path
) -> None:
    rig, clients = await busy(start, tmp_path, **SMALL_VLLM)
    put(tmp_path / "notice", json.dumps({"state": "asleep"}))
    await activity(rig)
    assert (await rig.gateway.ask()).error["code"] == "asleep"
    put(tmp_path / "endpoints", "")
    await rig.backend.call(3)
    await answer(rig, clients)


@pytest.mark.parametrize("expires", [False, True])
async def test_unread_bodies_belong_to_the_backlog_of_a_stop(
    start: Start, tmp_path: Path, expires: bool
) -> None:
    rig, clients = await busy(start, tmp_path, **LITTLE_MEMORY)
    for number in range(1, 7):
        clients.append(await send(rig, body=PHOTO))
        await rig.holds(3 + min(number, 4))
    await activity(rig)
    await stop(rig, tmp_path)
    await send(rig)  # it gets into the line before its client's last two photos
    await rig.holds(8)
    if expires:
        await stop(rig, tmp_path, expired=True)
        assert {(await client.reply()).error["code"] for client in clients} == {"turn_timeout"}
    else:
        await answer(rig, clients[:5])
        await rig.holds(5)
        await answer(rig, clients[5:], first=6)
    await shows(rig, drained="7", running=0, waiting=1)


async def test_a_gateway_that_stops_waits_for_the_bodies_that_it_had_left_unread(
    start: Start, tmp_path: Path
) -> None:
    timeouts = {"NOCTAYA_BACKLOG_TIMEOUT": "10m", "NOCTAYA_DRAIN_TIMEOUT": "0s"}
    rig, clients = await busy(start, tmp_path, **LITTLE_MEMORY, **timeouts)
    for number in range(1, 5):
        clients.append(await send(rig, body=PHOTO))
        await rig.holds(3 + number)
    slow = await rig.gateway.client()
    slow.send(request_bytes(body=PHOTO)[:-1])
    await activity(rig)
    await answer(rig, clients)
    rig.gateway.terminate()
    with pytest.raises(TimeoutError):
        await slow.reply(within=1)
    slow.leave()
    assert await rig.gateway.exit_code() == 0
