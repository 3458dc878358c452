"""The names under which an engine serves its model and its adapters, read as each family reads its flags."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import pairwise
from typing import Final

from noctaya_api.aliases import is_model_name
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine._shell import UNKNOWN, Command
from noctaya_core.engine.families import FAMILIES, NAME_FLAG
from noctaya_core.engine.families._traits import RUN_TIME, Naming
from noctaya_core.engine.options import listed

_OTHER_PATH_FLAGS: Final = frozenset(
    ("--tokenizer", "--tokenizer-path", "--chat-template", "--hf-config-path", "--generation-config")
)
"""Their values may lie within the model's folder."""


@dataclass(frozen=True, kw_only=True)
class ServedNames:
    """What an engine calls its model and its adapters."""

    names: tuple[str, ...] = ()
    """The main name first; empty if that one is unknown."""
    doubt: str = field(default="", compare=False)
    """Why names may be missing; empty if they are certain or the command does not concern them."""
    family: Family = field(default=Family.CUSTOM, compare=False)
    """The family of the program that runs, which may differ from the runtime's."""
    enables_adapters: bool = field(default=False, compare=False)
    """Whether adapters can be loaded while it runs."""

    @property
    def adapter_separator(self) -> str:
        """What stands between the main name and an adapter's in a request, if the engine needs both."""
        has_adapters = self.enables_adapters or len(self.names) > 1
        return FAMILIES[self.family].naming.adapter_separator if has_adapters else ""


VARIABLES: Final = frozenset(
    name for traits in FAMILIES.values() for name in traits.naming.variables.values()
)
"""The variables from which engines take names."""


def read_names(commands: Sequence[Command], family: Family, *, model_path: str, service: str) -> ServedNames:
    """The names that the engine among a container's commands serves."""
    commands = [command for command in commands if command.words[:1] not in {("echo",), ("printf",)}]
    for kind, traits in FAMILIES.items():
        if created := traits.naming.from_script(commands, service):
            return ServedNames(names=created[0], doubt=created[1], family=kind)
    engines = [engine for command in commands if (engine := _known_engine(command))]
    readings = [_read(command, kind, model_path) for kind, command in engines]
    if not any(reading.names or reading.doubt for reading in readings):
        # A wrapper or a stand-in. Among several commands, only a flag that sets names shows which one it is.
        named = [command for command in commands if any(map(_sets_names, command.words))]
        readings += [_read(command, family, model_path) for command in named or commands[-1:]]
    found = [reading for reading in readings if reading.names or reading.doubt]
    served = found[0] if found else ServedNames(family=engines[0][0] if engines else family)
    if len(set(found)) > 1:
        served = ServedNames(doubt="the script starts the engine under different names", family=served.family)
    flags = (word.replace("_", "-") for command in commands for word in command.words)
    return replace(
        served, enables_adapters=any(flag.startswith(("--enable-lora", "--lora-p")) for flag in flags)
    )


def engine_commands(commands: Sequence[Command]) -> list[Command]:
    """Find the commands that start the engine. A script may have one in each branch."""
    commands = [command for command in commands if command.words[:1] not in {("echo",), ("printf",)}]
    known = [command for command in commands if _starts_known_engine(command)]
    named = [command for command in commands if any(map(_sets_names, command.words))]
    return known or named or commands[-1:]


def model_argument(words: Sequence[str], family: Family, model_path: str) -> str:
    """Read the path or repository that an engine's command loads; empty if it doesn't say."""
    syntax = FAMILIES[family].naming
    flagged = [values for flag, values in _flags(words, syntax) if flag in syntax.model_flags]
    return "".join(_default_name(family, flagged[-1] if flagged else [], words, model_path))


def _starts_known_engine(command: Command) -> bool:
    """Tell a start from a command such as `chmod +x llama-server`."""
    engine = _known_engine(command)
    arguments = engine[1].words[1:] if engine else ()
    return any(word.startswith(("-", "serve", UNKNOWN)) for word in arguments)


def _known_engine(command: Command) -> tuple[Family, Command] | None:
    """The family whose program a command runs, and the command from that program on."""
    words = [word.rpartition("/")[2] for word in command.words]
    for index, word in enumerate(words):
        if " " not in word and (family := _family_of_program(" ".join(words[index : index + 2]))):
            return family, Command(command.words[index:], command.env)
    return None


