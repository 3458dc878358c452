"""The API keys of this machine: which file holds them, and which runs ask for them."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_service.keys.key_file import KeyLine

from noctaya_cli.errors import OptionError
from noctaya_cli.local.directory.runs import RunState, read_runs
from noctaya_cli.models.file.editing import Editor, edit_file, locked, not_changed, replace_file, with_keys
from noctaya_cli.models.file.key_file import content_of, with_key, without_key
from noctaya_cli.models.file.reading import (
    DEFAULT_KEY_FILE,
    ModelsFile,
    default_path,
    path_in,
    read_models_file,
)

RELOAD_TIMEOUT: Final = 10.0
"""Seconds to wait for a run to follow its models file."""


class LocalKeys:
    """The keys in `key_file`, or else those of a models file, by default the user's."""

    def __init__(self, *, models_file: Path | None, key_file: Path | None) -> None:
        models = models_file or default_path()
        self._models = None if key_file else models
        if key_file is None and (models_file or os.path.lexists(models)):
            try:
                key_file = read_models_file(models).keys
            except OptionError as error:
                usual = path_in(models, DEFAULT_KEY_FILE)
                raise OptionError(
                    f"{error}\nall keys stay as they are; to name the key file itself, use --api-key-file"
                    + (f" {usual}" if usual.is_file() else "")
                ) from error
        self.required, self._has_named_file = key_file is not None, False
        self._path = key_file or path_in(models, DEFAULT_KEY_FILE)
        self.subject, self.place = str(models), str(self._path)
        self.exists = self.required or self._path.is_file()
        """Whether there is a key file. After an interrupted `add`, the models file may not name it."""

    def read(self) -> bytes:
        """The key file."""
        return content_of(self._path)

    def model_names(self) -> list[str]:
        """Return the names in the models file; none without such a file."""
        if self._models is not None:
            with suppress(OptionError):
                return _names_in(read_models_file(self._models))
        return []

    def add(self, key: str, line: KeyLine) -> bytes:
        """Store a key, name its file in the models file, and return the key file."""
        models = None if self.required else self._models
        if models:
            Editor(models).preview(_name_key_file)
        content = self._edit(lambda old: with_key(old, key, line))
        try:
            if models:
                edit_file(models, _name_key_file)
                self._has_named_file = True
        except OptionError:
            with suppress(OptionError):  # frees the name of a key that is never shown
                self.revoke(line.name)
            raise
        return content

    def revoke(self, name: str) -> bytes:
        """Remove the keys of a name, and return the key file."""
        self.read()  # a missing file is an error here
        return self._edit(lambda old: without_key(old, name))

    def reach(self, *, changed: bool) -> Iterator[str]:
        """Sentences about which runs ask for these keys. After a change, waits for those that reload."""
        deadline = time.monotonic() + (RELOAD_TIMEOUT if changed else 0)
        while True:
            runs = _live_runs()
            if time.monotonic() >= deadline or not any(map(self._is_behind, runs)):
                break
            time.sleep(0.1)
        for run in runs:
            url = run.url or next((service.url for service in run.services), "")
            yield f"run {run.pid}{f' at {url}' if url else ''} {self._state_of(run)}"
        if changed and not runs:
            which = f"of {self._models}" if self._models else "with this --api-key-file"
            yield f"nothing is running; the next run {which} asks for a key"

    def open_runs(self) -> list[int]:
        """Return the process IDs of the models file's runs that ask for no key."""
        return [run.pid for run in _live_runs() if self._is_behind(run)]

    def _is_behind(self, run: RunState) -> bool:
        return _same(run.models_file, self._models) and not run.key_file

    def _state_of(self, run: RunState) -> str:
        if _same(run.key_file, self._path):
            unless = "" if run.models_file else ", unless a manifest says otherwise"
            return f"accepts only the keys that are in the key file now{unless}"
        if run.key_file:
            return f"has other keys, in {run.key_file}"
        if self._is_behind(run) and not (self.required or self._has_named_file):
            return "asks for no key"
        if self._is_behind(run):
            return f"is still open without a key: {run.edit_refusal or 'it has not applied the edit yet'}"
        unless = "" if run.models_file else ", unless manifests give it keys"
        return f"stays open{unless}; to use these keys, restart it with --api-key-file {self._path}"

    def _edit(self, change: Callable[[bytes], bytes]) -> bytes:
        target = Path(os.path.realpath(self._path))
        try:
            with locked(target.parent):
                content = change(content_of(target) if target.exists() else b"")
                replace_file(target, content, private=True)
        except OSError as error:
            raise not_changed(self._path, error) from error
        return content


def _names_in(file: ModelsFile) -> list[str]:
    """List the names of a file's models, aliases and variants."""
    names = [each.service for each in (*file.entries, *file.commands)]
    names += (each.service for each in file.remotes)
    return [*names, *file.aliases, *file.bases]


def _live_runs() -> list[RunState]:
    return [run.state for run in read_runs() if run.live and not run.state.stopping]


def _name_key_file(text: str) -> str:
    return with_keys(text, DEFAULT_KEY_FILE)


def _same(one: str, other: Path | None) -> bool:
    return bool(one and other and os.path.realpath(one) == os.path.realpath(other))
