"""The cache of an encoder-decoder model holds what vLLM asks for at its start."""

import math
from typing import Any

import pytest
from noctaya_cli.fit.bounds import bounded
from noctaya_core.engine.description import Device

from .models import VLLM, card, checkpoint, fitted

BLOCK = 128
"""Tokens; the largest block that vLLM uses for these models."""


def whisper(layers: int, width: int) -> dict[str, Any]:
    sizes = {"decoder_layers": layers, "d_model": width, "decoder_attention_heads": width // 64}
    return {"model_type": "whisper", "max_source_positions": 1500, "max_target_positions": 448, **sizes}


DECODER = {"hidden_size": 1024, "num_attention_heads": 8}
CANARY = {"decoder_config": DECODER | {"num_hidden_layers": 8, "max_position_embeddings": 1024}}
COHERE = {"transf_decoder": {"config_dict": DECODER | {"num_layers": 8, "max_sequence_length": 1024}}}
PARSE = {"decoder": DECODER | {"decoder_layers": 10}, "max_sequence_length": 9000, "is_encoder_decoder": True}


@pytest.mark.parametrize(
    ("config", "layers", "width", "context"),
    [
        (whisper(4, 384), 4, 384, 448),
        (whisper(12, 768), 12, 768, 448),
        (whisper(32, 1280), 32, 1280, 448),
        (whisper(4, 1280) | {"num_hidden_layers": 32}, 4, 1280, 448),
        ({"model_type": "canary"} | CANARY, 8, 1024, 1024),
        ({"model_type": "cohere_asr"} | COHERE, 8, 1024, 1024),
        ({"model_type": "nemotron_parse"} | PARSE, 10, 1024, 9000),
    ],
)
@pytest.mark.parametrize(
    ("cards", "args", "batch"),
    [
        ((), "", 2048),
        ((), "--max-num-batched-tokens 1500", 1500),
        ((card(24),), "", 2048),
        ((card(24),), "--performance-mode throughput", 4096),
        ((card(80),), "", 8192),
        ((card(180),), "", 16_384),
    ],
)
def test_the_least_cache_holds_a_context_and_a_batch_of_the_encoder(
    *,
    config: dict[str, Any],
    layers: int,
    width: int,
    context: int,
    cards: tuple[Device, ...],
    args: str,
    batch: int,
) -> None:
    alone = fitted(checkpoint(config, 1), VLLM, *cards, args=args)
    assert alone.context == context
    # vLLM holds one block back.
    blocks = math.ceil(context / BLOCK) + math.ceil(max(batch, context) / BLOCK) + 1
    needed = blocks * BLOCK * layers * 2 * width * 2
    assert needed <= bounded(alone, context).choice.cache < 1.5 * needed
