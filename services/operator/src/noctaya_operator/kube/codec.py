"""JSON to and from the API server."""

from __future__ import annotations

import json
import re
from typing import Any

from pydantic_core import from_json, to_json

_ESCAPED = re.compile(r"[\x7f-\uffff]")
"""YAML refuses or changes some of these unless they are escaped. It refuses escaped surrogate pairs."""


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
