"""Readers that make Ollama's answers of an engine's: lines of JSON, or one object."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from time import monotonic
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import Raw, Struct

from noctaya_gateway.bodies.body import MEBIBYTE
from noctaya_gateway.client.dialects import JSON_LINES
from noctaya_gateway.client.responses import Header, upstream_error
from noctaya_gateway.engines.reasoning_cache import Thoughts, joined_details
from noctaya_gateway.errors import BackendInterrupted, EngineError, GatewayError, retry_after
from noctaya_gateway.ollama.requests import Chat, Embed, Generation, OldEmbed

_JSON: Final = b"application/json; charset=utf-8"
_UNREADABLE: Final = (ValueError, RecursionError, msgspec.MsgspecError)
_BROKEN_OFF: Final = ("abort", "error", "content_filter")
_OVERHEAD: Final = 64
"""The bytes that Python adds to each piece that is held."""
_QUIET_SECONDS: Final = 1.0

encode = msgspec.json.Encoder().encode

Keep = Callable[[Thoughts], None]


class Figures(NamedTuple):
    """The tokens of an answer, and the moments at which its request came and went to the engine."""

    input: int
    output: int
    started: float
    sent: float

    def durations(self, now: float) -> dict[str, int]:
        """Return the durations that all answers have."""
        return {
            "total_duration": _nanos(now - self.started),
            "load_duration": _nanos(self.sent - self.started),
        }


def _nanos(seconds: float) -> int:
    return max(round(seconds * 1e9), 1)  # clients divide by them


def engine_error(status: int, body: bytes, headers: Iterable[Header] = ()) -> EngineError:
    """Read an engine's error. Within a stream, `status` is 200 and the error may have its own."""
    error = upstream_error(status, body)
    if status < 400:
        status = error["code"] if type(error["code"]) is int and 400 <= error["code"] < 600 else 500
    waits = [value for name, value in headers if name.lower() == b"retry-after" and value[:9].isdigit()]
    retry = retry_after(int(waits[0][:9])) if waits else ()
    return EngineError(400 if status == 422 else status, str(error["message"]), headers=retry)


class Reader:
    """Holds an answer until it is whole.

    Attributes:
        media: the content type of what it makes.
        held: the bytes that it holds.
        error: why the answer can't go on.
        has_stopped: the answer has ended at a stop string that the engine does not know.
    """

    def __init__(self) -> None:
        self.media = _JSON
        self.held = 0
        self.error: GatewayError | None = None
        self.has_stopped = False
        self._rest = bytearray()

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes, and return those for the client."""
        self._rest += data
        self.held += len(data)
        return b""

    def end(self, figures: Figures) -> bytes:
        """Return the rest of the answer. Raises GatewayError."""
        del figures
        return bytes(self._rest)

    def _split(self, data: bytes, separator: bytes) -> list[bytes]:
        """Return the pieces that `data` completes, and hold the last piece."""
        if self._rest and separator in data:
            self.held -= len(self._rest)
            data, self._rest = bytes(self._rest) + data, bytearray()
        *pieces, rest = data.split(separator)
        if rest:
            Reader.feed(self, rest)
        return pieces


class _Embedding(Struct, gc=False):
    embedding: Raw
    index: int | None = None


class Vectors(Reader):
    """Reads the answer to a request for `count` embeddings, and passes it on a MiB at a time."""

    def __init__(self, request: Embed | OldEmbed, model: str, count: int) -> None:
        super().__init__()
        self._count, self._written = count, 0
        self._is_old = isinstance(request, OldEmbed)
        self._dimensions = (request.dimensions or 0) if isinstance(request, Embed) else 0
        opening = b'{"embedding":' if self._is_old else b'{"model":%b,"embeddings":[' % encode(model)
        self._text = bytearray(opening)
        self._early: dict[int, bytes] = {}
        """The vectors that have come before their turn, by index."""

    def feed(self, data: bytes) -> bytes:
        """See Reader. An embedding is an object that has no other object in it."""
        for piece in self._split(data, b"}"):
            with suppress(*_UNREADABLE):  # the usage; `end` misses a broken embedding
                self._take(msgspec.json.decode(piece[piece.rindex(b"{") :] + b"}", type=_Embedding))
        if len(self._text) < MEBIBYTE:
            return b""
        text, self._text = bytes(self._text), bytearray()
        return text

    def _take(self, item: _Embedding) -> None:
        vector = self._fit(item.embedding)
        self._early[self._written if item.index is None else item.index] = vector
        self.held += _OVERHEAD + len(vector)
        while vector := self._early.pop(self._written, b""):
            self.held -= _OVERHEAD + len(vector)
            self._text += b"," + vector if self._written else vector
            self._written += 1

    def _fit(self, vector: Raw) -> bytes:
        """Cut a vector to `dimensions` and to unit length, which llama-server doesn't, and vLLM refuses."""
        if self._dimensions <= 0:
            return bytes(vector)
        numbers = msgspec.json.decode(vector, type=list[float])[: self._dimensions]
        length = math.hypot(*numbers) or 1.0
        return encode([number / length for number in numbers])

    def end(self, figures: Figures) -> bytes:
        """See Reader."""
        if self._written != self._count:
            raise BackendInterrupted(f"The model server sent {self._written} of {self._count} embeddings.")
        counted = encode({**figures.durations(monotonic()), "prompt_eval_count": figures.input})
        return bytes(self._text) + (b"}" if self._is_old else b"]," + counted.removeprefix(b"{"))


