"""Calls through the package `ollama`, and requests that only plain HTTP can send."""

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import ollama
import pytest
from noctaya_kit import until

from ..families import CITY, CONTEXT_LENGTH
from .calls import (
    ANSWER,
    JSON_PROMPT,
    MESSAGES,
    PROMPT,
    SHORT,
    TEXTS,
    TOOL,
    Clients,
    call,
    red_square,
    weather_question,
)
from .models import CHAT, CODER, EMBED, PLAIN, THINKER, VISION

LONG_TEXT = "word " * (CONTEXT_LENGTH + 1)


@contextmanager
def refused(status: int, words: str = "") -> Iterator[None]:
    """Expect an error with the words that clients look for."""
    with pytest.raises(ollama.ResponseError, match=words or None) as refusal:
        yield
    assert refusal.value.status_code == status


def capital_question() -> list[dict[str, str]]:
    """Make a chat whose examples lead a tiny model to think."""
    messages = []
    for country, capital in (("Italy", "Rome"), ("Norway", "Oslo")):
        messages += [
            {"role": "user", "content": f"Capital of {country}?"},
            {"role": "assistant", "thinking": f"I know {country}.", "content": f"{capital}."},
        ]
    return [*messages, {"role": "user", "content": "Capital of France?"}]


# Chat


@call(CHAT)
def chat_whole(clients: Clients, model: str) -> None:
    for _ in ("new prompt", "cached prompt"):
        answer = clients.package.chat(model, MESSAGES)
        assert (answer.message.content, answer.done_reason) == (ANSWER, "stop")


@call(CHAT)
def chat_streamed(clients: Clients, model: str) -> None:
    parts = clients.package.chat(model, MESSAGES, stream=True)
    assert "".join(part.message.content or "" for part in parts) == ANSWER


@call(CHAT)
def chat_streams_by_default(clients: Clients, model: str) -> None:
    options = {**SHORT, "seed": None, "stop": None, "unheard_of": 1}
    messages = [{"role": "USER", "content": PROMPT, "images": None}]
    body = {"model": model, "messages": messages, "format": "", "tools": None, "options": options}
    assert len(clients.post("/api/chat", body).text.splitlines()) > 1


@call(CHAT)
def chat_by_another_spelling(clients: Clients, model: str) -> None:
    name = f"{model.upper()}:Latest"
    assert clients.package.chat(name, MESSAGES, options=SHORT).model == name


@call(CHAT)
def chat_with_a_system_prompt(clients: Clients, model: str) -> None:
    clients.package.chat(model, [{"role": "system", "content": "Be brief ✓"}, *MESSAGES], options=SHORT)


@call(CHAT)
def chat_with_a_stop_word(clients: Clients, model: str) -> None:
    assert clients.package.chat(model, MESSAGES, options={"stop": [" of"]}).message.content == "The capital"


@call(CHAT)
def chat_with_many_stop_words(clients: Clients, model: str) -> None:
    """Continue sends a dozen, and vLLM takes four."""
    options = {"stop": [*(f"<stop {number}>" for number in range(11)), " of France"]}
    parts = clients.package.chat(model, MESSAGES, options=options, stream=True)
    assert "".join(part.message.content or "" for part in parts) == "The capital"


@call(CHAT)
def chat_without_a_limit(clients: Clients, model: str) -> None:
    for limit in (0, -1, 2 * CONTEXT_LENGTH):
        assert clients.package.chat(model, MESSAGES, options={"num_predict": limit}).message.content == ANSWER


@call(CHAT)
def chat_with_sampling_options(clients: Clients, model: str) -> None:
    """Each option leaves only the likeliest token, at a temperature that would otherwise give noise."""
    for option in ({"top_k": 1}, {"top_p": 0.00001, "top_k": 0}):
        options = {"temperature": 2, "seed": -1, "repeat_last_n": -1, **SHORT, **option}
        assert clients.package.chat(model, MESSAGES, options=options).message.content == "The capital of"


