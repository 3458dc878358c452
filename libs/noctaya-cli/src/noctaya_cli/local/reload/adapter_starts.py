"""Applies `noctaya_core.adapter_search` to the starts of one service, for as long as the run lasts."""

import asyncio
from collections.abc import Callable
from datetime import UTC, datetime

from noctaya_core.adapter_search import FailedStart, Results, Search, after_failure, after_start, resumed

from noctaya_cli.local.facts.ending import describe_ending
from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.way_back import is_same_revision
from noctaya_cli.local.replicas.replica import ReplicaPhase
from noctaya_cli.local.service import LocalService


class AdapterStarts:
    """`changed` is called when time has passed, so that versions which were left out may return."""

    def __init__(self, changed: Callable[[], None]) -> None:
        self.search = Search()
        self._changed = changed
        self._engine: object = None
        self._results: Results = {}
        self._seen: Failure | None = None
        self._timer: asyncio.TimerHandle | None = None

    def follow(self, wanted: ServicePlan, results: Results, service: LocalService) -> None:
        """Take a plan that has no adapters yet, and their checks. Another engine gets another search."""
        engine = (wanted.engine, wanted.weights, wanted.engine_version, wanted.adapter_base)
        if engine != self._engine:
            self._engine = engine
            self.search = Search()
        self._results = results
        self._enter(self._resumed(wanted, service))

    def review(self, wanted: ServicePlan, service: LocalService, *, way_back: ServicePlan | None) -> bool:
        """Learn from the replicas of a plan that has its adapters. Tell whether it needs others now."""
        if wanted.adapter_base is None or not is_same_revision(service.plan, wanted):
            return False
        before = self.search
        now = datetime.now(UTC)
        replicas = {each.name: each for each in service.replicas.live if not each.is_outdated}
        failure = service.failures.last
        failed = replicas.get(failure.replica) if failure and failure is not self._seen else None
        self._seen = failure
        if any(each.phase is ReplicaPhase.READY for each in replicas.values()):
            self._enter(after_start(self.search, wanted.adapters, now))
        elif failure and failed and not failed.was_ready:
            start = FailedStart(
                adapters=wanted.adapters,
                support=wanted.adapter_base.support,
                error=failure.said or describe_ending(failure.ending),
                log=failure.log,
                way_back=way_back.adapters if way_back else None,
            )
            self._enter(after_failure(self.search, start, wanted.variants, self._results, now))
            if not self.search.starts_like(before):
                failed.stop(drain=0)  # or it would fail once more, and refuse the requests that wait
        self._enter(self._resumed(wanted, service))
        return not self.search.starts_like(before)

    def close(self) -> None:
        """Cancel the next call of `changed`."""
        if self._timer is not None:
            self._timer.cancel()

    def _resumed(self, wanted: ServicePlan, service: LocalService) -> Search:
        serves = bool(service.replicas.live)
        return resumed(self.search, wanted.variants, self._results, serves=serves, now=datetime.now(UTC))

    def _enter(self, search: Search) -> None:
        if search == self.search:
            return
        self.search = search
        self.close()
        now = datetime.now(UTC)
        if due := search.next_look(now):
            self._timer = asyncio.get_running_loop().call_later((due - now).total_seconds(), self._changed)
