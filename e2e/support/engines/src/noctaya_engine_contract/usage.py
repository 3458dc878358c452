"""Raw answers on each API, and the tokens that they report, read without the gateway's code."""

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_small_models.catalogue import MAIN

from .clients import MESSAGES, QUESTION, TOKENS
from .run import Run

_OLLAMA: Final = {"options": {"num_predict": TOKENS, "temperature": 0}}
REQUESTS: Final[Mapping[str, tuple[str, Mapping[str, Any]]]] = {
    "chat": ("/v1/chat/completions", {"messages": MESSAGES, "max_tokens": TOKENS}),
    "completions": ("/v1/completions", {"prompt": "The capital of France is", "max_tokens": TOKENS}),
    "responses": ("/v1/responses", {"input": QUESTION, "max_output_tokens": TOKENS}),
    "messages": ("/v1/messages", {"messages": MESSAGES, "max_tokens": TOKENS}),
    "embeddings": ("/v1/embeddings", {"input": [QUESTION, "And of Italy?"]}),
    "ollama-chat": ("/api/chat", {"messages": MESSAGES, **_OLLAMA}),
    "ollama-generate": ("/api/generate", {"prompt": QUESTION, **_OLLAMA}),
    "ollama-embed": ("/api/embed", {"input": QUESTION}),
}
_VARYING: Final = re.compile(r'("(?:id|created|cache_n|prompt_n|cached_tokens|\w+_ms|\w+_second)":)[^,}]+')


def request_of(run: Run, api: str, **members: Any) -> tuple[str, dict[str, Any]]:
    """Path and body of the API's request, for the main service under its engine's own name."""
    path, body = REQUESTS[api]
    return path, {"model": run.family.served_names[0], "temperature": 0, **body, **members}


def post(run: Run, url: str, api: str, **members: Any) -> str:
    """The body of the answer to that request."""
    path, body = request_of(run, api, **members)
    return run.http.post(url + path, json=body).raise_for_status().text


def reported(answer: str) -> tuple[int, int]:
    """Input and output tokens by a whole answer."""
    document = json.loads(answer)
    if (usage := document.get("usage")) is None:
        return document["prompt_eval_count"], document.get("eval_count", 0)
    if "prompt_tokens" in usage:
        return usage["prompt_tokens"], usage.get("completion_tokens") or 0
    cached = sum(usage.get(f"cache_{kind}_input_tokens") or 0 for kind in ("read", "creation"))
    return usage["input_tokens"] + cached, usage["output_tokens"]


def counted(run: Run) -> tuple[int, int, int]:
    """Input tokens, output tokens and answers without usage of the main service, by the gateway."""
    services = parse_gateway_usage(run.http.get("/noctaya/usage").content).services
    (total,) = (service.total for service in services if service.name == MAIN)
    return total.input_tokens, total.output_tokens, total.answers_without_usage


def shape(stream: str) -> str:
    """A stream without the values that differ between two answers to one request."""
    return _VARYING.sub(r"\1_", stream)
