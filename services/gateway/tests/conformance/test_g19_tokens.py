"""Rule G19: the tokens of each answer are counted once, and the client does not notice the asking."""

from __future__ import annotations

import asyncio
import gzip
import json
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.gateway_usage import KeyUsage, parse_gateway_usage
from noctaya_kit import eventually

from .conftest import Serve
from .harness.backend import Call, hold
from .harness.client import CHAT, connected
from .harness.services import ServicesRig, chat
from .test_g3_websocket import UPGRADE, accept

USAGE = b'"usage":{"prompt_tokens":7,"completion_tokens":2}'
JSON = (b"Content-Type", b"application/json")
TOKEN = b'data: {"model":"m","choices":[{"delta":{"content":"a"},"finish_reason":null}]}\n\n'
LAST = b'data: {"model":"m","choices":[{"delta":{},"finish_reason":"stop"}]%b}\n\n'
FINGERPRINT = b',"system_fingerprint":"vllm-1"'
DONE = b"data: [DONE]\n\n"
UNASKED = TOKEN + LAST % FINGERPRINT + DONE
ASKED = TOKEN + LAST % b"" + b'data: {"model":"m","choices":[],%b%b}\n\n' % (USAGE, FINGERPRINT) + DONE


async def as_vllm(call: Call) -> None:
    request = json.loads(call.data)
    if not request.get("stream"):
        call.reply(b'{"model":"m","text":"%b",%b}' % (b"x" * request.get("size", 1), USAGE))
        return
    data = ASKED if request.get("stream_options", {}).get("include_usage") else UNASKED
    await call.stream(data[start : start + 50] for start in range(0, len(data), 50))


async def engine(serve: Serve, owner: str = "vllm", **fields: Any) -> ServicesRig:
    """A gateway that has read who owns the models of its one service."""
    rig = serve()
    backend = await rig.add("m", models=["m"], aliases=["alias"], **fields)
    backend.script = as_vllm
    backend.documents["/v1/models"] = {"data": [{"id": "m", "owned_by": owner, "max_model_len": 9}]}
    await rig.gateway.start()
    await rig.shows("m", ready_endpoints=1)
    if "clientApiKeyFile" not in fields:
        await rig.shows_context({"m": 9})
    return rig


async def total(rig: ServicesRig) -> KeyUsage:
    (service,) = parse_gateway_usage(
        (await rig.gateway.ask(b"GET", b"/noctaya/usage", body=None)).data
    ).services
    return service.total


async def counted(rig: ServicesRig) -> tuple[int, int, int]:
    """Input, output, and answers without usage."""
    sums = await total(rig)
    return sums.input_tokens, sums.output_tokens, sums.answers_without_usage


async def estimated(rig: ServicesRig) -> tuple[int, int]:
    """Input and output, once no request is open."""
    await rig.shows("m", pending=0)
    sums = await total(rig)
    return sums.estimated_input_tokens, sums.estimated_output_tokens


async def test_g19_whole_answers_count_once(serve: Serve) -> None:
    rig = await engine(serve)
    async with connected(rig.gateway.port) as client:
        for size in (*[1] * 40, 3_000_000):  # repeated heads take a shorter way
            await client.exchange(body=b'{"model":"m","size":%d}' % size)
        assert (await client.exchange(body=chat("alias"))).json()["model"] == "alias"
        await client.exchange(target=b"/v1/chat/%63ompletions?x", body=chat("m"))
        await client.exchange(body=chat("m"), headers=[(b"x-noctaya-wake", b"off")])
        await client.exchange(target=b"/v1/rerank", body=chat("m"))
    assert await counted(rig) == (45 * 7, 45 * 2, 0)
    assert rig.backends["m"].calls[-1].data == chat("m")


