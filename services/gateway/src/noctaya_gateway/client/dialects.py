"""In which form the clients of a path read errors: as a whole response, and as the end of a stream.

An SDK that gets another form than its own skips the error, and a cut answer looks complete to it. The error
itself is always OpenAI's: `message`, `type`, `param` and `code`; a dialect puts it into its own document.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from noctaya_gateway.errors import INVALID_REQUEST, SERVER, ActivationFailed

Members = Mapping[str, Any]
"""Members of an error of OpenAI's, perhaps with the `status` that the HTTP head can't tell any more."""

DONE_EVENT = b"data: [DONE]\n\n"

EVENTS = b"text/event-stream"
JSON_LINES = b"application/x-ndjson"


@dataclass(frozen=True)
class Dialect:
    """One API's form of errors."""

    document: Callable[[int, Members], dict[str, Any]]
    """The JSON document for a status and an error."""
    event: Callable[[int, Members], dict[str, Any]]
    """The event for a status and an error in a stream."""
    opening: bytes
    """What stands before the document on a stream."""
    closing: bytes
    """What stands after it."""
    media: bytes = EVENTS
    """Content type of the streams."""
    last: bytes = b""
    """What stands in the last event of each complete stream."""
    whole: bool = True
    """Whether SDKs understand an event that is a whole answer; they would skip it without a word."""
    response_failed: bool = False
    """Whether the event `response.failed` follows an error; Codex reads only that one."""


def _openai(_status: int, error: Members) -> dict[str, Any]:
    return {"error": dict(error)}


def _responses(_status: int, error: Members) -> dict[str, Any]:
    """OpenAI's SDKs look for `error`, other readers of this API for the event's own type and members."""
    code, param = (None if error.get(name) is None else str(error[name]) for name in ("code", "param"))
    typed = {"type": "error", "code": code, "param": param, "message": str(error["message"])}
    return {**error, **typed, "error": dict(error)}


def failed_response(status: int, error: Members, begun: Members) -> dict[str, Any]:
    """The `response` of a `response.failed`; `begun` has its `id`, `created_at` and `model`.

    The API has a closed list of codes here. `invalid_prompt` is the one for which Codex shows the message
    instead of trying again.
    """
    if error.get("code") == "context_length_exceeded":
        code = error["code"]
    elif status == 429:
        code = "rate_limit_exceeded"
    elif (400 <= status < 500 and status != 408) or error.get("code") == ActivationFailed.code:
        code = "invalid_prompt"
    else:
        code = "server_error"
    return {
        **begun,
        "object": "response",
        "status": "failed",
        "error": {"code": code, "message": str(error["message"])},
        **dict.fromkeys(("incomplete_details", "instructions", "metadata", "temperature", "top_p", "usage")),
        "output": [],
        "parallel_tool_calls": True,
        "tool_choice": "auto",
        "tools": [],
    }


_ANTHROPIC_TYPES = {
    401: "authentication_error",
    403: "permission_error",
    404: "not_found_error",
    408: "timeout_error",
    429: "rate_limit_error",
    504: "timeout_error",
    529: "overloaded_error",
}
"""503 is an `api_error`: for `overloaded_error` Claude Code shows a text of its own instead of the reason."""


def _anthropic(status: int, error: Members) -> dict[str, Any]:
    kind = _ANTHROPIC_TYPES.get(status, "invalid_request_error" if status < 500 else "api_error")
    found: dict[str, Any] = {"type": kind, "message": error["message"]}
    if isinstance(error.get("code"), str):
        found["details"] = {"error_code": error["code"]}
    elif isinstance(error.get("type"), str) and error["type"] not in (kind, INVALID_REQUEST, SERVER):
        # llama-server and vLLM have the status as their code, and name the error in its type.
        found["details"] = {"error_code": error["type"]}
    return {"type": "error", "error": found}


def _ollama(_status: int, error: Members) -> dict[str, Any]:
    # Ollama's clients know a missing model by these words.
    return {"error": _NO_MODEL.sub(r"model \1 not found", error["message"]), "code": error.get("code")}


OPENAI = Dialect(_openai, _openai, b"data: ", b"\n\n" + DONE_EVENT)
TYPED = replace(OPENAI, whole=False)
RESPONSES = Dialect(
    _openai, _responses, b"event: error\ndata: ", b"\n\n" + DONE_EVENT, whole=False, response_failed=True
)
LLAMACPP = replace(OPENAI, closing=b"\n\n")
COMPLETIONS = replace(OPENAI, last=b"[DONE]")
ANTHROPIC = Dialect(
    _anthropic, _anthropic, b"event: error\ndata: ", b"\n\n", last=b"message_stop", whole=False
)
OLLAMA = Dialect(_ollama, _ollama, b"", b"\n", media=JSON_LINES)

_NO_MODEL = re.compile(r"^The model (.*?) (?:does not exist|is not served here)(?=\.)")
_OLLAMA_PATH = re.compile(rb"/api/(?:[a-z]+|blobs/[^/]+)")
_TYPED_PATHS = (b"/images/generations", b"/images/edits", b"/audio/transcriptions", b"/audio/translations")
_BY_PATH: tuple[tuple[tuple[bytes, ...], Dialect], ...] = (
    ((b"/completions",), COMPLETIONS),
    ((b"/v1/messages", b"/v1/messages/count_tokens"), ANTHROPIC),
    ((b"/responses",), RESPONSES),
    (_TYPED_PATHS, TYPED),
    ((b"/completion", b"/infill"), LLAMACPP),
)


def dialect_of(target: bytes) -> Dialect:
    """The dialect of a request target, with or without a query; OpenAI's where no other is known."""
    path = target.partition(b"?")[0]
    if _OLLAMA_PATH.fullmatch(path):
        return OLLAMA
    if path.rpartition(b"/")[0].endswith(b"/v1/responses"):  # a stored response can be streamed again
        return RESPONSES
    return next((dialect for ends, dialect in _BY_PATH if path.endswith(ends)), OPENAI)


_EVENT_PATHS = (
    *(b"/completions", b"/responses", b"/messages", b"/completion", b"/infill"),
    *(b"/generate", b"/generate_stream", b"/invocations", b"/vertex", b"/vertex_generate"),
    *_TYPED_PATHS,
)


def streams_events(target: bytes) -> bool:
    """True where engines answer a request with `"stream": true` with an event stream."""
    path = target.partition(b"?")[0]
    return path.endswith(_EVENT_PATHS) and path != b"/api/generate"


def accepts_only_events(headers: Iterable[tuple[bytes, bytes]]) -> bool:
    """True when `Accept` names event streams and nothing else."""
    values = [value for name, value in headers if name.lower() == b"accept"]
    types = [part.partition(b";")[0].strip().lower() for value in values for part in value.split(b",")]
    return set(types) == {EVENTS}
