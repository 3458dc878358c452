"""The runs that serve a models file, and the wait for them to follow an edit."""

import os
import re
import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_service.text.labels import distinct_label

from noctaya_cli.errors import OptionError
from noctaya_cli.local.directory.runs import Run, read_runs
from noctaya_cli.models.file.reading import ModelsFile, default_path, read_models_file
from noctaya_cli.models.file.sources import EntryModels, Located, former_names
from noctaya_cli.models.naming import name_meant

TIMEOUT: Final = 30.0
"""Seconds that a run gets to follow an edit."""
_INTERVAL: Final = 0.1


def runs_of(path: Path) -> list[Run]:
    """The runs that serve the file, the oldest first."""
    going_on = (run for run in read_runs() if run.live and not run.state.stopping)
    return [run for run in going_on if _is_same(run.state.models_file, path)]


def known_service(name: str) -> str | None:
    """Find the service for a model's name, in the default models file or that of any run.

    A variant's name stands for itself, although it may have the label of a model.
    """
    runs = [run.state for run in read_runs() if run.state.models_file]
    known = {each.name: each.name for run in runs for each in run.services}
    variants: list[str] = []
    for path in dict.fromkeys([*(Path(run.models_file) for run in runs), default_path()]):
        with suppress(OptionError):
            file = read_models_file(path)
            variants += file.bases
            known |= {distinct_label(name): service for name, service in _names_in(file)}
    if variant := name_meant(name, variants):
        return variant
    labels = map(distinct_label, (name, re.sub("(?i):latest$", "", name)))
    return next((known[each] for each in labels if each in known), None)


def _names_in(file: ModelsFile) -> Iterator[tuple[str, str]]:
    """Yield the names of a file's models with their services. An entry comes last, since its name wins."""
    sources, models = EntryModels(file), dict[str, Located]()
    for entry in file.entries:
        with suppress(OptionError, OSError):
            models |= {each.name: each for each in sources.of(entry)}
    yield from former_names(models, file.aliases).items()
    yield from ((each.alias, each.name) for each in models.values() if each.alias)
    yield from ((entry.name, entry.service) for entry in file.models)


def wait_for_runs(path: Path, has_followed: Callable[[Run], bool]) -> list[Run]:
    """The file's runs, once all have followed or the time is up."""
    deadline = time.monotonic() + TIMEOUT
    while not all(map(has_followed, runs := runs_of(path))) and time.monotonic() < deadline:
        time.sleep(_INTERVAL)
    return runs


def command_for(path: Path, command: str, *, option: str = "--file ") -> str:
    """A command in backquotes, with the file unless that is the default one."""
    file = "" if _is_same(default_path(), path) else f" {option}{shlex.quote(str(path))}"
    return f"`noctaya {command}{file}`"


def _is_same(one: Path | str, other: Path) -> bool:
    return os.path.realpath(one) == os.path.realpath(other)
