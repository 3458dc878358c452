"""What an engine's command line and variables already set."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine.description import Choice, Model
from noctaya_core.engine.options import options, split_scripts

ALL_LAYERS: Final = 1 << 20
"""More layers than any model has."""
_DECIMAL: Final = re.compile(r"[0-9]{1,15}(?:\.[0-9]{0,15})?|\.[0-9]{1,15}")
_UNITS: Final = {"k": 10**3, "K": 2**10, "m": 10**6, "M": 2**20, "g": 10**9, "G": 2**30}
_TRUE: Final = frozenset({"1", "true", "on", "enabled"})


class Option:
    """The spellings of a flag, of which the first is written, and the variable that it falls back to."""

    def __init__(self, *flags: str, variable: str = "") -> None:
        self.flags = flags
        self.variable = variable


@dataclass(frozen=True)
class CommandLine:
    """An engine's arguments and variables: the runtime's, then the user's. Of two values the later counts."""

    words: Sequence[str] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    from_file: bool = False
    """Whether the user writes the arguments in a models file, and not after `--`."""

    def how_to_add(self, arguments: str) -> str:
        """Tell the user how to give the engine these arguments, as a clause."""
        return f"add {arguments} to its args" if self.from_file else f"pass -- {arguments}"

    def values(self, option: Option) -> list[str]:
        """Each value of an option, the variable's first."""
        inherited = [self.env[option.variable]] if option.variable in self.env else []
        if self._flags_with_values.isdisjoint(option.flags):
            return inherited
        return [*inherited, *(value for flag, value in self._values if flag in option.flags)]

    def value(self, option: Option) -> str:
        """The value that counts; empty if there is none."""
        values = self.values(option)
        return values[-1] if values else ""

    def has(self, option: Option) -> bool:
        """Whether an option is given, with or without a value."""
        return bool(self.values(option)) or not self._flags.isdisjoint(option.flags)

    def is_on(self, option: Option) -> bool:
        """Whether a flag without a value is given, or its variable is true."""
        return not self._flags.isdisjoint(option.flags) or self.env.get(option.variable, "").lower() in _TRUE

    def decimal(self, option: Option) -> float:
        """The value as a number, which may end in a unit such as k or G; 0 for any other."""
        text = self.value(option)
        if not text:
            return 0
        digits = text[:-1] if text[-1:] in _UNITS else text
        return float(digits) * _UNITS.get(text[-1], 1) if _DECIMAL.fullmatch(digits) else 0

    def number(self, option: Option) -> int:
        """`decimal` as a whole number."""
        return int(self.decimal(option))

    def default(self, option: Option, *values: object) -> tuple[str, ...]:
        """The flag with these values; nothing if the option is given, or the engine has no such flag."""
        return (option.flags[0], *map(str, values)) if option.flags and not self.has(option) else ()

    @cached_property
    def _flags(self) -> frozenset[str]:
        words = split_scripts(self.words)
        return frozenset(word.partition("=")[0].replace("_", "-") for word in words if word.startswith("-"))

    @cached_property
    def _flags_with_values(self) -> frozenset[str]:
        return frozenset(flag for flag, _ in self._values)

    @cached_property
    def _values(self) -> list[tuple[str, str]]:
        # A line of Ollama's Modelfile is one argument.
        lines = (word.split() for word in self.words if word[:9].upper() == "PARAMETER")
        parameters = [(f"PARAMETER {line[1]}", line[-1]) for line in lines if line[2:]]
        return [*options(self.words, negative_numbers=True), *parameters]


@dataclass(frozen=True, kw_only=True)
class Settings:
    """What a command line sets; zero where it leaves the engine's default. Sizes are bytes."""

    context: int = 0
    """Tokens for each request."""
    contexts: int = 1
    """How many whole contexts the KV cache holds, each for a slot of its own."""
    is_pooled: bool = False
    """Whether those contexts are in one buffer, over which attention needs a mask."""
    context_cap: int = 0
    """The most tokens that a request gets, however large the KV cache is."""
    buffer_tokens: int = 0
    """The stated size of each buffer of the KV cache, where a cap keeps `context` from showing it."""
    auto_context: bool = False
    """Whether the engine is asked for the longest context that fits."""
    devices: int = 0
    tensor_parallel: int = 0
    memory_fraction: float = 0
    max_sequences: int = 0
    cache: int = 0
    """Size of the KV cache on each device."""
    cache_tokens: int = 0
    kv_scale: float = 1
    """Size of the KV cache relative to one of 16 bits."""
    cache_on_host: bool = False
    gpu_layers: int | None = None
    """Layers on the accelerators; None leaves that to the engine."""
    host_expert_layers: int = 0
    """Layers whose experts stay in host memory."""
    offloaded: int = 0
    """Weights that stay in host memory, for each device."""
    tasks: frozenset[Task] = frozenset()
    """The tasks to which flags restrict the engine; empty without such flags."""
    has_unknown_room: bool = False
    """Whether flags shrink or move the weights in a way that can't be estimated."""

    def host_weights(self, model: Model, devices: int = 1) -> int:
        """The part of a model's weights that these settings keep off the accelerators."""
        layers = model.layer_count or ALL_LAYERS
        # Both counts start at the first layer.
        whole = 0 if self.gpu_layers is None else max(0, layers - self.gpu_layers)
        experts = max(0, min(layers, self.host_expert_layers) - whole)
        kept = (model.weights * whole + model.expert_weights * experts) // layers
        return min(model.weights, kept + self.offloaded * devices)


@dataclass(frozen=True, kw_only=True)
class Sizing:
    """The options by which a family is sized."""

    context: Option = field(default_factory=Option)
    tensor_parallel: Option = field(default_factory=Option)
    pipeline_parallel: Option = field(default_factory=Option)
    memory_fraction: Option = field(default_factory=Option)
    max_sequences: Option = field(default_factory=Option)

    def read(self, line: CommandLine) -> Settings:
        """The values of these options."""
        tensor, stages = line.number(self.tensor_parallel), line.number(self.pipeline_parallel)
        fraction = line.decimal(self.memory_fraction)
        return Settings(
            context=line.number(self.context),
            devices=(tensor or 1) * (stages or 1) if tensor or stages else 0,
            tensor_parallel=tensor,
            memory_fraction=fraction if fraction <= 1 else 0,
            max_sequences=line.number(self.max_sequences),
        )

    def args(self, choice: Choice, line: CommandLine) -> tuple[str, ...]:
        """The arguments for the parts of a choice that the command line leaves open."""
        args = line.default(self.context, choice.context) if choice.context else ()
        if len(choice.devices) > 1 and not line.has(self.pipeline_parallel):
            args += line.default(self.tensor_parallel, len(choice.devices))
        if choice.memory_fraction:
            args += line.default(self.memory_fraction, f"{choice.memory_fraction:.3f}")
        if choice.max_sequences:
            args += line.default(self.max_sequences, choice.max_sequences)
        return args
