"""`adapters`: an order in, a result for each adapter out."""

import logging
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import ENV_ORDER, AdapterOrder, AdapterReport, Cause
from noctaya_service.weights.adapter_check import AdapterFault

from noctaya_prewarm.adapters.contents import Base, read_base
from noctaya_prewarm.adapters.delivery import Delivery, failure
from noctaya_prewarm.adapters.locations import is_local, open_files, run_for
from noctaya_prewarm.adapters.store import Store
from noctaya_prewarm.cache.disk import explained, write_synced
from noctaya_prewarm.errors import BadSettings, PrewarmError
from noctaya_prewarm.http.dial import printable
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.sources.origin import NO_REUSE, Reuse

_AT_ONCE: Final = 4
_REPORT_EVERY: Final = 0.25
_PACKED_CHARACTERS: Final = 3600
"""What a termination message has left beside its other fields."""

logger = logging.getLogger(__name__)


def read_order(run: Run, file: Path | None) -> AdapterOrder:
    """The order in a file, or else in the environment. Raises BadSettings."""
    try:
        return AdapterOrder.read(file.read_text(encoding="utf-8") if file else run.settings.adapters)
    except (OSError, ValueError) as error:
        raise BadSettings(f"{file or ENV_ORDER} holds no order of adapters: {printable(error)}") from error


def bring_adapters(
    run: Run,
    order: AdapterOrder,
    *,
    root: Path,
    report_file: Path | None = None,
    update: bool = False,
    strict: bool = False,
    reuse: Reuse = NO_REUSE,
) -> AdapterReport:
    """Carry out an order.

    Args:
        run: gets the report for its termination message.
        order: what to bring and to remove.
        root: the folder of this service's adapters.
        report_file: is replaced as results come in.
        update: ask each source for its newest version.
        strict: fail if any adapter does.
        reuse: Hugging Face's cache, and whether the hub may be asked.

    Raises:
        PrewarmError: `root` or the report can't be written, or the run was aborted.
    """
    store = Store(root, base=f"{order.engine} {order.base_name}")
    report = AdapterReport()
    try:
        root.mkdir(parents=True, exist_ok=True)
        for report in _reports(run, order, store, reuse=reuse, update=update):
            if report_file:
                write_synced(report_file, report.text().encode())
        _prune(store, order, report)
    except OSError as error:
        raise explained(error, root) from error
    finally:
        run.adapters = report.within(_PACKED_CHARACTERS).packed()
        run.progress.at("")
    failed = [result for result in report.results if result.cause]
    for result in failed:
        logger.warning("the adapter %s is not taken: %s", result.name, result.message)
    if strict and failed:
        raise PrewarmError(f"the adapter {failed[0].name} is not taken: {failed[0].message}")
    run.outcome = f"{len(report.results) - len(failed)} of {len(report.results)} adapters are ready"
    return report


def _reports(
    run: Run, order: AdapterOrder, store: Store, *, reuse: Reuse, update: bool
) -> Iterator[AdapterReport]:
    """Yield the results so far, and at last all of them."""
    if not order.adapters:
        yield AdapterReport()
        return
    run.progress.enter(State.LISTING)
    try:
        base = _base(run, order, reuse)
    except AdapterFault as fault:
        yield AdapterReport(results=tuple(failure(wanted.name, fault) for wanted in order.adapters))
        return
    run.progress.enter(State.DOWNLOADING)
    delivery = Delivery(run, order, store, base, reuse=reuse, update=update)
    # Copies have a thread of their own, so that they never wait for a hub.
    with ThreadPoolExecutor(1) as copies, ThreadPoolExecutor(_AT_ONCE) as downloads:
        futures = [
            (copies if is_local(wanted.source) else downloads).submit(delivery.deliver, wanted)
            for wanted in order.adapters
        ]
        pending = set(futures)
        while pending:
            done, pending = wait(pending, timeout=_REPORT_EVERY)
            if done:
                yield AdapterReport(results=tuple(each.result() for each in futures if each not in pending))


def _base(parent: Run, order: AdapterOrder, reuse: Reuse) -> Base:
    if order.base is None:
        return Base()
    try:
        with run_for(parent, order.base) as run, open_files(run, order.base, reuse, scratch=None) as files:
            return read_base(files, order.engine)
    except (AdapterFault, PrewarmError, OSError) as error:
        parent.check()
        raise AdapterFault(
            Cause.BASE_UNREADABLE, f"the model can't be read for the check: {error}"
        ) from error


def _prune(store: Store, order: AdapterOrder, report: AdapterReport) -> None:
    unwanted = set(order.remove)
    if order.keep_only is not None:
        unwanted |= store.folders().difference(order.keep_only)
    for result in report.results:
        unwanted.discard(result.folder)
        if result.cause and (record := store.recall(result.name)):
            unwanted.discard(record.result.folder)
    store.remove(unwanted)
