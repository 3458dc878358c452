"""Weights, context, templates and remote code, and files that are damaged."""

import struct
from pathlib import Path
from typing import Any

import pytest
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.describe import describe
from noctaya_cli.models.on_disk.local_listing import list_path
from noctaya_core.engine.description import Format

from ..gguf_files import gguf_bytes
from .folders import checkpoint, described, gguf

POINTER = b"version https://git-lfs.github.com/spec/v1\noid sha256:" + b"0" * 64 + b"\nsize 123456789\n"
WHOLE = gguf("llama", {"tokenizer.ggml.tokens": ["a"] * 50}, {"token_embd.weight": 64, "output.weight": 640})
SHARDS = {"model-00001-of-00002.safetensors": 30, "model-00002-of-00002.safetensors": 20}
INDEX = {"model.safetensors.index.json": {"weight_map": dict(zip("ab", SHARDS, strict=True))}}
HEADER = b'{"__metadata__": {}, "w": {"data_offsets": [0, 40]}}'
TENSORS = struct.pack("<Q", len(HEADER)) + HEADER + bytes(40)
CODE = {"auto_map": {"AutoConfig": "a.B"}}
BERT = {"architectures": ["BertModel"], "model_type": "bert", "max_position_embeddings": 514}


@pytest.mark.parametrize(
    ("files", "stored", "weights"),
    [
        (
            SHARDS | {"consolidated.safetensors": 51, "original/model.safetensors": 52},
            Format.TRANSFORMERS,
            50,
        ),
        ({"model.safetensors": 5, "model.fp32-00001-of-00001.safetensors": 9}, Format.TRANSFORMERS, 5),
        ({"pytorch_model.bin": 5, "training_args.bin": 1, "onnx/model.onnx": 9}, Format.TRANSFORMERS, 5),
        ({"onnx/model.onnx": 1, "onnx/model.onnx_data": 4, "onnx/model_int8.onnx": 9}, Format.ONNX, 5),
    ],
)
def test_one_copy_of_the_weights_counts(
    tmp_path: Path, files: dict[str, int], stored: Format, weights: int
) -> None:
    model = described(tmp_path, {"config.json": BERT, **files})
    assert (model.format, model.weights) == (stored, weights)


@pytest.mark.parametrize(
    ("files", "weights"),
    [
        ({"model-00001-of-00003.safetensors": 9}, 50),
        ({"model-00001-of-00003.safetensors": TENSORS[:-1]}, 50),
        ({"model.safetensors": 51, "ema.safetensors": 52}, 50),
        ({"head.safetensors": 1, "model.safetensors.index.json": {"weight_map": {"a": "gone"}}}, 51),
        ({"head.safetensors": 1, "model.safetensors.index.json": {"weight_map": {"a": []}}}, 51),
    ],
)
def test_a_sound_index_says_which_weights_count(tmp_path: Path, files: dict[str, Any], weights: int) -> None:
    assert described(tmp_path, {"config.json": BERT, **SHARDS, **INDEX, **files}).weights == weights


def test_mistrals_own_layout(tmp_path: Path) -> None:
    params = {"dim": 4096, "n_layers": 32, "n_heads": 32, "n_kv_heads": 8}
    model = described(tmp_path, {"params.json": params, "consolidated.safetensors": 7})
    assert (model.format, model.task, model.weights) == (Format.MISTRAL, "generate", 7)
    assert [(each.count, each.token_values) for each in model.layers] == [(32, 2048)]


@pytest.mark.parametrize(
    ("config", "files", "context"),
    [
        (BERT | {"model_type": "roberta"}, {}, 512),
        ({"max_position_embeddings": 8192.0}, {}, 8192),
        (BERT, {"sentence_bert_config.json": {"max_seq_length": 256}}, 256),
        (
            BERT | {"position_embedding_type": "absolute"},
            {"tokenizer_config.json": {"model_max_length": 99}},
            99,
        ),
        ({"max_position_embeddings": 4096, "rope_scaling": {"type": "linear", "factor": 4.0}}, {}, 16384),
        ({"max_position_embeddings": 4096, "rope_scaling": {"type": "yarn", "factor": 4.0}}, {}, 4096),
        ({"text_config": {"model_type": "gemma3_text", "rope_scaling": {"factor": 8.0}}}, {}, 131072),
    ],
)
def test_the_usable_context(
    tmp_path: Path, config: dict[str, Any], files: dict[str, Any], context: int
) -> None:
    assert described(tmp_path, checkpoint(config) | files).max_context == context


@pytest.mark.parametrize(
    ("config", "files", "needed"),
    [
        (CODE | {"model_type": "internlm2"}, {}, True),
        (CODE | {"model_type": "new"}, {}, True),
        (CODE | {"model_type": "phi3"}, {}, False),
        ({"model_type": "novel", "auto_map": {"AutoModel": "a.B"}}, {}, False),
        ({"model_type": "deepseek_v3"}, {"tokenizer_config.json": CODE}, True),
        ({"model_type": "qwen2"}, {"tokenizer_config.json": CODE, "tokenizer.json": {}}, False),
    ],
)
def test_remote_code(tmp_path: Path, config: dict[str, Any], files: dict[str, Any], needed: bool) -> None:
    assert described(tmp_path, checkpoint(config) | files).needs_remote_code is needed


