"""The description of a placed model, from which gateways answer Ollama's clients while the model sleeps."""

import json
from collections.abc import Iterator
from typing import Final

from noctaya_api.messages.model_description import LONGEST_PARAMETERS, LONGEST_PROMPT, ModelDescription
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Format, Launch
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.models.describe.settings import Settings
from noctaya_cli.models.on_disk.ollama_links import stated_texts
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.spec import short_digest

_FEATURES: Final = {"images": "vision", "tools": "tools", "reasoning": "thinking"}
"""Ollama's word for each feature of a launch."""
_GO_VARIABLES: Final = {".Tools": "tools", ".Suffix": "insert", ".Think": "thinking"}
"""What each variable in one of Ollama's templates turns on."""
_INSERT_TOKENS: Final = ("tokenizer.ggml.fim_suf_token_id", "tokenizer.ggml.suffix_token_id")
_FILE_TYPES: Final = {
    **{0: "F32", 1: "F16", 2: "Q4_0", 3: "Q4_1", 7: "Q8_0", 8: "Q5_0", 9: "Q5_1", 10: "Q2_K", 11: "Q3_K_S"},
    **{12: "Q3_K_M", 13: "Q3_K_L", 14: "Q4_K_S", 15: "Q4_K_M", 16: "Q5_K_S", 17: "Q5_K_M", 18: "Q6_K"},
    32: "BF16",
}
"""The common values of GGUF's `general.file_type`."""
_DTYPES: Final = {"float32": ("F32", 4), "float16": ("F16", 2), "bfloat16": ("BF16", 2)}
"""The name of each type in GGUF, and its bytes."""


def describe_placement(
    placement: Placement, launch: Launch, source_names: tuple[str, ...]
) -> ModelDescription:
    """Describe a model as this launch serves it. Raises ValidationError if its files state nonsense."""
    model, files, estimate = placement.model, placement.spec.files, placement.fit.estimate
    listing = files.listing
    dtype, width = _DTYPES.get(model.dtype, ("", 0))
    count = model.weights // width if width and not model.quantization else 0
    count = listing.gguf_parameters if model.format is Format.GGUF else count
    file_type = listing.gguf.get("general.file_type") if model.format is Format.GGUF else None
    stated_type = _FILE_TYPES.get(file_type, "") if isinstance(file_type, int) else ""
    blobs = [layer.file.name for layer in files.ollama.layers] if files.ollama else []
    on_devices = estimate.main.total if estimate.devices else 0
    found = tuple(dict.fromkeys(_capabilities(placement, launch)))
    # A wrapper of the user's may do more than the model's files say.
    is_complete = placement.engine.takes_flags and (model.task or model.task_is_certain)
    return ModelDescription(
        engine=placement.family,
        format="safetensors" if model.format in {Format.TRANSFORMERS, Format.MISTRAL} else model.format,
        architecture=model.model_type or model.architecture,
        parameter_size=_count_text(count) if count else Settings(listing.gguf).text("general.size_label"),
        quantization=(model.quantization.upper() or stated_type or dtype)[:32],
        digest=short_digest([listing.source, listing.revision, model.model_file, model.weights, blobs], 64),
        size=model.weights + model.projector + model.adapters,
        memory=on_devices + estimate.offloaded if on_devices else estimate.host.total,
        device_memory=on_devices,
        context=placement.fit.context,
        embedding_length=model.hidden_size,
        capabilities=found if is_complete else None,
        flagged=() if is_complete else tuple(each for each in found if each != "completion"),
        parameters=_parameters(placement),
        source_names=source_names,
        ignores_client_priorities=placement.traits.has_priorities(CommandLine(launch.args), model.task),
    )


def with_prompts(description: ModelDescription, placement: Placement) -> ModelDescription:
    """Add the template and the system prompt that Ollama applies. Other engines ignore both."""
    if placement.family is not Family.OLLAMA:
        return description
    files = placement.spec.files
    stored = {"template": files.ollama_template, "system": files.ollama_system}
    texts = stored | stated_texts(placement.line.words)
    # An argument may hold bytes that are no text.
    whole = {kind: text.encode(errors="replace").decode() for kind, text in texts.items()}
    return description.model_copy(update={kind: text[:LONGEST_PROMPT] for kind, text in whole.items()})


def _capabilities(placement: Placement, launch: Launch) -> Iterator[str]:
    model, files = placement.model, placement.spec.files
    if model.task is not Task.GENERATE and (model.task or model.task_is_certain):
        if model.task is Task.EMBED:
            yield "embedding"
        return
    yield "completion"
    if model.sees_images and model.format is not Format.GGUF:  # a checkpoint needs no projector
        yield "vision"
    features = {feature.partition(" ")[0] for feature in launch.features}
    yield from (word for feature, word in _FEATURES.items() if feature in features)
    if placement.family is Family.OLLAMA:
        template = " ".join((files.ollama_template, *placement.line.words))
        yield from (word for variable, word in _GO_VARIABLES.items() if variable in template)
        if files.ollama_settings.get("config", {}).get("parser"):
            yield "tools"
    elif model.format is Format.GGUF and not files.listing.gguf.keys().isdisjoint(_INSERT_TOKENS):
        yield "insert"


def _parameters(placement: Placement) -> str:
    """List a Modelfile's parameters as `ollama show` does, as far as the engine gets them."""
    model, stored = placement.model, placement.spec.files.ollama_settings.get("params", {})
    lines = (
        f"{name:<30} {json.dumps(value, ensure_ascii=False)}\n"
        for name, values in (stored if model.is_imported else model.stored_parameters).items()
        for value in (values if isinstance(values, list | tuple) else [values])
        if name != "num_ctx"
    )
    return "".join(lines).encode(errors="replace")[:LONGEST_PARAMETERS].rpartition(b"\n")[0].decode()


def _count_text(count: int) -> str:
    """Write a number of parameters as Ollama does."""
    return f"{count / 1e9:.1f}B" if count >= 10**9 else f"{count / 1e6:.2f}M"
