"""A stop or a sleep treats the requests that wait for room as it treats running requests."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from noctaya_api._shared.turns.gateways import Drain, TurnNotice

from .conftest import Start
from .harness.backend import hold
from .harness.client import Client
from .harness.rig import Rig
from .test_asleep import put
from .test_g13_turns import activity, send, shows

ONE_AT_A_TIME = {"NOCTAYA_CONCURRENCY": "1"}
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


async def answer(rig: Rig, clients: list[Client]) -> None:
    for number in range(1, len(clients) + 1):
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
