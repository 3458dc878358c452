"""The facts of SGLang."""

import re
from dataclasses import replace
from typing import Final

from noctaya_api.messages.standby import SECRET_PLACEHOLDER, Call
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.engine import memory
from noctaya_core.engine.description import Build, CacheKind, Choice, Device, Format, Launch, Model
from noctaya_core.engine.drivers import min_driver
from noctaya_core.engine.families import _chat_formats, _pytorch
from noctaya_core.engine.families._pytorch import CHAT_TEMPLATE, REASONING_PARSER, TOOL_PARSER, abbreviations
from noctaya_core.engine.families._traits import (
    NAME_FLAG,
    REVISION_FLAG,
    AtSigterm,
    EngineTraits,
    FilePath,
    Naming,
)
from noctaya_core.engine.families._weight_patterns import sglang_patterns
from noctaya_core.engine.memory import MemoryUse, torch_memory
from noctaya_core.engine.settings import CommandLine, Option, Settings, Sizing
from noctaya_core.standby.sleep import CHECK_PROMPT, SleepTraits

_SIZING: Final = Sizing(
    context=Option(*abbreviations("--context-length", "--context-l")),
    tensor_parallel=Option("--tp-size", "--tp", *abbreviations("--tensor-parallel-size", "--tensor")),
    pipeline_parallel=Option("--pp-size", "--pp", *abbreviations("--pipeline-parallel-size", "--pipeline")),
    memory_fraction=Option(*abbreviations("--mem-fraction-static", "--mem-frac")),
    max_sequences=Option(*abbreviations("--max-running-requests", "--max-running")),
)
_EMBEDDING: Final = Option("--is-embedding")
_CACHE_TOKENS: Final = Option(*abbreviations("--max-total-tokens", "--max-total"))
_PRIORITIES: Final = Option(*abbreviations("--enable-priority-scheduling", "--enable-prio"))
_DEFAULT_PRIORITY: Final = Option(*abbreviations("--default-priority-value", "--default-prio"))
_LOW_FIRST: Final = Option(*abbreviations("--schedule-low-priority-values-first", "--schedule-l"))
_OWN_ORDER: Final = Option(
    *abbreviations("--schedule-policy", "--schedule-p"),  # most policies refuse priorities
    *abbreviations("--max-queued-requests", "--max-q"),  # a light request would evict a waiting one
    "--abort-on-priority-when-disabled",
)
_SAFE_PRIORITIES_SINCE: Final = (1, 0, 1)
"""The first release whose priorities were read."""
_CHECKED: Final = (1, 0, 1)
"""The release whose source was read. An unknown version counts as this one."""
_TOOLS_SINCE: Final[dict[tuple[int, ...], str]] = {
    (0, 5, 2): "deepseekv3 glm gpt-oss llama3 mistral pythonic qwen qwen3_coder",
    (0, 5, 4): "deepseekv31 kimi_k2 step3",
    (0, 5, 5): "minimax-m2",
    (0, 5, 6): "deepseekv32",
    (0, 5, 7): "glm47 interns1 mimo",
    (0, 5, 9): "gigachat3 lfm2 step3p5",
    (0, 5, 11): "gemma4 hunyuan",
    (0, 5, 12): "deepseekv4 poolside_v1",
    (0, 5, 13): "apertus2509 cohere_command4 minicpm5",
    (0, 5, 16): "inkling minimax-m3",
    (0, 5, 17): "kimi_k3",
    (0, 5, 18): "muse",
    (0, 5, 19): "dots ling3",
    (0, 5, 20): "k2_horizon",
    (0, 5, 21): "deepseekv41",
}
"""The parsers of tool calls that each release added."""
_REASONING_SINCE: Final[dict[tuple[int, ...], str]] = {
    (0, 5, 2): "deepseek-r1 glm45 gpt-oss qwen3",
    (0, 5, 4): "deepseek-v3 step3",
    (0, 5, 5): "kimi_k2 minimax",
    (0, 5, 9): "step3p5",
    (0, 5, 10): "mimo mistral nemotron_3",
    (0, 5, 11): "gemma4 hunyuan",
    (0, 5, 12): "deepseek-v4 poolside_v1",
    (0, 5, 13): "apertus2509 cohere_command4",
    (0, 5, 16): "inkling minimax-m3",
    (0, 5, 17): "kimi_k3",
    (0, 5, 19): "ling3",
    (0, 5, 20): "granite_thinking_parser k2_horizon",
    (0, 5, 21): "deepseek-v41",
}
_ENCODER_TOKENS: Final = 8192
"""The least number of tokens that an encoder with a size can read at once, in all requests together."""
_FORMER_TOOL_PARSERS: Final = {"qwen": "qwen25", "glm": "glm45"}
"""The names before `_RENAMED_IN`. SGLang 1.0 refuses them."""
_RENAMED_IN: Final = (0, 5, 4)


