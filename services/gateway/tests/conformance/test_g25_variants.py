"""Rule G25: variants, and that no name is answered with other weights than its own."""

from __future__ import annotations

import asyncio
import gzip
import json
import sqlite3
from collections.abc import AsyncIterator, Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from noctaya_kit import eventually

from .conftest import COLD, Serve, Start, assert_sound
from .harness.backend import Call, FakeBackend
from .harness.client import connected
from .harness.services import ServicesRig, chat, name_model, named_model

CHAT = b"/v1/chat/completions"
FAST = {"name": "fast", "defaults": {"think": False, "top_p": 0.5}, "overrides": {"temperature": 0}}
FORM = (b"Content-Type", b"multipart/form-data; boundary=x")


def adapter(name: str, *folders: str, **state: Any) -> dict[str, Any]:
    return {"name": name, "adapter": {"folders": folders, **state}}


def table(engine: str, *variants: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"engine": engine, "variants": variants, **more}


def body(model: str, **members: Any) -> bytes:
    return json.dumps(json.loads(chat(model)) | members).encode()


def sent(backend: FakeBackend) -> Any:
    return json.loads(backend.calls[-1].data)


async def answer(call: Call) -> None:
    """A translation needs a stream that ends well."""
    await (call.stream() if b'"stream":true' in call.data else name_model(call))


def play_vllm(backend: FakeBackend, base: str, *folders: str) -> None:
    async def script(call: Call) -> None:
        if (model := named_model(call)) in (base, *folders):
            await answer(call)
        else:
            error = {"error": {"message": f"The model `{model}` does not exist."}}
            call.reply(json.dumps(error).encode(), status=b"404 Not Found")

    listed = [{"id": folder, "owned_by": "vllm", "parent": base} for folder in folders]
    backend.documents["/v1/models"] = {
        "data": [{"id": base, "owned_by": "vllm", "max_model_len": 99}, *listed]
    }
    backend.script = script


def play_sglang(backend: FakeBackend, base: str) -> None:
    backend.script = answer
    backend.documents["/v1/models"] = {"data": [{"id": base, "owned_by": "sglang"}]}


def play_llamacpp(backend: FakeBackend, *folders: str) -> None:
    backend.script = answer
    backend.documents["/lora-adapters"] = [
        {"id": number, "path": f"/adapters/{folder}/adapter.gguf", "scale": 0.0}
        for number, folder in enumerate(folders)
    ]


async def lists(rig: ServicesRig, name: str) -> None:
    async def is_so() -> bool:
        return name in [each["id"] for each in (await rig.gateway.get_json("/v1/models"))["data"]]

    await eventually(is_so, what=f"the list has {name}")


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def engines(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServicesRig]:
    """One ready service for each engine."""
    rig = ServicesRig(tmp_path_factory.mktemp("services"), **COLD)
    bad = adapter("bad", message="its rank is too high")
    sql = adapter("sql", "sql-3", "sql-2", endTokens={"sql-3": [3], "sql-2": [2]})
    tables = {
        "vllm": table("vllm", FAST, sql, adapter("lost", "lost-1"), bad),
        "llama": table("llamacpp", adapter("poet", "poet-1")),
        "sglang": table("sglang", adapter("law", "law-1")),
        "plain": table("vllm", FAST | {"name": "quick"}),
    }
    try:
        for name, variants in tables.items():
            backend = await rig.add(name, models=[name], hosts=[f"{name}.test"], variants=variants)
            backend.script = answer
        rig.describe("vllm", models=["vllm", "own"], aliases=["S*"])
        play_vllm(rig.backends["vllm"], "vllm", "sql-1", "sql-2", "own")
        play_llamacpp(rig.backends["llama"], "other-1", "poet-1")
        play_sglang(rig.backends["sglang"], "sglang")
        await rig.gateway.start()
        await rig.set_healthy(**dict.fromkeys(tables, True))
        await rig.shows_context({"vllm": 99})
        yield rig
        assert_sound(rig)
    finally:
        await rig.stop()


