"""Finds the first real content in a fallback's answer, and tells content from errors in any stream. Pure.

Providers send status 200 before their model has the request. Comments, blank lines, events that only open the
answer, or an error may follow. None of these binds the request to the fallback.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from noctaya_gateway.errors import BackendUnavailable
from noctaya_gateway.fallback.tries import refusal_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from noctaya_gateway.client.conversation import Header

LARGEST_HELD: Final = 512 * 1024
"""Bytes of an answer that are held back. The first two events of a response each repeat all its tools."""

_OPENING_TYPES: Final = (".created", ".queued", ".in_progress", ".added", "_start", "ping", "keepalive")
"""Endings of the types of the events without content, in the Responses API and the Messages API."""
_BUSY_ERRORS: Final = {"rate_limit_error": 429, "rate_limit_exceeded": 429, "overloaded_error": 529}
"""The statuses that Anthropic's and OpenAI's errors within a stream stand for."""
_ERROR: Final = re.compile(rb'"error"(?!: ?null)')
_NO_DATA: Final = (b":", b"event:", b"id:", b"retry:")


class FirstContent:
    """Holds the beginning of an answer with these `headers` until it has content."""

    def __init__(self, headers: Sequence[Header]) -> None:
        media = next((value.lower() for name, value in headers if name.lower() == b"content-type"), b"")
        self._has_events = media.startswith(b"text/event-stream")
        self._has_lines = self._has_events or b"ndjson" in media
        self.held = bytearray()
        """All bytes so far."""
        self._line_start = 0

    def feed(self, data: bytes) -> bool:
        """Take the next bytes, and tell whether content has come.

        Raises:
            BackendUnavailable: the answer has an error before any content, or too much that is no content.
        """
        self.held += data
        if self._has_lines and (line_end := max(data.rfind(b"\n"), data.rfind(b"\r"))) >= 0:
            end = len(self.held) - len(data) + line_end
            lines = self.held[self._line_start : end].splitlines()
            self._line_start = end
            if any(_is_content(self._payload(line)) for line in lines):
                return True
        if len(self.held) <= LARGEST_HELD:
            return False
        if not self._rest():
            raise BackendUnavailable("The model server sent a long answer without content.")
        return True  # no error is so long

    def end(self) -> None:
        """Judge an answer that has ended while it was held. Raises as `feed`, also for an empty answer."""
        if not _is_content(self._rest()):
            raise BackendUnavailable("The model server sent an empty answer.")

    def _rest(self) -> bytearray:
        """Return the document or the last line, which has not been judged."""
        return self._payload(self.held[self._line_start :].lstrip())

    def _payload(self, line: bytearray) -> bytearray:
        if not self._has_events:
            return line.strip()
        return line[5:].strip() if line.startswith(b"data:") else bytearray()


def has_content(piece: bytes) -> bool:
    """Tell whether some bytes of an answer have content, and no error after it."""
    try:
        return any(map(_is_content, reversed(_payloads(piece))))
    except BackendUnavailable:
        return False


def error_status(piece: bytes) -> int:
    """Return the status that an error in some bytes of a stream stands for; 0 if they have no error."""
    if not _ERROR.search(piece):
        return 0
    for payload in filter(_ERROR.search, _payloads(piece)):
        with suppress(ValueError, RecursionError):
            message = json.loads(payload)
            if isinstance(message, dict) and (error := _error_in(message)):
                is_refusal = isinstance(error, dict) and error.get("type") == "invalid_request_error"
                usual = HTTPStatus.BAD_REQUEST if is_refusal else HTTPStatus.INTERNAL_SERVER_ERROR
                return _stated_status(error) or usual
    return 0


def _payloads(piece: bytes) -> list[bytes]:
    lines = (line for line in piece.splitlines() if not line.startswith(_NO_DATA))
    return [line.removeprefix(b"data:").strip() for line in lines]


def _is_content(payload: bytes | bytearray) -> bool:
    """Tell whether an event's data or a whole document has content. Raises if it is an error."""
    if not payload or payload == b"[DONE]":
        return False
    try:
        message = json.loads(payload)
    except (ValueError, RecursionError):
        return True  # it is for the client to judge a form that is unknown here
    if not isinstance(message, dict):
        return True
    if error := _error_in(message):
        raise _failure(error)
    if "choices" in message:
        return any(map(_has_output, _objects(message["choices"])))
    return not str(message.get("type")).endswith(_OPENING_TYPES)


def _error_in(message: dict[str, Any]) -> object:
    for part in (message, *_objects(message.get("choices")), *_objects([message.get("response")])):
        if part.get("error") or "error" in (part.get("type"), part.get("object"), part.get("finish_reason")):
            return part.get("error") or part
    return None


def _objects(value: object) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def _has_output(choice: dict[str, Any]) -> bool:
    """Tell whether a choice has more than the role with which a stream begins."""
    if choice.get("finish_reason") or choice.get("message") or choice.get("text"):
        return True
    delta = choice.get("delta")
    return isinstance(delta, dict) and any(value for name, value in delta.items() if name != "role")


def _failure(error: object) -> BackendUnavailable:
    """Return the failure that an error within an answer stands for, without the error's text."""
    if status := _stated_status(error):
        return refusal_of(status)
    return BackendUnavailable("The model server answered with an error.")


def _stated_status(error: object) -> int:
    details = error if isinstance(error, dict) else {}
    for code in (str(details.get("code")), str(details.get("type"))):
        if status := _BUSY_ERRORS.get(code) or (int(code) if code.isdecimal() and len(code) == 3 else 0):
            return status
    return 0
