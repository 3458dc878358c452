"""What a start costs the conversations that continue after it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from noctaya_api.gateway_services import ResumedConversations
from noctaya_gateway.activation import resumed
from noctaya_kit import eventually

from .conftest import MakeBackend, MakeStage
from .stage import ok, post, read_request, replying
from .test_usage_readers import DONE, chunk, compact, events, message, typed

CHAT, RESPONSES, MESSAGES = b"/v1/chat/completions", b"/v1/responses", b"/v1/messages"
TIMINGS = {"cache_n": 1500, "prompt_n": 500, "prompt_ms": 2500}
OF_RESPONSES = {"usage": {"input_tokens": 2000, "input_tokens_details": {"cached_tokens": 1500}}}
OF_MESSAGES = {"input_tokens": 500, "cache_read_input_tokens": 1500}
STREAM_HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"


def whole(document: object) -> bytes:
    return ok(compact(document), headers=b"Content-Type: application/json\r\n")


def turn(topic: str, answers: int = 1, path: bytes = CHAT, *, stream: bool = False) -> bytes:
    later = [{"role": "assistant", "content": "Yes."}, {"role": "user", "content": "Why?"}] * answers
    member = "input" if path == RESPONSES else "messages"
    body = {"model": "m", "stream": stream, member: [{"role": "user", "content": topic}, *later]}
    return post(compact(body), path=path)


def cost_of(count: int) -> ResumedConversations:
    return ResumedConversations(
        count=count, read_tokens=500 * count, reused_tokens=1500 * count, seconds=2.5 * count
    )


async def test_each_continued_conversation_counts_once_for_a_start(
    stage: MakeStage, backend: MakeBackend
) -> None:
    gateway = await stage()
    first, second = (backend(replying(whole({"timings": TIMINGS}))) for _ in range(2))
    gateway.warm(first)
    for request in (turn("a"), turn("new", 0), turn("new"), turn("b", 5), turn("a", 2)):
        await gateway.ask(request)
    gateway.warm(first, second)
    gateway.cool(first, second)
    assert gateway.service.resumed.total == cost_of(2)

    held = asyncio.create_task(gateway.ask(turn("new", 2)))
    await eventually(lambda: len(gateway.line))
    gateway.warm(first)
    await held
    assert gateway.service.resumed.total == cost_of(1)
    assert not gateway.service.resumed.open


async def test_a_retry_counts_but_no_short_prompt_and_no_late_request(
    stage: MakeStage, backend: MakeBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusal = b"HTTP/1.1 429 Busy\r\nContent-Length: 0\r\n\r\n"
    answers = [whole({"timings": {"prompt_n": 1023}}), refusal, *[whole({"timings": TIMINGS})] * 2]

    async def engine(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await read_request(reader):
            writer.write(answers.pop(0))

    monkeypatch.setattr(resumed, "WATCHED_REQUESTS", 3)
    gateway = await stage()
    gateway.warm(backend(engine))
    for topic, total in (("short", None), ("a", None), ("a", cost_of(1)), ("late", cost_of(1))):
        await gateway.ask(turn(topic))
        assert gateway.service.resumed.total == total


@pytest.mark.parametrize(("path", "answer"), [(RESPONSES, OF_RESPONSES), (MESSAGES, {"usage": OF_MESSAGES})])
async def test_a_whole_answer_without_timings_gives_an_upper_bound(
    stage: MakeStage, backend: MakeBackend, path: bytes, answer: object
) -> None:
    gateway = await stage()
    gateway.warm(backend(replying(whole(answer))))
    await gateway.ask(turn("a", path=path))
    total = gateway.service.resumed.total
    assert total is not None
    assert (total.read_tokens, total.reused_tokens, total.includes_answers) == (500, 1500, True)


@pytest.mark.parametrize(
    ("path", "opening", "rest"),
    [
        (CHAT, b":\n\n", events(chunk("stop", **OF_RESPONSES)) + DONE),
        (MESSAGES, b":\n\n", message(OF_MESSAGES, {"output_tokens": 1})),
        (
            RESPONSES,
            typed({"type": "response.created"}),
            typed(
                {"type": "response.output_text.delta"},
                {"type": "response.completed", "response": OF_RESPONSES},
            ),
        ),
    ],
    ids=["chat", "messages", "responses"],
)
async def test_a_stream_without_timings_is_timed_to_its_first_token(
    stage: MakeStage,
    backend: MakeBackend,
    monkeypatch: pytest.MonkeyPatch,
    path: bytes,
    opening: bytes,
    rest: bytes,
) -> None:
    has_read, loop = asyncio.Event(), asyncio.get_running_loop()

    async def engine(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(STREAM_HEAD + opening)
        await has_read.wait()
        writer.write(rest)

    gateway = await stage()
    gateway.warm(backend(engine))
    reader, writer = await gateway.connect()
    writer.write(turn("a", path=path, stream=True))
    await reader.readuntil(opening)
    clock: Callable[[], float] = loop.time
    monkeypatch.setattr(loop, "time", lambda: clock() + 3)
    has_read.set()
    await reader.read()
    total = gateway.service.resumed.total
    assert total is not None
    assert (total.read_tokens, total.reused_tokens, total.includes_answers) == (500, 1500, False)
    assert total.seconds >= 3
