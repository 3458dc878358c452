"""How the gateway's own answers look on the wire; pure functions only.

An error has OpenAI's members `message`, `type`, `param` and `code`, and is said in the client's dialect in
both forms: as a whole response before anything was sent, and as the end of a stream that is already committed
(rule G2). No `finish_reason` is ever made up.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, NamedTuple

from noctaya_gateway.client.dialects import OPENAI, Dialect, Members, failed_response
from noctaya_gateway.errors import INVALID_REQUEST, SERVER, ActivationFailed, GatewayError

Header = tuple[bytes, bytes]

HEARTBEAT = b": heartbeat\n"
"""One comment line and no blank line after it: a blank line would end an event that never was (behaviour
G1).
"""

STREAM_HEADERS: tuple[Header, ...] = (
    (b"content-type", b"text/event-stream"),
    (b"cache-control", b"no-cache, no-transform"),
    (b"x-accel-buffering", b"no"),
)
"""Head of a stream the gateway commits to before the backend answered."""

LONGEST_RETRY = 60
"""Seconds; for a longer `Retry-After` the SDKs of OpenAI and Anthropic are asked to raise the error, as they
would sleep within the call, without a word to the program that made it."""

_NO_RETRY: tuple[Header, ...] = ((b"x-should-retry", b"false"), (b"retry-after-ms", b"500"))
"""Makes a client show the error now. opencode ignores the first header and prefers the second to
`Retry-After`, so it uses up its attempts in seconds."""

UPSTREAM_BODY_LIMIT = 64 * 1024
"""Bytes of an upstream error body that are looked at when it is re-framed as an event."""


class Reply(NamedTuple):
    """A complete response of the gateway; `headers` include content-type and content-length."""

    status: int
    headers: tuple[Header, ...]
    body: bytes


class StreamPosition(NamedTuple):
    """How far a stream of the Responses API has come."""

    response: Members
    """The `id`, `created_at` and `model` of its response, as far as they are known."""
    sequence_number: int = 0
    """That of the next event."""


_START = StreamPosition({})


def json_reply(status: int, document: Any, *, headers: Sequence[Header] = ()) -> Reply:
    """A JSON response with its length."""
    body = json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace") + b"\n"
    head = ((b"content-type", b"application/json"), (b"content-length", b"%d" % len(body)), *headers)
    return Reply(status, head, body)


def error_document(error: GatewayError) -> dict[str, Any]:
    """The OpenAI error object of `error`."""
    return {"error": _members(error)}


def render_error(error: GatewayError, request_id: bytes | None = None, dialect: Dialect = OPENAI) -> Reply:
    """The whole response for `error`, with the request id when there is one."""
    identity = ((b"x-request-id", request_id),) if request_id else ()
    document = dialect.document(error.status, _members(error))
    long = any(name == b"retry-after" and int(value) > LONGEST_RETRY for name, value in error.headers)
    advice = _NO_RETRY if long or isinstance(error, ActivationFailed) else ()
    return json_reply(error.status, document, headers=(*error.headers, *advice, *identity))


def render_error_event(
    error: GatewayError, dialect: Dialect = OPENAI, position: StreamPosition = _START
) -> bytes:
    """What ends a committed stream for `error`; the HTTP status goes inside."""
    return _ending(dialect, error.status, _members(error), position)


def render_upstream_error_event(
    status: int, body: bytes, dialect: Dialect = OPENAI, position: StreamPosition = _START
) -> bytes:
    """A backend's non-2xx answer, re-framed for a stream whose 200 is already sent.

    A JSON error of the backend keeps its members; any other body becomes the message. The status is put
    inside.
    """
    try:
        return _ending(dialect, status, upstream_error(status, body), position)
    except (ValueError, RecursionError):  # `NaN`, `1e999`: Python's reader takes what no client would
        return _ending(dialect, status, _error_of_text(status, _text_of(body)), position)


def render_response_failed(event: bytes, position: StreamPosition) -> bytes:
    """The `response.failed` for the data of an error event that the engine has sent itself."""
    error = upstream_error(500, event)
    status = error["code"] if type(error["code"]) is int else 500
    return _response_failed(status, error, position) + b"\n\n"


def _members(error: GatewayError) -> dict[str, Any]:
    return {"message": error.message, "type": error.type, "param": error.param, "code": error.code}


def _ending(dialect: Dialect, status: int, error: Members, position: StreamPosition) -> bytes:
    event = dialect.event(status, {**error, "status": status})
    if not dialect.response_failed:
        return dialect.opening + _json(event) + dialect.closing
    number = position.sequence_number
    failed = _response_failed(status, error, position._replace(sequence_number=number + 1))
    return dialect.opening + _json({**event, "sequence_number": number}) + b"\n\n" + failed + dialect.closing


def _response_failed(status: int, error: Members, position: StreamPosition) -> bytes:
    response = failed_response(status, error, position.response)
    event = {"type": "response.failed", "sequence_number": position.sequence_number, "response": response}
    return b"event: response.failed\ndata: " + _json(event)


def _error_of_text(status: int, text: str) -> dict[str, Any]:
    kind = INVALID_REQUEST if status < 500 else SERVER
    message = text or f"The model server answered with status {status}."
    return {"message": message, "type": kind, "param": None, "code": None}


def _text_of(body: bytes) -> str:
    return body[:UPSTREAM_BODY_LIMIT].decode("utf-8", "replace").strip()


def upstream_error(status: int, body: bytes) -> dict[str, Any]:
    """Read the members of OpenAI's error from an engine's body, whatever its form."""
    found = {**_error_of_text(status, ""), "message": ""}
    try:
        document = json.loads(body) if len(body) <= UPSTREAM_BODY_LIMIT else None
    except (ValueError, RecursionError):
        document = None
    if isinstance(document, dict):
        inner = document.get("error", document)
        if isinstance(inner, dict):
            found.update(inner)
        elif isinstance(inner, str):
            found["message"] = inner
        if not found["message"] and isinstance(document.get("detail"), str):
            found["message"] = document["detail"]
    if not found["message"]:
        found["message"] = _error_of_text(status, _text_of(body))["message"]
    return found


def _json(document: Any) -> bytes:
    """Strict JSON: a lone surrogate, which a backend may have escaped, becomes a question mark. Raises
    ValueError for numbers that JSON does not have."""
    text = json.dumps(document, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    return text.encode("utf-8", "replace")
