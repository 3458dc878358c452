"""The members of a body that the gateway decides by, read while it arrives: JSON, compressed JSON or a form.

A body may hold 8 MB of pictures or a million empty lists, so nothing of it is built here, and nothing is done
byte by byte: strings are taken out, then nested values are skipped by cancelling their brackets against each
other, both by methods of `bytes`. The 256 KiB that come with one read of a socket take a few milliseconds at
worst. An object that would take more, because it is nested too deeply or holds too much, is given up.
"""

from __future__ import annotations

import functools
import json
import math
import re
import zlib
from collections.abc import Collection, Iterable
from typing import NamedTuple

import msgspec

WANTED = frozenset(("stream", "keep_alive"))
"""What the gateway decides by beside the model; names in lower case."""

MODEL = b"model"
NO_STRING = -1
"""Number of a value that is no string."""

NO_OBJECT = "The body is not a JSON object."

NESTING_LIMIT = 100
MEMBER_LIMIT = 200
"""Members of the outermost object."""
QUOTE_LIMIT = 130_000
"""Quotes in one piece of the object."""
BRACKET_LIMIT = 1024 * 1024
"""Brackets looked at in one piece of the object; each is looked at once for every level it has within it."""
TOKEN_LIMIT = 1024
"""Bytes of a name or a value that is read."""

BYTE_ORDER_MARK = b"\xef\xbb\xbf"
"""Windows puts it before UTF-8, and engines skip it."""

_START = re.compile(rb"(?:%b)?\s*+\{" % BYTE_ORDER_MARK)
_GAP = re.compile(rb"[\s,]*+")
_MEMBER = re.compile(rb'"\s*+:\s*+(?:(["\[{])|([-+.\w]{1,64}+)(?=[\s,}]))')

_SHORT = 4096
"""Bytes of an outline within which a nested value is skipped in one go."""
_FLAT = rb"[^][{}]*+"
_NESTED = re.compile(
    functools.reduce(lambda inner, _: rb"%b(?:[\[{]%b[\]}]%b)*+" % (_FLAT, inner, _FLAT), range(4), _FLAT)
    + rb"[\]}]"
)
"""The rest of a value that has up to four levels within."""

_LITERALS = {b"true": True, b"false": False, b"null": None}

_LEVELS = bytes.maketrans(b"{}", b"[]")
_NO_BRACKETS = bytes(set(range(256)) - set(b"[]{}"))
_ESCAPES = ((rb"\\", b"\0\1"), (rb"\"", b"\0\2"))
"""Escapes that would hide where a string ends, and what stands for them meanwhile: JSON has no such bytes."""

_NO_PIECES: tuple[int, int, list[bytes]] = (0, 0, [])
"""Of the latest bytes: where they begin, how many strings came before them, and what their quotes part."""

FIELD_LIMIT = 1000
"""Fields and files of a form; engines take no more either."""
FIELD_HEAD_LIMIT = 16 * 1024
"""Bytes of the headers of one field."""

_WANTED_FIELDS = (b"model", b"stream")

_BOUNDARY = re.compile(rb';\s*boundary=(?:"([^"]+)"|([^\s;"]+))', re.IGNORECASE)
_NAME = re.compile(
    rb'^content-disposition:[^\r\n]*?;[ \t]*name=(?:"([^"\r\n]*)"|([^\s;"]+))', re.IGNORECASE | re.MULTILINE
)
_FILE = re.compile(rb"^content-disposition:[^\r\n]*?;[ \t]*filename\*?=", re.IGNORECASE | re.MULTILINE)

INFLATED_LIMIT = 2 * 1024 * 1024
"""Bytes that one piece of a compressed body may become; reading more would keep others waiting."""
INFLATED_PIECE = 256 * 1024
KEYLESS_RATIO = 32
"""Times its size that the body of a client without a key may become; text shrinks to about a quarter."""

GZIP_OR_ZLIB = 32 + zlib.MAX_WBITS


_skip_value = msgspec.json.Decoder(msgspec.Raw).decode


def is_within_string(data: bytes) -> bool:
    """Tell whether `data`, which continues a JSON string, surely does not end it. It may be False in doubt.

    The decoder skips a text full of escapes many times faster than `replace` takes them out.
    """
    try:
        _skip_value(b'"%b"' % data)
    except (ValueError, msgspec.MsgspecError):
        return False
    return True


def cut_escape(data: bytes) -> bytes:
    """Return the backslash at the end of `data` whose character is still to come; else nothing."""
    return b"\\" if (len(data) - len(data.rstrip(b"\\"))) % 2 else b""


