"""G13: a gateway drains replicas for a turn, and tells those who wait."""

from __future__ import annotations

import asyncio
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.turns import Activity, ActivityReport, Drain, TurnNotice
from noctaya_kit import eventually

from .conftest import COLD, Backends, Serve, Start
from .harness.backend import SSE_PIECES, Call, answer, hold
from .harness.client import CHAT, PLAIN_BODY, STREAM_BODY, Client
from .harness.events import error_tail
from .harness.process import GatewayProcess
from .harness.rig import Rig, send_in_turn
from .harness.services import chat
from .test_asleep import put
from .test_g3_websocket import REALTIME, UPGRADE, accept, opened

YIELDS = "the model yields its accelerators to team/code"
WAITS = "the model waits for the accelerators of team/code"
NO_PROBES = {"NOCTAYA_PROBE_INTERVAL": "1h", "NOCTAYA_PROBE_FALL": "3"}
"""After its first probe, the gateway learns nothing of a ready replica by itself."""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "notice"


def drain(*replicas: str, expired: bool = False) -> str:
    return TurnNotice(message=YIELDS, drain=Drain(id="7", replicas=replicas, expired=expired)).text()


async def report(gateway: GatewayProcess, query: str = "") -> dict[str, Activity]:
    """The activity by service, without the busy time, which depends on the machine."""
    found = ActivityReport.model_validate(await gateway.get_json("/noctaya/activity" + query)).services
    return {name: entry.model_copy(update={"busy_seconds": None}) for name, entry in found.items()}


async def activity(rig: Rig) -> Activity:
    return (await report(rig.gateway))[""]


async def shows(rig: Rig, **fields: Any) -> None:
    async def shown() -> bool:
        found = (await report(rig.gateway)).get("", Activity())
        return all(getattr(found, name) == value for name, value in fields.items())

    await eventually(shown, what=str(fields))


async def send(rig: Rig, target: bytes = CHAT, **options: Any) -> Client:
    client = await rig.gateway.client()
    client.request(target=target, **options)
    return client


async def activations(rig: Rig) -> list[Any]:
    return list((await rig.gateway.get_json("/noctaya/activations"))["activations"])


async def test_g13_a_drain_lets_answers_end_and_holds_new_requests(start: Start, file: Path) -> None:
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file), **COLD, **NO_PROBES)
    assert await activity(rig) == Activity()
    rig.backend.script = hold
    running = await send(rig)
    call = await rig.backend.call()
    put(file, drain())
    assert await activity(rig) == Activity(running=1)

    held = await send(rig, body=STREAM_BODY, headers=[(b"x-noctaya-progress", b"1")])
    socket = await rig.gateway.client()
    socket.request(b"GET", REALTIME, body=None, headers=UPGRADE)
    await shows(rig, running=1, waiting=2)
    assert await rig.gateway.demand() == 1
    assert (await held.head()).status == 200
    progress = json.loads((await held.chunk()).removeprefix(b": progress "))
    assert (progress["phase"], progress["message"]) == ("queued", YIELDS)
    listed = await rig.gateway.get_json("/v1/models")
    assert listed["data"][0]["noctaya"] == {"state": "cold"}
    socket.leave()
    await shows(rig, waiting=1)

    call.reply()
    call.finish()
    assert (await running.reply()).status == 200
    assert await activity(rig) == Activity(waiting=1, drained="7")
    assert await rig.gateway.demand() == 0
    assert len(rig.backend.calls) == 1

    rig.backend.script = answer
    put(file, "")
    assert (await held.stream_to_end()).data.endswith(b"".join(SSE_PIECES))
    assert await activations(rig) == []
    assert (await activity(rig)).idle_seconds is not None


async def test_g13_a_drain_begins_and_ends_without_a_poll(start: Start, file: Path) -> None:
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file))

    for text, ready in ((drain(), False), ("", True)):
        put(file, text)

        async def followed(ready: bool = ready) -> bool:
            return await rig.gateway.backend_ready() is ready

        await eventually(followed)
        assert not (await rig.gateway.get_json("/readyz"))["prewarming"]


async def test_g13_a_replica_that_stopped_during_the_drain_gets_no_request(start: Start, file: Path) -> None:
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file), **COLD, **NO_PROBES)
    put(file, drain())
    assert (await activity(rig)).drained == "7"
    held = await send(rig)
    await shows(rig, waiting=1)
    rig.backend.set_healthy(False)
    put(file, "")
    assert await activity(rig) == Activity(waiting=1)
    assert await rig.gateway.demand() == 1
    await eventually(lambda: activations(rig))
    assert rig.backend.calls == []
    rig.backend.set_healthy(True)
    reply = await held.reply()
    assert (reply.status, reply.head.one("x-noctaya-cold-start")) == (200, b"true")


