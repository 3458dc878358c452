"""The facts of vLLM."""

import json
import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.messages.standby import GUARD_MIDDLEWARE, Call
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from pydantic import JsonValue

from noctaya_core.engine.adapters import VLLM_SLOTS
from noctaya_core.engine.description import Build, Choice, Device, Format, Launch, Model
from noctaya_core.engine.drivers import min_driver
from noctaya_core.engine.families import _chat_formats, _pytorch
from noctaya_core.engine.families._chat_formats import Parsers
from noctaya_core.engine.families._pytorch import (
    CHAT_TEMPLATE,
    DTYPE,
    REASONING_PARSER,
    TOOL_PARSER,
    abbreviations,
)
from noctaya_core.engine.families._traits import (
    NAME_FLAG,
    REVISION_FLAG,
    AtSigterm,
    EngineTraits,
    FilePath,
    Naming,
)
from noctaya_core.engine.families._vllm_dropped import architecture_doubts
from noctaya_core.engine.families._weight_patterns import vllm_patterns
from noctaya_core.engine.memory import MemoryUse, torch_memory
from noctaya_core.engine.settings import CommandLine, Option, Settings, Sizing
from noctaya_core.standby.sleep import CHECK_PROMPT, SleepTraits

FALLBACK_TOOL_PARSER: Final = "hermes"
"""A model gets it if it has no parser of its own, and so also if it makes no tool calls."""

_SIZING: Final = Sizing(
    context=Option(*abbreviations("--max-model-len", "--max-model")),
    tensor_parallel=Option(*abbreviations("--tensor-parallel-size", "--tensor"), "-tp"),
    pipeline_parallel=Option(*abbreviations("--pipeline-parallel-size", "--pipeline"), "-pp"),
    memory_fraction=Option(
        *abbreviations("--gpu-memory-utilization", "--gpu"), "--device-memory-utilization"
    ),
    max_sequences=Option("--max-num-seqs", "--max-num-seq"),
)
_CACHE: Final = Option(*abbreviations("--kv-cache-memory-bytes", "--kv-cache-mem"))
_CPU_CACHE: Final = Option(variable="VLLM_CPU_KVCACHE_SPACE")
_BATCH: Final = Option("--max-num-batched-tokens")
_RUNNER: Final = Option("--runner")
_POOLING_TASKS: Final = frozenset({"embed", "embedding", "classify", "score", "reward"})
BITSANDBYTES_PLUGIN_SINCE: Final = (0, 28)
_MOVES_WEIGHTS: Final = Option("--offload-group-size", "--language-model-only")
_OVERRIDES: Final = Option("--hf-overrides")
_IMPLEMENTATION: Final = Option("--model-impl")
_POLICY: Final = Option(*abbreviations("--scheduling-policy", "--scheduli"))
_OWN_ORDER: Final = Option("--scheduler-cls", "--cache-aware-admission-window")
"""Other ways to order the queue, which may need the default policy."""
_SAFE_PRIORITIES_SINCE: Final = (0, 35)
"""The first release whose preemption by priority was read. That of some earlier releases crashes."""
_CHECKED: Final = (0, 35)
"""The release that the tests run. An unknown version counts as this one."""
_CUDA_13_SINCE: Final = (0, 20)
_BYTECODE_SINCE: Final = (0, 32)
_COMPILED_IMAGE: Final = re.compile(r"(?:.*/)?vllm/vllm-openai(?:-cpu|-xpu)?:v(\d{1,9})\.(\d{1,9})\.")
"""The images whose build compiles every package. Not the one for ROCm, nor a tag without a version."""
_AUTO_CONTEXT_SINCE: Final = (0, 14)
_TEMPLATE_DEFAULTS_SINCE: Final = (0, 14)
_RUNNER_SINCE: Final = (0, 11)
_CACHE_SINCE: Final = (0, 11)
_BOTH_SINCE: Final[dict[tuple[int, ...], str]] = {
    (0, 11): "glm45 hunyuan_a13b mistral seed_oss step3",
    (0, 12): "deepseek_v3 ernie45 kimi_k2 minimax_m2 olmo3",
    (0, 16): "step3p5",
    (0, 19): "gemma4",
    (0, 20): "deepseek_v4 hy_v3 mimo",
    (0, 21): "poolside_v1",
    (0, 24): "minimax_m3",
    (0, 26): "inkling",
    (0, 27): "kimi_k3",
    (0, 28): "ling3 muse_glimmer",
    (0, 29): "hy_v4",
    (0, 30): "deepseek_v41 k2_horizon",
    (0, 33): "muse step5",
    (0, 34): "zaya",
    # Earlier releases have these two, but the templates that they accept were not read.
    _CHECKED: "beam hf",
}
"""The names that each release added, both for tool calls and for thoughts."""
_TOOLS_SINCE: Final[dict[tuple[int, ...], str]] = {
    (0, 7): "granite hermes internlm llama3_json mistral",
    (
        0,
        11,
    ): "deepseek_v3 deepseek_v31 kimi_k2 llama4_pythonic longcat openai phi4_mini_json qwen3_coder xlam",
    (0, 13): "deepseek_v32 gigachat3",
    (0, 14): "functiongemma glm47",
    (0, 18): "granite4",
    (0, 21): "lfm2",
    (0, 22): "apertus",
    (0, 23): "minicpm5",
    (0, 28): "dots",
}
_REASONING_SINCE: Final[dict[tuple[int, ...], str]] = {
    (0, 11): "deepseek_r1 openai_gptoss qwen3",
    (0, 18): "nemotron_v3",
    (0, 31): "granite_thinking_parser",
}
_TEMPLATE_PARSERS: Final = frozenset({"hf", "beam"})
"""They follow the checkpoint's `response_template`, and can't be combined with another parser."""
_THOUGHT_FIELDS: Final = frozenset({"reasoning_content", "thinking"})
_ENCODER_NAMES: Final = {
    "NewModel": "GteNewModel",
    "NewForSequenceClassification": "GteNewForSequenceClassification",
}
"""Architectures that vLLM knows by another name."""
_QWEN3_QUESTION: Final = (
    "<|im_start|>system\nJudge whether the Document meets the requirements based on the Query and the "
    'Instruct provided. Note that the answer can only be "yes" or "no".<|im_end|>\n<|im_start|>user\n'
    "<Instruct>: Given a web search query, retrieve relevant passages that answer the query\n<Query>: "
)
# One line, and `print` in place of double braces, which would be a template in a manifest.
_QWEN3_RERANK_PROMPT: Final = (
    f"{{% print {_QWEN3_QUESTION!r} ~ messages[0].content ~ '\\n<Document>: ' ~ messages[-1].content"
    r" ~ '<|im_end|>\n<|im_start|>assistant\n<think>\n\n</think>\n\n' %}"
)
"""The prompt that Qwen3-Reranker was trained with."""


