"""The gateway reads the tokens that an engine reports, wherever a chunk ends, and restores a stream that only
it has asked for them. The answers have the shapes of vLLM 0.35, llama.cpp b9222 and Ollama 0.24."""

from __future__ import annotations

import gzip
import json
import random
import tracemalloc
import zlib
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st
from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.chunk_forms import ChunkForm
from noctaya_gateway.exchange import json_scanner
from noctaya_gateway.exchange.tokens import asked_stream, reports
from noctaya_gateway.exchange.tokens.asked_stream import AskedStream
from noctaya_gateway.exchange.tokens.readers import UsageReader, usage_reader
from noctaya_gateway.exchange.tokens.reports import document_usage
from noctaya_gateway.keys.usage import Usage

JSON, EVENTS, LINES = b"application/json; charset=utf-8", b"text/event-stream", b"application/x-ndjson"
DONE = b"data: [DONE]\n\n"
REPLICA = Address("127.0.0.1", 1)

FAKE = {"usage": {"prompt_tokens": 900, "input_tokens": 900}, "timings": {"prompt_n": 9}, "eval_count": 900}
TEXT = json.dumps(FAKE) + '\n\ndata: \\"finish_reason":"stop"}]} \\'
"""What a model may write. FAKE itself stands in tool calls and schemas."""
OPENAI = {"prompt_tokens": 32, "completion_tokens": 5, "prompt_tokens_details": {"cached_tokens": 30}}
RESPONSES = {"input_tokens": 32, "input_tokens_details": {"cached_tokens": 30}, "output_tokens": 5}
CACHED = {"input_tokens": 1, "cache_read_input_tokens": 30, "cache_creation_input_tokens": 1}
TIMINGS = {"cache_n": 30, "prompt_n": 2, "prompt_ms": 1500, "predicted_n": 5}
OLLAMA = {"done": True, "done_reason": "stop", "prompt_eval_count": 32, "eval_count": 5}
WANTED, UNCACHED = Usage(32, 5, cached=30), Usage(32, 5)
TIMED = WANTED._replace(prompt_seconds=1.5)


