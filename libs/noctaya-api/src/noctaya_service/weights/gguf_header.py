"""The header of a GGUF file, versions 2 and 3: its metadata and the sizes of its tensors.

The `gguf` package maps a whole local file and needs NumPy; this reads a stream, and only as far as it must.
"""

import math
import struct
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from noctaya_service.weights.listing import GgufValue

MAX_HEADER_BYTES: Final = 64 * 2**20
"""The largest vocabularies, with their merges, take about 15 MB."""
MAX_TEMPLATE_BYTES: Final = 256 * 1024
TEMPLATE_KEY: Final = "tokenizer.chat_template"
_MAX_KEYS: Final = 4096
MAX_TENSORS: Final = 65536
_MAX_DIMENSIONS: Final = 4
_MAX_TENSOR_NAME: Final = 128
_MAX_TEXT: Final = 1024
_MAX_NUMBERS: Final = 512
_MAX_TEXTS: Final = 4_000_000
_CHUNK: Final = 64 * 1024
_ALIGNMENT: Final = 32
_STRING: Final = 8
_ARRAY: Final = 9
_NUMBERS: Final = {0: "B", 1: "b", 2: "H", 3: "h", 4: "I", 5: "i", 6: "f", 7: "?", 10: "Q", 11: "q", 12: "d"}
_LENGTH: Final = struct.Struct("<Q")
_BLOCKS: Final = {
    **{0: (1, 4), 1: (1, 2), 24: (1, 1), 25: (1, 2), 26: (1, 4), 27: (1, 8), 28: (1, 8), 30: (1, 2)},
    **{2: (32, 18), 3: (32, 20), 6: (32, 22), 7: (32, 24), 8: (32, 34), 20: (32, 18), 39: (32, 17)},
    **{10: (256, 84), 11: (256, 110), 12: (256, 144), 13: (256, 176), 14: (256, 210), 15: (256, 292)},
    **{16: (256, 66), 17: (256, 74), 18: (256, 98), 19: (256, 50), 21: (256, 110), 22: (256, 82)},
    **{23: (256, 136), 29: (256, 56), 34: (256, 54), 35: (256, 66)},
}
"""Numbers and bytes in a block of each tensor type."""
_IMPOSTORS: Final = {
    b"version https://git-lfs": "a Git LFS pointer; `git lfs pull` fetches the real file",
    b"<": "a web page, which a failed download may have left",
}
"""What a file is, by its first bytes."""


class BadHeader(ValueError):
    """A file is no GGUF file, is cut off, or has a header beyond the limits."""


class UnknownVersion(ValueError):
    """A GGUF file may be intact, but has a later version or another byte order."""


class Stream(Protocol):
    """Bytes that are read from front to back."""

    def read(self, count: int, /) -> bytes:
        """The next `count` bytes; fewer only at the end."""

    def seek(self, position: int, /) -> object:
        """Go on at a later position."""


@dataclass
class Header:
    """The short values of a header, its chat templates and its tensors."""

    scalars: dict[str, GgufValue] = field(default_factory=dict)
    arrays: dict[str, tuple[bool | int | float, ...]] = field(default_factory=dict)
    text_counts: dict[str, int] = field(default_factory=dict)
    """The length of each array of texts."""
    templates: dict[str, str] = field(default_factory=dict)
    """By their keys."""
    tensors: dict[str, int] = field(default_factory=dict)
    """Bytes of each, with its padding."""
    shapes: dict[str, tuple[int, ...]] = field(default_factory=dict)
    """The dimensions of each; a matrix has its inputs first."""
    types: dict[str, int] = field(default_factory=dict)
    """The number that ggml has for the type of each."""
    spans: dict[str, tuple[int, int]] = field(default_factory=dict)
    """Where each begins in the file, and its bytes without padding."""
    is_regular: bool = True
    """Whether the tensors have distinct names and known types, and each begins where the last one ends."""
    tensor_count: int = 0
    parameters: int = 0
    """Numbers in all tensors."""
    length: int = 0


def read_header(stream: Stream, size: int) -> Header:
    """Read the header of a file of `size` bytes. Raises BadHeader or UnknownVersion."""
    reader = _Reader(stream, size)
    _check_start(reader)
    if (tensors := reader.number("Q")) > MAX_TENSORS:
        raise BadHeader(f"it has more than {MAX_TENSORS} tensors")
    if (keys := reader.number("Q")) > _MAX_KEYS:
        raise BadHeader(f"it has more than {_MAX_KEYS} keys")
    header = Header(tensor_count=tensors)
    for _ in range(keys):
        _read_entry(reader, header)
    places = sorted(_read_tensor(reader, header) for _ in range(tensors))
    header.length = reader.position
    if places:
        alignment = header.scalars.get("general.alignment")
        alignment = alignment if type(alignment) is int and alignment > 0 else _ALIGNMENT
        start = header.length + -header.length % alignment
        if (end := start + max(offset + length for offset, length, _ in places)) > size:
            raise BadHeader(f"it is cut off: it has {size:,} bytes, and its tensors need {end:,}")
        ends = [*(offset for offset, _, _ in places[1:]), size - start]
        header.tensors = {name: end - offset for (offset, _, name), end in zip(places, ends, strict=True)}
        header.spans = {name: (start + offset, length) for offset, length, name in places}
        starts = [0, *(offset + length + -length % alignment for offset, length, _ in places[:-1])]
        if starts != [offset for offset, _, _ in places] or len(header.shapes) != tensors:
            header.is_regular = False
    return header


