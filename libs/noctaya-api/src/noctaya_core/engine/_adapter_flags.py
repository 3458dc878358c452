"""The flags and variables by which each family takes the adapters of variants."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine._served_names import model_argument
from noctaya_core.engine._shell import UNKNOWN
from noctaya_core.engine.adapters import MAX_RANK, VLLM_SLOTS, AdapterSupport, EngineAdapters, slots_for
from noctaya_core.engine.description import Format, Launch
from noctaya_core.engine.families._traits import RUN_TIME
from noctaya_core.engine.settings import CommandLine, Option

Version = tuple[int, ...]
"""Of the engine; empty if it is unknown."""

_ENABLE: Final = Option("--enable-lora")
_HOST_SLOTS: Final = Option("--max-cpu-loras")
_API_SERVERS: Final = Option("--api-server-count", "-asc")
_COPIES: Final = Option("--data-parallel-size", "-dp")
_RESOLVER: Final = "lora_filesystem_resolver"
_RESOLVER_FOLDER: Final = "VLLM_LORA_RESOLVER_CACHE_DIR"
_LATE_LOADING: Final = "VLLM_ALLOW_RUNTIME_LORA_UPDATING"
_ANY_NAME: Final = "VLLM_SKIP_MODEL_NAME_VALIDATION"
"""With it, the base answers under every name."""

_SCALED: Final = "--lora-scaled"
_SLOT_CACHE: Final = Option("--cache-prompt", variable="LLAMA_ARG_CACHE_PROMPT")
_HOST_CACHE: Final = Option("--cache-ram", "-cram", variable="LLAMA_ARG_CACHE_RAM")
_SCALE_AFTER_COLON: Final = (7440,)
"""About here, llama.cpp's `FILE SCALE` became `FILE:SCALE,...`."""
_HOST_CACHE_KNOWS_ADAPTERS: Final = (12359,)
"""llama.cpp 1.0.0."""

_PATHS: Final = Option("--lora-paths", "--lora-path")
_STRICT: Final = Option("--lora-strict-loading", "--no-lora-strict-loading")
_STRICT_SINCE: Final = (1, 0)

ADAPTER_VARIABLES: Final = frozenset(
    (_RESOLVER_FOLDER, _LATE_LOADING, _ANY_NAME, "VLLM_PLUGINS", _SLOT_CACHE.variable, _HOST_CACHE.variable)
)
"""The owner's variables that these rules read."""


def adapter_support(family: Family, line: CommandLine, model_path: str) -> AdapterSupport:
    """Say what an engine can do with adapters."""
    if family not in _RULES:
        return AdapterSupport(obstacle=f"adapters need vLLM, llama.cpp or SGLang, and the engine is {family}")
    if UNKNOWN in line.value(MAX_RANK):
        return AdapterSupport(obstacle=f"the engine's --max-lora-rank {RUN_TIME}")
    return _RULES[family].support(line, model_path)


def adapter_launch(family: Family, adapters: EngineAdapters, line: CommandLine, version: Version) -> Launch:
    """Return what follows the owner's arguments, for an engine that has no obstacle."""
    return _RULES[family].launch(adapters, line, version)


def _vllm_support(line: CommandLine, model_path: str) -> AdapterSupport:
    base_name = model_argument(line.words, Family.VLLM, model_path) or model_path
    return AdapterSupport(
        obstacle=_vllm_obstacle(line, base_name),
        base_name=base_name,
        loads_on_demand=True,
        stated_rank=line.number(MAX_RANK),
    )


