"""The bytes of a file. They are produced in pieces, so that a gigabyte costs the hub no memory."""

import functools
import hashlib
import random
from collections.abc import Iterator

PIECE = 1 << 20


class Content:
    def __init__(self, data: bytes = b"") -> None:
        self.size, self._data = len(data), data

    @staticmethod
    def of(value: "Content | bytes | str") -> "Content":
        data = value.encode() if isinstance(value, str) else value
        return Content(data) if isinstance(data, bytes) else data

    def pieces(self, start: int, end: int) -> Iterator[bytes]:
        for position in range(start, end, PIECE):
            yield self._data[position : min(position + PIECE, end)]


class Pattern(Content):
    """Bytes that look random, are the same for the same seed, and differ from one mebibyte to the next."""

    def __init__(self, *, size: int, seed: int = 0) -> None:
        self.size, self._seed = size, seed

    @functools.cached_property
    def _block(self) -> bytes:
        return random.Random(self._seed).randbytes(PIECE)

    def pieces(self, start: int, end: int) -> Iterator[bytes]:
        while start < end:
            number, offset = divmod(start, PIECE)
            block = number.to_bytes(8, "big") + self._block[8:]
            piece = block[offset : min(PIECE, offset + end - start)]
            start += len(piece)
            yield piece


class Hollow(Content):
    """A file too large to hash: `head`, then zeros. It can be listed and read, but fails verification."""

    def __init__(self, *, size: int, head: bytes = b"") -> None:
        self.size, self._data = size, head

    def pieces(self, start: int, end: int) -> Iterator[bytes]:
        for position in range(start, end, PIECE):
            length = min(PIECE, end - position)
            yield self._data[position : position + length].ljust(length, b"\0")


@functools.cache
def digest(content: Content, algorithm: str, start: bytes = b"") -> str:
    hasher = hashlib.new(algorithm, start)
    if isinstance(content, Hollow):
        hasher.update(b"hollow %d" % content.size)
        return hasher.hexdigest()
    for piece in content.pieces(0, content.size):
        hasher.update(piece)
    return hasher.hexdigest()


def sha256(content: Content) -> str:
    return digest(content, "sha256")


def git_sha1(content: Content) -> str:
    """The name git gives to a blob with this content, which is what hubs call `oid`."""
    return digest(content, "sha1", b"blob %d\0" % content.size)