def _read_more(line: CommandLine, settings: Settings) -> Settings:
    return replace(
        settings,
        kv_scale=0.5 if line.value(Option("--kv-cache-dtype")).startswith("fp8") else 1,
        cache_tokens=line.number(_CACHE_TOKENS),
        offloaded=int(line.decimal(Option("--cpu-offload-gb")) * 2**30),
        tasks=frozenset({Task.EMBED, Task.RERANK} if line.is_on(_EMBEDDING) else ()),
        has_unknown_room=line.has(Option("--offload-group-size", "--kt-weight-path", "--torchao-config")),
    )


def _obstacle(model: Model, device: Device | None, build: Build, line: CommandLine) -> str:
    # An installed SGLang, or an image of unknown version, may be built for an old card.
    card = _pytorch.old_card("SGLang", device) if build.version and not build.command else ""
    return card or _pytorch.missing_type(model, device, line)


def _doubts(model: Model, device: Device | None, build: Build, line: CommandLine) -> tuple[str, ...]:
    driver = _pytorch.unchecked_driver(Family.SGLANG, build)
    doubts = list(_pytorch.common_doubts("SGLang", model, device, line, driver=driver))
    if device and model.model_type in _pytorch.NO_FLOAT16 and _pytorch.lacks_bfloat16(device):
        doubts.append(
            f"{_pytorch.capability_text(device)} and so no bfloat16, and this model overflows in float16; "
            + _pytorch.GGUF_INSTEAD
        )
    return tuple(doubts)


def _weights_scale(model: Model, _device: Device | None, line: CommandLine) -> float:
    return _pytorch.loaded_scale(model, line)


def _launch(model: Model, choice: Choice, line: CommandLine, _path: FilePath) -> Launch:
    task = Launch()
    if model.task in {Task.EMBED, Task.RERANK}:
        task = _pooling(model, line)
    elif _pytorch.may_generate(model) and not line.is_on(_EMBEDDING):
        task = _chat(model, choice.build.version or _CHECKED, line)
    cache: tuple[str, ...] = ()
    # Its fraction is of the memory that is free at its start, so only a number of tokens can state a size.
    if tokens := choice.cache_tokens or (_encoder_tokens(model) if choice.memory_fraction else 0):
        cache = line.default(_CACHE_TOKENS, tokens)
        choice = replace(choice, memory_fraction=memory.FREE_SHARE)
    size = Launch(args=_pytorch.sizing_args(_SIZING, model, choice, line) + cache)
    order = Launch(args=_priority_args(model, choice.build, line))
    return _pytorch.unless_configured(_pytorch.joined(size, task, order), line)


def _priority_args(model: Model, build: Build, line: CommandLine) -> tuple[str, ...]:
    is_ordered = any(map(line.has, (_PRIORITIES, _DEFAULT_PRIORITY, _LOW_FIRST, _OWN_ORDER)))
    if build.version < _SAFE_PRIORITIES_SINCE or is_ordered or model.task in {Task.RERANK, Task.TRANSCRIBE}:
        return ()
    # Preemption discards work, and some kinds of cache refuse it.
    no_preemption = line.default(Option("--disable-priority-preemption"))
    return line.default(_PRIORITIES) + line.default(_DEFAULT_PRIORITY, 0) + no_preemption


def _has_priorities(line: CommandLine, task: Task | None) -> bool:
    # Without a default, requests on routes that take no priority would wait behind all others.
    is_usual = line.value(_DEFAULT_PRIORITY) == "0" and not line.has(_LOW_FIRST)
    return line.has(_PRIORITIES) and is_usual and task not in {Task.RERANK, Task.TRANSCRIBE}


def _memory_use(model: Model, _device: Device | None, _build: Build, line: CommandLine) -> MemoryUse:
    # Recurrent states get a part of all free memory, whatever the number of tokens.
    is_recurrent = any(each.kind is CacheKind.RECURRENT for each in model.layers)
    can_be_bounded = not is_recurrent and not line.has(_pytorch.CONFIG)
    use = torch_memory(model)
    # Keys and values of 16 bits each, which it reserves although an encoder keeps none.
    reserved = 4 * model.layer_count * model.hidden_size * _encoder_tokens(model)
    return replace(
        use,
        device_overhead=use.device_overhead + reserved,
        can_be_bounded=can_be_bounded,
        cache_step=1 << 20,
        counts_tokens=True,
    )


def _encoder_tokens(model: Model) -> int:
    """Count the tokens in an encoder's pool, which must exceed its longest input; 0 for another model."""
    return max(model.max_context, _ENCODER_TOKENS) + 256 if model.is_encoder else 0


def _pooling(model: Model, line: CommandLine) -> Launch:
    """What an embedder or a reranker needs."""
    if model.task is Task.RERANK and _pytorch.scores_by_token(model):
        # It is served as a language model, and SGLang takes a template only as a file.
        remedy = line.how_to_add("--chat-template ./FILE")
        note = f"it needs its prompt for reranking; {remedy} as SGLang's examples show"
        return Launch(notes=() if line.has(CHAT_TEMPLATE) else (note,))
    args = line.default(_EMBEDDING)
    if model.model_type in {"bert", "roberta", "xlm-roberta"}:
        # An encoder reads each input whole, which few attention backends can do.
        args += line.default(Option("--disable-radix-cache"))
        args += line.default(Option("--chunked-prefill-size"), -1)
        args += line.default(Option("--attention-backend"), "triton")
    return Launch(args=args)