def _vllm_obstacle(line: CommandLine, base_name: str) -> str:
    if UNKNOWN in base_name:
        return f"an adapter must name vLLM's model argument, which {RUN_TIME}"
    conflicts = {
        "--no-enable-lora": line.has(Option("--no-enable-lora")),
        "--api-server-count": line.number(_API_SERVERS) > 1,
        _RESOLVER_FOLDER: _RESOLVER_FOLDER in line.env,
        _LATE_LOADING: line.env.get(_LATE_LOADING, "1").lower() not in {"1", "true"},
        _ANY_NAME: line.is_on(Option(variable=_ANY_NAME)),
    }
    for setting, is_in_the_way in conflicts.items():
        if is_in_the_way:
            return f"the engine's own {setting} keeps vLLM from loading this adapter; remove that setting"
    if _RESOLVER not in line.env.get("VLLM_PLUGINS", _RESOLVER):
        return f"vLLM loads adapters by a plugin; add {_RESOLVER} to the engine's VLLM_PLUGINS"
    return ""


def _vllm_launch(adapters: EngineAdapters, line: CommandLine, _version: Version) -> Launch:
    slots = slots_for(adapters.rank)
    if host_slots := line.number(_HOST_SLOTS):
        slots = min(slots, host_slots)  # vLLM refuses to start with more
    args = line.default(_ENABLE)
    args += line.default(MAX_RANK, adapters.rank)
    args += line.default(VLLM_SLOTS, slots)
    if line.number(_COPIES) > 1:
        args += line.default(_API_SERVERS, 1)  # the default is one for each copy, which the resolver forbids
    return Launch(args=args, env={_LATE_LOADING: "1", _RESOLVER_FOLDER: adapters.directory, _ANY_NAME: "0"})


def _llamacpp_launch(adapters: EngineAdapters, line: CommandLine, version: Version) -> Launch:
    """Load each adapter with the scale 0. `--lora-init-without-apply` would leave them all on."""
    files = [f"{adapters.directory}/{each.folder}/{each.file}" for each in adapters.versions or ()]
    if () < version < _SCALE_AFTER_COLON:
        args = tuple(word for file in files for word in (_SCALED, file, "0"))
    else:
        args = (_SCALED, ",".join(f"{file}:0" for file in files))
    # A request without `lora` would continue from another adapter's cache. The gateway turns the cache on
    # again for each request to which it can add that member.
    turned_off: dict[Option, tuple[str, ...]] = {_SLOT_CACHE: ("--no-cache-prompt",)}
    if version < _HOST_CACHE_KNOWS_ADAPTERS:
        turned_off[_HOST_CACHE] = ("--cache-ram", "0")
    # Old builds would refuse these flags, and ignore the variables. Only a flag overrules a stated value.
    for option in filter(line.has, turned_off):
        args += turned_off[option]
    return Launch(args=args, env={option.variable: "0" for option in turned_off})


def _sglang_support(line: CommandLine, _model_path: str) -> AdapterSupport:
    if any(UNKNOWN in value for value in line.values(_PATHS)):
        return AdapterSupport(obstacle=f"the engine's own --lora-paths {RUN_TIME}")
    return AdapterSupport(stated_rank=line.number(MAX_RANK))


def _sglang_launch(adapters: EngineAdapters, line: CommandLine, version: Version) -> Launch:
    own = line.values(_PATHS)  # only the last such flag counts
    added = (f"{each.folder}={adapters.directory}/{each.folder}" for each in adapters.versions or ())
    args = (*line.default(_ENABLE), _PATHS.flags[0], *own, *added)
    # The owner's adapters had no check of ours, and must load as they did.
    if own or () < version < _STRICT_SINCE:
        return Launch(args=args)
    return Launch(args=args + line.default(_STRICT))


@dataclass(frozen=True)
class _Rules:
    support: Callable[[CommandLine, str], AdapterSupport]
    launch: Callable[[EngineAdapters, CommandLine, Version], Launch]


_RULES: Final[Mapping[Family, _Rules]] = {
    Family.VLLM: _Rules(_vllm_support, _vllm_launch),
    Family.LLAMACPP: _Rules(lambda *_: AdapterSupport(format=Format.GGUF), _llamacpp_launch),
    Family.SGLANG: _Rules(_sglang_support, _sglang_launch),
}
