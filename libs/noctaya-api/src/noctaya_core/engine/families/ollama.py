"""The facts of Ollama."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.aliases import is_model_name
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine._shell import Command
from noctaya_core.engine.description import Build, Choice, Device, Format, Launch, Model
from noctaya_core.engine.drivers import min_driver
from noctaya_core.engine.families import llamacpp
from noctaya_core.engine.families._chat_formats import template_features, template_notes
from noctaya_core.engine.families._traits import RUN_TIME, EngineTraits, FilePath, Naming
from noctaya_core.engine.memory import MemoryUse, ggml_memory
from noctaya_core.engine.settings import CommandLine, Option, Settings, Sizing

_NUM_CTX: Final = "PARAMETER num_ctx"
_SIZING: Final = Sizing(
    context=Option(_NUM_CTX, variable="OLLAMA_CONTEXT_LENGTH"),
    max_sequences=Option(variable="OLLAMA_NUM_PARALLEL"),
)
_BATCH: Final = Option("PARAMETER num_batch")
_PROMPT_CACHE: Final = Option(variable="LLAMA_ARG_CACHE_RAM")
"""Its llama-server inherits this, and would keep 8 GiB of earlier prompts without it."""
_PROMPT_CACHE_MIB: Final = 256
"""What the estimate includes."""
_BITS: Final = {"q8_0": 8.5, "q4_0": 4.5}
"""For each number in the KV cache, with its block's scale."""
_ON_LLAMA_SERVER: Final = (0, 30)
"""From this version on it uses a GGUF file's own chat template, and a projector with any architecture."""
_EARLY_PROJECTORS: Final = frozenset(
    ("gemma3", "llama", "llama4", "minicpm", "mistral3", "phi2", "qwen2", "qwen2vl", "qwen3vl", "qwen3vlmoe")
)
"""With a projector, earlier versions fail to load other architectures even for text."""


def _read_more(line: CommandLine, settings: Settings) -> Settings:
    layers = line.value(Option("PARAMETER num_gpu"))
    bits = _BITS.get(line.value(Option(variable="OLLAMA_KV_CACHE_TYPE")), 16)
    # Each parallel request gets a whole context.
    parallel = settings.max_sequences or 1
    gpu_layers = int(layers) if re.fullmatch("[0-9]{1,9}", layers) else None
    return replace(settings, gpu_layers=gpu_layers, kv_scale=parallel * bits / 16)


def _launch(model: Model, choice: Choice, line: CommandLine, path: FilePath) -> Launch:
    """Lines of the Modelfile, after the example's own line for the weights."""
    args = _parameter(line, _SIZING.context, choice.context)
    # No setting of the server or the Modelfile turns this off.
    limit = f"{choice.context:,} tokens" if choice.context else "its context"
    notes: tuple[str, ...] = (f'Ollama cuts an input above {limit}, except on /api with "truncate": false',)
    if model.task is Task.EMBED:
        return Launch(args=args + _parameter(line, _BATCH, choice.context), notes=notes)
    features: tuple[str, ...] = ("images",) if model.is_imported and model.sees_images else ()
    verbs = {word.partition(" ")[0].upper() for word in line.words}
    if verbs.isdisjoint({"TEMPLATE", "RENDERER"}) and not model.is_imported:
        if choice.build.version >= _ON_LLAMA_SERVER:
            features, notes = template_features(model), notes + template_notes(model, "add a TEMPLATE line")
        else:
            notes += ("Ollama before 0.30 refuses tools for most GGUF files; update it, or use llama.cpp",)
    if model.projector_file and model.sees_images and "FROM" not in verbs and not model.is_imported:
        if not model.projector_file.isprintable():
            notes += ("it reads no images, since a Modelfile can't hold the name of its projector",)
        elif choice.build.version >= _ON_LLAMA_SERVER or model.architecture in _EARLY_PROJECTORS:
            args, features = (*args, f"FROM {path(model.projector_file)}"), (*features, "images")
        else:
            notes += ("it reads no images: its projector needs Ollama 0.30 or later, or llama.cpp",)
    prompts = {_PROMPT_CACHE.variable: str(_PROMPT_CACHE_MIB + (choice.spare_host_memory >> 20))}
    env = prompts if choice.is_bounded and not line.has(_PROMPT_CACHE) else {}
    return Launch(args=args, env=env, features=features, notes=notes)


def _parameter(line: CommandLine, option: Option, value: int) -> tuple[str, ...]:
    return (f"{option.flags[0]} {value}",) if value and not line.has(option) else ()


def _doubts(model: Model, *_: object) -> tuple[str, ...]:
    if model.task is Task.EMBED and not model.pooling:
        return ("its file states no pooling, without which Ollama gives no embeddings; llama.cpp does",)
    return ()


