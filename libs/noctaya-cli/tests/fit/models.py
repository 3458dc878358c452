"""Descriptions of well-known models and cards, and `fit` with short arguments."""

from dataclasses import replace
from typing import Any

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.fit.fit_text import refusal_text
from noctaya_cli.fit.fitting import Constraints, Fit, fit
from noctaya_cli.fit.refusal import Refusal
from noctaya_cli.models.describe import describe
from noctaya_cli.text.sizes import GIB
from noctaya_core.engine.description import Build, Device, Model
from noctaya_core.engine.settings import CommandLine
from noctaya_service.weights.listing import ListedFile, ModelListing

from ..deploy import samples

VLLM, LLAMACPP = Family.VLLM, Family.LLAMACPP


def checkpoint(config: dict[str, Any], gib: float) -> Model:
    return describe(samples.checkpoint(config, int(gib * GIB)))


def gguf_listing(architecture: str, gib: float, **own: int | bool | tuple[int, ...]) -> ModelListing:
    """Two underscores in a key stand for a dot."""
    named = {f"{architecture}.{key.replace('__', '.')}": value for key, value in own.items()}
    scalars = {key: value for key, value in named.items() if not isinstance(value, tuple)}
    return ModelListing(
        source="hf://org/model",
        revision="0" * 40,
        files=(ListedFile(path="model.gguf", size=int(gib * GIB)),),
        model_file="model.gguf",
        gguf={"general.architecture": architecture, **scalars},
        gguf_arrays={key: value for key, value in named.items() if isinstance(value, tuple)},
    )


def card(gib: float, *, free: float = 0, **more: Any) -> Device:
    return Device(vendor=Vendor.NVIDIA, memory=int(gib * GIB), free_memory=int(free * GIB), **more)


def result(
    model: Model, family: Family, *cards: Device, host: float = 64, args: str = "", **more: Any
) -> Fit | Refusal:
    version = more.pop("version", (0, 35) if family is VLLM else ())
    build = Build(command=("/bin/engine",) if more.get("is_installed") else (), version=version)
    constraints = Constraints(line=CommandLine(args.split(), more.pop("env", {})), **{"build": build, **more})
    return fit(model, family, cards, int(host * GIB), constraints)


def fitted(*arguments: Any, **options: Any) -> Fit:
    found = result(*arguments, **options)
    assert isinstance(found, Fit), found.reason
    return found


def refused(*arguments: Any, **options: Any) -> str:
    found = result(*arguments, **options)
    assert isinstance(found, Refusal), found.choice
    return refusal_text("model", found)


QWEN3_8B = checkpoint(samples.QWEN3_8B, 15.26)
LLAMA_70B = checkpoint(samples.LLAMA_70B, 131.4)
HYBRID_CONFIG = samples.config(
    64,
    24,
    4,
    5120,
    262_144,
    head_dim=256,
    full_attention_interval=4,
    mamba_ssm_dtype="float32",
    linear_key_head_dim=128,
    linear_num_key_heads=16,
    linear_value_head_dim=128,
    linear_num_value_heads=48,
)
HYBRID = checkpoint(HYBRID_CONFIG, 51.8)
DENSE_GGUF = describe(samples.gguf(5 * GIB))
MIXTURE_LISTING = gguf_listing(
    "gpt-oss",
    59,
    block_count=36,
    context_length=131_072,
    embedding_length=2880,
    expert_count=128,
    attention__head_count=64,
    attention__head_count_kv=8,
    attention__key_length=64,
    attention__value_length=64,
    attention__sliding_window=128,
)
MIXTURE_GGUF = replace(describe(MIXTURE_LISTING), expert_weights=56 * GIB)
EMBEDDER_LISTING = gguf_listing(
    "bert",
    0.6,
    block_count=24,
    context_length=8192,
    embedding_length=1024,
    pooling_type=2,
    attention__head_count=16,
    attention__causal=False,
).model_copy(update={"gguf_tensors": {"token_embd.weight": GIB // 4}})
EMBEDDER_GGUF = describe(EMBEDDER_LISTING)
