"""The stub's own flags and variables, and those of the engines that it imitates."""

import argparse
import json
import os
import socket
import sys
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .families import FAMILIES
from .settings import SLEEP_FAULTS, WAKE_FAULTS, BadInput, Settings, integer, one_of, seconds

DESCRIPTION = "A stand-in for a model server. It accepts engines' arguments, so their manifests can start it."
PROGRAMS = {"vllm": "vllm", "llama-server": "llamacpp", "ollama": "ollama"}
"""The family of a stub that was started through a link with this name."""
LLAMACPP_SLOTS = 4
VLLM_SLOTS = 256
VLLM_RANKS = (1, 8, 16, 32, 64, 128, 256, 320, 512)
SGLANG_HEALTH_DELAY = 1.1  # its /health generates a token and checks for it a second later


def parse_options() -> argparse.Namespace:
    parser = _parser()
    parser.fromfile_prefix_chars = "@"  # so that weights can bring a fault with them
    parser.add_argument("--help", action="help", help="show this help and exit")

    def add(name: str, default: str | None, text: str, *aliases: str, parse: Any = lambda _, it: it) -> None:
        """Add the flag --stub-NAME, which defaults to the variable STUB_NAME."""
        variable, flags = f"STUB_{name.upper()}", [*aliases, f"--stub-{name.replace('_', '-')}"]
        parser.add_argument(
            *flags,
            dest=name,
            type=partial(parse, f"{flags[0]} ({variable})"),
            default=os.environ.get(variable) or default,
            help=f"{text} ({variable}; default: {default or 'none'})",
        )

    program = PROGRAMS.get(Path(sys.argv[0]).name, "")
    add("host", "127.0.0.1", "address to listen on", "--host")
    add("port", "8000", "0 takes a free port", "--port", parse=partial(integer, highest=65535))
    add("model", "stub", "name of the model", "--served-model-name", "--alias")
    add("family", program, "be vllm, llamacpp or ollama", parse=partial(one_of, list(FAMILIES)))
    add("engine", "", "only start and stop as sglang or vllm", parse=partial(one_of, ["", "sglang", "vllm"]))
    add("shutdown_timeout", "0", "seconds to drain, as vllm", "--shutdown-timeout", parse=integer)
    add("startup_delay", "0s", "time until the model is loaded", parse=seconds)
    add("token_delay", "50ms", "time before each token", parse=seconds)
    add("token_count", "16", "tokens of an answer", parse=partial(integer, lowest=1))
    add("slots", "0", "requests that run at once; auto: as the engine's own flag or variable says")
    add("request_delay", "0s", "with slots: what each running request adds to a step", parse=seconds)
    add("prompt_rate", "0", "with slots: tokens of prompts that it reads in a second", parse=integer)
    add("step_tokens", "2048", "with slots: tokens of prompts in a step", parse=partial(integer, lowest=1))
    add("kv_tokens", "0", "with slots: size of the KV cache, which keeps prefixes", parse=integer)
    add("chunk_tokens", "1", "with slots: tokens in a chunk of a stream", parse=partial(integer, lowest=1))
    add("stall_after", None, "answers pause after so many tokens", parse=integer)
    add("fail_status", "0", "answer each request for the model with this status", parse=integer)
    add("exit_at_request", None, "crash with this exit code at a request for the model", parse=integer)
    add("exit_after", None, "crash after this time", parse=seconds)
    add("exit_code", "1", "exit code of that crash", parse=partial(integer, highest=255))
    add("compiles", "false", "true: keep graphs in VLLM_CACHE_ROOT", parse=partial(one_of, ["true", "false"]))
    add("ecc_file", None, "while this file exists, a start fails with the GPU's ECC error")
    add("ignore_sigterm", "false", "true or false", parse=partial(one_of, ["true", "false"]))
    add("worker", None, "start a worker that ignores SIGTERM, and write its pid to this file")
    add("sleep_delay", "0s", "time that a sleep takes", parse=seconds)
    add("wake_delay", "0s", "time that a wake takes", parse=seconds)
    add("sleep_fault", "", "fail, hang, leak or late", parse=partial(one_of, SLEEP_FAULTS))
    add("wake_fault", "", "fail, hang or garbage", parse=partial(one_of, WAKE_FAULTS))
    add("device_dir", None, "folder of a fake device, which records overlaps")
    add("gpu", "false", "true: sleep frees it only in sleep mode", parse=partial(one_of, ["true", "false"]))
    add("core", None, "a child holds the device too, and outlives a crash by this time", parse=seconds)
    add("free_delay", "0s", "time from a crash until the device's memory is free", parse=seconds)
    add("memory", None, "MiB on each card with a capacity; default: by the engine's flags", parse=integer)
    add("remains", "512", "MiB that it keeps there while it sleeps", parse=integer)
    add("weights_memory", None, "MiB of the weights; default: the size of their files", parse=integer)
    add("token_memory", "16384", "bytes of cache for a token of context", parse=integer)
    options, options_of_engine = parser.parse_known_args()
    if "-h" in options_of_engine:
        parser.parse_args(["--help"])
    if mistyped := [word for word in options_of_engine if word.startswith("--stub-")]:
        raise BadInput(f"there is no option {mistyped[0]}; --help lists them")
    options.engine, options.words = options.family or options.engine, options_of_engine
    if options.engine == "vllm":  # a Service named vllm sets this to a URL, and vLLM then fails to start
        integer("VLLM_PORT", os.environ.get("VLLM_PORT", "0"), highest=65535)
    options.gpu = options.gpu == "true"
    if options.engine in {"vllm", "sglang"}:
        _read_management(options)
    if options.family:
        {"vllm": _read_vllm, "llamacpp": _read_llamacpp, "ollama": _read_ollama}[options.family](options)
    options.slots = (
        _engine_slots(options) if options.slots == "auto" else integer("STUB_SLOTS", options.slots)
    )
    return options


