"""What each engine calls the options, `format` and `think` of a request."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from noctaya_gateway.engines.reasoning_cache import KeptThoughts
from noctaya_gateway.errors import BadRequest
from noctaya_gateway.ollama.requests import Generation, Options

LLAMACPP, VLLM, SGLANG, REMOTE = "llamacpp", "vllm", "sglang", "remote"

_STANDARD: Final = {name: name for name in ("temperature", "top_p", "presence_penalty", "frequency_penalty")}
_COMMON: Final = _STANDARD | {"top_k": "top_k", "min_p": "min_p"}
_NAMES: Final = {
    LLAMACPP: _COMMON | {name: name for name in ("typical_p", "repeat_penalty", "repeat_last_n")},
    VLLM: _COMMON | {"repeat_penalty": "repetition_penalty"},
    SGLANG: _COMMON | {"repeat_penalty": "repetition_penalty"},
}
"""The engine's name for each of Ollama's options. Any other server may refuse a field that OpenAI lacks."""

OPTIONAL_FIELDS: Final = (*_STANDARD, "seed", "stop", "reasoning_effort")
"""A provider that does not know one of these gets the request without it, as Ollama ignores such options."""

_ENGINE_STOPS: Final = 4
"""vLLM and OpenAI refuse more stop strings, and editors send a dozen."""
_MOST_STOPS: Final = 64
_LONGEST_STOP: Final = 256


class EngineTraits(NamedTuple):
    """What a translation knows about the server that answers."""

    kind: str
    model: str
    """Its name for the model."""
    client_model: str
    """The name that the answer has."""
    context: int = 0
    capabilities: tuple[str, ...] | None = None
    """None if they are unknown."""
    asks_for_usage: bool = True
    thoughts: KeptThoughts | None = None
    """Only a remote model has them."""
    credentials: Sequence[tuple[bytes, bytes]] = ()
    """The client's, who must not get the thoughts that were kept for another."""

    @property
    def is_known(self) -> bool:
        """Whether it takes more fields than OpenAI's."""
        return self.kind in _NAMES

    def require(self, capability: str) -> None:
        """Refuse a request that needs what the model is known to lack. Clients look for these words."""
        if self.capabilities is not None and capability not in self.capabilities:
            raise BadRequest(f'"{self.client_model}" does not support {capability}')


def shared_fields(request: Generation, engine: EngineTraits) -> dict[str, Any]:
    """Make the fields of chats and completions. Only a stream shows when the first token came."""
    options = request.options or Options()
    fields: dict[str, Any] = {"model": engine.model, "stream": True}
    if engine.asks_for_usage:
        fields["stream_options"] = {"include_usage": True}
    for option, name in _NAMES.get(engine.kind, _STANDARD).items():
        if (value := getattr(options, option)) is not None:
            fields[name] = value
    for name in fields.keys() & {"top_k", "repeat_last_n"}:
        fields[name] = int(fields[name])
    if fields.get("top_k", 1) < 1:
        fields["top_k"] = -1  # the only value that means no limit for all three
    if options.seed is not None and 0 <= options.seed < 2**63:
        fields["seed"] = math.floor(options.seed)
    if stops := divide_stops(request, engine)[0]:
        fields["stop"] = stops
    return fields | _format(request, engine)


def divide_stops(request: Generation, engine: EngineTraits) -> tuple[list[str], list[str]]:
    """Return the stop strings for the engine, and those that are searched for in its answer."""
    given = (request.options and request.options.stop) or []
    stops = [stop for stop in ([given] if isinstance(given, str) else given) if stop]
    if engine.kind == LLAMACPP or len(stops) <= _ENGINE_STOPS:
        return stops, stops if engine.kind == REMOTE else []  # a provider may refuse `stop`
    if len(stops) > _MOST_STOPS or max(map(len, stops)) > _LONGEST_STOP:
        raise BadRequest(f"`stop` may have {_MOST_STOPS} strings of up to {_LONGEST_STOP} characters.")
    return stops[:_ENGINE_STOPS], stops if engine.kind == REMOTE else stops[_ENGINE_STOPS:]


def token_limit(request: Generation) -> int:
    """Return the most tokens of the answer; 0 for no limit."""
    return max(int((request.options and request.options.num_predict) or 0), 0)


def _format(request: Generation, engine: EngineTraits) -> dict[str, Any]:
    text = bytes(request.format)
    if text in (b"null", b'""'):
        return {}
    if not (text == b'"json"' or text.startswith(b"{")):
        raise BadRequest('`format` must be "json" or a JSON schema.')
    if not text.strip(b"{} \t\r\n"):  # llama-server fails on an empty schema
        text = b'"json"'
    if engine.kind == LLAMACPP:  # it does not enforce `json_object` without a schema
        return {"json_schema": {"type": "object"} if text == b'"json"' else request.format}
    if text == b'"json"':
        return {"response_format": {"type": "json_object"}}
    schema = {"name": "response", "schema": request.format}
    return {"response_format": {"type": "json_schema", "json_schema": schema}}


def thinking_fields(think: bool | str | None, engine: EngineTraits) -> dict[str, Any]:
    """Make the fields that switch thinking on or off, or set its level."""
    if think:
        engine.require("thinking")
    level = {"reasoning_effort": think.replace("max", "high")} if isinstance(think, str) else {}
    cannot_think = engine.capabilities is not None and "thinking" not in engine.capabilities
    if think is None or cannot_think or not engine.is_known:
        return level
    # Qwen's templates read the first name and DeepSeek's the second. llama-server takes the level only here.
    switches = {"enable_thinking": bool(think), "thinking": bool(think)}
    return {**level, "chat_template_kwargs": switches | (level if engine.kind == LLAMACPP else {})}
