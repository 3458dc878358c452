"""Writes a Whisper checkpoint in the format of whisper.cpp, which is older than GGUF."""

import json
import struct
from pathlib import Path
from typing import Final

import numpy as np

from noctaya_small_models.bert_conversion import read_tensors

_MAGIC: Final = b"lmgg"
_HALF_PRECISION: Final = 1
_HEADER: Final = (
    "vocab_size",
    *("max_source_positions", "d_model", "encoder_attention_heads", "encoder_layers"),
    *("max_target_positions", "d_model", "decoder_attention_heads", "decoder_layers"),
    "num_mel_bins",
)
_RENAMED: Final = {
    "encoder.layer_norm": "encoder.ln_post",
    "final_layer_norm": "mlp_ln",
    "layer_norm": "ln",
    "layers": "blocks",
    "self_attn": "attn",
    "encoder_attn": "cross_attn",
    "q_proj": "query",
    "k_proj": "key",
    "v_proj": "value",
    "out_proj": "out",
    "fc1": "mlp.0",
    "fc2": "mlp.2",
    "embed_positions.weight": "positional_embedding",
    "embed_tokens": "token_embedding",
}
"""The parts of a tensor's name, which are replaced in this order."""


def write_whisper(repository: Path, target: Path) -> None:
    """Write the sizes, the mel filters, the vocabulary and the tensors."""
    config = json.loads((repository / "config.json").read_text())
    filters = np.array(
        json.loads((repository / "preprocessor_config.json").read_text())["mel_filters"], "<f4"
    )
    tokens = _tokens(repository)
    with target.open("wb") as file:
        file.write(_MAGIC + _integers(*(config[key] for key in _HEADER), _HALF_PRECISION))
        file.write(_integers(*filters.shape) + filters.tobytes())
        file.write(_integers(len(tokens)))
        file.writelines(_integers(len(token)) + token for token in tokens)
        file.writelines(_tensor(name, values) for name, values in read_tensors(repository).items())


def _tokens(repository: Path) -> list[bytes]:
    """Read the vocabulary, in which the characters from U+0100 on stand for the invisible bytes."""
    invisible = [byte for byte in range(256) if chr(byte) == " " or not chr(byte).isprintable()]
    table = dict(enumerate(invisible, start=0x100))
    ids = json.loads((repository / "vocab.json").read_bytes())
    return [token.translate(table).encode("latin-1") for token in sorted(ids, key=ids.get)]


def _tensor(name: str, values: np.ndarray) -> bytes:
    name = name.removeprefix("model.")
    for old, new in _RENAMED.items():
        name = name.replace(old, new)
    is_half = values.ndim > 1 and name.endswith(".weight")
    if name.startswith("encoder.conv") and name.endswith(".bias"):
        values = values.reshape(-1, 1)
    head = _integers(values.ndim, len(name), is_half, *reversed(values.shape))
    data: bytes = values.astype("<f2" if is_half else "<f4").tobytes()
    return head + name.encode() + data


def _integers(*numbers: int) -> bytes:
    return struct.pack(f"<{len(numbers)}i", *numbers)
