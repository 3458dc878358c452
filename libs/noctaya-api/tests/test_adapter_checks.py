"""Which adapters fit which bases and engines, judged by their headers."""

import io
import json
import math
import struct
from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.adapter_limits import unmet_needs
from noctaya_core.engine.settings import CommandLine
from noctaya_service.weights.adapter_check import AdapterFault
from noctaya_service.weights.adapter_files import CONFIG, peft_folders, recognise
from noctaya_service.weights.checkpoint_modules import Checkpoint
from noctaya_service.weights.gguf_adapter import check_gguf
from noctaya_service.weights.gguf_header import BadHeader, Header
from noctaya_service.weights.listing import ListedFile, ModelListing
from noctaya_service.weights.peft_adapter import check_tensors
from noctaya_service.weights.peft_config import check_config, served_config
from noctaya_service.weights.safetensors_header import Tensor, read_tensors
from noctaya_service.weights.tensor_values import is_finite

Tensors = dict[str, Tensor]
SETTINGS = {"r": 4, "lora_alpha": 8}
QUERY, VALUE = (f"model.layers.0.self_attn.{part}_proj" for part in "qv")
EXPERTS = "model.layers.0.mlp.experts"


def tensor(*shape: int, dtype: str = "F32") -> Tensor:
    return Tensor(dtype=dtype, shape=shape, start=0, size=math.prod(shape) * (4 if "32" in dtype else 1))


def lora(module: str = QUERY, outputs: int = 128, inputs: int = 64, rank: int = 4) -> Tensors:
    name = f"base_model.model.{module}"
    return {f"{name}.lora_A.weight": tensor(rank, inputs), f"{name}.lora_B.weight": tensor(outputs, rank)}


def model(*modules: str, **config: Any) -> Checkpoint:
    return Checkpoint(config, {f"{module}.weight": tensor(128, 64) for module in modules})


LLAMA = model(QUERY, VALUE, "model.embed_tokens")


def verdict(tensors: Tensors, base: Checkpoint = LLAMA, engine: str = "vllm", **settings: Any) -> str:
    try:
        config = check_config(SETTINGS | settings, engine)
        check_tensors(tensors, config, base, engine=engine, is_zero=lambda _: False)
    except AdapterFault as fault:
        return fault.cause
    return "fits"


@pytest.mark.parametrize(
    ("settings", "vllm", "sglang"),
    [
        ({"modules_to_save": None, "rank_pattern": {}, "bias": "none", "use_rslora": True}, "fits", "fits"),
        ({"init_lora_weights": "gaussian"}, "fits", "fits"),
        ({"r": 8, "rank_pattern": {".*_proj": 4}}, "fits", "Unsupported"),
        ({"alpha_pattern": {"q_proj": 4}}, "fits", "Unsupported"),
        ({"rank_pattern": {"(.*)*x": 4}}, "Unsupported", "Unsupported"),
        ({"rank_pattern": {"(": 4}}, "Damaged", "Unsupported"),
        ({"use_dora": True}, "Unsupported", "Unsupported"),
        ({"bias": "all"}, "Unsupported", "Unsupported"),
        ({"peft_type": "IA3"}, "Unsupported", "Unsupported"),
        ({"modules_to_save": ["absent"]}, "fits", "Unsupported"),
        ({"peft_type": "lora"}, "Damaged", "Damaged"),
        ({"init_lora_weights": "lora_ga"}, "Unsupported", "Unsupported"),
        ({"trainable_token_indices": [5]}, "Unsupported", "Unsupported"),
        ({"init_lora_weights": "pissa_niter_4"}, "Unsupported", "Unsupported"),
        ({"r": 8}, "Damaged", "Damaged"),
        ({"r": "4"}, "Damaged", "Damaged"),
        ({"lora_alpha": 0}, "Damaged", "Damaged"),
    ],
)
def test_settings(settings: dict[str, Any], vllm: str, sglang: str) -> None:
    assert verdict(lora() | lora(VALUE), **settings) == vllm
    assert verdict(lora() | lora(VALUE), LLAMA, "sglang", **settings) == sglang


