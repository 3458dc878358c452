"""API objects as parsed JSON. A field may be absent, or of another type."""

from collections.abc import Mapping
from typing import Any

Object = dict[str, Any]


def field(value: object, *path: str) -> Object:
    """Return the mapping at a path; empty if there is none."""
    for name in path:
        value = value.get(name) if isinstance(value, Mapping) else None
    return value if isinstance(value, dict) else {}


def key_of(obj: Mapping[str, Any]) -> tuple[str, str]:
    """Return an object's namespace and name."""
    metadata = field(obj, "metadata")
    return str(metadata.get("namespace") or ""), str(metadata.get("name") or "")


def integer_of(value: object, default: int = 0) -> int:
    """Return a value that should be a whole number, or else the default."""
    return value if isinstance(value, int) and not isinstance(value, bool) else default
