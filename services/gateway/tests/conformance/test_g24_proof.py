"""A new revision answers a test request before any client's request reaches it."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.gateway_services import parse_service_list
from noctaya_kit import eventually

from .conftest import COLD, Backends, Serve, Start, Supervisors
from .harness.backend import SSE_PIECES, Call, FakeBackend, answer, hold
from .harness.client import STREAM_BODY
from .harness.rig import Rig
from .harness.services import ServicesRig, chat
from .test_asleep import put
from .test_g13_turns import send

CHAT = "/v1/chat/completions"


@pytest.fixture
def env(tmp_path: Path) -> dict[str, Any]:
    return {"NOCTAYA_RUNNING_REPLICAS_FILE": str(tmp_path / "running"), **COLD}


def notify(folder: Path, backend: FakeBackend, *, ready: bool = False, **fields: Any) -> None:
    replica = {"id": "pod", "host": "127.0.0.1", "port": backend.port, "ready": ready}
    notice = {"id": "1", "mode": "prove", "model": "new", "holdSeconds": 600, "replicas": [replica]}
    put(folder / "running-probe", json.dumps(notice | fields))


async def reports(rig: Rig | ServicesRig, outcome: str) -> None:
    async def reported() -> bool:
        page = parse_service_list((await rig.gateway.ask(b"GET", b"/noctaya/services", body=None)).data)
        assert page.can_probe
        report = page.services[0].probe
        return report is not None and report.findings["pod"].outcome == outcome

    await eventually(reported)


def posts(backend: FakeBackend) -> list[Call]:
    return [call for call in backend.reads if call.data]


async def held_probe(backend: FakeBackend) -> Call:
    await eventually(lambda: posts(backend))
    return posts(backend)[0]


async def fail(call: Call) -> None:
    call.reply(status=b"500 Internal Server Error")


async def die(call: Call) -> None:
    call.send_head(headers=[(b"Content-Length", b"100")])
    call.wire.close()


@pytest.mark.parametrize("known", [{}, {"replicas": []}], ids=["named", "not named yet"])
async def test_g24_the_answer_to_the_probe_releases_the_waiting_requests(
    start: Start, env: dict[str, Any], tmp_path: Path, known: dict[str, Any]
) -> None:
    rig = await start(healthy=False, **env)
    rig.backend.documents[CHAT] = hold
    client = await send(rig)
    await rig.holds(1)
    notify(tmp_path, rig.backend, **known)
    rig.backend.set_healthy(True)
    probe = await held_probe(rig.backend)
    assert not await rig.gateway.backend_ready()
    assert not rig.backend.calls

    probe.reply()
    assert (await client.reply()).status == 200
    assert len(rig.backend.calls) == len(posts(rig.backend)) == 1


async def test_g24_a_probe_has_the_engines_key_and_name_and_is_no_demand_or_usage(
    start: Start, env: dict[str, Any], tmp_path: Path
) -> None:
    (tmp_path / "key").write_text("the-key-of-the-engine")
    rig = await start(NOCTAYA_ENGINE_API_KEY_FILE=str(tmp_path / "key"), **env)
    rig.backend.documents = {CHAT: hold, "/v1/models": {"data": [{"id": "/weights"}]}}
    notify(tmp_path, rig.backend)
    probe = await held_probe(rig.backend)
    assert probe.head.one("authorization") == b"Bearer the-key-of-the-engine"
    assert json.loads(probe.data)["model"] == "/weights"
    assert await rig.gateway.demand() == 0
    probe.reply()
    await reports(rig, "answered")
    assert not (await rig.gateway.get_json("/noctaya/usage"))["services"]


@pytest.mark.parametrize("script", [fail, die])
async def test_g24_a_failed_replica_gets_no_request_before_or_after_the_rollback(
    start: Start, backends: Backends, env: dict[str, Any], tmp_path: Path, script: Any
) -> None:
    new, old = backends(), backends(healthy=False)
    await new.start()
    await old.start()
    new.documents[CHAT] = script
    notify(tmp_path, new)
    rig = await start(healthy=False, NOCTAYA_BACKEND_ENDPOINTS=f"{new.endpoint},{old.endpoint}", **env)
    client = await send(rig)
    await reports(rig, "failed")

    put(tmp_path / "running-probe", json.dumps({"barred": {"pod": new.endpoint}}))
    old.set_healthy(True)
    assert (await client.reply()).status == 200
    assert (len(new.calls), len(old.calls), posts(old)) == (0, 1, [])

    (tmp_path / "running-probe").unlink()
    await old.stop()
    assert (await (await send(rig)).reply()).status == 200


async def test_g24_an_llmgateway_probes_the_new_name_port_and_task_while_the_old_replica_serves(
    serve: Serve, backends: Backends, tmp_path: Path
) -> None:
    rig = serve()
    old = await rig.add("chat", models=["old"], runningReplicasFile=str(tmp_path / "running"))
    await rig.gateway.start()
    new = backends()
    await new.start()
    new.documents["/v1/embeddings"] = hold
    notify(tmp_path, new, ready=True, task="embed", proven=[old.endpoint])
    probe = await held_probe(new)
    assert json.loads(probe.data) == {"model": "new", "input": "Hello"}
    assert (await rig.gateway.ask(body=chat("old"))).status == 200
    probe.reply(status=b"401 Unauthorized")
    await reports(rig, "refused")
    assert not posts(old)


async def test_g24_only_a_whole_answer_to_a_client_counts(
    start: Start, env: dict[str, Any], tmp_path: Path
) -> None:
    async def end_with_error(call: Call) -> None:
        await call.stream([b'data: {"error":{"code":500}}\n\n', SSE_PIECES[-1]])

    rig = await start(**env)
    notify(tmp_path, rig.backend, mode="watch")
    await reports(rig, "pending")
    assert not posts(rig.backend)
    for script in (fail, end_with_error, answer):
        await reports(rig, "pending")
        rig.backend.script = script
        await rig.gateway.ask(body=STREAM_BODY)
    await reports(rig, "answered")


async def test_g24_a_probe_needs_the_supervisors_permit(
    start: Start, supervisors: Supervisors, env: dict[str, Any], tmp_path: Path
) -> None:
    supervisor = supervisors()
    rig = await start(healthy=False, NOCTAYA_STANDBY_PORT=str(supervisor.port), **env)
    rig.backend.documents[CHAT] = hold
    notify(tmp_path, rig.backend, ready=True)
    await reports(rig, "pending")
    await supervisor.confirmed(wanted=False)
    client = await send(rig)
    await supervisor.hears(wanted=True)
    assert not rig.backend.reads

    supervisor.wake()
    probe = await held_probe(rig.backend)
    assert not rig.backend.calls
    probe.reply()
    assert (await client.reply()).status == 200


async def test_g24_a_malformed_notice_holds_nothing(
    start: Start, env: dict[str, Any], tmp_path: Path
) -> None:
    put(tmp_path / "running-probe", '{"mode": "prove", "replicas": 7}')
    rig = await start(**env)
    assert (await (await send(rig)).reply()).status == 200
