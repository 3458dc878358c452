"""The models of the command line and of a models file, in one form."""

import re
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from noctaya_api._shared.gateway.aliases import Targets

from noctaya_cli.models.errors import OptionError
from noctaya_cli.models.file.fields import DEFAULT_SLEEP_AFTER, Settings
from noctaya_cli.models.file.reading import Entry, ModelsFile, settings_here
from noctaya_cli.models.on_disk.sources import EntryModels, Located

_FIELD_WORDS: Final = {
    r"--engine (\w+): ": r"engine \1: ",
    r"which --engine (\w+) chooses": r"which `engine: \1` chooses, and the args of `defaults` count too",
    r"--engine tries": "the field engine tries",
    r"(?:pass|add) -- (?=--)": "add to its args ",
    r"as in -- ('.*')": r"as in args: [\1]",
    r": -- (?=--)": ", with the args ",
    r"put --port before --": "use `noctaya run --port`",
}


@dataclass(frozen=True, slots=True)
class Wanted:
    """A model that a run is to serve."""

    located: Located
    settings: Settings
    entry: Entry | None = None
    """None for a model of the command line."""

    def worded(self, text: str) -> str:
        """A message about the model. For an entry, it names the file's fields in place of options."""
        for pattern, words in _FIELD_WORDS.items() if self.entry else ():
            text = re.sub(pattern, words, text)
        return text


def entry_wanted(file: ModelsFile, entry: Entry, options: Settings, models: EntryModels) -> list[Wanted]:
    """An entry's models. The command line's `options` fill what the file leaves out. Raises OptionError."""
    unset = {
        name: getattr(options, name)
        for name in ("engine", "sleep_after", "standby", "preload")
        if getattr(entry.settings, name) is None
    }
    if unset.get("sleep_after", 0) is None:
        unset["sleep_after"] = DEFAULT_SLEEP_AFTER
    settings = settings_here(file, entry).model_copy(update=unset)
    try:
        return [Wanted(each, settings, entry) for each in models.of(entry)]
    except OSError as error:
        raise OptionError(f"{entry.source}: {error.strerror or error}") from error


def without(aliases: Targets, absent: Collection[str]) -> Targets:
    """The aliases without these services, and without those that lead to no other."""
    return {
        alias: rest
        for alias, targets in aliases.items()
        if (rest := tuple(target for target in targets if target not in absent))
    }
