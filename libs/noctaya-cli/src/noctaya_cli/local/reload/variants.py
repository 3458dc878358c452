"""The variants of one service, through all its edits and engines."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.messages.variants import VariantEntry, VariantTable
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import VariantStatus
from noctaya_core.adapter_verdicts import reported_verdicts
from noctaya_core.engine.adapters import RANKS, AdapterSupport
from noctaya_core.variants import AdapterResult, Engines, report_variants, wanted_adapters

from noctaya_cli.local.adapters.folders import variant_of
from noctaya_cli.local.adapters.lines import describe_changes
from noctaya_cli.local.adapters.stock import Stock
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.plan.variants import with_adapters
from noctaya_cli.local.reload.adapter_starts import AdapterStarts
from noctaya_cli.local.replicas.replica import Replica
from noctaya_cli.local.report.status import VariantFields, variant_fields
from noctaya_cli.local.service import LocalService
from noctaya_cli.local.weights.downloads import Downloads

LOG_DELAY: Final = 2.0
"""Seconds for which changes are gathered for the log."""
_STOPPING: Final = "noctaya run is stopping"


class Variants:
    """Has a stock for each base that the service runs, is to run, or may go back to.

    Args:
        service: returns the one that has the name at the moment.
        changed: called when a stock has news.
        say: gets the lines for the log.
    """

    def __init__(
        self,
        downloads: Downloads,
        *,
        service: Callable[[], LocalService],
        changed: Callable[[], None],
        say: Callable[[EventKind, str], None],
    ) -> None:
        self.table: VariantTable | None = None
        self.fields = VariantFields()
        self.starts = AdapterStarts(changed)
        self._downloads = downloads
        self._service = service
        self._changed = changed
        self._say = say
        self._stocks: dict[Path, Stock] = {}
        self._tasks: dict[Stock, asyncio.Task[None]] = {}
        self._plans: Sequence[ServicePlan] = ()
        self._offered = set[str]()
        """The folders that the gateway may ask for."""
        self._known: dict[Replica, set[str]] = {}
        """The folders that each replica may have loaded."""
        self._reported: object = None
        self._statuses: Mapping[str, VariantStatus] = {}
        self._logged: Mapping[str, VariantStatus] = {}
        self._logging: asyncio.TimerHandle | None = None
        self._is_stopped = False

    @property
    def directories(self) -> set[Path]:
        """Its entries of the cache."""
        return set(self._stocks)

    def equip(self, wanted: ServicePlan, *, good: ServicePlan | None) -> ServicePlan:
        """Have the adapters of `wanted` checked, and return it with those that have passed so far."""
        self._note_replicas()  # before the service's plan changes
        running = self._service().plan
        self._plans = [plan for plan in (good, running, wanted) if plan is not None]
        self._follow_bases(wanted, running)
        self.starts.follow(wanted, self._results_for(wanted), self._service())
        if (base := wanted.adapter_base) is None:
            return wanted
        rank = good.adapters.rank if good and good.adapters else 0
        results = self.starts.search.for_start(self._results_for(wanted))
        costs_no_restart = running.adapters is not None or not self._known
        if costs_no_restart and any(each.is_pending for each in results.values()):
            rank = rank or RANKS[0]  # a start during a slow check then needs no second one for most adapters
        rank = rank if self.starts.search.may_keep_slots else 0
        adapters = wanted_adapters(wanted.variants, results, base.support, str(base.directory), rank=rank)
        return with_adapters(wanted, adapters)

    def are_awaited(self, plan: ServicePlan) -> bool:
        """Tell whether a plan's engine should wait with its start, since its adapters are about to come."""
        stock = self._stock_of(plan)
        return stock is not None and stock.is_awaited

    def report(self, served: ServicePlan, *, wanted: ServicePlan, failure: str) -> None:
        """Renew `table` and `fields`.

        `served` is the gateway's plan, and `failure` says why the engine of `wanted` doesn't take over.
        """
        running = self._service().plan
        judged = served if self._stock_of(served) else wanted
        results = self.starts.search.for_status(self._results_for(judged))
        engines = Engines(
            family=Family(served.family or Family.CUSTOM),
            support=judged.adapter_base.support if judged.adapter_base else AdapterSupport(),
            serving=served.adapters,
            wanted=wanted.adapters,
            failure=failure,
        )
        if self._is_stopped:
            engines = replace(engines, failure=_STOPPING)
        if failure and not self._stock_of(judged):
            results = dict.fromkeys(served.adapter_sources, AdapterResult(failure=failure))
        if (inputs := (served.variants, results, engines, running.adapters)) == self._reported:
            return
        self._reported = inputs
        report = report_variants(served.variants, results, engines)
        entries = report.table.variants
        if running.adapters != served.adapters:
            entries = tuple(map(_as_coming, entries))
        entries = tuple(self._for_clients(each, served) for each in entries)
        table = report.table.model_copy(update={"variants": entries})
        if running.adapters and not table.has_adapters:
            table = table.model_copy(update={"had_adapters": True})
        self.table = table if entries or table.has_adapters else None
        self.fields = variant_fields(served, report.statuses)
        self._note_replicas()
        self._offered = {folder for each in entries if each.adapter for folder in each.adapter.folders}
        self._log_soon(report.statuses)

    def take_verdicts(self) -> None:
        """Pass on what the gateway reports of the engine's word on each version."""
        service = self._service()
        stock = self._stock_of(service.plan)
        engine = service.plan.adapters
        report = service.stats.adapters if service.stats else None
        addresses = {each.address for each in service.replicas.live if each.routable}
        if stock is None or engine is None or report is None or service.is_rolling or not addresses:
            return

        def should_load(address: str, folder: str) -> bool:
            versions = stock.results.get(variant_of(folder), AdapterResult()).versions
            return address in addresses and any(
                engine.applies(each) for each in versions if each.folder == folder
            )

        stock.judge(reported_verdicts([report], should_load=should_load))

    def stop(self) -> None:
        """Begin no more checks. The engines may still need their folders, until `close`."""
        self._is_stopped = True
        for stock in self._stocks.values():
            stock.is_paused = True

    async def close(self) -> None:
        """End the checks, and wait until their processes are gone."""
        if self._logging is not None:
            self._logging.cancel()
            self._logging = None
        self.starts.close()
        self._stocks.clear()
        for task in self._tasks.values():
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks.values())

    def _follow_bases(self, wanted: ServicePlan, running: ServicePlan) -> None:
        # The running base gets new adapters too, since it may serve through a long download or a rollback.
        bases = {plan.adapter_base.directory: plan for plan in (running, wanted) if plan.adapter_base}
        checked = {directory for directory, plan in bases.items() if self._can_check(plan)}
        for directory in checked:
            plan = bases[directory]
            stock = self._stock_of(plan) or self._open_stock(plan)
            stock.want(plan, wanted.adapter_sources)
        needed = set(map(self._stock_of, self._plans))
        for directory, stock in list(self._stocks.items()):
            stock.is_paused = directory not in checked
            if stock in needed:
                continue
            if wanted.adapter_sources or stock.is_swept:  # a former base keeps its adapters, like its weights
                self._tasks[self._stocks.pop(directory)].cancel()
            else:
                stock.want_none()

    def _can_check(self, plan: ServicePlan) -> bool:
        assert plan.adapter_base is not None
        if self._is_stopped or plan.adapter_base.support.obstacle:
            return False
        return self._downloads.missing(plan.weights) is None

    def _open_stock(self, plan: ServicePlan) -> Stock:
        assert plan.adapter_base is not None
        stock = Stock(plan.adapter_base, changed=self._changed, in_use=self._in_use)
        self._stocks[plan.adapter_base.directory] = stock
        self._tasks[stock] = asyncio.create_task(stock.run(), name=f"{plan.name} adapters")
        self._tasks[stock].add_done_callback(lambda _: self._stock_ended(stock))
        return stock

    def _stock_ended(self, stock: Stock) -> None:
        task = self._tasks.pop(stock)
        if not task.cancelled():  # the next edit opens another
            self._stocks = {directory: each for directory, each in self._stocks.items() if each is not stock}
            self._say(EventKind.WARNING, f"lost track of its adapters: {task.exception()!r}")

    def _stock_of(self, plan: ServicePlan) -> Stock | None:
        return self._stocks.get(plan.adapter_base.directory) if plan.adapter_base else None

    def _results_for(self, plan: ServicePlan) -> Mapping[str, AdapterResult]:
        stock = self._stock_of(plan)
        return stock.results if stock else {}

    def _note_replicas(self) -> None:
        service, before = self._service(), self._known
        named = _folders_of(service.plan)
        # An engine whose command line names none loads whatever the gateway asks for.
        loadable = set() if named else self._offered
        self._known = {each: before.get(each, named) | loadable for each in service.replicas.replicas}

    def _in_use(self) -> set[str]:
        self._note_replicas()
        return self._offered.union(*self._known.values(), *map(_folders_of, self._plans))

    def _for_clients(self, entry: VariantEntry, plan: ServicePlan) -> VariantEntry:
        """Clients are not told where an adapter lies, and don't wait for one while the run stops."""
        adapter = entry.adapter
        if adapter is None or not (adapter.message or adapter.coming):
            return entry
        source = plan.adapter_sources[entry.name].source.uri
        changes: dict[str, object] = {"message": adapter.message.replace(source, Path(source).name)}
        if self._is_stopped:
            changes = {"coming": False, "message": _STOPPING}
        return entry.model_copy(update={"adapter": adapter.model_copy(update=changes)})

    def _log_soon(self, statuses: Sequence[VariantStatus]) -> None:
        self._statuses = {each.name: each for each in statuses}
        if self._logging is None and self._statuses != self._logged:
            self._logging = asyncio.get_running_loop().call_later(LOG_DELAY, self._log)

    def _log(self) -> None:
        remarks = {name: text for stock in self._stocks.values() for name, text in stock.remarks.items()}
        for kind, text in describe_changes(self._logged, self._statuses, remarks):
            self._say(kind, text)
        self._logged, self._logging = self._statuses, None


def _as_coming(entry: VariantEntry) -> VariantEntry:
    """Let requests wait. The gateway may learn of the next engine's folders before the former leaves."""
    if entry.adapter is None or not entry.adapter.folders:
        return entry
    return entry.model_copy(update={"adapter": entry.adapter.model_copy(update={"coming": True})})


def _folders_of(plan: ServicePlan) -> set[str]:
    """Return those that a plan's command line names."""
    versions = plan.adapters.versions if plan.adapters else None
    return {each.folder for each in versions or ()}
