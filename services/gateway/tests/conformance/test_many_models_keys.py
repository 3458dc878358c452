"""Many models on one address: a key sees and reaches what it may use, and learns of nothing else."""

from __future__ import annotations

from contextlib import AsyncExitStack
from pathlib import Path

from noctaya_gateway.client.head_pattern import FIRST_PATTERN
from noctaya_kit import eventually, free_ports

from .conftest import Serve
from .harness.client import connected
from .harness.message import Header
from .harness.services import ServicesRig, chat
from .test_g3_websocket import UPGRADE

KEYS: dict[str, list[Header]] = {
    "none": [],
    "sk-one": [(b"Authorization", b"Bearer sk-one")],
    "sk-two": [(b"x-api-key", b"sk-two")],
    "sk-both": [(b"api-key", b"sk-both")],
    "wrong": [(b"Authorization", b"Bearer wrong")],
}
CREDENTIALS = ("authorization", "x-api-key", "api-key")


async def guarded(serve: Serve, folder: Path, *services: str) -> ServicesRig:
    """Services with a key file each, asleep; `open` has none."""
    rig = serve()
    for name in services:
        keys = folder / name
        keys.write_text(f"sk-{name}\nsk-both\n")
        await rig.add(
            name, **({} if name == "open" else {"clientApiKeyFile": str(keys)}), models=[f"m-{name}"]
        )
    await rig.gateway.start()
    await rig.set_healthy(**dict.fromkeys(services, True))
    return rig


async def test_a_key_lists_and_reaches_only_its_services(serve: Serve, tmp_path: Path) -> None:
    rig = await guarded(serve, tmp_path, "one", "two", "open")
    may = {
        "none": {"open"},
        "sk-one": {"one", "open"},
        "sk-two": {"two", "open"},
        "sk-both": {"one", "two", "open"},
        "wrong": {"open"},
    }
    for key, headers in KEYS.items():
        listed = await rig.gateway.ask(b"GET", b"/v1/models", headers=headers, body=None)
        assert {model["id"] for model in listed.json()["data"]} == {f"m-{name}" for name in may[key]}, key
        for name in rig.backends:
            rig.reset()
            asked = f"m-{name}"
            ways = [
                await rig.gateway.ask(body=chat(asked), headers=headers),
                await rig.gateway.ask(target=b"/v1/x?model=" + name.encode(), headers=headers),
                await rig.gateway.ask(b"GET", b"/v1/models/" + asked.encode(), headers=headers, body=None),
            ]
            if name in may[key]:
                assert [reply.status for reply in ways] == [200, 200, 200], (key, name)
                # A key is of no concern to an engine behind a gateway that checked it.
                shown = [call.head.one(header) for call in rig.backends[name].calls for header in CREDENTIALS]
                assert any(shown) is (name == "open" and bool(headers)), (key, name)
                continue
            assert rig.calls() == {}
            for reply in ways:
                error = reply.error
                assert (reply.status, error["code"]) == (404, "model_not_found"), (key, name)
                assert error["message"].endswith("may also need another API key."), (key, name)
                hidden = {f"m-{other}" for other in rig.backends} - {f"m-{other}" for other in may[key]}
                assert not any(other in error["message"] for other in hidden - {asked}), (key, name)
        unknown = await rig.gateway.ask(body=chat("nix"), headers=headers)
        assert unknown.error["message"].endswith("may also need another API key."), key


async def test_the_list_of_services_tells_of_an_invalid_line(serve: Serve, tmp_path: Path) -> None:
    rig = await guarded(serve, tmp_path, "one", "two")
    (tmp_path / "one").write_text("sk-one\nsk-both rmp=3\n")
    listed = (await rig.gateway.ask(b"GET", b"/noctaya/services", body=None)).json()["services"]
    assert [service["keyFileMalformed"] for service in listed] == [True, False]