def settings_of(options: argparse.Namespace) -> Settings:
    generates = os.environ.get("SGLANG_ENABLE_HEALTH_ENDPOINT_GENERATION", "true").lower() in {"true", "1"}
    return Settings(
        **{name: value for name, value in vars(options).items() if name in Settings.__dataclass_fields__},
        pod=os.environ.get("HOSTNAME") or socket.gethostname(),
        health_delay=SGLANG_HEALTH_DELAY if options.engine == "sglang" and generates else 0.0,
        kept_requests=0,
    )


def _parser() -> argparse.ArgumentParser:
    # Without -h, which would match llama.cpp's -hf.
    return argparse.ArgumentParser(
        prog="noctaya-model-stub", description=DESCRIPTION, add_help=False, allow_abbrev=False
    )


def _engine_slots(options: argparse.Namespace) -> int:
    """Read how many requests the engine runs at once, or take its default."""
    if options.engine == "ollama":
        return integer("OLLAMA_NUM_PARALLEL", os.environ.get("OLLAMA_NUM_PARALLEL") or 1) or 1
    parser = _parser()
    if options.engine == "llamacpp":
        parser.add_argument("--parallel", "-np", default=os.environ.get("LLAMA_ARG_N_PARALLEL", "-1"))
        slots = parser.parse_known_args()[0].parallel
        return LLAMACPP_SLOTS if slots == "-1" else integer("--parallel", slots, lowest=1)
    parser.add_argument("--max-num-seqs", "--max_num_seqs", default=VLLM_SLOTS)
    return integer("--max-num-seqs", parser.parse_known_args()[0].max_num_seqs, lowest=1)


def _read_management(options: argparse.Namespace) -> None:
    """Take up the keys of vLLM or SGLang, and what lets it sleep."""
    parser, vllm = _parser(), options.engine == "vllm"
    parser.add_argument("--api-key", nargs="+", default=[os.environ.get("VLLM_API_KEY")] if vllm else [])
    parser.add_argument("--admin-api-key", default="")
    parser.add_argument("--middleware", action="append", default=[])
    sleep_flag = "--enable-sleep-mode" if vllm else "--enable-memory-saver"
    parser.add_argument(sleep_flag, dest="sleep_mode", action="store_true")
    parser.add_argument("--enable-weights-cpu-backup", action="store_true")
    flags, _ = parser.parse_known_args([_with_dashes(word) if vllm else word for word in sys.argv[1:]])
    options.api_keys, options.admin_key = tuple(filter(None, flags.api_key)), flags.admin_api_key
    options.middleware, options.sleep_mode = tuple(flags.middleware), flags.sleep_mode
    options.weights_backup = flags.enable_weights_cpu_backup
    options.development = bool(integer("VLLM_SERVER_DEV_MODE", os.environ.get("VLLM_SERVER_DEV_MODE", "0")))


def _read_vllm(options: argparse.Namespace) -> None:
    """Take up `[serve] WEIGHTS` and vLLM's flags, in which `_` may stand for `-`."""
    words = [_with_dashes(word) for word in sys.argv[1:]]
    parser = _parser()
    parser.add_argument("--model", default=next(iter(words[words[:1] == ["serve"] :]), "-"))
    parser.add_argument("--served-model-name", nargs="+")
    parser.add_argument("--max-model-len", default=Settings.context_length)
    parser.add_argument("--shutdown-timeout", default=options.shutdown_timeout)
    parser.add_argument("--lora-modules", nargs="+", default=[])
    parser.add_argument("--enable-auto-tool-choice", action="store_true")
    parser.add_argument("--tool-call-parser")
    flags, _ = parser.parse_known_args(words)
    options.weights = "" if flags.model.startswith("-") else flags.model
    _set_names(options, flags.served_model_name or [options.weights or options.model])
    length = Settings.context_length if flags.max_model_len == "auto" else flags.max_model_len
    options.context_length = integer("--max-model-len", length, lowest=1)
    options.shutdown_timeout = integer("--shutdown-timeout", flags.shutdown_timeout)
    options.adapters = dict(map(_vllm_adapter, flags.lora_modules))
    options.auto_tools, options.tool_parser = flags.enable_auto_tool_choice, bool(flags.tool_call_parser)
    if options.auto_tools and not options.tool_parser:
        raise BadInput("--enable-auto-tool-choice requires --tool-call-parser")
    options.store = os.environ.get("VLLM_ENABLE_RESPONSES_API_STORE") == "1"
    _read_resolver(options, words)


