"""A model as Hugging Face keeps it (safetensors) → the one file that llama.cpp reads, in 8 bits."""

import json
from pathlib import Path

from gguf import GGMLQuantizationType, GGUFWriter, SpecialVocab, TokenType, get_tensor_name_map
from gguf.constants import MODEL_ARCH
from gguf.quants import dequantize, quantize
from gguf.utility import SafetensorsLocal


def write_gguf(repository: Path, target: Path) -> None:
    """Convert a Llama whose tokenizer is SmolLM's; other models need llama.cpp's own converter."""
    config = json.loads((repository / "config.json").read_text())
    layers, heads = config["num_hidden_layers"], config["num_attention_heads"]
    writer = GGUFWriter(target, "llama")
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_block_count(layers)
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(heads)
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_rope_freq_base(config["rope_theta"])
    _add_tokenizer(writer, repository)
    names = get_tensor_name_map(MODEL_ARCH.LLAMA, layers)
    paired = {"q_proj": heads, "k_proj": config["num_key_value_heads"]}
    for name, stored in SafetensorsLocal(repository / "model.safetensors").tensors.items():
        kind = GGMLQuantizationType[stored.dtype]
        tensor = dequantize(stored.mmap_bytes(), kind).reshape(stored.shape)
        if count := paired.get(name.split(".")[-2]):
            # A position turns pairs of rows: there a row of each half of a head, here neighbours.
            tensor = tensor.reshape(count, 2, -1, stored.shape[1]).swapaxes(1, 2).reshape(stored.shape)
        kind = GGMLQuantizationType.Q8_0 if tensor.ndim == 2 else GGMLQuantizationType.F32
        weight = f"{names[name.removesuffix('.weight')]}.weight"
        writer.add_tensor(weight, quantize(tensor, kind), raw_dtype=kind)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def _add_tokenizer(writer: GGUFWriter, repository: Path) -> None:
    tokenizer = json.loads((repository / "tokenizer.json").read_text())
    special = {token["content"] for token in tokenizer["added_tokens"]}
    tokens = sorted(tokenizer["model"]["vocab"], key=tokenizer["model"]["vocab"].__getitem__)
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(tokens)
    writer.add_token_types([TokenType.CONTROL if token in special else TokenType.NORMAL for token in tokens])
    SpecialVocab(repository, load_merges=True).add_to_gguf(writer, quiet=True)
