"""JSON to and from the API server, and the lines of a watch however they are chunked.

aiohttp's own line reader gives up on lines longer than its buffer; a watch event may be megabytes long.
"""

from __future__ import annotations

import codecs
import json
import re
from collections.abc import AsyncGenerator, AsyncIterable
from typing import Any

from pydantic_core import from_json, to_json

_ESCAPED = re.compile(r"[\x7f-\uffff]")
"""YAML refuses or changes some of these unless they are escaped. It refuses escaped surrogate pairs."""
_ITEMS = re.compile(r'"items"\s*:\s*(\[|null)')
_ITEM = re.compile(r"[\s,]*(?=\{)")

MAX_LINE = 64 * 1024 * 1024
"""Bytes; an object can't be larger than etcd's request limit (1.5 MiB by default, more when raised)."""


def encode(value: Any) -> bytes:
    """JSON that is also YAML, which is how the API server reads an apply."""
    try:
        raw = to_json(value)
    except ValueError:  # half a surrogate pair, or too many levels
        return json.dumps(value).encode()
    if raw.isascii() and b"\x7f" not in raw:
        return raw
    return _ESCAPED.sub(lambda found: f"\\u{ord(found[0]):04x}", raw.decode()).encode()


def decode(raw: bytes) -> Any:
    """The value, in which equal short strings share their memory. Raises ValueError."""
    try:
        return from_json(raw, cache_strings=True)
    except ValueError:  # it stops at 200 levels, and a Pod template may have more
        return json.loads(raw)


async def decode_items(chunks: AsyncIterable[bytes]) -> AsyncGenerator[list[Any], None]:
    """The objects of a Kubernetes list, in batches as they arrive. Raises ValueError if it is not whole."""
    utf8, decoder = codecs.getincrementaldecoder("utf-8")(), json.JSONDecoder()
    text, begun = "", False
    async for chunk in chunks:
        text += utf8.decode(chunk)
        if not begun and (head := _ITEMS.search(text)):
            text, begun = text[head.end() :] if head[1] == "[" else "]", True
        batch, end = [], 0
        while begun and (start := _ITEM.match(text, end)):
            try:
                item, end = decoder.raw_decode(text, start.end())
            except ValueError:
                break  # the next chunk has more of it
            batch.append(item)
        text = text[end:]
        yield batch
    if not (begun and text.lstrip().startswith("]")):
        raise ValueError("not a whole list of objects")


class CutLine(Exception):
    """The stream ended inside a line, or a line outgrew the limit."""


async def whole_lines(chunks: AsyncIterable[bytes], *, limit: int = MAX_LINE) -> AsyncGenerator[bytes, None]:
    """Each non-empty line without its newline, as soon as it is complete.

    Raises:
        CutLine: the stream ended without a final newline, or a line is longer than `limit` bytes.
    """
    pieces: list[bytes] = []
    size = 0
    async for chunk in chunks:
        *complete, rest = chunk.split(b"\n")
        for line in complete:
            pieces.append(line)
            whole = b"".join(pieces)
            pieces, size = [], 0
            if whole.strip():
                yield whole
        if rest:
            pieces.append(rest)
            size += len(rest)
            if size > limit:
                raise CutLine(f"a line of more than {limit} bytes")
    if size:
        raise CutLine(f"the stream ended {size} bytes into a line")