async def test_g25_lists_have_variants_and_none_of_the_engines_names_for_them(engines: ServicesRig) -> None:
    await engines.shows_context({"sql": 99, "fast": 99, "own": 99})
    for path in (b"/v1/models", b"/api/tags", b"/v1/models/sql"):
        reply = await engines.gateway.ask(b"GET", path, body=None)
        assert (b'"sql' in reply.data, b"sql-" in reply.data) == (True, False)
    assert (await engines.gateway.ask(target=b"/api/show", body=b'{"name":"sql"}')).status == 200


@pytest.mark.parametrize("path", [CHAT, b"/v1/responses", b"/v1/messages?beta=true", b"/api/chat"])
@pytest.mark.parametrize(("name", "base"), [("fast", "vllm"), ("quick", "plain")])
async def test_g25_parameters_reach_the_engine(
    engines: ServicesRig, path: bytes, name: str, base: str
) -> None:
    own = {"temperature": 1, "top_p": 0.9}
    reply = await engines.gateway.ask(target=path, body=body(name, **own, options=own))
    assert (reply.status, reply.json()["model"]) == (200, name)
    got = sent(engines.backends[base])
    assert (got["model"], got["temperature"], got["top_p"]) == (base, 0, 0.9)
    assert got["chat_template_kwargs"]["enable_thinking"] is False


async def test_g25_without_adapters_the_bases_requests_pass_unchanged(engines: ServicesRig) -> None:
    data = body("plain", lora_path="own")
    await engines.gateway.ask(body=data)
    assert engines.backends["plain"].calls[-1].data == data


@pytest.mark.parametrize(
    ("name", "service", "expected"),
    [
        ("sql", "vllm", {"model": "sql-2", "stop_token_ids": [2]}),
        ("sql:latest", "vllm", {"model": "sql-2"}),
        ("SQL", "vllm", {"model": "sql-2"}),
        ("Something", "vllm", {"model": "vllm"}),
        ("own", "vllm", {"model": "own"}),
        ("law", "sglang", {"model": "sglang:law-1"}),
        ("poet", "llama", {"lora": [{"id": 1, "scale": 1}], "cache_prompt": True}),
        ("llama", "llama", {"lora": [{"id": 0, "scale": 0}], "cache_prompt": True}),
    ],
)
async def test_g25_each_engine_is_asked_in_its_way(
    engines: ServicesRig, name: str, service: str, expected: dict[str, Any]
) -> None:
    for path in (CHAT, b"/api/chat", b"/v1/chat/%63ompletions"):
        reply = await engines.gateway.ask(target=path, body=chat(name))
        assert (reply.status, reply.json()["model"]) == (200, name)
        assert sent(engines.backends[service]).items() >= expected.items()


@pytest.mark.parametrize(
    "request_",
    [
        {"body": rb'{"model":"sql-1","m\u006fdel":"sql","lora":null}'},
        {"body": b'\xef\xbb\xbf{"model":"sql","prompt":"\\ud83d"}'},
        {"body": gzip.compress(chat("sql")), "headers": [(b"Content-Encoding", b"gzip")]},
        {"body": body("sql", prompt="x" * 1_500_000)},
        {"body": b"{}", "target": b"/v1/completions?model=sql"},
        {
            "body": b'--x\r\nContent-Disposition: form-data; name="model"\r\n\r\nsql\r\n--x--\r\n',
            "headers": [FORM],
            "target": b"/v1/audio/transcriptions",
        },
    ],
)
async def test_g25_the_engine_reads_one_name_in_any_body(engines: ServicesRig, request_: Any) -> None:
    assert (await engines.gateway.ask(**request_)).json()["model"] == "sql"
    call = engines.backends["vllm"].calls[-1]
    assert (named_model(call), call.data.count(b"sql"), b"lora" in call.data) == ("sql-2", 1, False)