async def test_g13_other_replicas_serve_and_keep_their_answers(
    start: Start, backends: Backends, file: Path
) -> None:
    first, second = backends(), backends()
    for backend in (first, second):
        backend.script = hold
        await backend.start()
    endpoints = f"{first.endpoint},{second.endpoint}"
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file), NOCTAYA_BACKEND_ENDPOINTS=endpoints)

    async def both() -> bool:
        return bool((await rig.gateway.get_json("/readyz"))["ready_endpoints"] == 2)

    await eventually(both)
    clients = await send_in_turn(rig.gateway.port, [PLAIN_BODY] * 2, (first, second))
    await first.call()
    put(file, drain(first.endpoint))
    await shows(rig, running=2, drained=None)
    clients += [await send(rig) for _ in range(2)]
    await second.call(3)
    assert await rig.gateway.demand() == 4
    put(file, drain(first.endpoint, expired=True))
    assert await activity(rig) == Activity(running=3, drained="7")
    for call in second.calls:
        call.reply()
    assert sorted([(await client.reply()).status for client in clients]) == [200, 200, 200, 503]


async def test_g13_expiry_names_the_turn_in_each_format(start: Start, file: Path) -> None:
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file))

    async def begin(call: Call) -> None:
        if call.head.target == b"/api/chat":
            call.send_head(
                headers=[(b"Content-Type", b"application/x-ndjson"), (b"Transfer-Encoding", b"chunked")]
            )
            call.send_chunk(b'{"done":false}\n')
        elif call.data == STREAM_BODY:
            call.send_event_stream_head()
            call.send_chunk(SSE_PIECES[0])
        await hold(call)

    rig.backend.script = begin
    plain = await send(rig)
    streams = [await send(rig, target, body=STREAM_BODY) for target in (CHAT, b"/v1/messages", b"/api/chat")]
    for client in streams:
        await client.head()
        await client.chunk()
    await rig.backend.call(4)
    put(file, drain(expired=True))

    reply = await plain.reply()
    assert (reply.status, reply.error["code"]) == (503, "turn_timeout")
    assert reply.error["message"] == f"The answer was ended because {YIELDS}."
    openai, anthropic, ollama = [(await client.stream_to_end()).data for client in streams]
    assert error_tail(openai) == reply.error | {"status": 503}
    event = json.loads(anthropic.removeprefix(b"event: error\ndata: "))
    assert event["error"]["details"] == {"error_code": "turn_timeout"}
    assert json.loads(ollama) == {"error": reply.error["message"], "code": "turn_timeout"}
    assert (await activity(rig)).drained == "7"
    await eventually(lambda: not rig.backend.open_calls)
    assert await rig.gateway.metric("noctaya_gateway_rejections_total", reason="turn_timeout") == 4


async def test_g13_a_replica_that_dies_after_expiry_is_not_blamed(start: Start, file: Path) -> None:
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file))
    rig.backend.script = hold
    client = await send(rig)
    await rig.backend.call()
    put(file, drain(expired=True))
    await rig.backend.stop()
    assert (await client.reply()).error["code"] == "turn_timeout"
    assert await rig.gateway.metric("noctaya_gateway_upstream_errors_total", kind="cut") == 0


@pytest.mark.parametrize("sent", [b"\x81\x02hi", b"\x81\x05hi"], ids=["between frames", "within a frame"])
async def test_g13_expiry_closes_a_websocket(start: Start, file: Path, sent: bytes) -> None:
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file))
    rig.backend.script = accept
    client, call = await opened(rig)
    await client.head()
    call.send(sent)
    assert await client.wire.exactly(len(sent)) == sent
    put(file, drain(expired=True))
    assert (await activity(rig)).drained == "7"
    rest = await client.wire.to_end()
    if sent == b"\x81\x05hi":
        assert rest == b""
    else:
        assert (rest[0], rest[1], int.from_bytes(rest[2:4])) == (0x88, len(rest) - 2, 1013)
        assert rest[4:].startswith(b"turn_timeout: ")