class _Function(Struct, gc=False):
    name: str | None = None
    arguments: str | None = None


class _CallPiece(Struct, gc=False):
    index: int | None = None
    id: str | None = None
    function: _Function | None = None
    extra_content: dict[str, Any] | None = None
    """Gemini's signature of the thoughts."""


class _Part(Struct, gc=False):
    """A part of the content of Mistral's reasoning models."""

    text: str = ""
    thinking: list[_Part] = []


class _Delta(Struct, gc=False):
    content: str | list[_Part] | None = None
    reasoning_details: list[dict[str, Any]] | None = None
    """OpenRouter's."""
    reasoning_content: str | None = None
    reasoning: str | None = None
    tool_calls: list[_CallPiece] | None = None


class _Logprob(Struct, gc=False, omit_defaults=True):
    token: str
    logprob: float | None
    bytes: list[int] | None = None
    top_logprobs: list[_Logprob] | None = None


class _Logprobs(Struct, gc=False):
    content: list[_Logprob] | None = None


class _Choice(Struct, gc=False):
    delta: _Delta | None = None
    text: str | None = None
    logprobs: _Logprobs | None = None
    finish_reason: str | None = None


class _Event(Struct, gc=False):
    choices: list[_Choice] | None = None
    error: Any = None
    content: str | None = None
    """This and `stop_type` are of llama-server's /infill."""
    stop_type: str | None = None


class _ToolCall(NamedTuple):
    id: str
    name: list[str]
    arguments: list[str]
    further: dict[str, Any]


_decode_event = msgspec.json.Decoder(_Event).decode
_decode_object = msgspec.json.Decoder(dict[str, Raw]).decode
_NO_DELTA: Final = _Delta()


def _texts(delta: _Delta) -> tuple[str, str]:
    """Return the content and the thoughts of a piece of an answer."""
    if isinstance(parts := delta.content, list):
        thoughts = (thought.text for part in parts for thought in part.thinking)
        return "".join(part.text for part in parts), "".join(thoughts)
    return parts or "", delta.reasoning_content or delta.reasoning or ""