async def test_g19_only_successful_answers_of_inference_count(serve: Serve) -> None:
    rig = await engine(serve)
    status, body, headers = b"200 OK", b"{%b}" % USAGE, [JSON]

    async def script(call: Call) -> None:
        call.reply(body, status=status, headers=headers)

    rig.backends["m"].script = script
    assert (await rig.gateway.ask(target=b"/v1/responses/r1/cancel?model=m", body=chat("m"))).status == 200
    assert (await rig.gateway.ask(b"GET", b"/v1/responses/r1?model=m", body=None)).status == 200
    status = b"400 Bad Request"
    await rig.gateway.ask(body=chat("m"))
    status, body = b"200 OK", b"{}"
    await rig.gateway.ask(target=b"/tokenize", body=chat("m"))
    assert await counted(rig) == (0, 0, 0)
    await rig.gateway.ask(body=chat("m"))
    assert await counted(rig) == (0, 0, 1)
    body, headers = gzip.compress(b"{%b}" % USAGE), [JSON, (b"Content-Encoding", b"gzip")]
    assert (await rig.gateway.ask(body=chat("m"))).data == body
    assert await counted(rig) == (7, 2, 1)


async def test_g19_a_stream_is_asked_for_usage_unnoticed(serve: Serve) -> None:
    rig = await engine(serve)
    request = {"model": "m", "stream": True}
    for members, wanted in (
        ({}, UNASKED),
        ({"model": "alias"}, UNASKED.replace(b'"m"', b'"alias"')),
        ({"picture": "x" * 3_000_000}, UNASKED),
        ({"stream_options": {"include_usage": False}}, UNASKED),
        ({"stream_options": {"include_usage": True}}, ASKED),
    ):
        assert (await rig.gateway.ask(body=json.dumps(request | members).encode())).data == wanted
    async with connected(rig.gateway.port) as client:
        body = chat("m", stream=True)
        client.send(b"POST %b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n" % CHAT)
        client.send(b"%x\r\n%b\r\n0\r\n\r\n" % (len(body), body))
        assert (await client.reply()).data == UNASKED
    assert await counted(rig) == (6 * 7, 6 * 2, 0)


async def test_g19_the_setting_says_which_engines_are_asked(serve: Serve) -> None:
    rig = await engine(serve, "sglang")
    backend, body = rig.backends["m"], chat("m", stream=True)

    async def is_asked() -> bool:
        assert USAGE not in (await rig.gateway.ask(body=body)).data
        return backend.calls[-1].data != body

    async def is_not_asked() -> bool:
        return not await is_asked()

    assert await is_not_asked()
    assert await counted(rig) == (0, 0, 1)
    assert await estimated(rig) == (round(len(body) / 4), 3)
    rig.describe("m", streamUsage="always")
    await eventually(is_asked, what="any engine is asked")
    rig = await engine(serve, streamUsage="never")
    backend = rig.backends["m"]
    assert await is_not_asked()


async def test_g19_a_held_stream_is_restored_after_its_heartbeats(serve: Serve) -> None:
    rig = await engine(serve, heartbeatInterval="50ms")
    await rig.set_healthy(m=False)
    async with connected(rig.gateway.port) as client:
        client.request(body=chat("alias", stream=True))
        await client.head()
        rig.backends["m"].set_healthy(True)
        data = (await client.stream_to_end()).data
    assert data.replace(b": heartbeat\n", b"") == UNASKED.replace(b'"m"', b'"alias"')
    assert await counted(rig) == (7, 2, 0)


async def test_g19_a_request_that_is_sent_again_is_asked_and_counted_once(serve: Serve) -> None:
    rig = await engine(serve)
    backend = rig.backends["m"]

    async def stopping(call: Call) -> None:
        backend.script = as_vllm
        body = b'{"error":{"message":"cannot schedule new futures after shutdown"}}'
        call.reply(body, status=b"500 Internal Server Error")

    backend.script = stopping
    assert (await rig.gateway.ask(body=chat("m", stream=True), within=60)).data.endswith(UNASKED)
    assert [call.data.count(b"include_usage") for call in backend.calls] == [1, 1]
    assert await counted(rig) == (7, 2, 0)


