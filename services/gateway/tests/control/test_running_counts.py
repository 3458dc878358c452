"""Counts in each chunk of a stream, and estimates where an engine gives none."""

from __future__ import annotations

import base64
import json
import random
from types import SimpleNamespace
from typing import Any

import pytest
from noctaya_gateway.backends.balancer import Balancer
from noctaya_gateway.exchange.tokens.estimate import prompt_tokens, sample_of, with_estimate
from noctaya_gateway.exchange.tokens.readers import StreamReader
from noctaya_gateway.exchange.tokens.running_counts import RunningCounts, with_running_counts
from noctaya_gateway.keys.usage import NO_USAGE, Usage

from .test_usage_readers import DONE, REPLICA, TEXT, compact, events

TOKEN = {"choices": [{"delta": {"content": TEXT + ',"usage":{},"timings":{}'}, "finish_reason": None}]}
LAST = {"choices": [{"delta": {}, "finish_reason": "stop"}]}
STREAM = b'{"stream":true,"stream_options":{"include_usage":true}}'


def counts(engine: str, tokens: int) -> dict[str, Any]:
    if engine == "llamacpp":
        return {"timings": {"cache_n": 30, "prompt_n": 2, "predicted_n": tokens}}
    details = {"completion_tokens_details": {"reasoning_tokens": 0}}
    return {"usage": {"prompt_tokens": 32, "completion_tokens": tokens, **details}}


@pytest.mark.parametrize("engine", ["vllm", "llamacpp"])
@pytest.mark.parametrize("size", [1, 7, 100, 10_000])
def test_running_counts_are_read_and_taken_out_wherever_chunks_end(engine: str, size: int) -> None:
    def feed(data: bytes) -> bytes:
        return b"".join(reader.feed(data[at : at + size]) for at in range(0, len(data), size))

    reader = RunningCounts(StreamReader(), engine)
    cached = 30 if engine == "llamacpp" else 0
    assert feed(events(TOKEN | counts(engine, 1))) == events(TOKEN)
    assert feed(events(TOKEN | counts(engine, 2), TOKEN | counts(engine, 9))) == events(TOKEN, TOKEN)
    assert reader.usage(ended=False) == Usage(32, 9, complete=False, cached=cached)
    end = events({"choices": []} | counts(engine, 10)) + DONE
    last = LAST | counts(engine, 10) if engine == "vllm" else LAST
    assert feed(events(last) + end) + reader.rest() == events(LAST) + end
    assert reader.usage(ended=False) == Usage(32, 10, cached=cached)


def asked(engine: str, body: bytes, balancer: Balancer, *, first: bytes = b"", mode: str = "auto") -> Any:
    """The request that the engine gets; its stream begins with `first`."""
    service: Any = SimpleNamespace(
        models=SimpleNamespace(catalogue=SimpleNamespace(engine=engine)),
        settings=SimpleNamespace(stream_usage=mode),
        balancer=balancer,
    )
    parts, reader = with_running_counts(
        [body], None, service=service, target=b"/completions", address=REPLICA
    )
    assert not first or (reader is not None and reader.feed(first) == first)
    return json.loads(b"".join(parts))


def test_vllm_is_asked_once_a_stream_has_shown_that_it_sends_no_counts_unasked() -> None:
    balancer = Balancer()
    balancer.set_addresses([REPLICA])
    for first in (events(TOKEN | counts("vllm", 1)), events({"error": {}}), events(TOKEN)):
        assert asked("vllm", STREAM, balancer, first=first) == json.loads(STREAM)
    assert asked("vllm", STREAM, balancer)["stream_options"]["continuous_usage_stats"] is True


@pytest.mark.parametrize(
    ("engine", "members", "mode", "changed"),
    [
        ("llamacpp", {}, "auto", True),
        ("llamacpp", {"timings_per_token": False}, "auto", True),
        ("llamacpp", {"return_progress": True}, "auto", False),
        ("llamacpp", {"stop": "."}, "auto", False),
        ("llamacpp", {"stream": False}, "auto", False),
        ("llamacpp", {}, "never", False),
        ("ollama", {}, "always", False),
    ],
)
def test_which_requests_get_timings(engine: str, members: dict[str, Any], mode: str, changed: bool) -> None:
    request = {"stream": True} | members
    wanted = request | {"timings_per_token": True} if changed else request
    assert asked(engine, compact(request), Balancer(), mode=mode) == wanted


def named(kind: str, **members: object) -> bytes:
    return b"event: %b\n" % kind.encode() + events({"type": kind, **members})


@pytest.mark.parametrize(
    ("path", "stream", "wanted"),
    [
        (b"/v1/chat/completions", events(*[TOKEN] * 40), Usage(0, 0, False, 100, 40)),
        (b"/v1/responses?x", named("response.output_text.delta") * 40, Usage(0, 0, False, 100, 40)),
        (b"/api/chat", b'{"done":false}\n' * 40, Usage(0, 0, False, 100, 40)),
        (
            b"/v1/messages",
            named("message_start", message={"usage": {"input_tokens": 7}}) + named("delta") * 39,
            Usage(7, 0, False, 0, 40),
        ),
        (
            b"/v1/completions",
            events(LAST | counts("llamacpp", 1), *[TOKEN] * 40),
            Usage(32, 1, False, 0, 38, cached=30),
        ),
    ],
    ids=["chat", "responses", "ollama", "messages", "second-choice"],
)
def test_what_a_cut_stream_has_not_reported_is_estimated(path: bytes, stream: bytes, wanted: Usage) -> None:
    reader = StreamReader()
    for at in range(0, len(stream), 33):
        reader.feed(stream[at : at + 33])
    transaction: Any = SimpleNamespace(
        request=SimpleNamespace(target=path),
        body=SimpleNamespace(received=400),
        answer=SimpleNamespace(status=200),
    )
    reported = reader.usage(ended=False) or NO_USAGE
    assert with_estimate(reported, transaction, sample=b"", lines=reader.lines, tunnelled=0) == wanted


def test_images_and_sound_count_far_less_than_text() -> None:
    sound = random.Random(1).randbytes(300_000)
    picture, text = base64.b64encode(sound), "A question, 一个问题. ".encode() * 15_000
    for body, size_of_token in ((sound, 256), (picture, 256), (text, 4)):
        assert prompt_tokens(len(body), sample_of([body], len(body))) == round(len(body) / size_of_token)
