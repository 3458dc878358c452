"""The description of a checkpoint: a configuration with safetensors, PyTorch or ONNX weights."""

import re
from collections.abc import Collection
from typing import Final

from noctaya_api.gguf_names import is_gguf
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Format, Model
from noctaya_service.weights.listing import ModelListing

from noctaya_cli.models.describe.architectures import MODEL_TYPES, Architecture
from noctaya_cli.models.describe.caches import HEAD_KEYS, WIDTH_KEYS, config_layers, unknown_kinds_note
from noctaya_cli.models.describe.settings import (
    MAX_COUNT,
    MAX_LAYERS,
    Settings,
    estimated_experts,
    gaps,
    short_text,
)
from noctaya_cli.models.describe.tasks import Verdict, checkpoint_task, is_language_model

_TORCH_COPIES: Final = (
    r"(?!consolidated|adapter_model)(?!.*\.(?:fp16|bf16|fp32)\b)[^/]*\.safetensors",
    r"consolidated[^/]*\.safetensors",
    r"pytorch_model(?:-\d+-of-\d+)?\.bin",
    r"(?!adapter_model)[^/]*\.safetensors",
    r"pytorch_model[^/]*\.bin",
)
_ONNX_COPIES: Final = (r"model\.onnx(?:[_.]data.*)?", r"onnx/model\.onnx(?:[_.]data.*)?")
"""The files of each copy of the weights, in the order in which engines look for them."""
_LANGUAGE_MODEL: Final = ("text_config", "llm_config", "language_config")
_LAYER_KEYS: Final = ("decoder_layers", "num_hidden_layers", "n_layer", "num_layers", "n_layers")
_CONTEXT_KEYS: Final = (
    *("max_position_embeddings", "n_positions", "max_seq_len", "seq_length", "seq_len"),
    *("max_sequence_length", "max_seq_length", "max_target_positions", "max_trained_positions"),
)
_EXPERT_KEYS: Final = ("num_experts", "num_local_experts", "n_routed_experts")
_VISION_KEYS: Final = ("vision_config", "vision_encoder", "vision_tower_config", "img_processor", "visual")
_SCALED_ALREADY: Final = frozenset(
    {"su", "longrope", "llama3", "yarn", "deepseek_yarn", "deepseek_llama_scaling"}
)
"""Kinds of RoPE scaling whose factor the stated context includes."""


def checkpoint_format(paths: Collection[str]) -> Format | None:
    """The format of the checkpoint among some files; None if there is none."""
    # Some trainers save the base's config.json beside an adapter.
    if _first_copy([path for path in paths if not path.startswith("adapter_model.")], _TORCH_COPIES):
        if "config.json" in paths:
            return Format.TRANSFORMERS
        return Format.MISTRAL if "params.json" in paths else None
    return Format.ONNX if "config.json" in paths and _first_copy(paths, _ONNX_COPIES) else None


def weight_files(paths: Collection[str], stored: Format, unindexed: Collection[str]) -> list[str]:
    """The one copy of the weights that an engine loads."""
    copy = _first_copy(paths, _ONNX_COPIES if stored is Format.ONNX else _TORCH_COPIES)
    return [path for path in copy if path not in unindexed] or copy