class NamedModel(NamedTuple):
    """A model's name, and where in the body it stands: the bytes between its quotes, or a form's field."""

    name: str
    start: int
    end: int
    escaped: bool = True
    """It is written as JSON writes text."""


class MemberReader:
    """Reads `model`, and the members named in `wanted` (lower case; the object may write them in any letter
    case). Of members with the same name the last one counts.

    Attributes:
        values: what was found so far, by the name in `wanted`: text, a number, a truth value, or None, also
            for anything long or nested.
        model: the value of the last `model` so far; None without one, or if that is no name.
        fault: why there is no model, if that is known, or why no more is read; a sentence.
        ended: the object is complete, and nothing came after it.
        done: nothing more will be found: it ended, is no object, or is past a limit.
    """

    __slots__ = (
        "_brackets",
        "_cut",
        "_depth",
        "_members",
        "_named",
        "_open",
        "_outline",
        "_pieces",
        "_size",
        "_strings",
        "_wanted",
        "done",
        "ended",
        "fault",
        "model",
        "values",
    )

    def __init__(self, wanted: Collection[str] = WANTED) -> None:
        self.values: dict[str, object] = {}
        self.model: NamedModel | None = None
        self.fault = ""
        self.ended = False
        self.done = False
        self._wanted = {name.encode() for name in wanted}
        self._depth = 0
        self._members = 0
        self._brackets = 0
        self._cut = b""
        self._open: bytes | None = None
        self._outline = b""
        self._strings: list[bytes] = []
        self._named: int | None = None
        self._size = 0
        self._pieces = _NO_PIECES

    def feed(self, data: bytes) -> None:
        """Take the next bytes of the object."""
        if self.ended and not data.isspace():
            self.ended = not data
        if not self.done:
            self._take_strings(data)
            self._size += len(data)
        if not self.done and self._outline:
            self._brackets = 0
            self._read()
        self._pieces = _NO_PIECES
        if self.done:
            self._open, self._outline, self._strings = None, b"", []

    def give_up(self, fault: str) -> None:
        """Read no more."""
        self.done = True
        self.fault = self.fault or fault

    def _take_strings(self, data: bytes) -> None:
        """Add `data` to the outline, where `"` stands for a whole string, and its strings to theirs."""
        if self._open and not self._cut and b'"' not in data and b"\\" not in data:  # most of a picture
            self._open = (self._open + data[:TOKEN_LIMIT])[: TOKEN_LIMIT + 1]
            return
        begin = self._size - len(self._cut)
        if self._cut:
            data, self._cut = self._cut + data, b""
        if self._open and len(self._open) > TOKEN_LIMIT:  # a long text, of which no more is kept
            cut = cut_escape(data)
            if is_within_string(data.removesuffix(cut)):
                self._cut = cut
                return
        if b"\\" in data:
            for escape, sign in _ESCAPES:
                data = data.replace(escape, sign)
            if data.endswith(b"\\"):
                data, self._cut = data[:-1], b"\\"
        pieces = data.split(b'"', QUOTE_LIMIT)
        if len(pieces) > QUOTE_LIMIT:
            self.give_up(f"The body has too many strings: more than {QUOTE_LIMIT:,} quotes arrived at once.")
            return
        if self._open is not None:
            length = len(pieces[0])
            pieces[0] = self._open + pieces[0][:TOKEN_LIMIT]
            begin += length - len(pieces[0]) - 1
            pieces.insert(0, b"")
        self._pieces = (begin, len(self._strings), pieces)
        self._open = pieces.pop()[: TOKEN_LIMIT + 1] if len(pieces) % 2 == 0 else None
        self._outline += b'"'.join(pieces[::2])
        self._strings += pieces[1::2]

    def _read(self) -> None:
        """Read the outline as far as it is complete, and keep the rest."""
        outline, strings = self._outline, self._strings
        position = used = 0
        if self._depth == 0 and (start := _START.match(outline)):
            position = start.end()
            self._depth = 1
        while self._depth and not self.done:
            if self._depth > 1:
                begin, position = position, self._skip_nested(outline, position)
                used += outline.count(b'"', begin, position)
            position = _GAP.match(outline, position).end()  # type: ignore[union-attr]  # matches anywhere
            if position == len(outline):
                break
            member = _MEMBER.match(outline, position)
            if member is None:
                self.ended = outline[position:].rstrip() == b"}" and self._open is None
                if outline[position] == ord("}"):
                    self.done = True
                elif len(outline) - position > TOKEN_LIMIT:
                    self.give_up(NO_OBJECT)
                break
            position = member.end()
            used = self._take_member(member, used)
        if self._named is not None:
            self._take_model(self._named)
            self._named = None
        if self._depth == 0 and not BYTE_ORDER_MARK.startswith(outline):
            position = len(outline)
            if not outline.removeprefix(BYTE_ORDER_MARK).isspace():
                self.give_up(NO_OBJECT)
        self._outline, self._strings = outline[position:], strings[used:]

    def _take_member(self, member: re.Match[bytes], used: int) -> int:
        """Read a member whose name is string number `used`; returns the number of the next one."""
        sign, scalar = member.groups()
        name = self._strings[used]
        if b"\\" in name:
            name = _text(name).encode("utf-8", "replace")
        if name == MODEL:
            self._named = used + 1 if sign == b'"' else NO_STRING
        lower = name.lower()
        if lower in self._wanted:
            text = self._strings[used + 1] if sign == b'"' else None
            self.values[lower.decode()] = _scalar(scalar) if scalar else text and _text(text)
        self._members += 1
        if self._members >= MEMBER_LIMIT:
            self.give_up(f"The body has too many top-level fields; only the first {MEMBER_LIMIT} are read.")
        if sign == b'"':
            return used + 2
        if sign is not None:
            self._depth += 1
        return used + 1

    def _take_model(self, number: int) -> None:
        """Read the value of the last `model`, which is string `number`."""
        value = self._strings[number] if number != NO_STRING else b""
        name = _text(value)
        self.model = None
        if not name:
            self.fault = (
                f"`model` is longer than {TOKEN_LIMIT} bytes."
                if value
                else "`model` must be a non-empty string."
            )
            return
        self.fault = ""
        begin, before, pieces = self._pieces
        end = begin + len(b'"'.join(pieces[: 2 * (number - before + 1)]))
        self.model = NamedModel(name, end - len(value), end)

    def _skip_nested(self, outline: bytes, position: int) -> int:
        """Like `_skip`, quicker for the values of most bodies."""
        if self._depth == 2 and (rest := _NESTED.match(outline, position, position + _SHORT)):
            self._depth = 1
            return rest.end()
        return self._skip(outline, position)

    def _skip(self, outline: bytes, position: int) -> int:
        """Go on behind the nested value, or at the end of the outline if the value goes on there.

        Stretches are looked at whole, each longer than the last, until the value ends within one; then its
        end is found by halving that one.
        """
        length, ends_here = 64, False
        while self._depth > 1 and position < len(outline) and not self.done:
            closing, opening = self._levels(outline[position : position + length])
            if closing < self._depth - 1:
                self._depth += opening - closing
                position += length
                length = max(1, length // 2) if ends_here else length * 2
            elif length > 1:
                length //= 2
                ends_here = True
            else:
                self._depth = 1
                position += 1
        return min(position, len(outline))

    def _levels(self, stretch: bytes) -> tuple[int, int]:
        """How many levels the stretch leaves that began before it, and how many it begins and leaves open."""
        brackets = stretch.translate(_LEVELS, _NO_BRACKETS)
        for _ in range(NESTING_LIMIT):
            self._brackets += len(brackets)
            shorter = brackets.replace(b"[]", b"")
            if len(shorter) == len(brackets):
                closing = brackets.count(b"]")
                return closing, len(brackets) - closing
            if self._brackets > BRACKET_LIMIT:
                break
            brackets = shorter
        self.give_up("The JSON body is nested too deeply.")
        return 0, 0


def _text(string: bytes) -> str:
    """The text of a string; empty if it is too long to be read, or malformed."""
    if len(string) > TOKEN_LIMIT:
        return ""
    if b"\\" not in string and string.isascii() and (text := string.decode()).isprintable():
        return text
    for escape, sign in _ESCAPES:
        string = string.replace(sign, escape)
    value = _scalar(b'"%b"' % string)
    return value if isinstance(value, str) else ""


def _scalar(token: bytes) -> object:
    if token in _LITERALS:
        return _LITERALS[token]
    try:
        return json.loads(token)
    except ValueError:
        return None


class FormReader(MemberReader):
    """Reads the fields `model` and `stream` of a multipart form, between files of any size.

    `content_type` is the form's, with its boundary.
    """

    __slots__ = ("_begin", "_delimiter", "_fields", "_name", "_rest")

    def __init__(self, content_type: bytes) -> None:
        super().__init__()
        self._rest = b"\r\n"  # the first delimiter has no line before it
        self._begin = -2
        """Where `_rest` begins in the body."""
        self._name: bytes | None = b""
        """Name of the field whose value comes next; empty for one that is skipped, None before its head."""
        self._fields = 0
        self._delimiter = b""
        if boundary := _BOUNDARY.search(content_type):
            self._delimiter = b"\r\n--" + (boundary[1] or boundary[2])
        else:
            self.give_up("The Content-Type of the form has no boundary.")

    def feed(self, data: bytes) -> None:
        """Take the next bytes of the form."""
        if self.done:
            return
        data = self._rest + data
        position = 0
        while not self.done:
            end = (
                self._end_of_head(data, position)
                if self._name is None
                else self._end_of_value(data, position)
            )
            if end < 0:
                break
            position = end
        if self._name == b"":  # only a delimiter that is cut is still of interest
            position = max(position, len(data) - len(self._delimiter))
        self._rest = b"" if self.done else data[position:]
        self._begin += position

    def _end_of_head(self, data: bytes, position: int) -> int:
        """Read what stands between a delimiter and the value; negative while it is incomplete."""
        if data.startswith(b"--", position):
            self.ended = self.done = True
            return position
        end = data.find(b"\r\n\r\n", position, position + FIELD_HEAD_LIMIT)
        if end < 0:
            if len(data) - position >= FIELD_HEAD_LIMIT:
                self.give_up(f"A field of the form has more than {FIELD_HEAD_LIMIT:,} bytes of headers.")
            return -1
        self._fields += 1
        if self._fields > FIELD_LIMIT:
            self.give_up(f"The form has more than {FIELD_LIMIT:,} fields.")
        head = data[position:end]
        found = _NAME.search(head)
        name = (found[1] or found[2]) if found and not _FILE.search(head) else b""
        self._name = name if name in _WANTED_FIELDS else b""
        return end + 4

    def _end_of_value(self, data: bytes, position: int) -> int:
        """Read the value or skip it, up to the delimiter behind it; negative while that has not come."""
        end = data.find(self._delimiter, position)
        if end < 0 and (not self._name or len(data) - position <= TOKEN_LIMIT + len(self._delimiter)):
            return -1
        value = data[position : end if end >= 0 else None]
        if self._name == b"stream":
            self.values["stream"] = value.lower() in (b"true", b"1")
        elif self._name == b"model":
            self._take_field(value, self._begin + position)
        if end < 0:
            self._name = b""
            return position
        self._name = None
        return end + len(self._delimiter)

    def _take_field(self, value: bytes, begin: int) -> None:
        self.model, self.fault = None, ""
        if len(value) > TOKEN_LIMIT:
            self.fault = f"`model` is longer than {TOKEN_LIMIT} bytes."
        elif not value:
            self.fault = "`model` is empty."
        else:
            self.model = NamedModel(
                value.decode("utf-8", "replace"), begin, begin + len(value), escaped=False
            )


class CompressedReader(MemberReader):
    """Reads JSON that comes with gzip or deflate."""

    __slots__ = ("_allowance", "_inflater")

    def __init__(self) -> None:
        super().__init__()
        self._inflater = zlib.decompressobj(GZIP_OR_ZLIB)
        self._allowance = math.inf
        """Bytes that may still be inflated."""

    def limit_ratio(self) -> None:
        """Inflate at most `KEYLESS_RATIO` times what arrives, and a little more; call it before `feed`."""
        self._allowance = 16 * 1024

    def feed(self, data: bytes) -> None:
        """Take the next compressed bytes."""
        inflated, more = 0, bool(data)
        self._allowance += KEYLESS_RATIO * len(data)
        while more and not self.done:
            size = int(min(INFLATED_PIECE, self._allowance))
            try:
                piece = self._inflater.decompress(data, size)
            except zlib.error:
                self.give_up("The compressed body is not valid gzip or deflate.")
                return
            super().feed(piece)
            data = self._inflater.unconsumed_tail
            inflated += len(piece)
            self._allowance -= len(piece)
            more = bool(data) or len(piece) == size
            if more and (inflated >= INFLATED_LIMIT or not self._allowance):
                self.give_up("The compressed body expands too much. Send it uncompressed.")


def reader_for(headers: Collection[tuple[bytes, bytes]]) -> MemberReader:
    """The reader for a body with these headers. One that can't be read has no members."""
    found = {name.lower(): value.strip() for name, value in headers}
    content_type = found.get(b"content-type", b"")
    if content_type[:19].lower() == b"multipart/form-data":
        return FormReader(content_type)
    return CompressedReader() if is_coded(headers) else MemberReader()


def is_coded(headers: Iterable[tuple[bytes, bytes]]) -> bool:
    """True when a body with these headers is compressed, or in another content coding."""
    return any(
        name.lower() == b"content-encoding" and value.strip().lower() not in (b"", b"identity")
        for name, value in headers
    )
