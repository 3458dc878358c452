"""`noctaya cache`: the weights that `noctaya run` has downloaded, and the conversations that it has saved."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from noctaya_cli.commands.options import Format, ModelsPath, Output
from noctaya_cli.commands.output import can_ask, complain, confirm, fail, show, show_json, terminal_width
from noctaya_cli.errors import OptionError
from noctaya_cli.text.table import draw_table

if TYPE_CHECKING:
    from noctaya_cli.weights.weights_cache import Entry


def cache(
    remove: Annotated[
        list[str] | None,
        typer.Option(
            metavar="MODEL", help="Delete a model or a prompt cache, by URI or ID; may be repeated."
        ),
    ] = None,
    clean: Annotated[
        bool,
        typer.Option("--clean", help="Delete the models that neither the models file nor a run uses."),
    ] = False,
    output: Output = Format.TEXT,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Don't ask before deleting.")] = False,
    file: ModelsPath = None,
) -> None:
    """List the downloaded models and prompt caches, or delete some. A model that a run uses is never deleted.

    Files in Hugging Face's own cache are never deleted either.
    """
    from noctaya_cli.local.prompt_cache.folders import list_saved, root_folder  # noqa: PLC0415
    from noctaya_cli.weights.weights_cache import cache_directory, list_entries  # noqa: PLC0415

    root = cache_directory()
    try:
        weights, prompts = list_entries(root), list_saved()
    except OSError as error:
        fail(f"{error.filename or root}: {error.strerror or error}")
    entries = [*weights, *prompts]
    if remove and clean:
        raise typer.BadParameter("give either --remove or --clean")
    if remove or clean:
        chosen = _named(remove, entries) if remove else _unwanted(entries, file)
        # A URI may stand for several entries, of which the user had only one in mind.
        if not yes and can_ask() and len(chosen) > len(set(remove or ())):
            chosen = _confirmed(chosen, strict=bool(remove))
        _remove(chosen, strict=bool(remove))
    elif output is Format.JSON:
        saved = {"promptCaches": list(map(_document, prompts))} if prompts else {}
        show_json({"directory": str(root), "models": list(map(_document, weights)), **saved})
    else:
        if entries:
            header = ("ID", "SIZE", "LAST RUN", "STATE", "MODEL")
            rows = list(map(_row, entries))
            show(draw_table(header, rows, width=terminal_width(), spare=("LAST RUN", "ID")))
        typer.echo(f"{_size(sum(entry.size for entry in weights)) if weights else 'nothing'} in {root}")
        if prompts:
            typer.echo(f"{_size(sum(entry.size for entry in prompts))} in {root_folder()}")
        caches = sorted({entry.links.cache for entry in entries if entry.links})
        show(f"linked models have files in {path}, which noctaya never deletes" for path in caches)


def _named(names: Sequence[str], entries: Sequence[Entry]) -> list[Entry]:
    """The entries of all names. A URI stands for every selection of its files, and for Ollama's copies."""

    found: dict[Entry, None] = {}
    for name in names:
        matches = [
            entry
            for entry in entries
            if name in {entry.directory.name, entry.source} or entry.source.startswith(f"{name} (")
        ]
        if not matches:
            close = get_close_matches(name, [entry.source for entry in entries], n=1, cutoff=0.75)
            advice = f"did you mean {close[0]}?" if close else "`noctaya cache` lists the downloaded models"
            fail(f"{name} is not in the cache; {advice}")
        found |= dict.fromkeys(matches)
    return list(found)


def _unwanted(entries: Sequence[Entry], file: Path | None) -> list[Entry]:
    """Return the entries that neither the default models file nor `file` names, and list the others."""
    from noctaya_cli.control.file.cached import entries_of  # noqa: PLC0415
    from noctaya_cli.models.file.reading import default_path, read_models_file  # noqa: PLC0415

    paths = [path for path in (file, default_path()) if path and (path == file or os.path.lexists(path))]
    try:
        named = {entry: path for path in paths for entry in entries_of(read_models_file(path), entries)}
    except OptionError as error:
        fail(f"{error}\nnothing was deleted, since the models file may name any of these models")
    for entry, path in named.items():
        complain(f"{entry.label} stays, because {path} names it", level="note")
    return [entry for entry in entries if entry not in named]


def _confirmed(entries: Sequence[Entry], *, strict: bool) -> list[Entry]:
    """List the entries that no run uses, ask, and return them. With `strict`, the others are an error."""
    idle = [entry for entry in entries if not entry.in_use]
    for entry in entries:
        if entry.in_use and strict:
            fail(f"{entry.label} stays, because a run uses it; name the others by their IDs")
        if entry.in_use:
            complain(f"{entry.label} stays, because a run uses it", level="note")
    if idle:
        rows = [[_size(entry.size), entry.label] for entry in idle]
        show(draw_table(("SIZE", "MODEL"), rows, width=None), err=True)
        count = "this model" if len(idle) == 1 else f"these {len(idle)} models"
        confirm(f"Delete {count} and free {_size(sum(entry.size for entry in idle))}?")
    return idle


def _remove(entries: Sequence[Entry], *, strict: bool) -> None:
    """With `strict`, weights in use are an error, and a prompt cache in use is deleted."""
    from noctaya_cli.local.prompt_cache import folders  # noqa: PLC0415
    from noctaya_cli.weights.weights_cache import InUse, remove_entry  # noqa: PLC0415

    freed, failed = 0, False
    for entry in entries:
        try:
            if entry.directory.parent == folders.root_folder():
                folders.delete(entry.directory, also_in_use=strict)
            else:
                remove_entry(entry.directory)
        except InUse:
            complain(f"{entry.label} stays, because a run uses it", level="error" if strict else "note")
            failed = failed or strict
        except OSError as error:
            complain(f"{error.filename or entry.directory}: {error.strerror or error}")
            failed = True
        else:
            freed += entry.size
            show([f"deleted {entry.label}"])
    typer.echo(f"freed {_size(freed)}")
    if failed:
        raise typer.Exit(1)


def _document(entry: Entry) -> dict[str, object]:
    return {
        "id": entry.directory.name,
        "model": entry.source,
        "path": str(entry.directory),
        "bytes": entry.size,
        "linkedBytes": entry.links.size if entry.links else 0,
        "complete": entry.complete,
        "inUse": entry.in_use,
    }


def _row(entry: Entry) -> list[str]:
    state = [
        "complete" if entry.complete else "partial",
        *(["linked"] if entry.links else []),
        *(["in use"] if entry.in_use else []),
    ]
    used = time.strftime("%Y-%m-%d", time.localtime(entry.used)) if entry.used else "-"
    return [entry.directory.name, _size(entry.size), used, ", ".join(state), entry.source]


def _size(count: int) -> str:
    from rich.filesize import decimal  # noqa: PLC0415 - other commands start without rich

    return decimal(count)


COMMANDS = {cache: "List or delete the models that `run` has downloaded."}