def describe_checkpoint(listing: ModelListing, stored: Format, *, name: str) -> Model:
    """Describe the checkpoint among the listing's files."""
    outer = Settings.without_nulls(listing.params if stored is Format.MISTRAL else listing.config)
    whole = Settings(outer | outer.section("thinker_config"))
    model_type = outer.text("model_type")
    outermost = MODEL_TYPES.get(model_type, Architecture())
    stated = Settings(whole | whole.section(*_LANGUAGE_MODEL))
    is_encoder_decoder = outermost.is_encoder_decoder or stated.get("is_encoder_decoder") is True
    if is_encoder_decoder:
        stated = Settings(stated | _decoder_settings(stated))
    architecture = MODEL_TYPES.get(stated.text("model_type"), outermost)
    config = Settings({**architecture.defaults, **stated})
    class_name = short_text(next(iter(outer.sequence("architectures")), ""))
    verdict = checkpoint_task(listing, whole, outermost, class_name=class_name, name=name)
    is_language = is_language_model(config, verdict, stored)
    if not is_language:
        verdict = Verdict(None, is_certain=True)
    sizes = {file.path: file.size for file in listing.files}
    weights = sum(sizes[path] for path in weight_files(sizes, stored, listing.unindexed))
    count = config.count(*_LAYER_KEYS, limit=MAX_LAYERS) or len(config.sequence("layers_block_type"))
    is_encoder = architecture.is_encoder or config.get("use_bidirectional_attention") is True
    layers = () if is_encoder else config_layers(config, architecture, count)
    context = _context(listing, config, architecture, verdict.task)
    quantization = config.section("quantization_config", "compression_config", "quantization")
    used_experts = config.count("num_experts_per_tok") * config.count("moe_intermediate_size")
    skipped = [f"{path} can't be read: {why}" for path, why in listing.damaged.items() if not is_gguf(path)]
    unknown = gaps(layers, context, is_encoder=is_encoder)
    template = listing.tokenizer.get("response_template")
    return Model(
        format=stored,
        architecture=class_name,
        model_type=model_type,
        name=name,
        task=verdict.task,
        task_is_certain=verdict.is_certain,
        is_language_model=is_language,
        is_encoder=is_encoder,
        is_encoder_decoder=is_encoder_decoder,
        encoder_positions=config.count("max_source_positions") if is_encoder_decoder else 0,
        sees_images=any(whole.get(key) for key in _VISION_KEYS),
        weights=weights,
        expert_weights=estimated_experts(weights, config.count(*_EXPERT_KEYS)),
        dtype=listing.stored_type or config.text("dtype", "torch_dtype"),
        quantization=quantization.text("quant_method", "quant_algo") or ("unknown" if quantization else ""),
        max_context=context,
        layer_count=count,
        layers=layers,
        heads=config.count(*HEAD_KEYS),
        hidden_size=config.count(*WIDTH_KEYS),
        feed_forward=max(used_experts, config.count("intermediate_size", "n_inner", "d_ff", "hidden_dim")),
        experts=config.count(*_EXPERT_KEYS),
        expert_width=config.count("moe_intermediate_size", "intermediate_size"),
        vocabulary=config.count("vocab_size"),
        chat_template=listing.chat_template,
        response_template=template if isinstance(template, dict) else {},
        needs_remote_code=_needs_remote_code(listing, outer),
        notes=tuple(filter(None, (*skipped, verdict.note, unknown, unknown_kinds_note(config)))),
    )


def _decoder_settings(config: Settings) -> Settings:
    """Find the decoder's own settings in those of an encoder-decoder model; empty if they are mixed."""
    decoder = config.section("decoder", "decoder_config", "transf_decoder")
    return decoder.section("config_dict") or decoder


def _first_copy(paths: Collection[str], patterns: tuple[str, ...]) -> list[str]:
    copies = ([path for path in paths if re.fullmatch(pattern, path)] for pattern in patterns)
    return next(filter(None, copies), [])


def _context(listing: ModelListing, config: Settings, architecture: Architecture, task: Task | None) -> int:
    """The tokens that vLLM accepts without being forced."""
    context = config.count("model_max_length") or min(
        filter(None, map(config.count, _CONTEXT_KEYS)), default=0
    )
    rope = config.section("rope_parameters", "rope_scaling")
    if architecture.scales_context and rope.text("rope_type", "type") not in _SCALED_ALREADY:
        context = int(context * (rope.factor("factor") or 1))
    limits = [min(context - architecture.reserved_positions, MAX_COUNT)]
    if task in {Task.EMBED, Task.RERANK}:
        limits.append(Settings(listing.sentence_config).count("max_seq_length"))
        if config.get("position_embedding_type") == "absolute":
            limits.append(Settings(listing.tokenizer).count("model_max_length"))
    return min((limit for limit in limits if limit > 0), default=0)


def _needs_remote_code(listing: ModelListing, config: Settings) -> bool:
    """Whether the repository's own class of the configuration or the tokenizer has no stand-in."""
    known = MODEL_TYPES.get(config.text("model_type"))
    if "AutoConfig" in config.section("auto_map") and not (known and known.is_built_in):
        return True
    return bool(listing.tokenizer.get("auto_map")) and all(
        file.path != "tokenizer.json" for file in listing.files
    )