@pytest.mark.parametrize(
    ("service", "path", "data", "status"),
    [
        ("vllm", CHAT, chat("sql-2"), 404),
        ("vllm", b"/unknown", chat("sql-1"), 404),
        ("vllm", CHAT, chat("bad"), 503),
        ("vllm", CHAT, b'{"model":["sql-1"]}', 400),
        ("vllm", b"/v1/load_lora_adapter", b"{}", 403),
        ("sglang", CHAT, chat("sglang:law-1"), 404),
        ("sglang", CHAT, body("sglang", lora_path="law-1"), 400),
        ("sglang", b"/generate", chat("law"), 400),
        ("sglang", b"/vertex_generate", b'{"parameters":{"lora_path":"law-1"}}', 400),
        ("llama", CHAT, chat("typo"), 404),
        ("llama", b"/completion", rb'{"l\u006fra":[{"id":1,"scale":1}]}', 400),
        ("llama", b"/v1/messages", chat("poet"), 400),
        ("llama", b"/api/embed", chat("poet"), 400),
        ("llama", b"/lora-adapters", b"[]", 403),
    ],
)
async def test_g25_refusals(
    engines: ServicesRig, service: str, path: bytes, data: bytes, status: int
) -> None:
    before = len(engines.backends[service].calls)
    reply = await engines.gateway.ask(target=path, body=data, host=f"{service}.test".encode())
    assert (reply.status, len(engines.backends[service].calls)) == (status, before)


@pytest.mark.parametrize("flaw", ["compressed", "indented", "file"])
async def test_g25_a_form_with_an_unclear_model_is_refused(engines: ServicesRig, flaw: str) -> None:
    form = b'--x\r\nContent-Disposition: form-data; name="model"\r\n\r\nsql\r\n--x--\r\n'
    data, *headers = {
        "compressed": (gzip.compress(form, 0), (b"Content-Encoding", b"gzip")),
        "indented": (b" " + form,),
        "file": (form.replace(b'"model"', b'"model"; filename="model"'),),
    }[flaw]
    reply = await engines.gateway.ask(
        target=b"/v1/audio/transcriptions", body=data, headers=[FORM, *headers], host=b"vllm.test"
    )
    assert reply.status == 400


async def test_g25_no_header_chooses_an_adapter(engines: ServicesRig) -> None:
    header = "x-amzn-sagemaker-adapter-identifier"
    await engines.gateway.ask(
        target=b"/invocations", body=chat("vllm"), headers=[(header.encode(), b"sql-1")]
    )
    head = engines.backends["vllm"].calls[-1].head
    assert (head.target, head.one(header)) == (b"/invocations", None)


async def test_g25_an_adapter_fails_with_its_cause(engines: ServicesRig) -> None:
    for name, cause in (("bad", b"its rank is too high"), ("lost", b"no ready replica")):
        reply = await engines.gateway.ask(body=chat(name))
        assert (reply.status, cause in reply.data, b"lost-1" in reply.data) == (503, True, False)
    await engines.at_rest()


async def test_g25_no_websocket_reaches_an_adapter(engines: ServicesRig) -> None:
    upgrade = [(b"Connection", b"Upgrade"), (b"Upgrade", b"websocket")]
    for name in (b"sql", b"vllm", b"quick"):
        reply = await engines.gateway.ask(b"GET", b"/v1/responses?model=" + name, body=None, headers=upgrade)
        assert reply.status == 426


async def test_g25_stored_responses_and_errors_have_the_variants_name(engines: ServicesRig) -> None:
    async def script(call: Call) -> None:
        call.reply(b'{"model":"sglang:law-1"}', status=b"400 Bad Request" if call.data else b"200 OK")

    backend = engines.backends["sglang"]
    backend.documents["/v1/responses/resp_1"] = {"id": "resp_1"}
    backend.script = script
    stored = await engines.gateway.ask(b"GET", b"/v1/responses/resp_1", body=None)
    refused = await engines.gateway.ask(body=chat("law"))
    backend.script = answer
    assert (stored.json(), refused.json(), refused.status) == ({"model": "law"}, {"model": "law"}, 400)


