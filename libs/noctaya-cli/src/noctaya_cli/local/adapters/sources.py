"""Notes which variants an entry of the cache serves, so that no later variant inherits a removed adapter.

The agent finds a variant's last good version by its name alone. The run, `add` and `remove` therefore make
it forget a name once that variant is gone. The folders stay, since an engine may still read them.
"""

import ast
import json
import os
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import RECORDS_FOLDER, WantedAdapter
from pydantic import BaseModel

from noctaya_cli.local.adapters.folders import replace_file, variant_of
from noctaya_cli.local.adapters.verdicts import VerdictFile
from noctaya_cli.local.plan.service_plan import AdapterBase
from noctaya_cli.weights.weights_cache import cache_directory

_FILE: Final = ".sources.json"


class _Noted(BaseModel):
    models_file: str = ""
    sources: dict[str, tuple[str, ...]] = {}
    """The URI of each variant, and the patterns that choose its files."""


def note_sources(
    base: AdapterBase,
    wanted: Mapping[str, WantedAdapter],
    *,
    kept: Collection[str] = (),
    removed: Collection[str] = (),
) -> None:
    """Note the variants' sources, and forget the versions of the `removed` variants. Raises OSError.

    A variant with another source than before counts as a new one, unless it is known to be `kept`.
    """
    before = _read(base.directory)
    sources = {name: (each.source.uri, *each.source.include) for name, each in wanted.items()}
    gone = set(removed)
    for name in sources.keys() - kept:
        former = {before.sources[name]} if name in before.sources else set(_origins(base.directory, name))
        if former - {sources[name]}:
            gone.add(name)
    _forget(base.directory, gone)
    after = _Noted(models_file=base.models_file, sources=_without(before.sources, gone) | sources)
    if after != before:
        _write(base.directory, after)


def forget_removed(models_file: Path, variants: Collection[str]) -> None:
    """Forget the versions of all that a models file had but these `variants`, also for former bases."""
    owner = os.path.realpath(models_file)
    for directory in cache_directory().glob("adapters-*/"):
        noted = _read(directory)
        if noted.models_file == owner and (gone := noted.sources.keys() - variants):
            with suppress(OSError):  # the agent reports a cache that can't be written
                _forget(directory, gone)
                _write(directory, _Noted(models_file=owner, sources=_without(noted.sources, gone)))


def _forget(directory: Path, names: Collection[str]) -> None:
    if not names:
        return
    for name in names:
        for record in _records(directory, name):
            record.unlink(missing_ok=True)
    VerdictFile(directory).remove_now(lambda folder: variant_of(folder) in names)


def _records(directory: Path, name: str) -> list[Path]:
    return list((directory / RECORDS_FOLDER / name).glob("*.json"))


def _origins(directory: Path, name: str) -> Iterator[tuple[str, ...]]:
    """Read where the agent got a name's versions, since an older release has noted no sources."""
    for record in _records(directory, name):
        with suppress(OSError, ValueError, SyntaxError, LookupError, TypeError):
            uri, include, *_ = ast.literal_eval(json.loads(record.read_bytes())["origin"])
            yield (uri, *include)


def _without(sources: Mapping[str, tuple[str, ...]], names: Collection[str]) -> dict[str, tuple[str, ...]]:
    return {name: source for name, source in sources.items() if name not in names}


def _read(directory: Path) -> _Noted:
    with suppress(OSError, ValueError):
        return _Noted.model_validate(json.loads((directory / _FILE).read_bytes()))
    return _Noted()


def _write(directory: Path, noted: _Noted) -> None:
    # pydantic's own JSON refuses paths that are not UTF-8.
    replace_file(directory / _FILE, json.dumps(noted.model_dump()).encode())
