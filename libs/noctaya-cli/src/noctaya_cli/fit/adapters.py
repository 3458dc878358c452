"""The memory that an engine takes for the adapters of variants. Pure; sizes are bytes."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.adapters import MAX_RANK, MAX_SLOTS, RANK_BUDGET, RANKS, VLLM_SLOTS, slots_for
from noctaya_core.engine.description import Model
from noctaya_core.engine.settings import CommandLine, Option

_ASSUMED_RANK: Final = RANK_BUDGET // MAX_SLOTS
_SGLANG_SLOTS: Final = Option("--max-device-loras", "--max-loras-per-batch")
_SGLANG_DEFAULT_SLOTS: Final = 8
_VALUE: Final = 2
"""Adapters keep 16 bits, however their base is quantised."""


def with_variant_adapters(model: Model, family: Family, line: CommandLine, sizes: Sequence[int]) -> Model:
    """Add room for adapters whose files have these sizes, with 0 for an unknown one.

    For vLLM the result depends on neither their number nor their ranks. Otherwise a new adapter would change
    the planned context or cache, and so restart the engine.
    """
    if not sizes:
        return model
    rank = line.number(MAX_RANK) or _ASSUMED_RANK
    match family:
        case Family.VLLM:
            # Each slot has room for every expert, so eight of them can be half as large as the model.
            model = replace(model, adapter_slots=1 if model.experts > 1 else 0)
            slots = line.number(VLLM_SLOTS) or model.adapter_slots or slots_for(rank)
            size = slots * adapter_size(model, rank, with_experts=True)
        case Family.SGLANG:
            slots = line.number(_SGLANG_SLOTS) or _SGLANG_DEFAULT_SLOTS
            size = slots * adapter_size(model, rank)
        case Family.LLAMACPP:
            # It holds them all. A file that is too large for an adapter must not keep the model from running.
            usual, largest = adapter_size(model, RANKS[0]), adapter_size(model, RANKS[-1])
            size = sum(each if 0 < each <= largest else usual for each in sizes)
        case _:
            return model
    return replace(model, adapters=model.adapters + size)


def adapter_size(model: Model, rank: int, *, with_experts: bool = False) -> int:
    """Estimate an adapter of all linear layers. Each matrix adds its inputs and outputs for each rank."""
    attention = 4 * 2 * model.hidden_size
    feed_forward = 3 * (model.hidden_size + model.feed_forward)
    if with_experts and model.experts:
        feed_forward = 3 * model.experts * (model.hidden_size + model.expert_width)
    return _VALUE * rank * model.layer_count * (attention + feed_forward)
