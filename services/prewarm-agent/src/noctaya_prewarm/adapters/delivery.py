"""Brings adapters into their folders. Whatever goes wrong with one becomes its result."""

import logging
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import (
    MAX_MESSAGE,
    AdapterOrder,
    AdapterResult,
    Cause,
    WantedAdapter,
)
from noctaya_service.weights.adapter_check import AdapterFault
from noctaya_service.weights.adapter_files import CONFIG

from noctaya_prewarm import errors
from noctaya_prewarm.adapters.contents import (
    Base,
    check_adapter,
    check_numbers,
    describe_choice,
    find_adapter,
    read_traits,
    stamp_of,
)
from noctaya_prewarm.adapters.files import Files, LocalFiles
from noctaya_prewarm.adapters.locations import PATIENCE, is_local, open_files, run_for
from noctaya_prewarm.adapters.store import Record, Store
from noctaya_prewarm.cache.disk import check_room, explained, write_synced
from noctaya_prewarm.http.answers import Changed
from noctaya_prewarm.http.dial import printable
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.sources.origin import Reuse

_CAUSES: Final = {
    errors.BadSettings: Cause.BAD_SETTINGS,
    errors.NotAuthorised: Cause.NOT_AUTHORISED,
    errors.NotFound: Cause.NOT_FOUND,
    errors.NoSpace: Cause.NO_SPACE,
    errors.Refused: Cause.DAMAGED,
    Changed: Cause.CHANGING,
    errors.PrewarmError: Cause.UNAVAILABLE,
}

logger = logging.getLogger(__name__)


def failure(name: str, error: Exception) -> AdapterResult:
    """The result of an adapter that was not taken."""
    # The sources' advice names the model's fields, and an adapter has the same ones.
    message = str(error).replace("model.source.", "adapter.")
    cause = next((cause for kind, cause in _CAUSES.items() if isinstance(error, kind)), None)
    if isinstance(error, AdapterFault):
        cause, message = error.cause, str(error)
    elif cause is None:
        logger.error("unexpected error", exc_info=error)
        cause, message = Cause.UNAVAILABLE, f"unexpected error: {type(error).__name__}: {error}"
    return AdapterResult(name=name, cause=cause, message=printable(message, limit=MAX_MESSAGE))


class Delivery:
    """The work of one order. Several threads may call `deliver`."""

    def __init__(
        self, run: Run, order: AdapterOrder, store: Store, base: Base, *, reuse: Reuse, update: bool
    ) -> None:
        self._run = run
        self._order = order
        self._store = store
        self._base = base
        self._reuse = reuse
        self._update = update
        self._failing: set[tuple[str, str]] = set()
        """Servers that have used up their retries. Each further adapter there gets one attempt."""

    def deliver(self, wanted: WantedAdapter) -> AdapterResult:
        """Bring one adapter. Raises PrewarmError only if the whole run must end."""
        self._run.check()
        server = wanted.source.uri.partition("://")[0], wanted.source.endpoint
        try:
            with run_for(
                self._run, wanted.source, patience=0 if server in self._failing else PATIENCE
            ) as run:
                return self._known(wanted) or self._bring(run, wanted)
        except OSError as error:
            result = failure(wanted.name, explained(error, self._store.root))
        except Exception as error:  # noqa: BLE001  no adapter may take the others with it
            result = failure(wanted.name, error)
        self._run.check()
        if result.cause is Cause.UNAVAILABLE:
            self._failing.add(server)
        return result.model_copy(update={"previous": self._previous(wanted.name)})

    def _known(self, wanted: WantedAdapter) -> AdapterResult | None:
        """The stored version, if the source need not be asked for it."""
        record = self._store.recall(wanted.name)
        if wanted.digest:
            if record and record.result.digest == wanted.digest:
                return self._stored(record.result)
            return self._stored(
                AdapterResult(name=wanted.name, digest=wanted.digest, commit=wanted.source.commit)
            )
        if self._order.base is None:
            raise errors.BadSettings("the order has no base to check it against")
        if self._update or record is None or record.origin != _origin(wanted):
            return None
        if is_local(wanted.source):
            with open_files(self._run, wanted.source, self._reuse, scratch=None) as files:
                if stamp_of(files, find_adapter(files, self._order.engine)) != record.stamp:
                    return None
        return self._stored(record.result)

    def _stored(self, result: AdapterResult) -> AdapterResult | None:
        """Check a stored version again; None if its files are lost or damaged."""
        try:
            files = LocalFiles.at(self._store.root / result.folder)
            if self._order.base is None and self._looks_whole(files, result):
                return result  # a wake waits for this, so it reads no header
            checked = check_adapter(files, self._order, self._base)
        except errors.NotFound:
            return None
        except AdapterFault as fault:
            if fault.cause in {Cause.DAMAGED, Cause.NOT_AN_ADAPTER}:
                return None
            raise
        traits = result.traits.model_copy(update={"needs": checked.needs})
        return result.model_copy(update={"rank": checked.rank, "size": checked.size, "traits": traits})

    def _looks_whole(self, files: Files, result: AdapterResult) -> bool:
        sizes = [files.sizes[path] for path in find_adapter(files, self._order.engine).values()]
        return all(sizes) and result.size in sizes

    def _previous(self, name: str) -> AdapterResult | None:
        if record := self._store.recall(name):
            with suppress(AdapterFault, errors.PrewarmError, OSError):
                return self._stored(record.result)
        return None

    def _bring(self, run: Run, wanted: WantedAdapter) -> AdapterResult:
        with (
            self._store.scratch(run, wanted.name) as scratch,
            open_files(run, wanted.source, self._reuse, scratch=scratch) as files,
        ):
            paths = find_adapter(files, self._order.engine)
            draft = self._copy(run, files, paths, scratch)
            # What counts is the check of our own copy, which nobody else can change.
            copy = LocalFiles.at(draft)
            checked = check_adapter(copy, self._order, self._base)
            check_numbers(copy)
            traits = read_traits(files, paths, self._base, checked)
            if checked.config:
                write_synced(draft / CONFIG, checked.config)
            result = AdapterResult(
                name=wanted.name,
                digest=self._store.digest_of(draft),
                rank=checked.rank,
                size=checked.size,
                commit=files.commit,
                traits=traits,
                message=printable(describe_choice(paths, traits), limit=MAX_MESSAGE),
            )
            if wanted.digest not in {"", result.digest}:
                raise AdapterFault(
                    Cause.VERSION_GONE, f"its source no longer has the version {wanted.digest}"
                )
            run.check()
            self._store.publish(draft, result.folder)
            stamp = stamp_of(files, paths)
            self._store.remember(Record(result=result, origin=_origin(wanted), stamp=stamp))
            return result

    def _copy(self, run: Run, files: Files, paths: dict[str, str], scratch: Path) -> Path:
        draft = scratch / "draft"
        draft.mkdir()
        with files.unchanged(run, tuple(paths.values())):
            # A whole model that was named by mistake is refused before its download.
            size = check_adapter(files, self._order, self._base, headers_only=True).size
            check_room(scratch, needed=size, margin=run.settings.disk_margin)
            files.copy(run, {path: draft / name for name, path in paths.items()}, scratch)
        return draft


def _origin(wanted: WantedAdapter) -> str:
    """What decides the content. Where a Secret is mounted doesn't."""
    source = wanted.source
    return repr((source.uri, source.include, source.exclude, source.endpoint, source.commit, wanted.version))
