"""Undoes the content coding of an answer to which the gateway has to add something."""

from __future__ import annotations

import zlib
from collections.abc import Callable, Iterable

from noctaya_gateway.backends.response_head import MalformedResponseError

Decode = Callable[[bytes], bytes]
"""Takes the next coded bytes and returns what they stand for."""

_GZIP_OR_ZLIB = 32 + zlib.MAX_WBITS


def decoder_for(headers: Iterable[tuple[bytes, bytes]]) -> Decode:
    """What undoes the `Content-Encoding`; raises MalformedResponseError for one that is not understood, and
    later for bytes that don't have it."""
    codings = [value.strip().lower() for name, value in headers if name.lower() == b"content-encoding"]
    if codings not in ([b"gzip"], [b"deflate"]):
        raise MalformedResponseError("its Content-Encoding is neither gzip nor deflate")
    inflate = zlib.decompressobj(_GZIP_OR_ZLIB).decompress

    def decode(data: bytes) -> bytes:
        try:
            return inflate(data)
        except zlib.error:
            raise MalformedResponseError("its body does not have its Content-Encoding") from None

    return decode
