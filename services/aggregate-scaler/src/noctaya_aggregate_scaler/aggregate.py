"""The aggregate: a ledger of reports, published as a signal for each service that KEDA's calls read.

`demand` and `active` come from one versioned state, so the stream and the metric can't disagree. The state is
unknown until the ledger's sums can be relied on after a start: a restarted scaler must not tell KEDA that a
busy service is idle. A service that no gateway names has no state at all, since it may be busy elsewhere.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from noctaya_service.demand.ledger import ANY, DemandLedger, Recorded
from noctaya_service.demand.report import DemandReport, ServicesReport
from noctaya_service.demand.signal import DemandSignal, DemandState
from noctaya_service.externalscaler.sources import DemandSource, ServiceSource

SWEEP: Final = 1.0
"""Seconds between looks for expired members while nobody asks or reports."""

logger = logging.getLogger(__name__)


class Aggregate:
    """Finds the demand of a service in the ledger.

    Args:
        ledger: the reports.
        clock: the ledger's clock, monotonic seconds.
        sweep: seconds between sweeps.
        on_told: called with the state and the service, `ANY` for that of gateways which name none, each time
            KEDA was given it.
    """

    def __init__(
        self,
        ledger: DemandLedger,
        *,
        clock: Callable[[], float],
        sweep: float = SWEEP,
        on_told: Callable[[DemandState, str], None] = lambda state, service: None,
    ) -> None:
        self.on_services: Callable[[], None] = lambda: None
        """Called after services became known or unknown."""
        self._ledger = ledger
        self._clock = clock
        self._sweep = sweep
        self._on_told = on_told
        self._signals: dict[str, DemandSignal] = {}
        self._sources: dict[str, ServiceSource] = {}
        self._known = asyncio.Event()
        self._open(ANY)

    def record(self, report: DemandReport | ServicesReport) -> Recorded:
        """Take up a report and publish the new sums at once."""
        recorded = self._ledger.record(report)
        self.publish()
        return recorded

    def find(self, namespace: str, name: str) -> DemandSource | None:
        """The demand of a service; that of all gateways while these name no services."""
        self.publish()
        return self._sources.get(f"{namespace}/{name}") or self._sources.get(ANY)

    async def until_known(self) -> None:
        """Wait until the sums can be relied on."""
        await self._known.wait()

    async def sweep(self) -> None:
        """Expire silent members and notice the end of the unknown state, until cancelled."""
        while True:
            pause = self._sweep
            if not self._known.is_set():
                pause = min(pause, max(0.0, self._ledger.known_at - self._clock()))
            await asyncio.sleep(pause)
            self.publish()

    @property
    def known(self) -> bool:
        """Whether the total can be relied on."""
        return self._ledger.known

    @property
    def total(self) -> int:
        """The sum over live members, whether or not it can be relied on yet."""
        return self._ledger.total()

    def busy(self) -> dict[str, int]:
        """The demand of each service that has any, by `namespace/name`."""
        return {service: demand for service, demand in self._ledger.busy().items() if service != ANY}

    @property
    def services(self) -> int:
        """Services that gateways have reported."""
        return len(self._sources)

    @property
    def members(self) -> int:
        """Live members."""
        return self._ledger.members

    @property
    def expired(self) -> int:
        """Members expired since the start."""
        return self._ledger.expired

    def publish(self) -> None:
        """Publish the sums that have changed, expired members left out."""
        changed = self._ledger.changes()
        if ANY in changed:
            changed |= self._sources.keys()
        services = len(self._sources)
        opened = False
        for service in changed:
            demand = self._ledger.demand(service)
            if demand is None or (service != ANY and service not in self._ledger):
                self._signals.pop(service, None)
                self._sources.pop(service, None)
                continue
            if service not in self._signals:
                self._open(service)
                opened = True
            self._signals[service].publish(demand, self._ledger.load(service))
        if not self._known.is_set() and self._ledger.known:
            self._known.set()
            logger.info(
                "demand is known", extra={"demand": self._ledger.total(), "members": self._ledger.members}
            )
        if opened or len(self._sources) != services:
            self.on_services()

    def _open(self, service: str) -> None:
        signal = self._signals[service] = DemandSignal()
        self._sources[service] = ServiceSource(
            _ServiceDemand(self, signal), on_told=lambda state: self._on_told(state, service)
        )


class _ServiceDemand:
    """The DemandSource of one service."""

    def __init__(self, aggregate: Aggregate, signal: DemandSignal) -> None:
        self._aggregate = aggregate
        self._signal = signal

    def snapshot(self) -> DemandState | None:
        """The state now, expired members left out; None while it is unknown."""
        self._aggregate.publish()
        return self._signal.state if self._aggregate.known else None

    async def changed(self, after: int) -> DemandState:
        """Wait until the state is known and its version above `after`."""
        await self._aggregate.until_known()
        return await self._signal.changed(after)
