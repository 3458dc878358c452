"""What an engine gets for a request of Ollama's clients."""

from __future__ import annotations

import base64
import json
from typing import Any

import pytest
from noctaya_gateway.bodies.body import MEBIBYTE, RequestBody
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.errors import BadRequest, EngineError, InputTooLong
from noctaya_gateway.ollama.answers import encode
from noctaya_gateway.ollama.calls import ROUTES, Call, Calls
from noctaya_gateway.ollama.options import EngineTraits
from noctaya_gateway.ollama.requests import MOST_LEVELS, MOST_VALUES, read_request

HI = [{"role": "user", "content": "hi"}]
TOOL = {"type": "function", "function": {"name": "f", "parameters": {"type": "object", "required": None}}}
PNG = base64.b64encode(b"\x89PNG\r\n\x1a\n" + bytes(60)).decode()
TOO_LONG = EngineError(400, "This model's maximum context length is 512 tokens.")


def plan(route: str, request: dict[str, Any] | bytes, kind: str = "llamacpp", **known: Any) -> Calls:
    body = RequestBody(MEBIBYTE, BufferBudget(MEBIBYTE))
    data = request if isinstance(request, bytes) else json.dumps(request).encode()
    for start in range(0, len(data), 1001):  # so that some parts end within an escape
        body.arrived(data[start : start + 1001], True, True)
    form, calls = ROUTES[f"/api/{route}".encode()]
    return calls(
        read_request(body.parts, form), EngineTraits(kind, "served", "asked", asks_for_usage=False, **known)
    )


def fields(call: Call) -> dict[str, Any]:
    sent = json.loads(encode(call.fields))
    return {name: value for name, value in sent.items() if name not in ("model", "stream")}


def added(kind: str, **members: Any) -> dict[str, Any]:
    """Return the fields beside the messages of a chat."""
    sent = fields(next(plan("chat", {"messages": HI, **members}, kind)))
    assert sent.pop("messages") == HI
    return sent


@pytest.mark.parametrize("limit", [None, 0, -1, -2])
def test_what_is_empty_or_settled_at_the_start_reaches_no_engine(limit: int | None) -> None:
    options = {"num_ctx": 8192, "num_thread": 2, "top_k": None, "stop": [], "seed": -1, "num_predict": limit}
    assert (
        added("vllm", options=options, tools=[], format="", keep_alive="-1s", think=None, stream=None) == {}
    )


@pytest.mark.parametrize(
    ("kind", "own"),
    [
        (
            "llamacpp",
            {"max_tokens": 2, "top_k": -1, "min_p": 0.1, "repeat_penalty": 1.1, "repeat_last_n": -1},
        ),
        ("vllm", {"max_tokens": 2, "top_k": -1, "min_p": 0.1, "repetition_penalty": 1.1}),
        ("sglang", {"max_tokens": 2, "top_k": -1, "min_p": 0.1, "repetition_penalty": 1.1}),
        ("remote", {"max_tokens": 2}),
        ("remote", {"max_tokens": 2}),
    ],
)
def test_each_engine_gets_the_options_under_its_names(kind: str, own: dict[str, Any]) -> None:
    shared = {"temperature": 0, "seed": 2**62 + 1, "stop": ["\n"]}
    others = {"num_predict": 2.7, "top_k": 0, "min_p": 0.1, "repeat_penalty": 1.1, "repeat_last_n": -1}
    assert added(kind, options=shared | others) == shared | own


def test_a_format_is_enforced() -> None:
    schema = {"type": "object", "properties": {"b": {}, "a": {}}}
    assert added("llamacpp", format="json") == {"json_schema": {"type": "object"}}
    assert added("llamacpp", format={}) == added("llamacpp", format="json")
    assert list(added("llamacpp", format=schema)["json_schema"]["properties"]) == ["b", "a"]
    assert added("vllm", format="json") == {"response_format": {"type": "json_object"}}
    assert added("remote", format=schema)["response_format"]["json_schema"]["schema"] == schema


