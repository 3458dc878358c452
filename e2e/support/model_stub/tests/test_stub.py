"""The stub as a gateway and a test see it, over a real socket."""

import asyncio
import contextlib
import gc
import json
import socket
from collections.abc import AsyncIterator
from typing import Any

import httpx
import pytest
from noctaya_kit import beside, eventually
from noctaya_model_stub import Settings, Stub
from websockets.asyncio.client import connect


def quick(**changes: Any) -> Stub:
    """A stub that answers three tokens at once."""
    return Stub(Settings(**{"token_count": 3, "pod": "pod-a", **changes}))


@pytest.fixture
async def client() -> AsyncIterator[httpx.AsyncClient]:
    async with httpx.AsyncClient(trust_env=False, timeout=60) as client:
        yield client


async def test_health_is_503_until_the_startup_delay_is_over(client: httpx.AsyncClient) -> None:
    async with quick(startup_delay=3600.0) as stub:
        assert (await client.get(f"{stub.url}/health")).status_code == 503
    async with quick(startup_delay=0.01) as stub:
        await eventually(lambda: stub.healthy)
        assert (await client.get(f"{stub.url}/health")).status_code == 200


async def test_a_chat_stream_has_one_event_a_token_and_ends_with_done(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        url = f"{stub.url}/v1/chat/completions?tokens=5"
        answer = await client.post(url, json={"stream": True, "stream_options": {"include_usage": True}})
    assert answer.headers["content-type"] == "text/event-stream"
    assert answer.headers["x-stub-pod"] == "pod-a"
    data = [line.removeprefix("data: ") for line in answer.text.splitlines() if line]
    assert data[-1] == "[DONE]"
    chunks = [json.loads(each) for each in data[:-1]]
    said = [chunk["choices"][0]["delta"].get("content") for chunk in chunks[:5]]
    assert said == [f"token{index} " for index in range(5)]
    assert chunks[5]["choices"][0]["finish_reason"] == "stop"
    assert chunks[6]["usage"]["completion_tokens"] == 5


@pytest.mark.parametrize(
    ("path", "field"), [("/v1/chat/completions", "message"), ("/v1/completions", "text")]
)
async def test_an_answer_that_does_not_stream_is_one_json_object(
    client: httpx.AsyncClient, path: str, field: str
) -> None:
    async with quick() as stub:
        answer = await client.post(f"{stub.url}{path}", json={"model": "m"})
    choice = answer.json()["choices"][0]
    text = choice["message"]["content"] if field == "message" else choice["text"]
    assert text == "token0 token1 token2 "
    assert answer.json()["usage"]["completion_tokens"] == 3


@pytest.mark.parametrize("body", [b"{", b"[]", b'"text"'])
async def test_a_body_that_is_no_json_object_is_400(client: httpx.AsyncClient, body: bytes) -> None:
    async with quick() as stub:
        assert (await client.post(f"{stub.url}/v1/completions", content=body)).status_code == 400


@pytest.mark.parametrize("tokens", ["0", "-1", "x", "1.5", ""])
async def test_tokens_that_are_no_count_are_400(client: httpx.AsyncClient, tokens: str) -> None:
    async with quick() as stub:
        url = f"{stub.url}/v1/completions?tokens={tokens}&tokens={tokens or 'none'}"
        assert (await client.post(url, json={})).status_code == 400


async def test_an_unknown_route_is_404(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        refused = await client.get(f"{stub.url}/v1/chat/completions")
        assert refused.status_code == 404
        assert (await client.get(f"{stub.url}/nothing")).status_code == 404


async def test_a_chunked_body_is_read(client: httpx.AsyncClient) -> None:
    async def pieces() -> AsyncIterator[bytes]:
        yield b'{"max_'
        yield b'tokens": 2}'

    async with quick() as stub:
        answer = await client.post(f"{stub.url}/v1/completions", content=pieces())
    assert answer.json()["choices"][0]["text"] == "token0 token1 "


async def test_control_changes_everything_it_is_told_or_nothing(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        control = f"{stub.url}/control"
        refused = await client.post(control, json={"healthy": False, "tokenDelay": "soon"})
        assert refused.status_code == 400
        assert (await client.get(f"{stub.url}/health")).status_code == 200
        assert (await client.post(control, json={"color": 1})).status_code == 400
        told = await client.post(control, json={"healthy": False, "failStatus": 429})
        assert told.json()["healthy"] is False
        assert (await client.get(f"{stub.url}/health")).status_code == 503
        assert (await client.post(f"{stub.url}/v1/completions", json={})).status_code == 429


async def test_control_tells_the_trace_that_the_last_completion_was_in(client: httpx.AsyncClient) -> None:
    trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
    async with quick() as stub:
        url = f"{stub.url}/v1/completions"
        await client.post(url, json={}, headers={"TraceParent": trace})
        assert (await client.post(f"{stub.url}/control", json={})).json()["traceparent"] == trace
        await client.post(url, json={})
        assert (await client.post(f"{stub.url}/control", json={})).json()["traceparent"] == ""


async def test_a_stream_told_to_be_cut_ends_without_its_end(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        await client.post(f"{stub.url}/control", json={"cutAfter": 2})
        with pytest.raises(httpx.RemoteProtocolError):
            await client.post(f"{stub.url}/v1/completions", json={"stream": True})
        assert (stub.broken, stub.completed, stub.running) == (1, 0, 0)


async def test_an_answer_that_is_not_streamed_is_cut_in_the_middle(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        stub.behaviour.cut_after = 1
        with pytest.raises(httpx.RemoteProtocolError, match="without sending complete message body"):
            await client.post(f"{stub.url}/v1/completions", json={})
        assert (stub.broken, stub.completed) == (1, 0)


async def test_a_client_that_leaves_ends_its_stream_and_counts_as_broken(client: httpx.AsyncClient) -> None:
    async with quick(token_delay=0.02, token_count=1000) as stub:
        async with client.stream("POST", f"{stub.url}/v1/completions", json={"stream": True}) as answer:
            async for _ in answer.aiter_bytes():
                break
        await eventually(lambda: not stub.running)
        assert (stub.broken, stub.completed, stub.peak) == (1, 0, 1)


async def test_control_reports_what_was_asked(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        await client.post(f"{stub.url}/v1/completions", json={})
        view = (await client.post(f"{stub.url}/control")).json()
    assert (view["asked"], view["pod"]) == (1, "pod-a")


async def test_a_slow_health_check_answers_late(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        stub.behaviour.health_delay = 3600.0
        with pytest.raises(httpx.ReadTimeout):
            await client.get(f"{stub.url}/health", timeout=httpx.Timeout(60, read=0.1))
        assert (await client.get(f"{stub.url}/v1/models")).status_code == 200


def test_a_test_without_an_event_loop_reads_what_was_asked() -> None:
    with beside(Stub(Settings(token_count=1))) as stub:
        httpx.post(
            f"{stub.url}/v1/completions?a=1",
            json={"prompt": "p"},
            headers={"X-Key": "k"},
            trust_env=False,
            timeout=60,
        )
    (request,) = stub.requests
    assert (request.method, request.path, request.query["a"]) == ("POST", "/v1/completions", ["1"])
    assert request.headers["x-key"] == "k"
    assert json.loads(request.body) == {"prompt": "p"}


async def test_no_byte_gets_lost_to_a_client_that_reads_slowly() -> None:
    """The connection takes less than the answer: the stub waits."""
    async with quick(token_count=100_000) as stub:
        reader, writer = await asyncio.open_connection("127.0.0.1", stub.port, limit=1024)
        body = b'{"stream":true}'
        writer.write(b"POST /v1/completions HTTP/1.0\r\ncontent-length: %d\r\n\r\n%b" % (len(body), body))
        await eventually(lambda: stub.running)
        await asyncio.sleep(0.05)
        assert stub.running
        received = await reader.read()
        writer.close()
        await writer.wait_closed()
    assert received.count(b"data: ") == 100_002


async def test_metrics_carry_the_names_dashboards_know(client: httpx.AsyncClient) -> None:
    async with quick() as stub:
        await client.post(f"{stub.url}/v1/completions", json={})
        text = (await client.get(f"{stub.url}/metrics")).text
    assert 'vllm:num_requests_waiting{model_name="stub"} 0' in text
    assert 'vllm:kv_cache_usage_perc{model_name="stub"} 0' in text
    assert 'stub_completed_requests_total{model_name="stub"} 1' in text


async def test_nonsense_is_400_and_ends_the_connection() -> None:
    async with quick() as stub:
        reader, writer = await asyncio.open_connection("127.0.0.1", stub.port)
        writer.write(b"nonsense\r\n\r\n")
        assert (await reader.read()).startswith(b"HTTP/1.1 400")
        writer.close()
        await writer.wait_closed()


@pytest.mark.parametrize("turns", range(4))
async def test_a_connection_is_closed_with_its_stub_however_far_its_acceptance_has_come(turns: int) -> None:
    with socket.socket() as client:
        async with Stub() as stub:
            client.connect(("127.0.0.1", stub.port))
            for _ in range(turns):
                await asyncio.sleep(0)
        client.settimeout(10)
        with contextlib.suppress(ConnectionResetError):
            assert client.recv(1) == b""
    gc.collect()  # a socket left open would be an error here


async def test_a_websocket_sends_back_what_it_gets() -> None:
    async with quick() as stub, connect(f"ws://127.0.0.1:{stub.port}/v1/realtime") as socket:
        for message in ("hello", b"\0\1" * 40_000, ""):
            await socket.send(message)
            assert await socket.recv() == message
        await socket.send(["in ", "fragments"])
        assert await socket.recv() == "in fragments"
    assert socket.close_code == 1000
