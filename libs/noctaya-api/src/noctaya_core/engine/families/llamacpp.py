"""The facts of llama.cpp."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.gguf_names import LINKS_DIR
from noctaya_api.model_source import ModelSource, Scheme
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.engine import memory
from noctaya_core.engine._model_files import Container, ModelArguments, literal, model_file
from noctaya_core.engine.description import Build, CacheKind, Choice, Device, Format, Launch, Model
from noctaya_core.engine.families._chat_formats import template_features, template_notes
from noctaya_core.engine.families._llamacpp_pool import (
    KEEP_IDLE_SLOTS,
    SLOT_CAP,
    converts_pool,
    skips_other_slots,
    slot_cap,
    version_by_release,
)
from noctaya_core.engine.families._traits import EngineTraits, FilePath, Naming
from noctaya_core.engine.memory import MemoryUse, ggml_memory
from noctaya_core.engine.modelfile import parameter_args
from noctaya_core.engine.options import listed, options
from noctaya_core.engine.settings import ALL_LAYERS, CommandLine, Option, Settings, Sizing

_SIZING: Final = Sizing(
    context=Option("--ctx-size", "-c", variable="LLAMA_ARG_CTX_SIZE"),
    max_sequences=Option("--parallel", "-np", variable="LLAMA_ARG_N_PARALLEL"),
)
_MODEL: Final = Option("--model", "-m", "-hf", "-hfr", "--hf-repo")
_OTHER_MODEL_FLAGS: Final = ("-mu", "--model-url", "-dr", "--docker-repo", "--models-dir", "--models-preset")
_MAY_SET_MODEL: Final = re.compile(r"LLAMA_ARG_(?:MODEL|HF_REPO|DOCKER_REPO)|envFrom|\$\(\w*(?:ARGS|FLAGS)")
_NEEDS_OWN_CACHE: Final = re.compile(r"LLAMA_CACHE|(?<![\w-])(?:-hf\w|--hf-repo-|--spec-draft-hf|--\w+-url)")
_PROJECTOR: Final = Option("--mmproj", "-mm", variable="LLAMA_ARG_MMPROJ")
_OTHER_PROJECTOR: Final = Option("--mmproj-url", "-mmu", variable="LLAMA_ARG_MMPROJ_URL")
_NO_PROJECTOR: Final = Option("--no-mmproj", "--no-mmproj-auto")
_FIT: Final = Option("--fit", "-fit", variable="LLAMA_ARG_FIT")
_FIT_CONTEXT: Final = Option("--fit-ctx", "-fitc", variable="LLAMA_ARG_FIT_CTX")
_MARGIN: Final = Option("--fit-target", "-fitt", variable="LLAMA_ARG_FIT_TARGET")
_SPLIT: Final = Option("--tensor-split", "-ts", variable="LLAMA_ARG_TENSOR_SPLIT")
_CHECKPOINTS: Final = Option(
    "--ctx-checkpoints", "-ctxcp", "--swa-checkpoints", variable="LLAMA_ARG_CTX_CHECKPOINTS"
)
_SHARED_CACHE: Final = Option("--kv-unified", "-kvu", variable="LLAMA_ARG_KV_UNIFIED")
_OWN_CACHES: Final = Option("--no-kv-unified", "-no-kvu", variable=_SHARED_CACHE.variable)
_SLOT_SIMILARITY: Final = Option("--slot-prompt-similarity", "-sps")
_ANY_SIMILARITY: Final = "0.000001"
"""Keeps requests in the slot of the last one. Another slot can't restore a saved prompt while the last slot
still fills the context that they share."""
_SAVED_SLOTS: Final = Option("--slot-save-path")
_DRAFT: Final = Option(
    *("--model-draft", "-md", "--spec-draft-model", "--hf-repo-draft", "-hfd", "-hfrd", "--spec-draft-hf"),
    "--spec-type",
)
_ADAPTER: Final = Option("--lora")
_PROMPT_CACHE: Final = Option("--cache-ram", "-cram", variable="LLAMA_ARG_CACHE_RAM")
_JINJA: Final = Option("--jinja", "--no-jinja", variable="LLAMA_ARG_JINJA")
_TEMPLATES: Final = (
    Option("--chat-template", variable="LLAMA_ARG_CHAT_TEMPLATE"),
    Option("--chat-template-file", variable="LLAMA_ARG_CHAT_TEMPLATE_FILE"),
)
_BATCH: Final = Option("--batch-size", "-b", variable="LLAMA_ARG_BATCH")
_PASS: Final = Option("--ubatch-size", "-ub", variable="LLAMA_ARG_UBATCH")
_POOLING: Final = Option("--pooling", variable="LLAMA_ARG_POOLING")
_EMBEDDINGS: Final = Option("--embeddings", "--embedding", variable="LLAMA_ARG_EMBEDDINGS")
_RERANKING: Final = Option("--reranking", "--rerank", variable="LLAMA_ARG_RERANKING")
_GPU_LAYERS: Final = Option("--n-gpu-layers", "--gpu-layers", "-ngl", variable="LLAMA_ARG_N_GPU_LAYERS")
_CPU_MOE: Final = Option("--cpu-moe", "-cmoe", variable="LLAMA_ARG_CPU_MOE")
_N_CPU_MOE: Final = Option("--n-cpu-moe", "-ncmoe", variable="LLAMA_ARG_N_CPU_MOE")
_OVERRIDE: Final = Option("--override-tensor", "-ot", variable="LLAMA_ARG_OVERRIDE_TENSOR")
_MAPPING: Final = Option(variable="LLAMA_ARG_MMAP")
_DIRECT_IO: Final = Option("--direct-io", "-dio", variable="LLAMA_ARG_DIO")
_WHOLE_LOADS: Final = (
    Option("--no-mmap", variable="LLAMA_ARG_NO_MMAP"),
    Option("--mlock", variable="LLAMA_ARG_MLOCK"),
    _DIRECT_IO,
)
"""With one of these, all weights on the host must fit into its RAM."""
_LOAD_MODE: Final = Option("--load-mode", "-lm", variable="LLAMA_ARG_LOAD_MODE")
"""Newer builds have this in place of those."""
_NO_REPACK: Final = Option("--no-repack", "-nr", "--repack", variable="LLAMA_ARG_REPACK")
_DEVICES: Final = Option("--device", "-dev", variable="LLAMA_ARG_DEVICE")
_WHOLE_WINDOWS: Final = Option("--swa-full", variable="LLAMA_ARG_SWA_FULL")
_FLASH_ATTENTION: Final = Option("--flash-attn", "-fa", variable="LLAMA_ARG_FLASH_ATTN")
_REMOTE_DEVICES: Final = Option("--rpc", variable="LLAMA_ARG_RPC")
_UNIFIED_MEMORY: Final = Option(variable="GGML_CUDA_ENABLE_UNIFIED_MEMORY")
_CACHE_TYPES: Final = (
    Option("--cache-type-k", "-ctk", variable="LLAMA_ARG_CACHE_TYPE_K"),
    Option("--cache-type-v", "-ctv", variable="LLAMA_ARG_CACHE_TYPE_V"),
)
_PROCESS: Final = 128 << 20
"""Bytes of RAM for the server itself, with its tokenizer and requests."""
_BITS: Final = {"f32": 32, "q8_0": 8.5, "q5_1": 6, "q5_0": 5.5, "q4_1": 5, "q4_0": 4.5, "iq4_nl": 4.5}
"""For each number in the KV cache, with its block's scale."""
_OLDEST: Final = 5649
"""The oldest build that the tests run."""
_FIRST_BUILDS: Final = {
    _JINJA: 4600,
    _WHOLE_WINDOWS: _OLDEST,
    _SHARED_CACHE: 6000,
    _CHECKPOINTS: 7000,
    _PROMPT_CACHE: 7000,
    _FIT_CONTEXT: 7500,
    _MARGIN: 7500,
}
"""Rounded up, for a build whose flags are unknown. If its number is unknown too, it counts as recent."""
_EVERY_LAYER: Final = 999
_WHERE: Final = "after `--` or in the model's `args`"
_PROMPT_CACHE_MIB: Final = 512
"""The most that the estimate includes. Spare memory adds to it."""
_DEFAULT_PROMPT_CACHE_MIB: Final = memory.DEFAULT_PROMPT_CACHE >> 20
_AUTO_SLOTS: Final = 4
"""What `--parallel -1` gives. These slots share one context."""
_LEAN_ENCODERS: Final = (11600,)
"""From this build on, a model without an output layer gets no buffer for scores."""
_DECODER_PASS: Final = 2048
"""Tokens. Each one reserves a score for every word of the vocabulary."""