def compact(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def events(*values: object) -> bytes:
    return b"".join(b"data: %b\n\n" % compact(value) for value in values)


def typed(*values: dict[str, Any]) -> bytes:
    return b"".join(b"event: %b\n%b" % (value["type"].encode(), events(value)) for value in values)


def chunk(finish: str | None = None, index: int = 0, text: str = TEXT, **more: object) -> dict[str, object]:
    return {
        "id": "c",
        "choices": [{"index": index, "delta": {"content": text}, "finish_reason": finish}],
    } | more


def final(**more: object) -> dict[str, object]:
    return {"id": "c", "choices": [], "usage": OPENAI} | more


def so_far(tokens: int) -> dict[str, int]:
    return {"prompt_tokens": 32, "completion_tokens": tokens}


def message(start: object, end: object = None) -> bytes:
    return typed(
        {"type": "message_start", "message": {"content": [], "usage": start}},
        {"type": "content_block_start", "content_block": {"type": "tool_use", "input": FAKE}},
        *([{"type": "message_delta", "delta": {}, "usage": end}, {"type": "message_stop"}] if end else []),
    )


def response(usage: object) -> dict[str, object]:
    return {"metadata": FAKE, "output": [{"text": TEXT}], "usage": usage, "tools": [FAKE]}


ANSWERS: dict[str, tuple[bytes, bytes, Usage | None]] = {
    "chat": (JSON, compact(chunk("stop", usage=OPENAI, kv_transfer_params=FAKE)), WANTED),
    "indented": (JSON, json.dumps({"x": FAKE, "usage": OPENAI}, indent=2).encode(), WANTED),
    "infinite log probability": (JSON, compact({"logprobs": [float("-inf")], "usage": OPENAI}), WANTED),
    "half a surrogate pair": (JSON, compact(chunk(text="\ud83d", usage=OPENAI)), WANTED),
    "embeddings": (JSON, compact({"usage": {"prompt_tokens": 3}, "data": [[0.5] * 50]}), Usage(3, 0)),
    "reranker": (JSON, compact({"results": [], "usage": {"total_tokens": 7}}), Usage(7, 0)),
    "response": (JSON, compact(response(RESPONSES)), WANTED),
    "queued response": (JSON, compact(response(None)), None),
    "message": (JSON, compact({"content": [FAKE], "usage": {**CACHED, "output_tokens": 5}}), WANTED),
    "ollama": (JSON, compact({"message": {"tool_calls": [FAKE]}, **OLLAMA}), UNCACHED),
    "ollama with its cache": (
        JSON,
        compact(OLLAMA | {"prompt_eval_cached_count": 30, "prompt_eval_duration": 1_500_000_000}),
        TIMED,
    ),
    "ollama's embeddings": (JSON, compact({"embeddings": [[0.5]], "prompt_eval_count": 12}), Usage(12, 0)),
    "ollama only loads": (JSON, compact({"response": "", "done_reason": "load"}), Usage(0, 0)),
    "only text": (JSON, compact(chunk("stop", x=FAKE)), None),
    "seconds of audio": (JSON, compact({"usage": {"type": "duration", "seconds": 3}}), None),
    "a list": (JSON, compact([FAKE]), None),
    **{
        f"{bad!r} tokens": (JSON, compact({"usage": {"prompt_tokens": bad}}), None)
        for bad in (-1, 1.5, "3", True, 2**33)
    },
    "chat stream": (EVENTS, events(chunk(usage=None), chunk("stop", usage=None), final()) + DONE, WANTED),
    "with CRLF": (EVENTS, (events(chunk(), final()) + DONE).replace(b"\n", b"\r\n"), WANTED),
    "without its last line end": (EVENTS, events(chunk(), final()).rstrip(), WANTED),
    "unasked stream": (EVENTS, b": %b\n\n" % compact(FAKE) + events(chunk(), chunk("stop", x=FAKE)), None),
    "cumulative": (EVENTS, events(chunk(usage=so_far(4)), chunk(usage=so_far(5)), chunk("stop")), UNCACHED),
    "cumulative for two choices": (
        EVENTS,
        events(chunk("stop", usage=so_far(2)), chunk("stop", 1, usage=so_far(3)), final()),
        WANTED,
    ),
    "llama.cpp": (EVENTS, events(chunk(), chunk("stop", timings=TIMINGS)) + DONE, TIMED),
    "llama.cpp, asked": (EVENTS, events(chunk("stop"), final(timings=TIMINGS)) + DONE, TIMED),
    "llama.cpp, two choices with timings for each token": (
        EVENTS,
        events(*(chunk(end, index, timings=TIMINGS) for end in (None, "stop") for index in (0, 1))),
        Usage(64, 10, cached=60, prompt_seconds=1.5),
    ),
    "llama.cpp's own API": (
        EVENTS,
        events(*({"stop": s, "timings": TIMINGS} for s in (False, True))),
        TIMED,
    ),
    "response stream": (
        EVENTS,
        typed(
            {"type": "response.created", "response": response(None)},
            {"response": response(RESPONSES), "type": "response.completed"},
        ),
        WANTED,
    ),
    "message stream": (EVENTS, message({**CACHED, "output_tokens": 0}, {"output_tokens": 5}), WANTED),
    "ollama corrects its start": (EVENTS, message({"input_tokens": 3}, RESPONSES), WANTED),
    "message that only began": (EVENTS, message(CACHED), Usage(32, 0, complete=False, cached=30)),
    "ollama's lines": (LINES, b"%b\n%b\n" % (compact({"response": TEXT}), compact(OLLAMA)), UNCACHED),
}


def reader_for(media: bytes, coding: bytes = b"identity") -> UsageReader:
    reader = usage_reader([(b"Content-Type", media), (b"Content-Encoding", coding)])
    assert reader is not None
    return reader


def passed(reader: UsageReader, data: bytes, cuts: Any) -> bytes:
    """What the client gets of `data` that arrives in parts."""
    places = sorted({0, *cuts, len(data)})
    return b"".join(reader.feed(data[a:b]) for a, b in pairwise(places)) + reader.rest()


def cuttings(data: bytes) -> list[list[int]]:
    """Each single cut, all cuts at once, and some at random."""
    chance, places = random.Random(len(data)), range(len(data))
    return [*([place] for place in places), list(places), *(chance.sample(places, 6) for _ in range(20))]


@pytest.mark.parametrize("name", ANSWERS)
def test_the_usage_is_read_wherever_a_chunk_ends(name: str) -> None:
    media, data, wanted = ANSWERS[name]
    for cuts in cuttings(data):
        reader = reader_for(media)
        assert (passed(reader, data, cuts), reader.usage(ended=True)) == (data, wanted), cuts
    if media == JSON:
        assert document_usage(data) == wanted


@pytest.mark.parametrize("coding", ["gzip", "deflate"])
def test_a_compressed_answer_is_read_and_stays_compressed(coding: str) -> None:
    for media, data, wanted in ANSWERS.values():
        coded = gzip.compress(data) if coding == "gzip" else zlib.compress(data)
        reader = reader_for(media, coding.encode())
        assert (passed(reader, coded, range(0, len(coded), 7)), reader.usage(ended=True)) == (coded, wanted)


@pytest.mark.parametrize(
    ("coding", "data"),
    [
        (b"br", compact(final())),
        (b"gzip", b"damaged"),
        (b"gzip", gzip.compress(b" " * 2**23 + compact(final()))),
    ],
    ids=["unknown coding", "damaged", "grows too much"],
)
def test_what_cannot_be_inflated_passes_without_usage(coding: bytes, data: bytes) -> None:
    reader = reader_for(JSON, coding)
    assert (passed(reader, data, [3]), reader.usage(ended=True)) == (data, None)


KEYS = st.sampled_from(["usage", "timings", "message", "response", "prompt_tokens", "eval_count", 'x"usage'])
NOISE = st.recursive(
    st.integers(1, 99) | st.text('"\\{}[]:\nu') | st.just(TEXT) | st.just(FAKE),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=3),
    max_leaves=8,
)


