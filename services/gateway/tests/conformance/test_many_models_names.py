"""Many models on one address: names that stand in the query or beside a Host, and unusual bodies."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from noctaya_api.messages.turns import Drain, TurnNotice
from noctaya_kit import eventually

from .conftest import COLD, Serve, Start
from .harness.backend import Call
from .harness.client import ask, connected, request_bytes
from .harness.rig import Rig
from .harness.services import ServicesRig, chat
from .test_asleep import put
from .test_g3_websocket import UPGRADE

CHAT = b"/v1/chat/completions"


@pytest.mark.parametrize(
    ("query", "in_body", "engine_gets", "answer_says"),
    [
        ("one", "my-lora", "org/One-7B", "one"),
        ("org/One-7B", "my-lora", "org/One-7B", "org/One-7B"),
        ("one", "Two-1B", "org/One-7B", "one"),
        ("one-small", "claude", "one-small", "one-small"),
        ("gpt-4o", "one-small", "one-small", "one-small"),
        ("one", "gpt-4o", "org/One-7B", "gpt-4o"),
    ],
)
async def test_no_answer_has_the_name_of_other_weights(
    pair: ServicesRig, query: str, in_body: str, engine_gets: str, answer_says: str
) -> None:
    reply = await pair.gateway.ask(target=CHAT + b"?model=" + query.encode(), body=chat(in_body))
    assert (pair.calls(), reply.json()["model"]) == ({"one": [engine_gets]}, answer_says)


@pytest.mark.parametrize("others", [b"user=%C3%A9", b"user=%ff&a=b+c%20d&flag&&x=%", b"submodel=1;y=/:"])
async def test_other_parameters_pass_unchanged(pair: ServicesRig, others: bytes) -> None:
    for name, served in ((b"Two-1B", b"Two-1B"), (b"gpt-4o", b"org%2FOne-7B")):
        pair.reset()
        assert (
            await pair.gateway.ask(target=CHAT + b"?model=%b&%b" % (name, others), body=chat("x"))
        ).status == 200
        (call,) = (call for backend in pair.backends.values() for call in backend.calls)
        assert call.head.target == CHAT + b"?model=%b&%b" % (served, others)
    unknown = await pair.gateway.ask(target=CHAT + b"?model=%C3%A9%ff&" + others, body=chat("one"))
    assert (unknown.status, unknown.json()["error"]["code"]) == (404, "model_not_found")


@pytest.mark.parametrize("asleep", [False, True], ids=["awake", "asleep"])
async def test_a_body_may_begin_with_a_byte_order_mark(pair: ServicesRig, asleep: bool) -> None:
    await pair.set_healthy(two=not asleep)
    async with connected(pair.gateway.port) as client:
        client.request(body=b"\xef\xbb\xbf" + chat("claude"))
        if asleep:
            await pair.shows("two", held=1)
            pair.backends["two"].set_healthy(True)
        assert (await client.reply()).json()["model"] == "claude"
    assert pair.backends["two"].calls[0].data == b"\xef\xbb\xbf" + chat("Two-1B")


async def test_an_alias_works_at_the_host_and_the_port_of_its_service(pair: ServicesRig) -> None:
    late = b'{"messages":[{"content":"%b"}],"model":"gpt-4o"}' % (b"A" * 3_000_000)
    for port, host, body, service, served, asked in (
        (pair.gateway.port, b"one.test", chat("gpt-4o"), "one", "org/One-7B", "gpt-4o"),
        (pair.gateway.port, b"one.test", late, "one", "org/One-7B", "gpt-4o"),
        (pair.gateway.own_ports["team/two"], b"any.test", chat("claude"), "two", "Two-1B", "claude"),
    ):
        pair.reset()
        assert (await ask(port, host=host, body=body)).json()["model"] == asked
        assert pair.calls() == {service: [served]}


@pytest.mark.parametrize("healthy", [True, False], ids=["awake", "asleep"])
async def test_a_service_that_is_removed_while_a_body_arrives_is_unknown_at_once(
    serve: Serve, healthy: bool
) -> None:
    rig = serve()
    await rig.add("one", healthy=healthy, hosts=["one.test"])
    await rig.gateway.start()
    async with connected(rig.gateway.port) as client:
        expect = [(b"Expect", b"100-continue")]
        client.send(request_bytes(body=chat("one"), host=b"one.test", headers=expect)[: -len(chat("one"))])
        assert (await client.head()).status == 100
        rig.remove("one")
        reply = await client.reply()
    assert (reply.status, reply.json()["error"]["code"]) == (404, "model_not_found")


async def test_a_websocket_for_responses_that_names_no_model_is_sent_to_http(pair: ServicesRig) -> None:
    await pair.set_healthy(one=False)
    reply = await pair.gateway.ask(b"GET", b"/v1/responses", body=None, headers=UPGRADE)
    assert (reply.status, reply.json()["error"]["code"]) == (426, "use_http")
    assert not (await pair.services())["one"].activating
    realtime = await pair.gateway.ask(b"GET", b"/v1/realtime", body=None, headers=UPGRADE)
    assert realtime.json()["error"]["code"] == "model_required"


@pytest.mark.parametrize("status", [b"403 Forbidden", b"404 Not Found", b"401 Unauthorized"])
async def test_an_engine_without_that_websocket_sends_the_client_to_http_too(
    warm: Rig, status: bytes
) -> None:
    async def refuse(call: Call) -> None:
        call.reply(b"", status=status)

    warm.backend.script = refuse
    reply = await warm.gateway.ask(b"GET", b"/v1/responses", body=None, headers=UPGRADE)
    assert reply.status == (401 if status.startswith(b"401") else 426)


@pytest.mark.parametrize("host", [b"model.test", b"one.test"])
async def test_an_alias_wakes_its_model_when_the_body_follows_the_head(
    pair: ServicesRig, host: bytes
) -> None:
    """As httpx, and so most SDKs, send a request."""
    await pair.set_healthy(one=False)
    body = chat("gpt-4o", stream=True)
    async with connected(pair.gateway.port) as client:
        client.send(request_bytes(body=body, host=host).removesuffix(body))
        await pair.services()  # the gateway has read the head by now
        client.send(body)
        assert (await client.head()).status == 200, "heartbeats begin"
        pair.backends["one"].set_healthy(True)
        assert b'"model": "gpt-4o"' in (await client.stream_to_end()).data


async def test_removal_answers_requests_that_wait_behind_a_held_one(serve: Serve) -> None:
    rig = serve()
    await rig.add("one", healthy=False)
    await rig.add("two")
    await rig.gateway.start()
    async with connected(rig.gateway.port) as first, connected(rig.gateway.port) as second:
        first.send(request_bytes(body=chat("one")) * 2)
        second.request(body=chat("one"))
        await rig.shows("one", held=2)
        rig.remove("one")
        assert [(await client.reply()).status for client in (first, first, second)] == [404] * 3


async def test_g14_an_engine_without_keys_takes_no_name_from_a_service_with_keys(
    serve: Serve, tmp_path: Path
) -> None:
    rig = serve()
    (tmp_path / "keys").write_text("sk-of-the-team\n")
    public = await rig.add("a-public", models=["public"], aliases=["gpt-*"])
    private = await rig.add(
        "private", models=["P"], aliases=["claude-*"], clientApiKeyFile=str(tmp_path / "keys")
    )
    taken = ("public", "claude-x:latest", "sql:latest", "law")
    public.documents["/v1/models"] = {"data": [{"id": name} for name in taken]}
    private.documents["/v1/models"] = {"data": [{"id": name} for name in ("P", "sql", "law", "gpt-mine")]}
    await rig.gateway.start()
    await rig.set_healthy(**{"a-public": True, "private": True})
    await eventually(lambda: public.reads and private.reads)
    names = ["claude-x", "claude-x:latest", "sql", "sql:latest", "law", "gpt-mine"]

    async def all_private() -> bool:
        rig.reset()
        for name in names:
            await rig.gateway.ask(body=chat(name), headers=[(b"x-api-key", b"sk-of-the-team")])
        return rig.calls() == {"private": ["P", "P", "sql", "sql", "law", "gpt-mine"]}

    await eventually(all_private)


async def lists(rig: ServicesRig, name: str) -> bool:
    return name in [model["id"] for model in (await rig.gateway.get_json("/v1/models"))["data"]]


async def test_g14_the_main_model_does_not_follow_the_order_of_the_engines_list(serve: Serve) -> None:
    rig = serve()
    engine = await rig.add("chat", aliases=["gpt-4o"])
    engine.documents["/v1/models"] = {"data": [{"id": "llama3:8b"}]}
    await rig.gateway.start()
    await eventually(lambda: lists(rig, "llama3:8b"))
    engine.documents["/v1/models"]["data"].insert(0, {"id": "tiny:1b"})
    await rig.set_healthy(chat=True)
    await rig.gateway.ask(target=b"/api/pull?model=chat", body=b'{"model":"tiny:1b"}')
    await eventually(lambda: lists(rig, "tiny:1b"))
    await rig.gateway.ask(body=chat("gpt-4o"))
    assert rig.calls() == {"chat": ["tiny:1b", "llama3:8b"]}


async def test_g14_a_model_to_delete_is_not_taken_for_the_main_one(serve: Serve) -> None:
    rig = serve()
    await rig.add("chat", models=["chat"], aliases=["*", "gpt-4o"], hosts=["chat.test"])
    await rig.gateway.start()
    await rig.set_healthy(chat=True)
    for method, target, host, name in (
        (b"DELETE", b"/api/delete?model=chat", b"any.test", "old"),
        (b"DELETE", b"/api/delete", b"chat.test", "old"),
        (b"DELETE", b"/api/delete", b"any.test", "old"),
        (b"DELETE", b"/api/delete", b"any.test", "gpt-4o"),
        (b"POST", b"/api/pull", b"any.test", "new"),
        (b"POST", b"/api/create", b"any.test", "made"),
    ):
        await ask(rig.gateway.port, method, target, host=host, body=chat(name))
    assert rig.calls() == {"chat": ["old", "old", "old", "gpt-4o", "new", "made"]}


async def test_g14_the_services_name_works_at_a_gateway_of_its_own(start: Start) -> None:
    rig = await start(healthy=False, NOCTAYA_SERVICE_NAME="chat", **COLD)
    rig.backend.documents["/v1/models"] = {"data": [{"id": "/models/x"}]}
    await rig.set_healthy(True)

    async def renamed() -> bool:
        await rig.gateway.ask(body=chat("chat"))
        return json.loads(rig.backend.calls[-1].data)["model"] == "/models/x"

    await eventually(renamed)


async def test_g15_the_list_is_read_again_after_a_drain_that_was_called_off(
    serve: Serve, tmp_path: Path
) -> None:
    rig, notice = serve(), tmp_path / "notice"
    engine = await rig.add("chat", models=["base"], prewarmingFile=str(notice))
    engine.documents["/v1/models"] = {"data": [{"id": "base"}]}
    await rig.gateway.start()
    await rig.set_healthy(chat=True)
    put(notice, TurnNotice(message="m", drain=Drain(id="7", replicas=(), expired=False)).text())
    await rig.gateway.get_json("/noctaya/activity")
    probes = len(engine.probes)
    await eventually(lambda: len(engine.probes) > probes + 20, what="the reader has ended")
    engine.documents["/v1/models"]["data"].append({"id": "sql", "parent": "base"})
    put(notice, "")
    await rig.gateway.get_json("/noctaya/activity")
    await eventually(lambda: lists(rig, "sql"))


async def test_g16_a_client_of_ollama_learns_what_is_wrong_with_its_model(serve: Serve) -> None:
    async def unknown_path(call: Call) -> None:
        call.reply(b'{"error":{"message":"File Not Found"}}', status=b"404 Not Found")

    rig = serve()
    engine = await rig.add("chat")
    engine.documents["/v1/models"], engine.script = {"data": [{"id": "other"}]}, unknown_path
    await rig.gateway.start()
    await eventually(lambda: lists(rig, "other"))
    assert (await rig.gateway.ask(target=b"/api/chat", body=chat("chat"))).json()["error"] == "File Not Found"
    pulled = await rig.gateway.ask(target=b"/api/pull", body=b'{"model":"","name":"chta"}')
    assert "Did you mean 'chat'?" in pulled.json()["error"]
    pulled = await rig.gateway.ask(target=b"/api/pull", body=b'{"model":"","name":"chat"}')
    assert pulled.json() == {"status": "success"}
