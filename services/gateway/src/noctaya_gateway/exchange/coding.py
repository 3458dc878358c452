"""Undoes the content coding of an answer to which the gateway has to add something."""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import Final

from noctaya_gateway.backends.response_head import MalformedResponseError
from noctaya_gateway.bodies.members import GZIP_OR_ZLIB

PIECE: Final = 64 * 1024
"""Bytes that are inflated at once; a kilobyte of gzip can stand for a megabyte."""

_GZIP_START = b"\x1f"


class Inflater:
    """Inflates a body piece by piece, so that the caller can stop while its client is not reading.

    Raises:
        MalformedResponseError: the `Content-Encoding` in `headers` is neither gzip nor deflate.
    """

    __slots__ = ("_coded", "_ended", "_stream")

    def __init__(self, headers: Iterable[tuple[bytes, bytes]]) -> None:
        codings = [value.strip().lower() for name, value in headers if name.lower() == b"content-encoding"]
        if codings not in ([b"gzip"], [b"deflate"]):
            raise MalformedResponseError("its Content-Encoding is neither gzip nor deflate")
        self._stream = zlib.decompressobj(GZIP_OR_ZLIB)
        self._coded = b""
        self._ended = False

    def feed(self, data: bytes) -> None:
        """Take the next coded bytes; what follows the end of the coded body is dropped."""
        if not self._ended:
            self._coded += data

    def read(self) -> bytes:
        """The next piece, or nothing until more is fed. Raises MalformedResponseError for damaged input."""
        while True:
            if self._stream.eof:
                if not self._coded.startswith(_GZIP_START):
                    self._ended, self._coded = self._ended or bool(self._coded), b""
                    return b""
                self._stream = zlib.decompressobj(GZIP_OR_ZLIB)  # gzip may have several members
            stream = self._stream
            try:
                piece = stream.decompress(self._coded, PIECE)
            except zlib.error:
                raise MalformedResponseError("its body does not match its Content-Encoding") from None
            self._coded = stream.unused_data if stream.eof else stream.unconsumed_tail
            if piece or not stream.eof:
                return piece
