"""`noctaya add`: the fit, the download, and only then the edit."""

import asyncio
import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from noctaya_api.aliases import is_model_name
from noctaya_api.model_source import ModelSource
from noctaya_service.text.labels import distinct_label
from rich.console import Console
from rich.live import Live
from rich.text import Text

from noctaya_cli.control.file.following import command_for, runs_of, wait_for_runs
from noctaya_cli.errors import ModelUnavailable, OptionError
from noctaya_cli.local.directory.runs import Run
from noctaya_cli.local.plan.loading import hold_weights
from noctaya_cli.local.plan.service_plan import Download, ServicePlan
from noctaya_cli.local.replicas.child import base_environment
from noctaya_cli.local.report.sentences import describe_progress
from noctaya_cli.local.start.preparation import plan_entry
from noctaya_cli.local.weights.downloads import (
    DownloadProgress,
    describe_location,
    fetch_weights,
    is_complete,
)
from noctaya_cli.models.file.editing import Editor, with_model
from noctaya_cli.models.file.reading import Entry, ModelsFile, path_in, too_like
from noctaya_cli.models.file.sources import resolve_source
from noctaya_cli.models.file.splicing import with_value
from noctaya_cli.models.naming import full_name, name_meant
from noctaya_cli.models.settings.arguments import arguments_in, variables_in, with_home
from noctaya_cli.views.service_view import view_of
from noctaya_cli.weights.weights_cache import marked_revision

_LOG_INTERVAL: Final = 10.0
"""Seconds between two lines of progress outside a terminal."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Addition:
    """What the command line asks for. `settings` has the file's field names, and scalars as text."""

    path: Path
    source: str
    name: str | None
    settings: Mapping[str, Any]
    replace: bool


def add_model(addition: Addition, editor: Editor, *, say: Callable[[str], None]) -> None:
    """Raises OptionError; the file is then unchanged, unless the message is about a run."""
    check_name(addition.name)
    path = addition.path
    before = editor.preview(lambda text: text)
    addition = _with_source_of_name(addition, before)
    located = resolve_source(addition.source)
    source = absolute_path(addition.source) if isinstance(located[0].model, Path) else located[0].label
    suggested = full_name(located[0].label) if len(located) == 1 else distinct_label(Path(source).name)
    settings = with_absolute_paths(addition.settings)
    meant = (each for each in before.entries if addition.name in {None, each.service})
    name = next(
        (each.name for each in meant if is_same_source(path, each.source, source)), addition.name or suggested
    )
    old = before.entry(name)

    def change(text: str) -> str:
        # Another command may have taken the name during the download.
        entry = editor.parse(text).entry(name)
        if (remote := editor.parse(text).remote(name)) is not None:
            if not addition.replace:
                raise OptionError(
                    f"{remote.place}: the name {remote.name} is taken by a remote model; "
                    "choose another --name, or add --replace"
                )
            return with_value(text, ("models", remote.name), {"source": source, **settings})
        if entry is not None and is_same_source(path, entry.source, source):
            return with_model(text, entry.name, settings)
        if entry is not None and name not in {entry.name, distinct_label(entry.name)}:
            raise OptionError(f"{entry.place}: {name} {too_like(entry.name)}; choose another --name")
        if entry is not None and not addition.replace:
            raise OptionError(
                f"{entry.place}: the name {entry.name} is taken by {entry.source}; "
                "choose another --name, or add --replace"
            )
        if entry is not None and entry.command:
            return with_value(text, ("models", entry.name), {"source": source, **settings})
        return with_model(text, entry.name if entry else name, {"source": source, **settings})

    after = editor.preview(change)
    entry = after.entry(name)
    assert entry is not None
    # The newest version is planned before its download deletes weights that work.
    plans = plan_entry(after, entry, os.environ | base_environment(Path(sys.executable).parent))
    hold_weights(plans)
    updates = [_fetch(each, entry, say=say) for each in plans]
    is_updated = any(updates)
    earlier = runs_of(path)
    editor.save(change)
    outcome = "was added to" if old is None else "is already in" if old == entry else "was changed in"
    if old == entry:
        outcome = "has new weights, and stays in" if is_updated else outcome
        with suppress(OSError):
            os.utime(path)  # a run then looks at the files of its models again
    say(f"{entry.name} {outcome} {path}")
    is_changed = old is not None and (old.source, old.settings) != (entry.source, entry.settings)
    report_runs(path, plans, earlier=earlier, is_changed=is_changed, say=say)
    if earlier and is_updated:
        say("the run switches to the new weights once the model has finished its current answers")
    kept = next((run.state.key_file for run in earlier if run.state.key_file), "")
    if kept and after.keys is None and not after.is_open:
        say(f"warning: the file has no `keys`, so the next run asks for no API key; add `keys: {kept}` to it")


def _with_source_of_name(addition: Addition, file: ModelsFile) -> Addition:
    """Let a model's name stand for its source, as in `noctaya pull chat`. A path of that name wins."""
    name = name_meant(addition.source, [each.name for each in file.models])
    entry = next((each for each in (*file.entries, *file.commands) if each.name == name), None)
    if entry is None or os.path.lexists(addition.source):
        return addition
    if entry.command:
        raise OptionError(f"{entry.place}: {entry.name} has a command and no source; change it in the file")
    local = path_in(file.path, entry.source)
    source = str(local) if os.path.lexists(local) else entry.source
    return replace(addition, source=source, name=addition.name or entry.name)