@seed(1)
@settings(max_examples=150, deadline=None)
@given(before=NOISE, after=NOISE, streamed=st.booleans(), has_usage=st.booleans(), size=st.integers(1, 400))
def test_only_the_answers_own_usage_counts_in_an_object_that_is_scanned(
    before: object, after: object, streamed: bool, has_usage: bool, size: int
) -> None:
    members = {"output": before, "usage": RESPONSES if has_usage else None, "tools": after}
    data = events({"x": after, "response": members, "y": before}) if streamed else compact(members)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(reports, "HELD_LIMIT", 8)
        patch.setattr(json_scanner, "LOOKAHEAD", 110)
        reader = reader_for(EVENTS if streamed else JSON)
        passed(reader, data, range(0, len(data), size))
        assert reader.usage(ended=True) == (WANTED if has_usage else None)


@pytest.mark.parametrize(
    ("media", "start", "end", "wanted"),
    [
        (JSON, b'{"data":[', b'[]],"usage":{"prompt_tokens":7}}', Usage(7, 0)),
        (JSON, b'{"usage":{"prompt_tokens":7},"data":[', b"[]]}", Usage(7, 0)),
        (EVENTS, b'data: {"response":{"x":[', b'[]],"usage":%b}}\n\n' % compact(RESPONSES), WANTED),
        (EVENTS, b": ", b"\n\n" + events(final()), WANTED),
    ],
    ids=["usage last", "usage first", "one event", "no object"],
)
def test_a_huge_answer_is_read_in_little_memory(
    media: bytes, start: bytes, end: bytes, wanted: Usage
) -> None:
    reader, vectors = reader_for(media), b'{"embedding":[%b0]},' % (b"-0.0123456789," * 4096)
    tracemalloc.start()
    try:
        for part in (start, *[vectors] * 400, end):
            reader.feed(part)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert reader.usage(ended=True) == wanted
    assert peak < 1024 * 1024


@pytest.mark.parametrize(
    ("data", "wanted"),
    [
        (events(chunk(usage=so_far(4))) + events(chunk(usage=so_far(5)))[:-9], Usage(32, 4, complete=False)),
        (events(chunk(), final())[:-9], None),
        (events(chunk(), final()), WANTED),  # clients often leave before the stream's very end
        (message(CACHED, {"output_tokens": 5}), WANTED),
    ],
)
def test_a_cut_stream_counts_what_was_reported(data: bytes, wanted: Usage | None) -> None:
    reader = reader_for(EVENTS)
    reader.feed(data)
    assert reader.usage(ended=False) == wanted


