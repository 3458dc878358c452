"""Checks a GGUF adapter. One that llama.cpp refuses would keep the model itself from starting. Pure."""

from typing import Final

from noctaya_api.messages.adapters import Cause

from noctaya_service.weights.adapter_check import AdapterFault, unsupported, wrong_base
from noctaya_service.weights.gguf_header import Header
from noctaya_service.weights.safetensors_header import Tensor

_ARCHITECTURE: Final = "general.architecture"
_ALPHA: Final = "adapter.lora.alpha"
_TYPES: Final = {0: "F32", 1: "F16", 8: "Q8_0", 30: "BF16"}
"""Those that llama.cpp's converter writes for adapters."""


def check_gguf(adapter: Header, base: Header | None) -> int:
    """Return the adapter's rank. `base` has the shapes of all shards. Raises AdapterFault."""
    _check_metadata(adapter)
    changed = {name: _changed_shape(adapter, name) for name in _targets(adapter)}
    if base is not None:
        own, wanted = adapter.scalars.get(_ARCHITECTURE), base.scalars.get(_ARCHITECTURE)
        if own != wanted:
            raise wrong_base(f"its architecture is {own}, and the model's is {wanted}")
        for name, shape in changed.items():
            if name not in base.shapes:
                raise wrong_base(f"the model has no tensor {name}")
            if _padded(base.shapes[name]) != _padded(shape):
                raise wrong_base(f"its {name} has the shape {shape}, and the model's {base.shapes[name]}")
    return max(adapter.shapes[f"{name}.lora_b"][0] for name in changed)


def readable_tensors(adapter: Header) -> dict[str, Tensor]:
    """The tensors whose numbers can be checked."""
    return {
        name: Tensor(dtype=dtype, shape=adapter.shapes[name], start=start, size=size)
        for name, (start, size) in adapter.spans.items()
        if (dtype := _TYPES.get(adapter.types[name]))
    }


def _check_metadata(adapter: Header) -> None:
    if adapter.scalars.get("general.type") != "adapter":
        raise AdapterFault(Cause.NOT_AN_ADAPTER, "this GGUF file is no adapter; add it as a model of its own")
    if (kind := adapter.scalars.get("adapter.type")) != "lora":
        raise unsupported(f"it has the type {kind}")
    if "adapter.alora.invocation_tokens" in adapter.arrays:
        # The base would answer each prompt that lacks those tokens.
        raise AdapterFault(Cause.UNSUPPORTED, "it is an activated LoRA, which acts only on certain prompts")
    if not isinstance(adapter.scalars.get(_ALPHA, 0.0), float):
        raise AdapterFault(Cause.DAMAGED, f"its {_ALPHA} is no floating-point number")
    if not adapter.is_regular:
        raise AdapterFault(Cause.DAMAGED, "its tensors overlap, leave a gap, or have an unknown type")


def _targets(adapter: Header) -> list[str]:
    targets = set()
    for name in adapter.shapes:
        if name.endswith((".lora_a", ".lora_b")):
            targets.add(name.rpartition(".")[0])
        else:  # llama.cpp skips trained norms in silence, and fails on the rest
            raise unsupported(f"it replaces the tensor {name}")
    if not targets:
        raise AdapterFault(Cause.DAMAGED, "it has no tensors")
    return sorted(targets)


def _changed_shape(adapter: Header, name: str) -> tuple[int, ...]:
    """The shape of the product of a pair: inputs, outputs, and for experts their number."""
    first, second = (adapter.shapes.get(f"{name}.lora_{half}") for half in "ab")
    if not first or not second:
        raise AdapterFault(Cause.DAMAGED, f"it has only one of the two matrices for {name}")
    inputs, rank, *experts = _padded(first)
    second_rank, outputs, *second_experts = _padded(second)
    if name.endswith("token_embd.weight"):  # its first matrix is stored transposed
        rank, inputs, outputs = inputs, outputs, rank
    if not rank or (rank, experts) != (second_rank, second_experts):
        raise AdapterFault(Cause.DAMAGED, f"the two matrices for {name} don't agree on a rank")
    return (inputs, outputs, *first[2:])


def _padded(shape: tuple[int, ...]) -> tuple[int, ...]:
    return (*shape, 1, 1, 1, 1)[:4]
