"""The builds that single models name, with `program` or with variables such as PATH."""

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.description import Build, Device
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.errors import OptionError
from noctaya_cli.machine.answers import own_files
from noctaya_cli.machine.builds import ask_build, find_command
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.models.file.reading import ModelsFile, settings_here
from noctaya_cli.models.settings.declared import Settings

_BUILD_VARIABLES: Final = ("PATH", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "GGML_BACKEND_PATH")
_USUAL_FAMILIES: Final = (Family.LLAMACPP, Family.VLLM)
"""What a program is taken for if its name doesn't tell. The format of the weights chooses between them."""


class OwnBuilds:
    """Asks each such build once, and again when its files change. `cards` are the machine's."""

    def __init__(self, environment: Mapping[str, str], cards: Sequence[Device] = ()) -> None:
        self._environment = environment
        self._cards = cards
        self._known: dict[object, Build] = {}

    def of(self, settings: Settings, loaders: Sequence[Family]) -> dict[Family, Build]:
        """Find a model's builds among the families that may load its files. Raises OptionError."""
        variables = build_variables(settings)
        path = {**self._environment, **variables}.get("PATH", "")
        if settings.program:
            program = find_program(settings.program, path)
            family = _family_of(program, settings.engine, loaders)
            commands = {family: (program, *_subcommand(family, program))}
        else:
            commands = {family: find_command(family, path) for family in loaders}
        return {family: self._ask(family, each, variables) for family, each in commands.items() if each}

    def _ask(self, family: Family, command: tuple[str, ...], variables: Mapping[str, str]) -> Build:
        key = (family, command, tuple(variables.items()), own_files(Path(command[0])))
        if key not in self._known:
            build = ask_build(family, command, {**self._environment, **variables}, self._cards)
            self._known[key] = replace(build, is_own=True)
        return self._known[key]


def builds_in(file: ModelsFile | None, environment: Mapping[str, str]) -> Iterator[Build]:
    """Ask the builds that a file's models name, one by one, for the sake of the cards that they list."""
    if file is None:
        return
    builds = OwnBuilds(environment)
    for entry in (each for each in file.entries if has_own_build(each.settings)):
        with suppress(OptionError):  # the model's plan reports it
            yield from builds.of(settings_here(file, entry), [Family.LLAMACPP]).values()


def has_own_build(settings: Settings) -> bool:
    """Tell whether a model may run on another build than the one on the run's PATH."""
    return bool(settings.program or build_variables(settings))


def build_variables(settings: Settings) -> dict[str, str]:
    """Pick those of a model's variables that choose its program or the program's libraries."""
    return {name: settings.env[name] for name in _BUILD_VARIABLES if name in settings.env}


def find_program(program: str, path: str) -> str:
    """Return the path of a program. Raises OptionError."""
    if found := shutil.which(program, path=path):
        return found
    if os.path.isdir(program):  # noqa: PTH112 - Path raises for a folder that may not be read
        problem = "is a folder; name the engine's program in it"
    elif os.path.isabs(program) and os.path.exists(program):  # noqa: PTH110, PTH117
        problem = "is not executable; `chmod +x` makes it so"
    elif " -" in program:
        raise OptionError("`program` is only the path of a program; its flags go in `args`")
    elif "/" in program:
        problem = "does not exist"
    else:
        problem = "is not on PATH; write its path"
    raise OptionError(f"`program`: {program} {problem}")


def _family_of(program: str, stated: Family | None, loaders: Sequence[Family]) -> Family:
    """Decide which kind of engine a program is. Raises OptionError if its name contradicts `engine`."""
    name = Path(program).name
    named = next((family for family, usual in PROGRAMS.items() if name.startswith(usual)), None)
    if stated and named and stated is not named and name == PROGRAMS[named]:
        raise OptionError(f"`program` is {name}, but `engine` is {stated}; change one of them")
    return stated or named or next((each for each in _USUAL_FAMILIES if each in loaders), Family.LLAMACPP)


def _subcommand(family: Family, program: str) -> tuple[str, ...]:
    """Return the words between a program and its arguments, as in `vllm serve`."""
    traits = FAMILIES[family]
    is_other = (Path(program).name,) == traits.other_command[:1]
    return traits.other_command[1:] if is_other else traits.command[1:]