async def test_g25_each_replica_of_a_rollout_gets_its_own_numbers(
    serve: Serve, backends: Callable[..., FakeBackend]
) -> None:
    rig, new = serve(NOCTAYA_PROBE_FALL="1000"), backends()
    old = await rig.add("base", variants=table("llamacpp", adapter("a", "a-1"), adapter("b", "b-2", "b-1")))
    await new.start()
    rig.describe("base", backendEndpoints=[old.endpoint, new.endpoint])
    play_llamacpp(old, "b-1")
    play_llamacpp(new, "a-1", "b-2")
    await rig.gateway.start()
    await rig.shows("base", ready_endpoints=2)

    async def numbers(name: str) -> list[set[int]]:
        old.calls.clear()
        new.calls.clear()
        for _ in range(4):
            assert (await rig.gateway.ask(body=body(name, messages=[]))).status == 200
        return [{json.loads(call.data)["lora"][0]["id"] for call in each.calls} for each in (old, new)]

    assert await numbers("a") == [set(), {0}]
    assert await numbers("b") == [{0}, {1}]
    await old.stop()  # and another process has its address before any probe notices
    play_llamacpp(old, "c-1", "a-1", "b-2")
    await old.start()
    assert await numbers("b") == [{2}, {1}]


async def test_g25_only_a_version_that_has_never_answered_gives_way(serve: Serve) -> None:
    async def script(call: Call) -> None:
        if (model := named_model(call)) in unloadable:
            error = {"error": {"message": f"LoRA adapter '{model}' was found but could not be loaded."}}
            call.reply(json.dumps(error).encode(), status=b"400 Bad Request")
        else:
            await answer(call)

    async def verdicts() -> Any:
        return (await rig.gateway.get_json("/noctaya/services"))["services"][0]["adapters"]

    async def is_refused() -> bool:
        return list((await verdicts())["refused"]) == ["sql-2"]

    rig = serve()
    variants = table("vllm", adapter("sql", "sql-2", "sql-1"), adapter("law", "law-2", "law-1"))
    backend = await rig.add("base", variants=variants)
    play_vllm(backend, "base")
    backend.script = script
    backend.documents[CHAT.decode()] = script
    unloadable = {"sql-2"}
    await rig.gateway.start()
    await rig.set_healthy(base=True)

    assert (await rig.gateway.ask(target=b"/api/chat", body=chat("law"))).status == 200
    unloadable.add("law-2")
    reply = await rig.gateway.ask(body=chat("law"))
    assert (reply.status, b"'law' was found but" in reply.data) == (503, True)

    assert (await rig.gateway.ask(body=chat("sql"))).status == 200
    await eventually(is_refused)
    assert (await verdicts())["answered"] == ["law-2", "sql-1"]


async def test_g25_a_replica_of_another_engine_gets_no_adapters_request(
    serve: Serve, backends: Callable[..., FakeBackend]
) -> None:
    rig, new = serve(), backends()
    old = await rig.add("base", variants=table("vllm", adapter("sql", "sql-1")))
    await new.start()
    rig.describe("base", backendEndpoints=[old.endpoint, new.endpoint])
    play_vllm(old, "base", "sql-1")
    play_sglang(new, "base")
    await rig.gateway.start()
    await rig.shows("base", ready_endpoints=2)
    for _ in range(4):
        assert (await rig.gateway.ask(body=body("sql", messages=[]))).status == 200
    assert (len(old.calls), len(new.calls)) == (4, 0)


@pytest.mark.parametrize("with_pattern", ["base", "other"])
async def test_g25_a_removed_adapters_name_is_refused_until_declared(serve: Serve, with_pattern: str) -> None:
    rig = serve()
    await rig.add("base", hosts=["base.test"], variants=table("llamacpp", adapter("sql", "sql-1")))
    await rig.add("other")
    rig.describe(with_pattern, aliases=["*"])
    await rig.gateway.start()
    await rig.set_healthy(base=True, other=True)

    async def statuses(name: str) -> set[int]:
        hosts = (b"all.test", b"base.test")
        return {(await rig.gateway.ask(body=chat(name), host=host)).status for host in hosts}

    rig.describe("base", models=["plain"], variants={})
    await lists(rig, "plain")
    assert [await statuses(name) for name in ("sql", "sql:latest", "any")] == [{404}, {404}, {200}]
    assert (await rig.gateway.ask(body=chat("SQL"), host=b"base.test")).status == 404
    rig.describe("base", models=["sql"])
    await lists(rig, "sql")
    assert await statuses("sql") == {200}


