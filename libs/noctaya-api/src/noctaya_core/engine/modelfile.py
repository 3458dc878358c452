"""The parameters of Ollama's Modelfile as flags of llama-server. Pure."""

import re
from collections.abc import Mapping
from typing import Any, Final

from noctaya_core.engine.description import Build
from noctaya_core.engine.settings import CommandLine, Option

_STOP: Final = Option("--reverse-prompt", "-r")
_NUMBERS: Final[Mapping[str, tuple[Option, type, float]]] = {
    "temperature": (Option("--temp", "--temperature", variable="LLAMA_ARG_TEMPERATURE"), float, 0),
    "top_k": (Option("--top-k", variable="LLAMA_ARG_TOP_K"), int, 0),
    "top_p": (Option("--top-p", variable="LLAMA_ARG_TOP_P"), float, 0),
    "min_p": (Option("--min-p", variable="LLAMA_ARG_MIN_P"), float, 0),
    "typical_p": (Option("--typical", "--typical-p"), float, 0),
    "repeat_last_n": (Option("--repeat-last-n"), int, -1),
    "repeat_penalty": (Option("--repeat-penalty", variable="LLAMA_ARG_REPEAT_PENALTY"), float, 0.01),
    "presence_penalty": (Option("--presence-penalty", variable="LLAMA_ARG_PRESENCE_PENALTY"), float, -100),
    "frequency_penalty": (Option("--frequency-penalty", variable="LLAMA_ARG_FREQUENCY_PENALTY"), float, -100),
    "mirostat": (Option("--mirostat"), int, 0),
    "mirostat_eta": (Option("--mirostat-lr"), float, 0),
    "mirostat_tau": (Option("--mirostat-ent"), float, 0),
    "seed": (Option("--seed", "-s"), int, -1),
    "num_predict": (Option("--n-predict", "--predict", "-n", variable="LLAMA_ARG_N_PREDICT"), int, -2),
    "num_thread": (Option("--threads", "-t", variable="LLAMA_ARG_THREADS"), int, 0),
}
"""Each parameter's flag, type and least value. llama-server doesn't start with a value that it can't read."""
_LARGEST: Final = 2**31 - 1
_MAX_STOP_CHARACTERS: Final = 4096
_SPECIAL: Final = re.compile(r"^-|[\\${\x00-\x1f]")
"""What could pass for a flag, an escape, a variable or a template. llama-server takes it as `\\xNN`."""


def has_flag(name: str, value: Any, build: Build) -> bool:
    """Tell whether this build of llama-server can be given a parameter with this value."""
    if name == "stop":
        # The servers of older builds lack this flag.
        is_listed = not build.flags or _STOP.flags[0] in build.flags
        are_words = isinstance(value, list) and all(map(_is_text, value))
        return is_listed and are_words and sum(len(each) + 1 for each in value) <= _MAX_STOP_CHARACTERS
    if name not in _NUMBERS:
        return False
    _, kind, least = _NUMBERS[name]
    return type(value) in {int, kind} and least <= value <= _LARGEST


def parameter_args(parameters: Mapping[str, Any], line: CommandLine, *, context: int) -> tuple[str, ...]:
    """Make the flags for parameters that passed `has_flag`, except those that the command line sets."""
    args: tuple[str, ...] = ()
    for name, value in parameters.items():
        if name == "stop":
            for word in value:
                args += line.default(_STOP, _SPECIAL.sub(lambda found: f"\\x{ord(found[0]):02x}", word))
        elif name == "repeat_last_n" and value < 0:  # the whole context, which newer builds need as a number
            args += line.default(_NUMBERS[name][0], context) if context else ()
        elif value > 0 or name not in {"num_predict", "num_thread"}:  # else it asks for Ollama's default
            args += line.default(_NUMBERS[name][0], round(value, 6))
    return args


def _is_text(word: object) -> bool:
    return isinstance(word, str) and bool(word) and not re.search("[\ud800-\udfff]", word)
