"""The calls to an engine that answer one of Ollama's requests.

A request is a generator of calls, since an input that the engine finds too long is shortened and sent again,
as Ollama would shorten it. The engine's error is thrown into the generator. A request without input makes no
call, and returns its answer.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterator
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec

from noctaya_gateway.catalogue.ollama import done_reply
from noctaya_gateway.client.responses import Reply, json_reply
from noctaya_gateway.errors import BackendUnavailable, BadRequest, EngineError, GatewayError, InputTooLong
from noctaya_gateway.ollama.answers import Keep, Lines, Reader, Vectors, encode
from noctaya_gateway.ollama.messages import openai_messages, openai_tool, without_oldest
from noctaya_gateway.ollama.options import (
    LLAMACPP,
    SGLANG,
    VLLM,
    EngineTraits,
    divide_stops,
    shared_fields,
    thinking_fields,
    token_limit,
)
from noctaya_gateway.ollama.requests import Chat, Embed, Generate, Generation, Inference, Message, OldEmbed
from noctaya_gateway.services.request_notes import Note, input_cut, messages_dropped

COMPLETION_TOKENS: Final = 4096
"""The limit of a completion that sets none. Without a limit, engines other than llama-server stop at 16."""

_TOO_LONG: Final = re.compile(r"context (?:length|size|window)|maximum model length|max_model_len")
_CONTEXT_SIZE: Final = re.compile(r"context size \((\d{1,9}) tokens")
_ONLY_PROMPT: Final = re.compile(r"\{\{-? *\.Prompt *-?\}\}")
_LONGEST_TOKEN: Final = 64
"""Characters. A text is cut by this before the engine counts its tokens."""


class Call(NamedTuple):
    """A request to the engine. The generator is sent the answer of a call without a `reader`."""

    path: bytes
    fields: dict[str, Any]
    reader: Reader | None = None
    note: Note | None = None
    """What the request has lost if the engine accepts this call."""


Calls = Generator[Call, bytes, Reply | None]


def _attempt(calls: Iterator[Call]) -> Calls:
    """Make the first call, and each further call after a refusal for the input's length."""
    for call in calls:
        try:
            yield call
        except (EngineError, InputTooLong) as error:
            refusal = _length_refusal(error)
    raise refusal


def _length_refusal(error: EngineError | InputTooLong) -> EngineError:
    """Return Ollama's words for an error about the input's length. Raise any other error."""
    if isinstance(error, EngineError) and not (error.status == 400 and _TOO_LONG.search(error.message)):
        raise error
    return EngineError(400, f"the input length exceeds the context length: {error.message}")


def _stream(
    path: bytes, fields: dict[str, Any], request: Generation, engine: EngineTraits, keep: Keep | None = None
) -> Call:
    stops = divide_stops(request, engine)[1]
    return Call(path, fields, Lines(request, engine.client_model, stops, keep=keep))


def _chat(request: Chat, engine: EngineTraits) -> Calls:
    # Continue sends earlier thoughts in this role, which Ollama's templates skip and other servers refuse.
    messages = [message for message in request.messages or () if message.role != "thinking"]
    if not messages:
        return done_reply(b"/api/chat", engine.client_model, "load")
    fields = {}
    if request.tools:
        engine.require("tools")
        fields["tools"] = [openai_tool(tool.function) for tool in request.tools]
    return (yield from _attempt(_chat_calls(request, messages, fields, engine)))


def _chat_calls(
    request: Generation, conversation: list[Message], fields: dict[str, Any], engine: EngineTraits
) -> Iterator[Call]:
    if any(message.images for message in conversation):
        engine.require("vision")
    messages = openai_messages(conversation, with_thinking=engine.is_known)
    keep = None
    if engine.thoughts is not None and "tools" in fields:
        keep = partial(engine.thoughts.keep, engine.thoughts.restore(messages, engine.credentials))
    fields = shared_fields(request, engine) | thinking_fields(request.think, engine) | fields
    if request.logprobs:
        fields |= {"logprobs": True, "top_logprobs": request.top_logprobs or 0}
    if engine.kind in (VLLM, SGLANG) and messages[-1]["role"] == "assistant" and messages[-1]["content"]:
        fields |= {"continue_final_message": True, "add_generation_prompt": False}
    limits: list[dict[str, int]] = [{}]
    if tokens := token_limit(request):
        limit = {"max_tokens": tokens}
        # Most servers refuse a limit above the rest of the context. Without a limit, they stop at its end.
        limits = [limit] if engine.kind == LLAMACPP else [limit, {}]
    total = len(messages)
    while messages:
        dropped = total - len(messages)
        note = messages_dropped(dropped, total, engine.context) if dropped else None
        for limit in limits:
            chat = {**fields, **limit, "messages": messages}
            yield _stream(b"/v1/chat/completions", chat, request, engine, keep)._replace(note=note)
        messages = [] if request.truncate is False else without_oldest(messages, engine.context)