def _read_resolver(options: argparse.Namespace, words: list[str]) -> None:
    """Take up what lets vLLM load adapters on demand."""
    parser = _parser()
    parser.add_argument("--enable-lora", action="store_true")
    parser.add_argument("--max-lora-rank", type=int, choices=VLLM_RANKS, default=Settings.max_rank)
    parser.add_argument("--max-loras", type=int, default=1)
    parser.add_argument("--max-cpu-loras", type=int)
    flags, _ = parser.parse_known_args(words)
    options.max_rank = flags.max_lora_rank if flags.enable_lora else 0
    options.kept_adapters = flags.max_cpu_loras or flags.max_loras
    if options.kept_adapters < flags.max_loras:
        raise BadInput("--max-cpu-loras must be at least --max-loras")
    folder = os.environ.get("VLLM_LORA_RESOLVER_CACHE_DIR", "")
    if folder and not Path(folder).is_dir():
        raise BadInput("VLLM_LORA_RESOLVER_CACHE_DIR must be set to a valid directory")
    if os.environ.get("VLLM_ALLOW_RUNTIME_LORA_UPDATING", "").lower() in {"1", "true"}:
        options.resolver_folder = folder


def _with_dashes(word: str) -> str:
    name, equals, value = word.partition("=")
    return name.replace("_", "-") + equals + value if word.startswith("--") else word


def _vllm_adapter(word: str) -> tuple[str, str]:
    try:
        name, path = map(json.loads(word).get, ("name", "path")) if word[:1] == "{" else word.split("=")
    except ValueError as error:
        raise BadInput(f"--lora-modules takes NAME=PATH or a JSON object, not {word!r}") from error
    return str(name), str(path)


def _read_llamacpp(options: argparse.Namespace) -> None:
    """Take up llama-server's flags, in which commas separate several values."""
    parser, env = _parser(), os.environ.get
    parser.add_argument("--model", "-m", "--hf-repo", "-hf", default=env("LLAMA_ARG_MODEL", ""))
    parser.add_argument("--alias", "-a", action="append")
    parser.add_argument("--embeddings", "--embedding", action="store_true")
    parser.add_argument("--ctx-size", "-c", default=env("LLAMA_ARG_CTX_SIZE", "0"))
    parser.add_argument("--host", default=env("LLAMA_ARG_HOST", options.host))
    parser.add_argument("--port", default=env("LLAMA_ARG_PORT", options.port))
    parser.add_argument("--lora", action="extend", default=[], type=_whole_adapters)
    parser.add_argument("--lora-scaled", action="extend", dest="lora", type=_scaled_adapters)
    flags, _ = parser.parse_known_args()
    options.weights, options.host = flags.model, flags.host
    options.port = integer("--port", flags.port, highest=65535)
    aliases = flags.alias or [env("LLAMA_ARG_ALIAS") or Path(flags.model).name or options.model]
    _set_names(options, ",".join(aliases).split(","))
    options.embeddings = flags.embeddings
    options.context_length = integer("--ctx-size", flags.ctx_size) or Settings.context_length
    options.scales = dict(flags.lora)  # --lora-init-without-apply changes none of them
    options.adapters = {path: path for path in options.scales}


def _whole_adapters(text: str) -> list[tuple[str, float]]:
    return [(path, 1.0) for path in text.split(",")]


def _scaled_adapters(text: str) -> list[tuple[str, float]]:
    pairs = (each.split(":") for each in text.split(","))
    return [(path, float(scale)) for path, scale in pairs]


def _read_ollama(options: argparse.Namespace) -> None:
    """Take up Ollama's variables; it has no flags."""
    if address := os.environ.get("OLLAMA_HOST"):
        url = urlsplit(address if "://" in address else f"//{address}")
        options.host, options.port = url.hostname or options.host, 11434 if url.port is None else url.port
    length = os.environ.get("OLLAMA_CONTEXT_LENGTH") or Settings.context_length
    options.context_length = integer("OLLAMA_CONTEXT_LENGTH", length, lowest=1)
    if options.words:  # without a command such as `serve`, the stub has its one model from the start
        options.models_folder = Path(os.environ.get("OLLAMA_MODELS") or Path.home() / ".ollama/models")


def _set_names(options: argparse.Namespace, names: list[str]) -> None:
    options.model, options.other_names = names[0], tuple(names[1:])
