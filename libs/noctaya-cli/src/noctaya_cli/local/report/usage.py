"""`status.usage` of the services of a run: what their replicas hold, entered into the ledger of a cluster.

The run saves its hours and starts to the usage file. Its gateway saves requests and tokens there itself.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from noctaya_api.gateway_services import ListedStandby
from noctaya_api.v1alpha1.llmservice_usage import SpanState, UsageStatus
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_service.usage.database import FILE_NAME, Rates, RowKey, day_of
from noctaya_service.usage.ledger import (
    CLOCK_JUMP,
    CPU,
    RESIDENT_STATES,
    AlwaysOn,
    Holding,
    moved,
    record,
    settle,
)
from noctaya_service.usage.writer import UsageWriter

from noctaya_cli.local.journal.events import RUN, EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.local.replicas.replica_set import ReplicaSet

BUSY_INTERVAL: Final = timedelta(seconds=5)
"""Time between two entries of busy time while requests go on."""
MAX_CARRY: Final = 1.0
"""Busy seconds that may wait for the next entry: the gateway is read a moment before or after a change."""
RETRY_INTERVAL: Final = 1.0


class UsageHistory:
    """Turns the changes of ledgers into rows by day."""

    def __init__(self, writer: UsageWriter) -> None:
        self._writer = writer
        self._changed = asyncio.Event()

    def add(self, service: tuple[str, str], before: UsageStatus, after: UsageStatus) -> None:
        """Add the time between two successive states of a ledger."""
        rates, end = _rates(before), datetime.fromisoformat(after.as_of).timestamp()
        old, new = (
            each.replica_seconds if rates.unit == "replica" else each.accelerator_seconds
            for each in (before, after)
        )
        at_end = {
            "since": end,
            "serving": new.serving - old.serving,
            "idle": old.serving - new.serving,  # the rates count all time awake as idle
            "starts": after.starts - before.starts,
            "wakes": after.wakes - before.wakes,
            "waits": after.waits - before.waits,
        }
        for day, numbers in (*rates.by_day(end), (day_of(end).isoformat(), at_end)):
            self._writer.pending.add("time", RowKey(day, *service, rates.unit), numbers)

    def set_rates(self, service: tuple[str, str], usage: UsageStatus | None) -> None:
        """Save the rates from which readers compute the time after `usage`; None ends that time."""
        self._writer.pending.rates[service] = None if usage is None else _rates(usage)
        self._changed.set()

    async def run(self) -> None:
        """Write after each change until cancelled."""
        while True:
            await (asyncio.sleep(RETRY_INTERVAL) if self._writer.failing else self._changed.wait())
            self._changed.clear()
            await self._writer.flush()


def _rates(usage: UsageStatus) -> Rates:
    counted = any(vars(usage.accelerators).values())
    waits = any(span.until is None and span.state is SpanState.WAITING for span in usage.history)
    return Rates(
        unit="accelerator" if counted else "replica",
        since=datetime.fromisoformat(usage.as_of).timestamp(),
        per_second={**vars(usage.accelerators if counted else usage.replicas), "wait_seconds": float(waits)},
    )


@dataclass(slots=True)
class _Ledger:
    """The usage of one service, and what was last seen of it."""

    plan: ServicePlan
    states: Mapping[str, SpanState] = field(default_factory=dict)
    devices: Mapping[str, frozenset[int]] = field(default_factory=dict)
    """Like `states`, by the name of the replica."""
    waits: bool = False
    usage: UsageStatus | None = None
    manifest: Mapping[str, Any] | None = None
    """`usage` as JSON, which the run's file asks for several times a second."""
    counter: float = 0.0
    """The gateway's `busySeconds` as last read."""
    busy_seconds: float = 0.0
    """Those that are not entered yet."""