def _read_more(line: CommandLine, settings: Settings) -> Settings:
    pools = line.value(_RUNNER) == "pooling" or line.value(Option("--convert", "--task")) in _POOLING_TASKS
    return replace(
        settings,
        auto_context=line.value(_SIZING.context) in {"auto", "-1"},
        kv_scale=0.5 if line.value(Option("--kv-cache-dtype")).startswith("fp8") else 1,
        cache=line.number(_CACHE) or line.number(_CPU_CACHE) << 30,
        offloaded=int(line.decimal(Option("--cpu-offload-gb")) * 2**30),
        tasks=frozenset({Task.EMBED, Task.RERANK} if pools else ()),
        has_unknown_room=line.has(_MOVES_WEIGHTS) or line.value(Option("--load-format")) == "bitsandbytes",
    )


def _obstacle(model: Model, device: Device | None, build: Build, line: CommandLine) -> str:
    if line.value(DTYPE) in {"half", "float16"} and model.model_type in _pytorch.NO_FLOAT16:
        return f"vLLM refuses float16 for {model.model_type} models; leave --dtype out"
    # An installed vLLM, or an image of unknown version, may be built for an old card.
    card = _pytorch.old_card("vLLM", device) if not build.command and build.version >= _CUDA_13_SINCE else ""
    return card or _pytorch.missing_type(model, device, line)


def _may_lack_bytecode(image: str) -> bool:
    found = _COMPILED_IMAGE.match(image)
    return found is None or tuple(map(int, found.groups())) < _BYTECODE_SINCE


