"""How an engine uses memory. Each family states this, and the command's `fit` computes with it."""

from dataclasses import dataclass
from typing import Final

from noctaya_core.engine.description import Model

CHECKPOINTS: Final = 8
"""Copies of a sequence's windows and states that llama.cpp keeps on the host after a few requests."""
DEFAULT_PROMPT_CACHE: Final = 8 << 30
"""Bytes of RAM in which llama-server keeps earlier prompts, unless it is given a size."""
FREE_SHARE: Final = 0.95
"""The fraction for an engine that `counts_tokens`. It is high, so that the number of tokens decides."""
_GIB: Final = 1 << 30


@dataclass(frozen=True, kw_only=True)
class MemoryUse:
    """An engine's use of memory for one model, device and command line. Sizes are bytes."""

    share: float = 1
    """The part of each device that it takes by default."""
    least_free: float = 0
    """The part of each device that must be free at its start, unless it is given a smaller share."""
    measures_context: bool = False
    """Whether it finds the longest context that fits by itself."""
    device_overhead: int = _GIB
    """On each device, beside weights, cache and compute buffers."""
    host_overhead: int = 3 * _GIB // 2
    maps_host_weights: bool = False
    """Whether its owner has put weights on the host, which it can read from disk as it needs them."""
    spills: bool = False
    """Whether it keeps in host memory what the devices can't hold."""
    margin: int = 0
    """What a chosen context leaves free on each device. An engine that spills does so to keep it free."""
    can_be_bounded: bool = True
    """Whether flags can keep it within an estimate, whatever else is on its devices."""
    takes_uneven_split: bool = False
    """Whether each device can be given its own part of the layers."""
    takes_placement: bool = False
    """Whether flags set its margin, and an even split of its layers."""
    cache_step: int = 0
    """The unit in which the size of a cache for many contexts can be stated; 0 if the context decides."""
    counts_tokens: bool = False
    """Whether that size is stated in tokens, as its fraction is of the memory that is free at its start."""
    keeps_cache: bool = True
    keeps_prompts: bool = False
    """Whether it can use spare RAM for the caches of earlier prompts."""
    prompt_cache: int = 0
    """Bytes of `host_overhead` that those caches get without any spare RAM."""
    sizes_cpu_cache: bool = False
    """Whether the size of the KV cache must be stated on CPUs."""
    whole_windows: bool = False
    """Whether sliding-window layers keep the whole context too."""
    encoder_tokens: int = 0
    """The least room in the cache that it wants for the encoder of an encoder-decoder model."""
    slots: int = 1
    """Sequences that each get a window and a recurrent state at the start."""
    own_slots: tuple[int, ...] = ()
    """The numbers of slots, in rising order, that spare memory may give a context each."""
    checkpoints: int = CHECKPOINTS
    """Of all slots together."""
    can_share_context: bool = False
    """Whether slots that would each get a context can be told to share one."""
    max_sequences: int = 0
    """Its default for concurrent sequences, if it needs room for the recurrent states of them all."""
    batch: int = 512
    """Tokens in one pass through the model; 0 for as many as the context has."""
    scores_all_tokens: bool = False
    """Whether it keeps a score for each word of the vocabulary in RAM, for every token of a batch."""
    uses_ggml: bool = False
    """Whether it reserves compute buffers for a batch, and keeps the token embeddings on the host."""
    flash_attention: bool = True
    """Without it the compute buffers hold every attention score."""


def torch_memory(model: Model) -> MemoryUse:
    """The defaults of engines on PyTorch, whose activations are part of their overhead."""
    return MemoryUse(
        share=0.9, device_overhead=min(5 * _GIB // 2, _GIB + model.weights // 8), host_overhead=4 * _GIB
    )


def ggml_memory() -> MemoryUse:
    """The defaults of engines on ggml. The overhead is that of the driver, and of the server's process."""
    return MemoryUse(
        uses_ggml=True, spills=True, margin=_GIB, device_overhead=_GIB // 2, host_overhead=_GIB // 2
    )
