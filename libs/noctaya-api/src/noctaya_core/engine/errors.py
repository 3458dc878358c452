"""Finds an engine's own error in its log, and knows the remedies for common ones.

A log is untrusted and may hold secrets, so all text that leaves this module has passed `safe_line`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_service.text.log_text import log_lines, safe_line

MAX_LOG: Final = 256 * 1024
"""Characters at the end of a log that are searched. vLLM prints several tracebacks after its root cause."""
MAX_ERROR: Final = 600
"""Characters of an error line."""
MAX_EXCERPT: Final = 6000
"""Characters of an excerpt."""
LAST_LINES: Final = 24
"""An error further from the end than this many lines is one that the engine has survived."""
ABORT_LINES: Final = 100
"""The same for an error on which llama.cpp aborts, since a backtrace follows it."""
LOG_IS_GONE: Final = (
    "unable to retrieve container logs",
    "failed to try resolving symlinks in path",
    'failed to open log file "/',
)
"""How a kubelet's answer begins, with status 200, when it has removed a container or its log."""

_PREFIX: Final = re.compile(
    r"(?:\([\w-]{1,40} pid=\d{1,10}\) ?|\[rank\d{1,5}\]: ?){0,4}"
    r"(?:(?P<level>[A-Z]{4,8}) \d\d-\d\d [\d:.]{8,15} \[[^\]]{1,120}\] ?)?"
)
"""vLLM's process name, and the level, time and place of its logger."""
_INFO: Final = re.compile(r"(?:\([\w-]{1,40} pid=\d{1,10}\) )?INFO \d")
_LLAMACPP_ERROR: Final = re.compile(r"\d{1,9}(?:\.\d{1,3}){3} E (.+)")
_LLAMACPP_PLAIN: Final = re.compile(r"(?:ggml|gguf|llama|alloc)_\w{1,60}: ")
"""A line of llama.cpp without time and level: from an older build, from Ollama's runner, or from Vulkan."""
_LLAMACPP_ABORT: Final = re.compile(r"(?:\d{1,9}(?:\.\d{1,3}){3} E )?((?:CUDA|ROCm) error: .+)")
_ASSERTION: Final = re.compile(r"[\w.-]{1,60}:\d{1,6}: GGML_ASSERT\(.+")
_THREAD_NOTE: Final = re.compile(r"\[New LWP \d{1,10}\]")
"""If gdb is installed, llama.cpp's backtrace begins with such a line for each of its many threads."""
_SURVIVED: Final = re.compile(r"preset\.ini$|pinned memory|failed to initialize (?:CUDA|ROCm)")
"""llama.cpp goes on without presets, which `--offline` always misses, without pinning, and without a GPU."""
_TOOLKIT_ERROR: Final = re.compile(r"nvidia-container-cli: \w{1,20} error: .+")
"""Why NVIDIA's toolkit refuses a container. Container runtimes put their own words around it."""
_EXCEPTION: Final = re.compile(r"[\w.]{0,120}(?:Error|Exception): | +Value error, ")
_ERROR: Final = re.compile(r"(?:[\w. -]{1,40}: )?(?:error|fatal|panic)(?::| while )", re.IGNORECASE)
_CONSEQUENCE: Final = re.compile(r"root cause|Engine process failed to start|EngineDeadError|scheduler died")
_SUPERVISOR_NOTE: Final = re.compile(r"noctaya supervisor: (?!error: )")
"""The standby supervisor shares the engine's log, and reports its waits there."""
_VALIDATION: Final = re.compile(r"validation errors? for \w+$")


@dataclass(frozen=True, kw_only=True)
class Cause:
    """A common reason why an engine does not start."""

    name: str
    remedy: str
    """A sentence without a full stop that holds on one machine and on a cluster."""
    signs: tuple[str, ...]
    """Patterns for parts of error lines, in lower case."""
    permanent: bool = False
    """Whether every start fails like this. Memory may become free, and a new node's driver may still load."""