def _read_more(line: CommandLine, settings: Settings) -> Settings:
    layers = line.value(_GPU_LAYERS)
    gpu_layers = ALL_LAYERS if layers == "all" else line.number(_GPU_LAYERS) if layers.isdigit() else None
    if line.value(_DEVICES) == "none":
        gpu_layers = 0
    rules = (rule.partition("=") for rule in listed(line.values(_OVERRIDE)))
    # A pattern with digits picks some layers, and which ones is not known.
    all_experts = line.is_on(_CPU_MOE) or any(
        place == "CPU" and "exps" in tensors and not re.search("[0-9]", tensors)
        for tensors, _, place in rules
    )
    return replace(
        _read_contexts(line, settings),
        kv_scale=sum(_BITS.get(line.value(option), 16) for option in _CACHE_TYPES) / 32,
        gpu_layers=gpu_layers,
        host_expert_layers=ALL_LAYERS if all_experts else line.number(_N_CPU_MOE),
        cache_on_host=line.is_on(Option("--no-kv-offload", "-nkvo")),
        tasks=frozenset(filter(None, [_asked_task(line)])),
        has_unknown_room=line.has(_REMOTE_DEVICES) or line.has(_UNIFIED_MEMORY),
    )


def _read_contexts(line: CommandLine, settings: Settings) -> Settings:
    contexts = _contexts(line)
    cap = line.number(SLOT_CAP)
    if not cap:
        return replace(settings, context=settings.context // contexts, contexts=contexts)
    is_pooled = line.is_on(_SHARED_CACHE) or not line.number(_SIZING.max_sequences)
    buffer_tokens = settings.context if is_pooled else settings.context // contexts
    return replace(
        settings,
        context=min(cap, buffer_tokens) if line.has(_SIZING.context) else cap,
        contexts=contexts,
        is_pooled=is_pooled,
        context_cap=cap,
        buffer_tokens=buffer_tokens,
    )


def _slots(line: CommandLine) -> int:
    """Count the requests that run at once, in a model with a KV cache."""
    return line.number(_SIZING.max_sequences) or (_AUTO_SLOTS if line.has(_SIZING.max_sequences) else 1)


def _contexts(line: CommandLine) -> int:
    """Count the equal parts into which llama-server divides `--ctx-size`."""
    if line.number(SLOT_CAP):
        return _slots(line)
    return 1 if line.is_on(_SHARED_CACHE) else line.number(_SIZING.max_sequences) or 1


def _asked_task(line: CommandLine) -> Task | None:
    if line.is_on(_RERANKING) or line.value(_POOLING) == "rank":
        return Task.RERANK
    return Task.EMBED if line.is_on(_EMBEDDINGS) or line.has(_POOLING) else None


def _task(model: Model, line: CommandLine) -> Task:
    """The model's task; where that is a guess, the one that the command line asks for."""
    if model.task and model.task_is_certain:
        return model.task
    return _asked_task(line) or model.task or Task.GENERATE


def _pass_size(model: Model, line: CommandLine) -> int:
    """Tokens in one pass through the model; 0 for the whole context."""
    if stated := line.number(_PASS):
        return stated
    if (task := _task(model, line)) is Task.GENERATE:
        return ggml_memory().batch
    # Only a decoder that pools its last token can read an input in parts.
    return (
        _DECODER_PASS
        if task is Task.EMBED and not model.is_encoder and _pooling(model, line) == "last"
        else 0
    )


def _pooling(model: Model, line: CommandLine) -> str:
    """The stated pooling, else the usual one for this kind of model."""
    usual = "cls" if re.search("bge|arctic|mxbai", model.name, re.IGNORECASE) else "mean"
    return line.value(_POOLING) or model.pooling or (usual if model.is_encoder else "last")


def _launch(model: Model, choice: Choice, line: CommandLine, path: FilePath) -> Launch:
    args = line.default(_MODEL, path(model.model_file))
    has_own = line.has(_PROJECTOR) or line.has(_OTHER_PROJECTOR)
    if model.projector_file and not has_own and not line.has(_NO_PROJECTOR):
        args += (_PROJECTOR.flags[0], path(model.projector_file))
    for file in model.adapter_files:
        args += (_ADAPTER.flags[0], path(file))
    sees = has_own or (model.sees_images and _PROJECTOR.flags[0] in args)
    job = _chat(model, choice, line) if _task(model, line) is Task.GENERATE else _vectors(model, choice, line)
    args += job.args + _context_args(model, choice, line) + _bounds(model, choice, line)
    args += _device_args(choice, line) + _layer_args(model, choice, line)
    if choice.reads_from_disk and _NO_REPACK.flags[0] in choice.build.flags:
        args += line.default(_NO_REPACK)  # repacked weights are copies, which must stay in RAM
    args += parameter_args(model.stored_parameters, line, context=choice.context or model.max_context)
    # Slots that share a context all fail when they fill it together, so one request runs at a time.
    has_spare_slots = not choice.slots and _gets_spare_slots(model, choice.build, line)
    if has_spare_slots:
        args += line.default(_SIZING.max_sequences, _AUTO_SLOTS) + line.default(_SHARED_CACHE)
        args += line.default(_SLOT_SIMILARITY, _ANY_SIMILARITY)
    elif not model.is_encoder:
        args += line.default(_SIZING.max_sequences, choice.slots or 1)
    prompts = _prompt_cache(model) + (choice.spare_host_memory >> 20)
    if _task(model, line) is not Task.GENERATE:
        prompts = min(prompts, _DEFAULT_PROMPT_CACHE_MIB)
    if (choice.is_bounded or prompts != _DEFAULT_PROMPT_CACHE_MIB) and _has_option(
        choice.build, _PROMPT_CACHE
    ):
        args += line.default(_PROMPT_CACHE, prompts)
    notes = job.notes
    if model.sees_images and not sees and not line.has(_NO_PROJECTOR):
        notes += (f"it reads no images, since llama.cpp needs a projector file; pass --mmproj FILE {_WHERE}",)
    features = job.features + (("images",) if sees else ())
    runs_one = has_spare_slots and not _holds_all_slots(line, _AUTO_SLOTS)
    return Launch(args=args, features=features, notes=notes, concurrency=1 if runs_one else 0)


def _holds_all_slots(line: CommandLine, slots: int) -> bool:
    """Tell whether a cap keeps so many slots from filling the stated KV cache."""
    return 0 < slots * line.number(SLOT_CAP) <= line.number(_SIZING.context)


def _prefers_pool(model: Model, choice: Choice, line: CommandLine) -> bool:
    own_layout = (_SIZING.context, _FIT_CONTEXT, _SHARED_CACHE, _OWN_CACHES, SLOT_CAP, KEEP_IDLE_SLOTS)
    return (
        _task(model, line) is Task.GENERATE
        and not any(map(line.has, (*own_layout, _SAVED_SLOTS, _DRAFT, _REMOTE_DEVICES)))
        and line.value(_FLASH_ATTENTION) not in {"off", "0", "false", "disabled"}
        and "Vulkan" not in line.value(_DEVICES)
        and skips_other_slots(choice.build, choice.devices)
        and not converts_pool(choice.devices, map(line.value, _CACHE_TYPES))
    )


def _gets_spare_slots(model: Model, build: Build, line: CommandLine) -> bool:
    """Tell whether further slots cost no memory. A request with `n` needs a slot for each choice."""
    # Each slot has a window or a recurrent state of its own.
    return {each.kind for each in model.layers} == {CacheKind.FULL} and _may_add_slots(model, build, line)


def _own_slots(model: Model, build: Build, line: CommandLine) -> tuple[int, ...]:
    """List the numbers of slots that may get a context each."""
    is_stated = any(map(line.has, (_SIZING.context, _FIT_CONTEXT, _SHARED_CACHE, _CHECKPOINTS)))
    if is_stated or not _may_add_slots(model, build, line):
        return ()
    # Fewer slots than the spare ones would refuse an `n` that those serve.
    least = _AUTO_SLOTS if _gets_spare_slots(model, build, line) else 2
    return tuple(range(least, _AUTO_SLOTS + 1))


def _may_add_slots(model: Model, build: Build, line: CommandLine) -> bool:
    return (
        _task(model, line) is Task.GENERATE
        # `n`, and the clearing of idle slots for a long prompt, came shortly before the engine could fit.
        and _has_option(build, _FIT_CONTEXT)
        and _has_option(build, _SHARED_CACHE)
        and not any(map(line.has, (_SIZING.max_sequences, _OWN_CACHES, _SAVED_SLOTS, _DRAFT)))
    )


def _prompt_cache(model: Model) -> int:
    """MiB of RAM for earlier prompts; a small model needs no more than one whole context."""
    whole = 2 * model.max_context * sum(each.count * each.token_values for each in model.layers)
    has_states = any(each.kind is not CacheKind.FULL for each in model.layers)
    return _PROMPT_CACHE_MIB if has_states or not whole else min(_PROMPT_CACHE_MIB, -(-whole >> 20))


def _stated_room(line: CommandLine) -> int:
    """Return 1 for the spare slots of `_launch`. Slots that the owner asked for are all meant to be used."""
    if _holds_all_slots(line, _slots(line)):
        return 0
    return 1 if line.is_on(_SHARED_CACHE) and line.value(_SLOT_SIMILARITY) == _ANY_SIMILARITY else 0


def _has_option(build: Build, option: Option) -> bool:
    if build.flags:
        return option.flags[0] in build.flags
    return not build.version or build.version[0] >= _FIRST_BUILDS[option]


def _version_by_help(text: str) -> tuple[int, ...]:
    """Empty for a build that has all flags, and for a text that is not llama-server's help."""
    builds = [build for option, build in _FIRST_BUILDS.items() if option.flags[0] in text]
    is_old = "--rope-freq-base" in text and max(_FIRST_BUILDS.values()) not in builds
    return (max(builds, default=1),) if is_old else ()


def _context_args(model: Model, choice: Choice, line: CommandLine) -> tuple[str, ...]:
    if not choice.context or line.has(_SIZING.context):
        return ()
    contexts = choice.slots or _contexts(line)
    if choice.is_pooled:
        cap = slot_cap(choice.context, model.max_context)
        pool = line.default(_SIZING.context, contexts * cap) + line.default(_SHARED_CACHE)
        return pool + line.default(SLOT_CAP, cap) + line.default(KEEP_IDLE_SLOTS)
    if choice.shares_context:
        return line.default(_SIZING.context, choice.context) + line.default(_SHARED_CACHE)
    can_fit = bool(choice.devices) and line.value(_FIT) != "off" and _has_option(choice.build, _FIT_CONTEXT)
    # It has no cap on memory but the context. Fitting fills the device, down to a least context.
    is_capped = choice.memory_fraction or any(device.shares_host_memory for device in choice.devices)
    if can_fit and (line.has(_FIT_CONTEXT) or (choice.context_is_minimum and not is_capped)):
        return line.default(_FIT_CONTEXT, choice.context)
    return line.default(_SIZING.context, choice.context * contexts)


def _device_args(choice: Choice, line: CommandLine) -> tuple[str, ...]:
    """Keep the engine off Vulkan devices that were not planned for it, which no vendor's variable hides."""
    listed = [each for each in choice.build.devices or () if each.vendor is not Vendor.CPU]
    if not any(each.is_vulkan for each in listed):
        return ()
    if not choice.devices:
        return () if line.has(_GPU_LAYERS) else line.default(_DEVICES, "none")
    first = choice.devices[0]
    own = next((each for each in listed if not each.is_vulkan and each.vendor is first.vendor), None)
    if own is None or any(each.id == first.id for each in listed):
        return ()  # each replica then gets the names of its devices when it starts
    # The vendor's back end numbers the devices that its variable leaves from zero.
    back_end = own.id.rstrip("0123456789")
    return line.default(_DEVICES, ",".join(f"{back_end}{index}" for index in range(len(choice.devices))))


def _layer_args(model: Model, choice: Choice, line: CommandLine) -> tuple[str, ...]:
    """Count the layers on the devices for a build that can't fit. It would take none of them, or all."""
    if not choice.devices or _has_option(choice.build, _FIT_CONTEXT):
        return ()
    if not choice.spilled:
        return line.default(_GPU_LAYERS, _EVERY_LAYER)
    # The layers have only a part of the weights, but each takes its cache along to the host.
    on_devices = max(0, model.weights - choice.spilled)
    return line.default(_GPU_LAYERS, model.layer_count * on_devices // (model.weights or 1))


def _bounds(model: Model, choice: Choice, line: CommandLine) -> tuple[str, ...]:
    """Keep the engine within its estimate, beside other models or with slots that use up spare memory."""
    if not (choice.is_bounded or choice.slots):
        return ()
    args: tuple[str, ...] = ()
    if choice.margin and _has_option(choice.build, _MARGIN):
        args += line.default(_MARGIN, choice.margin >> 20)
    if choice.is_bounded and len(choice.devices) > 1:
        args += line.default(_SPLIT, ",".join(map(str, choice.split or [1] * len(choice.devices))))
    has_checkpoints = any(each.kind in {CacheKind.WINDOW, CacheKind.RECURRENT} for each in model.layers)
    if has_checkpoints and _has_option(choice.build, _CHECKPOINTS):
        args += line.default(_CHECKPOINTS, max(1, memory.CHECKPOINTS // _slots(line)))
    return args


def _chat(model: Model, choice: Choice, line: CommandLine) -> Launch:
    """Tool calls and thoughts are parsed as the chat template writes them."""
    if not _has_option(choice.build, _JINJA):
        return Launch(notes=("this build of llama.cpp is too old for tool calls",))
    # Jinja became the default shortly before the engine learned to fit.
    args = () if _has_option(choice.build, _FIT_CONTEXT) else line.default(_JINJA)
    if any(map(line.has, (*_TEMPLATES, Option("--no-jinja")))):
        return Launch(args=args)
    notes = template_notes(
        model, f"name a Jinja template with tools by `--chat-template-file ./FILE`, {_WHERE}"
    )
    return Launch(args=args, features=template_features(model), notes=notes)


def _vectors(model: Model, choice: Choice, line: CommandLine) -> Launch:
    """An embedder or a reranker. llama-server refuses an input that is longer than one pass."""
    notes: tuple[str, ...] = ()
    if _task(model, line) is Task.RERANK:
        args = line.default(_RERANKING)
    else:
        args = line.default(_EMBEDDINGS)
        if _asked_task(line) is Task.RERANK:
            notes = ("it is an embedder, whose vectors are all zeros while reranking is on",)
        elif not model.pooling and not line.has(_POOLING):
            args += line.default(_POOLING, _pooling(model, line))
            notes = (f"its file states no pooling, so {args[-1]} is assumed; --pooling sets another",)
    if tokens := _pass_size(model, line) or choice.context or model.max_context:
        args += line.default(_BATCH, tokens) + line.default(_PASS, tokens)
    return Launch(args=args, notes=notes)


def _maps_host_weights(model: Model, line: CommandLine) -> bool:
    """Tell whether the owner has put weights on the host, and lets the engine map them from their file."""
    if any(map(line.is_on, _WHOLE_LOADS)) or (line.has(_MAPPING) and not line.is_on(_MAPPING)):
        return False
    if line.value(_LOAD_MODE) not in {"", "auto", "mmap"}:
        return False
    moves_layers = line.value(_GPU_LAYERS).isdigit() and line.number(_GPU_LAYERS) < model.layer_count
    moves_experts = line.is_on(_CPU_MOE) or line.number(_N_CPU_MOE) > 0
    return moves_layers or moves_experts or "=CPU" in line.value(_OVERRIDE)


def _memory_use(model: Model, _device: Device | None, build: Build, line: CommandLine) -> MemoryUse:
    use, can_fit = ggml_memory(), _has_option(build, _FIT_CONTEXT)
    fits = line.value(_FIT) != "off"
    # Its own fitting stops at a given number of layers. What --override-tensor moves is not known.
    spills = (fits and line.value(_GPU_LAYERS) in {"", "auto", "-1"}) or "=CPU" in line.value(_OVERRIDE)
    has_prompt_cache = _has_option(build, _PROMPT_CACHE)
    prompts = (line.number(_PROMPT_CACHE) or _prompt_cache(model)) if has_prompt_cache else 0
    # Flash attention became the default shortly before the prompt cache came.
    has_flash = has_prompt_cache or line.has(_FLASH_ATTENTION)
    # Without a number for the context, it takes the model's limit or fills the device.
    fills = (line.has(_SIZING.context) or line.has(_FIT_CONTEXT)) and not line.number(_SIZING.context)
    return replace(
        use,
        can_be_bounded=not fills and not line.has(_SPLIT),
        takes_placement=not line.has(_MARGIN),
        # The user's own list may have the devices in another order.
        takes_uneven_split=not line.has(_DEVICES),
        keeps_prompts=has_prompt_cache and not line.has(_PROMPT_CACHE),
        prompt_cache=0 if model.is_encoder else prompts << 20,
        # Its fitting never exceeds the model's limit, which several slots would then divide.
        measures_context=can_fit and fits and _contexts(line) == 1,
        spills=spills,
        maps_host_weights=_maps_host_weights(model, line),
        host_overhead=_PROCESS + (0 if model.is_encoder else prompts << 20),
        slots=_slots(line),
        own_slots=_own_slots(model, build, line),
        can_share_context=_has_option(build, _SHARED_CACHE) and not line.has(_OWN_CACHES),
        batch=_pass_size(model, line),
        scores_all_tokens=_task(model, line) is not Task.GENERATE
        and (not model.is_encoder or () < build.version < _LEAN_ENCODERS),
        whole_windows=line.is_on(_WHOLE_WINDOWS) or not _has_option(build, _WHOLE_WINDOWS),
        flash_attention=has_flash and line.value(_FLASH_ATTENTION) != "off",
    )


def _point_to_model(source: ModelSource, directory: str, container: Container) -> ModelArguments:
    command, args, override = container.command, container.args, container.override
    if source.scheme is Scheme.PVC:
        settings = f"{container.settings} {list(container.values)}"
        args += _claim_model(
            directory or source.path, command=command, args=args + override, settings=settings
        )
    elif source.names_gguf:
        own, others = (tuple(_without_model(each, source, directory)) for each in (args, override))
        added, env = _hub_model(
            source, directory, command=command, args=own + others, settings=container.settings
        )
        if added:
            return ModelArguments(args=own + added, override=others, env=env)
    return ModelArguments(args=args, override=override)


def _without_model(words: Sequence[str], source: ModelSource, directory: str) -> list[str]:
    """The arguments without a `--model` whose value is the downloaded model or its directory."""
    kept: list[str] = []
    values = {directory, model_file(source, directory)} if directory else set()
    for word in words:
        if word in values and kept and kept[-1] in _MODEL.flags:
            kept.pop()
        else:
            kept.append(word)
    return kept


def _hub_model(
    source: ModelSource, directory: str, *, command: Sequence[str], args: Sequence[str], settings: str
) -> tuple[tuple[str, ...], dict[str, str]]:
    """Arguments and variables for the GGUF model of a URI; none if the manifests may already name a model.

    `settings` is the text of the container's variables and Pod templates.
    """
    text = " ".join((*command, *args, settings))
    if _may_name_model(command, args, text):
        return (), {}
    if not directory:
        if source.scheme is not Scheme.HF or source.revision:
            return (), {}
        if source.file:
            return ("--hf-repo", source.repository, "--hf-file", literal(source.file)), {}
        return ("--hf-repo", source.path), {}
    if source.file or _NEEDS_OWN_CACHE.search(text):
        return ("--model", model_file(source, directory)), {}
    # Shards are found only under names that hold their count. In the layout of its own cache, llama.cpp looks
    # for them by itself, and for the projector too.
    return ("--hf-repo", source.repository, "--offline"), {"LLAMA_CACHE": f"{directory}/{LINKS_DIR}"}


def _claim_model(path: str, *, command: Sequence[str], args: Sequence[str], settings: str) -> tuple[str, ...]:
    """The arguments for a GGUF file on a claim; none if the manifests may already name a model."""
    if command and not command[0].endswith("llama-server"):  # a wrapper may have the path built in
        return ()
    text = " ".join((*command, *args, settings))
    if not path.lower().endswith(".gguf") or path in text or _may_name_model(command, args, text):
        return ()
    return ("--model", path)


def _may_name_model(command: Sequence[str], args: Sequence[str], text: str) -> bool:
    is_script = any(re.fullmatch("-[elux]*c", word) for word in command) or (command and args[:1] == ("-c",))
    has_flag = any(flag in _MODEL.flags + _OTHER_MODEL_FLAGS for flag, _ in options((*command, *args)))
    return bool(is_script or has_flag or _MAY_SET_MODEL.search(text))


def _weight_patterns(line: CommandLine) -> tuple[str, ...]:
    is_direct = line.is_on(_DIRECT_IO) or line.value(_LOAD_MODE) == "dio"
    # With --numa, each page belongs on the node of the thread that reads it first.
    places_pages = line.has(Option("--numa", variable="LLAMA_ARG_NUMA"))
    return () if is_direct or places_pages else ("*.gguf",)


TRAITS: Final = EngineTraits(
    title="llama.cpp",
    command=("llama-server",),
    metrics_switches=("--metrics", "LLAMA_ARG_ENDPOINT_METRICS", "noctaya-llamacpp"),
    other_command=("llama", "serve"),
    oldest_version=(_OLDEST,),
    devices_flag="--list-devices",
    devices_option=_DEVICES,
    weight_patterns=_weight_patterns,
    # Not the flag: in older builds, which ignore this variable, level 4 logs prompts.
    accelerator_env={"LLAMA_ARG_LOG_VERBOSITY": "4"},
    host_flag="--host",
    host_variable="LLAMA_ARG_HOST",
    program=re.compile(r"\bllama(?:-server|\s+serve)\b"),
    reads_token_file=False,
    image_version=re.compile(r".*/llama\.cpp:[\w.-]*?-b(\d{1,9})\b"),
    version_by_release=version_by_release,
    # The script chooses a build for CUDA, ROCm, Vulkan, Metal or CPUs. It has none for Intel's Macs.
    install_hint="curl -LsSf https://llama.app/install.sh | sh",
    install_hints={"Darwin x86_64": "brew install llama.cpp"},
    ranks={Format.GGUF: {Task.GENERATE: 10, Task.EMBED: 10, Task.RERANK: 10}},
    splits_layers=True,
    model_option=_MODEL,
    sizing=_SIZING,
    prefers_pool=_prefers_pool,
    stated_room=_stated_room,
    read_more=_read_more,
    memory_use=_memory_use,
    launch=_launch,
    shell_images=re.compile(r"(?:.*/)?(?:ggml-org|ggerganov)/llama\.cpp(?:[:@].*)?"),
    nvidia_tag="-cuda",
    amd_image=lambda image: image.replace(":server-", ":server-rocm-"),
    offline_variables=("LLAMA_OFFLINE", "LLAMA_ARG_OFFLINE"),
    key_variables=("LLAMA_API_KEY", "LLAMA_ARG_API_KEY_FILE"),
    overriding_variables=(
        *("LLAMA_ARG_MODEL_URL", "LLAMA_ARG_HF_REPO", "LLAMA_ARG_HF_FILE", "LLAMA_ARG_DOCKER_REPO"),
        *(_PROJECTOR.variable, _OTHER_PROJECTOR.variable),
        *("LLAMA_ARG_API_PREFIX", "LLAMA_ARG_SSL_KEY_FILE", "LLAMA_ARG_SSL_CERT_FILE"),
    ),
    allows_any_origin=True,
    # Its adapters have no names: `--lora` changes the weights for every request.
    naming=Naming(
        model_flags=_MODEL.flags,
        alias_flags=("--alias", "-a"),
        variables={"--alias": "LLAMA_ARG_ALIAS"},
        own_flags=("-a", "-hf"),
        lists_any_name=True,
    ),
    point_to_model=_point_to_model,
    downloads_gguf=lambda source, _text: not source.revision,
    side_tasks={Task.TRANSCRIBE: (Task.GENERATE,)},
    # A build from a shallow clone prints 0 or 1.
    printed_version=re.compile(r"(?:version:|\(build) (\d{4,9})\b"),
    version_by_help=_version_by_help,
)