def _memory_use(model: Model, _device: Device | None, _build: Build, line: CommandLine) -> MemoryUse:
    return replace(
        ggml_memory(),
        keeps_prompts=not line.has(_PROMPT_CACHE),
        prompt_cache=_PROMPT_CACHE_MIB << 20,
        spills=not line.value(Option("PARAMETER num_gpu")).isdigit(),
        batch=line.number(_BATCH) or (0 if model.task is Task.EMBED else 512),
        # Whether it is on by default depends on the architecture and the version.
        flash_attention=line.is_on(Option(variable="OLLAMA_FLASH_ATTENTION")),
    )


def _created_names(commands: Sequence[Command], service: str) -> tuple[tuple[str, ...], str] | None:
    """The models that a script puts into Ollama, where an adapter is a model too; None if there are none."""
    models: dict[str, bool] = {}  # whether each was pulled; such a model may be only the base of another
    for command in commands:
        program, verb, *rest = (*command.words, "", "")
        if program.rpartition("/")[2] != "ollama":
            continue
        operands = [
            word
            for before, word in zip(("", *rest), rest, strict=False)
            if word and not word.startswith("-") and before not in {"-f", "--file", "-q", "--quantize"}
        ]
        if verb in {"create", "pull", "cp"}:
            models.update(dict.fromkeys(operands[-1:], verb == "pull"))
        elif verb == "rm":
            for name in operands:
                models.pop(name, None)
    if not models:
        return None
    names = sorted(
        filter(is_model_name, models),
        key=lambda name: (name.removesuffix(":latest") != service, models[name]),
    )
    has_main = any(name.removesuffix(":latest") == service for name in names)
    doubt = ""
    if len(names) < len(models):
        doubt, names = f"a model of Ollama {RUN_TIME}", names if has_main else []
    elif len(names) > 1 and not has_main:
        doubt = f"the script gives Ollama several models, and {names[0]} counts as the main one"
    return tuple(names), doubt


def _stated_room(line: CommandLine) -> int:
    """Return Ollama's default of 1 without the variable, and 0 if its value comes from another object."""
    slots = _SIZING.max_sequences
    return line.number(slots) if slots.variable in line.env else 1


TRAITS: Final = EngineTraits(
    title="Ollama",
    command=("ollama",),
    metrics_switches=(),  # it has no metrics
    host_variable="OLLAMA_HOST",
    # By default it unloads a model after five idle minutes, while its Pod keeps the accelerator.
    env={"OLLAMA_HOST": "{address}", "OLLAMA_KEEP_ALIVE": "-1"},
    cache_env={"OLLAMA_MODELS": f"{names.CACHE_MOUNT}/ollama"},
    serves_path=False,
    health_path="/",
    load_paths=("/api/generate", "/api/embed"),
    has_shell=True,
    root_images=re.compile(r"(.*/)?ollama/ollama([:@].*)?"),
    install_hint="curl -fsSL https://ollama.com/install.sh | sh",
    oldest_version=(0, 5),
    vulkan_since=_ON_LLAMA_SERVER,
    ranks={Format.GGUF: {Task.GENERATE: 20, Task.EMBED: 20}},
    loads_shards=False,
    splits_layers=True,
    sizing=_SIZING,
    stated_room=_stated_room,
    read_more=_read_more,
    memory_use=_memory_use,
    launch=_launch,
    shell_images=re.compile(r"(?:.*/)?ollama/ollama(?:[:@].*)?"),
    nvidia_tag="",
    min_driver=lambda build: min_driver(Family.OLLAMA, build),
    amd_image=lambda image: f"{image}-rocm",
    default_args=("serve",),
    naming=Naming(refuses_others=True, from_script=_created_names),
    downloads_gguf=lambda _source, text: "pull" in text,
    imports_gguf=True,
    store_variable="OLLAMA_MODELS",
    # Its own llama-server inherits these variables, and Ollama sends that server no key.
    overriding_variables=(*llamacpp.TRAITS.key_variables, *llamacpp.TRAITS.overriding_variables),
    cache_copies=2,
    side_tasks={
        Task.GENERATE: (Task.EMBED,),
        Task.RERANK: (Task.GENERATE, Task.EMBED),
        Task.TRANSCRIBE: (Task.GENERATE,),
    },
    doubts=_doubts,
    image_version=re.compile(r"(?:.*/)?ollama/ollama:(\d{1,9})\.(\d{1,9})"),
    # A running server's version comes first, and the program's own after it if they differ.
    printed_version=re.compile(r"version is (\d{1,9})\.(\d{1,9})(?![\s\S]*version is)"),
)