async def test_g25_a_waiting_request_follows_the_table(serve: Serve, tmp_path: Path) -> None:
    log, database = tmp_path / "log", tmp_path / "usage.sqlite"
    with log.open("wb") as stdout:
        rig = serve(stdout=stdout, NOCTAYA_USAGE_DATABASE=str(database))
        first = table("vllm", FAST, FAST | {"name": "gone"})
        backend = await rig.add("base", healthy=False, models=["base"], aliases=["*"], variants=first)
        play_vllm(backend, "base", "sql-1", "fast-1")
        await rig.gateway.start()
    async with asyncio.TaskGroup() as tasks:
        asked = {
            name: tasks.create_task(rig.gateway.ask(body=chat(name))) for name in ("sql", "fast", "gone")
        }
        await rig.shows("base", pending=3)
        rig.describe("base", variants=table("vllm", adapter("sql", coming=True), adapter("fast", "fast-1")))
        await lists(rig, "sql")
        await rig.set_healthy(base=True)
        assert ((await asked["fast"]).status, (await asked["gone"]).status) == (200, 404)
        assert (await rig.gateway.ask(body=chat("base"))).status == 200
        rig.describe("base", variants=table("vllm", adapter("sql", "sql-1")))
        assert (await asked["sql"]).json()["model"] == "sql"
    assert rig.calls() == {"base": ["fast-1", "base", "sql-1"]}
    (usage,) = (await rig.gateway.get_json("/noctaya/usage"))["services"]
    assert (usage["variants"]["sql"]["requests"], usage["keys"][""]["requests"]) == (1, 4)
    await eventually(lambda: b'"variant":"sql"' in log.read_bytes())
    rig.gateway.terminate()
    await rig.gateway.exit_code()
    with closing(sqlite3.connect(database)) as saved:
        assert saved.execute("SELECT requests FROM variants WHERE label = 'sql'").fetchall() == [(1,)]


async def test_g25_a_fallback_takes_parameters_but_no_adapter(serve: Serve) -> None:
    rig = serve()
    variants = table("vllm", FAST, adapter("sql", "sql-1"))
    base = await rig.add("base", healthy=False, models=["base"], fallback="spare", variants=variants)
    play_vllm(base, "base", "sql-1")
    spare = await rig.add("spare", models=["spare"], variants=table("llamacpp", adapter("poet", "poet-1")))
    play_llamacpp(spare, "poet-1")
    await rig.gateway.start()
    await rig.set_healthy(spare=True)
    async with connected(rig.gateway.port) as client:
        client.request(body=chat("sql"))
        await rig.shows("base", pending=1)
        for path in (CHAT, b"/api/chat"):
            assert (await rig.gateway.ask(target=path, body=chat("fast"))).json()["model"] == "spare"
            assert (sent(spare)["temperature"], sent(spare)["lora"]) == (0, [{"id": 0, "scale": 0}])
        await rig.set_healthy(base=True)
        assert (await client.reply()).json()["model"] == "sql"
    assert rig.calls() == {"base": ["sql-1"], "spare": ["spare", "spare"]}


async def test_g25_an_own_gateway_follows_its_file_and_fails_closed(start: Start, tmp_path: Path) -> None:
    file = tmp_path / "variants"
    rig = await start(NOCTAYA_VARIANTS_FILE=str(file), NOCTAYA_SERVICE_NAME="base")
    play_llamacpp(rig.backend, "sql-1")

    async def status(name: str) -> int:
        return (await rig.gateway.ask(body=chat(name))).status

    async def is_listed() -> bool:
        return b'"sql"' in (await rig.gateway.ask(b"GET", b"/v1/models", body=None)).data

    assert (await status("sql"), await status("base")) == (503, 200)
    deepest = {"name": "deep", "defaults": {"metadata": json.loads('{"a":' * 254 + "1" + "}" * 254)}}
    file.write_text(json.dumps(table("llamacpp", adapter("sql", "sql-1"), deepest)))
    await eventually(is_listed)
    file.write_text(json.dumps(table("llamacpp", {"name": "sql", "adaptor": {}})))
    await eventually(lambda: any("invalid file of variants" in line for line in rig.gateway.lines))
    assert (await status("typo"), await status("sql")) == (404, 200)
    assert sent(rig.backend)["lora"] == [{"id": 0, "scale": 1}]
