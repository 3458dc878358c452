"""Gives the client the model name that it asked for, where the engine answers with one of its own.

The name is the outermost `model` of a JSON document, of each line of JSON lines, and of each event of a
stream; in events also that of `message` (Anthropic) or `response` (OpenAI's Responses). Generated text
is never taken for it: within strings JSON escapes quotes, and deeper members are left alone.

What must hold for the head: no Content-Length, since the length changes, and no Content-Encoding, so that the
engine has to be asked without Accept-Encoding.
"""

from __future__ import annotations

import functools
import json
import re
from typing import Protocol

from noctaya_gateway.exchange.json_scanner import STRING, ModelScanner

HELD_LIMIT = 256 * 1024
"""Bytes of an incomplete line that are held; a longer one is sent in parts."""

_LINES = (b"text/event-stream", b"application/x-ndjson", b"application/jsonl")
_KEY = b'"model"'
"""Looked for with `find`, which takes half the time of `in`."""
_NO_START = b"\0"
_FIELD = b"data:"
_LINE_ENDS = (b"\n", b"\r")
_BLANK_LINES = (b"\n", b"\r\n")
_LF = ord("\n")
_VALUE_ENDS = frozenset(b"\n}")
"""What stands before the line feed that ends an event or a JSON line."""

_PLAIN = rb'[^][{}"]++'
_NESTED = functools.reduce(
    lambda inner, _: rb"[\[{](?:%b|%b|%b)*+[\]}]" % (_PLAIN, STRING, inner),
    range(12),
    rb"[\[{](?:%b|%b)*+[\]}]" % (_PLAIN, STRING),
)
"""A list or an object, with up to twelve levels within; ModelScanner is slower and takes any depth."""


def _object_up_to(name: bytes) -> bytes:
    """Pattern of an object from its begin to the value of the member `name`."""
    members = rb'(?:%b|(?!"%b"\s*+:)%b|%b)*+' % (_PLAIN, name, STRING, _NESTED)
    return rb'\{%b"%b"\s*+:\s*+' % (members, name)


_MODEL = _object_up_to(b"model") + b"(" + STRING + b")"
_OUTERMOST = re.compile(rb"(?:data:)?\s*+" + _MODEL, re.DOTALL)
_INNER = re.compile(rb"data:\s*+" + _object_up_to(rb"(?:message|response)") + _MODEL, re.DOTALL)


class RenamedAnswer(Protocol):
    """The body of an answer on its way to the client."""

    def feed(self, data: bytes) -> bytes:
        """Take the next bytes; returns what can be sent, perhaps nothing."""

    def end(self) -> bytes:
        """The engine has sent all; returns what is left."""


def renamed_answer(name: str, content_type: bytes) -> RenamedAnswer | None:
    """What renames the model to `name` in an answer of this type; None where there is none: audio."""
    media = content_type.partition(b";")[0].strip().lower()
    if media in _LINES:
        return RenamedLines(name)
    return RenamedDocument(name) if media.endswith((b"/json", b"+json")) else None


class RenamedLines:
    """Renames the model in an event stream or in JSON lines. Complete lines are returned at once.

    Of an event whose JSON has several lines, only the first is looked at.
    """

    __slots__ = ("_continued", "_held", "_length", "_long", "_name", "_open", "_renamed_start", "_start")

    def __init__(self, name: str) -> None:
        self._name = json.dumps(name).encode()
        self._open = False
        """The last line is not complete, or the next one continues it."""
        self._continued = False
        """The JSON so far ends where a value must follow, so that an object there is not the outermost."""
        self._held = bytearray()
        """The incomplete line, up to HELD_LIMIT."""
        self._long: RenamedAnswer | None = None
        """What takes the incomplete line beyond that."""
        # Most lines begin as the one before, up to the name.
        self._start = self._renamed_start = _NO_START
        self._length = len(_NO_START)

    def feed(self, data: bytes) -> bytes:
        """Take the next bytes; returns what can be sent, perhaps nothing."""
        last_but_one = len(data) - 2
        if not self._open and last_but_one >= 0 and data[-1] == _LF and data[last_but_one] in _VALUE_ENDS:
            if data.startswith(self._start) and data.find(_LF, self._length) >= last_but_one:
                return self._renamed_start + data[self._length :]
            if data.find(_KEY) < 0:
                return data
        parts = data.splitlines(keepends=True)
        for index, part in enumerate(parts):
            if not self._open:
                if part in _BLANK_LINES:
                    continue
                if part.endswith((b"}\n", b"}\r\n")):
                    parts[index] = self._rename(part)
                    continue
            parts[index] = self._feed_line(part)
            self._open = self._continued or bool(self._held) or self._long is not None
        return b"".join(parts)

    def end(self) -> bytes:
        """The engine has sent all; returns what is left."""
        long, held = self._long, bytes(self._held)
        self._long, self._held = None, bytearray()
        return long.end() if long else held if self._continued else self._rename(held)

    def _feed_line(self, part: bytes) -> bytes:
        """Take a line or a part of one."""
        complete = part.endswith(_LINE_ENDS)
        if self._long is not None:
            sent = self._long.feed(part) + (self.end() if complete else b"")
        else:
            if self._held or not complete:
                self._held += part
                if not complete and len(self._held) <= HELD_LIMIT:
                    return b""
                part, self._held = bytes(self._held), bytearray()
            if not complete:
                self._long, sent = (_UNCHANGED, part) if self._continued else self._scan(part)
            else:
                sent = part if self._continued else self._rename(part)
            if not part.startswith(_FIELD):
                return sent
            part = part[len(_FIELD) :]
        if last := part.rstrip()[-1:]:
            self._continued = last in b"[,:"
        return sent

    def _rename(self, line: bytes) -> bytes:
        if line.startswith(self._start):
            return self._renamed_start + line[self._length :]
        if line.find(_KEY) < 0:
            return line
        model = _OUTERMOST.match(line) or _INNER.match(line)
        if model is None:
            scanner, sent = self._scan(line)
            return sent + scanner.end()
        begin, end = model.span(1)
        self._start, self._renamed_start, self._length = line[:end], line[:begin] + self._name, end
        return self._renamed_start + line[end:]

    def _scan(self, line: bytes) -> tuple[ModelScanner, bytes]:
        """A scanner that has taken the beginning of a line, and what can be sent of it."""
        field = _FIELD if line.startswith(_FIELD) else b""
        scanner = ModelScanner(self._name, event=bool(field))
        return scanner, field + scanner.feed(line[len(field) :])


class RenamedDocument:
    """Renames the model in one JSON document."""

    __slots__ = ("_name", "_rest")

    def __init__(self, name: str) -> None:
        self._name = json.dumps(name).encode()
        self._rest: RenamedAnswer | None = None
        """What takes all bytes after the first call of `feed`."""

    def feed(self, data: bytes) -> bytes:
        """Take the next bytes; returns what can be sent, perhaps nothing."""
        if self._rest is None:
            if model := _OUTERMOST.match(data):
                self._rest = _UNCHANGED
                begin, end = model.span(1)
                return data[:begin] + self._name + data[end:]
            self._rest = ModelScanner(self._name)
        return self._rest.feed(data)

    def end(self) -> bytes:
        """The engine has sent all; returns what is left."""
        return b"" if self._rest is None or self._rest is _UNCHANGED else self._rest.end()


class _Unchanged:
    """Bytes that have no model to rename."""

    def feed(self, data: bytes) -> bytes:
        return data

    def end(self) -> bytes:
        return b""


_UNCHANGED = _Unchanged()
