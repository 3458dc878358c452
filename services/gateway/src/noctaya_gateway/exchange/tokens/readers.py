"""Reads the engine's own count of tokens from an answer on its way to the client, wherever its chunks end."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from noctaya_gateway.backends.response_head import MalformedResponseError
from noctaya_gateway.client.conversation import Header
from noctaya_gateway.client.dialects import EVENTS, JSON_LINES
from noctaya_gateway.client.frames import FrameBoundaries
from noctaya_gateway.exchange.coding import Inflater
from noctaya_gateway.exchange.tokens.reports import Counts, Event, PartialObject, read_event, usage_of
from noctaya_gateway.keys.usage import NO_USAGE, Usage

MOST_INFLATION: Final = 200
"""Times its size that a compressed answer may become; reading more would keep other requests waiting."""

_LINES = (EVENTS, JSON_LINES, b"application/jsonl")
_REPORT = re.compile(rb'"(?:(?:usage|timings)"[ \t]*+:[ \t]*+\{|(?:prompt_)?eval_count"|done_reason")')
"""Lines without this are not decoded."""
_LF = ord("\n")
_CLOSING_LINES = 8
"""Lines that may follow a final report. After more, it was only that of one choice."""


class UsageReader:
    """Reads one JSON object; subclasses read other forms."""

    __slots__ = ("_partial", "lines")

    is_stream = False

    def __init__(self) -> None:
        self._partial: PartialObject | None = None
        self.lines = 0
        """Of a stream so far; up to date after `usage`."""

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes; returns those for the client."""
        if self._partial is None:
            self._partial = PartialObject()
        self._partial.feed(data)
        return data

    def rest(self) -> bytes:
        """The engine sends no more; returns what the client has yet to get."""
        return b""

    def usage(self, *, ended: bool) -> Usage | None:
        """What the engine has reported; `ended` if its answer is complete."""
        del ended
        event = None if self._partial is None else self._partial.end()
        return None if event is None else usage_of(event)


class StreamReader(UsageReader):
    """Reads an event stream or JSON lines. The last report counts, since numbers in a stream are cumulative;
    only llama.cpp reports each choice by itself."""

    __slots__ = ("_choices", "_counts", "_only_begun", "_reported_at", "_usage")

    is_stream = True

    def __init__(self) -> None:
        super().__init__()
        self._usage: Usage | None = None
        self._counts: Counts | None = None
        self._choices = NO_USAGE
        """The sum of llama.cpp's finished choices."""
        self._only_begun = False
        """The last report is that of Anthropic's first event."""
        self._reported_at = 0
        """`lines` at the last report."""

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes; returns them."""
        self.lines += data.count(_LF, data.find(_LF))  # finding is faster than counting
        if (
            self._partial is None
            and data[-1] == _LF
            # Together these take a fraction of the pattern's time.
            and data.find(b'"usage"') < 0
            and data.find(b'"timings"') < 0
            and data.find(b'eval_count"') < 0
            and data.find(b'"done_reason"') < 0
        ):
            return data
        start, end = 0, data.rfind(_LF) + 1
        if self._partial is not None and end:
            start = data.find(_LF) + 1
            self._partial.feed(data[:start])
            self._end_line()
        while (found := _REPORT.search(data, start, end)) is not None:
            begin, start = data.rfind(_LF, 0, found.start()) + 1, data.find(_LF, found.end()) + 1
            self._take(read_event(data[begin:start]))
        if end < len(data):
            super().feed(data[end:])
        return data

    def usage(self, *, ended: bool) -> Usage | None:
        """What the engine has reported; `ended` if its answer is complete."""
        self._end_line()
        if self._usage is not None and ended and not self._only_begun:
            return self._usage if self._usage.complete else self._usage._replace(complete=True)
        if self._usage is not None and self.lines > self._reported_at + _CLOSING_LINES:
            return self._usage._replace(complete=False)
        return self._usage

    def _end_line(self) -> None:
        partial, self._partial = self._partial, None
        if partial is not None:
            self._take(partial.end())

    def _take(self, event: Event | None) -> None:
        if event is None:
            return
        if event.usage is not None:
            if self._counts is not None:
                event.usage.fill_from(self._counts)
            self._counts = event.usage
        usage = usage_of(event)
        if usage is None or (event.choices and not (usage.input or usage.output)):  # Ollama's placeholder
            return
        self._usage = Usage(
            self._choices.input + usage.input,
            self._choices.output + usage.output,
            event.is_final,
            cached=self._choices.cached + usage.cached,
            prompt_seconds=max(self._choices.prompt_seconds, usage.prompt_seconds),
        )
        self._reported_at = self.lines
        self._only_begun = event.type == "message_start"
        if event.timings is not None and event.is_final:
            self._choices = self._usage


class CompressedAnswerReader(UsageReader):
    """Gives another reader an inflated copy, and gives up on input that is damaged or grows too much."""

    __slots__ = ("_allowance", "_inflater", "_reader")

    def __init__(self, reader: UsageReader, headers: Sequence[Header]) -> None:
        super().__init__()
        self._reader = reader
        self._allowance = 1024 * 1024
        self._inflater: Inflater | None = None
        with suppress(MalformedResponseError):
            self._inflater = Inflater(headers)

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes; returns them."""
        inflater, self._inflater = self._inflater, None
        if inflater is not None:
            inflater.feed(data)
            self._allowance += MOST_INFLATION * len(data)
            with suppress(MalformedResponseError):
                while self._allowance > 0 and (piece := inflater.read()):
                    self._reader.feed(piece)
                    self._allowance -= len(piece)
                self._inflater = inflater if self._allowance > 0 else None
        return data

    def usage(self, *, ended: bool) -> Usage | None:
        """What the engine has reported; `ended` if its answer is complete."""
        self.lines = self._reader.lines
        return self._reader.usage(ended=ended and self._inflater is not None)


class SocketReader(UsageReader):
    """Counts the messages of a WebSocket as `lines`, without reading them."""

    __slots__ = ("_frames",)

    def __init__(self) -> None:
        super().__init__()
        self._frames = FrameBoundaries()

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes; returns them."""
        self._frames.feed(data)
        self.lines = self._frames.messages
        return data


def precedes_tokens(data: bytes) -> bool:
    """Tell whether these bytes of a stream are a ping or an opening event, which may come before the engine
    has read the prompt."""
    return data.startswith((b":", b"event:")) and b"delta" not in data


def usage_reader(headers: Sequence[Header], events: UsageReader | None = None) -> UsageReader | None:
    """The reader for an answer with these headers; None where it has no JSON. `events` is the one to use for
    an event stream that is not compressed."""
    media, coded = b"", False
    for name, value in headers:
        if (lower := name.lower()) == b"content-type":
            media = value.partition(b";")[0].strip().lower()
        elif lower == b"content-encoding":
            coded = value.strip().lower() not in (b"", b"identity")
    if events is not None and media == EVENTS and not coded:
        return events
    if media not in _LINES and not media.endswith((b"/json", b"+json")):
        return None
    reader = StreamReader() if media in _LINES else UsageReader()
    return CompressedAnswerReader(reader, headers) if coded else reader
