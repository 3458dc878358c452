"""Rule G16: Ollama's routes for inference work with engines that lack them."""

from __future__ import annotations

import asyncio
import itertools
import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import pytest_asyncio
from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_kit import eventually

from .conftest import COLD, assert_sound
from .harness.backend import SSE_PIECES, Call, FakeBackend, hold
from .harness.client import Reply, connected, leave_all
from .harness.services import ServicesRig

CHAT = b"/api/chat"
OWN_ANSWER = b'{"done": true,  "own": "bytes"}'
FIRST, SECOND, STOP, DONE = SSE_PIECES
USAGE = b'data: {"choices":[],"usage":{"prompt_tokens":7,"completion_tokens":3}}\n\n'
_numbers = itertools.count()


async def openai_only(call: Call) -> None:
    if call.head.target == b"/v1/chat/completions":
        await call.stream((FIRST, SECOND, STOP, USAGE, DONE))
    else:
        call.reply(b'{"detail":"Not Found"}', status=b"404 Not Found")


async def native(call: Call) -> None:
    call.reply(OWN_ANSWER)


def request(name: str, **members: Any) -> bytes:
    return json.dumps({"model": name, "messages": [{"role": "user", "content": "hi"}], **members}).encode()


def lines(reply: Reply) -> list[dict[str, Any]]:
    return [json.loads(line) for line in reply.data.splitlines()]


def targets(engine: FakeBackend) -> list[bytes]:
    return [call.head.target for call in engine.calls]


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def shared(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServicesRig]:
    rig = ServicesRig(tmp_path_factory.mktemp("services"), **COLD)
    try:
        await rig.gateway.start()
        yield rig
    finally:
        await rig.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def rig(shared: ServicesRig) -> AsyncIterator[ServicesRig]:
    yield shared
    await leave_all()

    async def at_rest() -> bool:
        return not any(service.pending for service in (await shared.services()).values())

    await eventually(at_rest)
    for backend in shared.backends.values():
        backend.park()
    metrics = await shared.gateway.ask(b"GET", b"/metrics", body=None)
    assert b"noctaya_gateway_buffered_bytes 0.0" in metrics.data
    assert_sound(shared)


async def serve(
    rig: ServicesRig, owner: str, *, awake: bool = True, **fields: Any
) -> tuple[str, FakeBackend]:
    """Add a model whose engine has once listed it with this owner; `library` is Ollama's."""
    name = f"model{next(_numbers)}"
    if owner == "remote":
        engine = rig.backends[name] = FakeBackend()
        await engine.start()
        rig.describe(name, remoteUrl=engine.url + "/v1", models=["theirs"], **fields)
        await rig.shows(name, pending=0)
    else:
        engine = await rig.add(name, models=[f"{name}:q4"], **fields)
        engine.documents["/v1/models"] = {
            "data": [{"id": f"{name}:q4", "owned_by": owner, "max_model_len": 9}]
        }
        await rig.shows_context({f"{name}:q4": 9})
        await rig.set_healthy(**{name: awake})
    engine.script = native if owner == "library" else openai_only
    return name, engine


@pytest.mark.parametrize("owner", ["llamacpp", "vllm", "remote", "stranger"])
async def test_g16_a_chat_is_translated_and_its_tokens_are_counted(rig: ServicesRig, owner: str) -> None:
    name, engine = await serve(rig, owner)
    streamed = await rig.gateway.ask(target=CHAT, body=request(name))
    assert streamed.head.one("content-type") == b"application/x-ndjson"
    texts = [(line["model"], line["message"]["content"], line["done"]) for line in lines(streamed)]
    assert texts == [(name, "he", False), (name, "llo", False), (name, "", True)]
    whole = (await rig.gateway.ask(target=CHAT, body=request(name, stream=False))).json()
    assert (whole["message"]["content"], whole["prompt_eval_count"], whole["eval_count"]) == ("hello", 7, 3)
    assert targets(engine).count(CHAT) == (2 if owner == "stranger" else 0)
    assert json.loads(engine.calls[-1].data)["model"] == ("theirs" if owner == "remote" else f"{name}:q4")
    page = await rig.gateway.ask(b"GET", b"/noctaya/usage?service=default/" + name.encode(), body=None)
    (used,) = parse_gateway_usage(page.data).services[0].keys.values()
    assert (used.requests, used.input_tokens, used.output_tokens) == (2, 14, 6)