async def test_where_every_service_wants_a_key_others_get_401(serve: Serve, tmp_path: Path) -> None:
    rig = await guarded(serve, tmp_path, "one", "two")
    for key in ("none", "wrong"):
        for reply in (
            await rig.gateway.ask(b"GET", b"/v1/models", headers=KEYS[key], body=None),
            await rig.gateway.ask(b"GET", b"/v1/models/m-one", headers=KEYS[key], body=None),
            await rig.gateway.ask(body=chat("m-one"), headers=KEYS[key]),
            await rig.gateway.ask(body=chat("nix"), headers=KEYS[key]),
            await rig.gateway.ask(body=b"{}", headers=KEYS[key]),
            await rig.gateway.ask(body=None, headers=KEYS[key]),
            await rig.gateway.ask(target=b"/v1/x?model=one", headers=KEYS[key]),
            await rig.gateway.ask(target=b"/v1/x?model=nix", headers=KEYS[key]),
            await rig.gateway.ask(
                b"GET", b"/v1/realtime?model=one", headers=[*UPGRADE, *KEYS[key]], body=None
            ),
        ):
            assert (reply.status, reply.error["code"]) == (401, "invalid_api_key")
    check = await rig.gateway.ask(b"GET", b"/health", body=None)
    assert check.status == 200
    assert rig.calls() == {}


async def test_a_key_has_one_quota_at_all_services_of_its_file(serve: Serve, tmp_path: Path) -> None:
    rig = serve()
    for file in ("keys", "others"):
        (tmp_path / file).write_text("sk-both name=web rpm=2\n")
    for name in ("one", "two", "three"):
        await rig.add(name, clientApiKeyFile=str(tmp_path / "keys"), keyConcurrentRequests=len(name))
    await rig.add("four", clientApiKeyFile=str(tmp_path / "others"))
    await rig.gateway.start()
    await rig.set_healthy(one=True, two=True, three=True, four=True)
    asked = ["one", "three", "two", "one", "four"]
    replies = [await rig.gateway.ask(body=chat(name), headers=KEYS["sk-both"]) for name in asked]
    assert [reply.status for reply in replies] == [200, 200, 429, 429, 200]
    assert replies[2].error["code"] == "rate_limit_exceeded"
    labels = {"namespace": "default", "service": "three", "key": "web", "result": "admitted"}
    assert await rig.gateway.metric("noctaya_gateway_key_requests_total", **labels) == 1
    rig.describe("one", aliases=["uno"])
    await rig.shows("one", aliases=("uno",))
    assert (await rig.gateway.ask(body=chat("uno"), headers=KEYS["sk-both"])).status == 429


async def test_an_invalid_key_edit_outlasts_changes_of_the_documents(serve: Serve, tmp_path: Path) -> None:
    rig = await guarded(serve, tmp_path, "one")
    (tmp_path / "one").write_text("sk-one rpm=many\nsk-two\n")
    rig.describe("one", aliases=["uno"], keyRequestsPerMinute=50)
    await rig.add("new", clientApiKeyFile=str(tmp_path / "one"))
    await rig.shows("one", aliases=("uno",))
    await rig.set_healthy(new=True)
    for name in ("one", "new"):
        replies = [await rig.gateway.ask(body=chat(name), headers=KEYS[key]) for key in KEYS]
        statuses = {key: reply.status for key, reply in zip(KEYS, replies, strict=True)}
        assert statuses == {"none": 401, "sk-one": 200, "sk-two": 200, "sk-both": 401, "wrong": 401}


async def test_keys_switched_on_apply_to_open_connections(serve: Serve, tmp_path: Path) -> None:
    """Each connection has repeated its head often enough to be matched by a pattern."""
    rig = serve()
    (tmp_path / "keys").write_text("sk-one\n")
    backend = await rig.add("one", hosts=["one.test"], listenAddr=f"127.0.0.1:{(port := free_ports(1)[0])}")
    await rig.gateway.start()
    await rig.set_healthy(one=True)
    ways = [(port, b"any"), (rig.gateway.port, b"one.test"), (rig.gateway.port, b"any")]
    async with AsyncExitStack() as stack:
        clients = [
            (await stack.enter_async_context(connected(at)), host, key)
            for at, host in ways
            for key in ("none", "sk-one")
        ]

        async def statuses() -> list[int]:
            return [
                (await client.exchange(body=chat("one"), host=host, headers=KEYS[key])).status
                for client, host, key in clients
            ]

        for _ in range(FIRST_PATTERN + 2):
            assert await statuses() == [200] * 6
        rig.describe("one", clientApiKeyFile=str(tmp_path / "keys"), aliases=["uno"])
        await rig.shows("one", aliases=("uno",))
        rig.reset()
        assert await statuses() == [401, 200] * 3
    assert [call.head.one("authorization") for call in backend.calls] == [None] * 3