def _doubts(model: Model, device: Device | None, build: Build, line: CommandLine) -> tuple[str, ...]:
    version = build.version or _CHECKED
    driver = _pytorch.unchecked_driver(Family.VLLM, build)
    doubts = list(_pytorch.common_doubts("vLLM", model, device, line, driver=driver))
    if device and _needs_float32(model, device) and line.value(DTYPE) in {"", "auto"}:
        doubts.append(
            f"{_pytorch.capability_text(device)} and so no bfloat16, and vLLM loads this model in float32, "
            f"at twice the size; {_pytorch.GGUF_INSTEAD}"
        )
    if model.quantization == "bitsandbytes" and version >= BITSANDBYTES_PLUGIN_SINCE:
        doubts.append("vLLM needs a plugin for bitsandbytes weights; a copy in AWQ, GPTQ or FP8 needs none")
    uses_transformers = line.value(_IMPLEMENTATION) == "transformers"
    overrides_architecture = "architectures" in line.value(_OVERRIDES)
    if not (uses_transformers or overrides_architecture):
        doubts += architecture_doubts(model.architecture, version)
    return tuple(doubts)


def _needs_float32(model: Model, device: Device | None) -> bool:
    return model.model_type in _pytorch.NO_FLOAT16 and _pytorch.lacks_bfloat16(device)


def _weights_scale(model: Model, device: Device | None, line: CommandLine) -> float:
    return _pytorch.loaded_scale(model, line, automatic_bits=32 if _needs_float32(model, device) else 16)


def _launch(model: Model, choice: Choice, line: CommandLine, _path: FilePath) -> Launch:
    version = choice.build.version or _CHECKED
    task = Launch()
    if model.task in {Task.EMBED, Task.RERANK}:
        task = _pooling(model, version, line)
    elif _pytorch.may_generate(model) and not _read_more(line, Settings()).tasks:
        task = _chat(model, version, line)
    layout = Launch(args=tuple(_mistral_layout(line)) if model.format is Format.MISTRAL else ())
    order = Launch(args=_priority_args(model, choice.build, line))
    return _pytorch.unless_configured(_pytorch.joined(_size(model, choice, line), layout, task, order), line)


def _priority_args(model: Model, build: Build, line: CommandLine) -> tuple[str, ...]:
    if build.version < _SAFE_PRIORITIES_SINCE or line.has(_OWN_ORDER) or model.task is Task.TRANSCRIBE:
        return ()
    # With this policy, vLLM turns off a shortcut for DeepSeek V4.1's long prompts.
    return () if model.architecture.startswith("DeepseekV41") else line.default(_POLICY, "priority")


def _has_priorities(line: CommandLine, task: Task | None) -> bool:
    return line.value(_POLICY) == "priority" and task is not Task.TRANSCRIBE


def _size(model: Model, choice: Choice, line: CommandLine) -> Launch:
    args: tuple[str, ...] = ()
    is_auto = line.value(_SIZING.context) in {"auto", "-1"}
    if choice.context_is_minimum and (is_auto or (choice.build.version or _CHECKED) >= _AUTO_CONTEXT_SINCE):
        args, choice = line.default(_SIZING.context, "auto"), replace(choice, context=0)
    args += _pytorch.sizing_args(_SIZING, model, choice, line)
    if model.adapter_slots:
        args += line.default(VLLM_SLOTS, model.adapter_slots)
    if choice.devices:
        return Launch(args=args + (line.default(_CACHE, choice.cache) if choice.cache else ()))
    # Compiling takes minutes on CPUs.
    args += line.default(Option("--enforce-eager", "--no-enforce-eager"))
    # By default it asks for nine tenths of the machine's memory, and fails if other programs have some.
    if not choice.cache or any(map(line.has, (_CACHE, _CPU_CACHE, _SIZING.memory_fraction))):
        return Launch(args=args)
    if choice.is_bounded and choice.cache % 2**30:
        return Launch(args=args + line.default(_CACHE, choice.cache))
    return Launch(args=args, env={_CPU_CACHE.variable: str(math.ceil(choice.cache / 2**30))})


def _mistral_layout(line: CommandLine) -> Iterator[str]:
    for flag in ("--config-format", "--load-format", "--tokenizer-mode"):
        yield from line.default(Option(flag), "mistral")