@call(CHAT)
def chat_with_a_schema(clients: Clients, model: str) -> None:
    answer = clients.package.chat(model, [{"role": "user", "content": JSON_PROMPT}], format=CITY)
    assert json.loads(answer.message.content or "") == {"city": "Paris"}


@call(CHAT)
def chat_in_json(clients: Clients, model: str) -> None:
    """The answer ends before its first name, of which the model is unsure."""
    messages = [{"role": "user", "content": "Capital of France, as a JSON object?"}]
    answer = clients.package.chat(model, messages, format="json", options={"stop": ['"'], "num_predict": 12})
    assert (answer.message.content or "").strip() == "{"


@call(CHAT)
def chat_with_logprobs(clients: Clients, model: str) -> None:
    assert clients.package.chat(model, MESSAGES, logprobs=True, top_logprobs=1, options=SHORT).logprobs
    list(clients.package.chat(model, MESSAGES, logprobs=True, options=SHORT, stream=True))


@call(CHAT)
def chat_with_tools(clients: Clients, model: str) -> None:
    messages: list[Any] = weather_question()
    message = clients.package.chat(model, messages, tools=[TOOL]).message
    assert [each.function.arguments for each in message.tool_calls or ()] == [{"city": "Paris"}]
    messages += [message, {"role": "tool", "tool_name": "get_weather", "content": "hot"}]
    assert clients.package.chat(model, messages, tools=[TOOL]).message.content == "It is hot."


@call(CHAT)
def chat_with_tools_streamed(clients: Clients, model: str) -> None:
    parts = clients.package.chat(model, weather_question(), tools=[TOOL], stream=True)
    calls = [each.function for part in parts for each in part.message.tool_calls or ()]
    assert [(each.name, each.arguments) for each in calls] == [("get_weather", {"city": "Paris"})]


@call(CHAT)
def chat_beyond_the_context(clients: Clients, model: str) -> None:
    earlier = [{"role": "user", "content": "Talk."}, {"role": "assistant", "content": LONG_TEXT}]
    assert clients.package.chat(model, [*earlier, *MESSAGES]).message.content == ANSWER


@call(PLAIN)
def chat_with_a_small_context(clients: Clients, model: str) -> None:
    clients.package.chat(model, MESSAGES, options={"num_ctx": 32, **SHORT})


