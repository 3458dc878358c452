"""LoRA adapters of noise for any model of the tests. Each seed gives other answers."""

import json
import struct
from collections.abc import Collection, Mapping
from pathlib import Path

import numpy as np
from gguf import GGUFWriter
from noctaya_service.weights.gguf_header import read_header

RANK = 8
Tensors = Mapping[str, np.ndarray]


def write_peft_adapter(
    folder: Path,
    base: Path,
    *,
    seed: int = 0,
    rank: int = RANK,
    modules: Collection[str] = ("o_proj",),
    scale: float = 0.3,
    **config: object,
) -> Path:
    """Write or retrain an adapter for the checkpoint in the folder `base`. `config` adds to its settings."""
    with (base / "model.safetensors").open("rb") as file:
        header = json.loads(file.read(struct.unpack("<Q", file.read(8))[0]))
    random, tensors = np.random.default_rng(seed), {}
    for name in _weights_of(modules, header):
        outputs, inputs = header[name]["shape"]
        module = f"base_model.model.{name.removesuffix('.weight')}"
        tensors[f"{module}.lora_A.weight"] = random.normal(scale=scale, size=(rank, inputs))
        tensors[f"{module}.lora_B.weight"] = random.normal(scale=scale, size=(outputs, rank))
    usual = {
        "peft_type": "LORA",
        "task_type": "CAUSAL_LM",
        "base_model_name_or_path": str(base),
        "r": rank,
        "lora_alpha": rank,
        "target_modules": list(modules),
    }
    write_safetensors(folder / "adapter_model.safetensors", tensors)
    (folder / "adapter_config.json").write_text(json.dumps(usual | config))
    return folder


def write_gguf_adapter(
    target: Path,
    base: Path,
    *,
    seed: int = 0,
    rank: int = RANK,
    modules: Collection[str] = ("attn_v", "attn_output"),
    scale: float = 0.3,
    base_repository: str = "",
) -> Path:
    """Write or retrain an adapter for the GGUF file `base`."""
    with base.open("rb") as file:
        header = read_header(file, base.stat().st_size)
    target.parent.mkdir(parents=True, exist_ok=True)
    writer = GGUFWriter(target, str(header.scalars["general.architecture"]))
    writer.add_type("adapter")
    writer.add_string("adapter.type", "lora")
    writer.add_float32("adapter.lora.alpha", rank)
    if base_repository:
        writer.add_base_model_repo_url(0, f"https://huggingface.co/{base_repository}")
    random = np.random.default_rng(seed)
    for name in _weights_of(modules, header.shapes):
        inputs, outputs = header.shapes[name]
        writer.add_tensor(f"{name}.lora_a", random.normal(scale=scale, size=(rank, inputs)).astype("<f4"))
        writer.add_tensor(f"{name}.lora_b", random.normal(scale=scale, size=(outputs, rank)).astype("<f4"))
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    return target


def write_tiny_checkpoint(folder: Path, *, width: int = 16, layers: int = 2) -> Path:
    """Write a base of a few kilobytes for the stub. It has a Llama's attention, and no engine can run it."""
    tensors = {"model.embed_tokens.weight": np.zeros((32, width))}
    for layer in range(layers):
        for part in "qkvo":
            tensors[f"model.layers.{layer}.self_attn.{part}_proj.weight"] = np.zeros((width, width))
    config = {
        "architectures": ["LlamaForCausalLM"],
        "model_type": "llama",
        "hidden_size": width,
        "intermediate_size": width,
        "num_hidden_layers": layers,
        "num_attention_heads": 1,
        "max_position_embeddings": 2048,
        "vocab_size": 32,
    }
    write_safetensors(folder / "model.safetensors", tensors)
    (folder / "config.json").write_text(json.dumps(config))
    return folder


def write_safetensors(target: Path, tensors: Tensors) -> None:
    """Write tensors with 32 bits for each number."""
    header, data = {}, bytearray()
    for name, tensor in tensors.items():
        start = len(data)
        data += tensor.astype("<f4").tobytes()
        header[name] = {"dtype": "F32", "shape": tensor.shape, "data_offsets": [start, len(data)]}
    encoded = json.dumps(header).encode()
    encoded += b" " * (-len(encoded) % 8)
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(struct.pack("<Q", len(encoded)) + encoded + data)


def _weights_of(modules: Collection[str], names: Collection[str]) -> list[str]:
    endings = tuple(f".{module}.weight" for module in modules)
    return sorted(name for name in names if f".{name}".endswith(endings))
