"""Two small language models, an embedder, a reranker, a speech model, and a LoRA adapter."""

import json
import struct
import tempfile
from pathlib import Path
from typing import Final

import numpy as np
from noctaya_parts import ToolMissing
from noctaya_parts.cache import locked

from noctaya_small_models import weights
from noctaya_small_models.bert_conversion import write_bert_gguf
from noctaya_small_models.conversion import write_gguf
from noctaya_small_models.whisper_conversion import write_whisper

MAIN: Final = "main"
NEIGHBOUR: Final = "neighbour"
MODELS: Final = dict(zip((MAIN, NEIGHBOUR), weights.MODELS, strict=True))
"""The model of each service."""
EMBEDDER: Final = "sentence-transformers/all-MiniLM-L6-v2"
RERANKER: Final = "cross-encoder/ms-marco-MiniLM-L6-v2"
TRANSCRIBER: Final = "openai/whisper-tiny"
GGML: Final = "ggml.bin"
GGUF: Final = "model.gguf"
ADAPTER_RANK: Final = 8


def ensure_model(model: str) -> Path:
    """A cached folder with the model's repository and its GGUF or GGML file. Raises ToolMissing."""
    folder = weights.models_directory() / "repositories" / weights.folder_of(model)
    with locked(Path(f"{folder}.lock"), waiting=lambda: None):
        if not folder.exists():
            with tempfile.TemporaryDirectory(dir=folder.parent, prefix=".fetching-") as scratch:
                partial = Path(scratch, "repository")
                try:
                    weights.download(model, partial)
                except weights.WeightsUnavailable as error:
                    raise ToolMissing(str(error)) from error
                if model == TRANSCRIBER:
                    write_whisper(partial, partial / GGML)
                elif model in (EMBEDDER, RERANKER):
                    write_bert_gguf(partial, partial / GGUF)
                else:
                    write_gguf(partial, partial / GGUF)
                partial.rename(folder)
    return folder


def write_adapter(folder: Path) -> None:
    """A LoRA adapter for SmolLM2-135M in PEFT's format. Its weights are noise, which changes every answer."""
    layers, width, random = 30, 576, np.random.default_rng(0)
    header, data = {}, b""
    for layer in range(layers):
        for matrix, shape in {"A": (ADAPTER_RANK, width), "B": (width, ADAPTER_RANK)}.items():
            values = random.normal(scale=0.3, size=shape).astype("<f4").tobytes()
            name = f"base_model.model.model.layers.{layer}.self_attn.o_proj.lora_{matrix}.weight"
            header[name] = {"dtype": "F32", "shape": shape, "data_offsets": [len(data), len(data + values)]}
            data += values
    config = {"peft_type": "LORA", "r": ADAPTER_RANK, "lora_alpha": 8, "target_modules": ["o_proj"]}
    folder.mkdir()
    (folder / "adapter_config.json").write_text(json.dumps(config))
    encoded = json.dumps(header).encode()
    (folder / "adapter_model.safetensors").write_bytes(struct.pack("<Q", len(encoded)) + encoded + data)
