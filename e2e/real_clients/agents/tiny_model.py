"""A GGUF model that reads an agent's prompt in seconds on a CPU, and always gives the same answer."""

from importlib.resources import files
from itertools import product
from pathlib import Path
from string import ascii_lowercase

import numpy as np
from gguf import GGUFWriter, TokenType

ANSWER = "zzq"
WIDTH = 32
END = "</s>"
# With a token for each byte, an agent's instructions would fill the context.
PIECES = ["".join(piece) for size in (1, 2, 3) for piece in product(f"▁{ascii_lowercase}", repeat=size)]
TOKENS = {
    "<unk>": TokenType.UNKNOWN,
    **dict.fromkeys(("<s>", END), TokenType.CONTROL),
    **{f"<0x{byte:02X}>": TokenType.BYTE for byte in range(256)},
    **dict.fromkeys(PIECES, TokenType.NORMAL),
}


def write_model(target: Path) -> None:
    """Write a Llama with one layer."""
    template = files("noctaya_engine_contract").joinpath("tools.jinja").read_text()
    writer = GGUFWriter(target, "llama")
    writer.add_block_count(1)
    writer.add_context_length(131072)
    writer.add_embedding_length(WIDTH)
    writer.add_feed_forward_length(WIDTH)
    writer.add_head_count(1)
    writer.add_layer_norm_rms_eps(1e-6)
    writer.add_tokenizer_model("llama")
    writer.add_token_list(list(TOKENS))
    writer.add_token_types(list(TOKENS.values()))
    writer.add_token_scores([float(len(token)) for token in TOKENS])
    # A real model reads each tool's description, so a change in a description must cost the cache here too.
    writer.add_chat_template(template.replace("tool.function.name", "tool | tojson"))
    for name, tensor in _make_weights().items():
        writer.add_tensor(f"{name}.weight", tensor)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def _make_weights() -> dict[str, np.ndarray]:
    """Make weights with which END follows ANSWER, and ANSWER follows every other token."""
    answer, end = (list(TOKENS).index(token) for token in (ANSWER, END))
    unanswered, answered = np.eye(2, WIDTH, dtype=np.float32)
    embedding = np.tile(unanswered, (len(TOKENS), 1))
    embedding[answer] = answered
    output = np.zeros_like(embedding)
    output[answer], output[end] = 10 * unanswered, 10 * answered
    weights = {"token_embd": embedding, "output": output}
    for name in ("output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"):
        weights[name] = np.ones(WIDTH, np.float32)
    for name in ("attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"):
        weights[f"blk.0.{name}"] = np.zeros((WIDTH, WIDTH), np.float32)
    return weights