def _pooling(model: Model, version: tuple[int, ...], line: CommandLine) -> Launch:
    """What an embedder or a reranker needs. vLLM recognises encoders, but takes decoders for chat models."""
    if line.value(_RUNNER) == "generate":
        return Launch()
    is_decoder = _pytorch.scores_by_token(model)
    args = line.default(_RUNNER, "pooling") if is_decoder and version >= _RUNNER_SINCE else ()
    overrides: dict[str, object] = {}
    notes: tuple[str, ...] = ()
    if name := _ENCODER_NAMES.get(model.architecture):
        overrides = {"architectures": [name]}
    elif model.task is Task.RERANK and model.model_type == "qwen3" and _is_qwen3_reranker(model):
        args += line.default(CHAT_TEMPLATE, _QWEN3_RERANK_PROMPT)
        if is_decoder:
            overrides = {
                "architectures": ["Qwen3ForSequenceClassification"],
                "classifier_from_token": ["no", "yes"],
                "is_original_qwen3_reranker": True,
            }
    elif model.task is Task.RERANK and is_decoder and not line.has(_OVERRIDES):
        notes = (
            "its scores are wrong until vLLM knows its prompt and the tokens that it answers with; "
            f"{line.how_to_add('--hf-overrides and --chat-template')} as vLLM's examples for scoring show",
        )
    if overrides:
        args += line.default(_OVERRIDES, json.dumps(overrides))
    return Launch(args=args, notes=notes)


def _is_qwen3_reranker(model: Model) -> bool:
    """Other rerankers of this architecture have other prompts."""
    return "qwen3-reranker" in model.name.lower() or (
        "rerank" not in model.name.lower() and _pytorch.scores_by_token(model)
    )


def _chat(model: Model, version: tuple[int, ...], line: CommandLine) -> Launch:
    """The parsers of tool calls and thoughts."""
    given = Parsers(line.value(TOOL_PARSER), line.value(REASONING_PARSER))
    wanted = _parsers(model, version, given)
    known = _known(wanted, version)
    tools, reasoning = (own or name for name, own in zip(known, given, strict=True))
    notes = [
        f"this vLLM lacks the parser {name}; update vLLM for {feature}"
        for feature, name, used in zip(Parsers._fields, wanted, (tools, reasoning), strict=True)
        if name and not used
    ]
    args: tuple[str, ...] = ()
    features = []
    if not line.has(Option("--no-enable-auto-tool-choice")):
        if tools:
            features.append(f"tools ({tools})")
        elif not wanted.tools:
            notes.append(
                _chat_formats.unknown_tools_note(model, line, has_own_template=line.has(CHAT_TEMPLATE))
            )
        # Without any parser vLLM refuses requests with tools. The fallback leaves other text as it is.
        if name := tools or ("" if reasoning in _TEMPLATE_PARSERS else FALLBACK_TOOL_PARSER):
            args += line.default(Option("--enable-auto-tool-choice")) + line.default(TOOL_PARSER, name)
    if reasoning:
        features.append(f"reasoning ({reasoning})")
        args += line.default(REASONING_PARSER, reasoning)
    # The parsers assume that a model thinks unless the request says otherwise.
    is_ours = reasoning and not line.has(REASONING_PARSER) and not line.has(CHAT_TEMPLATE)
    if is_ours and _chat_formats.thinks_on_request(model) and version >= _TEMPLATE_DEFAULTS_SINCE:
        args += line.default(Option("--default-chat-template-kwargs"), '{"enable_thinking": false}')
    return Launch(args=args, features=tuple(features), notes=tuple(notes))


def _parsers(model: Model, version: tuple[int, ...], given: Parsers) -> Parsers:
    """The parsers for a model that go together with the user's."""
    row = _chat_formats.chat_format(model)
    own = Parsers(row.vllm.tools, row.vllm.reasoning if _chat_formats.thinks(model, row) else "")
    fields = _response_fields(model.response_template)
    names = set(given) - {""}
    name = next(iter(names & _TEMPLATE_PARSERS), "beam" if model.architecture.startswith("Beam") else "hf")
    described = Parsers(name if "tool_calls" in fields else "", name if fields & _THOUGHT_FIELDS else "")
    if names:
        return described if name in names else own
    # `hf` refuses strict tools, a forced tool and parallel_tool_calls=false, which agents send.
    is_confirmed = own.tools and model.chat_template and row.is_own(model)
    is_enough = described.tools or (described.reasoning and not own.tools)
    return described if is_enough and not is_confirmed and _known(described, version) == described else own


