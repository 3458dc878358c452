"""Looks at the numbers of a tensor, a block at a time and without decoding them."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from noctaya_service.weights.gguf_header import Stream
from noctaya_service.weights.safetensors_header import Tensor

_BLOCK: Final = 2**20


class _Layout(NamedTuple):
    """Where a type has the byte with the sign and the highest bits of an exponent."""

    first: int
    step: int
    overflows: bytes
    """That byte's values for NaN and infinity. With wide exponents, numbers above 1e38 share them."""


_NARROW: Final = bytes((*range(0x7C, 0x80), *range(0xFC, 0x100)))
_WIDE: Final = bytes((0x7F, 0xFF))
_LAYOUTS: Final = {
    "F16": _Layout(1, 2, _NARROW),
    "BF16": _Layout(1, 2, _WIDE),
    "F32": _Layout(3, 4, _WIDE),
    "F64": _Layout(7, 8, _WIDE),
    "Q8_0": _Layout(1, 34, _NARROW),  # a scale in F16, and 32 integers
}


def is_zero(stream: Stream, tensor: Tensor) -> bool:
    """Whether all its bytes are zero."""
    return not any(block.strip(b"\0") for block in _blocks(stream, tensor, _BLOCK))


def is_finite(stream: Stream, tensor: Tensor) -> bool:
    """Whether it is free of NaN and infinity."""
    first, step, overflows = _LAYOUTS[tensor.dtype]
    for block in _blocks(stream, tensor, _BLOCK - _BLOCK % step):
        exponents = block[first::step]
        if any(value in exponents for value in overflows):
            return False
    return True


def _blocks(stream: Stream, tensor: Tensor, size: int) -> Iterator[bytes]:
    stream.seek(tensor.start)
    for left in range(tensor.size, 0, -size):
        yield stream.read(min(size, left))
