"""The forms in which engines report tokens: `usage` in the APIs of OpenAI and Anthropic, Ollama's counts, and
llama.cpp's `timings`."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec

from noctaya_gateway.exchange.json_scanner import MemberScanner, key_pattern
from noctaya_gateway.keys.usage import Usage

HELD_LIMIT: Final = 64 * 1024
"""Bytes of a JSON object that are collected to be decoded at once; a longer one is scanned while it comes."""

UNREADABLE: Final = (ValueError, RecursionError, msgspec.MsgspecError)

Count = Annotated[int, msgspec.Meta(ge=0, le=2**32)]


class _Details(msgspec.Struct, gc=False):
    cached_tokens: int | None = None


class Counts(msgspec.Struct, gc=False):
    """A `usage` object. Anthropic's `input_tokens` leaves out the cached ones; OpenAI's numbers have them."""

    prompt_tokens: Count | None = None
    completion_tokens: Count | None = None
    total_tokens: Count | None = None
    input_tokens: Count | None = None
    output_tokens: Count | None = None
    cache_read_input_tokens: Count | None = None
    cache_creation_input_tokens: Count | None = None
    prompt_tokens_details: _Details | None = None
    input_tokens_details: _Details | None = None

    def fill_from(self, earlier: Counts) -> None:
        """Take the numbers that this event does not repeat from an earlier one."""
        for name in self.__struct_fields__:
            if getattr(self, name) is None:
                setattr(self, name, getattr(earlier, name))


class Timings(msgspec.Struct, gc=False):
    """llama.cpp's numbers of one choice, which come unasked."""

    cache_n: Count = 0
    prompt_n: Count | None = None
    prompt_ms: float | None = None
    predicted_n: Count = 0


class Report(msgspec.Struct, gc=False):
    """What an answer that is one JSON object says of its tokens."""

    usage: Counts | None = None
    timings: Timings | None = None
    prompt_eval_count: Count | None = None
    prompt_eval_cached_count: Count | None = None
    prompt_eval_duration: float | None = None
    """In nanoseconds."""
    eval_count: Count | None = None
    done_reason: str | None = None


class Choice(msgspec.Struct, gc=False):
    """An entry of a chunk's `choices`."""

    finish_reason: str | None = None


class _Inner(msgspec.Struct, gc=False):
    usage: Counts | None = None


class Event(Report, gc=False):
    """The report in one event or line of a stream."""

    type: str | None = None
    stop: bool | None = None
    choices: list[Choice] | None = None
    message: _Inner | str | None = None
    response: _Inner | str | None = None

    @property
    def is_final(self) -> bool:
        """False if more tokens are to come."""
        unfinished = self.choices and not any(choice.finish_reason for choice in self.choices)
        return not (unfinished or self.stop is False or self.type == "message_start")


_decode_report = msgspec.json.Decoder(Report).decode
_decode_event = msgspec.json.Decoder(Event).decode
_KEYS = key_pattern((*Report.__struct_fields__, "type", "stop"))
_OBJECT_START = re.compile(rb"(?:data:)?\s*+(?=\{)")
_make = tuple.__new__
"""Takes a third of the time of a named tuple's own constructor."""


def usage_of(report: Report) -> Usage | None:
    """The tokens in a report; None if it has no numbers."""
    timings, cached, seconds = report.timings, 0, 0.0
    if timings is not None:
        cached, seconds = timings.cache_n, (timings.prompt_ms or 0.0) / 1e3
    if (counts := report.usage) is not None:
        if (details := counts.prompt_tokens_details or counts.input_tokens_details) is not None:
            cached = details.cached_tokens or cached
        if (prompt := counts.prompt_tokens) is not None:
            return _make(Usage, (prompt, counts.completion_tokens or 0, True, 0, 0, cached, seconds))
        if counts.input_tokens is not None or counts.output_tokens is not None:
            left_out = counts.cache_read_input_tokens or 0
            prompt = (counts.input_tokens or 0) + left_out + (counts.cache_creation_input_tokens or 0)
            return _make(Usage, (prompt, counts.output_tokens or 0, True, 0, 0, left_out or cached, seconds))
        if counts.total_tokens is not None and counts.completion_tokens is None:  # rerankers write nothing
            return Usage(counts.total_tokens, 0)
    if timings is not None and timings.prompt_n is not None:
        return _make(Usage, (cached + timings.prompt_n, timings.predicted_n, True, 0, 0, cached, seconds))
    # Ollama leaves out a count of 0.
    if report.prompt_eval_count or report.eval_count or report.done_reason in ("load", "unload"):
        return Usage(
            report.prompt_eval_count or 0,
            report.eval_count or 0,
            cached=report.prompt_eval_cached_count or 0,
            prompt_seconds=(report.prompt_eval_duration or 0.0) / 1e9,
        )
    return None


def document_usage(data: bytes) -> Usage | None:
    """The tokens of a whole answer that is one JSON object."""
    try:
        return usage_of(_decode_report(data))
    except UNREADABLE:
        event = _scan(data)
        return None if event is None else usage_of(event)


def read_event(line: bytes) -> Event | None:
    """The event in a line of a stream, with the usage of its `message` or `response`."""
    if (start := _OBJECT_START.match(line)) is None:
        return None
    try:
        event = _decode_event(line[start.end() :])
    except UNREADABLE:
        return _scan(line)
    for inner in (event.message, event.response):
        if event.usage is None and isinstance(inner, _Inner):
            event.usage = inner.usage
    return event


def _scan(data: bytes) -> Event | None:
    """For what the decoder refuses: an object that was cut, or `-Infinity` among log probabilities."""
    scanner = MemberScanner(_KEYS)
    scanner.feed(data)
    return _scanned(scanner)


def _scanned(scanner: MemberScanner) -> Event | None:
    outer, inner = scanner.end()
    try:
        return msgspec.convert({**outer, "usage": outer.get("usage") or inner.get("usage")}, Event)
    except UNREADABLE:
        return None


class PartialObject:
    """A JSON object or a line with one, of any size, that comes in parts."""

    __slots__ = ("_held", "_scanner")

    def __init__(self) -> None:
        self._held = bytearray()
        self._scanner: MemberScanner | None = None

    def feed(self, data: bytes) -> None:
        """Take the next bytes."""
        if self._scanner is not None:
            self._scanner.feed(data)
        elif len(self._held) <= HELD_LIMIT:  # else it is no object
            self._held += data
            if len(self._held) > HELD_LIMIT and _OBJECT_START.match(self._held):
                self._scanner = MemberScanner(_KEYS)
                self._scanner.feed(bytes(self._held))
                self._held = bytearray()

    def end(self) -> Event | None:
        """What it has said."""
        return read_event(bytes(self._held)) if self._scanner is None else _scanned(self._scanner)
