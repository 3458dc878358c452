"""The listings of a run's models, remembered between edits. Hubs are asked in the background."""

import threading
import time
from collections.abc import Hashable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Final

from noctaya_api.model_source import ModelSource

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.file.sources import Located
from noctaya_cli.models.on_disk.model_files import read_model_files
from noctaya_cli.weights.contents import Contents, Neighbours, list_neighbours, read_contents, read_newest

MAX_INSPECTIONS: Final = 4
"""At a time; each is a process."""
PENDING: Final = ModelUnavailable("Pending", "its source has not answered yet")


@dataclass(slots=True)
class _Lookup:
    result: Contents | ModelUnavailable = PENDING
    done: threading.Event = field(default_factory=threading.Event)
    is_stale: bool = False
    is_reported: bool = False

    @property
    def is_outdated(self) -> bool:
        return self.done.is_set() and isinstance(self.result, Contents) and self.result.is_outdated


class Lookups:
    """Lists each model once; again when its files change, and one that failed after `retry`.

    With `newest`, a source is asked even if the cache has its model.
    """

    def __init__(self, *, newest: bool = False) -> None:
        self._newest = newest
        self._lookups: dict[Hashable, _Lookup] = {}
        self._inspections = threading.Semaphore(MAX_INSPECTIONS)

    @property
    def has_news(self) -> bool:
        """Whether a source has answered since the last `read`."""
        return any(each.done.is_set() and not each.is_reported for each in self._lookups.values())

    @property
    def expects_news(self) -> bool:
        """Whether a source has answered since then, or is still being asked."""
        return any(not (each.done.is_set() and each.is_reported) for each in self._lookups.values())

    @property
    def has_updates(self) -> bool:
        """Whether a source has another version of a model than the cache."""
        found = (each.result for each in self._lookups.values() if isinstance(each.result, Contents))
        return any(each.former_revision not in {"", each.listing.revision} for each in found)

    def retry(self) -> None:
        """Have the next `read` ask the sources that failed again."""
        for each in self._lookups.values():
            each.is_stale = each.done.is_set() and isinstance(each.result, ModelUnavailable)

    def forget(self, contents: Contents) -> None:
        """Have the next `read` list this model again."""
        for each in self._lookups.values():
            each.is_stale |= each.result is contents

    def read(self, models: Iterable[Located], *, wait: float | None) -> list[Contents | ModelUnavailable]:
        """Each model's files or failure. Waits so many seconds for sources that are new; None for all."""
        keyed, before = [(_key(each), each) for each in models], self._lookups
        neighbours = cache(list_neighbours)
        self._lookups = {
            key: self._lookup(each, before.get(key), neighbours) for key, each in dict(keyed).items()
        }
        began = time.monotonic()
        for key, lookup in self._lookups.items():
            if key not in before:
                lookup.done.wait(None if wait is None else began + wait - time.monotonic())
        for lookup in self._lookups.values():
            lookup.is_reported = lookup.done.is_set()
        return [self._lookups[key].result for key, _ in keyed]

    def _lookup(self, model: Located, known: _Lookup | None, neighbours: Neighbours) -> _Lookup:
        if known is not None and not (known.is_stale or known.is_outdated):
            return known
        lookup = _Lookup(known.result if known else PENDING)
        if isinstance(model.model, ModelSource):
            # The end of the run must not wait for a hub, as it would for an executor's thread.
            threading.Thread(target=self._inspect, args=(model, lookup), daemon=True).start()
        else:
            _fill(model, lookup, neighbours)
        return lookup

    def _inspect(self, model: Located, lookup: _Lookup) -> None:
        with self._inspections:
            _fill(model, lookup, newest=self._newest)


def _fill(
    model: Located, lookup: _Lookup, neighbours: Neighbours = list_neighbours, *, newest: bool = False
) -> None:
    try:
        lookup.result = (read_newest if newest else read_contents)(model.model, neighbours)
    except ModelUnavailable as error:
        lookup.result = error
    except Exception as error:  # noqa: BLE001 - the failure of one model, which its reader reports
        lookup.result = ModelUnavailable("Failed", str(getattr(error, "strerror", None) or error))
    lookup.done.set()


def _key(model: Located) -> Hashable:
    if isinstance(path := model.model, Path):
        with suppress(OSError):
            files = read_model_files([path, *sorted(path.glob("*.gguf"))])
            return path, *(stamp for stamps in files.values() for stamp in stamps.items())
    return model.label if isinstance(model.model, ModelSource) else model.model
