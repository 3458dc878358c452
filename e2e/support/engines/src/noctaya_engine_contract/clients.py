"""One short request on each API, made with that API's own SDK."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import anthropic
import httpx
import ollama
import openai

from .run import TIMEOUT

QUESTION: Final = "What is the capital of France?"
MESSAGES: Final[Any] = [{"role": "user", "content": QUESTION}]
TOKENS: Final = 3
WHO: Final = {"messages": [{"role": "user", "content": "Who are you?"}], "max_tokens": 6}
"""Members of a chat request whose answer differs between the sets of weights."""
ERRORS: Final = (openai.APIError, anthropic.APIError, ollama.ResponseError)
PLAIN_HTTP: Final[dict[str, Any]] = {"trust_env": False, "timeout": TIMEOUT, "verify": False}
"""With `verify`, each client would first load all certificate authorities."""


@dataclass(frozen=True)
class Answer:
    models: set[str]
    """Every model name in it."""
    content: str | list[float]
    finished: bool = True
    """Whether it has the API's sign of a proper end."""


@dataclass
class Call:
    """A request. `headers` are those of the response, and are set as soon as they arrive."""

    url: str
    api: str
    model: str
    stream: bool = False
    members: Mapping[str, Any] = field(default_factory=dict)
    """Replaces members of the request's body."""
    headers: Mapping[str, str] | None = None

    def send(self) -> Answer:
        return APIS[self.api](self)

    @property
    def http_options(self) -> dict[str, Any]:
        return {"event_hooks": {"response": [self._keep_headers]}, **PLAIN_HTTP}

    def _keep_headers(self, response: httpx.Response) -> None:
        self.headers = response.headers


def openai_client(url: str, **http_options: Any) -> openai.OpenAI:
    http = openai.DefaultHttpxClient(**PLAIN_HTTP | http_options)
    return openai.OpenAI(base_url=f"{url}/v1", api_key="none", max_retries=0, http_client=http)


@contextmanager
def _openai(call: Call) -> Iterator[tuple[openai.OpenAI, dict[str, Any]]]:
    with openai_client(call.url, **call.http_options) as client:
        yield client, {"model": call.model, "temperature": 0, "extra_body": call.members}


def _chat(call: Call) -> Answer:
    with _openai(call) as (client, options):
        options |= {"messages": MESSAGES, "max_tokens": TOKENS}
        if not call.stream:
            whole = client.chat.completions.create(**options)
            choice = whole.choices[0]
            return Answer({whole.model}, choice.message.content, bool(choice.finish_reason))
        chunks = list(client.chat.completions.create(**options, stream=True))
    text = "".join(chunk.choices[0].delta.content or "" for chunk in chunks)
    return Answer({chunk.model for chunk in chunks}, text, bool(chunks[-1].choices[0].finish_reason))


def _completions(call: Call) -> Answer:
    with _openai(call) as (client, options):
        options |= {"prompt": "The capital of France is", "max_tokens": TOKENS}
        create = client.completions.create
        chunks = list(create(**options, stream=True)) if call.stream else [create(**options)]
    text = "".join(chunk.choices[0].text for chunk in chunks)
    return Answer({chunk.model for chunk in chunks}, text, bool(chunks[-1].choices[0].finish_reason))


def _responses(call: Call) -> Answer:
    with _openai(call) as (client, options):
        options |= {"input": QUESTION, "max_output_tokens": TOKENS}
        if not call.stream:
            whole = client.responses.create(**options)
            return Answer({whole.model}, whole.output_text, whole.status in ("completed", "incomplete"))
        events: list[Any] = list(client.responses.create(**options, stream=True))
    text = "".join(event.delta for event in events if event.type == "response.output_text.delta")
    models = {event.response.model for event in events if hasattr(event, "response")} - {None}
    return Answer(models, text, events[-1].type in ("response.completed", "response.incomplete"))


def _messages(call: Call) -> Answer:
    http = anthropic.DefaultHttpxClient(**call.http_options)
    options: dict[str, Any] = {"model": call.model, "messages": MESSAGES, "max_tokens": TOKENS}
    options["extra_body"] = {"temperature": 0, **call.members}
    with anthropic.Anthropic(base_url=call.url, api_key="none", max_retries=0, http_client=http) as client:
        if call.stream:
            with client.messages.stream(**options) as stream:
                message = stream.get_final_message()
        else:
            message = client.messages.create(**options)
    text = "".join(block.text for block in message.content if block.type == "text")
    return Answer({message.model}, text, bool(message.stop_reason))


def _embeddings(call: Call) -> Answer:
    with _openai(call) as (client, _):
        answer = client.embeddings.create(model=call.model, input=QUESTION)
    return Answer({answer.model}, answer.data[0].embedding)


def _ollama_text(call: Call) -> Answer:
    options: dict[str, Any] = {"stream": call.stream, "options": {"num_predict": TOKENS, "temperature": 0}}
    with ollama.Client(call.url, **call.http_options) as client:
        if call.api == "ollama-chat":
            answer = client.chat(call.model, MESSAGES, **options)
        else:
            answer = client.generate(call.model, QUESTION, **options)
        parts = list(answer) if call.stream else [answer]
    text = "".join(part.message.content if call.api == "ollama-chat" else part.response for part in parts)
    return Answer({part.model for part in parts}, text, parts[-1].done)


def _ollama_embed(call: Call) -> Answer:
    with ollama.Client(call.url, **call.http_options) as client:
        answer = client.embed(call.model, QUESTION)
    return Answer({answer.model or ""}, list(answer.embeddings[0]))


APIS: Final[Mapping[str, Callable[[Call], Answer]]] = {
    "chat": _chat,
    "completions": _completions,
    "responses": _responses,
    "messages": _messages,
    "embeddings": _embeddings,
    "ollama-chat": _ollama_text,
    "ollama-generate": _ollama_text,
    "ollama-embed": _ollama_embed,
}
