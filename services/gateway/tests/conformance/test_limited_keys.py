"""A key with `models=` uses, wakes and lists its own names and no others, on every way to a service."""

from __future__ import annotations

import gzip
import json
from functools import partial
from itertools import product
from pathlib import Path

import pytest

from .conftest import Serve, Start
from .harness.message import Header
from .harness.pairs import Pair, marks, written
from .harness.services import ServicesRig, chat
from .test_g3_websocket import UPGRADE

KEY: Header = (b"Authorization", b"Bearer sk-limited")
SHARED: Header = (b"Host", b"all.test")
FORM: Header = (b"Content-Type", b"multipart/form-data; boundary=edge")
GZIP: Header = (b"Content-Encoding", b"gzip")
CHAT, UPLOAD = b"/v1/chat/completions", b"/v1/audio/transcriptions"
PATHS = (CHAT, b"/v1/responses", b"/v1/messages", b"/v1/embeddings", b"/api/chat", b"/api/show")
LONG = b"x" * 1_500_000
Way = tuple[bytes, list[Header]]
WAYS: list[Way] = [(b"", [KEY, SHARED]), (b"?model=sql", [KEY, SHARED]), (b"", [KEY, (b"Host", b"one.test")])]


def form(*models: bytes) -> bytes:
    field = b"--edge\r\nContent-Disposition: form-data; %b\r\n\r\n%b\r\n"
    fields = [field % (b'name="model"', model) for model in models]
    return b"".join([field % (b'name="file"; filename="a b.wav"', b"sound"), *fields, b"--edge--\r\n"])


async def served(serve: Serve, folder: Path, *, awake: bool) -> ServicesRig:
    """`sql` is an adapter of `secret-base`. The key's name `gone` matches only a pattern."""
    rig, keys = serve(), written(folder / "keys", "name=app key=sk-limited models=sql,gone\nsk-all\n")
    common = {"clientApiKeyFile": keys, "allowedAdminPaths": ["/*"]}
    await rig.add("secret-one", healthy=awake, models=["secret-base", "sql"], hosts=["one.test"], **common)
    await rig.add("secret-two", healthy=awake, aliases=["go*", "sq*"], hosts=["two.test"], **common)
    await rig.gateway.start()
    await rig.set_healthy(**dict.fromkeys(rig.backends, awake))
    return rig


async def test_it_uses_and_lists_its_names(serve: Serve, tmp_path: Path) -> None:
    rig = await served(serve, tmp_path, awake=True)
    ask = partial(rig.gateway.ask, host=None)
    for query, headers in WAYS:
        rig.reset()
        replies = [await ask(target=path + query, body=chat("sql"), headers=headers) for path in PATHS]
        replies += [
            await ask(target=UPLOAD + query, body=form(b"sql"), headers=[*headers, FORM]),
            await ask(target=CHAT + query, body=gzip.compress(chat("sql")), headers=[*headers, GZIP]),
            await ask(
                target=CHAT + query, body=b'{"model":"sql","lora":null,"x":"%b"}' % LONG, headers=headers
            ),
        ]
        assert [reply.status for reply in replies] == [200] * 9
        assert rig.calls() == {"secret-one": ["sql"] * 8}  # the gateway answers /api/show
        for path in (b"/v1/models", b"/models", b"/v1/models/sql", b"/api/tags", b"/api/ps", b"/api/version"):
            reply = await ask(b"GET", path + query, headers=headers, body=None)
            assert (reply.status, b"secret" in reply.data, b"gone" in reply.data) == (200, False, False), path
            assert b'"sql' in reply.data or path in (b"/api/ps", b"/api/version")
    assert (await ask(body=chat("secret-base"), headers=[(b"x-api-key", b"sk-all"), SHARED])).status == 200

    written(tmp_path / "keys", "name=app key=sk-limited model=sql\nsk-all\n")
    await rig.shows("secret-one", key_file_malformed=True)
    assert (await ask(body=chat("sql"), headers=[KEY, SHARED])).status == 401


