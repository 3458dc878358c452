"""What a request asks for is found in whatever form its body comes."""

from __future__ import annotations

import gzip
import os
import zlib

import httpx
import pytest
from noctaya_gateway.bodies.members import reader_for

JSON = b'{"messages":"' + b"hello " * 50_000 + b'","stream":true}'
FORM = httpx.Request(
    "POST", "http://x", data={"model": "m", "stream": "true"}, files={"file": ("a.wav", os.urandom(300_000))}
)
FORM_WITHOUT = httpx.Request("POST", "http://x", data={"stream": "false"}, files={"file": b"stream"})


def typed(request: httpx.Request) -> list[tuple[bytes, bytes]]:
    return [(b"Content-Type", request.headers["content-type"].encode())]


@pytest.mark.parametrize("size", [1 << 20, 4096, 7])
@pytest.mark.parametrize(
    ("headers", "body", "stream"),
    [
        ([], JSON, True),
        ([(b"Content-Encoding", b"gzip")], gzip.compress(JSON), True),
        ([(b"Content-Encoding", b"deflate")], zlib.compress(JSON), True),
        ([(b"Content-Encoding", b"br")], b"\x0b\x02\x80" * 9, None),
        ([(b"Content-Encoding", b"gzip")], JSON, None),
        ([(b"Content-Encoding", b"gzip")], gzip.compress(b"[" * (64 << 20), 1), None),
        (typed(FORM), FORM.read(), True),
        (typed(FORM_WITHOUT), FORM_WITHOUT.read(), False),
    ],
    ids=["json", "gzip", "deflate", "br", "no gzip", "bomb", "form", "form without"],
)
def test_the_wish_for_a_stream_is_read(
    headers: list[tuple[bytes, bytes]], body: bytes, stream: bool | None, size: int
) -> None:
    reader = reader_for(headers)
    for start in range(0, len(body), size):
        reader.feed(body[start : start + size])
    assert (reader.values.get("stream") if reader.ended else None) is stream
