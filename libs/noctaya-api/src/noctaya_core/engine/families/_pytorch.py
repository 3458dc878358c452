"""What vLLM and SGLang have in common: the limits of PyTorch and CUDA, and the way they read flags."""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine import drivers
from noctaya_core.engine.description import Build, Choice, Device, Launch, Model
from noctaya_core.engine.settings import CommandLine, Option, Sizing

CONFIG: Final = Option("--config")
DTYPE: Final = Option("--dtype")
REMOTE_CODE: Final = Option("--trust-remote-code")
TOOL_PARSER: Final = Option("--tool-call-parser")
REASONING_PARSER: Final = Option("--reasoning-parser")
CHAT_TEMPLATE: Final = Option("--chat-template")
MIN_CAPABILITY: Final = (7, 5)
"""Of CUDA 13, with which current releases are built."""
SHARED_FRACTION: Final = 0.5
"""The cap on memory that is shared with the host, where the choice has none."""
NO_FLOAT16: Final = frozenset({"gemma2", "gemma3", "gemma3_text", "glm4", "shieldgemma2"})
"""Model types whose numbers overflow in float16."""
GGUF_INSTEAD: Final = "a GGUF copy of the model runs there with llama.cpp"
_BFLOAT16_SINCE: Final = (8, 0)
_QUANTIZATION_SINCE: Final = {"mxfp4": (8, 0), "fbgemm_fp8": (8, 0), "experts_int8": (8, 0)}
_FOREIGN_QUANTIZATIONS: Final = frozenset({"aqlm", "bitnet", "eetq", "exl2", "exl3", "higgs", "hqq", "mlx"})
_ENCODER_DECODERS: Final = frozenset(
    {"t5", "mt5", "umt5", "longt5", "bart", "mbart", "marian", "m2m_100", "pegasus"}
)
"""These are encoder-decoders even if their config.json doesn't say so."""
_OWN_ENCODER_DECODERS: Final = frozenset({"whisper", "canary", "cohere_asr", "nemotron_parse"})
"""vLLM has code of its own for these."""
MISSING_ENCODERS: Final = frozenset({"distilbert", "mpnet", "deberta", "deberta-v2"})
"""Neither engine has code for these, and vLLM can't run that of Transformers."""
_SCORING_CLASS: Final = re.compile(r"(?:Classification|RewardModel)$")
_OLD_AMD: Final = re.compile(r"gfx(8..|90[0-9c]|10..)")


def abbreviations(flag: str, shortest: str) -> list[str]:
    """A flag, and its beginnings down to `shortest`, which argparse takes for it."""
    return [flag[:end] for end in range(len(flag), len(shortest) - 1, -1)]


def is_below(device: Device | None, capability: tuple[int, int]) -> bool:
    """Whether a device is known to have a lower compute capability."""
    return device is not None and bool(device.capability) and device.capability < capability


def lacks_bfloat16(device: Device | None) -> bool:
    """Whether a device is known to be without that type."""
    return is_below(device, _BFLOAT16_SINCE)


def capability_text(device: Device) -> str:
    """A card's name and compute capability, as a clause."""
    return f"{device.product or 'the GPU'} has compute capability {'.'.join(map(str, device.capability))}"


def old_card(title: str, device: Device | None) -> str:
    """Why an engine's current builds don't run on a device; empty if they do."""
    if device is None or not is_below(device, MIN_CAPABILITY):
        return ""
    return f"{capability_text(device)}, and current builds of {title} need 7.5; {GGUF_INSTEAD}"


def missing_type(model: Model, device: Device | None, line: CommandLine) -> str:
    """Why a device can't compute with the type of the weights or of `--dtype`; empty if it can."""
    if device is None:
        return ""
    if line.value(DTYPE) == "bfloat16" and lacks_bfloat16(device):
        return f"{capability_text(device)}, and --dtype bfloat16 needs 8.0; leave that flag out"
    if (needed := _QUANTIZATION_SINCE.get(model.quantization)) and is_below(device, needed):
        return (
            f"{capability_text(device)}, and {model.quantization} weights need {needed[0]}.{needed[1]}; "
            + GGUF_INSTEAD
        )
    return ""


