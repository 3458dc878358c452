"""What agents and chat programs read of a model before they ask it: its context, its digest, its names."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest
from noctaya_gateway.catalogue.entries import CONTEXT_MEMBERS

from .conftest import Serve
from .harness.backend import Call
from .harness.message import Header
from .harness.services import ServicesRig, chat

HOSTS = (b"shared", b"own.test")
KEY: list[Header] = [(b"Authorization", b"Bearer sk-all")]
ENGINE_METRICS = b"/noctaya/engine/metrics"
DIGEST, OTHER_DIGEST = "ab" * 32, "cd" * 32


def described(**members: object) -> dict[str, Any]:
    return {"modelDescription": json.dumps(members)}


async def get(rig: ServicesRig, target: bytes, host: bytes = b"shared", *, status: int = 200) -> Any:
    reply = await rig.gateway.ask(b"GET", target, body=None, host=host, headers=KEY)
    assert reply.status == status, reply.data
    return reply.json()


def contexts(model: dict[str, Any]) -> set[int]:
    return {model["meta"]["n_ctx"], *(model[member] for member in CONTEXT_MEMBERS)}


async def test_the_context_is_known_before_the_first_start_and_follows_an_edit(serve: Serve) -> None:
    rig, variants = serve(), {"variants": [{"name": "terse", "overrides": {"max_tokens": 2}}]}
    planned = described(engine="llamacpp", context=4000)
    engine = await rig.add("chat", healthy=False, hosts=["own.test"], variants=variants, **planned)
    await rig.add("big", healthy=False, **described(engine="vllm", context=9000))
    meta = {"n_ctx": 4096, "n_ctx_train": 99999}
    engine.documents["/v1/models"] = {"data": [{"id": "chat", "owned_by": "llamacpp", "meta": meta}]}
    await rig.gateway.start()

    async def check(context: int) -> None:
        await rig.shows_context({"chat": context, "terse": context, "big": 9000})
        for host in HOSTS:
            assert contexts(await get(rig, b"/v1/models/chat", host)) == {context}
            props = await get(rig, b"/props?model=terse", host)
            assert (props["default_generation_settings"]["n_ctx"], props["model_alias"]) == (context, "chat")

    await check(4000)
    await get(rig, b"/props?model=big", status=503)  # agents would take its engine for llama-server
    assert [each.demand for each in (await rig.services()).values()] == [0, 0]

    await rig.set_healthy(chat=True)
    await rig.shows_context({"chat": 4096})
    await get(rig, b"/props", b"own.test")
    assert engine.calls[-1].head.target == b"/props"
    await rig.set_healthy(chat=False)
    await check(4096)

    rig.describe("chat", **described(engine="llamacpp", context=8192))
    await check(8192)
    assert (await get(rig, b"/v1/models/chat"))["meta"]["n_ctx_train"] == 99999


async def test_the_list_and_an_engines_metrics_need_the_same_key_as_v1(serve: Serve, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text("sk-all\nname=app key=sk-limited models=chat\n")
    rig, common = serve(), {"clientApiKeyFile": str(keys)}
    engine = await rig.add("chat", hosts=["own.test"], aliases=["gpt"], **described(engine="vllm"), **common)
    await rig.add("asleep", healthy=False, hosts=["asleep.test"], **common)
    await rig.gateway.start()
    await rig.set_healthy(chat=True)
    for host in (*HOSTS, b"asleep.test"):
        for key in (b"sk-all", b"sk-limited", b"sk-wrong"):
            for path in (b"/models", b"/models/", b"/models/chat", b"/models/stranger"):
                short, usual = [
                    await rig.gateway.ask(b"GET", target, body=None, host=host, headers=[(b"x-api-key", key)])
                    for target in (path, b"/v1" + path)
                ]
                assert (short.status, short.data) == (usual.status, usual.data), (host, key, path)
    assert [model["id"] for model in (await get(rig, b"/models"))["data"]] == ["asleep", "chat", "gpt"]
    assert engine.calls == []

    for key, status in ((b"sk-wrong", 401), (b"sk-limited", 403), (b"sk-all", 200)):
        reply = await rig.gateway.ask(
            b"GET", ENGINE_METRICS + b"?model=chat", body=None, headers=[(b"x-api-key", key)]
        )
        assert (reply.status, b"noctaya_gateway" in reply.data) == (status, False)
    assert [call.head.target for call in engine.calls] == [b"/metrics?model=chat"]
    await get(rig, ENGINE_METRICS + b"?model=asleep", status=503)
    await get(rig, ENGINE_METRICS, b"asleep.test", status=503)
    assert [each.demand for each in (await rig.services()).values()] == [0, 0]
    for name in (b"chat", b"asleep", b"stranger"):  # a scraper's parameter changes nothing
        reply = await rig.gateway.ask(b"GET", b"/metrics?model=" + name, body=None)
        assert b"noctaya_gateway" in reply.data


async def test_an_unknown_program_keeps_its_own_models_path(serve: Serve) -> None:
    async def own_page(call: Call) -> None:
        has_page = call.head.target == b"/models/voices"
        call.reply(b'["own"]', status=b"200 OK" if has_page else b"404 Not Found")

    rig = serve()
    (await rig.add("speech", hosts=["own.test"])).script = own_page
    await rig.gateway.start()
    await rig.set_healthy(speech=True)
    assert await get(rig, b"/models/voices", b"own.test") == ["own"]
    assert (await get(rig, b"/models", b"own.test"))["data"][0]["id"] == "speech"


async def test_coheres_embed_wakes_only_an_engine_that_may_have_it(serve: Serve) -> None:
    rig = serve()
    await rig.add("lacks", healthy=False, **described(engine="llamacpp"))
    await rig.add("wrapped", healthy=False, wakePaths=["/v2/embed"], **described(engine="llamacpp"))
    await rig.add("has", healthy=False, **described(engine="vllm"))
    await rig.gateway.start()
    reply = await rig.gateway.ask(target=b"/v2/embed", body=chat("lacks"))
    assert (reply.status, b"/v1/embeddings" in reply.data) == (404, True)
    assert not (await rig.services())["lacks"].demand
    for name in ("wrapped", "has"):
        held = asyncio.ensure_future(rig.gateway.ask(target=b"/v2/embed", body=chat(name)))
        await rig.shows(name, held=1)
        await rig.set_healthy(**{name: True})
        assert (await held).status == 200


async def digests(rig: ServicesRig, host: bytes = b"shared") -> dict[str, str]:
    models = (await get(rig, b"/api/tags", host))["models"]
    return {model["name"].removesuffix(":latest"): model["digest"] for model in models}


async def test_only_names_that_answer_differently_have_different_digests(serve: Serve) -> None:
    variants = [
        {"name": "terse", "overrides": {"max_tokens": 2}},
        {"name": "sql", "adapter": {}},
        {"name": "same"},
    ]
    usual = described(digest=DIGEST, launch="usual")
    services: dict[str, dict[str, Any]] = {
        "base": {"variants": {"variants": variants}, "aliases": ["gpt"], **usual},
        "other": {"models": ["other", "lora"], **described(digest=OTHER_DIGEST, namesAdapters=True)},
        "long": {"hosts": ["own.test"], **described(digest=DIGEST, launch="long")},
        "twin": {"models": ["twin", "second"], **usual},
        "long-twin": described(digest=DIGEST, launch="long"),
        "another": described(digest=DIGEST),
    }
    for second, fields in enumerate(services.values()):
        fields["created"] = f"2026-01-01T00:00:0{second}Z"
    for rank, name in enumerate(("other", "base")):
        services[name]["aliasRanks"] = {"any": rank}
    rig = serve()
    for name in ("base", "other"):
        await rig.add(name, healthy=False, **services[name])
    await rig.gateway.start()
    alone = await digests(rig)
    assert [alone[name] for name in ("base", "gpt", "same", "other")] == [*[DIGEST] * 3, OTHER_DIGEST]
    assert len({alone[name] for name in ("base", "terse", "sql", "other", "lora", "any")}) == 6

    for name in list(services)[2:]:
        await rig.add(name, healthy=False, **services[name])
        await rig.shows(name, pending=0)
    together = await digests(rig)
    assert {name: together[name] for name in alone} == alone
    assert [together[name] for name in ("twin", "second", "long-twin")] == [DIGEST, DIGEST, together["long"]]
    assert len(set(together.values())) == 8
    assert await digests(rig, b"own.test") == {"long": together["long"]}

    restarted = serve()
    await restarted.gateway.start()
    for name in reversed(services):
        await restarted.add(name, healthy=False, **services[name])
        await restarted.shows(name, pending=0)
    assert await digests(restarted) == together
    await restarted.set_healthy(long=True)
    assert (await get(restarted, b"/api/ps"))["models"][0]["digest"] == together["long"]


SPELLINGS = (
    "library/gpt",
    "Library/GPT:LATEST",
    "https://registry.ollama.ai/library/gpt",
    "gpt:local",
    " gpt",
)


@pytest.mark.parametrize("host", HOSTS)
async def test_what_ollama_takes_for_a_name_reaches_a_model_on_ollama(serve: Serve, host: bytes) -> None:
    rig, fields = serve(), described(engine="ollama", template="{{ .System }}!", system="Arr.")
    await rig.add(
        "chat", healthy=False, models=["chat"], aliases=["gpt", "me/own:v1"], hosts=["own.test"], **fields
    )
    await rig.add("plain", **described(engine="vllm"))
    await rig.gateway.start()

    async def post(path: bytes, name: str, at: bytes = host) -> tuple[int, Any]:
        reply = await rig.gateway.ask(target=path, body=chat(name), host=at)
        return reply.status, reply.json()

    names = (*SPELLINGS, "registry.ollama.ai/me/own:v1")
    for name in names:
        _, shown = await post(b"/api/show", name)
        assert (shown["template"], shown["system"]) == ("{{ .System }}!", "Arr.")
    for name in ("other/gpt", "ollama.com/library/gpt", "registry.ollama.ai/gpt", "library/own:v1"):
        assert (await post(b"/api/show", name))[0] == 404
    await rig.set_healthy(chat=True, plain=True)
    for path in (b"/api/chat", b"/v1/chat/completions"):
        assert [(await post(path, name))[1]["model"] for name in names] == list(names)
    assert rig.calls() == {"chat": ["chat"] * 2 * len(names)}
    assert (await post(b"/api/show", "library/plain", b"shared"))[0] == 200
    assert (await post(b"/v1/chat/completions", "library/plain", b"shared"))[0] == 404