@pytest.mark.parametrize(
    ("tensors", "expected"),
    [
        (lora(f"model.{QUERY}"), "WrongBase"),
        (lora(f"language_model.{QUERY}"), "WrongBase"),
        (lora(QUERY.replace("0", "1")), "WrongBase"),
        (lora(outputs=64, inputs=128), "WrongBase"),
        (lora() | {"pre_classifier.weight": tensor(64, 64)}, "Unsupported"),
        (lora() | {"lm_head.weight": tensor(130, 64)}, "Unsupported"),
        (lora() | {f"{QUERY}.lora_magnitude_vector": tensor(128)}, "Unsupported"),
        (lora() | lora("word_embeddings"), "Unsupported"),
        ({f"{QUERY}.lora_A.weight": tensor(4, 64)}, "Damaged"),
        (dict.fromkeys(lora(), tensor(0)), "Damaged"),
        ({}, "Damaged"),
    ],
)
def test_what_vllm_would_skip_or_refuse(tensors: Tensors, expected: str) -> None:
    assert verdict(tensors) == expected


CHAT = model(QUERY, VALUE, "model.embed_tokens", architectures=["LlamaForCausalLM"])
FULL_NAME = QUERY.replace("model", "model.language_model")
QWEN35 = model(FULL_NAME, model_type="qwen3_5", architectures=["Qwen3_5ForConditionalGeneration"])
QWEN2_VL = model(FULL_NAME, model_type="qwen2_vl", architectures=["Qwen2VLForConditionalGeneration"])
RERANKER = model(
    "bert.query", "bert.pooler.dense", "classifier", architectures=["BertForSequenceClassification"]
)
HEADLESS = lora(QUERY.removeprefix("model."))


def classifier(labels: int, inputs: int = 64) -> Tensors:
    return lora("bert.query") | {"base_model.model.classifier.weight": tensor(labels, inputs)}


def refusal(tensors: Tensors, base: Checkpoint, minor: int, flags: str = "", **settings: Any) -> str:
    config = check_config(SETTINGS | settings, "vllm")
    needs = check_tensors(tensors, config, base, engine="vllm", is_zero=lambda _: False).needs
    unmet = unmet_needs(Family.VLLM, CommandLine(flags.split()), (0, minor, 0))
    return "".join(unmet.get(need, "") for need in needs) or "served"


@pytest.mark.parametrize(
    ("tensors", "base", "minor", "flags", "expected"),
    [
        (lora("lm_head"), CHAT, 35, "", "--enable-lora-embedding-modules"),
        (lora("lm_head"), CHAT, 35, "--enable-lora-embedding-modules", "served"),
        (lora("lm_head"), CHAT, 35, "--lora-target-modules o_proj lm_head", "served"),
        (lora("lm_head"), CHAT, 34, "", "served"),
        (lora(), CHAT, 35, "--lora-target-modules o_proj", "it changes qkv_proj"),
        (lora(), CHAT, 35, "--lora-target-modules k_proj", "served"),
        (lora(), QWEN35, 32, "", "vLLM 0.33"),
        (lora(), QWEN35, 33, "", "served"),
        (lora(FULL_NAME), QWEN35, 32, "", "served"),
        (lora(), QWEN2_VL, 32, "", "served"),
        (HEADLESS, CHAT, 35, "", "trained for embeddings"),
        (HEADLESS, CHAT, 35, "--runner pooling", "served"),
        (lora() | {"score.weight": tensor(2, 64)}, CHAT, 35, "", "or classification"),
        (classifier(2), RERANKER, 35, "", "served"),
        (classifier(129), RERANKER, 35, "", "--max-lora-cls-labels"),
        (classifier(129), RERANKER, 35, "--max-lora-cls-labels 200", "served"),
        (lora("bert.pooler.dense"), RERANKER, 35, "", "pooler.dense"),
        (lora(), model(QUERY.replace("model", "backbone"), model_type="nemotron_h"), 35, "", "served"),
    ],
)
def test_vllms_version_and_flags_decide(
    tensors: Tensors, base: Checkpoint, minor: int, flags: str, expected: str
) -> None:
    assert expected in refusal(tensors, base, minor, flags)


def test_an_old_vllm_has_one_scale_for_all_modules() -> None:
    assert "vLLM 0.32" in refusal(lora(), CHAT, 31, alpha_pattern={"q_proj": 4})
    assert refusal(lora(), CHAT, 32, alpha_pattern={"q_proj": 4}) == "served"
    assert refusal(lora(rank=2), CHAT, 31, alpha_pattern={"q_proj": 4}, rank_pattern={QUERY: 2}) == "served"


def test_a_classifier() -> None:
    trained = SETTINGS | {"modules_to_save": ["classifier", "score", "pre_classifier"]}
    served = served_config(trained, engine="vllm", base_name="", targets=())
    assert served["modules_to_save"] == ["classifier", "score"]
    assert verdict(classifier(2, inputs=32), RERANKER) == "WrongBase"
    assert verdict(lora("query"), RERANKER) == "WrongBase"