@pytest.mark.parametrize("awake", [False, True])
async def test_it_reaches_wakes_and_learns_of_nothing_else(serve: Serve, tmp_path: Path, awake: bool) -> None:
    rig = await served(serve, tmp_path, awake=awake)
    ask = partial(rig.gateway.ask, host=None)

    async def refused(path: bytes, body: bytes | None, *more: Header, named: str = "") -> None:
        for query, headers in [*WAYS, (b"", [KEY, (b"Host", b"two.test")])]:
            method = b"GET" if body is None else b"POST"
            reply = await ask(method, path + query, body=body, headers=[*headers, *more])
            assert reply.status in (400, 403, 404, 426), (path, query, headers, (body or b"")[:80])
            assert "secret" not in reply.data.decode().replace(repr(named), "")

    for name in ("secret-base", "secret-bas", "Secret-Base", "secret-one", "default/secret-two", "gone", ""):
        for path in PATHS:
            await refused(path, chat(name), named=name)
        await refused(UPLOAD, form(name.encode()), FORM, named=name)
        await refused(CHAT, gzip.compress(chat(name)), GZIP, named=name)
        await refused(b"/api/show", json.dumps({"name": name}).encode(), named=name)
    for member in (b"lora", b"lor\\u0061", b"lora_path", b"adapter_id", b"Model", b"previous_response_id"):
        await refused(CHAT, b'{"model":"sql","%b":"secret-base"}' % member)
    for body in (b"", b"{}", b"[]", b'{"model":"sql","model":null}', chat("sql") + chat("secret-base")):
        await refused(CHAT, body)
    await refused(CHAT, b'{"model":"sql","x":"%b","model":"secret-base"}' % LONG, named="secret-base")
    await refused(UPLOAD, form(b"secret-base", b"sql"), FORM)
    await refused(UPLOAD, b" " + form(b"sql"), FORM)
    await refused(UPLOAD, gzip.compress(form(b"sql"), 0), FORM, GZIP)
    await refused(b"/api/chat", chat("secret-base") + b"\r\n" + form(b"sql"), FORM)
    for path in (b"/generate", b"/v2/models/x/infer", b"/sleep", b"/api/pull", b"/v1/responses/r1/cancel"):
        await refused(path, chat("sql"))
    for path in (
        b"/props",
        b"/lora-adapters",
        b"/models/secret-base",
        b"/v1/responses/r1",
        b"/v1/models/secret-base",
    ):
        await refused(path, None, named="secret-base")
    for path in (b"/v1/realtime", b"/v1/responses"):
        await refused(path, None, *UPGRADE)
    other_host = await ask(body=chat("sql"), headers=[KEY, (b"Host", b"two.test")])
    other_query = await ask(target=CHAT + b"?model=secret-base", body=chat("sql"), headers=WAYS[2][1])
    assert (other_host.status, other_query.status) == (404, 404)

    assert not any(backend.calls for backend in rig.backends.values())
    assert not any(each.demand or each.activating for each in (await rig.services()).values())


async def test_a_gateway_of_one_service_passes_no_other_name_on(start: Start, tmp_path: Path) -> None:
    keys = written(tmp_path / "keys", "name=app key=sk-limited models=sql\n")
    rig = await start(NOCTAYA_CLIENT_API_KEY_FILE=keys, NOCTAYA_MODEL_IDS="base,sql")
    replies = [await rig.gateway.ask(body=chat(name), headers=[KEY]) for name in ("sql", "base", "any", "")]
    assert [reply.status for reply in replies] == [200, 404, 404, 400]
    listed = await rig.gateway.ask(b"GET", b"/v1/models", headers=[KEY], body=None)
    assert [model["id"] for model in listed.json()["data"]] == ["sql"]


async def test_a_fallback_answers_only_a_key_that_names_it(two: Pair, tmp_path: Path) -> None:
    lines = f"name=a key=sk-limited models={two.model}\nname=b key=sk-both models={two.model},{two.spare}\n"
    keys = written(tmp_path / "keys", lines)
    await two.start(clientApiKeyFile=keys, spare={"clientApiKeyFile": keys})
    assert marks(await two.ask(headers=[(b"x-api-key", b"sk-both")]))[1] == two.spare
    assert marks(await two.waits_for_model(headers=[KEY]))[1] == two.model


async def test_a_variant_and_its_base_do_not_open_each_other(serve: Serve, tmp_path: Path) -> None:
    names = ("base", "cool", "warm")
    keys = written(tmp_path / "keys", "".join(f"name={name} key=sk-{name} models={name}\n" for name in names))
    variants = [{"name": name, "overrides": {"seed": seed}} for seed, name in enumerate(names) if seed]
    rig = serve()
    engine = await rig.add("base", clientApiKeyFile=keys, hosts=["one.test"], variants={"variants": variants})
    await rig.gateway.start()
    await rig.set_healthy(base=True)
    for host, own in product((b"all.test", b"one.test"), names):
        rig.reset()
        ask = partial(rig.gateway.ask, host=host, headers=[(b"x-api-key", f"sk-{own}".encode())])
        assert [model["id"] for model in (await ask(b"GET", b"/v1/models", body=None)).json()["data"]] == [
            own
        ]
        running = await ask(b"GET", b"/api/ps", body=None)
        assert [model["name"] for model in running.json()["models"]] == [f"{own}:latest"]
        for in_url, in_body in product(("", *names), names):
            query = f"?model={in_url}" if in_url else ""
            reply = await ask(target=CHAT + query.encode(), body=chat(in_body))
            assert reply.status == (200 if {in_url or own, in_body} == {own} else 404)
        assert [json.loads(call.data).get("seed", 0) for call in engine.calls] == [names.index(own)] * 2
