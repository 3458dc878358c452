"""`noctaya add --from-ollama`: all models of Ollama's store, in one edit."""

import os
import shlex
import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from noctaya_service.text.labels import distinct_label

from noctaya_cli.control.file.adding import report_runs, with_absolute_paths
from noctaya_cli.control.file.following import runs_of
from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.child import base_environment
from noctaya_cli.local.start.preparation import plan_entry
from noctaya_cli.models.file.editing import Editor
from noctaya_cli.models.file.reading import Entry, ModelsFile, too_like
from noctaya_cli.models.file.splicing import with_new_fields
from noctaya_cli.models.on_disk import ollama_store
from noctaya_cli.models.on_disk.ollama_store import OllamaModel
from noctaya_cli.text.notes import Level


def add_store(path: Path, settings: Mapping[str, Any], *, say: Callable[[str], None]) -> None:
    """Add each model that the file lacks under Ollama's name for it, with these settings.

    Raises OptionError if no model can be used, or if a run refuses the edit.
    """
    if not (manifests := ollama_store.stored_manifests(os.environ)):
        raise OptionError(ollama_store.why_empty(os.environ))
    editor, new, plans = Editor(path), dict[str, OllamaModel](), dict[str, ServicePlan]()
    before, first_users = editor.preview(lambda text: text), dict[Path, str]()
    present, with_new = _stored_entries(before), partial(_with_new, editor, with_absolute_paths(settings))
    environment = os.environ | base_environment(Path(sys.executable).parent)
    # A preview takes as long as the file is, so only a model that this preview lacks gets its own.
    together = before
    with suppress(OptionError):
        together = editor.preview(partial(with_new, _addable(manifests.values(), before)))
    previewed = _stored_entries(together)
    for key, manifest in manifests.items():
        try:
            model, file = ollama_store.read_stored(manifest), before
            if (entry := present.get(key)) is None:
                if rival := new.get(distinct_label(model.name)):
                    raise _name_error(model, too_like(rival.name))
                file = together if key in previewed else editor.preview(partial(with_new, [model]))
                entry = previewed.get(key) or _stored_entries(file)[key]
            plans[key] = plan_entry(file, entry, environment)[0]
        except OptionError as error:
            for line in _left_out(manifest, error):
                say(line)
            continue
        if key not in present:
            new[distinct_label(model.name)] = model
        say(f"{entry.name}: {model.uri}" + (" (already in the file)" if key in present else ""))
        for note in (each for each in plans[key].notes if each.level is not Level.CHOICE):
            say(f"  {note}")
        if (first := first_users.setdefault(model.files("model")[0], entry.name)) != entry.name:
            say(f"  It has the same weights as {first}, but is loaded separately.")
    if closed := ollama_store.why_closed(os.environ):
        say(f"warning: {closed}")
    if not plans:
        raise OptionError(f"no model of Ollama's store can be used, so {path} is unchanged")
    earlier = runs_of(path)
    entries = _stored_entries(editor.save(partial(with_new, list(new.values()))))
    say(_summary(path, added=len(new), kept=len(plans) - len(new), left_out=len(manifests) - len(plans)))
    if os.environ.get("OLLAMA_MODELS") and not earlier:
        say("a run finds these models only if it has the same OLLAMA_MODELS")
    # Long names that begin alike get other services once they stand in one file.
    served = [replace(plan, name=entries[key].service) for key, plan in plans.items() if key in entries]
    report_runs(path, served, earlier=earlier, is_changed=False, say=say, are_several=len(served) > 1)


def _stored_entries(file: ModelsFile) -> dict[str, Entry]:
    """Find the entries with models of Ollama's store, by the keys of `stored_manifests`."""
    return {key: each for each in reversed(file.entries) if (key := ollama_store.key_of(each.source))}


def _addable(manifests: Iterable[Path], file: ModelsFile) -> list[OllamaModel]:
    """Read the models whose names neither the file nor an earlier model has taken."""
    taken, found = {distinct_label(each.name) for each in file.models}, dict[str, OllamaModel]()
    for manifest in manifests:
        with suppress(OptionError):
            model = ollama_store.read_stored(manifest)
            if (label := distinct_label(model.name)) not in taken and model.name not in file.aliases:
                found.setdefault(label, model)
    return list(found.values())


def _with_new(editor: Editor, settings: Mapping[str, Any], models: list[OllamaModel], text: str) -> str:
    """Add the models that the text lacks. Raises OptionError for a name that is taken."""
    file = editor.parse(text)
    present = _stored_entries(file)  # another command may have added some meanwhile
    taken, new = {distinct_label(each.name): each for each in file.models}, dict[str, Any]()
    for model in (each for each in models if ollama_store.key_of(each.uri) not in present):
        if other := taken.get(distinct_label(model.name)):
            problem = "is taken by another model" if other.name == model.name else too_like(other.name)
            raise _name_error(model, problem)
        if model.name in file.aliases:
            raise _name_error(model, "is taken by an alias")
        new[model.name] = {"source": model.uri, **settings} if settings else model.uri
    return with_new_fields(text, ("models",), new)


def _name_error(model: OllamaModel, problem: str) -> OptionError:
    command = f"noctaya add {shlex.quote(model.uri)} --name NAME"
    return OptionError(f"{model.uri}: its name {problem}. `{command}` gives it another name.")


def _left_out(manifest: Path, error: OptionError) -> list[str]:
    """Say why a model is not added, beginning with its source."""
    uri, reason = ollama_store.SCHEME + ollama_store.name_of(manifest), str(error)
    first, *rest = (reason if reason.startswith(uri) else f"{uri}: {reason}").splitlines()
    return [f"left out: {first}", *(f"  {line}" for line in rest)]


def _summary(path: Path, *, added: int, kept: int, left_out: int) -> str:
    def count(models: int) -> str:
        return "1 model was" if models == 1 else f"{models} models were" if models else "no model was"

    others = {"there already": kept, "left out": left_out}
    rest = "".join(f"; {count(models)} {outcome}" for outcome, models in others.items() if models)
    return f"{count(added)} added to {path}{rest}"
