"""`noctaya add ADAPTER`: find its base, fetch and check it, and only then make it a variant."""

import asyncio
import os
import shlex
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import AdapterResult
from noctaya_service.weights.adapter_files import Adapter, recognise
from rich.filesize import decimal

from noctaya_cli.control.file.adding import (
    Addition,
    absolute_path,
    add_model,
    download_weights,
    is_same_source,
)
from noctaya_cli.control.file.following import command_for, wait_for_runs
from noctaya_cli.errors import IsAdapter, ModelUnavailable, OptionError
from noctaya_cli.local.adapters.agent import bring_adapter, keeping_adapters
from noctaya_cli.local.adapters.sources import forget_removed, note_sources
from noctaya_cli.local.directory.runs import Run
from noctaya_cli.local.plan.loading import hold_weights
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.child import base_environment
from noctaya_cli.local.start.preparation import plan_entry
from noctaya_cli.local.weights.downloads import is_complete
from noctaya_cli.machine.builds import lacks_bitsandbytes
from noctaya_cli.models.bases import (
    base_doubt,
    base_repository,
    base_text,
    likely_bases,
    without_bitsandbytes,
)
from noctaya_cli.models.file.editing import Editor, with_variant
from noctaya_cli.models.file.reading import Entry, ModelsFile, path_in, settings_here
from noctaya_cli.models.file.sources import Located, canonical_uri, resolve_source
from noctaya_cli.models.file.variants import name_problem
from noctaya_cli.models.on_disk.adapters import adapter_at
from noctaya_cli.models.settings.kinds import suggestion
from noctaya_cli.text.words import listed
from noctaya_cli.views.variants import READY, VariantView
from noctaya_cli.weights.contents import read_contents

_UNTRIED: Final = "a request shows whether the engine takes it"


def add_source(addition: Addition, base: str | None = None, *, say: Callable[[str], None]) -> None:
    """Add a model, or an adapter as a variant of the model `base`. Raises OptionError."""
    editor = Editor(addition.path)
    file = editor.preview(lambda text: text)
    addition = _as_declared(addition, file)
    is_known = base or addition.name in file.bases or adapter_at(Path(addition.source))
    if not is_known:
        with suppress(IsAdapter):  # a hub tells only when the model is planned
            add_model(addition, editor, say=say)
            return
    _add_variant(addition, base, editor, say=say)


def _adapters_in(file: ModelsFile) -> dict[str, str]:
    """Return each variant's URI or absolute path; empty if it has only parameters."""
    entries = (each for each in (*file.entries, *file.commands) if each.settings.variants)
    return {each.name: each.adapter for entry in entries for each in settings_here(file, entry).variants}


def _identity(source: str) -> str:
    return canonical_uri(source) if "://" in source else source and os.path.realpath(source)


def _as_declared(addition: Addition, file: ModelsFile) -> Addition:
    """Let a variant's name stand for its adapter, and an adapter of the file keep its name."""
    adapters, source = _adapters_in(file), addition.source
    if source in adapters and not os.path.lexists(source):
        if not adapters[source]:
            raise OptionError(f"the variant {source} has no adapter; change its parameters in {file.path}")
        return replace(addition, source=adapters[source], name=addition.name or source)
    names = (name for name, adapter in adapters.items() if _identity(adapter) == _identity(source))
    return replace(addition, name=next(names, None)) if addition.name is None else addition


def _add_variant(
    addition: Addition, base_name: str | None, editor: Editor, *, say: Callable[[str], None]
) -> None:
    path, before = addition.path, editor.preview(lambda text: text)
    located = resolve_source(addition.source)[0]
    adapter = _read_adapter(located)
    name = addition.name or located.name
    source = absolute_path(located.label) if isinstance(located.model, Path) else located.label
    if addition.settings:
        raise OptionError(
            f"an adapter shares its model's engine, so set {listed(list(addition.settings))} there"
        )
    if problem := name_problem(name):
        raise OptionError(f"--name: {problem}")
    base = (
        _named_base(before, base_name)
        if base_name
        else before.bases.get(name) or _likely_base(before, adapter)
    )

    def change(text: str) -> str:
        # Another command may have changed the file during the download.
        file = editor.parse(text)
        _check_free(file, name, _named_base(file, base.name))
        old = _adapters_in(file).get(name)
        if old and _identity(old) == _identity(source):
            return text
        if old is not None and not addition.replace:
            raise OptionError(
                f"{base.name} has a variant {name} already; choose another --name, or add --replace"
            )
        return with_variant(text, base.name, name, source)

    plan = _plan_base(editor.preview(change), name)
    forget_removed(path, before.bases)
    with keeping_adapters(plan):
        result = asyncio.run(bring_adapter(plan, name))
        if result.cause:
            raise OptionError(f"{name} can't run on {base.name}: {result.message}")
        say(f"{name}: {source}")
        say(f"  an adapter for {base.name}, of rank {result.rank}, {decimal(result.size)}")
        if result.message:
            say(f"  note: {result.message}")
        if doubt := base_doubt(adapter, base.source):
            say(f"  warning: {doubt}")
        editor.save(change)
        assert plan.adapter_base is not None
        with suppress(OSError):  # a run notes them too
            note_sources(plan.adapter_base, plan.adapter_sources, kept={name})
        outcome = "is up to date in" if name in before.bases else "was added to"
        say(f"{name} {outcome} {path}")
        _report_runs(path, base.service, result, say=say)


