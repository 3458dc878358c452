"""A gateway in front of a standby supervisor: requests are held, and none reaches a sleeping engine."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.gateway_activations import ListedActivation, ListedSwap, parse_activation_list
from noctaya_api.gateway_services import ListedStandby, parse_service_list
from noctaya_api.messages.turns import Activity
from noctaya_kit import eventually

from .conftest import COLD, Start, Supervisors
from .harness.backend import SSE_PIECES, answer, hold
from .harness.client import STREAM_BODY, Client
from .harness.rig import Rig
from .harness.supervisor import FakeSupervisor
from .test_asleep import put
from .test_g3_websocket import REALTIME, UPGRADE
from .test_g13_turns import activity, drain, send, shows

WAITS = "the model waits for the device of team/code"
PROGRESS = [(b"x-noctaya-progress", b"1")]
NO_DELAYS = {"NOCTAYA_PROBE_RISE": "1000", "NOCTAYA_PROBE_INTERVAL": "1h"}
"""With these, a wake that waited for probes would never end."""

Resident = Callable[..., Awaitable[tuple[Rig, FakeSupervisor]]]


@pytest.fixture
def resident(start: Start, supervisors: Supervisors) -> Resident:
    """Start a gateway whose model is on standby, or awake. Its engine passes health checks either way."""

    async def start_one(*, awake: bool = False, **options: Any) -> tuple[Rig, FakeSupervisor]:
        supervisor = supervisors()
        rig = await start(healthy=False, NOCTAYA_STANDBY_PORT=str(supervisor.port), **{**COLD, **options})
        rig.backend.set_healthy(True)
        if awake:
            supervisor.wake()
        await supervisor.confirmed()
        return rig, supervisor

    return start_one


async def state(rig: Rig) -> str:
    return str((await rig.gateway.get_json("/noctaya/services"))["services"][0]["state"])


async def activations(rig: Rig) -> list[ListedActivation]:
    reply = await rig.gateway.ask(b"GET", b"/noctaya/activations", body=None)
    return parse_activation_list(reply.data).activations


async def progress_until(client: Client, phase: str) -> dict[str, Any]:
    while True:
        progress: dict[str, Any] = json.loads((await client.chunk()).removeprefix(b": progress "))
        if progress["phase"] == phase:
            return progress


async def waited_for(client: Client, phase: str, seconds: float) -> None:
    while (await progress_until(client, phase))["seconds"] < seconds:
        pass


async def test_y8_a_request_is_held_until_the_model_is_awake(resident: Resident, tmp_path: Path) -> None:
    with (tmp_path / "log").open("wb") as log:
        rig, supervisor = await resident(stdout=log, **NO_DELAYS)
    client = await send(rig, body=STREAM_BODY, headers=PROGRESS)
    await supervisor.hears(wanted=True, waiting=1, running=0)
    assert (await state(rig), await rig.gateway.demand()) == ("activating", 1)
    supervisor.say("waiting", message=WAITS)
    assert (await client.head()).status == 200
    assert (await progress_until(client, "queued"))["message"] == WAITS
    supervisor.say("waking", message="")
    await progress_until(client, "waking")
    assert (rig.backend.calls, rig.backend.probes, rig.backend.reads) == ([], [], [])

    supervisor.wake(wait_seconds=0.03, other_sleep_seconds=0.02, wake_seconds=0.01, other="team/code")
    assert (await client.stream_to_end()).data.endswith(b"".join(SSE_PIECES))
    await supervisor.confirmed(wanted=False, waiting=0)
    [woken] = await activations(rig)
    assert (woken.outcome, woken.resident) == ("ready", True)
    assert woken.swap == ListedSwap(
        device_wait_seconds=0.03, other_sleep_seconds=0.02, wake_seconds=0.01, other_model="team/code"
    )
    metric = rig.gateway.metric
    assert await metric("noctaya_gateway_swaps_total", kind="wake") == 1
    assert await metric("noctaya_gateway_swap_phase_seconds_sum", phase="other_sleep") == 0.02
    assert await metric("noctaya_gateway_standby_state", state="awake") == 1
    line = json.loads(await eventually((tmp_path / "log").read_text))
    assert (line["standby"], line["device_wait_seconds"], line["wake_seconds"]) == (True, 0.03, 0.01)


async def test_y8_reads_wake_nothing_and_reach_no_sleeper(resident: Resident) -> None:
    rig, supervisor = await resident()
    supervisor.say("standby", failed_wakes=2, device_memory_bytes=1 << 30)
    await supervisor.confirmed()
    assert (await rig.gateway.get_json("/v1/models"))["data"][0]["noctaya"] == {"state": "standby"}
    assert (await rig.gateway.get_json("/health"))["noctaya"] == {"state": "standby"}
    poll = await rig.gateway.ask(b"GET", b"/v1/responses/resp_1", body=None)
    assert (poll.status, "standby" in poll.error["message"]) == (404, True)
    assert (await rig.gateway.ask(b"GET", b"/version", body=None)).error["code"] == "cold_start"
    listed = await rig.gateway.ask(b"GET", b"/noctaya/services", body=None)
    assert parse_service_list(listed.data).services[0].standby == ListedStandby(
        state="standby", device="GPU-1", memory_bytes=1 << 30, failed_wakes=2
    )
    assert await rig.gateway.metric("noctaya_gateway_standby_failures_total", kind="wake") == 2
    assert await activity(rig) == Activity(standby=True)
    assert (rig.backend.wires, await rig.gateway.demand(), await activations(rig)) == ([], 0, [])
    assert not any(report.wanted for report in supervisor.reports)
    # A slow connect gets a rival, which is closed unused.
    assert sum(wire.total > 0 for wire in supervisor.wires) == 1


async def test_y8_reject_mode_wakes_the_model_and_keeps_it_for_the_retry(resident: Resident) -> None:
    rig, supervisor = await resident(NOCTAYA_COLDSTART_MODE="reject", NOCTAYA_READY_GRACE="1m")
    refused = await rig.gateway.ask()
    assert (refused.error["code"], refused.head.one("retry-after")) == ("cold_start", b"1")
    await supervisor.hears(wanted=True, waiting=0)
    supervisor.wake()
    await supervisor.confirmed(wanted=True)
    supervisor.say("awake", contended=True)
    assert (await rig.gateway.ask()).status == 200
    await supervisor.hears(wanted=False, running=0)


async def test_y12_a_wait_for_the_device_ends_after_its_last_client_has_left(resident: Resident) -> None:
    rig, supervisor = await resident(NOCTAYA_READY_GRACE="0s")
    first, second = await send(rig), await send(rig)
    await shows(rig, waiting=2)
    first.leave()
    await shows(rig, waiting=1)
    supervisor.say("waiting", message=WAITS)
    await supervisor.confirmed(wanted=True, waiting=1)

    second.leave()
    await supervisor.hears(wanted=False, waiting=0)
    assert (await state(rig), await rig.gateway.demand()) == ("standby", 0)

    # It was no failed start, so no pause follows.
    client = await send(rig)
    await supervisor.hears(wanted=True)
    supervisor.wake()
    assert (await client.reply()).status == 200


@pytest.mark.parametrize(("grace", "demand"), [("1h", 1), ("0s", 0)])
async def test_a_lease_without_a_client_asks_for_no_start(
    resident: Resident, grace: str, demand: int
) -> None:
    rig, supervisor = await resident(NOCTAYA_READY_GRACE=grace)
    supervisor.say("waiting", acquisition=None)
    client = await send(rig)
    await supervisor.confirmed(wanted=True, waiting=1)
    client.leave()
    await supervisor.hears(wanted=False, waiting=0)
    supervisor.say("waiting", message=WAITS)
    await supervisor.confirmed(wanted=False)
    assert await rig.gateway.demand() == demand


async def test_y7_only_a_full_start_counts_against_the_timeout(resident: Resident) -> None:
    rig, supervisor = await resident(NOCTAYA_ACTIVATION_TIMEOUT="1s")
    supervisor.say("waiting")
    await supervisor.confirmed()
    client = await send(rig, body=STREAM_BODY, headers=PROGRESS)
    await client.head()
    await waited_for(client, "queued", 1.2)
    supervisor.say("waking")
    await waited_for(client, "waking", 2.4)
    supervisor.say("starting")
    assert b'"activation_timeout"' in (await client.stream_to_end()).data


async def test_y8_a_wake_that_becomes_a_full_start_answers_the_held_request(resident: Resident) -> None:
    rig, supervisor = await resident(awake=True)
    supervisor.say("standby")
    await supervisor.confirmed()
    client = await send(rig, body=STREAM_BODY, headers=PROGRESS)
    await client.head()
    supervisor.say("starting", failed_wakes=1)
    await progress_until(client, "loading")
    supervisor.wake(wake_seconds=1000.0, wait_seconds=5.0, full_start=True, reason="another token")
    assert (await client.stream_to_end()).data.endswith(b"".join(SSE_PIECES))
    [started] = await activations(rig)
    assert started.swap is not None
    assert (started.swap.full_start, started.swap.reason) == (True, "another token")
    assert (started.swap.device_wait_seconds, started.swap.wake_seconds < 1000) == (0, True)


async def test_y7_a_drain_holds_new_requests_and_is_confirmed(resident: Resident) -> None:
    rig, supervisor = await resident(awake=True)
    assert (await rig.gateway.ask()).status == 200  # leaves a connection in the pool
    rig.backend.script = hold
    running, reading = await send(rig), await rig.gateway.client()
    call = await rig.backend.call(2)
    reading.request(b"GET", b"/version", body=None)
    read = await rig.backend.call(3)
    supervisor.say("awake", contended=True)
    await supervisor.confirmed(running=1)
    supervisor.say("draining")
    await supervisor.confirmed(running=2)

    held, socket = await send(rig), await rig.gateway.client()
    socket.request(b"GET", REALTIME, body=None, headers=UPGRADE)
    await shows(rig, waiting=2)
    socket.leave()
    for each, client in ((call, running), (read, reading)):
        each.reply()
        each.finish()
        assert (await client.reply()).status == 200
    await supervisor.confirmed(running=0, wanted=True)
    assert len(rig.backend.calls) == 3

    rig.backend.script = answer
    supervisor.say("awake", acquisition=supervisor.reply.acquisition.model_copy(update={"age_seconds": 999}))  # type: ignore[union-attr]
    assert (await held.reply()).status == 200
    assert [each.swap for each in await activations(rig)] == [None]


async def test_y7_an_expired_drain_ends_the_answers(resident: Resident) -> None:
    rig, supervisor = await resident(awake=True)
    rig.backend.script = hold
    client = await send(rig)
    await rig.backend.call()
    supervisor.say("draining", expired=True, message="the model yields its device to team/code")
    error = (await client.reply()).error
    assert (error["code"], "team/code" in error["message"]) == ("turn_timeout", True)
    await supervisor.confirmed(running=0)


async def test_changes_are_reported_at_once_only_while_another_model_waits(resident: Resident) -> None:
    rig, supervisor = await resident(awake=True)
    before = len(supervisor.reports)
    for _ in range(100):
        await rig.gateway.ask()
    assert len(supervisor.reports) - before < 25
    supervisor.say("awake", contended=True)
    await supervisor.confirmed()
    rig.backend.reset()
    rig.backend.script = hold
    client = await send(rig)
    await supervisor.hears(running=1, idle_seconds=None)
    client.leave()
    await supervisor.hears(running=0)
    assert supervisor.reports[-1].idle_seconds is not None


async def test_y7_the_permit_of_a_silent_supervisor_runs_out(resident: Resident) -> None:
    rig, supervisor = await resident(awake=True)
    assert (await rig.gateway.ask()).status == 200
    supervisor.valid_seconds = 1.0
    supervisor.say("awake")
    await supervisor.confirmed()
    supervisor.silent = True
    client = await rig.gateway.client()
    # A stalled gateway finds the request before it finds that its timer is due.
    async with rig.gateway.paused():
        client.request()
        await asyncio.sleep(supervisor.valid_seconds)
    await rig.holds(1)
    assert (await state(rig), len(rig.backend.calls)) == ("activating", 1)
    supervisor.silent, supervisor.valid_seconds = False, 600.0
    supervisor.say("awake")
    assert (await client.reply()).status == 200


async def test_y7_a_supervisor_that_starts_again_has_given_no_permit(resident: Resident) -> None:
    rig, supervisor = await resident(awake=True)
    await supervisor.stop()

    async def is_cold() -> bool:
        return await state(rig) == "cold"

    await eventually(is_cold)
    client = await send(rig)
    await rig.holds(1)
    supervisor.reports.clear()
    supervisor.say("starting", acquisition=None)
    supervisor.start()
    await supervisor.confirmed(wanted=True)
    assert (supervisor.reports[0].seen, rig.backend.calls) == (0, [])
    supervisor.wake(full_start=True)
    assert (await client.reply()).status == 200
    assert not (await activations(rig))[0].resident


@pytest.mark.parametrize("ends", [True, False])
async def test_y7_a_gateway_that_stops_reports_its_answers_to_the_end(resident: Resident, ends: bool) -> None:
    rig, supervisor = await resident(awake=True, NOCTAYA_DRAIN_TIMEOUT="1m" if ends else "100ms")
    rig.backend.script = hold
    client = await send(rig)
    call = await rig.backend.call()
    await rig.gateway.begin_drain()
    if ends:
        supervisor.say("draining")
        await supervisor.confirmed(running=1)
        call.reply()
    assert (await client.reply()).status == (200 if ends else 503)
    assert await rig.gateway.exit_code() == 0
    await supervisor.hears(leaving=True, running=0)


@pytest.mark.parametrize("is_plain", [True, False])
async def test_y7_a_gateway_that_stops_uses_an_engine_that_never_had_a_supervisor(
    start: Start, supervisors: Supervisors, is_plain: bool
) -> None:
    supervisor = supervisors()
    if is_plain:
        await supervisor.stop()
    options = {
        "NOCTAYA_STANDBY_PORT": str(supervisor.port),
        "NOCTAYA_DRAIN_TIMEOUT": "1m" if is_plain else "1s",
    }
    rig = await start(healthy=False, **options, **COLD)
    rig.backend.set_healthy(True)
    if not is_plain:
        await supervisor.confirmed()
        await supervisor.stop()
    client = await send(rig, body=STREAM_BODY)
    await client.head()
    assert rig.backend.wires == []
    rig.gateway.terminate()
    data = (await client.stream_to_end()).data
    assert (b'"draining"' in data, len(rig.backend.calls)) == (not is_plain, int(is_plain))


async def test_a_resident_can_be_drained_for_a_turn(resident: Resident, tmp_path: Path) -> None:
    rig, supervisor = await resident(awake=True, NOCTAYA_PREWARMING_FILE=str(tmp_path / "notice"))
    await rig.gateway.ask()
    supervisor.say("standby")
    await supervisor.confirmed()
    put(tmp_path / "notice", drain())
    found = await activity(rig)
    assert (found.drained, found.standby, found.idle_seconds is not None) == ("7", True, True)
    client = await send(rig)
    await shows(rig, waiting=1)
    supervisor.say("standby")
    await supervisor.confirmed(wanted=False, waiting=0)
    put(tmp_path / "notice", "")
    await supervisor.hears(wanted=True)
    supervisor.wake()
    assert (await client.reply()).status == 200


CLOSED = (
    *("POST /sleep", "POST /wake_up", "GET /is_sleeping", "GET /server_info", "GET /get_server_info"),
    *("POST /collective_rpc", "GET /release_memory_occupation", "GET /flush_cache", "GET /weight_info"),
    *("POST /checkpoint/prepare", "POST /v1/load_lora_adapter", "GET /a_route_of_the_next_release"),
    *("POST /%73leep", "POST //sleep/", "POST /sleep?/v1/chat/completions", "POST /noctaya/no-wake/sleep"),
    *("GET /v1/models/../../new_route", "GET /v1/models/%2e%2e/%2e%2e/new_route", "HEAD /server_info"),
    *("POST /custom/../sleep", "POST /custom/sleep", "POST /v1/completions/render", "POST /version"),
    *("POST /inference/v1/generate", "POST /custom/%72ender"),
)
OPEN = (
    *("POST /v1/chat/completions", "POST /tokenize", "POST /custom/infer", "GET /version", "GET /health"),
    *("GET /v1/responses/resp_1", "POST /v1/responses/resp_1/cancel", "OPTIONS /v1/chat/completions"),
)


@pytest.mark.parametrize("key", ["", "a-key-of-the-administrator"])
async def test_y9_only_inference_and_reads_reach_the_engine(
    resident: Resident, tmp_path: Path, key: str
) -> None:
    options = {"NOCTAYA_ALLOWED_ADMIN_PATHS": "/*", "NOCTAYA_WAKE_PATHS": "/custom/*"}
    if key:
        (tmp_path / "keys").write_text(f"{key} admin=true\n")
        options["NOCTAYA_CLIENT_API_KEY_FILE"] = str(tmp_path / "keys")
    rig, _ = await resident(awake=True, **options)
    headers = [(b"Authorization", b"Bearer " + key.encode())]

    async def statuses(requests: tuple[str, ...]) -> dict[str, int]:
        ask = rig.gateway.ask
        return {each: (await ask(*each.encode().split(), headers=headers)).status for each in requests}

    assert await statuses(CLOSED) == dict.fromkeys(CLOSED, 403)
    upgrade = await rig.gateway.ask(b"GET", b"/flush_cache", body=None, headers=[*headers, *UPGRADE])
    assert (upgrade.error["code"], rig.backend.calls) == ("admin_route", [])
    assert await statuses(OPEN) == dict.fromkeys(OPEN, 200)
