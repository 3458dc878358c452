"""What a variant's parameters make of a request, on each API."""

import json
from typing import Any

import msgspec
import pytest
from noctaya_api.messages.variant_parameters import parameter_problems, unmapped
from noctaya_api.messages.variants import VariantEntry
from noctaya_gateway.bodies.outer_members import read_object
from noctaya_gateway.errors import BadRequest
from noctaya_gateway.variants.adapters import ListedAdapter, set_scales
from noctaya_gateway.variants.parameters import Variant, add_end_tokens

CHAT, RESPONSES, MESSAGES, OLLAMA = b"/v1/chat/completions", b"/v1/responses", b"/v1/messages", b"/api/chat"
OFF = {"enable_thinking": False, "thinking": False}
ON = {"enable_thinking": True, "thinking": True}
SCHEMA = {"response_format": {"type": "json_schema", "json_schema": {"name": "s", "schema": {}}}}
TOOLS = {"tools": [{"type": "function", "function": {"name": "f"}}], "tool_choice": "required"}


def applied(body: Any, path: bytes = CHAT, engine: str = "vllm", **parameters: Any) -> Any:
    variant, members = Variant(VariantEntry(name="v", **parameters)), read_object(json.dumps(body).encode())
    assert variant.problem == ""
    variant.apply(members, path, engine)
    return json.loads(msgspec.json.encode(members))


@pytest.mark.parametrize(
    ("path", "engine", "parameters", "expected"),
    [
        (CHAT, "llamacpp", {"repetition_penalty": 1.1}, {"repeat_penalty": 1.1}),
        (CHAT, "llamacpp", {"think": "low"}, {"chat_template_kwargs": {**ON, "reasoning_effort": "low"}}),
        (CHAT, "ollama", {"think": False}, {"reasoning_effort": "none"}),
        (CHAT, "remote", {"think": False, "top_k": 5, "seed": 1}, {"seed": 1}),
        (RESPONSES, "vllm", {"think": "low"}, {"chat_template_kwargs": ON, "reasoning": {"effort": "low"}}),
        (RESPONSES, "vllm", {"max_completion_tokens": 9}, {"max_output_tokens": 9}),
        (RESPONSES, "vllm", SCHEMA, {"text": {"format": {"type": "json_schema", "name": "s", "schema": {}}}}),
        (RESPONSES, "vllm", TOOLS, {**TOOLS, "tools": [{"type": "function", "name": "f"}]}),
        (MESSAGES, "vllm", {"stop": "x", "presence_penalty": 1}, {"stop_sequences": ["x"]}),
        (MESSAGES, "vllm", {"tool_choice": "required"}, {"tool_choice": {"type": "any"}}),
        (MESSAGES, "sglang", {"think": False}, {"thinking": {"type": "disabled"}}),
        (OLLAMA, "ollama", {"think": True, "max_tokens": 9}, {"think": True, "options": {"num_predict": 9}}),
        (OLLAMA, "vllm", {"response_format": {"type": "json_object"}}, {"format": "json"}),
        (b"/v1/embeddings", "vllm", {"temperature": 0}, {}),
    ],
)
def test_each_api_gets_its_own_words(path: bytes, engine: str, parameters: Any, expected: Any) -> None:
    assert applied({}, path, engine, defaults=parameters) == expected


@pytest.mark.parametrize(
    ("own", "parameters", "overridden"),
    [
        ({"n_predict": 5}, {"max_tokens": 9}, {"max_tokens": 9}),
        ({"max_completion_tokens": 5}, {"max_tokens": 9}, {"max_tokens": 9}),
        ({"reasoning_effort": "high"}, {"think": False}, {"chat_template_kwargs": OFF}),
        (
            {"chat_template_kwargs": {**ON, "a": 1}},
            {"think": False},
            {"chat_template_kwargs": {**OFF, "a": 1}},
        ),
    ],
)
def test_the_client_beats_a_default_in_any_spelling_and_no_override(
    own: Any, parameters: Any, overridden: Any
) -> None:
    assert applied(own, defaults=parameters).items() >= own.items()
    assert applied(own, overrides=parameters) == overridden