def unchecked_driver(family: Family, build: Build) -> int:
    """Return the driver that a build needs; 0 for an official image, which is checked on all its nodes."""
    return 0 if drivers.official_family(build.image) else drivers.min_driver(family, build)


def common_doubts(
    title: str, model: Model, device: Device | None, line: CommandLine, *, driver: int
) -> Iterator[str]:
    """List what may fail with either engine. `driver` is the oldest of NVIDIA's that its build runs on."""
    if model.needs_remote_code and not line.is_on(REMOTE_CODE):
        yield (
            f"it brings Python code of its own (remote code), without which {title} may not load it; "
            f"if you trust its publisher, {line.how_to_add('--trust-remote-code')}"
        )
    if model.quantization in _FOREIGN_QUANTIZATIONS:
        yield f"{title} has no support for {model.quantization} weights; take a copy in AWQ, GPTQ or FP8"
    if model.model_type in MISSING_ENCODERS:
        yield f"{title} is not known to run {model.model_type} models"
    is_encoder_decoder = model.is_encoder_decoder or model.model_type in _ENCODER_DECODERS
    if is_encoder_decoder and model.model_type not in _OWN_ENCODER_DECODERS:
        yield f"{title} may not load {model.model_type} models without a plugin: they are encoder-decoders"
    if device is None:
        return
    if reason := old_card(title, device):
        yield reason
    elif device.capability and device.driver and device.driver[0] < driver:
        yield (
            f"NVIDIA's driver is version {device.driver[0]}, and current builds of {title} need "
            f"{driver}; update it, or use a build for an older CUDA"
        )
    if _OLD_AMD.fullmatch(device.gfx):
        yield f"{title}'s builds for ROCm leave out {device.gfx}; {GGUF_INSTEAD}"


def loaded_scale(model: Model, line: CommandLine, *, automatic_bits: int = 16) -> float:
    """Size of the loaded weights relative to the stored ones."""
    if model.quantization:
        return 1
    dtype = line.value(DTYPE) or "auto"
    bits: float = {"auto": automatic_bits, "float": 32, "float32": 32}.get(dtype, 16)
    # Quantised while it is loaded; the embeddings keep 16 bits.
    method = line.value(Option("--quantization", "-q"))
    if re.search("fp8|int8", method):
        bits = 9
    elif re.search("fp4|bitsandbytes", method):
        bits = 6
    return bits / (32 if model.dtype == "float32" else 16)


def sizing_args(sizing: Sizing, model: Model, choice: Choice, line: CommandLine) -> tuple[str, ...]:
    """The arguments for a choice, with a cap on memory that is shared with the host."""
    if not choice.memory_fraction and any(device.shares_host_memory for device in choice.devices):
        choice = replace(choice, memory_fraction=SHARED_FRACTION)
    args = sizing.args(replace(choice, context=0), line)
    stated = line.number(sizing.context)
    # Both refuse more than the limit that they derive, which can be below that of config.json.
    is_whole = not stated and 0 < model.max_context <= choice.context
    if choice.context in {0, stated} or is_whole or (stated and choice.context_is_minimum):
        return args
    # This replaces a runtime's value. The user's own comes later, and wins.
    return (sizing.context.flags[0], str(choice.context), *args)


def unless_configured(launch: Launch, line: CommandLine) -> Launch:
    """A launch without arguments if they would override a `--config` file that was not read."""
    if not line.has(CONFIG) or not launch.args:
        return launch
    flags = " ".join(word if len(word) < 40 else "..." for word in launch.args)
    return Launch(notes=(f"flags would override the --config file, so these were left out: {flags}",))


def joined(*parts: Launch) -> Launch:
    """Several launches as one."""
    return Launch(
        args=tuple(word for part in parts for word in part.args),
        env={name: value for part in parts for name, value in part.env.items()},
        features=tuple(feature for part in parts for feature in part.features),
        notes=tuple(note for part in parts for note in part.notes),
    )


def may_generate(model: Model) -> bool:
    """Whether a model generates text, or may do so as far as its files show."""
    if model.task is not None:
        return model.task is Task.GENERATE
    return model.is_language_model and not (model.is_encoder or _SCORING_CLASS.search(model.architecture))


def scores_by_token(model: Model) -> bool:
    """Whether a reranker is a language model whose next token is the score."""
    return model.architecture.endswith(("ForCausalLM", "ForConditionalGeneration"))