def test_think_sets_the_switches_that_the_engine_has() -> None:
    on, off = {"enable_thinking": True, "thinking": True}, {"enable_thinking": False, "thinking": False}
    level = {"reasoning_effort": "low"}
    assert added("vllm", think=False) == {"chat_template_kwargs": off}
    assert added("sglang", think="low") == {"chat_template_kwargs": on, **level}
    assert added("llamacpp", think="low")["chat_template_kwargs"] == on | level
    assert [added("remote", think=think) for think in (False, True, "low")] == [{}, {}, level]
    plain = plan("chat", {"messages": HI, "think": False}, capabilities=("completion",))
    assert fields(next(plain)) == {"messages": HI}


def test_results_find_their_calls_by_id_then_by_name_then_by_order() -> None:
    calls = [{"function": {"name": name, "arguments": {"é": [1]}}} for name in "abcd"]
    calls[3]["id"] = "mine"  # type: ignore[assignment]
    results = [{"tool_call_id": "mine"}, {"tool_name": "c"}, {}, {"tool_call_id": "lost"}, {}]
    history = [{"role": "Assistant", "thinking": "hm", "tool_calls": calls}]
    request = {"messages": history + [{"role": "tool", **result} for result in results], "tools": [TOOL]}
    sent = fields(next(plan("chat", request)))
    asked, *answered = sent["messages"]
    ids = [call["id"] for call in asked["tool_calls"]]
    assert [result["tool_call_id"] for result in answered] == ["mine", ids[2], ids[0], ids[1], "call00000"]
    assert (asked["role"], asked["content"], asked["reasoning_content"]) == ("assistant", "", "hm")
    assert json.loads(asked["tool_calls"][0]["function"]["arguments"]) == {"é": [1]}
    assert sent["tools"][0]["function"]["parameters"] == {"type": "object", "properties": {}}
    assert fields(next(plan("chat", request, "remote")))["messages"][0]["reasoning_content"] == "hm"
    request = {"messages": [{"role": "assistant", "content": "a", "thinking": "hm"}, *HI]}
    assert "reasoning_content" not in fields(next(plan("chat", request, "remote")))["messages"][0]


@pytest.mark.parametrize(
    ("start", "media"), [(b"\x89PNG", "png"), (b"\xff\xd8\xff\xe0", "jpeg"), (b"RIFF\n\0\0\0WEBP", "webp")]
)
def test_an_image_becomes_a_data_url_of_its_type(start: bytes, media: str) -> None:
    image = start + bytes(100)
    request = {"prompt": "what?", "system": "be brief", "images": [base64.encodebytes(image).decode()]}
    url = f"data:image/{media};base64,{base64.b64encode(image).decode()}"
    parts = [{"type": "image_url", "image_url": {"url": url}}, {"type": "text", "text": "what?"}]
    expected = [{"role": "system", "content": "be brief"}, {"role": "user", "content": parts}]
    assert fields(next(plan("generate", request)))["messages"] == expected


def test_thoughts_in_a_role_of_their_own_are_left_out() -> None:
    assert added("remote", messages=[{"role": "thinking", "content": "hm"}, *HI]) == {}


def test_a_last_message_of_the_assistant_is_continued() -> None:
    begun = {"messages": [*HI, {"role": "assistant", "content": "Once"}]}
    assert fields(next(plan("chat", begun, "vllm")))["continue_final_message"] is True


def test_the_last_messages_of_the_assistant_are_joined_and_an_empty_one_is_dropped() -> None:
    empty, first, second = ({"role": "assistant", "content": text} for text in ("", "a", "b"))
    assert added("llamacpp", messages=[*HI, empty]) == {}
    sent = fields(next(plan("chat", {"messages": [*HI, empty, *HI, first, second, empty]})))
    assert sent["messages"] == [*HI, empty, *HI, {"role": "assistant", "content": "a\n\nb"}]
    assert fields(next(plan("chat", {"messages": [empty]})))["messages"] == [empty]