CAUSES: Final = (
    Cause(
        name="ContextTooLarge",
        remedy="the context does not fit into memory beside the weights: shorten it (vLLM: "
        "--max-model-len auto; llama.cpp: --ctx-size)",
        signs=("larger than the available kv cache", "can be stored in kv cache", "buffer for kv cache"),
    ),
    Cause(
        name="ContextBeyondModel",
        permanent=True,
        remedy="the model does not support so long a context: lower --max-model-len, or set it to auto",
        signs=("greater than the derived max_model_len",),
    ),
    Cause(
        name="AcceleratorInUse",
        remedy="another process holds accelerator memory: stop it, or lower --gpu-memory-utilization",
        signs=("free memory on device", "memory capacity is unbalanced", "busy or unavailable"),
    ),
    Cause(
        name="AcceleratorMemory",
        remedy="the accelerator has too little memory: use a quantised or smaller model, a shorter context, "
        "or more accelerators",
        signs=(
            # PyTorch, Triton and the vendors' libraries
            *("outofmemoryerror", r"(cuda|hip|rocm|npu|xpu|mps backend)\]?( error)?:? out of memory"),
            *("blas_status_alloc_failed", "out_?of_?device_?memory", "hsa_status_error_out_of_resources"),
            # ggml. A buffer such as CUDA_Host is in RAM.
            *("(cuda|hip)malloc failed", "cuda error: the resource allocation failed"),
            *("device memory allocation of size", "ggml_.{0,20}metal.{0,60}failed to allocate"),
            *(r"to allocate (cuda|rocm|vulkan|metal|mtl|sycl)\d* buffer", "callbackerroroutofmemory"),
            # vLLM and SGLang
            *("not enough gpu memory", "no available memory for the cache blocks", "leave no gpu memory"),
            "not enough memory. please try to increase",
        ),
    ),
    Cause(
        name="HostMemory",
        remedy="there is too little memory: give the engine more, or use a shorter context or a quantised or "
        "smaller model",
        signs=(
            *("insufficient memory", "failed to allocate", "cannot allocate memory", "can't allocate memory"),
            *("requires more system memory", "std::bad_alloc", "available memory on node"),
            *("unable to allocate (cpu|[a-z]+_host)", "out_?of_?host_?memory", "runtime: out of memory"),
        ),
    ),
    Cause(
        name="AcceleratorCount",
        permanent=True,
        remedy="--tensor-parallel-size must equal the number of accelerators and divide the model's "
        "attention heads",
        signs=("larger than the number of available gpus", "divisible by tensor parallel size"),
    ),
    Cause(
        name="AcceleratorTooOld",
        permanent=True,
        remedy="the accelerator does not support this number format: use --dtype float16 or another "
        "quantisation",
        signs=("bfloat16 is only supported on gpus", "not supported for the current gpu"),
    ),
    Cause(
        name="DriverTooOld",
        remedy="NVIDIA's driver is too old for this build of the engine: update the driver and reboot, or "
        "use an image or a build for an older CUDA",
        signs=(
            "unsatisfied condition: cuda>=",  # the container toolkit
            *("forward compatibility was attempted", "cudaerrorcompatnotsupportedondevice"),  # error 804
            *("driver on your system is too old", "ptx was compiled with an unsupported toolchain"),
        ),
    ),
    Cause(
        name="BrokenDriver",
        remedy="the accelerator's driver does not work, as after an upgrade without a reboot: reload the "
        "driver, or reboot the machine",
        signs=(
            *("driver/library version mismatch", "unsupported display driver / cuda driver combination"),
            *("nvidia-container-cli: (initialization|device|detection) error", "unresolvable cdi devices"),
        ),
    ),
    Cause(
        name="NoAccelerator",
        remedy="the engine finds no accelerator that it can use: give it one, and check that the driver is "
        "recent enough for this build of the engine",
        signs=(
            *("failed to infer device type", "no cuda gpus are available", "found no nvidia driver"),
            *("driver version is insufficient", "libcuda.so"),
        ),
    ),
    Cause(
        name="BadArgument",
        permanent=True,
        remedy="the engine refuses an argument: compare the arguments with its --help (Ollama takes lines of "
        "a Modelfile)",
        signs=(
            *("unrecognized arguments", "error: argument ", "error: invalid argument", "unexpected argument"),
            *("error while handling argument", "unknown parameter", "command must be one of"),
        ),
    ),
    Cause(
        name="OtherProcessor",
        permanent=True,
        remedy="the engine was built for another kind of processor: use an image or a program for this "
        "machine's architecture",
        signs=("exec format error",),
    ),
    Cause(
        name="RemoteCode",
        permanent=True,
        remedy="the model runs its own code: if you trust it, add --trust-remote-code",
        signs=("trust_remote_code=true", "contains custom code"),
    ),
    Cause(
        name="UnknownArchitecture",
        permanent=True,
        remedy="this version of the engine does not know the model's architecture: use a newer version or "
        "another engine",
        signs=(
            "unknown model architecture",
            "does not recognize this architecture",
            r"model architectures \[",
        ),
    ),
    Cause(
        name="AccessDenied",
        permanent=True,
        remedy="the model is gated or private: accept its terms on the hub, and give the engine a token "
        "(HF_TOKEN)",
        signs=("gated repo", "401 client error"),
    ),
    Cause(
        name="BrokenWeights",
        permanent=True,
        remedy="the weights are damaged or in another format: check the file, and download it again",
        signs=(
            *("corrupted or incomplete", "invalid magic", "not in gguf format", "exceeds file size"),
            *("failed to read magic", "error while deserializing header"),
        ),
    ),
    Cause(
        name="MissingWeights",
        permanent=True,
        remedy="the engine finds no weights in its format: check the model's URI and include patterns "
        "(llama.cpp and Ollama need a GGUF file), and the files that its arguments name",
        signs=(
            *("failed to open gguf file", "there is no .gguf file", "cannot find any model weights"),
            "invalid repository id or local directory",
        ),
    ),
)
"""The first that matches counts, so the more specific ones come first."""


def error_line(log: str) -> str:
    """The line that best says why an engine ended, else its last line; empty for an empty log."""
    lines = [line for line in _last_lines(log) if not _SUPERVISOR_NOTE.match(line)]
    return safe_line(_find_error(lines)[1].strip(), limit=MAX_ERROR) if lines else ""