class UsageRecorder:
    """The ledgers of a run, by service name. They outlast an engine's replacement and a gateway's restart.

    `accelerators` is None if they are not counted. `history` gets every change.
    """

    def __init__(
        self,
        accelerators: Accelerators | None,
        *,
        timelines: TimelineRecorder,
        history: UsageHistory | None = None,
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._accelerators = accelerators
        self._timelines = timelines
        self._history = history
        self._clock = clock
        self._monotonic = monotonic
        self._last_reading = clock(), monotonic()
        self._ledgers: dict[str, _Ledger] = {}

    def manifest(self, service: str) -> Mapping[str, Any] | None:
        """The `status.usage` of a service; None before it was first observed."""
        ledger = self._ledgers.get(service)
        return None if ledger is None else ledger.manifest

    def observe(
        self, plan: ServicePlan, replicas: ReplicaSet, *, standby: ListedStandby | None, waits: bool
    ) -> None:
        """Enter what is new about a service. `waits` is whether it waits for a place for a replica."""
        now = self._now()
        ledger = self._ledgers.get(plan.name) or self._ledgers.setdefault(plan.name, _Ledger(plan))
        states = {
            each.name: _state(each, standby, ledger.states.get(each.name))
            for each in replicas.replicas
            if each.phase is not ReplicaPhase.BACKOFF  # it has no process
        }
        starts, wakes = self._timelines.take_successes(plan.name)
        same = plan is ledger.plan and (states, waits) == (ledger.states, ledger.waits)
        if same and ledger.usage is not None and not (starts or wakes):
            return
        before = set[int]().union(*ledger.devices.values())
        devices = {name: taken for name, taken in replicas.devices.items() if name in states}
        ledger.plan, ledger.states, ledger.devices, ledger.waits = plan, states, devices, waits
        self._enter(ledger, now, starts=starts, wakes=wakes)
        # A resident that comes or goes changes its neighbours' shares at the same moment.
        if changed := before ^ set[int]().union(*ledger.devices.values()):
            for other in self._ledgers.values():
                if other is not ledger and any(changed & taken for taken in other.devices.values()):
                    self._enter(other, now)

    def read_busy(self, service: str, counter: float) -> None:
        """Take a reading of the gateway's `busySeconds`, which begins at 0 in a new gateway process."""
        if (ledger := self._ledgers.get(service)) is None or ledger.usage is None:
            return
        now = self._now()
        added = counter - ledger.counter if counter >= ledger.counter else counter
        ledger.counter = counter
        ledger.busy_seconds += added
        due = not added or now - datetime.fromisoformat(ledger.usage.as_of) >= BUSY_INTERVAL
        if due and ledger.busy_seconds and ledger.usage.replicas.idle:
            self._enter(ledger, now)

    def forget(self, service: str) -> None:
        """A service is removed and its replicas are gone; a later one of its name begins at zero."""
        now = self._now()
        if (ledger := self._ledgers.pop(service, None)) is not None and ledger.usage is not None:
            self._advance(ledger, settle(ledger.usage, now, busy_seconds=ledger.busy_seconds), None)

    def close(self) -> None:
        """End all ledgers at the end of the run."""
        for service in list(self._ledgers):
            self.forget(service)

    def _advance(self, ledger: _Ledger, counted: UsageStatus, following: UsageStatus | None) -> None:
        """Save the time up to `counted`, and go on from `following`."""
        if self._history is not None:
            service = ledger.plan.namespace, ledger.plan.name
            before = ledger.usage or counted.model_copy(update={"starts": 0, "wakes": 0, "waits": 0})
            self._history.add(service, before, counted)
            self._history.set_rates(service, following)
        ledger.usage, ledger.manifest = following, None if following is None else following.manifest()

    def _now(self) -> datetime:
        """The wall clock's time. If that has jumped, as it does over a suspend, all ledgers skip the jump."""
        last, last_monotonic = self._last_reading
        now, monotonic = self._last_reading = self._clock(), self._monotonic()
        expected = last + timedelta(seconds=monotonic - last_monotonic)
        for ledger in self._ledgers.values() if abs(now - expected) > CLOCK_JUMP else ():
            if ledger.usage is not None:
                counted = settle(ledger.usage, expected, busy_seconds=ledger.busy_seconds)
                self._advance(ledger, counted, moved(counted, now))
                ledger.busy_seconds = 0.0
        return now

    def _enter(self, ledger: _Ledger, now: datetime, *, starts: int = 0, wakes: int = 0) -> None:
        before, plan = ledger.usage, ledger.plan
        kept = max(1, plan.scaling.minimum)
        amount = 0 if plan.turns.vendor == Vendor.CPU else plan.turns.accelerators
        usage = record(
            before,
            now,
            list(self._holdings(ledger)),
            always_on=AlwaysOn(accelerators=kept * amount * (_part(plan) or 1.0), replicas=kept),
            busy_seconds=ledger.busy_seconds,
            starts=starts,
            wakes=wakes,
        )
        entered = usage.replica_seconds.serving - (before.replica_seconds.serving if before else 0.0)
        ledger.busy_seconds = min(MAX_CARRY, max(0.0, round(ledger.busy_seconds - entered, 2)))
        if usage is not ledger.usage:
            self._advance(ledger, usage, usage)

    def _holdings(self, ledger: _Ledger) -> Iterator[Holding]:
        vendor = ledger.plan.turns.vendor
        counted = self._accelerators if vendor != Vendor.CPU and ledger.plan.turns.accelerators else None
        if counted is None:
            device = CPU if vendor == Vendor.CPU else None
            yield from (Holding(state=state, device=device) for state in ledger.states.values())
        else:
            device = counted.name(0, vendor) if counted.count == 1 else None
            parts = defaultdict[str, list[float]](list)
            for other in self._ledgers.values():
                for index in (index for taken in other.devices.values() for index in taken):
                    parts[counted.name(index, vendor)].append(_part(other.plan))
            for replica, indexes in ledger.devices.items():
                for index in sorted(indexes):
                    yield Holding(
                        state=ledger.states[replica],
                        accelerators=_held(_part(ledger.plan), parts[counted.name(index, vendor)]),
                        replicas=1 / len(indexes),
                        device=counted.name(index, vendor),
                    )
        if ledger.waits:
            yield Holding(state=SpanState.WAITING, replicas=0, device=device)


@asynccontextmanager
async def saving_recorder(
    accelerators: Accelerators | None, timelines: TimelineRecorder, directory: Path, events: EventLog
) -> AsyncIterator[UsageRecorder]:
    """The recorder of the run in `directory`, which saves its ledgers to the usage file."""

    def warn(text: str) -> None:
        events.emit(EventKind.WARNING, {"text": text}, service=RUN)

    writer = UsageWriter(directory.parent / FILE_NAME, run=directory.name, warn=warn)
    history = UsageHistory(writer)
    writing = asyncio.create_task(history.run())
    try:
        with closing(UsageRecorder(accelerators, timelines=timelines, history=history)) as recorder:
            yield recorder
    finally:
        writing.cancel()
        await asyncio.wait({writing})
        await writer.flush()


def _part(plan: ServicePlan) -> float:
    """The part of an accelerator's memory that a replica's size is; 0 without a size."""
    return plan.turns.share if plan.turns.size is not None else 0.0


def _held(part: float, parts: Sequence[float]) -> float:
    """How much of an accelerator a replica holds, given the parts of all on it. Together at most one."""
    return part / max(1.0, sum(parts)) if all(parts) else 1 / len(parts)


def _state(replica: Replica, standby: ListedStandby | None, before: SpanState | None) -> SpanState:
    """A replica stays in its last state while it stops, and while its supervisor is not heard."""
    before = before or SpanState.STARTING
    if replica.stopping:
        return SpanState.STANDBY if before is SpanState.WAITING else before
    if standby is not None and replica.pid is not None:
        return RESIDENT_STATES.get(standby.state, before)
    return SpanState.AWAKE if replica.phase is ReplicaPhase.READY else SpanState.STARTING
