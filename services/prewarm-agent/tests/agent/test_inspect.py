"""`inspect` lists a model and reads only the start of its weights."""

import io
import json
import struct
import subprocess
import sys
from pathlib import Path
from typing import Any

import gguf
import pytest
from noctaya_model_hub import Hub, Served
from noctaya_prewarm.errors import NotAuthorised, NotFound
from noctaya_prewarm.inspection import inspect
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_service.weights.gguf_header import BadHeader, read_header
from noctaya_service.weights.listing import ModelListing
from noctaya_service.weights.listing_reader import MAX_CONFIG_BYTES

from .kit import MIB, SOURCE, WEIGHTS, fetch, settings


def listed(served: Served, source: str, **changes: Any) -> ModelListing:
    endpoint = served.s3_url if source.startswith("s3") else served.url
    return inspect(Run(settings(served, endpoint=endpoint, **changes)), source=source, wanted=Wanted())


@pytest.fixture
def header(tmp_path: Path) -> bytes:
    """Metadata by llama.cpp's own writer, with scalars on both sides of a vocabulary."""
    writer = gguf.GGUFWriter(tmp_path / "header.gguf", "llama")
    writer.add_block_count(2)
    writer.add_head_count_kv([8, 0])
    writer.add_token_list([f"token{number}" for number in range(30_000)])
    writer.add_token_scores([0.5] * 30_000)
    writer.add_chat_template("x" * 5000)
    writer.add_float32("llama.odd", float("nan"))
    writer.add_add_bos_token(True)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    return (tmp_path / "header.gguf").read_bytes()


@pytest.mark.parametrize("source", ["hf://org/m", "modelscope://org/m", "s3://models/m"])
def test_every_source_gives_its_files_and_configuration(hub: Hub, served: Served, source: str) -> None:
    config = '{"hidden_size": 64, "time_step_limit": [0, Infinity]}'
    files: dict[str, Any] = {"config.json": config, "params.json": '{"dim": 64}'}
    files["tokenizer_config.json"] = '{"chat_template": "{{ x }}", "response_template": {"a": 1}}'
    files |= {"model.safetensors": WEIGHTS, "consolidated.safetensors": b"copy"}
    hub.create("org/m", files)
    hub.bucket("models", {f"m/{name}": content for name, content in files.items()})
    listing = listed(served, source)
    assert {file.path for file in listing.files} == files.keys() - {"consolidated.safetensors"}
    assert (listing.chat_template, listing.tokenizer) == ("{{ x }}", {"response_template": {"a": 1}})
    assert [(file.path, file.size) for file in listing.left_out] == [("consolidated.safetensors", 4)]
    assert listing.left_out_note in listing.notes
    assert (listing.config, listing.params) == (
        {"hidden_size": 64, "time_step_limit": [0, None]},
        {"dim": 64},
    )
    reads = [each for each in hub.requests if each.method == "GET" and each.path.endswith("safetensors")]
    assert {each.range for each in reads} == {"bytes=0-262143"}


def test_only_the_start_of_a_gguf_file_is_read(hub: Hub, served: Served, header: bytes) -> None:
    hub.create("org/m", {"m-Q8_0.gguf": header + bytes(16 * MIB), "m-Q4_K_M.gguf": b"other"})
    listing = listed(served, "hf://org/m:q8_0")
    assert (listing.source, listing.model_file) == ("hf://org/m:Q8_0", "m-Q8_0.gguf")
    assert listing.gguf == {
        "general.architecture": "llama",
        "llama.block_count": 2,
        "tokenizer.ggml.add_bos_token": True,
    }
    assert listing.gguf_arrays == {"llama.attention.head_count_kv": (8, 0)}
    assert (listing.gguf_chat_template, listing.gguf_text_counts) == (
        "x" * 5000,
        {"tokenizer.ggml.tokens": 30_000},
    )
    ends = [int(each.headers["range"].rpartition("-")[2]) for each in hub.requests if each.route == "cdn"]
    assert len(header) <= max(ends) < 2 * MIB


@pytest.mark.parametrize("kind", [kind for kind in gguf.GGMLQuantizationType if kind <= 39 and kind != 9])
def test_a_tensor_has_the_size_that_llamacpp_gives_it(kind: gguf.GGMLQuantizationType) -> None:
    numbers, size = gguf.GGML_QUANT_SIZES[kind]
    start = b"GGUF" + struct.pack("<IQQQ1sIQQIQ", 3, 1, 0, 1, b"t", 2, numbers, 5, kind, 0)
    whole = start.ljust(96 + 5 * size, b"\0")
    assert read_header(io.BytesIO(whole), len(whole)).tensors == {"t": 5 * size}
    with pytest.raises(BadHeader, match="cut off"):
        read_header(io.BytesIO(whole), len(whole) - 1)


