"""The file that keeps the engine's word on the versions in one entry of the cache, for all runs."""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path

from noctaya_core.adapter_verdicts import Verdict
from noctaya_core.engine.adapters import AdapterVersion
from noctaya_service.process.threads import in_daemon_thread
from pydantic import TypeAdapter

from noctaya_cli.local.adapters.folders import replace_file


@dataclass(frozen=True, kw_only=True)
class Judged:
    """One version with its verdict."""

    version: AdapterVersion
    verdict: Verdict
    base: str
    """Identifies the files of the base that the engine had."""


_Changes = Mapping[str, Judged | None]


class VerdictFile:
    """A damaged file counts as empty. Changes that can't be written hold in this run, and are tried again."""

    def __init__(self, directory: Path) -> None:
        self.entries: dict[str, Judged] = {}
        """By folder, the latest last."""
        self._path = directory / ".verdicts.json"
        self._unsaved: dict[str, Judged | None] = {}
        self._content = b""
        self._stored: dict[str, Judged] = {}

    def change(self, changes: _Changes) -> None:
        """Set the entries of some folders. None removes one."""
        self._unsaved |= changes
        self.entries = _changed(self.entries, changes)

    def keep_only(self, folders: Collection[str]) -> None:
        """Remove the entries of all other folders."""
        self.change(dict.fromkeys(self.entries.keys() - folders))

    def remove_now(self, is_gone: Callable[[str], bool]) -> None:
        """Remove the entries of some folders from the file. It blocks, and raises OSError."""
        self._merge({})
        self._merge(dict.fromkeys(filter(is_gone, self._stored)))

    async def sync(self) -> None:
        """Take up the changes of other runs, and save those of this one."""
        saving = dict(self._unsaved)
        with suppress(OSError):
            await in_daemon_thread(partial(self._merge, saving))
            self._unsaved = dict(item for item in self._unsaved.items() if item not in saving.items())
        self.entries = _changed(self._stored, self._unsaved)

    def _merge(self, changes: _Changes) -> None:
        with suppress(FileNotFoundError, ValueError):
            if (content := self._path.read_bytes()) != self._content:
                self._content = content
                self._stored = _codec().validate_json(content)
        if changes:
            self._stored = _changed(self._stored, changes)
            self._content = _codec().dump_json(self._stored, exclude_defaults=True)
            replace_file(self._path, self._content)


def _changed(entries: Mapping[str, Judged], changes: _Changes) -> dict[str, Judged]:
    return {folder: entry for folder, entry in {**entries, **changes}.items() if entry is not None}


@cache
def _codec() -> TypeAdapter[dict[str, Judged]]:
    return TypeAdapter(dict[str, Judged])
