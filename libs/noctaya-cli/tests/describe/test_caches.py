"""Each layer's cache is counted by its kind."""

from pathlib import Path
from typing import Any

import pytest
from noctaya_core.engine.description import Model

from .folders import checkpoint, described, gguf

BASE = {"num_hidden_layers": 12, "num_attention_heads": 16, "num_key_value_heads": 4, "hidden_size": 2048}
MAMBA = {
    "mamba_d_state": 128,
    "mamba_n_heads": 64,
    "mamba_d_head": 64,
    "mamba_n_groups": 1,
    "mamba_d_conv": 4,
}
MAMBA_STATE = 2 * (3 * (4096 + 256) + 4096 * 128)
GEMMA_4 = {"model_type": "gemma4_text", "head_dim": 256, "sliding_window": 1024}
CONFIGS = {
    "plain": ({}, {("full", 12, 1024)}),
    "unused window": ({"sliding_window": 99, "use_sliding_window": False}, {("full", 12, 1024)}),
    "mistral": ({"model_type": "mistral", "sliding_window": 4096}, {("window 4096", 12, 1024)}),
    "gemma 2": (
        {"model_type": "gemma2", "sliding_window": 4096},
        {("window 4096", 6, 1024), ("full", 6, 1024)},
    ),
    "gemma 3 by its defaults": (
        {"text_config": {"model_type": "gemma3_text", "sliding_window": 1024}},
        {("window 1024", 10, 2048), ("full", 2, 2048)},
    ),
    "gemma 3n shares": (
        {"model_type": "gemma3n_text", "sliding_window": 512, "num_kv_shared_layers": 7},
        {("window 512", 4, 1024), ("full", 1, 1024)},
    ),
    "gemma 4": (GEMMA_4 | {"num_global_key_value_heads": 1}, {("window 1024", 10, 2048), ("full", 2, 1024)}),
    "gemma 4 by layer": (
        GEMMA_4
        | {"per_layer_config": {key: {"head_dim": 384, "num_key_value_heads": 1} for key in ("05", "11")}},
        {("window 1024", 10, 2048), ("full", 2, 768)},
    ),
    "llama 4": ({"model_type": "llama4_text"}, {("window 8192", 9, 1024), ("full", 3, 1024)}),
    "deepseek": ({"kv_lora_rank": 512, "qk_rope_head_dim": 64}, {("latent", 12, 576)}),
    "deepseek-v4": (
        {"compress_ratios": [0, 4, 128] * 4, "head_dim": 512, "sliding_window": 128},
        {("window 128", 12, 512), ("latent", 4, 128), ("latent", 4, 4)},
    ),
    "qwen3-next": (
        {
            "model_type": "qwen3_next",
            "linear_num_value_heads": 32,
            "linear_num_key_heads": 16,
            "linear_key_head_dim": 128,
            "linear_value_head_dim": 128,
        },
        {("full", 3, 1024), ("recurrent", 9, 2 * (3 * 8192 + 32 * 128 * 128))},
    ),
    "kimi linear": (
        {
            "kv_lora_rank": 512,
            "qk_rope_head_dim": 64,
            "linear_attn_config": {"full_attn_layers": [4, 8, 12], "num_heads": 32, "head_dim": 128},
        },
        {("latent", 3, 576), ("recurrent", 9, 2 * 3 * 3 * 4096 + 4 * 32 * 128 * 128)},
    ),
    "nemotron-h": (
        {
            "model_type": "nemotron_h",
            "hybrid_override_pattern": "M-M-M*EMEM*-",
            "ssm_state_size": 128,
            "mamba_num_heads": 64,
            "mamba_head_dim": 64,
            "n_groups": 8,
        },
        {("full", 2, 1024), ("recurrent", 5, 2 * 3 * 6144 + 4 * 4096 * 128)},
    ),
    "granite 4": (
        MAMBA | {"layer_types": ["mamba"] * 11 + ["attention"]},
        {("full", 1, 1024), ("recurrent", 11, MAMBA_STATE)},
    ),
    "jamba": (
        {"attn_layer_period": 8, "attn_layer_offset": 0, "mamba_d_state": 16},
        {("full", 2, 1024), ("recurrent", 10, 2 * 4096 * (3 + 16))},
    ),
    "falcon-h1": (MAMBA | {"model_type": "falcon_h1"}, {("full", 12, 1024), ("recurrent", 12, MAMBA_STATE)}),
    "lfm2": (
        {"full_attn_idxs": [2, 5], "conv_L_cache": 3},
        {("full", 2, 1024), ("recurrent", 10, 2 * 2 * 2048)},
    ),
    "searched": (
        {"block_configs": [{"attention": {"n_heads_in_group": 8}}, {"attention": {"no_op": True}}] * 6},
        {("full", 6, 512)},
    ),
    "encoder": ({"model_type": "bert"}, set()),
}
HEADER = {
    "block_count": 12,
    "embedding_length": 2048,
    "attention.head_count": 16,
    "attention.head_count_kv": 4,
}
SSM = {"ssm.conv_kernel": 4, "ssm.inner_size": 4096, "ssm.state_size": 128, "ssm.group_count": 8}
SSM_STATE = 4 * (3 * 6144 + 4096 * 128)
KV, WINDOW = "attention.head_count_kv", "attention.sliding_window"
HEADERS = [
    ("llama", {}, {("full", 12, 1024)}),
    ("phi3", {WINDOW: 2047}, {("full", 12, 1024)}),
    ("gpt-oss", {WINDOW: 128}, {("window 128", 6, 1024), ("full", 6, 1024)}),
    ("gemma3n", {WINDOW: 512, "block_count": 35}, {("window 512", 16, 1024), ("full", 4, 1024)}),
    (
        "gemma4",
        {
            WINDOW: 1024,
            f"{WINDOW}_pattern": [True, True, False] * 4,
            KV: [8, 8, 2] * 4,
            "attention.shared_kv_layers": 3,
            "attention.key_length": 512,
            "attention.value_length": 512,
            "attention.key_length_swa": 256,
            "attention.value_length_swa": 256,
        },
        {("window 1024", 6, 4096), ("full", 3, 2048)},
    ),
    ("llama4", {}, {("window 8192", 9, 1024), ("full", 3, 1024)}),
    ("llama4", {WINDOW: 0}, {("full", 12, 1024)}),
    (
        "deepseek2",
        {KV: 1, "attention.key_length": 576, "attention.key_length_mla": 192},
        {("latent", 12, 576)},
    ),
    ("glm4moe", {"nextn_predict_layers": 1}, {("full", 11, 1024)}),
    ("qwen35", SSM, {("full", 3, 1024), ("recurrent", 9, SSM_STATE)}),
    ("granitehybrid", SSM | {KV: [0] * 11 + [4]}, {("full", 1, 1024), ("recurrent", 11, SSM_STATE)}),
    (
        "nemotron_h",
        SSM | {KV: [0, 0, 4] * 4, "feed_forward_length": [0, 99, 0] * 4},
        {("full", 4, 1024), ("recurrent", 4, SSM_STATE)},
    ),
    ("falcon-h1", SSM, {("full", 12, 1024), ("recurrent", 12, SSM_STATE)}),
    ("mamba2", SSM, {("recurrent", 12, SSM_STATE)}),
    (
        "lfm2",
        {KV: [0, 0, 4] * 4, "shortconv.l_cache": 3},
        {("full", 4, 1024), ("recurrent", 8, 4 * 2 * 2048)},
    ),
    ("deci", {KV: [0, 4] * 6}, {("full", 6, 1024)}),
    ("bert", {}, set()),
]


def caches(model: Model) -> set[tuple[str, int, int]]:
    return {
        (f"{each.kind} {each.window or ''}".strip(), each.count, each.token_values or each.state)
        for each in model.layers
    }


@pytest.mark.parametrize(("config", "expected"), CONFIGS.values(), ids=CONFIGS)
def test_of_a_checkpoint(tmp_path: Path, config: dict[str, Any], expected: set[Any]) -> None:
    assert caches(described(tmp_path, checkpoint(BASE | config))) == expected


@pytest.mark.parametrize(("architecture", "own", "expected"), HEADERS, ids=[each[0] for each in HEADERS])
def test_of_a_gguf_file(tmp_path: Path, architecture: str, own: dict[str, Any], expected: set[Any]) -> None:
    assert caches(described(tmp_path, {"m.gguf": gguf(architecture, HEADER | own)})) == expected


def test_an_unknown_kind_counts_as_full_attention_and_is_named(tmp_path: Path) -> None:
    model = described(tmp_path, checkpoint(BASE | {"layer_types": ["novel"] * 12}))
    assert caches(model) == {("full", 12, 1024)}
    assert "unknown kind novel" in model.notes[-1]