def _fetch(plan: ServicePlan, entry: Entry, *, say: Callable[[str], None]) -> bool:
    """Describe a model and download its newest weights. Returns whether they replace earlier ones."""
    say(f"{entry.name if plan.name == entry.service else plan.name}: {plan.model}")
    for note in plan.notes:
        say(f"  {note}")
    if (weights := plan.weights) is None:
        return False
    before = marked_revision(weights.directory)
    if notes := download_weights(weights):
        say(f"  {notes}")
    say(f"  {describe_location(weights)}")
    return before not in {"", marked_revision(weights.directory)}


def check_name(name: str | None) -> None:
    """Raise OptionError for a `--name` that the file can't hold."""
    if name is not None and (not is_model_name(name) or {"*", ","} & set(name)):
        raise OptionError("--name: give a short name without * or commas, such as chat")


def absolute_path(source: str) -> str:
    """A path that works from any folder. A link keeps its name, which may be the model's."""
    path = Path(with_home(source))
    return os.path.normpath(path.parent.resolve() / path.name if ".." in path.parts else path.absolute())


def with_absolute_paths(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Make the engine's paths absolute, since those of a command line begin at the working directory."""
    changed = dict(settings)
    if "args" in settings:
        changed["args"] = list(arguments_in(Path.cwd(), settings["args"]))
    if "env" in settings:
        changed["env"] = variables_in(Path.cwd(), settings["env"])
    return changed


def is_same_source(path: Path, written: str, source: str) -> bool:
    """Whether a source in the file at `path` names the same files, however it is spelled."""

    def identity(text: str) -> list[object]:
        return [_identity(each.model) for each in resolve_source(text, path.absolute().parent)]

    with suppress(OptionError):
        return identity(written) == identity(source)
    return False


def _identity(model: object) -> object:
    if isinstance(model, ModelSource):
        return model.canonical_uri
    return model.resolve() if isinstance(model, Path) else model


def download_weights(download: Download) -> str:
    """Shows progress on standard error, and returns the download's notes."""
    console, due, is_there = Console(stderr=True), 0.0, is_complete(download)
    live = Live(console=console, transient=True, auto_refresh=False)

    def report(progress: DownloadProgress) -> None:
        nonlocal due
        if is_there and progress.state != "Downloading":
            return
        line = Text(f"  download: {describe_progress(progress)}")
        if console.is_interactive:
            live.start()
            live.update(line, refresh=True)
        elif time.monotonic() >= due:
            due = time.monotonic() + _LOG_INTERVAL
            console.print(line)

    try:
        return asyncio.run(fetch_weights(download, progress=report, update=True))
    except ModelUnavailable as error:
        kept = "; the earlier weights stay" if is_there and is_complete(download) else ""
        raise OptionError(f"{download.uri}: {error.message}{kept}") from error
    except KeyboardInterrupt:
        console.print(Text("nothing was added; the same command resumes the download"))
        raise
    finally:
        live.stop()


def report_runs(
    path: Path,
    plans: Sequence[ServicePlan],
    *,
    earlier: Sequence[Run],
    is_changed: bool,
    say: Callable[[str], None],
    are_several: bool = False,
) -> None:
    """Wait until the file's runs have the models. A refusal that one had `earlier` may be outdated.

    A model that `is_changed` has its URL already, so there the run must have read this version of the file.
    """
    saved = path.stat().st_mtime_ns
    it_is, it, all_of_it = ("they are", "them", "all of them") if are_several else ("it is", "it", "it")

    def is_behind(run: Run) -> bool:
        return is_changed and run.state.edit_time is not None and run.state.edit_time < saved

    def url(run: Run) -> str:
        routed = (each for each in run.state.services if each.routed)
        found = {(each.name, view_of(each.object).model): each.url for each in routed}
        urls = [found.get((plan.name, plan.model), "") for plan in plans]
        return (run.state.url or urls[0]) if all(urls) else ""

    def refusal(run: Run) -> str:
        reasons = (
            run.state.left_out.get(plan.name, "") for plan in plans if plan.name not in run.state.pending
        )
        return run.state.edit_refusal or next(filter(None, reasons), "")

    known = {"", *map(refusal, earlier)}
    runs = wait_for_runs(path, lambda run: not is_behind(run) and bool(url(run) or refusal(run) not in known))
    if not runs:
        say(f"{command_for(path, 'run', option='')} serves {it}")
    for run in runs:
        if is_behind(run):
            say("the run has not read the change yet, and uses the former settings until it has")
        elif is_changed and url(run) and refusal(run):
            raise OptionError(f"the run keeps the model's former settings: {refusal(run)}")
        elif url(run):
            say(f"{it_is} served at {url(run)}")
        elif refusal(run):
            raise OptionError(f"the run doesn't serve {all_of_it}: {refusal(run)}")
        else:
            say(f"the run doesn't serve {all_of_it} yet; {command_for(path, 'list')} shows when it does")
