"""A client key is for inference: the engine's administrative routes get 403."""

from __future__ import annotations

from pathlib import Path

from .conftest import Serve, Start
from .harness.client import connected
from .harness.services import chat
from .test_g3_websocket import UPGRADE

CLIENT = [(b"Authorization", b"Bearer sk-client")]
ADMIN = [(b"Authorization", b"Bearer sk-admin")]
KEYS = "sk-client rpm=1\nsk-admin admin=true\n"


async def test_a_client_key_reaches_no_administrative_route(start: Start, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text(KEYS)
    rig = await start(healthy=False, NOCTAYA_CLIENT_API_KEY_FILE=str(keys), NOCTAYA_WAKE_PATHS="/*")
    ask = rig.gateway.ask
    for healthy in (False, True):
        await rig.set_healthy(healthy)
        for reply in (
            await ask(b"POST", b"/sleep", headers=CLIENT),
            await ask(b"POST", b"http://engine/%63ollective_rpc/?x", headers=CLIENT),
            await ask(b"GET", b"/flush_cache", headers=CLIENT, body=None),
            await ask(b"GET", b"/slots", headers=[*CLIENT, *UPGRADE], body=None),
        ):
            assert (reply.status, reply.error["code"]) == (403, "admin_route")
            assert "admin=true" in reply.error["message"]
        ollama = await ask(b"DELETE", b"/api/delete", headers=CLIENT)
        assert (ollama.status, type(ollama.json()["error"])) == (403, str)
        assert (await ask(b"POST", b"/sleep")).status == 401
        assert await rig.gateway.demand() == 0
    assert rig.backend.calls == []
    assert (await ask(headers=CLIENT)).status == 200, "its quota is untouched"
    assert (await ask(b"POST", b"/sleep", headers=ADMIN)).status == 200
    for target, more in ((b"/sleep", []), (b"/v1/chat/completions", [(b"a", b"b")] * 99)):
        async with connected(rig.gateway.port) as client:
            for _ in range(4):  # a head that repeats takes a shorter way
                assert (await client.exchange(b"POST", target, headers=[*CLIENT, *more])).status == 403


async def test_each_service_of_a_shared_gateway_decides_for_itself(serve: Serve, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text("sk-client\n")
    rig = serve()
    await rig.add("open", hosts=["open.test"])
    await rig.add("allows", hosts=["allows.test"], clientApiKeyFile=str(keys), allowedAdminPaths="/sleep")
    await rig.add("closed", hosts=["closed.test"], clientApiKeyFile=str(keys))
    await rig.gateway.start()
    await rig.set_healthy(open=True, allows=True, closed=True)
    for name, status in (("open", 200), ("allows", 200), ("closed", 403)):
        replies = (
            await rig.gateway.ask(target=b"/sleep", headers=CLIENT, body=chat(name)),
            await rig.gateway.ask(target=b"/sleep", headers=CLIENT, body=chat(name) + b" " * 300_000),
            await rig.gateway.ask(target=b"/sleep?model=" + name.encode(), headers=CLIENT, body=None),
            await rig.gateway.ask(target=b"/sleep", headers=CLIENT, host=name.encode() + b".test", body=None),
        )
        assert [reply.status for reply in replies] == [status] * 4, name
    assert (await rig.gateway.ask(target=b"/wake_up", headers=CLIENT, body=chat("allows"))).status == 403
    assert rig.calls().keys() == {"open", "allows"}


async def test_no_request_changes_a_fixed_model(serve: Serve, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text(KEYS)
    rig = serve()
    await rig.add("plain")
    await rig.add("keyless", fixedModel=True)
    await rig.add("keyed", fixedModel=True, clientApiKeyFile=str(keys))
    await rig.gateway.start()
    await rig.set_healthy(plain=True, keyless=True, keyed=True)
    changes = ((b"DELETE", b"/api/delete"), (b"POST", b"/api/%63reate/"), (b"POST", b"/lora-adapters"))
    for name, status in (("keyless", 403), ("keyed", 403), ("plain", 200)):
        assert not rig.calls()
        for method, target in changes:
            reply = await rig.gateway.ask(method, target, headers=ADMIN, body=chat(name))
            assert (reply.status, b"noctaya remove" in reply.data) == (status, status == 403), name
    assert (await rig.gateway.ask(b"POST", b"/slots/0", body=chat("keyless"))).status == 200