def _response_fields(template: Mapping[str, object]) -> frozenset[str]:
    """The fields of a `response_template`; none if vLLM would refuse it at the start."""
    fields, defaults = template.get("fields"), template.get("defaults", {})
    if not isinstance(fields, dict) or not isinstance(defaults, dict):
        return frozenset()
    texts = [field for name, field in fields.items() if name != "tool_calls"]
    is_served = (
        not template.keys().isdisjoint({"start_anchor", "start_anchor_pattern"})
        and defaults.keys() <= {"role"}
        and fields.keys() <= {"content", "tool_calls", *_THOUGHT_FIELDS}
        and not fields.keys() >= _THOUGHT_FIELDS
        and all(isinstance(field, dict) for field in fields.values())
        and all(field.get("content", "text") == "text" and field.get("transform") is None for field in texts)
    )
    return frozenset(fields if is_served else ())


def _known(parsers: Parsers, version: tuple[int, ...]) -> Parsers:
    """Leave out the parsers that a version lacks."""

    def keep(name: str, since: Mapping[tuple[int, ...], str]) -> str:
        return (
            name
            if any(_chat_formats.has_parser(each, name, version) for each in (since, _BOTH_SINCE))
            else ""
        )

    return Parsers(keep(parsers.tools, _TOOLS_SINCE), keep(parsers.reasoning, _REASONING_SINCE))