def impostor(start: bytes) -> str:
    """What a file with these first bytes is instead of a part of a model; empty if they don't show it."""
    return next((what for begin, what in _IMPOSTORS.items() if start.lstrip().startswith(begin)), "")


class _Reader:
    def __init__(self, stream: Stream, size: int) -> None:
        self.position = 0
        self._stream = stream
        self._size = size
        self._buffer = b""
        self._buffer_start = 0

    def peek(self, count: int) -> bytes:
        offset = self._fill(count)
        return self._buffer[offset : offset + count]

    def take(self, count: int) -> bytes:
        data = self.peek(count)
        if len(data) != count:
            raise BadHeader("it is cut off: it ends within its metadata")
        self.skip(count)
        return data

    def skip(self, count: int) -> None:
        self.position += count
        if self.position > MAX_HEADER_BYTES:
            raise BadHeader(f"its metadata is longer than {MAX_HEADER_BYTES} bytes")
        if self.position > self._size:
            raise BadHeader("it is cut off: it ends within its metadata")

    def skip_texts(self, count: int) -> None:
        """Pass over a vocabulary. The inner loop makes no call of ours, as it runs up to a million times."""
        unpack = _LENGTH.unpack_from
        while count:
            self.skip(self.number("Q"))
            count -= 1
            buffer, start = self._buffer, self.position - self._buffer_start
            offset, last = start, len(buffer) - _LENGTH.size
            while count and offset <= last:
                offset += 8 + unpack(buffer, offset)[0]
                count -= 1
            self.skip(offset - start)

    def number(self, code: str) -> Any:
        return struct.unpack(f"<{code}", self.take(struct.calcsize(f"<{code}")))[0]

    def text(self, limit: int = _MAX_TEXT) -> str | None:
        length = self.number("Q")
        if length > limit:
            self.skip(length)
            return None
        return self.take(length).decode(errors="replace")

    def _fill(self, count: int) -> int:
        """Buffer the next `count` bytes, and return their offset in the buffer."""
        offset = self.position - self._buffer_start
        if offset + count <= len(self._buffer):
            return offset
        kept = self._buffer[offset:]
        self._stream.seek(self.position + len(kept))
        self._buffer, self._buffer_start = kept + self._stream.read(max(count, _CHUNK)), self.position
        return 0


def _check_start(reader: _Reader) -> None:
    if not (start := reader.peek(64)).startswith(b"GGUF"):
        what = impostor(start) if start else "empty"
        raise BadHeader(f"it is {what}" if what else "it does not begin with the letters GGUF")
    reader.skip(4)
    raw = reader.take(4)
    version = int.from_bytes(raw, "little")
    if 3 < version < 256 or int.from_bytes(raw, "big") == 3:
        raise UnknownVersion("its version is not 2 or 3 in little-endian order")
    if version not in {2, 3}:
        raise BadHeader(f"its version is {version}, not 2 or 3")


def _read_entry(reader: _Reader, header: Header) -> None:
    """Add the next key, unless its value is too long or no number that JSON can hold."""
    key, kind = reader.text() or "", reader.number("I")
    if kind == _ARRAY:
        _read_array(reader, header, key)
    elif kind != _STRING:
        if math.isfinite(number := reader.number(_code(kind))):
            header.scalars[key] = number
    elif key in {TEMPLATE_KEY, f"{TEMPLATE_KEY}.tool_use"}:
        header.templates[key] = template = reader.text(MAX_TEMPLATE_BYTES) or ""
        if 0 < len(template) <= _MAX_TEXT:
            header.scalars[key] = template
    elif (text := reader.text()) is not None:
        header.scalars[key] = text


def _read_array(reader: _Reader, header: Header, key: str) -> None:
    kind, count = reader.number("I"), reader.number("Q")
    if kind == _STRING:
        if count > _MAX_TEXTS:
            raise BadHeader(f"it has an array of more than {_MAX_TEXTS} texts")
        reader.skip_texts(count)
        header.text_counts[key] = count
        return
    size = count * struct.calcsize(f"<{_code(kind)}")
    if count > _MAX_NUMBERS:
        reader.skip(size)
    elif all(map(math.isfinite, numbers := struct.unpack(f"<{count}{_code(kind)}", reader.take(size)))):
        header.arrays[key] = numbers


def _read_tensor(reader: _Reader, header: Header) -> tuple[int, int, str]:
    """The next tensor's offset, bytes and name. One of an unknown type counts as one byte."""
    name = reader.text(_MAX_TENSOR_NAME) or ""
    if (dimensions := reader.number("I")) > _MAX_DIMENSIONS:
        raise BadHeader(f"it has a tensor with more than {_MAX_DIMENSIONS} dimensions")
    *shape, kind, offset = struct.unpack(f"<{dimensions}QIQ", reader.take(8 * dimensions + 12))
    header.parameters += math.prod(shape)
    header.shapes[name] = tuple(shape)
    header.types[name] = kind
    if kind not in _BLOCKS:
        header.is_regular = False
        return offset, 1, name
    numbers, size = _BLOCKS[kind]
    return offset, math.prod(shape) // numbers * size, name


def _code(kind: int) -> str:
    if kind not in _NUMBERS:
        raise BadHeader(f"it has a value of the unknown type {kind}")
    return _NUMBERS[kind]