async def test_g16_a_limit_of_tokens_applies_and_the_key_stays_here(rig: ServicesRig, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text("0123456789abcdef tpm=5\n")
    name, engine = await serve(rig, "llamacpp")
    rig.describe(name, clientApiKeyFile=str(keys), aliases=["locked"])
    await rig.shows(name, aliases=("locked",))
    headers = [(b"Authorization", b"Bearer 0123456789abcdef")]
    replies = [await rig.gateway.ask(target=CHAT, body=request("locked"), headers=headers) for _ in range(2)]
    assert (lines(replies[0])[-1]["model"], replies[1].status) == ("locked", 429)
    (call,) = engine.calls
    assert (call.head.one("authorization"), json.loads(call.data)["timings_per_token"]) == (None, True)
    rig.remove(name)  # the other tests read the list of models without a key

    async def is_gone() -> bool:
        return (await rig.gateway.ask(b"GET", b"/v1/models", body=None)).status == 200

    await eventually(is_gone)


@pytest.mark.parametrize("owner", ["library", "stranger"])
async def test_g16_an_engine_that_has_the_route_gets_and_sends_its_own_bytes(
    rig: ServicesRig, owner: str
) -> None:
    name, engine = await serve(rig, owner)
    engine.script, body = native, request(f"{name}:q4", format="of its own")
    assert (await rig.gateway.ask(target=CHAT, body=body)).data == OWN_ANSWER
    assert [(call.head.target, call.data) for call in engine.calls] == [(CHAT, body)]


async def test_g16_a_refusal_starts_nothing_and_a_chat_waits_for_the_start(rig: ServicesRig) -> None:
    name, engine = await serve(rig, "llamacpp", awake=False)
    refused = await rig.gateway.ask(target=CHAT, body=request(name, format="xml"))
    assert (refused.status, "`format`" in refused.json()["error"]) == (400, True)
    async with connected(rig.gateway.port) as client:
        client.request(target=CHAT, headers=[(b"Content-Length", b"40000000")], body=None)
        client.send(request(name)[:-1] + b" " * 2**20)
        assert (await client.reply()).status == 413
    assert (await rig.services())[name].demand == 0
    async with connected(rig.gateway.port) as client:
        client.request(target=CHAT, body=request(name))
        await rig.shows(name, held=1)
        engine.set_healthy(True)
        assert lines(await client.reply())[-1]["done"] is True


async def test_g16_a_description_decides_before_the_first_start(rig: ServicesRig) -> None:
    described = {"engine": "vllm", "capabilities": ["completion"]}
    engine = await rig.add("fresh", healthy=False, modelDescription=json.dumps(described))
    engine.script = openai_only
    await rig.shows("fresh", demand=0)
    refused = await rig.gateway.ask(target=CHAT, body=request("fresh", think=True))
    assert (refused.status, refused.json()["error"]) == (400, '"fresh" does not support thinking')
    assert (await rig.services())["fresh"].demand == 0
    await rig.set_healthy(fresh=True)
    loaded = await rig.gateway.ask(target=CHAT, body=request("fresh", messages=[]))
    assert (loaded.json()["done_reason"], engine.calls) == ("load", [])
    assert (
        lines(await rig.gateway.ask(target=CHAT, body=request("FRESH:latest")))[0]["model"] == "FRESH:latest"
    )
    assert [json.loads(call.data)["model"] for call in engine.calls] == ["fresh"]


@pytest.mark.parametrize(("own", "spare"), [("library", "vllm"), ("library", "remote"), ("vllm", "library")])
async def test_g16_the_engine_that_answers_decides(rig: ServicesRig, own: str, spare: str) -> None:
    fallback, engine = await serve(rig, spare)
    name, _ = await serve(rig, own, awake=False, fallback=fallback)
    (*_, last) = lines(await rig.gateway.ask(target=CHAT, body=request(name)))
    if spare == "library":
        assert (last["own"], targets(engine)) == ("bytes", [CHAT])
    else:
        assert (last["model"], last["eval_count"], last["total_duration"] < 60e9) == (fallback, 3, True)


async def test_g16_a_request_returns_untranslated_from_a_fallback_that_fails(rig: ServicesRig) -> None:
    async def fail(call: Call) -> None:
        await call.stream([b'data: {"error":{"message":"out of memory"}}\n\n'])

    fallback, spare = await serve(rig, "vllm")
    name, engine = await serve(rig, "library", awake=False, fallback=fallback)
    spare.script = fail
    async with connected(rig.gateway.port) as client:
        client.request(target=CHAT, body=request(name))
        await spare.call()
        await rig.shows(name, held=1)
        engine.set_healthy(True)
        assert ((await client.reply()).json()["own"], targets(engine)) == ("bytes", [CHAT])


async def test_g16_a_fallbacks_error_is_named_without_its_text(rig: ServicesRig) -> None:
    async def quote(call: Call) -> None:
        await call.stream([b'data: {"error":{"message":"invalid: my secret","code":400}}\n\n'])

    fallback, spare = await serve(rig, "vllm")
    name, _ = await serve(rig, "vllm", awake=False, fallback=fallback, coldstartMode="reject")
    spare.script = quote
    error = (await rig.gateway.ask(target=CHAT, body=request(name))).json()["error"]
    assert error.endswith("could not answer: The model server answered with the status 400.")


async def test_g16_a_fallback_loses_a_limit_that_does_not_fit_but_no_turn(rig: ServicesRig) -> None:
    async def small_context(call: Call) -> None:
        sent = json.loads(call.data)
        if "max_tokens" in sent or len(sent["messages"]) > 1:
            call.reply(b'{"error":{"message":"The maximum context length is 9."}}', status=b"400 Bad")
        else:
            await openai_only(call)

    fallback, spare = await serve(rig, "vllm")
    name, engine = await serve(rig, "library", awake=False, fallback=fallback)
    spare.script = small_context
    limited = await rig.gateway.ask(target=CHAT, body=request(name, options={"num_predict": 4096}))
    assert lines(limited)[-1]["model"] == fallback
    loaded = await rig.gateway.ask(target=CHAT, body=request(name, messages=[]))
    assert loaded.json()["done_reason"] == "load"
    async with connected(rig.gateway.port) as client:
        client.request(target=CHAT, body=request(name, messages=[{"role": "user", "content": "hi"}] * 2))
        await eventually(lambda: len(spare.calls) == 3)
        await rig.shows(name, held=1)
        engine.set_healthy(True)
        assert (await client.reply()).data == OWN_ANSWER


async def test_g16_a_fifth_stop_string_ends_the_answer_and_the_engines_work(rig: ServicesRig) -> None:
    async def go_on(call: Call) -> None:
        call.send_event_stream_head()
        call.send_chunk(FIRST + SECOND)
        await hold(call)

    name, engine = await serve(rig, "vllm")
    engine.script = go_on
    *texts, last = lines(
        await rig.gateway.ask(target=CHAT, body=request(name, options={"stop": [*"1234", "el"]}))
    )
    assert [line["message"]["content"] for line in texts] == ["h"]
    assert (last["done_reason"], last["prompt_eval_count"] > 0, last["eval_count"]) == ("stop", True, 2)
    await eventually(lambda: not engine.calls[0].wire.open)


async def test_g16_embeddings_have_no_limit_of_size(rig: ServicesRig) -> None:
    async def embed(call: Call) -> None:
        item = b'{"embedding":[%b1]}' % (b" " * 2**20)
        call.reply(b'{"data":[%b],"usage":{"prompt_tokens":33}}' % b",".join([item] * 33))

    name, engine = await serve(rig, "vllm")
    engine.script = embed
    answer = (await rig.gateway.ask(target=b"/api/embed", body=request(name, input=["a"] * 33))).json()
    assert (answer["embeddings"], answer["prompt_eval_count"]) == ([[1]] * 33, 33)


@pytest.mark.parametrize("ending", ["lost", "unfinished", "malformed", "stalled"])
async def test_g16_a_stream_that_breaks_off_ends_with_an_error(rig: ServicesRig, ending: str) -> None:
    async def break_off(call: Call) -> None:
        call.send_event_stream_head()
        call.send_chunk(FIRST + SECOND[:20] * (ending != "unfinished"))
        if ending == "lost":
            call.wire.close()
        elif ending == "stalled":
            await hold(call)
        else:
            call.send_chunk(b"\n\n" + DONE)
            call.end_chunks()

    name, engine = await serve(rig, "vllm", stallTimeout="4s" if ending == "stalled" else "0s")
    engine.script = break_off
    first, last = lines(await rig.gateway.ask(target=CHAT, body=request(name)))
    assert (first["done"], "done" in last, type(last["error"])) == (False, False, str)
    if ending != "stalled":
        assert (await rig.gateway.ask(target=CHAT, body=request(name, stream=False))).status == 502


async def test_g16_a_call_that_a_stopping_engine_refused_goes_to_another_replica(rig: ServicesRig) -> None:
    async def stop_once(call: Call) -> None:
        if len(engine.calls) + len(other.calls) > 1:
            await openai_only(call)
        else:
            call.reply(b'{"error":{"message":"cannot schedule new futures after shutdown"}}', status=b"500 X")

    (_, other), (name, engine) = await serve(rig, "vllm"), await serve(rig, "vllm")
    rig.describe(name, backendEndpoints=f"{engine.endpoint},{other.endpoint}")
    await rig.shows(name, ready_endpoints=2)
    engine.script = other.script = stop_once
    assert lines(await rig.gateway.ask(target=CHAT, body=request(name)))[-1]["eval_count"] == 3
    assert [call.data for call in engine.calls] == [call.data for call in other.calls]


async def test_g16_an_engines_error_keeps_its_status(rig: ServicesRig) -> None:
    async def busy(call: Call) -> None:
        call.reply(b'{"error":{"message":"busy"}}', status=b"429 Busy", headers=[(b"Retry-After", b"7")])

    name, engine = await serve(rig, "remote")
    engine.script = busy
    reply = await rig.gateway.ask(target=CHAT, body=request(name))
    assert (reply.status, reply.json()["error"], reply.head.one("retry-after")) == (429, "busy", b"7")


async def test_g16_too_long_a_text_is_cut_for_llama_server(rig: ServicesRig) -> None:
    async def llama_server(call: Call) -> None:
        if call.head.target == b"/tokenize":
            call.reply(b'{"tokens":[1,2,3,4,9]}')
        elif json.loads(call.data)["input"] == [[1, 2, 9]]:
            call.reply(b'{"data":[{"embedding":[1.0]}],"usage":{"prompt_tokens":3}}')
        else:
            message = "input (5 tokens) is too large to process. increase it (current batch size: 3)"
            call.reply(json.dumps({"error": {"message": message}}).encode(), status=b"500 Error")

    name, engine = await serve(rig, "llamacpp")
    engine.script = llama_server
    answer = (await rig.gateway.ask(target=b"/api/embed", body=request(name, input="long"))).json()
    assert (answer["embeddings"], answer["prompt_eval_count"]) == ([[1.0]], 3)
    reply = await rig.gateway.ask(target=b"/api/embed", body=request(name, input="long", truncate=False))
    assert reply.status == 400
    assert await notes(rig, name) == [("InputCut", 1)]


async def notes(rig: ServicesRig, name: str) -> list[tuple[str, int]]:
    return [(note.reason, note.requests) for note in (await rig.services())[name].notes]


async def test_g16_a_chat_that_loses_messages_is_noted_and_logged_once(rig: ServicesRig) -> None:
    async def small_context(call: Call) -> None:
        if len(call.data) < 1000:
            await openai_only(call)
        else:
            call.reply(b'{"error":{"message":"exceeds the context size"}}', status=b"400 Bad Request")

    name, engine = await serve(rig, "llamacpp")
    engine.script = small_context
    long, short = ({"role": "user", "content": "x" * size} for size in (1000, 1))
    for messages, status in (([short, short], 200), ([short, long], 400)):
        assert (await rig.gateway.ask(target=CHAT, body=request(name, messages=messages))).status == status
    assert await notes(rig, name) == []
    for _ in range(2):
        assert (await rig.gateway.ask(target=CHAT, body=request(name, messages=[long, short]))).status == 200
    assert await notes(rig, name) == [("MessagesDropped", 2)]
    (note,) = (await rig.services())[name].notes
    assert "context of 9 tokens, so it lost the oldest 1 of its 2 messages" in note.message
    await eventually(lambda: any(note.message in line for line in rig.gateway.lines))
    assert sum(note.message in line for line in rig.gateway.lines) == 1


@pytest.mark.parametrize(("owner", "noted"), [("llamacpp", [("DimensionsIgnored", 2)]), ("vllm", [])])
async def test_only_dimensions_that_llama_server_ignores_are_noted(
    rig: ServicesRig, owner: str, noted: list[tuple[str, int]]
) -> None:
    name, engine = await serve(rig, owner, modelDescription='{"embeddingLength": 384}')
    engine.script = native
    for members in ({}, *({"dimensions": each} for each in (None, 384, "x", 64, 32))):
        body = request(f"{name}:q4", input="dimensions", **members)
        assert (await rig.gateway.ask(target=b"/v1/embeddings", body=body)).data == OWN_ANSWER
        assert engine.calls[-1].data == body
    assert await notes(rig, name) == noted


@pytest.mark.parametrize(("owner", "path"), [("llamacpp", b"/v1/rerank"), ("vllm", b"/v2/rerank")])
async def test_coheres_rerank_wakes_a_model_and_gets_the_engines_path(
    rig: ServicesRig, owner: str, path: bytes
) -> None:
    async def rank(call: Call) -> None:
        call.reply(b'{"results":[],"usage":{"prompt_tokens":7,"total_tokens":7}}')

    name, engine = await serve(rig, owner, awake=False)
    engine.script = rank
    held = asyncio.ensure_future(rig.gateway.ask(target=b"/v2/rerank?a=b", body=request(name)))
    await rig.shows(name, held=1)
    await rig.set_healthy(**{name: True})
    assert ((await held).status, targets(engine)) == (200, [path + b"?a=b"])
    page = await rig.gateway.ask(b"GET", b"/noctaya/usage?service=default/" + name.encode(), body=None)
    assert parse_gateway_usage(page.data).services[0].total.input_tokens == 7


@pytest.mark.parametrize("stream", [True, False])
async def test_g16_an_endless_answer_fills_no_memory(rig: ServicesRig, stream: bool) -> None:
    piece, sent = FIRST.replace(b'"he"', b'"%b"' % (b"x" * 2**19)), []

    async def endless(call: Call) -> None:
        call.send_event_stream_head()
        while call.wire.open and len(sent) < 200:
            call.send_chunk(piece)
            sent.append(piece)
            try:
                await call.wire.flush(within=1)
            except TimeoutError:
                if stream:
                    break
            await asyncio.sleep(0)

    name, engine = await serve(rig, "vllm")
    engine.script = endless
    async with connected(rig.gateway.port) as client:
        client.request(target=CHAT, body=request(name, stream=stream))
        if stream:
            client.wire.pause()
            call = await engine.call()
            await eventually(lambda: call.answered)
        else:
            assert "32 MiB" in (await client.reply()).json()["error"]
    assert len(sent) < 200


@pytest.mark.parametrize("owner", ["llamacpp", "library"])
@pytest.mark.parametrize("fails", [False, True])
async def test_g16_a_silent_stream_gets_lines_without_content(
    rig: ServicesRig, owner: str, fails: bool
) -> None:
    async def refuse(call: Call) -> None:
        call.reply(b'{"error":"no luck"}', status=b"400 Bad Request")

    name, engine = await serve(rig, owner, awake=False, heartbeatInterval="50ms")
    if fails:
        engine.script = refuse
    bodies = (request(name, stream=False), request(name, messages=[]))
    whole = [asyncio.create_task(rig.gateway.ask(target=CHAT, body=body)) for body in bodies]
    await rig.shows(name, pending=2)
    url = f"http://127.0.0.1:{rig.gateway.port}/api/chat"
    async with (
        httpx.AsyncClient(timeout=60) as client,
        client.stream("POST", url, content=request(name)) as reply,
    ):
        assert reply.headers["content-type"] == "application/x-ndjson"
        pieces = (json.loads(line) async for line in reply.aiter_lines())
        for piece in (await anext(pieces), await anext(pieces)):
            assert (piece["model"], piece["message"]["content"], piece["done"]) == (name, "", False)
        await rig.set_healthy(**{name: True})
        last = [piece async for piece in pieces][-1]
    assert last["error"] == "no luck" if fails else last["done"]
    assert [len(lines(await each)) for each in whole] == [1, 1]


@pytest.mark.parametrize(("owner", "zero"), [("llamacpp", "0m"), ("ollama", 0)])
async def test_g16_keep_alive_0_of_an_admin_stops_the_model_after_the_answer(
    rig: ServicesRig, tmp_path: Path, owner: str, zero: object
) -> None:
    (keys := tmp_path / "keys").write_text("sk-client\nsk-admin admin=true\n")
    stop = tmp_path / "stop"
    name, about = f"model{next(_numbers)}", json.dumps({"engine": owner})
    engine = await rig.add(name, stopFile=str(stop), clientApiKeyFile=str(keys), modelDescription=about)
    engine.script = native if owner == "ollama" else openai_only
    await rig.set_healthy(**{name: True})
    for key, keep_alive in ((b"sk-client", zero), (b"sk-admin", "5m"), (b"sk-admin", zero)):
        assert not stop.exists()
        body = request(name, padding="x" * 2_000_000, keep_alive=keep_alive)
        assert lines(await rig.gateway.ask(target=CHAT, body=body, headers=[(b"x-api-key", key)]))[-1]["done"]
    await eventually(stop.exists)
    rig.remove(name)  # its keys would close the list of models