@pytest.mark.parametrize(
    ("path", "own", "switches"),
    [
        (CHAT, {"reasoning_effort": "none"}, OFF),
        (CHAT, {"reasoning_effort": "high"}, ON | {"reasoning_effort": "high"}),
        (CHAT, {"chat_template_kwargs": {"thinking": False}, "reasoning_effort": "high"}, OFF),
        (RESPONSES, {"reasoning": {"effort": "none"}}, OFF),
        (MESSAGES, {"thinking": {"type": "disabled"}}, OFF),
        (MESSAGES, {"thinking": {"type": "adaptive"}}, ON),
    ],
)
@pytest.mark.parametrize("think", [False, True])
def test_the_engine_can_read_the_choice_that_beats_a_default(
    path: bytes, own: Any, switches: Any, think: bool
) -> None:
    assert applied(own, path, "llamacpp", defaults={"think": think}) == own | {
        "chat_template_kwargs": switches
    }


@pytest.mark.parametrize("spelling", ["n_predict", "max_completion_tokens"])
def test_a_limit_in_another_spelling_is_still_a_limit(spelling: str) -> None:
    own = {spelling: 5}
    assert applied(own, defaults={"max_tokens": 9}) == own | {"max_tokens": 5}
    assert applied(own, engine="remote", defaults={"max_tokens": 9}) == own


@pytest.mark.parametrize(
    ("path", "own", "expected"),
    [
        (RESPONSES, {"stop_token_ids": None}, [7]),
        (CHAT, {"stop_token_ids": [1]}, [1, 7]),
        (CHAT, {"stop_token_ids": "wrong"}, "wrong"),
        (CHAT, {"ignore_eos": True}, None),
        (b"/v1/embeddings", {}, None),
    ],
)
def test_an_adapters_end_tokens_join_the_clients(path: bytes, own: Any, expected: object) -> None:
    members = read_object(json.dumps(own).encode())
    add_end_tokens(members, path, (7,))
    assert json.loads(msgspec.json.encode(members)).get("stop_token_ids") == expected


def test_null_is_no_choice() -> None:
    assert applied({"temperature": None}, defaults={"temperature": 1}) == {"temperature": 1}


def test_an_override_comes_after_the_spellings_that_ollama_takes_too() -> None:
    body = applied({"options": {"seed": 1, "Seed": 2}, "Options": {"seed": 3}}, OLLAMA, overrides={"seed": 4})
    assert json.dumps(body).endswith('"options": {"Seed": 2, "seed": 4}}')
    with pytest.raises(BadRequest, match="options"):
        applied({"options": 1}, OLLAMA, overrides={"seed": 4})


def test_mistakes_and_gaps_are_named() -> None:
    assert parameter_problems({"temprature": 1, "model": "x", "top_p": True, "think": "low"}) == [
        "temprature is no parameter; did you mean temperature?",
        "model can be set only by the client",
        "top_p must be a number from 0 to 1",
    ]
    assert parameter_problems({"num_predict": 5})[0].endswith("did you mean max_tokens?")
    assert unmapped(["temperature", "presence_penalty"], "llamacpp") == {
        "/v1/messages": ("presence_penalty",)
    }


def test_an_adapter_of_the_owners_flags_stays_on() -> None:
    listed = [ListedAdapter(0, "/own.gguf", 0.5), ListedAdapter(1, "/a/sql-1/adapter.gguf", 1)]
    members: dict[str, Any] = {"cache_prompt": False}
    set_scales(members, listed, None, {"sql-1"})
    assert members == {"lora": [{"id": 0, "scale": 0.5}], "cache_prompt": False}


def test_an_override_beats_a_default_in_another_spelling() -> None:
    entry = VariantEntry(name="v", defaults={"reasoning_effort": "high"}, overrides={"think": False})
    members: dict[str, object] = {}
    Variant(entry).apply(members, b"/v1/chat/completions", "vllm")
    assert members == {"chat_template_kwargs": {"enable_thinking": False, "thinking": False}}
