"""Small GGUF files for tests."""

import math
import struct
from collections.abc import Mapping
from typing import Any


def gguf_bytes(
    metadata: Mapping[str, Any] | None = None, tensors: Mapping[str, int | tuple[int, int]] | None = None
) -> bytes:
    """A file with these entries and with tensors of so many bytes or of a shape, in multiples of 32 bytes."""
    metadata, tensors = {"general.architecture": "llama"} if metadata is None else metadata, tensors or {}
    header, offset = b"GGUF" + struct.pack("<IQQ", 3, len(tensors), len(metadata)), 0
    for key, value in metadata.items():
        kind, data = _typed(value)
        header += _text(key) + struct.pack("<I", kind) + data
    for name, size in tensors.items():
        shape = (size // 4,) if isinstance(size, int) else size
        header += _text(name) + struct.pack(f"<I{len(shape)}QIQ", len(shape), *shape, 0, offset)
        offset += size if isinstance(size, int) else 4 * math.prod(shape)
    return header + bytes(-len(header) % 32 + offset)


def _text(value: str) -> bytes:
    return struct.pack("<Q", len(value.encode())) + value.encode()


def _typed(value: Any) -> tuple[int, bytes]:
    if isinstance(value, list):
        kinds, items = zip(*map(_typed, value), strict=True)
        return 9, struct.pack("<IQ", kinds[0], len(items)) + b"".join(items)
    if isinstance(value, bool):
        return 7, struct.pack("?", value)
    return (8, _text(value)) if isinstance(value, str) else (4, struct.pack("<I", value))