class Lines(Reader):
    """Reads an event stream. Tool calls are held until they are whole, and all of an answer that is not
    streamed. `stops` are the stop strings that the engine has not got. `keep` gets the thoughts of an answer
    with tool calls."""

    def __init__(
        self,
        request: Generation,
        model: str,
        stops: Sequence[str] = (),
        clock: Callable[[], float] = monotonic,
        *,
        keep: Keep | None = None,
    ) -> None:
        super().__init__()
        self._streams = request.stream is not False
        self.media = JSON_LINES if self._streams else _JSON
        self._stops = stops
        self._unsure = ""
        """The end of the content, with which a stop string may begin."""
        self._is_chat = isinstance(request, Chat)
        self._wants_alternatives = bool(request.top_logprobs)
        self._model, self._clock = model, clock
        self._content: list[str] = []
        self._thinking: list[str] = []
        self._logprobs: list[_Logprob] = []
        self._calls: list[_ToolCall] = []
        self._open_calls: dict[int | None, _ToolCall] = {}
        self._keep = keep
        self._reasoning_content: list[str] = []
        self._reasoning_details: list[dict[str, Any]] = []
        self._first_token_at = self._written_at = 0.0
        self._reason = ""
        self._is_done = self._has_thoughts = self._is_after_thoughts = False

    def feed(self, data: bytes) -> bytes:
        """See Reader. After a fault, the lines before it are returned and `error` is set."""
        lines = self._split(data, b"\n")
        return b"".join([self._take(line) for line in lines if line and not (self.error or self.has_stopped)])

    def _take(self, line: bytes) -> bytes:
        field, _, value = line.partition(b":")
        if field == b"error":  # older builds of llama-server
            self.error = engine_error(200, value)
        if field != b"data":
            return b""
        try:
            event = _decode_event(value)
        except _UNREADABLE as error:
            if value.strip() == b"[DONE]":
                self._is_done = True
            elif value.strip():
                self.error = BackendInterrupted(
                    f"The model server sent an event that can't be read: {error}."
                )
            return b""
        if event.error is not None:
            self.error = engine_error(200, value)
        elif event.choices:
            return self._take_choice(event.choices[0], len(value))
        elif event.content is not None:
            self._is_done = event.stop_type is not None
            reason = "length" if event.stop_type == "limit" else event.stop_type
            return self._take_choice(_Choice(text=event.content, finish_reason=reason), len(value))
        return b""

    def _take_choice(self, choice: _Choice, size: int) -> bytes:
        delta = choice.delta or _NO_DELTA
        content, thinking = _texts(delta)
        content = content or choice.text or ""
        if self._keep is not None:
            self._hold_thoughts(delta, size)
        logprobs = choice.logprobs.content if choice.logprobs else None
        self._reason = choice.finish_reason or self._reason
        if thinking or self._is_after_thoughts:
            content, thinking = self._trim(content, thinking)
        if self._stops:
            content = self._before_stop(content)
        if not (content or thinking or logprobs or delta.tool_calls):
            return b""
        if not self._first_token_at:
            self._first_token_at = self._written_at = self._clock()
        if logprobs and not self._wants_alternatives:  # llama-server always sends some
            logprobs = [_Logprob(each.token, each.logprob, each.bytes) for each in logprobs]
        for piece in delta.tool_calls or ():
            self._collect(piece)
        if not self._streams:
            self._content.append(content)
            self._thinking.append(thinking)
            self._logprobs += logprobs or ()
            self.held += _OVERHEAD + (size if logprobs else len(content) + len(thinking))
            return b""
        if not (content or thinking or logprobs):
            # Without an empty line now and then, a long tool call would look like a stall.
            if self._clock() < self._written_at + _QUIET_SECONDS:
                return b""
            self._written_at = self._clock()
        return encode(self._line(content, thinking, logprobs)) + b"\n"

    def _hold_thoughts(self, delta: _Delta, size: int) -> None:
        if delta.reasoning_content:
            self._reasoning_content.append(delta.reasoning_content)
            self.held += _OVERHEAD + len(delta.reasoning_content)
        if delta.reasoning_details:
            self._reasoning_details += delta.reasoning_details
            self.held += _OVERHEAD + size

    def _thoughts(self, names: list[str]) -> Thoughts:
        members = {
            "reasoning_content": "".join(self._reasoning_content),
            "reasoning_details": joined_details(self._reasoning_details),
        }
        given = {name: value for name, value in members.items() if value}
        return Thoughts(names, given, [call.further for call in self._calls[: len(names)]])

    def _trim(self, content: str, thinking: str) -> tuple[str, str]:
        """Drop the blanks that follow the tags around thoughts, as Ollama does. vLLM leaves them."""
        if not self._has_thoughts:
            thinking = thinking.lstrip()
            self._has_thoughts = bool(thinking)
        content = content.lstrip()
        self._is_after_thoughts = not content
        return content, thinking

    def _before_stop(self, content: str) -> str:
        """Return the content that is known to come before any stop string."""
        text = self._unsure + content
        if starts := [start for stop in self._stops if (start := text.find(stop)) >= 0]:
            self._reason, self._is_done, self.has_stopped = "stop", True, True
            return text[: min(starts)]
        end = len(text) if self._reason else max(len(text) - max(map(len, self._stops)) + 1, 0)
        self._unsure = text[end:]
        return text[:end]

    def _collect(self, piece: _CallPiece) -> None:
        call, function = self._open_calls.get(piece.index), piece.function or _Function()
        # Some providers give all calls one index or none, and Gemini may give them no id.
        is_next = piece.index is None and not piece.id and bool(function.name)
        if call is None or is_next or (piece.id and piece.id != call.id):
            call = _ToolCall(piece.id or f"call{len(self._calls):05}", [], [], {})
            self._open_calls[piece.index] = call
            self._calls.append(call)
            self.held += 4 * _OVERHEAD + len(call.id)
        if piece.extra_content:
            call.further["extra_content"] = piece.extra_content
            self.held += len(encode(piece.extra_content))
        call.name.append(function.name or "")
        call.arguments.append(function.arguments or "")
        self.held += _OVERHEAD + len(call.name[-1]) + len(call.arguments[-1])

    def _line(
        self, content: str, thinking: str = "", logprobs: list[_Logprob] | None = None
    ) -> dict[str, Any]:
        line: dict[str, Any] = {"model": self._model, "created_at": datetime.now(UTC)}
        if self._is_chat:
            texts = line["message"] = {"role": "assistant", "content": content}
        else:
            texts, line["response"] = line, content
        if thinking:
            texts["thinking"] = thinking
        if logprobs:
            line["logprobs"] = logprobs
        line["done"] = False
        return line

    def _whole_calls(self) -> list[dict[str, Any]]:
        calls: list[dict[str, Any]] = []
        for call in self._calls:
            name, arguments = "".join(call.name), "".join(call.arguments).strip()
            if not arguments and self._reason != "length":
                arguments = "{}"
            try:
                _decode_object(arguments)
            except _UNREADABLE:
                if self._reason == "length":  # which tells the client that the answer was cut
                    break
                raise EngineError(500, f"The model called {name[:80]!r} with invalid arguments.") from None
            # Valid JSON has line ends only between its values.
            flat = Raw(arguments.replace("\n", "").replace("\r", ""))
            calls.append({"id": call.id, "function": {"index": len(calls), "name": name, "arguments": flat}})
        return calls

    def end(self, figures: Figures) -> bytes:
        """See Reader."""
        written = self.feed(b"\n")
        if self.error is not None:
            raise self.error
        if self._reason in _BROKEN_OFF:
            raise BackendInterrupted(f"The model server broke off its answer: {self._reason}.")
        if not (self._reason and self._is_done):
            raise BackendInterrupted("The model server's stream ended before its answer did.")
        last = self._line("".join(self._content), "".join(self._thinking), self._logprobs)
        if self._is_chat and (calls := self._whole_calls()):
            last["message"]["tool_calls"] = calls
            if self._keep is not None:
                self._keep(self._thoughts([call["function"]["name"] for call in calls]))
            if self._streams:
                written, last = written + encode(last) + b"\n", self._line("")
        now = self._clock()
        first_token_at = self._first_token_at or now
        last |= {
            "done": True,
            "done_reason": "length" if self._reason == "length" else "stop",
            **figures.durations(now),
            "prompt_eval_count": figures.input,
            "prompt_eval_duration": _nanos(first_token_at - figures.sent),
            "eval_count": figures.output,
            "eval_duration": _nanos(now - first_token_at),
        }
        return written + encode(last) + b"\n"
