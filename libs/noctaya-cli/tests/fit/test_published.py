"""Estimates against published figures; docs/internals/estimates.md names the sources."""

from dataclasses import replace
from typing import Any

import pytest
from noctaya_cli.models.describe import describe
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_core.engine.description import Model

from ..deploy.samples import LLAMA_8B, LLAMA_70B, config
from .models import HYBRID, LLAMACPP, VLLM, card, checkpoint, fitted, gguf_listing


def gemma_4(layers: int, *, shared: int, period: int, kv_heads: int, width: int) -> Model:
    listing = gguf_listing(
        "gemma4",
        5,
        block_count=layers,
        context_length=131_072,
        embedding_length=width,
        attention__head_count=8,
        attention__head_count_kv=kv_heads,
        attention__shared_kv_layers=shared,
        attention__key_length=512,
        attention__value_length=512,
        attention__key_length_swa=256,
        attention__value_length_swa=256,
        attention__sliding_window=512,
        attention__sliding_window_pattern=tuple((layer + 1) % period != 0 for layer in range(layers)),
    )
    return replace(describe(listing), vocabulary=262_144)


GEMMA_4_E4B = gemma_4(42, shared=18, period=6, kv_heads=2, width=2560)
GEMMA_4_E2B = gemma_4(35, shared=20, period=5, kv_heads=1, width=1536)


@pytest.mark.parametrize(
    ("settings", "tokens", "published"),
    [
        pytest.param(LLAMA_8B, 128_000, 15.62 * GIB, id="Llama 3.1 8B"),
        pytest.param(LLAMA_70B, 128_000, 39.06 * GIB, id="Llama 3.1 70B"),
        pytest.param(config(126, 128, 8, 16_384, 131_072), 1, 516_096, id="Llama 3.1 405B"),
        pytest.param(
            config(80, 64, 8, 8192, 32_768, sliding_window=131_072, use_sliding_window=False),
            1,
            327_680,
            id="Qwen2.5 72B",
        ),
        pytest.param(
            config(61, 128, 128, 7168, 163_840, kv_lora_rank=512, qk_rope_head_dim=64),
            1,
            70_272,
            id="DeepSeek-V3",
        ),
        pytest.param(
            config(62, 96, 8, 6144, 262_144, head_dim=128), 262_144, 62.00 * GIB, id="Qwen3-Coder 480B-A35B"
        ),
    ],
)
def test_the_kv_cache_is_the_published_one(settings: dict[str, Any], tokens: int, published: float) -> None:
    assert fitted(checkpoint(settings, 1), VLLM, card(80)).layout.cache(tokens) == pytest.approx(
        published, rel=0.001
    )


@pytest.mark.parametrize(("device", "left"), [(23.58, 3.81), (79.22, 53.29)])
def test_the_room_for_the_cache_is_what_vllm_logged(device: float, left: float) -> None:
    layout = fitted(checkpoint(LLAMA_8B, 14.96), VLLM, card(device), version=(0, 6)).layout
    assert (layout.available - layout.estimate(0).main.total) / GIB == pytest.approx(left, rel=0.02)


def test_a_hybrid_has_the_cache_and_no_more_sequences_than_vllm_logged() -> None:
    pair = fitted(HYBRID, VLLM, card(80), card(80), args="-tp 2")
    assert pair.estimate.devices[0] == pair.estimate.devices[1]
    assert pair.layout.cache(123_399) / 2 / GIB == pytest.approx(3.86, rel=0.01)
    assert 100 < fitted(HYBRID, VLLM, card(79.6), version=(0, 25)).choice.max_sequences <= 614


def test_gemma_4_has_the_cache_and_the_buffers_that_llamacpp_logged() -> None:
    need = fitted(GEMMA_4_E4B, LLAMACPP, card(24), context=20_224, args="-np -1").estimate.devices[0]
    assert need.cache == (316 + 100) * MIB
    assert need.buffers / MIB == pytest.approx(517, rel=0.01)
    layout = fitted(GEMMA_4_E2B, LLAMACPP, card(24), args="-np -1").layout
    assert layout.cache(16_384) - 2 * (layout.cache(16_384) - layout.cache(8192)) == 30 * MIB
    assert layout.buffers(8192) / MIB == pytest.approx(515, rel=0.01)


def test_each_stated_slot_of_llamacpp_has_a_cache_of_its_own() -> None:
    one, four = (fitted(GEMMA_4_E4B, LLAMACPP, card(24), context=8192, args=args) for args in ("", "-np 4"))
    assert (four.context, four.estimate.main.cache) == (8192, 4 * one.estimate.main.cache)
    # llama-server's own fitting would divide the model's limit among the slots.
    assert not fitted(GEMMA_4_E4B, LLAMACPP, card(24), args="-np 4").choice.context_is_minimum


@pytest.mark.parametrize(
    ("layers", "inner", "slots", "logged"), [(64, 6144, 2, 299.25), (32, 4096, 1, 50.25)]
)
def test_recurrent_states_are_those_that_llamacpp_logged(
    layers: int, inner: int, slots: int, logged: float
) -> None:
    listing = gguf_listing(
        "qwen35",
        5,
        block_count=layers,
        context_length=262_144,
        embedding_length=4096,
        full_attention_interval=4,
        attention__head_count=16,
        attention__head_count_kv=4,
        ssm__conv_kernel=4,
        ssm__state_size=128,
        ssm__group_count=16,
        ssm__inner_size=inner,
    )
    assert fitted(describe(listing), LLAMACPP, card(24), args=f"-np {slots}").layout.cache(0) / MIB == logged