def _generate(request: Generate, engine: EngineTraits) -> Calls:
    if not request.prompt:
        return done_reply(b"/api/generate", engine.client_model, "load")
    has_context = bytes(request.context).strip(b"[] \t\r\n") not in (b"null", b"")
    if request.raw and (request.template or request.system or has_context):
        raise BadRequest("raw mode does not support template, system, or context")
    if has_context:
        raise BadRequest("Only Ollama takes `context`. Send the earlier messages to /api/chat.")
    if request.template and not _ONLY_PROMPT.fullmatch(request.template):
        raise BadRequest("Only Ollama takes a `template`. Write the whole prompt, and set `raw`.")
    if request.raw or request.template or request.suffix:
        return (yield from _attempt(_completion_calls(request, engine)))
    messages = [Message("system", request.system)] if request.system else []
    messages.append(Message("user", request.prompt, images=request.images))
    return (yield from _attempt(_chat_calls(request, messages, {}, engine)))


def _completion_calls(request: Generate, engine: EngineTraits) -> Iterator[Call]:
    if request.images or request.logprobs:
        raise BadRequest("Only Ollama takes `images` or `logprobs` together with `raw` or `suffix`.")
    path, fields = b"/v1/completions", shared_fields(request, engine) | {"prompt": request.prompt}
    if request.suffix and not (request.raw or request.template):
        engine.require("insert")
        if engine.kind == SGLANG:  # it would drop the suffix without a word
            raise BadRequest(f'"{engine.client_model}" does not support insert on SGLang')
        if engine.kind == LLAMACPP:
            path = b"/infill"
            fields |= {"prompt": "", "input_prefix": request.prompt, "input_suffix": request.suffix}
        else:
            fields["suffix"] = request.suffix
    if engine.kind == LLAMACPP:
        yield _stream(path, {**fields, "max_tokens": token_limit(request) or -1}, request, engine)
        return
    tokens = token_limit(request) or COMPLETION_TOKENS
    while tokens:  # the limit must fit into the rest of the context
        yield _stream(path, {**fields, "max_tokens": tokens}, request, engine)
        tokens //= 2


def _embed(request: Embed | OldEmbed, engine: EngineTraits) -> Calls:
    given = request.input if isinstance(request, Embed) else request.prompt
    if not given:
        empty = {"model": engine.client_model, "embeddings": []}
        return json_reply(200, empty if isinstance(request, Embed) else {"embedding": []})
    texts = [given] if isinstance(given, str) else given
    truncates = request.truncate is not False

    def call(inputs: list[Any]) -> Call:
        fields: dict[str, Any] = {"model": engine.model, "input": inputs}
        if truncates and engine.kind == VLLM:
            # With `truncation_side` it would also cut off the token that marks the end.
            fields["truncate_prompt_tokens"] = -1
        return Call(b"/v1/embeddings", fields, Vectors(request, engine.client_model, len(texts)))

    try:
        yield call(texts)
    except (EngineError, InputTooLong) as error:
        refusal = _length_refusal(error)
        if not (truncates and engine.kind == LLAMACPP and (limit := _input_limit(error, engine))):
            raise refusal from None
    shortened = []
    for text in texts:
        shortened.append((yield from _shorten(text, limit)))  # noqa: PERF401  no comprehension may yield
    yield call(shortened)._replace(note=input_cut(limit))
    return None


def _input_limit(error: GatewayError, engine: EngineTraits) -> int:
    """Return the most tokens of an input to llama-server; 0 if that is unknown."""
    if isinstance(error, InputTooLong):
        return error.limit or engine.context
    found = _CONTEXT_SIZE.search(error.message)
    return int(found[1]) - 1 if found else 0


class _Tokens(msgspec.Struct, gc=False):
    tokens: list[int]


def _shorten(text: str, limit: int) -> Generator[Call, bytes, str | msgspec.Raw]:
    """Have llama-server count the tokens of a text, and cut it to `limit`. The last token stays, since most
    models expect a mark of the end."""
    if len(text.encode()) + 3 <= limit:  # even with a token for each byte, a leading blank and both marks
        return text
    text = text[: limit * _LONGEST_TOKEN]
    answer = yield Call(b"/tokenize", {"content": text, "add_special": True})
    try:
        tokens = msgspec.json.decode(answer, type=_Tokens).tokens
    except msgspec.MsgspecError as error:
        raise BackendUnavailable(f"The model server's tokens can't be read: {error}.") from None
    return text if len(tokens) <= limit else msgspec.Raw(encode([*tokens[: limit - 1], tokens[-1]]))


ROUTES: Final[dict[bytes, tuple[type[Inference], Callable[[Any, EngineTraits], Calls]]]] = {
    b"/api/chat": (Chat, _chat),
    b"/api/generate": (Generate, _generate),
    b"/api/embed": (Embed, _embed),
    b"/api/embeddings": (OldEmbed, _embed),
}
"""The form of each route's request, and the calls that answer it."""
