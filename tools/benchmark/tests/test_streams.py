"""The client of event streams, against the stub and against bytes that come as they please."""

from __future__ import annotations

import asyncio
import json

import pytest
from noctaya_bench.request import chat_body, stream_request
from noctaya_bench.streams import OllamaStream, count_cut, open_streams
from noctaya_model_stub import Settings, Stub


async def test_every_token_is_counted_and_every_end_checked() -> None:
    async with Stub(Settings(token_delay=0.001)) as stub:
        async with open_streams(stub.port, 70, tokens=7, over=0.01) as streams:
            assert await count_cut(streams) == 0
            assert [stream.tokens for stream in streams] == [8] * 70  # the final chunk counts too
        stub.behaviour.cut_after = 3
        async with open_streams(stub.port, 2, tokens=7) as streams:
            assert await count_cut(streams) == 2


async def test_heartbeats_are_no_tokens_and_an_error_is_no_success() -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(len(stream_request(tokens=1)))
        writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n: heart")
        await writer.drain()
        writer.write(b'beat\ndata: {"error":{"code":"x"}}\n\ndata: [DONE]\n\n')
        writer.close()
        await writer.wait_closed()

    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    async with server, open_streams(server.sockets[0].getsockname()[1], 1, tokens=1) as streams:
        assert await count_cut(streams) == 1


FIRST, SECOND = ({"message": {"content": f"token{number} "}, "done": False} for number in range(2))
DONE = {"message": {"content": ""}, "done": True, "eval_count": 2}


@pytest.mark.parametrize(
    ("lines", "whole"),
    [
        ([FIRST, SECOND, DONE], True),
        ([FIRST, DONE], False),
        ([SECOND, FIRST, DONE], False),
        ([FIRST, SECOND, {**DONE, "eval_count": 0}], False),
        ([FIRST, SECOND, {"error": "the engine has ended"}], False),
    ],
)
def test_a_translated_stream_needs_every_token_in_order_and_their_count(
    lines: list[dict[str, object]], whole: bool
) -> None:
    stream, body = OllamaStream(tokens=2), "".join(f"{json.dumps(line)}\n" for line in lines).encode()
    for start in range(0, len(body), 7):
        stream.on_body(body[start : start + 7])
    assert stream.whole == whole


def test_requests_have_the_size_that_they_say() -> None:
    assert len(chat_body(stream=True)) == len(chat_body(stream=False)) == 2048
    head, _, body = stream_request(tokens=1).partition(b"\r\n\r\n")
    assert b"Content-Length: 2048" in head
    assert len(body) == 2048
