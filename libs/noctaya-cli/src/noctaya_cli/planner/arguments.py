"""An engine's arguments as flags with their values: checked, divided among models, merged and masked."""

import re
from collections import defaultdict, deque
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Model
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.options import options
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.errors import OptionError
from noctaya_cli.planner.spec import ModelSpec

MASK: Final = "***"
_FLAG: Final = re.compile(r"--?[A-Za-z][^=\s]*(?==|\Z)|PARAMETER \S+|(TEMPLATE|SYSTEM|ADAPTER|MESSAGE)(?= )")
"""The name of a flag, or of a line of Ollama's Modelfile."""
_SECRET: Final = re.compile(r".*-(key|token|secret|password)|-hft")
_FIRST_SPELLING: Final = {
    spelling: spellings[0]
    for traits in FAMILIES.values()
    for spellings in (traits.sizing.context.flags, traits.sizing.tensor_parallel.flags)
    for spelling in spellings
}


@dataclass(frozen=True)
class Flag:
    """A flag and its values, as they were written."""

    name: str
    """The same for its known spellings and its negation; empty for words before the first flag."""
    words: tuple[str, ...]

    def masked(self) -> "Flag":
        """The flag without its values if they are secret. The number of words stays."""
        if not _SECRET.fullmatch(self.name):
            return self
        name, separator, _ = self.words[0].partition("=")
        first = f"{name}={MASK}" if separator else name
        return Flag(self.name, (first, *(MASK for _ in self.words[1:])))


def flags_of(words: Sequence[str]) -> list[Flag]:
    """The flags of a command line, in their order."""
    groups: list[tuple[str, list[str]]] = []
    for word in words:
        if (found := _FLAG.match(word)) or not groups:
            groups.append((_name(found[0]) if found else "", []))
        groups[-1][1].append(word)
    return [Flag(name, tuple(group)) for name, group in groups]


def merged(kept: Sequence[str], new: Sequence[str]) -> tuple[str, ...]:
    """Both command lines. A new flag takes the place of the kept one, so that a repeat changes nothing."""
    by_name: defaultdict[str, list[str]] = defaultdict(list)
    for flag in flags_of(new):
        by_name[flag.name] += flag.words
    replaced, words = set(by_name), by_name.pop("", [])
    for flag in flags_of(kept):
        words += by_name.pop(flag.name, []) if flag.name in replaced else flag.words
    return (*words, *(word for flag in flags_of(new) if flag.name in by_name for word in flag.words))


def without(words: Sequence[str], spellings: Collection[str]) -> tuple[str, ...]:
    """The command line without these flags."""
    names = set(map(_name, spellings))
    return tuple(word for flag in flags_of(words) if flag.name not in names for word in flag.words)


def masked(words: Sequence[str]) -> list[str]:
    """The command line without the values of flags such as --api-key and --hf-token."""
    return [word for flag in flags_of(words) for word in flag.masked().words]


def unmasked(words: Sequence[str], source: Sequence[str]) -> list[str]:
    """The command line with the secret values that `source` has for its masked flags."""
    originals: defaultdict[Flag, deque[Flag]] = defaultdict(deque)
    for flag in flags_of(source):
        originals[flag.masked()].append(flag)
    flags = (originals[flag].popleft() if originals[flag] else flag for flag in flags_of(words))
    return [word for flag in flags for word in flag.words]


def check_arguments(spec: ModelSpec, traits: EngineTraits | None = None) -> None:
    """Raise OptionError if an installed engine can't take a model's arguments. None stands for any engine."""
    first = next((word.partition("=")[0] for word in spec.engine_args if word[:1] == "-"), None)
    if first and traits and traits.imports_gguf:
        example, other = "-- 'PARAMETER num_ctx 8192'", "--engine llamacpp chooses"
        if spec.from_file:
            example = "args: ['PARAMETER num_ctx 8192']"
            other = "`engine: llamacpp` chooses, and the args of `defaults` count too"
        raise OptionError(
            f"{first}: Ollama takes lines of a Modelfile, as in {example}; "
            f"flags are for llama-server, which {other}"
        )
    port_flags = traits.port_flags if traits else ("--port",)
    if port := next((flag for flag, _ in options(spec.engine_args) if flag in port_flags), None):
        remedy = "use `noctaya run --port`" if spec.from_file else "put --port before --"
        raise OptionError(f"{port}: noctaya chooses the engine's port; for your own, {remedy}")


def divide_arguments(
    words: Sequence[str], model: Model, traits: EngineTraits, *, tasks: Collection[Task | None]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split the arguments that a model gets from those that set another task.

    `tasks` are those of all models that were given the same arguments.
    """
    kept, withheld = list[str](), list[str]()
    for flag in flags_of(words):
        selected = traits.settings(CommandLine(flag.words)).tasks
        (withheld if _spoils(selected, model, tasks) else kept).extend(flag.words)
    return tuple(kept), tuple(withheld)


def _spoils(selected: frozenset[Task], model: Model, tasks: Collection[Task | None]) -> bool:
    if not selected or model.task is None or model.task in selected:
        return False
    if not selected.isdisjoint(tasks):
        return True  # it is meant for that other model
    if model.task is Task.GENERATE:
        # A language model can embed too, if that is what the whole run is for.
        return set(tasks) != {Task.GENERATE}
    return model.task_is_certain


def _name(spelling: str) -> str:
    name = re.sub("^--no-", "--", spelling.replace("_", "-"))
    return _FIRST_SPELLING.get(name, name)