def test_stacked_experts_on_a_checkpoint_that_stores_them_apart() -> None:
    shapes = {"gate_proj": (48, 64), "up_proj": (48, 64), "down_proj": (64, 48)}
    modules = {f"{EXPERTS}.{number}.{name}": shapes[name] for number in (0, 1) for name in shapes}
    stored = {f"{module}.weight": tensor(*shape, dtype="F8_E4M3") for module, shape in modules.items()}
    base = Checkpoint({"model_type": "qwen3_5_moe"}, stored)
    down = lora(EXPERTS, 64, 48, rank=8)
    assert verdict(down | lora(f"{EXPERTS}.base_layer", 96, 64, rank=8), base) == "fits"
    assert verdict(down, base) == "Unsupported"
    apart = {name: half for module, shape in modules.items() for name, half in lora(module, *shape).items()}
    assert verdict(apart, base) == "fits"


@pytest.mark.parametrize("last", [65504.0, math.nan, math.inf, -math.inf])
@pytest.mark.parametrize("dtype", ["F16", "BF16", "F32", "F64", "Q8_0"])
def test_one_bad_number_is_found_after_the_first_block(dtype: str, last: float) -> None:
    def packed(number: float) -> bytes:
        half, single, double = (struct.pack(f"<{code}", number) for code in "efd")
        return {"F16": half, "BF16": single[2:], "F32": single, "F64": double, "Q8_0": half + b"\xff" * 32}[
            dtype
        ]

    usual = packed(-0.99999)
    content = usual * (1_100_000 // len(usual)) + packed(last)
    whole = Tensor(dtype=dtype, shape=(), start=1, size=len(content))
    assert is_finite(io.BytesIO(b"\xff" + content + b"\xff" * 8), whole) == math.isfinite(last)


def test_sglang() -> None:
    assert verdict(lora("lm_head"), engine="sglang") == "fits"
    assert verdict(lora("lm_head", outputs=130), engine="sglang") == "WrongBase"
    assert verdict(lora(), engine="sglang") == "Unsupported"
    trained = SETTINGS | {"use_rslora": True, "target_modules": ".*_proj"}
    served = served_config(trained, engine="sglang", base_name="", targets={"v_proj", "q_proj"})
    assert served["lora_alpha"] / served["r"] == 8 / math.sqrt(4)
    assert served["target_modules"] == ["q_proj", "v_proj"]


@pytest.mark.parametrize(
    "parts",
    [
        {"weight": tensor(128, 64, dtype="F8_E4M3"), "weight_scale": tensor(128, 1)},
        {"qweight": tensor(8, 128, dtype="I32"), "scales": tensor(2, 128)},
        {"qweight": tensor(64, 16, dtype="I32"), "scales": tensor(2, 128)},
        {"weight_packed": tensor(128, 8, dtype="I32")},
        {"weight": tensor(128, 32, dtype="U8")},
        {"weight": tensor(4096, 1, dtype="U8"), "weight.absmax": tensor(128)},
    ],
    ids=["fp8", "gptq", "awq", "compressed-tensors", "nvfp4", "bitsandbytes"],
)
def test_a_quantised_base(parts: Tensors) -> None:
    group = {"weights": {"num_bits": 4}, "input_activations": {"num_bits": 8}}
    config = {"quantization_config": {"config_groups": {"group_0": group}}}
    base = Checkpoint(config, {f"{QUERY}.{name}": part for name, part in parts.items()})
    assert verdict(lora(), base) == "fits"
    assert verdict(lora(inputs=32), base) == verdict(lora(outputs=64), base) == "WrongBase"


def test_a_fused_base() -> None:
    fused = QUERY.replace("q_proj", "qkv_proj")
    assert verdict(lora(fused), model(fused)) == "fits"
    assert verdict(lora(), model(fused)) == verdict(lora(fused)) == "WrongBase"
    gpt2 = model("h.0.attn.c_attn", model_type="gpt2")
    assert verdict(lora("transformer.h.0.attn.c_attn", 64, 128), gpt2) == "fits"


def test_each_name_of_a_multimodal_models_text_part() -> None:
    names = [
        QUERY.replace("model", each) for each in ("model", "model.language_model", "language_model.model")
    ]
    assert {verdict(lora(own), model(stored, vision_config={})) for own in names for stored in names} == {
        "fits"
    }


def test_experts() -> None:
    first, second = (f"{EXPERTS}.{number}.up_proj" for number in (0, 1))
    separate = model(QUERY, first, second)
    assert verdict(lora(), separate) == verdict(lora(first) | lora(second), separate) == "fits"
    assert verdict(lora(first), separate) == "Unsupported"
    down = lora(EXPERTS, 64, 48, rank=8)
    both = down | lora(f"{EXPERTS}.base_layer", 96, 64, rank=8)
    assert verdict(both, separate) == "Unsupported"
    for ending, shape in (("", (2, 64, 96)), ("", (2, 96, 64)), ("_blocks", (2, 96, 2, 16))):
        stacks = {
            f"{EXPERTS}.gate_up_proj{ending}": tensor(*shape),
            f"{EXPERTS}.down_proj": tensor(2, 48, 64),
        }
        stacked = Checkpoint({"hidden_size": 64}, stacks)
        assert verdict(both, stacked) == "fits"
        assert verdict(down, stacked) == "Unsupported"


def test_a_pickled_base_is_known_by_its_configuration() -> None:
    sizes = {"hidden_size": 64, "intermediate_size": 96, "num_hidden_layers": 1, "vocab_size": 9}
    base = model(model_type="llama", num_attention_heads=4, num_key_value_heads=1, **sizes)
    assert verdict(lora(QUERY, 64) | lora(VALUE, 16), base) == "fits"
    assert verdict(lora(VALUE, 64), base) == "WrongBase"


def test_gguf() -> None:
    shapes = {"up": (64, 96), "up_exps": (64, 96, 8), "token_embd.weight": (64, 500)}
    base = Header(scalars={"general.architecture": "llama"}, shapes=dict(shapes))

    def check(
        name: str, first: tuple[int, ...], second: tuple[int, ...], architecture: str = "llama"
    ) -> object:
        scalars = {"general.architecture": architecture, "general.type": "adapter", "adapter.type": "lora"}
        adapter = Header(scalars=dict(scalars), shapes={f"{name}.lora_a": first, f"{name}.lora_b": second})
        try:
            return check_gguf(adapter, base)
        except AdapterFault as fault:
            return fault.cause

    assert check("up", (64, 4), (4, 96)) == 4
    assert check("up_exps", (64, 4, 8), (4, 96, 8)) == 4
    assert check("token_embd.weight", (4, 500), (4, 64)) == 4
    assert check("token_embd.weight", (4, 502), (4, 64)) == "WrongBase"
    assert check("up_exps", (64, 4, 2), (4, 96, 2)) == "WrongBase"
    assert check("up", (64, 4), (4, 96), "qwen3") == "WrongBase"
    assert check("down", (64, 4), (4, 96)) == "WrongBase"
    assert check("up", (4, 64), (4, 96)) == "Damaged"


ENTRY = {"dtype": "F32", "shape": [1], "data_offsets": [0, 4]}
BAD_HEADERS = {
    "nested too deeply": '{"a":' + "[" * 100_000,
    "too many entries": '{"a":[' + "[]," * 500_000,
    "no JSON object": "[]",
    "overlap": json.dumps({"a": ENTRY, "b": ENTRY}),
    "don't agree": json.dumps({"a": ENTRY | {"shape": [-1, -1]}}),
    "header describes": "{}",
}


@pytest.mark.parametrize("why", BAD_HEADERS)
def test_a_bad_header(why: str) -> None:
    content = len(BAD_HEADERS[why]).to_bytes(8, "little") + BAD_HEADERS[why].encode() + bytes(4)
    with pytest.raises(BadHeader, match=why):
        read_tensors(io.BytesIO(content), len(content))


def test_a_huge_header_is_not_read() -> None:
    stream = io.BytesIO((2**30).to_bytes(8, "little") + bytes(1000))
    with pytest.raises(BadHeader, match="16 MiB"):
        read_tensors(stream, 2**31)
    assert stream.tell() <= 64


@pytest.mark.parametrize(
    ("folders", "meant"),
    [
        (["final", "final/ref", "checkpoint-9"], ["final"]),
        (["checkpoint-9", "checkpoint-10", "checkpoint-10/ref"], ["checkpoint-10"]),
        (["a/checkpoint-9", "b/checkpoint-10"], ["a/checkpoint-9", "b/checkpoint-10"]),
    ],
)
def test_the_folder_that_is_meant(folders: list[str], meant: list[str]) -> None:
    assert peft_folders([f"{folder}/{CONFIG}" for folder in folders]) == meant


def test_a_merged_model_with_its_adapter_beside_it_stays_a_model() -> None:
    weights = ListedFile(path="model.safetensors", size=1)
    assert recognise(ModelListing(source="", revision="", files=(weights,), adapter_config=SETTINGS)) is None
