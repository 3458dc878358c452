"""Replacements for functions of `vllm._cpu_ops`, with their names and arguments.

A batch is a flat list of tokens. `query_start_loc` has the offset of each request in it, and `idx_mapping`
has each request's row in the tensors that outlive the batch. Speculative decoding is not supported.
"""

from collections.abc import Iterator

import torch
from torch import Tensor
from vllm import ModelRegistry, _cpu_ops
from vllm.model_executor.layers.rotary_embedding.base import RotaryEmbedding
from vllm.model_executor.models.llama import LlamaForCausalLM


def register() -> None:
    for name, function in globals().items():
        if name.startswith("cpu_") or name.endswith("_cpu"):
            setattr(_cpu_ops, name, function)
    # On a processor with AMX, vLLM would choose compiled kernels for its matrices.
    torch.cpu._is_amx_tile_supported = lambda: False
    torch.ops._C.init_cpu_memory_env = lambda nodes: None
    torch.ops._C.compute_slot_mapping_kernel_impl = _map_encoder_slots
    RotaryEmbedding.forward_cpu = RotaryEmbedding.forward_native
    # With an empty cache, vLLM would start another Python to inspect the class of the tests' models.
    ModelRegistry.register_model("LlamaForCausalLM", LlamaForCausalLM)


def _requests(idx_mapping: Tensor, query_start_loc: Tensor) -> Iterator[tuple[int, int, int, int]]:
    """For each request: its index in the batch, its row, and the start and end of its tokens."""
    offsets = query_start_loc.tolist()
    for index, row in enumerate(idx_mapping.tolist()):
        yield index, row, offsets[index], offsets[index + 1]


def _map_encoder_slots(
    query_start_loc: Tensor, positions: Tensor, block_table: Tensor, slots: Tensor, block_size: int
) -> None:
    """Find each token's slot in the cache that an encoder has for one batch."""
    rows = torch.arange(len(block_table))
    compute_slot_mapping_cpu(block_table, slots, rows, query_start_loc, positions, block_size, True, -1)


def cpu_attn_get_scheduler_metadata(**_: object) -> None:
    """Attention below needs no plan of its work."""


def cpu_attn_reshape_and_cache(
    key: Tensor,
    value: Tensor,
    key_cache: Tensor,
    value_cache: Tensor,
    slots: Tensor,
    *_: object,
    **__: object,
) -> None:
    """Store each token's key and value in its slot of the cache; a negative slot is padding."""
    tokens = (slots[: len(key)] >= 0).nonzero()[:, 0]
    block_size = key_cache.shape[2]
    blocks, offsets = slots[tokens] // block_size, slots[tokens] % block_size
    key_cache[blocks, :, offsets] = key[tokens]
    value_cache[blocks, :, offsets] = value[tokens]