@pytest.mark.parametrize(
    "files",
    [
        {"tokenizer_config.json": {"chat_template": "right"}},
        {"tokenizer_config.json": {"chat_template": "old"}, "chat_template.jinja": b"right"},
        {"tokenizer_config.json": 99, "chat_template.json": {"chat_template": "right"}},
        {
            "tokenizer_config.json": {
                "chat_template": [
                    {"name": "default", "template": "x"},
                    {"name": "tool_use", "template": "right"},
                ]
            }
        },
    ],
)
def test_the_chat_template_is_the_one_that_requests_with_tools_get(
    tmp_path: Path, files: dict[str, Any]
) -> None:
    assert described(tmp_path, checkpoint({}) | files).chat_template == "right"


def test_a_split_mixture_with_a_projector(tmp_path: Path) -> None:
    own = {
        "tokenizer.chat_template": "x" * 5000,
        "tokenizer.ggml.tokens": ["token"] * 20_000,
        "expert_count": 8,
    }
    files = {
        "m-Q4_0-00001-of-00002.gguf": gguf(
            "llama", own, {"token_embd.weight": 64, "blk.0.ffn_up_exps.weight": 320}
        ),
        "m-Q4_0-00002-of-00002.gguf": gguf_bytes({}, {"blk.1.ffn_up_exps.weight": 640, "output.weight": 32}),
        "mmproj.gguf": gguf_bytes({"clip.has_vision_encoder": True}),
    }
    model = described(tmp_path, files)
    assert (model.expert_weights, model.input_weights, model.ties_embeddings) == (960, 64, False)
    assert (model.weights + model.projector, model.sees_images) == (sum(map(len, files.values())), True)
    assert (model.vocabulary, len(model.chat_template), model.quantization) == (20_000, 5000, "Q4_0")
    assert not described(tmp_path, {"mmproj.gguf": gguf_bytes({"clip.has_audio_encoder": True})}).sees_images
    alone = describe(list_path(tmp_path / "m-Q4_0-00002-of-00002.gguf"))
    assert (alone.name, alone.weights) == ("m-Q4_0", model.weights)


@pytest.mark.parametrize(
    ("files", "note"),
    [
        (checkpoint({"architectures": ["Novel"]}), "the task of the architecture Novel is unknown"),
        (checkpoint(BERT) | {"tokenizer_config.json": 9}, "tokenizer_config.json can't be read"),
        ({"m.gguf": gguf("novel", {})}, "don't state its context or the size of its cache"),
        ({"m.gguf": b"GGUF" + struct.pack("<I", 4) + bytes(99)}, "don't state its context"),
    ],
)
def test_what_is_unknown_is_a_note(tmp_path: Path, files: dict[str, Any], note: str) -> None:
    assert note in described(tmp_path, files).notes[0]


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({"m.gguf": b"\n<!DOCTYPE html><title>Sign in</title>"}, "m.gguf can't be read: it is a web page"),
        ({"m.gguf": POINTER}, "it is a Git LFS pointer"),
        ({"m.gguf": b""}, "it is empty"),
        ({"m.gguf": WHOLE[:200]}, "it ends within its metadata"),
        ({"m.gguf": WHOLE[:-1]}, "it is cut off: it has [0-9,]+ bytes, and its tensors need"),
        ({"m.gguf": b"GGUF" + struct.pack("<IQQ", 3, 2**60, 0)}, "more than 65536 tensors"),
        (
            {"m-00001-of-00002.gguf": WHOLE, "m-00002-of-00002.gguf": WHOLE[:-1]},
            "00002-of-00002.gguf .* cut off",
        ),
        ({"m-00001-of-00002.gguf": WHOLE}, "its shard m-00002-of-00002.gguf is missing"),
        ({"m.gguf": WHOLE, "mmproj.gguf": POINTER}, "mmproj.gguf can't be read"),
        ({"a.gguf": WHOLE, "b.gguf": WHOLE}, "several GGUF files: a.gguf, b.gguf"),
        ({"config.json": b'{"a": ', "model.safetensors": 9}, "config.json can't be read: it is no JSON"),
        ({"config.json": 5 * 2**20, "model.safetensors": 9}, "config.json can't be read: it is larger than"),
        (
            {"config.json": {}, "model.safetensors": POINTER},
            "model.safetensors can't be read: it is a Git LFS",
        ),
        ({"config.json": {}, "model.safetensors": TENSORS[:-1]}, "cut off: it has 99 bytes, .* need 100"),
        ({"config.json": {}, min(SHARDS): TENSORS, **INDEX}, "00002-of-00002.safetensors' .* is missing"),
        ({"notes.txt": 1}, "no GGUF file, and no config.json .* its files: notes.txt"),
    ],
)
def test_damage_is_an_error_that_names_it(tmp_path: Path, files: dict[str, Any], message: str) -> None:
    with pytest.raises(ModelUnavailable, match=message):
        described(tmp_path, files)


@pytest.mark.parametrize("files", [list(SHARDS), ["model.safetensors"]], ids=["shards", "stale index"])
def test_whole_safetensors_files_are_no_damage(tmp_path: Path, files: list[str]) -> None:
    model = described(tmp_path, {"config.json": {}, **INDEX, **dict.fromkeys(files, TENSORS)})
    assert model.weights == len(files) * len(TENSORS)


def test_the_limits_of_a_header_hold_for_all_shards_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("noctaya_service.weights.listing_reader.MAX_TENSORS", 2)
    files = {"m-00001-of-00002.gguf": WHOLE, "m-00002-of-00002.gguf": b"never read"}
    assert described(tmp_path, files).input_weights == 0


def test_damage_to_a_file_that_the_engine_ignores_is_no_error(tmp_path: Path) -> None:
    assert described(tmp_path / "a", {"m.gguf": WHOLE, "config.json": b"{"}).format is Format.GGUF
    assert described(tmp_path / "b", checkpoint({}) | {"m.gguf": POINTER}).format is Format.TRANSFORMERS