def _read_adapter(located: Located) -> Adapter:
    try:
        listing = read_contents(located.model).listing
    except (ModelUnavailable, OSError) as error:
        raise OptionError(f"{located.label}: {error}") from error
    if (adapter := recognise(listing)) is None:
        if damage := listing.damaged.get(listing.model_file):
            raise OptionError(f"{located.label} can't be read: {damage}")
        raise OptionError(
            f"{located.label} is no LoRA adapter, so it can't be a variant; add a model without --base, "
            "under a name of its own"
        )
    return adapter


def _named_base(file: ModelsFile, name: str) -> Entry:
    """Find the model of `--base`, by its name or its source. Raises OptionError."""
    source = name if "://" in name else absolute_path(name)
    same = (each for each in file.entries if is_same_source(file.path, each.source, source))
    if entry := file.entry(name) or next(same, None):
        return entry
    advice = suggestion(name, [each.name for each in file.entries])
    if "/" in name or not file.entries:
        advice = f"add it first: {command_for(file.path, f'add {shlex.quote(name)}')}"
    raise OptionError(f"--base: {file.path} has no model {name} that runs here; {advice}")


def _likely_base(file: ModelsFile, adapter: Adapter) -> Entry:
    """Find the one model of the file that an adapter names. Raises OptionError."""
    sources = {
        each.name: each.source if "://" in each.source else str(path_in(file.path, each.source))
        for each in file.entries
    }
    names = likely_bases(adapter, sources)
    if len(names) == 1:
        return _named_base(file, names[0])
    subject = f"this is a LoRA adapter for {base_text(adapter)}"
    if names:
        raise OptionError(f"{subject}; choose with --base among {listed(names)}")
    if sources and not adapter.base:
        raise OptionError(f"{subject}; name it with --base. The file has {listed(list(sources))}.")
    repository = "" if adapter.is_gguf else base_repository(adapter)
    if lacks_bitsandbytes(os.environ):
        repository = without_bitsandbytes(repository)
    first = command_for(file.path, f"add hf://{repository}" if repository else "add MODEL")
    raise OptionError(
        f"{subject}\nAdd that model first with {first}. If the file has it, name it with --base."
    )


def _check_free(file: ModelsFile, name: str, base: Entry) -> None:
    owner = file.bases.get(name, base)
    if owner.name != base.name:
        raise OptionError(f"{name} is a variant of {owner.name}; choose another --name, or remove it first")
    if name in {*file.aliases, *(each.service for each in file.models)}:
        raise OptionError(f"a model or an alias has the name {name}; choose another --name")


def _plan_base(file: ModelsFile, name: str) -> ServicePlan:
    """Plan a variant's model, and download it unless it is here. Raises OptionError."""
    environment = os.environ | base_environment(Path(sys.executable).parent)
    (plan,) = plan_entry(file, file.bases[name], environment, newest=False)
    hold_weights([plan])
    if plan.weights and not is_complete(plan.weights):
        download_weights(plan.weights)
    return plan


def _report_runs(path: Path, service: str, result: AdapterResult, *, say: Callable[[str], None]) -> None:
    """Wait until the file's runs offer this version. Raises OptionError if one refuses the file."""

    def seen(run: Run) -> VariantView | None:
        running = run.service(service)
        return running.view.variant(result.name) if running else None

    def serves(run: Run) -> bool:
        variant = seen(run)
        return variant is not None and (variant.state, variant.digest) == (READY, result.digest)

    runs = wait_for_runs(path, serves)
    if not runs:
        say(f"{command_for(path, 'run', option='')} offers it; {_UNTRIED}")
    for run in runs:
        if serves(run):
            say(f"it is offered at {run.state.url}; {_UNTRIED}")
        elif refusal := run.state.edit_refusal or run.state.left_out.get(service):
            raise OptionError(f"the run doesn't serve it: {refusal}")
        else:
            say(f"the run doesn't serve this version yet; {command_for(path, 'list')} shows its state")