def _memory_use(model: Model, device: Device | None, build: Build, line: CommandLine) -> MemoryUse:
    version = build.version
    has_auto = line.value(_SIZING.context) in {"auto", "-1"}
    # Since 0.35 it measures what is free on NVIDIA's and AMD's GPUs, and takes all of that.
    measures = device is not None and device.vendor in {Vendor.NVIDIA, Vendor.AMD}
    measures &= version >= (0, 35) if version else has_auto
    is_large = _is_large(device)
    use = torch_memory(model)
    is_plain = not (device or model.sees_images or line.has(Option("--no-enforce-eager")))
    return replace(
        use,
        # On CPUs, without compiling, a small model takes less.
        host_overhead=min(use.host_overhead, (2 << 30) + model.weights // 2)
        if is_plain
        else use.host_overhead,
        share=1 if measures else use.share,
        # It goes back to its fixed fraction for a model without a KV cache.
        least_free=0 if measures and version and not model.is_encoder else 0.92,
        measures_context=has_auto or version >= (0, 14),
        sizes_cpu_cache=True,
        can_be_bounded=not line.has(_pytorch.CONFIG)
        and (not device or (version or _CHECKED) >= _CACHE_SINCE),
        # On CPUs, earlier releases read only the variable, which is in GiB.
        cache_step=1 << (20 if device or (version or _CHECKED) >= _CHECKED else 30),
        max_sequences=1024 if is_large else 256,
        # Sliding windows keep the two batches that are in flight.
        batch=2 * (line.number(_BATCH) or (8192 if is_large else 2048)),
        # It starts only if the encoder's part of the cache holds a whole batch.
        encoder_tokens=line.number(_BATCH) or _default_batch(device, line),
        whole_windows=line.is_on(Option("--disable-hybrid-kv-cache-manager")),
    )


def _is_large(device: Device | None) -> bool:
    """Tell whether vLLM has larger batches on this device."""
    return device is not None and device.memory >= 70 << 30 and not re.search("(?i)a100|gb10", device.product)


def _default_batch(device: Device | None, line: CommandLine) -> int:
    """Compute vLLM's default for `--max-num-batched-tokens`."""
    if device is None:
        tokens = 2048 * (line.number(_SIZING.tensor_parallel) or 1)
    elif device.memory >= 160 << 30:
        tokens = 16_384
    else:
        tokens = 8192 if _is_large(device) else 2048
    return 2 * tokens if line.value(Option("--performance-mode")) == "throughput" else tokens


def _takes_drain_flag(image: str) -> bool:
    version = re.match(r"(?:.*/)?vllm-(?:openai|ascend)[^/:@]*:v?(\d+)\.(\d+)", image)
    return version is not None and (int(version[1]), int(version[2])) >= (0, 18)


# The salt keeps the prefix cache from answering in place of the weights.
_TOKEN: Final[dict[str, JsonValue]] = {
    "prompt": CHECK_PROMPT,
    "max_tokens": 1,
    "temperature": 0,
    "cache_salt": "{random}",
}
_EMBEDDING: Final[dict[str, JsonValue]] = {"input": CHECK_PROMPT, "cache_salt": "{random}"}

_SLEEP: Final = SleepTraits(
    memory_flag="--gpu-memory-utilization",
    exact_copy_since=(0, 35),
    device_flags=("--enable-sleep-mode",),
    guard=("--middleware", GUARD_MIDDLEWARE),
    # The Rust frontend loads no middleware, and so would leave the development routes open.
    env={"VLLM_SERVER_DEV_MODE": "1", "VLLM_USE_RUST_FRONTEND": "0"},
    # Level 2 discards the weights, and the default mode aborts running requests.
    sleep=Call(path="/sleep?level=1&mode=wait"),
    wake=Call(path="/wake_up"),
    is_sleeping=Call(method="GET", path="/is_sleeping", answer=("is_sleeping",)),
    checks=(
        Call(path="/v1/completions", body=_TOKEN, answer=("choices", 0, "text")),
        Call(path="/v1/embeddings", body=_EMBEDDING, answer=("data", 0, "embedding")),
        # These need no key, which a --config file may hide, and cover classifiers.
        Call(path="/invocations", body=_TOKEN, answer=("choices", 0, "text")),
        Call(path="/pooling", body=_EMBEDDING, answer=("data", 0, "data")),
    ),
    key_variable="VLLM_API_KEY",
)


def _stated_room(line: CommandLine) -> int:
    """Count the requests that may run at once. The flag applies to each data-parallel copy of the model."""
    return line.number(_SIZING.max_sequences) * (line.number(Option("--data-parallel-size", "-dp")) or 1)


TRAITS: Final = EngineTraits(
    title="vLLM",
    device_memory_signs=("cuda error: out of memory",),  # also of a wake, which it survives
    killed_worker_signs=("': -9}", "': -9,"),
    command=("vllm", "serve"),
    host_flag="--host",
    program=re.compile(r"\bvllm(\s+serve\b|\.entrypoints\.)"),
    compile_cache_variable="VLLM_CACHE_ROOT",
    load_timeout_variable="VLLM_ENGINE_READY_TIMEOUT_S",
    modelscope_variable=names.ENV_USE_MODELSCOPE,
    flags=(REVISION_FLAG, NAME_FLAG),
    repository_flags=(
        "--lora-modules",
        "--speculative-config",
        "-sc",
        "--spec-model",
        "--tokenizer",
        "--hf-config-path",
    ),
    at_sigterm=AtSigterm.FINISHES_WITH_FLAG,
    has_shell=True,
    root_images=re.compile(r"(?!.*nonroot)(.*/)?(vllm/vllm-openai(-rocm)?|ascend/vllm-ascend)([:@].*)?"),
    image_version=re.compile(r"(?:.*/)?vllm-openai[^/:@]*:v?(\d{1,9})\.(\d{1,9})"),
    install_hint="https://docs.vllm.ai/en/latest/getting_started/installation/",
    install_hints={
        Vendor.NVIDIA: "pip install vllm",
        Vendor.AMD: "uv pip install vllm --extra-index-url https://wheels.vllm.ai/rocm/",
    },
    oldest_version=(0, 11),
    ranks={
        Format.TRANSFORMERS: {Task.GENERATE: 10, Task.EMBED: 20, Task.RERANK: 20, Task.TRANSCRIBE: 10},
        Format.MISTRAL: {Task.GENERATE: 10, Task.TRANSCRIBE: 10},
    },
    sizing=_SIZING,
    stated_room=_stated_room,
    has_priorities=_has_priorities,
    priorities_since=(0, 28),
    auto_context_since=_AUTO_CONTEXT_SINCE,
    read_more=_read_more,
    memory_use=_memory_use,
    obstacle=_obstacle,
    doubts=_doubts,
    may_lack_bytecode=_may_lack_bytecode,
    min_driver=lambda build: min_driver(Family.VLLM, build),
    weights_scale=_weights_scale,
    launch=_launch,
    imports_first=True,
    weight_patterns=vllm_patterns,
    entrypoint_images=re.compile(r"(.*/)?vllm-openai[^/]*"),
    amd_image=lambda image: image.replace("/vllm-openai:", "/vllm-openai-rocm:"),
    takes_drain_flag=_takes_drain_flag,
    recent_routes=("/health_generate",),
    offline_variables=("VLLM_NO_USAGE_STATS",),
    key_variables=("VLLM_API_KEY",),
    naming=Naming(
        model_flags=("--model",),
        adapter_flag="--lora-modules",
        abbreviations={NAME_FLAG: "--ser", "--lora-modules": "--lora-m"},
        refuses_others=True,
    ),
    sleep=_SLEEP,
)