def _chat(model: Model, version: tuple[int, ...], line: CommandLine) -> Launch:
    """The parsers of tool calls and thoughts."""
    row = _chat_formats.chat_format(model)
    parts = []
    reasoning = row.sglang.reasoning if _chat_formats.thinks(model, row) else ""
    for feature, option, name, since in (
        ("tools", TOOL_PARSER, row.sglang.tools, _TOOLS_SINCE),
        ("reasoning", REASONING_PARSER, reasoning, _REASONING_SINCE),
    ):
        if line.has(option):
            parts.append(Launch(features=(f"{feature} ({line.value(option)})",)))
        elif _chat_formats.has_parser(since, name, version):
            known = _FORMER_TOOL_PARSERS.get(name, name) if version < _RENAMED_IN else name
            parts.append(Launch(args=line.default(option, known), features=(f"{feature} ({known})",)))
        elif name:
            parts.append(Launch(notes=(f"this SGLang lacks the parser {name}; update SGLang for {feature}",)))
        elif option is TOOL_PARSER:
            note = _chat_formats.unknown_tools_note(model, line, has_own_template=line.has(CHAT_TEMPLATE))
            parts.append(Launch(notes=(note,)))
    return _pytorch.joined(*parts)


_SLEEP: Final = SleepTraits(
    memory_flag="--mem-fraction-static",
    beyond_share=0.1,  # activations
    # Without the copy in host memory a wake maps empty weights.
    device_flags=("--enable-memory-saver", "--enable-weights-cpu-backup"),
    guard=("--admin-api-key", SECRET_PLACEHOLDER),
    sleep=Call(path="/release_memory_occupation", body={}),
    wake=Call(path="/resume_memory_occupation", body={}),
    checks=(
        Call(
            path="/generate",
            body={"text": CHECK_PROMPT, "sampling_params": {"temperature": 0, "max_new_tokens": 1}},
            answer=("text",),
        ),
        Call(path="/encode", body={"text": CHECK_PROMPT}, answer=("embedding",)),
    ),
    admin_key_flag="--admin-api-key",
    # Its scheduler dies of a release while it still holds the last batch.
    quiet_seconds=0.5,
)


TRAITS: Final = EngineTraits(
    title="SGLang",
    metrics_switches=("--enable-metrics", "--config"),  # the file may have the flag
    device_memory_signs=("not enough memory. please try to increase", "error: 2 (out of memory)"),
    killed_worker_signs=("exit code: -9", "exit code -9"),
    command=("sglang", "serve"),
    host_flag="--host",
    program=re.compile(r"\bsglang(\s+serve|\.launch_server)\b"),
    # Otherwise /health generates a token, which takes more than a second.
    env={"SGLANG_ENABLE_HEALTH_ENDPOINT_GENERATION": "false"},
    compile_cache_variable="SGLANG_CACHE_DIR",
    modelscope_variable="SGLANG_USE_MODELSCOPE",
    flags=(REVISION_FLAG, NAME_FLAG),
    repository_flags=(
        "--lora-paths",
        "--speculative-draft-model-path",
        "--speculative-draft-model",
        "--tokenizer-path",
    ),
    probe_timeout=5,
    at_sigterm=AtSigterm.FINISHES_LATE,
    has_shell=True,
    root_images=re.compile(r"(.*/)?lmsysorg/sglang([:@].*)?"),
    image_version=re.compile(r"(?:.*/)?lmsysorg/sglang:v(\d{1,9})\.(\d{1,9})\.(\d{1,9})"),
    install_hint="https://docs.sglang.io",
    install_hints={Vendor.NVIDIA: "pip install sglang"},
    oldest_version=(0, 5, 8),
    ranks={Format.TRANSFORMERS: {Task.GENERATE: 20, Task.EMBED: 30, Task.RERANK: 30}},
    sizing=_SIZING,
    has_priorities=_has_priorities,
    read_more=_read_more,
    memory_use=_memory_use,
    obstacle=_obstacle,
    doubts=_doubts,
    min_driver=lambda build: min_driver(Family.SGLANG, build),
    weights_scale=_weights_scale,
    launch=_launch,
    imports_first=True,
    weight_patterns=sglang_patterns,
    # Decoder-only rerankers run as generating models.
    side_tasks={Task.EMBED: (Task.RERANK,), Task.RERANK: (Task.GENERATE,), Task.TRANSCRIBE: (Task.GENERATE,)},
    naming=Naming(
        model_flags=("--model-path", "--model"),
        adapter_flag="--lora-paths",
        adapter_separator=":",  # for an adapter's name alone it uses the base
        abbreviations={NAME_FLAG: "--ser", "--lora-paths": "--lora-p", "--model-path": "--model-p"},
        own_flags=("--model-path", "--lora-paths"),
    ),
    sleep=_SLEEP,
)