async def test_an_invalid_document_that_gains_keys_closes_its_service(serve: Serve, tmp_path: Path) -> None:
    rig = await guarded(serve, tmp_path, "open", "two")
    rig.describe("open", clientApiKeyFile=str(tmp_path / "open"), maxQueue="many")
    await rig.shows("open", problem="its document may ask for API keys, but is invalid or unreadable")

    async def status(name: str, key: str) -> int:
        return int((await rig.gateway.ask(body=chat(name), headers=KEYS[key])).status)

    assert [await status("open", key) for key in ("none", "sk-both")] == [401, 503]
    assert [await status("two", key) for key in ("wrong", "sk-two")] == [401, 200]
    assert rig.calls().keys() == {"two"}
    rig.describe("open", maxQueue=5)
    await rig.shows("open", problem="")
    assert [await status("open", key) for key in ("none", "sk-both")] == [401, 200]


async def test_keys_that_cannot_be_read_are_no_wrong_key(serve: Serve, tmp_path: Path) -> None:
    """The client may come again; who has other keys doesn't notice."""
    rig = await guarded(serve, tmp_path, "one", "two")
    (tmp_path / "one").unlink()

    async def unavailable() -> bool:
        return (await rig.gateway.ask(body=chat("one"), headers=KEYS["sk-one"])).status == 503

    await eventually(unavailable)
    for model, key in (("one", "sk-both"), ("nix", "sk-one")):
        reply = await rig.gateway.ask(body=chat(model), headers=KEYS[key])
        assert reply.error["code"] == "authentication_unavailable"
    assert (await rig.gateway.ask(body=chat("two"), headers=KEYS["sk-both"])).status == 200
    listed = await rig.gateway.ask(b"GET", b"/v1/models", headers=KEYS["sk-both"], body=None)
    assert [model["id"] for model in listed.json()["data"]] == ["m-two"]


async def test_a_missing_key_file_closes_one_service_until_it_is_there(serve: Serve, tmp_path: Path) -> None:
    """From the first moment on, and with the reason where people look for it."""
    rig = serve(NOCTAYA_CLIENT_API_KEY_FILE=str(tmp_path / "shared"))
    keys = tmp_path / "one"
    await rig.add("one", clientApiKeyFile=str(keys))
    await rig.add("two")
    await rig.add("three", engineApiKeyFile=str(tmp_path / "engine"))
    (tmp_path / "shared").write_text("sk-two\nsk-both\n")
    await rig.gateway.start()
    await rig.set_healthy(one=True, two=True, three=True)
    for name in ("one", "three"):
        refused = await rig.gateway.ask(body=chat(name), headers=KEYS["sk-both"])
        assert (refused.status, refused.error["code"]) == (503, "authentication_unavailable"), name
    assert (await rig.gateway.ask(body=chat("two"), headers=KEYS["sk-two"])).status == 200
    problems = {name: service.problem for name, service in (await rig.services()).items()}
    assert problems["two"] == ""
    assert f"{keys}: No such file" in problems["one"]
    assert f"{tmp_path / 'engine'}: No such file" in problems["three"]
    logged = {record["llmservice"] for record in rig.gateway.records if "refused" in record["msg"]}
    assert logged == {"default/one", "default/three"}

    async def closed(name: str) -> float:
        labels = {"namespace": "default", "service": name}
        return await rig.gateway.metric("noctaya_gateway_key_file_unavailable", **labels)

    assert [await closed(name) for name in ("one", "two", "three")] == [1, 0, 1]
    assert rig.calls().keys() == {"two"}
    keys.write_text("sk-both\n")
    (tmp_path / "engine").write_text("sk-engine\n")
    for name in ("one", "three"):
        assert (await rig.gateway.ask(body=chat(name), headers=KEYS["sk-both"])).status == 200
        assert await closed(name) == 0
    assert {service.problem for service in (await rig.services()).values()} == {""}


async def test_a_gateway_of_many_starts_without_the_keys_that_all_share(serve: Serve, tmp_path: Path) -> None:
    keys = tmp_path / "keys"
    rig = serve(NOCTAYA_CLIENT_API_KEY_FILE=str(keys))
    await rig.add("one")
    await rig.gateway.start()
    await rig.set_healthy(one=True)
    assert (await rig.gateway.ask(body=chat("one"), headers=KEYS["sk-one"])).status == 503
    keys.write_text("sk-one\n")
    assert (await rig.gateway.ask(body=chat("one"), headers=KEYS["sk-one"])).status == 200
