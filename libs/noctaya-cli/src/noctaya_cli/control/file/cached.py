"""The entries of the cache that belong to the models of a models file."""

from collections.abc import Iterable
from contextlib import suppress

from noctaya_cli.errors import OptionError
from noctaya_cli.local.prompt_cache.folders import model_folder
from noctaya_cli.models.file.reading import ModelsFile
from noctaya_cli.models.file.sources import EntryModels, canonical_uri, resolve_source
from noctaya_cli.weights.weights_cache import Entry


def entries_of(file: ModelsFile, entries: Iterable[Entry]) -> list[Entry]:
    """Select the entries whose source the file names, in any spelling, and its models' prompt caches."""
    sources = {each.source for each in file.entries}  # also those that can't be found at the moment
    services, models = {each.service for each in file.entries}, EntryModels(file)
    for entry in file.entries:
        with suppress(OptionError):
            sources |= {each.label for each in resolve_source(entry.source, file.path.absolute().parent)}
            services |= {each.name for each in models.of(entry)}
    folders = set(map(model_folder, services))
    named = set(map(canonical_uri, sources))
    return [
        entry
        for entry in entries
        if entry.directory in folders or not named.isdisjoint(map(canonical_uri, _readings(entry.source)))
    ]


def _readings(source: str) -> list[str]:
    """Return an entry's source with and without a remark in brackets, which a file's name may have too."""
    parts = source.split(" (")
    return [" (".join(parts[:count]) for count in range(1, len(parts) + 1)]