@call(PLAIN)
def chat_with_too_long_a_message(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        clients.package.chat(
            model, [{"role": "user", "content": LONG_TEXT}], options={"num_ctx": 32, **SHORT}
        )


@call(PLAIN)
def chat_with_an_image_that_the_model_cannot_see(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        clients.package.chat(model, [{**MESSAGES[0], "images": [red_square()]}], options=SHORT)


@call(THINKER)
def chat_with_thoughts(clients: Clients, model: str) -> None:
    message = clients.package.chat(model, capital_question()).message
    assert ((message.thinking or "").strip(), (message.content or "").strip()) == ("I know France.", "Paris.")


@call(THINKER)
def chat_with_thoughts_streamed(clients: Clients, model: str) -> None:
    parts = clients.package.chat(model, capital_question(), think="high", stream=True)
    assert "".join(part.message.thinking or "" for part in parts).strip() == "I know France."


@call(THINKER)
def chat_without_thoughts(clients: Clients, model: str) -> None:
    message = clients.package.chat(model, capital_question(), think=False).message
    assert (message.thinking, message.content) == (None, "Paris.")


@call(VISION)
def chat_with_an_image(clients: Clients, model: str) -> None:
    first = {"num_predict": 2}
    blind = clients.package.chat(model, MESSAGES, options=first).prompt_eval_count or 0
    seeing = clients.package.chat(model, [{**MESSAGES[0], "images": [red_square()]}], options=first)
    assert (seeing.prompt_eval_count or 0) >= blind + 4


# Generate


@call(CHAT)
def generate_whole(clients: Clients, model: str) -> None:
    assert clients.package.generate(model, PROMPT).response == ANSWER


@call(CHAT)
def generate_streamed(clients: Clients, model: str) -> None:
    *_, last = clients.package.generate(model, PROMPT, system="Be brief.", options=SHORT, stream=True)
    assert (last.done_reason, last.eval_count) == ("length", 3)


@call(CHAT)
def generate_raw(clients: Clients, model: str) -> None:
    """The answer is longer than OpenAI's default limit of 16 tokens."""
    answer = clients.package.generate(model, "a b c d e f g", raw=True, options={"stop": ["z"]})
    assert answer.response == " h i j k l m n o p q r s t u v w x y "


@call(CHAT)
def generate_raw_streamed(clients: Clients, model: str) -> None:
    parts = clients.package.generate(model, "a b c d e f g", raw=True, options=SHORT, stream=True)
    assert "".join(part.response or "" for part in parts) == " h i j"


@call(CHAT)
def generate_with_a_template(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        clients.package.generate(model, "f g", template="a b c d e {{ .Prompt }}", options=SHORT)


@call(CHAT)
def generate_with_a_context(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        clients.package.generate(model, PROMPT, context=[100, 200], options=SHORT)


@call(CODER)
def generate_with_a_suffix(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        parts = clients.package.generate(model, "1 2", suffix="a b c d e f g", options=SHORT, stream=True)
        assert "".join(part.response or "" for part in parts) == " i j k"


@call(VISION)
def generate_with_an_image(clients: Clients, model: str) -> None:
    list(clients.package.generate(model, PROMPT, images=[red_square()], options=SHORT, stream=True))


# Embeddings


@call(EMBED)
def embed_texts(clients: Clients, model: str) -> None:
    assert [len(each) for each in clients.package.embed(model, TEXTS[0]).embeddings] == [384]
    assert [len(each) for each in clients.package.embed(model, [*TEXTS, ""]).embeddings] == [384] * 3


@call(EMBED)
def embed_nothing(clients: Clients, model: str) -> None:
    assert not clients.package.embed(model, []).embeddings
    assert not clients.package.embeddings(model, "").embedding


@call(EMBED)
def embed_with_dimensions(clients: Clients, model: str) -> None:
    assert len(clients.package.embed(model, TEXTS, dimensions=64).embeddings[0]) == 64
    assert len(clients.package.embed(model, TEXTS, dimensions=1000).embeddings[0]) == 384


@call(EMBED)
def embed_beyond_the_context(clients: Clients, model: str) -> None:
    assert len(clients.package.embed(model, [TEXTS[0], LONG_TEXT]).embeddings) == 2


@call(EMBED)
def embed_on_the_old_route(clients: Clients, model: str) -> None:
    assert len(clients.package.embeddings(model, TEXTS[0]).embedding) == 384


@call(PLAIN)
def embed_with_a_chat_model(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        clients.package.embed(model, TEXTS[0])


# Lists, loading and the store


@call(PLAIN)
def list_models(clients: Clients, model: str) -> None:
    assert {model, f"{EMBED}:latest"} < {each.model for each in clients.package.list().models}


@call(CHAT)
def show_a_model_with_tools(clients: Clients, model: str) -> None:
    assert clients.package.show(model).capabilities == ["completion", "tools"]


@call(THINKER)
def show_a_thinker(clients: Clients, model: str) -> None:
    assert clients.package.show(model).capabilities == ["completion", "thinking"]


@call(VISION)
def show_a_model_with_images(clients: Clients, model: str) -> None:
    assert clients.package.show(model).capabilities == ["completion", "vision"]


@call(CODER)
def show_a_coder(clients: Clients, model: str) -> None:
    shown = clients.package.show(model)
    assert ("insert" in (shown.capabilities or ())) == (".Suffix" in (shown.template or ""))


@call(EMBED)
def show_an_embedder(clients: Clients, model: str) -> None:
    assert clients.package.show(model).capabilities == ["embedding"]


@call(PLAIN)
def load_and_unload(clients: Clients, model: str) -> None:
    assert clients.package.chat(model).done_reason == "load"
    assert model in clients.loaded()
    assert clients.package.chat(model, keep_alive=0).done_reason == "unload"
    until(lambda: model not in clients.loaded(), what="the model is unloaded")
    assert [part.done_reason for part in clients.package.generate(model, stream=True)] == ["load"]
    assert model in clients.loaded()
    assert clients.package.chat(model, MESSAGES, options=SHORT, keep_alive="0m").done
    until(lambda: model not in clients.loaded(), what="the model is unloaded after its answer")


@call(PLAIN)
def keep_alive_for_ever(clients: Clients, model: str) -> None:
    clients.package.chat(model, MESSAGES, options=SHORT, keep_alive="-1s")
    assert model in [each.model for each in clients.package.ps().models]


@call(EMBED)
def pull_a_served_model(clients: Clients, model: str) -> None:
    assert clients.package.pull(model, insecure=True).status == "success"


@call(EMBED)
def change_the_store(clients: Clients, model: str) -> None:
    with suppress(ollama.ResponseError):
        clients.package.copy(model, "copy")
    with suppress(ollama.ResponseError):
        clients.package.delete("copy")


# Errors


@call(CHAT)
def error_for_an_unknown_model(clients: Clients, _: str) -> None:
    package = clients.package
    for ask in (
        lambda: list(package.chat("unknown", MESSAGES, stream=True)),
        lambda: package.generate("unknown", PROMPT),
        lambda: package.embed("unknown", TEXTS),
        lambda: package.embeddings("unknown", PROMPT),
        lambda: package.show("unknown"),
    ):
        with refused(404, "not found"):
            ask()


@call(CHAT)
def error_for_a_malformed_request(clients: Clients, model: str) -> None:
    valid = {"model": model, "messages": MESSAGES}
    for body in (
        b"",
        b'{"model": "%b", "messages": [' % model.encode(),
        {"messages": MESSAGES},
        valid | {"messages": "text"},
        valid | {"messages": [{"role": "user", "content": []}]},
        valid | {"messages": [{"role": "user", "images": ["!"]}]},
        valid | {"think": "hard"},
        valid | {"top_logprobs": 21},
    ):
        assert clients.post("/api/chat", body).status_code == 400, body
    assert clients.post("/api/embed", {"model": model, "input": [1]}).status_code == 400
    with refused(400, "raw mode"):
        clients.package.generate(model, PROMPT, raw=True, system="Be brief.")


@call(CHAT)
def error_for_a_wrong_value(clients: Clients, model: str) -> None:
    for wrong in ({"options": {"temperature": "hot"}}, {"format": "xml"}, {"format": {**CITY, "type": "no"}}):
        assert clients.post("/api/chat", {"model": model, "messages": MESSAGES, **wrong}).is_error, wrong


@call(CHAT)
def error_for_a_long_prompt(clients: Clients, model: str) -> None:
    body = {"model": model, "prompt": LONG_TEXT, "truncate": False}
    assert clients.post("/api/generate", body).status_code == 400


@call(PLAIN)
def error_for_a_missing_capability(clients: Clients, model: str) -> None:
    with refused(400, "does not support tools"):
        clients.package.chat(model, MESSAGES, tools=[TOOL])
    with refused(400, "does not support thinking"):
        clients.package.chat(model, MESSAGES, think=True)
    with refused(400, "does not support insert"):
        clients.package.generate(model, "def one():", suffix="return 1")


@call(EMBED)
def error_of_an_embedder(clients: Clients, model: str) -> None:
    with refused(400):
        clients.package.chat(model, MESSAGES)
    with refused(400):
        clients.package.embed(model, LONG_TEXT, truncate=False)