async def test_g19_a_stream_that_ends_early_is_estimated(serve: Serve) -> None:
    rig = await engine(serve)
    backend = rig.backends["m"]
    backend.script = hold
    for number, leaves in enumerate((True, False), 1):
        async with connected(rig.gateway.port) as client:
            client.request(body=chat("m", stream=True))
            call = await backend.call(number)
            call.send_event_stream_head()
            call.send_chunk(TOKEN + LAST % b"")
            await client.head()
            assert await client.chunk() == TOKEN
            if not leaves:
                call.wire.close()
                assert (await client.stream_to_end()).data.startswith(LAST % b"" + b'data: {"error"')
        await rig.shows("m", pending=0)
        assert await counted(rig) == (0, 0, number)
        assert (await estimated(rig))[1] == 2 * number


async def test_g19_a_key_with_a_limit_of_tokens_cannot_hide_them(serve: Serve, tmp_path: Path) -> None:
    await asyncio.to_thread((tmp_path / "keys").write_text, "sk-free\nsk-limited tpm=100\n")
    rig = await engine(serve, clientApiKeyFile=str(tmp_path / "keys"), streamUsage="always")
    for key in (b"sk-free", b"sk-limited"):
        await rig.gateway.ask(body=chat("m"), headers=[(b"x-api-key", key), (b"Accept-Encoding", b"br")])
    assert [call.head.one("accept-encoding") for call in rig.backends["m"].calls] == [b"br", None]
    await rig.gateway.ask(body=b'{"model":"m","stream":1}', headers=[(b"x-api-key", b"sk-limited")])
    assert b"include_usage" in rig.backends["m"].calls[-1].data


async def test_g19_a_client_that_leaves_is_charged(serve: Serve, tmp_path: Path) -> None:
    await asyncio.to_thread((tmp_path / "keys").write_text, "sk-a name=a tpm=100\n")
    rig = await engine(serve, clientApiKeyFile=str(tmp_path / "keys"))
    backend, key, body = rig.backends["m"], [(b"x-api-key", b"sk-a")], chat("m", stream=True).ljust(200)
    backend.script = hold
    async with connected(rig.gateway.port) as client:
        client.request(body=body, headers=key)
        call = await backend.call()
        call.send_event_stream_head()
        call.send_chunk(TOKEN * 450)
        await client.head()
        received = b""
        while len(received) < 450 * len(TOKEN):
            received += await client.chunk()
    assert await estimated(rig) == (50, 450)
    assert await counted(rig) == (0, 0, 1)
    metrics = await rig.gateway.metrics()
    assert [value for (name, _), value in metrics.items() if "estimated_tokens" in name] == [50, 450]
    assert (await rig.gateway.ask(body=body, headers=key)).status == 429


async def test_g19_a_prompt_is_charged_if_its_client_leaves_but_not_if_the_engine_fails(serve: Serve) -> None:
    rig = await engine(serve)
    backend = rig.backends["m"]
    backend.script = hold
    text, picture = (b'{"model":"m","input":"%b"}' % x for x in (b"Some words. " * 4000, b"QUJD" * 64_000))
    for number, (body, leaves, tokens) in enumerate(
        ((text, False, 0), (picture, True, 1000), (text, True, 13_000)), 1
    ):
        async with connected(rig.gateway.port) as client:
            client.request(body=body)
            call = await backend.call(number)
            if not leaves:
                call.wire.close()
                assert (await client.reply()).status == 502
                await rig.shows("m", ready_endpoints=1)
        assert await estimated(rig) == (pytest.approx(tokens, rel=1 if body is picture else 0.1), 0)
    assert await counted(rig) == (0, 0, 2)


async def test_g19_a_websocket_is_estimated_when_it_closes(serve: Serve) -> None:
    rig = await engine(serve)
    rig.backends["m"].script = accept
    async with connected(rig.gateway.port) as client:
        client.request(b"GET", b"/v1/responses?model=m", body=None, headers=UPGRADE)
        call = await rig.backends["m"].call()
        assert (await client.head()).status == 101
        whole, ping, in_two_frames = b"\x81\x02{}", b"\x89\x00", b"\x01\x01{\x80\x01}"
        up, down = b"\x81\xde" + bytes(98), whole * 6 + ping + in_two_frames
        client.send(up)
        call.send(down)
        assert (await call.wire.exactly(len(up)), await client.wire.exactly(len(down))) == (up, down)
    assert await estimated(rig) == (25, 7)