@lru_cache(maxsize=1024)  # the command lines of models differ in few words
def _family_of_program(start: str) -> Family | None:
    """Find the family whose program these two words begin with."""
    for family, traits in FAMILIES.items():
        if traits.program and traits.program.match(start):
            return family
    return None


def _sets_names(word: str) -> bool:
    return word.partition("=")[0].replace("_", "-") in {NAME_FLAG, "--alias"}


def _read(command: Command, family: Family, model_path: str) -> ServedNames:
    """The names in one command of an engine."""
    syntax = FAMILIES[family].naming
    flags = [(flag, [command.env[name]]) for flag, name in syntax.variables.items() if name in command.env]
    flags += _flags(command.words, syntax)

    def last(*wanted: str) -> list[str]:
        return next((values for flag, values in reversed(flags) if flag in wanted), [])

    # llama.cpp collects its aliases in a sorted set, whose first entry is the model's id.
    aliases = (name for flag, values in flags if flag in syntax.alias_flags for name in listed(values[:1]))
    named = last(NAME_FLAG) or sorted(aliases, key=lambda name: (UNKNOWN in name, name))
    if not named:
        if last("--config"):
            return ServedNames(doubt="the file of --config may set the name", family=family)
        named = _default_name(family, last(*syntax.model_flags), command.words, model_path)
        if named and _may_hide_flags(command.words, named[0]):
            return ServedNames(doubt=f"the command line {RUN_TIME}", family=family)
    if named and UNKNOWN in named[0]:
        return ServedNames(doubt=f"the name {RUN_TIME}", family=family)
    if named and not is_model_name(named[0]):
        return ServedNames(doubt="the name is empty, too long or has invisible characters", family=family)
    adapters = last(syntax.adapter_flag) if named and syntax.adapter_flag else []
    if syntax.adapter_names:
        named += syntax.adapter_names(adapters)
    else:
        named += filter(None, map(_adapter_name, adapters))
    doubt = f"a further name {RUN_TIME}" if any(UNKNOWN in name for name in named) else ""
    return ServedNames(names=tuple(dict.fromkeys(filter(is_model_name, named))), doubt=doubt, family=family)


def _flags(words: Sequence[str], syntax: Naming) -> list[tuple[str, list[str]]]:
    """Each flag under its full name, with the values after it."""
    found: list[tuple[str, list[str]]] = []
    values: list[str] = []
    for word in words:
        if not word.startswith("-"):
            values.append(word)
            continue
        written, separator, value = word.partition("=")
        flag = written.replace("_", "-")
        for full, shortest in syntax.abbreviations.items():
            if flag.startswith(shortest) and full.startswith(flag):
                flag = full
        values = []
        found.append((flag, [value] if separator else values))
    return found


def _default_name(family: Family, flagged: list[str], words: Sequence[str], model_path: str) -> list[str]:
    """The model argument, which is the name of a model that is given no other."""
    if not FAMILIES[family].serves_path:
        return []
    if FAMILIES[family].naming.lists_any_name:
        return [word for word in flagged or words if model_path and word.startswith(model_path)][:1]
    if flagged:
        return flagged[:1]
    positional = [word for before, word in pairwise(words) if before == "serve" and not word.startswith("-")]
    within = [
        word
        for before, word in pairwise(("", *words))
        if model_path and word.startswith(model_path) and before not in _OTHER_PATH_FLAGS
    ]
    return (positional or within)[:1]


def _may_hide_flags(words: Sequence[str], model: str) -> bool:
    """Whether an unknown word stands where a flag could, as `$EXTRA_ARGS` does."""
    return UNKNOWN not in model and any(
        word.startswith(UNKNOWN) and ("=" in before or not before.startswith("-"))
        for before, word in pairwise(words)
    )


def _adapter_name(value: str) -> str:
    """The name in `name=path`, in a JSON object, or the path itself."""
    if not value.lstrip().startswith("{"):
        return value.partition("=")[0]
    try:
        document = json.loads(value, strict=False)
    except (ValueError, RecursionError):
        return ""
    name = document.get("name") or document.get("lora_name")
    return name if isinstance(name, str) else ""
