"""Which of the arguments after `--` a model gets: those that set a task are not for all. Pure."""

import re
from collections.abc import Collection, Sequence
from typing import Final

from noctaya_api._shared.engine.description import Model
from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api.engine.families import EngineTraits
from noctaya_api.v1alpha1.task import Task

_FLAG: Final = re.compile(r"--?[A-Za-z]")


def divide_arguments(
    arguments: Sequence[str], model: Model, traits: EngineTraits, *, tasks: Collection[Task | None]
) -> tuple[list[str], list[str]]:
    """The arguments that a model gets, and those that would spoil it. `tasks` are those of all models."""
    kept: list[str] = []
    withheld: list[str] = []
    for option in _options(arguments):
        selected = traits.settings(CommandLine(option)).tasks
        (withheld if _spoils(selected, model, tasks) else kept).extend(option)
    return kept, withheld


def _spoils(selected: frozenset[Task], model: Model, tasks: Collection[Task | None]) -> bool:
    if not selected or model.task is None or model.task in selected:
        return False
    if not selected.isdisjoint(tasks):
        return True  # it is meant for that other model
    if model.task is Task.GENERATE:
        # A language model can embed too, if that is what the whole run is for.
        return set(tasks) != {Task.GENERATE}
    return model.task_is_certain


def _options(arguments: Sequence[str]) -> list[list[str]]:
    """Each flag with the values that follow it."""
    options: list[list[str]] = []
    for word in arguments:
        if _FLAG.match(word) or not options:
            options.append([])
        options[-1].append(word)
    return options
