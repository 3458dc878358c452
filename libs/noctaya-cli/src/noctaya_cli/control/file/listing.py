"""The rows of `list` and `ps`, from a models file, the disk and running services. Asks no hub."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path

from noctaya_api.model_source import ModelSource
from noctaya_service.weights.adapter_files import recognise

from noctaya_cli.control.file.following import runs_of
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ModelUnavailable, OptionError
from noctaya_cli.models.bases import not_a_model
from noctaya_cli.models.file.reading import Entry, ModelsFile, read_models_file
from noctaya_cli.models.file.sources import EntryModels, Located, command_problem, resolve_source
from noctaya_cli.views.model_list import ModelRow, rows_of
from noctaya_cli.views.state import State
from noctaya_cli.views.variants import (
    VariantView,
)
from noctaya_cli.weights.contents import Neighbours, list_neighbours, read_contents
from noctaya_cli.weights.weights_cache import downloaded_size


def file_rows(file: ModelsFile) -> Iterator[ModelRow]:
    """Yield the models of the file's newest run in the run's own state, and the file's other models.

    This process may not find a source that the run has found, since their variables and rights can differ.
    """
    runs = runs_of(file.path)[-1:]
    served = {row.service: row for run in runs for row in run_rows(LocalControl(run))}
    has_followed = any(not run.state.edit_refusal for run in runs)
    sources, neighbours = EntryModels(file), cache(list_neighbours)
    for entry in file.entries:
        row = ModelRow(name=entry.name, service=entry.service, source=entry.source)
        row = replace(row, fallback=entry.settings.fallback or "")
        try:
            rows = [_on_disk(_row_of(each, row), each, neighbours) for each in sources.of(entry)]
        except OptionError as error:
            if has_followed and entry.service not in served:
                continue  # a folder, whose models the run has under their own names
            rows = [replace(row, unserved=State.LEFT_OUT, problem=str(error))]
        for found in rows:
            live = _with_variants(served.pop(found.service, found), entry)
            yield replace(live, name=found.name, source=live.source or found.source, size=found.size)
    for entry in file.commands:
        row = ModelRow(name=entry.name, service=entry.service, source="", fallback=entry.settings.fallback)
        if problem := command_problem(file, entry):
            row = replace(row, unserved=State.LEFT_OUT, problem=problem)
        live = _with_variants(served.pop(entry.service, row), entry)
        yield replace(live, name=entry.name, source=entry.source)
    for remote in file.remotes:
        row = ModelRow(name=remote.name, service=remote.service, source=remote.url)
        live = served.pop(remote.service, row)
        yield replace(live, name=remote.name, source=live.source or remote.url)
    yield from with_sizes(list(served.values()))


def _with_variants(row: ModelRow, entry: Entry) -> ModelRow:
    """Add the file's variants that no run has."""
    written = {
        each.name: VariantView(each.name, State.NOT_SERVED, each.adapter, each.defaults, each.overrides)
        for each in entry.settings.variants
    }
    served = {each.name: each for each in row.variants}
    return replace(row, variants=tuple((written | served).values()))


def _row_of(located: Located, entry: ModelRow) -> ModelRow:
    if located.name == entry.service:
        return entry
    return replace(entry, name=located.alias or located.name, service=located.name, source=located.label)


def run_rows(control: LocalControl) -> list[ModelRow]:
    """List a run's models, and those that it leaves out."""
    state, names = control.run.state, {}
    if state.models_file:
        with suppress(OptionError):
            names = {each.service: each.name for each in read_models_file(Path(state.models_file)).models}
    served = rows_of(control.fleet())
    kept = {name: state.fate_of(name) for name in state.left_out if state.keeps_previous(name)}
    absent = {name: reason for name, reason in state.left_out.items() if name not in kept}
    rows = [replace(row, problem=kept.get(row.name, row.problem)) for row in served if row.name not in absent]
    # The fallback answers for a model that lacks its weights.
    fallbacks = {row.name: row.fallback for row in served}
    rows += [
        ModelRow(
            name=name,
            service=name,
            source="",
            unserved=State.LEFT_OUT,
            problem=reason,
            fallback=fallbacks.get(name, ""),
        )
        for name, reason in absent.items()
    ]
    return [replace(row, name=names.get(row.service, row.name)) for row in rows]


def with_sizes(rows: Sequence[ModelRow]) -> Iterator[ModelRow]:
    """The rows with the size of their files, where their source tells it."""
    neighbours = cache(list_neighbours)
    for row in rows:
        size = None
        if row.source and row.state is not State.REMOTE:
            with suppress(OptionError):
                size = _on_disk(row, resolve_source(row.source)[0], neighbours).size
        yield replace(row, size=size)


def _on_disk(row: ModelRow, located: Located, neighbours: Neighbours) -> ModelRow:
    if isinstance(located.model, ModelSource):
        size = downloaded_size(located.model)
        return replace(row, unserved=State.NOT_DOWNLOADED) if size is None else replace(row, size=size)
    try:
        listing = read_contents(located.model, neighbours).listing
        if adapter := recognise(listing):
            return replace(row, unserved=State.LEFT_OUT, problem=not_a_model(adapter))
        return replace(row, size=sum(each.size for each in listing.files))
    except (OSError, ModelUnavailable, OptionError) as error:
        return replace(row, unserved=State.LEFT_OUT, problem=str(error))
