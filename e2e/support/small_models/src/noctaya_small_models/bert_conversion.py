"""Conversion of a BERT embedder or reranker from safetensors to GGUF, in 16 bits."""

import json
from pathlib import Path

import numpy as np
from gguf import GGUFWriter, LlamaFileType, PoolingType, SpecialVocab, TokenType, get_tensor_name_map
from gguf.constants import MODEL_ARCH
from gguf.utility import SafetensorsLocal

# llama.cpp's converter drops BERT's pooler, although the classifier was trained on its output.
# Under the names of RoBERTa's head, which computes the same, the engine applies both.
HEAD = {"pooler.dense": "classifier.dense", "classifier": "classifier.out_proj"}
POSITIONS = "embeddings.position_embeddings.weight"
ALWAYS_32_BITS = ("position_embd", "token_types")


def read_tensors(repository: Path) -> dict[str, np.ndarray]:
    """The 32-bit weights of a checkpoint, by their names without the prefix `bert.`."""
    return {
        name.removeprefix("bert."): stored.mmap_bytes().view("<f4").reshape(stored.shape)
        for name, stored in SafetensorsLocal(repository / "model.safetensors").tensors.items()
        if stored.dtype == "F32"
    }


def write_bert_gguf(repository: Path, target: Path, *, context: int = 0) -> None:
    """Convert with the keys that llama.cpp's converter writes: a reranker states no pooling type.

    A `context` beyond the model's own repeats its positions, and changes nothing for shorter inputs.
    """
    config = json.loads((repository / "config.json").read_text())
    context = context or config["max_position_embeddings"]
    labels = list(config.get("id2label", {}).values())
    writer = GGUFWriter(target, "bert")
    writer.add_type("model")
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_context_length(context)
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_layer_norm_eps(config["layer_norm_eps"])
    writer.add_file_type(LlamaFileType.MOSTLY_F16)
    writer.add_causal_attention(False)
    if labels:
        writer.add_classifier_output_labels(labels)
    else:
        pooling = json.loads((repository / "1_Pooling/config.json").read_text())
        writer.add_pooling_type(PoolingType.MEAN if pooling["pooling_mode_mean_tokens"] else PoolingType.CLS)
    writer.add_token_type_count(config["type_vocab_size"])
    _add_tokenizer(writer, repository)
    names = get_tensor_name_map(MODEL_ARCH.BERT, config["num_hidden_layers"])
    tensors = read_tensors(repository)
    tensors[POSITIONS] = np.resize(tensors[POSITIONS], (context, config["hidden_size"]))
    for name, tensor in tensors.items():
        module, _, suffix = name.rpartition(".")
        if module in HEAD and not labels:
            continue
        renamed = names[HEAD.get(module, module)]
        exact = tensor.ndim == 1 or renamed in ALWAYS_32_BITS
        writer.add_tensor(f"{renamed}.{suffix}", np.array(tensor, np.float32 if exact else np.float16))
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def _add_tokenizer(writer: GGUFWriter, repository: Path) -> None:
    tokenizer = json.loads((repository / "tokenizer.json").read_text())
    special = {token["content"] for token in tokenizer["added_tokens"]}
    tokens = sorted(tokenizer["model"]["vocab"], key=tokenizer["model"]["vocab"].__getitem__)
    # WordPiece marks the pieces that continue a word, llama.cpp those that begin one.
    pieces = [
        token if token in special else token[2:] if token.startswith("##") else f"▁{token}"
        for token in tokens
    ]
    writer.add_tokenizer_model("bert")
    writer.add_tokenizer_pre("jina-v2-en")  # the converter's name for this vocabulary
    writer.add_token_list(pieces)
    writer.add_token_types([TokenType.CONTROL if token in special else TokenType.NORMAL for token in tokens])
    kinds = ("bos", "eos", "unk", "sep", "pad", "mask")  # the default adds `cls`, which has no key
    SpecialVocab(repository, special_token_types=kinds).add_to_gguf(writer, quiet=True)
