"""A Llama of two layers with random weights, which vLLM starts and runs with little work."""

import json
import shutil
from pathlib import Path

import numpy as np

from .adapters import write_safetensors
from .catalogue import MAIN, MODELS, ensure_model

WIDTH, LAYERS, HEADS = 128, 2, 2
ATTENTION = ("q_proj", "k_proj", "v_proj", "o_proj")
FEED_FORWARD = ("gate_proj", "up_proj", "down_proj")


def write_random_checkpoint(folder: Path) -> Path:
    """Write it with SmolLM2's tokenizer and chat template."""
    source = ensure_model(MODELS[MAIN])
    config = json.loads((source / "config.json").read_text()) | {
        "hidden_size": WIDTH,
        "intermediate_size": WIDTH,
        "num_hidden_layers": LAYERS,
        "num_attention_heads": HEADS,
        "num_key_value_heads": HEADS,
        "torch_dtype": "float32",
    }
    random = np.random.default_rng(0)
    tensors = {
        "model.embed_tokens.weight": random.normal(scale=0.1, size=(config["vocab_size"], WIDTH)),
        "model.norm.weight": np.ones(WIDTH),
    }
    modules = [f"self_attn.{name}" for name in ATTENTION] + [f"mlp.{name}" for name in FEED_FORWARD]
    for layer in range(LAYERS):
        for module in modules:
            tensors[f"model.layers.{layer}.{module}.weight"] = random.normal(scale=0.1, size=(WIDTH, WIDTH))
        for norm in ("input_layernorm", "post_attention_layernorm"):
            tensors[f"model.layers.{layer}.{norm}.weight"] = np.ones(WIDTH)
    write_safetensors(folder / "model.safetensors", tensors)
    (folder / "config.json").write_text(json.dumps(config))
    for name in ("tokenizer.json", "tokenizer_config.json"):
        shutil.copyfile(source / name, folder / name)
    return folder
