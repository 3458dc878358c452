"""`noctaya remove` for a models file. Deletes saved conversations, but no weights."""

import os
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress

from noctaya_api.model_source import ModelSource
from noctaya_service.text.labels import distinct_label
from rich.filesize import decimal

from noctaya_cli.control.file.following import wait_for_runs
from noctaya_cli.errors import OptionError
from noctaya_cli.local.adapters.sources import forget_removed
from noctaya_cli.local.directory.runs import Run
from noctaya_cli.local.prompt_cache import folders
from noctaya_cli.models.file.editing import edit_file, without_model, without_variant
from noctaya_cli.models.file.reading import Entry, ModelsFile
from noctaya_cli.models.file.remote import RemoteEntry
from noctaya_cli.models.file.sources import EntryModels, Located
from noctaya_cli.models.naming import name_meant
from noctaya_cli.text.words import listed
from noctaya_cli.weights.weights_cache import cache_directory, list_entries


def find_entry(file: ModelsFile, name: str) -> Entry | RemoteEntry | None:
    """The entry with this name or source. Raises OptionError for an alias, or for one model of a folder."""
    named = [each for each in file.models if name in (each.name, each.service)]
    found: Sequence[Entry | RemoteEntry] = named or [each for each in file.entries if name == each.source]
    if len(found) == 1:
        return found[0]
    if meant := [each.name for each in found] or file.aliases.get(name):
        raise OptionError(f"{name} stands for {' and '.join(meant)}; give the name of the model to remove")
    sources = EntryModels(file)
    for entry in file.entries:
        if any(name in {each.name, each.alias, *each.former} for each in _models(sources, [entry])):
            raise OptionError(
                f"{name} is in the folder {entry.source}; move its file away, or remove {entry.name}, "
                "which is all models of that folder"
            )
    if spelling := name_meant(name, [each.name for each in file.models]):
        return next(each for each in file.models if each.name == spelling)
    if name.lower().endswith(":latest"):  # as Ollama shows a model without a tag
        return find_entry(file, name.rpartition(":")[0])
    stored = (each for each in file.entries if each.source == f"ollama://{name}")
    return next((each for each in stored if distinct_label(each.name) == distinct_label(name)), None)


def remove_entries(
    file: ModelsFile, entries: Sequence[Entry | RemoteEntry], *, say: Callable[[str], None]
) -> None:
    """Remove all in one edit, and wait for the file's runs. Raises OptionError."""
    models = _models(
        EntryModels(file), [each for each in entries if isinstance(each, Entry) and not each.command]
    )
    services = {each.service for each in entries} | {each.name for each in models}

    def change(text: str) -> str:
        for entry in entries:
            text = without_model(text, entry.name, services)
        return text

    after, names = edit_file(file.path, change), dict.fromkeys(each.name for each in entries)
    forget_removed(file.path, after.bases)
    for name in names:
        say(f"{name} was removed from {file.path}")
    for line in _consequences(file, after, entries, services):
        say(line)
    for line in _remains(models, used=_models(EntryModels(after), after.entries)):
        say(line)
    # A model that shared its label with a removed model moves to that label's service.
    gone = (services | {each.service for each in file.models}) - {each.service for each in after.models}
    runs = wait_for_runs(file.path, lambda run: not any(map(run.service, gone)))
    _delete_prompt_caches(file, services, say=say)  # after the wait, since a run saves until it sees the edit
    for run in runs:
        if not (serving := ", ".join(sorted(filter(run.service, gone)))):
            say(f"the run no longer serves {', '.join(names)}")
        elif run.state.edit_refusal:
            raise OptionError(f"the run still serves {serving}: {run.state.edit_refusal}")
        else:
            say(f"the run stops serving {serving} once the current answers are finished")


def _consequences(
    file: ModelsFile, after: ModelsFile, entries: Sequence[Entry | RemoteEntry], services: Collection[str]
) -> Iterator[str]:
    """Say what a removal means for variants, fallbacks, key files and aliases."""
    names = {each.name for each in entries}
    if variants := [name for name, base in file.bases.items() if base.name in names]:
        yield f"these variants were removed too: {listed(variants)}"
    for other in (*file.entries, *file.commands):
        if other.settings.fallback in services and other.name not in names:
            yield f"{other.name} has no fallback any more, so its requests wait for it to start"
    for each in entries:
        if isinstance(each, RemoteEntry) and each.key_file and os.path.lexists(each.key_file):
            yield f"the key file {each.key_file} stays where it is"
    meanings = _meanings(after)
    for alias, targets in _meanings(file).items():
        if (left := meanings.get(alias)) != targets:
            yield f"the alias {alias} " + (f"now means {', '.join(left)}" if left else "was removed too")


def remove_variants(file: ModelsFile, names: Sequence[str], *, say: Callable[[str], None]) -> None:
    """Remove variants in one edit, and wait for the file's runs. Raises OptionError."""

    def change(text: str) -> str:
        for name in names:
            text = without_variant(text, file.bases[name].name, name)
        return text

    def served(run: Run) -> list[str]:
        return [
            variant.name
            for each in run.state.services
            for variant in each.view.variants
            if variant.name in names
        ]

    forget_removed(file.path, edit_file(file.path, change).bases)
    for name in names:
        say(f"the variant {name} was removed from {file.path}")
    for run in wait_for_runs(file.path, lambda run: not served(run)):
        if still := served(run):
            cause = run.state.edit_refusal or "it has not applied the edit yet"
            raise OptionError(f"the run still serves {listed(still)}: {cause}")
        say(f"the run no longer serves {listed(names)}")


def _delete_prompt_caches(file: ModelsFile, services: Collection[str], *, say: Callable[[str], None]) -> None:
    for service in sorted(services):
        label = f"the prompt cache of {service}"
        try:
            freed = folders.delete_owned(
                service, folders.owner_of(file.path), *folders.former_owners(file.path)
            )
        except OSError as error:
            say(f"{label} could not be deleted: {error.filename}: {error.strerror}")
        else:
            if freed:
                say(f"{label} was deleted, which freed {decimal(freed)}")


def _meanings(file: ModelsFile) -> dict[str, list[str]]:
    """Return the file's own aliases with the names of their models, which stay when services change."""
    names = {each.service: each.name for each in file.models}
    written = set(names.values())
    return {
        alias: [names.get(service, service) for service in services]
        for alias, services in file.aliases.items()
        if alias not in written
    }


def _models(sources: EntryModels, entries: Sequence[Entry]) -> list[Located]:
    models = []
    for entry in entries:
        with suppress(OptionError):  # a model whose files are gone can be removed too
            models += sources.of(entry)
    return models


def _remains(models: Sequence[Located], *, used: Sequence[Located]) -> Iterator[str]:
    """Sentences on the files that stay, except those of models that are still `used`."""
    unused = {each.label for each in models} - {each.label for each in used}
    own = {each.label for each in models if not isinstance(each.model, ModelSource)}
    yield from (f"{label} stays where it is" for label in sorted(own & unused))
    with suppress(OSError):
        for cached in list_entries(cache_directory()):
            if any(cached.source == label or cached.source.startswith(f"{label} (") for label in unused):
                yield (
                    f"the cache keeps {cached.label}; "
                    f"`noctaya cache --remove {cached.directory.name}` frees {decimal(cached.size)}"
                )