@pytest.mark.parametrize(
    ("kind", "members", "path", "expected"),
    [
        ("llamacpp", {"raw": True}, b"/v1/completions", {"prompt": "a", "max_tokens": -1}),
        ("vllm", {"template": "{{ .Prompt }}"}, b"/v1/completions", {"prompt": "a", "max_tokens": 4096}),
        ("remote", {"suffix": "z"}, b"/v1/completions", {"prompt": "a", "suffix": "z", "max_tokens": 4096}),
        ("llamacpp", {"suffix": "z"}, b"/infill", {"prompt": "", "input_prefix": "a", "input_suffix": "z"}),
    ],
)
def test_a_raw_prompt_or_a_suffix_skips_the_chat_template(
    kind: str, members: dict[str, Any], path: bytes, expected: dict[str, Any]
) -> None:
    call = next(plan("generate", {"prompt": "a", "context": [], "system": "", **members}, kind))
    assert (call.path, fields(call)) == (path, {"max_tokens": -1, **expected})


@pytest.mark.parametrize(
    ("route", "request_", "reason"),
    [
        ("chat", b"", "not valid"),
        ("chat", b"[]", "Expected `object`"),
        ("chat", b'{"x":' + b"[" * MOST_LEVELS + b"]" * MOST_LEVELS + b"}", "64 levels"),
        ("chat", b'{"x":[' + b"{}," * (MOST_VALUES - 3) + b"[]]}", "100,000 strings, lists and objects"),
        ("chat", b'{"x":[' + rb'"\\",' * MOST_VALUES + b"0]}", "100,000 strings, lists and objects"),
        ("chat", {"messages": [{"content": []}]}, r"messages\[0\].content"),
        ("chat", {"messages": HI, "format": "xml"}, "`format`"),
        ("chat", {"messages": HI, "options": {"top_k": "1"}}, "top_k"),
        ("chat", {"messages": HI, "tools": [TOOL]}, '"asked" does not support tools'),
        ("chat", {"messages": HI, "think": True}, "does not support thinking"),
        ("chat", {"messages": [{"tool_calls": [{"function": {"arguments": "{}"}}]}]}, "JSON object"),
        ("generate", {"prompt": "a", "images": [PNG]}, "does not support vision"),
        ("generate", {"prompt": "a", "suffix": "z"}, "does not support insert"),
        ("generate", {"prompt": "a", "raw": True, "system": "b"}, "raw mode"),
        ("generate", {"prompt": "a", "raw": True, "images": [PNG]}, "`images`"),
        ("generate", {"prompt": "a", "template": "[{{ .Prompt }}]"}, "`template`"),
        ("generate", {"prompt": "a", "context": [1]}, "`context`"),
        ("embed", {"input": [1]}, "input"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_refusal_says_why(route: str, request_: Any, reason: str) -> None:
    with pytest.raises(BadRequest, match=reason):
        next(plan(route, request_, capabilities=("completion",)))


@pytest.mark.parametrize("image", ["http://example.test/a.png", "data:image/png;base64," + PNG, "", "é"])
def test_an_engine_gets_no_image_to_fetch(image: str) -> None:
    with pytest.raises(BadRequest, match="in base64"):
        next(plan("chat", {"messages": [{"images": [image]}]}))


def test_a_body_at_the_limits_is_taken_whatever_its_texts_hold() -> None:
    text = '{["\\' * MOST_VALUES
    nested = b"[" * (MOST_LEVELS - 2) + b"]" * (MOST_LEVELS - 2)
    objects = b",{}" * (MOST_VALUES - MOST_LEVELS - 5)
    body = b'{"context":[ ],"x":[%b%b],"prompt":%b}' % (nested, objects, json.dumps(text).encode())
    assert fields(next(plan("generate", body)))["messages"][0]["content"] == text


def test_only_llama_server_gets_more_than_four_stop_strings() -> None:
    options = {"stop": ["", *"abcde"]}
    sent = [added(kind, options=options)["stop"] for kind in ("llamacpp", "vllm", "remote")]
    assert sent == [list("abcde"), list("abcd"), list("abcd")]
    with pytest.raises(BadRequest, match="64 strings"):
        added("vllm", options={"stop": ["a"] * 65})


def test_half_a_character_is_replaced() -> None:
    call = next(plan("generate", b'{"raw":true,"prompt":"\\ud83d\\ude00\\ud83d \xff"}'))
    assert fields(call)["prompt"] == "😀? \ufffd"


@pytest.mark.parametrize("kind", ["vllm", "remote"])
def test_a_chat_that_is_too_long_loses_its_limit_and_then_its_oldest_turns(kind: str) -> None:
    roles = ("system", "user", "assistant", "tool", "user", "assistant", "user")
    messages = [{"role": role, "content": str(index)} for index, role in enumerate(roles)]
    calls = plan("chat", {"messages": messages, "options": {"num_predict": 9}}, kind)
    sent = [fields(next(calls)), *(fields(calls.throw(TOO_LONG)) for _ in range(5))]
    assert [each.get("max_tokens") for each in sent] == [9, None] * 3
    kept = ["".join(message["content"] for message in each["messages"]) for each in sent[::2]]
    assert kept == ["0123456", "0456", "06"]
    with pytest.raises(EngineError, match="the input length exceeds the context length"):
        calls.throw(TOO_LONG)


def test_a_chat_far_beyond_the_context_is_shortened_in_one_step() -> None:
    messages = [{"role": role, "content": "x" * 40} for role in ("user", "assistant") * 2000 + ("user",)]
    calls = plan("chat", {"messages": messages}, context=512)
    assert len(fields(next(calls))["messages"]) == 4001
    assert len(fields(calls.throw(TOO_LONG))["messages"]) == 101


@pytest.mark.parametrize(
    ("members", "error"), [({"truncate": False}, TOO_LONG), ({}, EngineError(400, "no such role"))]
)
def test_nothing_else_is_sent_twice(members: dict[str, Any], error: EngineError) -> None:
    for calls in (plan("chat", {"messages": HI * 2, **members}), plan("embed", {"input": "a", **members})):
        next(calls)
        with pytest.raises(EngineError, match=error.message):
            calls.throw(error)


@pytest.mark.parametrize(
    "error", [TOO_LONG, EngineError(400, "max_tokens=4096 cannot be greater than max_model_len=2048.")]
)
def test_the_limit_of_a_completion_shrinks_to_fit(error: EngineError) -> None:
    calls = plan("generate", {"prompt": "a", "raw": True}, "vllm")
    assert [fields(call)["max_tokens"] for call in (next(calls), calls.throw(error))] == [4096, 2048]


@pytest.mark.parametrize(
    "error",
    [InputTooLong(9, 5), InputTooLong(0, 0), EngineError(400, "the available context size (6 tokens)")],
)
def test_llama_server_counts_the_tokens_of_the_inputs_that_may_be_too_long(error: Exception) -> None:
    calls = plan("embed", {"input": ["a", "long", "longer"]}, context=5)
    assert fields(next(calls)) == {"input": ["a", "long", "longer"]}
    assert fields(calls.throw(error)) == {"content": "long", "add_special": True}
    calls.send(b'{"tokens":[1,2,9]}')
    assert fields(calls.send(b'{"tokens":[1,2,3,4,5,6,9]}')) == {"input": ["a", "long", [1, 2, 3, 4, 9]]}


def test_vllm_truncates_unless_the_client_declines() -> None:
    sent = fields(next(plan("embeddings", {"prompt": "a"}, "vllm")))
    assert sent == {"input": ["a"], "truncate_prompt_tokens": -1}
    assert fields(next(plan("embed", {"input": "a", "truncate": False}, "vllm"))) == {"input": ["a"]}


@pytest.mark.parametrize(
    ("route", "member", "value"),
    [
        ("chat", "done_reason", "load"),
        ("generate", "response", ""),
        ("embed", "embeddings", []),
        ("embeddings", "embedding", []),
    ],
)
def test_a_request_without_input_makes_no_call(route: str, member: str, value: object) -> None:
    with pytest.raises(StopIteration) as end:
        next(plan(route, {"input": "", "messages": None}))
    assert json.loads(end.value.value.body)[member] == value
