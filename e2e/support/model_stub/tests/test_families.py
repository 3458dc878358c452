"""The APIs of each family, as the makers' SDKs read them."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import anthropic
import httpx
import ollama
import openai
import pytest
from noctaya_kit import beside, until
from noctaya_model_stub import Settings, Stub

TEXT = "/w token0 token1 token2 "
HELLO: Any = [{"role": "user", "content": "Hello"}]
CALL: Any = [{"role": "user", "content": 'Call weather {"city": "Oslo"}'}]
SCHEMA = {"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}
FUNCTION: Any = {"name": "weather", "parameters": SCHEMA}
CHAT_TOOLS: Any = [{"type": "function", "function": FUNCTION}]
each_family = pytest.mark.parametrize("family", ["vllm", "llamacpp", "ollama"])


@contextmanager
def engine(family: str, **changes: Any) -> Iterator[tuple[Stub, httpx.Client]]:
    settings = Settings(**{"family": family, "model": "m", "weights": "/w", "token_count": 3, **changes})
    with beside(Stub(settings)) as stub, httpx.Client(base_url=stub.url, trust_env=False, timeout=60) as http:
        yield stub, http


@contextmanager
def openai_client(family: str, **changes: Any) -> Iterator[openai.OpenAI]:
    with engine(family, **changes) as (stub, _):
        http = openai.DefaultHttpxClient(trust_env=False)
        with openai.OpenAI(base_url=f"{stub.url}/v1", api_key="k", http_client=http, max_retries=0) as client:
            yield client


def chat(client: openai.OpenAI, model: str, **fields: Any) -> tuple[str, str | None]:
    """The name of the model in an answer, and its text."""
    answer = client.chat.completions.create(model=model, messages=HELLO, **fields)
    return answer.model, answer.choices[0].message.content


@each_family
def test_an_answer_ends_by_itself_or_at_its_limit(family: str) -> None:
    with openai_client(family) as client:
        assert chat(client, "m", max_tokens=32000) == ("m", TEXT)
        cut = client.completions.create(model="m", prompt="Hello", max_tokens=1).choices[0]
    assert (cut.text, cut.finish_reason) == ("/w token0 ", "length")


@each_family
def test_a_chat_calls_the_tool_that_it_is_asked_for_and_then_answers_with_text(family: str) -> None:
    with openai_client(family) as client:
        assert chat(client, "m", tools=CHAT_TOOLS) == ("m", TEXT)
        with client.chat.completions.stream(model="m", messages=CALL, tools=CHAT_TOOLS) as stream:
            choice = stream.get_final_completion().choices[0]
        (call,) = choice.message.tool_calls or ()
        assert (choice.finish_reason, call.function.name) == ("tool_calls", "weather")
        assert json.loads(call.function.arguments) == {"city": "Oslo"}
        result = {"role": "tool", "tool_call_id": call.id, "content": "rain"}
        after = client.chat.completions.create(model="m", messages=[*CALL, result], tools=CHAT_TOOLS)
    assert after.choices[0].message.content == TEXT


@pytest.mark.parametrize(("family", "field"), [("vllm", "reasoning"), ("llamacpp", "reasoning_content")])
def test_thoughts_come_in_the_engines_own_field(family: str, field: str) -> None:
    messages: Any = [{"role": "user", "content": "Think first."}]
    with openai_client(family) as client:
        whole = client.chat.completions.create(model="m", messages=messages).choices[0].message
        chunks = client.chat.completions.create(model="m", messages=messages, stream=True)
        deltas = [chunk.choices[0].delta.model_dump() for chunk in chunks]
    assert (whole.model_dump()[field], whole.content) == ("thought0 thought1 ", TEXT)
    assert [delta.get(field) for delta in deltas[:3]] == ["thought0 ", "thought1 ", None]


@pytest.mark.parametrize(("family", "calls"), [("vllm", True), ("llamacpp", True), ("ollama", False)])
def test_a_forced_call_has_the_required_arguments_but_ollama_cannot_be_forced(
    family: str, calls: bool
) -> None:
    with openai_client(family) as client:
        create = client.chat.completions.create
        answer = create(model="m", messages=HELLO, tools=CHAT_TOOLS, tool_choice="required")
    made = answer.choices[0].message.model_dump()["tool_calls"] or ()
    assert [call["function"]["arguments"] for call in made] == ['{"city": "stub"}'] * calls


@each_family
def test_a_response_streams_text_or_a_call(family: str) -> None:
    with openai_client(family) as client:
        with client.responses.stream(model="m", input="Hello") as stream:
            numbers = [event.sequence_number for event in stream]
            assert stream.get_final_response().output_text == TEXT
        assert numbers == list(range(len(numbers)))
        with client.responses.stream(
            model="m", input=CALL, tools=[{"type": "function", **FUNCTION}]
        ) as stream:
            (call,) = stream.get_final_response().output
    assert call.type == "function_call"
    assert (call.name, json.loads(call.arguments)) == ("weather", {"city": "Oslo"})


@each_family
def test_a_message_streams_text_or_a_call(family: str) -> None:
    tools: Any = [{"name": "weather", "input_schema": SCHEMA}]
    http = anthropic.DefaultHttpxClient(trust_env=False)
    with (
        engine(family) as (stub, _),
        anthropic.Anthropic(base_url=stub.url, api_key="k", http_client=http) as client,
    ):
        with client.messages.stream(model="m", max_tokens=9, messages=HELLO, tools=tools) as stream:
            assert stream.get_final_text() == TEXT
        with client.messages.stream(model="m", max_tokens=9, messages=CALL, tools=tools) as stream:
            message = stream.get_final_message()
    assert (message.stop_reason, message.content[0].model_dump()["input"]) == ("tool_use", {"city": "Oslo"})


def test_vllm_serves_its_names_and_adapters_and_no_others() -> None:
    with openai_client("vllm", other_names=("n",), adapters={"sql": "/a"}, context_length=9) as client:
        cards = [card.model_dump() for card in client.models.list()]
        listed = [(card["id"], card["parent"], card["max_model_len"]) for card in cards]
        assert listed == [("m", None, 9), ("n", None, 9), ("sql", "m", None)]
        assert chat(client, "n") == ("m", TEXT)
        assert chat(client, "sql") == ("sql", TEXT.replace("/w", "/w+/a"))
        with pytest.raises(openai.NotFoundError, match="The model `other` does not exist"):
            chat(client, "other")


def test_vllm_takes_tools_only_with_its_flags() -> None:
    with (
        openai_client("vllm", auto_tools=False) as client,
        pytest.raises(openai.BadRequestError, match="auto"),
    ):
        chat(client, "m", tools=CHAT_TOOLS)


def test_llamacpp_answers_to_any_name_and_applies_adapters_by_number() -> None:
    with openai_client("llamacpp", adapters={"sql": "/a"}, scales={"/a": 0}) as client:
        assert chat(client, "sql") == ("m", TEXT)
        tuned = chat(client, "m", extra_body={"lora": [{"id": 0, "scale": 1}]})
    assert tuned == ("m", TEXT.replace("/w", "/w+/a"))


@pytest.mark.parametrize(("family", "status"), [("vllm", 400), ("llamacpp", 400), ("ollama", 200)])
def test_a_prompt_beyond_the_context_is_refused_but_ollama_cuts_it(family: str, status: int) -> None:
    with engine(family, context_length=4) as (_, http):
        assert http.post("/v1/completions", json={"model": "m", "prompt": "a " * 5}).status_code == status


def test_ollama_has_its_own_api() -> None:
    with engine("ollama") as (stub, http), ollama.Client(stub.url, trust_env=False) as client:
        assert http.head("/").status_code == 200
        assert [model.model for model in client.list().models] == ["m:latest"]
        assert client.ps().models == []
        assert client.generate("M:latest").done_reason == "load"
        assert [model.model for model in client.ps().models] == ["m:latest"]
        assert "".join(part.response or "" for part in client.generate("m", "Hello", stream=True)) == TEXT
        parts = list(client.chat("m", CALL, tools=CHAT_TOOLS, stream=True))
        calls = [call for part in parts for call in part.message.tool_calls or ()]
        assert [call.function.arguments for call in calls] == [{"city": "Oslo"}]
        with pytest.raises(ollama.ResponseError, match="model 'other' not found"):
            client.show("other")


def test_vllm_stores_responses_in_its_own_process_only() -> None:
    with openai_client("vllm", store=True) as client, openai_client("vllm", store=True) as other:
        first = client.responses.create(model="m", input="Hello")
        assert client.responses.retrieve(first.id) == first
        second = client.responses.create(model="m", input="More", previous_response_id=first.id)
        assert second.usage is not None
        assert second.usage.input_tokens == 5
        with pytest.raises(openai.NotFoundError):
            other.responses.create(model="m", input="More", previous_response_id=first.id)
        with pytest.raises(openai.NotFoundError):
            client.responses.retrieve(client.responses.create(model="m", input="Hello", store=False).id)
        with pytest.raises(openai.BadRequestError, match="Cannot cancel"):
            client.responses.cancel(first.id)


def test_a_background_response_of_vllm_runs_until_it_ends_or_is_cancelled() -> None:
    body = {"input": "Hello", "background": True}
    with engine("vllm", store=True) as (stub, http):
        quick = http.post("/v1/responses", json=body).json()
        assert quick["status"] == "queued"
        until(lambda: http.get(f"/v1/responses/{quick['id']}").json()["status"] == "completed")
        stub.behaviour.token_delay = 3600
        slow = http.post("/v1/responses", json=body).json()
        until(lambda: stub.running)
        assert http.post(f"/v1/responses/{slow['id']}/cancel").json()["status"] == "cancelled"
        until(lambda: not stub.running)


def test_vllm_stores_nothing_by_default() -> None:
    with openai_client("vllm") as client:
        with pytest.raises(openai.NotFoundError):
            client.responses.retrieve(client.responses.create(model="m", input="Hello").id)
        with pytest.raises(openai.BadRequestError, match="VLLM_ENABLE_RESPONSES_API_STORE"):
            client.responses.create(model="m", input="Hello", background=True)