def one_key(value: bytes) -> bytes:
    return b"GGUF" + struct.pack("<IQQQ", 3, 0, 1, 1) + b"k" + value


@pytest.mark.parametrize(
    ("name", "content", "why"),
    [
        pytest.param("config.json", b"{" + b" " * MAX_CONFIG_BYTES + b"}", "larger than", id="large"),
        pytest.param("config.json", b"[" * 100_000, "nested too deeply", id="deep"),
        pytest.param(
            "config.json", b'{"a":' * 300 + b"1" + b"}" * 300, "nested too deeply", id="deep object"
        ),
        ("config.json", b"[]", "no JSON object"),
        ("config.json", b'{"a": "\\ud800"}', "surrogates"),
        ("m.gguf", b"version https://git-lfs", "LFS pointer"),
        ("m.gguf", b"GGUF" + struct.pack("<IQQ", 3, 0, 2**40), "keys"),
        ("m.gguf", one_key(struct.pack("<IQ", 8, 2**50)), "longer than"),
        ("m.gguf", one_key(struct.pack("<IIQ", 9, 8, 2**50)), "array of more than"),
        ("m.gguf", one_key(struct.pack("<I", 77)), "unknown type"),
        ("m.gguf", one_key(struct.pack("<I", 4)), "ends within"),
    ],
)
def test_an_unreadable_configuration_is_a_note(
    hub: Hub, served: Served, name: str, content: bytes, why: str
) -> None:
    hub.create("org/m", {name: content})
    listing = listed(served, "hf://org/m")
    assert (listing.config, listing.gguf, len(listing.notes)) == (None, {}, 1)
    assert name in listing.notes[0]
    assert why in listing.notes[0]
    assert why in listing.damaged[name]


@pytest.mark.parametrize(
    ("access", "token", "error", "advice"),
    [
        ("gated", "", NotAuthorised, r"gated: accept its conditions at http\S+/org/m, and set HF_TOKEN"),
        ("gated", "stranger", NotAuthorised, "HF_TOKEN does not open it: accept its conditions at"),
        ("gated", "mistyped", NotAuthorised, "HF_TOKEN is invalid or has expired"),
        ("private", "", NotAuthorised, "if the model is private, set HF_TOKEN"),
        ("private", "stranger", NotFound, "if the model is private, HF_TOKEN can't read it"),
    ],
)
def test_a_closed_model_says_what_to_do(
    *,
    hub: Hub,
    served: Served,
    target: Path,
    monkeypatch: pytest.MonkeyPatch,
    access: str,
    token: str,
    error: type[Exception],
    advice: str,
) -> None:
    hub.create("org/m", {"model.onnx": b"weights"}, tokens=["member"], **{access: True})
    hub.tokens.add("stranger")
    monkeypatch.setenv("HF_TOKEN", token)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(error, match=advice):
        listed(served, "hf://org/m")
    with pytest.raises(error, match=advice):
        fetch(served, target, source="hf://org/m")
    monkeypatch.setenv("HF_TOKEN", "member")
    assert listed(served, "hf://org/m").size == 7


def test_the_command_prints_one_document(hub: Hub, served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOCTAYA_PREWARM_ENDPOINT", served.url)
    command = [sys.executable, "-m", "noctaya_prewarm", "inspect", "--source", SOURCE, "--exclude", "*.txt"]
    document = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    assert document["revision"] == hub.repositories["org/model"].refs["main"]
    assert [file["path"] for file in document["leftOut"]] == ["empty.txt", "tokenizer/vocab.txt"]


@pytest.mark.parametrize("source", ["hf://org/m", "modelscope://org/m", "s3://models/m"])
def test_only_known_leftovers_are_left_out(hub: Hub, served: Served, source: str) -> None:
    shard = "model-00001-of-00001.safetensors"
    unindexed = ("head.safetensors", "model.safetensors")
    unknown = ("last-checkpoint/chat_template.jinja", "checkpoints/vocoder.pt")
    leftovers = {
        "model-00001-of-00002.safetensors",
        "last-checkpoint/model.safetensors.index.json",
        "run/checkpoint-20/model.safetensors",
        "global_step20/mp_rank_00_model_states.pt",
    }
    files: dict[str, Any] = dict.fromkeys(("config.json", shard, *unindexed, *unknown, *leftovers), "{}")
    files["model.safetensors.index.json"] = json.dumps({"weight_map": {"a": shard}})
    hub.create("org/m", files)
    hub.bucket("models", {f"m/{name}": content for name, content in files.items()})
    listing = listed(served, source)
    assert {file.path for file in listing.left_out} == leftovers
    assert listing.unindexed == unindexed