def known_cause(log_or_line: str) -> Cause | None:
    """The cause of the error in a log, in a result of `error_line`, or in a message that quotes one."""
    lines = _last_lines(log_or_line)
    return _cause_in(_find_error(lines)[1]) if lines else None


def log_excerpt(log: str) -> str:
    """The end of a log. If its error is further up, half of the excerpt is what leads to the error."""
    lines = _last_lines(log)
    if not lines:
        return ""
    error, end = _find_error(lines)[0], _tail(lines, MAX_EXCERPT)
    if error >= len(lines) - len(end):
        return "\n".join(end)
    start, end = _tail(lines[: error + 1], MAX_EXCERPT // 2), _tail(lines, MAX_EXCERPT // 2 - 40)
    return "\n".join([*start, f"[{len(lines) - len(end) - error - 1} lines left out]", *end])


def _cause_in(line: str) -> Cause | None:
    text = line.lower()
    return next((cause for cause in CAUSES if re.search("|".join(cause.signs), text)), None)


def _last_lines(log: str) -> list[str]:
    if len(log) <= MAX_LOG:
        return [line for line in log_lines(log) if not _THREAD_NOTE.fullmatch(line)]
    # The rest of a line that was cut may be the rest of a secret.
    return _last_lines(log[-MAX_LOG:].partition("\n")[2]) or ["…"]


def _tail(lines: Sequence[str], size: int) -> list[str]:
    """The last lines that fit into `size` characters."""
    kept = []
    for line in reversed(lines):
        safe = safe_line(line, limit=MAX_ERROR)
        if (size := size - len(safe) - 1) < 0:
            break
        kept.append(safe)
    return kept[::-1]


def _find_error(lines: Sequence[str]) -> tuple[int, str]:
    """The index and the text of the error among lines of which there is at least one."""
    if found := _toolkit_error(lines) or next(_llamacpp_errors(lines), None):
        return found
    errors = _errors(lines)
    index, message = next(errors, (-1, ""))
    if index < max(0, len(lines) - LAST_LINES):
        return _last_words(lines)
    if _CONSEQUENCE.search(message):  # the server only points to the error of its core or a worker
        index = next((index for index, message in errors if not _CONSEQUENCE.search(message)), index)
    return _with_details(lines, index)


def _toolkit_error(lines: Sequence[str]) -> tuple[int, str] | None:
    for index in range(len(lines))[-LAST_LINES:]:
        if found := _TOOLKIT_ERROR.search(lines[index]):
            return index, found[0]
    return None


def _last_words(lines: Sequence[str]) -> tuple[int, str]:
    """A failed assertion of ggml, since a backtrace follows it; else the last line."""
    for index in reversed(range(len(lines))[-ABORT_LINES:]):
        if "GGML_ASSERT" in lines[index] and (found := _ASSERTION.search(lines[index])):
            return index, found[0]
    return len(lines) - 1, _json_message(_message(lines[-1]))


def _llamacpp_errors(lines: Sequence[str]) -> Iterator[tuple[int, str]]:
    """Yield index and text of llama.cpp's errors. It names the cause first, and then each consequence."""
    first = max(0, len(lines) - ABORT_LINES)
    for index, line in enumerate(lines[first:], start=first):
        if found := _LLAMACPP_ABORT.match(line):
            yield index, found[1]
        elif index < len(lines) - LAST_LINES or _SURVIVED.search(line):
            continue
        elif found := _LLAMACPP_ERROR.match(line):
            yield index, found[1]
        elif _LLAMACPP_PLAIN.match(line) and _cause_in(line):
            yield index, line


def _errors(lines: Sequence[str]) -> Iterator[tuple[int, str]]:
    """Index and text of each error, last first. A bare traceback is harmless if the engine logs on."""
    went_on = False
    for index in reversed(range(len(lines))):
        message = _message(lines[index])
        went_on = went_on or bool(_INFO.match(message))
        if (_EXCEPTION.match(message) or _ERROR.match(message)) and not (went_on and message == lines[index]):
            yield index, message


def _with_details(lines: Sequence[str], index: int) -> tuple[int, str]:
    """An error. Pydantic gives it below its heading, after the name of the field if there is one."""
    message = _message(lines[index])
    if not _VALIDATION.search(message):
        return index, message.partition(" [type=")[0]
    details = []
    for last in range(index + 1, min(index + 3, len(lines))):
        details.append(_message(lines[last]))
        if details[-1].startswith(" "):
            return last, ": ".join(part.strip() for part in details).partition(" [type=")[0]
    return index, message


def _message(line: str) -> str:
    """A line without its prefix. A warning keeps it, so that a traceback in it is not taken for an error."""
    prefix = _PREFIX.match(line)
    return line if prefix is None or prefix["level"] in {"DEBUG", "INFO", "WARNING"} else line[prefix.end() :]


def _json_message(line: str) -> str:
    """The `msg` or `message` of a line of JSON; any other line as it is."""
    try:
        record = json.loads(line)
    except (ValueError, RecursionError):
        return line
    return str(record.get("msg") or record.get("message") or line) if isinstance(record, dict) else line
