"""The header of a safetensors file, held to the rules by which engines refuse such a file."""

import math
from dataclasses import dataclass
from typing import Final

from noctaya_service.weights.gguf_header import BadHeader, Stream, impostor
from noctaya_service.weights.listing_reader import parse_document

MAX_HEADER_BYTES: Final = 16 * 2**20
"""An adapter for each of 128 experts in 94 layers has 72,000 tensors, which take about 11 MB."""
LENGTH_BYTES: Final = 8
FLOAT_BYTES: Final = {"F16": 2, "BF16": 2, "F32": 4, "F64": 8}
_MAX_CONTAINERS: Final = 400_000
"""Three for each tensor. Millions of empty lists would fit into a header, but not into our memory."""
_MAX_DIMENSIONS: Final = 8
_MAX_NAME: Final = 512


@dataclass(frozen=True, kw_only=True, slots=True)
class Tensor:
    """One tensor, and where its bytes are in the file."""

    dtype: str
    shape: tuple[int, ...]
    start: int
    size: int


def read_tensors(stream: Stream, size: int) -> dict[str, Tensor]:
    """Read the header of a file of `size` bytes. Raises BadHeader."""
    start = stream.read(LENGTH_BYTES)
    length = int.from_bytes(start, "little")
    if length > MAX_HEADER_BYTES:
        what = impostor(start + stream.read(56))
        raise BadHeader(f"it is {what}" if what else "it has no safetensors header of at most 16 MiB")
    if LENGTH_BYTES + length > size:
        raise BadHeader("it is cut off: it ends within its header")
    entries = _entries(stream.read(length))
    position = LENGTH_BYTES + length
    tensors = {name: _tensor(name, entry, position) for name, entry in entries.items()}
    for tensor in sorted(tensors.values(), key=lambda each: (each.start, each.size)):
        if tensor.start != position:
            raise BadHeader("its tensors overlap, or leave a gap")
        position += tensor.size
    if position != size:
        raise BadHeader(f"it has {size:,} bytes, but its header describes {position:,}")
    return tensors


def _entries(content: bytes) -> dict[str, object]:
    if content.count(b"[") + content.count(b"{") > _MAX_CONTAINERS:
        raise BadHeader("its header has too many entries")
    try:
        entries: dict[str, object] = parse_document(content, dict)
    except ValueError as error:
        raise BadHeader(f"its header is damaged: {error}") from None
    metadata = entries.pop("__metadata__", None) or {}
    if not isinstance(metadata, dict) or not all(isinstance(value, str) for value in metadata.values()):
        raise BadHeader("its metadata holds more than texts")
    return entries


def _tensor(name: str, entry: object, data_start: int) -> Tensor:
    if len(name) > _MAX_NAME:
        raise BadHeader(f"a tensor's name has more than {_MAX_NAME} characters")
    match entry:
        case {"dtype": str(dtype), "shape": list(shape), "data_offsets": [int(start), int(end)]}:
            if _is_shape(shape) and _takes(dtype, shape, end - start):
                return Tensor(dtype=dtype, shape=tuple(shape), start=data_start + start, size=end - start)
    raise BadHeader(f"the type, shape and bytes of {name} don't agree")


def _is_shape(shape: list[object]) -> bool:
    return len(shape) <= _MAX_DIMENSIONS and all(type(each) is int and each >= 0 for each in shape)


def _takes(dtype: str, shape: list[int], size: int) -> bool:
    if dtype in FLOAT_BYTES:
        return math.prod(shape) * FLOAT_BYTES[dtype] == size
    return size >= 0