async def test_g13_a_refused_client_is_told_why_and_expected_back(start: Start, file: Path) -> None:
    reject = {"NOCTAYA_COLDSTART_MODE": "reject", "NOCTAYA_READY_GRACE": "1h"}
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file), **reject)
    put(file, drain())
    assert await activity(rig) == Activity(drained="7")
    assert (await rig.gateway.ask(b"POST", b"/load")).error["code"] == "cold_start"
    assert await activity(rig) == Activity(drained="7"), "that request would start nothing"
    reply = await rig.gateway.ask()
    assert (reply.error["code"], YIELDS in reply.error["message"]) == ("cold_start", True)
    assert await activity(rig) == Activity(retry_expected=True, drained="7")
    assert await rig.gateway.metric("noctaya_gateway_activation_events_total") == 0

    rig.backend.set_healthy(False)
    put(file, TurnNotice(message=WAITS, expected_at=datetime.now(UTC) + timedelta(minutes=30)).text())
    await eventually(lambda: activations(rig))
    assert await rig.gateway.demand() == 1
    reply = await rig.gateway.ask()
    assert f"{WAITS}; it should answer in about 30 minutes" in reply.error["message"]
    assert reply.head.one("retry-after") == b"60"
    (listed,) = (await rig.gateway.get_json("/noctaya/services"))["services"]
    assert (listed["state"], listed["turn"]) == ("activating", WAITS)
    assert 0 < listed["turnSecondsLeft"] <= 1800

    put(file, "")
    await rig.set_healthy(True)
    assert await activity(rig) == Activity(retry_expected=True)
    assert await rig.gateway.demand() == 1


async def test_g13_held_requests_leave_no_grace_and_a_lease_is_not_waiting(start: Start) -> None:
    rig = await start(healthy=False, NOCTAYA_READY_GRACE="1h", **COLD)
    assert await report(rig.gateway) == {}
    gone = await send(rig)
    await shows(rig, waiting=1)
    gone.leave()
    await shows(rig, wanted=False)
    assert await rig.gateway.demand() == 1
    held = await send(rig)
    await shows(rig, waiting=1)
    rig.backend.set_healthy(True)
    assert (await held.reply()).status == 200
    assert await rig.gateway.demand() == 0
    assert not (await activity(rig)).busy


async def test_g13_services_from_documents_drain_one_by_one(serve: Serve, file: Path) -> None:
    rig = serve()
    for name in ("one", "two"):
        (await rig.add(name, prewarmingFile=f"{file}-{name}")).script = hold
    rig.describe("sleeper", backendEndpoints="none", prewarmingFile=str(file))
    await rig.gateway.start()
    await rig.set_healthy(one=True, two=True)
    clients = {name: await rig.gateway.client() for name in ("one", "two")}
    for name, client in clients.items():
        client.request(body=chat(name))
        await rig.backends[name].call()
    assert set(await report(rig.gateway)) == {"default/one", "default/two"}
    put(file, drain())
    put(Path(f"{file}-one"), drain(expired=True))
    found = await report(rig.gateway)
    assert found["default/sleeper"] == Activity(drained="7")
    assert (found["default/one"].drained, found["default/two"]) == ("7", Activity(running=1))
    assert (await clients["one"].reply()).error["code"] == "turn_timeout"
    assert await report(rig.gateway, "?service=default/two") == {"default/two": Activity(running=1)}


async def test_g13_a_model_is_idle_once_its_refused_client_has_come_back(start: Start, file: Path) -> None:
    reject = {"NOCTAYA_COLDSTART_MODE": "reject", "NOCTAYA_READY_GRACE": "1h"}
    rig = await start(NOCTAYA_PREWARMING_FILE=str(file), **reject)
    await rig.set_healthy(False)
    put(file, TurnNotice(message=WAITS, expected_at=datetime.now(UTC) + timedelta(seconds=2)).text())
    await activity(rig)
    retry_after = int((await rig.gateway.ask()).head.one("retry-after"))
    await rig.set_healthy(True)
    await asyncio.sleep(retry_after)
    assert (await activity(rig)).wanted
    assert (await rig.gateway.ask()).status == 200
    assert not (await activity(rig)).wanted


@pytest.mark.parametrize(("stop", "leaves", "demand"), [(True, True, 0), (True, False, 1), (False, True, 1)])
async def test_g13_a_stop_ends_a_start_that_nobody_waits_for(
    start: Start, file: Path, stop: bool, leaves: bool, demand: int
) -> None:
    rig = await start(healthy=False, NOCTAYA_PREWARMING_FILE=str(file), **COLD)
    client = await send(rig)
    await shows(rig, waiting=1)
    put(file, TurnNotice(message="stops", drain=Drain(id="7", stop=stop)).text())
    await shows(rig, drained="7")
    if leaves:
        client.leave()
        await shows(rig, waiting=0)
    await activity(rig)
    put(file, "")
    await shows(rig, drained=None)
    assert await rig.gateway.demand() == demand

    client = await send(rig) if leaves else client
    rig.backend.set_healthy(True)
    assert (await client.reply()).status == 200
