"""The bytes of a file. They are produced in pieces, so that a gigabyte costs the hub no memory."""

import functools
import hashlib
import random
from collections.abc import Iterator, Mapping

PIECE = 1 << 20
"""Bytes that are handed to the socket at once."""


class Content:
    def __init__(self, data: bytes = b"") -> None:
        self.size, self._data = len(data), data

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


@functools.cache
def _digest(content: Content, algorithm: str, start: bytes = b"") -> str:
    found = hashlib.new(algorithm, start)
    for piece in content.pieces(0, content.size):
        found.update(piece)
    return found.hexdigest()


def sha256(content: Content) -> str:
    return _digest(content, "sha256")


def git_sha1(content: Content) -> str:
    """The name git gives to a blob with this content, which is what hubs call `oid`."""
    return _digest(content, "sha1", b"blob %d\0" % content.size)


def md5(content: Content) -> str:
    return _digest(content, "md5")


def as_contents(files: Mapping[str, Content | bytes | str]) -> dict[str, Content]:
    encoded = {path: value.encode() if isinstance(value, str) else value for path, value in files.items()}
    return {path: Content(value) if isinstance(value, bytes) else value for path, value in encoded.items()}