# Streams that the gateway has asked for usage

MARK, KV = {"system_fingerprint": "vllm-0.35.0-1a2b"}, {"kv_transfer_params": None}
ZEROS = {"prompt_tokens": 0, "completion_tokens": 0, "total_tokens": 0}
FORCED = events(chunk(usage=so_far(4)), chunk("stop", usage=so_far(5)), final(**MARK)) + DONE
ERROR = events({"error": {"message": "x"}}) + DONE
STREAMS: dict[str, tuple[str, bytes, bytes, Usage | None]] = {
    "vllm": (
        "vllm",
        events(chunk(), chunk("stop", **KV), final(**MARK)) + DONE,
        events(chunk(), chunk("stop", **MARK, **KV)) + DONE,
        WANTED,
    ),
    "vllm without a fingerprint": (
        "vllm",
        events(chunk(), chunk("stop"), final()) + DONE,
        events(chunk(), chunk("stop")) + DONE,
        WANTED,
    ),
    "vllm, two choices that end together": (
        "vllm",
        events(chunk("stop"), chunk("stop", 1), final(**MARK)) + DONE,
        events(chunk("stop", **MARK), chunk("stop", 1, **MARK)) + DONE,
        WANTED,
    ),
    "vllm that always sends usage": ("vllm", FORCED, FORCED, WANTED),
    "vllm fails": ("vllm", events(chunk("stop")) + ERROR, events(chunk("stop")) + ERROR, None),
    "vllm is cut": ("vllm", events(chunk("stop")) + b"data: {", events(chunk("stop")) + b"data: {", None),
    "ollama's completions": (
        "ollama",
        events(chunk(**MARK, usage=ZEROS), chunk("stop", **MARK, usage=ZEROS), final(**MARK)) + DONE,
        events(chunk(**MARK), chunk("stop", **MARK)) + DONE,
        WANTED,
    ),
    "ollama fails": ("ollama", events(chunk(usage=ZEROS)) + ERROR, events(chunk()) + ERROR, None),
    "another engine, with CRLF": (
        "other",
        (events(chunk("stop"), final(**MARK)) + DONE).replace(b"\n", b"\r\n"),
        (events(chunk("stop")) + DONE).replace(b"\n", b"\r\n"),
        WANTED,
    ),
}


def one_replica() -> Balancer:
    balancer = Balancer()
    balancer.set_addresses([REPLICA])
    return balancer


@pytest.mark.parametrize("name", STREAMS)
def test_an_asked_stream_is_restored_wherever_a_chunk_ends(name: str) -> None:
    engine, asked, unasked, wanted = STREAMS[name]
    for cuts in cuttings(asked):
        reader = AskedStream(engine, ChunkForm())
        assert (passed(reader, asked, cuts), reader.usage(ended=True)) == (unasked, wanted), cuts


def test_a_choice_that_ends_early_gets_the_replicas_fingerprint() -> None:
    balancer, first, other = one_replica(), events(chunk("stop", **MARK)), events(chunk(index=1))

    def sent() -> list[bytes]:
        reader = AskedStream("vllm", balancer.chunk_form(REPLICA))
        return [reader.feed(part) for part in (events(chunk("stop")), other, events(final(**MARK)))]

    assert sent() == [b"", other, first]
    assert sent() == [b"", first + other, b""]
    balancer.mark(REPLICA, ready=True)
    balancer.mark(REPLICA, ready=False)  # the next engine there may have another
    assert sent() == [b"", other, first]


def test_an_event_that_is_too_long_to_hold_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(asked_stream, "HELD_LIMIT", 300)
    long = events(chunk(text="x" * 900))
    for size in range(1, 60):
        reader, data = AskedStream("vllm", ChunkForm()), long + events(final()) + DONE
        assert passed(reader, data, range(0, len(data), size)) == long + DONE
    assert AskedStream("vllm", ChunkForm()).feed(long[:500]) == long[:498]