def cpu_attention_with_kv_cache(
    query: Tensor,
    key_cache: Tensor,
    value_cache: Tensor,
    output: Tensor,
    query_start_loc: Tensor,
    seq_lens: Tensor,
    scale: float,
    block_table: Tensor,
    causal: bool,
    **_: object,
) -> None:
    """Attention of each request's new tokens over its cached ones. An encoder's is not causal."""
    block_size = key_cache.shape[2]
    for index, length, start, end in _requests(seq_lens[: len(query_start_loc) - 1], query_start_loc):
        if (new := end - start) == 0:
            continue
        blocks = block_table[index, : -(-length // block_size)].long()
        keys, values = (
            cache[blocks].transpose(0, 1).flatten(1, 2)[None, :, :length]
            for cache in (key_cache, value_cache)
        )
        mask = torch.ones(new, length, dtype=torch.bool).tril(length - new) if causal and new > 1 else None
        attended = torch.nn.functional.scaled_dot_product_attention(
            query[start:end].transpose(0, 1)[None], keys, values, mask, scale=scale, enable_gqa=True
        )
        output[start:end] = attended[0].transpose(0, 1)


def gather_block_table_cpu(
    block_table: Tensor, output: Tensor, idx_mapping: Tensor, num_blocks: Tensor, *_: object
) -> None:
    """Copy the block lists of the batch's requests."""
    for index, row in enumerate(idx_mapping.tolist()):
        count = int(num_blocks[row])
        output[index, :count] = block_table[row, :count]


def compute_slot_mapping_cpu(
    block_table: Tensor,
    slots: Tensor,
    idx_mapping: Tensor,
    query_start_loc: Tensor,
    positions: Tensor,
    block_size: int,
    mapping_enabled: bool,
    pad_slot_id: int,
) -> None:
    """Find each token's slot in the cache."""
    slots.fill_(pad_slot_id)
    if mapping_enabled:
        for _, row, start, end in _requests(idx_mapping, query_start_loc):
            blocks = block_table[row, positions[start:end] // block_size].long()
            slots[start:end] = blocks * block_size + positions[start:end] % block_size


def prepare_prefill_inputs_cpu(
    input_ids: Tensor,
    next_prefill_tokens: Tensor,
    idx_mapping: Tensor,
    query_start_loc: Tensor,
    all_token_ids: Tensor,
    prefill_len: Tensor,
    num_computed_tokens: Tensor,
) -> None:
    """Put the next tokens of each unfinished prompt into the batch."""
    for _, row, start, end in _requests(idx_mapping, query_start_loc):
        computed = int(num_computed_tokens[row])
        if computed < prefill_len[row]:
            input_ids[start:end] = all_token_ids[row, computed : computed + end - start]


def prepare_pos_seq_lens_cpu(
    idx_mapping: Tensor,
    query_start_loc: Tensor,
    num_computed_tokens: Tensor,
    positions: Tensor,
    seq_lens: Tensor,
) -> None:
    """Compute each token's position and each request's length."""
    seq_lens.zero_()
    for index, row, start, end in _requests(idx_mapping, query_start_loc):
        computed = int(num_computed_tokens[row])
        seq_lens[index] = computed + end - start
        positions[start:end] = torch.arange(computed, computed + end - start)


def combine_sampled_and_draft_tokens_cpu(
    input_ids: Tensor,
    idx_mapping: Tensor,
    last_sampled_tokens: Tensor,
    query_start_loc: Tensor,
    seq_lens: Tensor,
    prefill_len: Tensor,
    *_: object,
) -> Tensor:
    """Put the last sampled tokens into the batch; returns the offsets of the tokens that need logits."""
    for index, row, _start, end in _requests(idx_mapping, query_start_loc):
        if seq_lens[index] > prefill_len[row]:
            input_ids[end - 1] = int(last_sampled_tokens[row])
    return query_start_loc[1 : len(idx_mapping) + 1].long() - 1


def post_update_cpu(
    idx_mapping: Tensor,
    num_computed_tokens: Tensor,
    last_sampled_tokens: Tensor,
    token_counts: Tensor | None,
    sampled_tokens: Tensor,
    num_sampled: Tensor,
    num_rejected: Tensor,
    query_start_loc: Tensor | None,
    all_token_ids: Tensor,
    total_len: Tensor,
) -> None:
    """Append the sampled tokens to their requests."""
    for index, row in enumerate(idx_mapping.tolist()):
        if row < 0:
            continue
        for token in sampled_tokens[index, : int(num_sampled[index])].tolist():
            last_sampled_tokens[row] = token
            all_token_ids[row, int(total_len[row])] = token
            total_len[row] += 1
            if token_counts is not None:
                token_counts[row, token] += 1
        new = 0 if query_start_loc is None else int(query_start_loc[index + 1] - query_start_loc[index])
        num_computed_tokens[row] += new - int(num_rejected[index])


def gumbel_sample_cpu(
    logits: Tensor,
    idx_mapping: Tensor,
    temperature: Tensor,
    seeds: Tensor,
    positions: Tensor,
    apply_temperature: bool,
    *_: object,
) -> Tensor:
    """A token for each request: the likeliest at temperature 0, else a random one. Seeds are ignored."""
    temperatures = temperature[idx_mapping.long()][:, None]
    scores = logits.float()
    if apply_temperature:
        scores = scores / torch.where(temperatures > 0, temperatures, 1)
    noise = torch.empty_like(scores).exponential_().clamp_min(1e-20).log()
    return (scores - (temperatures > 0) * noise).argmax(-1)


def apply_logit_bias_cpu(
    logits: Tensor,
    idx_mapping: Tensor,
    positions: Tensor,
    num_allowed_token_ids: Tensor,
    allowed_token_ids: Tensor,
    num_biases: Tensor,
    biased_token_ids: Tensor,
    biases: Tensor,
    min_lens: Tensor,
    num_stop_token_ids: Tensor,
    restore_when_all_masked: Tensor,
    stop_token_ids: Tensor,
    *_: object,
) -> None:
    """Apply `logit_bias` and `min_tokens`. `allowed_token_ids` is ignored."""
    for index, row in enumerate(idx_mapping.tolist()):
        logits[index, biased_token_ids[row, : num_biases[row]].long()] += biases[row, : num_biases[row]]
        if positions[index] + 1 < min_lens[row]:
            logits[index, stop_token_ids[row, : num_stop_token_ids[row]].long()] = float("-inf")


def get_prompt_logprobs_token_ids_cpu(
    num_tokens: int,
    query_start_loc: Tensor,
    idx_mapping: Tensor,
    num_computed_tokens: Tensor,
    all_token_ids: Tensor,
) -> Tensor:
    """For each token of the batch, the token that follows it in its prompt."""
    following = torch.zeros(num_tokens, dtype=torch.long)
    for _, row, start, end in _requests(idx_mapping, query_start_loc):
        tokens = all_token_ids[row, int(num_computed_tokens[row]) + 1 :][: end - start]
        following[start : start + len(tokens)] = tokens
    return following
