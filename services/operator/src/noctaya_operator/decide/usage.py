"""Decides `status.usage`: the ledger with what the service holds now, and its gateways' counters."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from noctaya_api._shared.usage.ledger import WRITE_INTERVAL, AlwaysOn, Holding, moved, record, settle
from noctaya_api._shared.usage.traffic import is_inherited, record_traffic, unrecorded
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_usage import (
    COUNTED_GATEWAYS,
    CountedGateway,
    SpanState,
    UsageAmounts,
    UsageStatus,
)

from noctaya_operator.decide.holdings import always_on, holdings_of, placed, share_seen, waits
from noctaya_operator.decide.unwatched import has_new_pods, unwatched_starts, unwatched_steps
from noctaya_operator.report.events import finished_activations
from noctaya_operator.snapshot import BusyReading, FrontendSnapshot, UsageFacts

_INTERVAL: Final = timedelta(seconds=WRITE_INTERVAL)


def with_usage(status: LLMServiceStatus, snapshot: FrontendSnapshot) -> LLMServiceStatus:
    """The new status with its ledger."""
    facts = snapshot.usage
    usage = snapshot.ledger if facts.awaits_gateways else _counted(snapshot, status)
    finished = [
        activation.resident
        for activation, known in finished_activations(snapshot.status, status)
        if known is None and activation.outcome is ActivationOutcome.SUCCEEDED
    ]
    if usage is not None and finished:
        starts, wakes = usage.starts + finished.count(False), usage.wakes + finished.count(True)
        usage = usage.model_copy(update={"starts": starts, "wakes": wakes})
    return status.model_copy(update={"usage": usage})


def has_traffic(usage: UsageStatus, readings: Iterable[BusyReading]) -> bool:
    """Whether requests have added busy time that the ledger lacks. Health checks alone are no traffic."""
    counted, recent = _marks(usage), datetime.fromisoformat(usage.as_of) - _INTERVAL
    return any(
        reading.busy_seconds > counted.get(reading.id, 0.0)
        and reading.last_request is not None
        and reading.last_request > recent
        for reading in readings
    )


def write_due(usage: UsageStatus, now: datetime) -> bool:
    """Whether the ledger is old enough to be written for busy time alone."""
    return now >= datetime.fromisoformat(usage.as_of) + _INTERVAL


def counts_due(
    usage: UsageStatus,
    readings: Iterable[BusyReading],
    *,
    final: Container[str],
    created: datetime,
    now: datetime,
) -> bool:
    """Whether to write the ledger for requests and tokens alone. `final` is as in `UsageFacts`."""
    return any(
        write_due(usage, now) or reading.id in final or is_inherited(usage.traffic, reading, created)
        for reading in unrecorded(usage.traffic, readings, created)
    )


def _counted(snapshot: FrontendSnapshot, status: LLMServiceStatus) -> UsageStatus:
    facts = snapshot.usage
    before, now = snapshot.ledger, facts.now or snapshot.now
    holdings = [each for pod in placed(snapshot.pods) for each in holdings_of(pod, snapshot, status)]
    if waits(snapshot, status):
        holdings.append(Holding(state=SpanState.WAITING, replicas=0))
    share = share_seen(snapshot, status)
    baseline = always_on(snapshot, share)
    if before is None:
        return record(None, now, holdings, always_on=baseline).model_copy(update={"share": share})

    steps: list[tuple[datetime, Sequence[Holding]]] = [(now, holdings)]
    changed = record(before, now, holdings, always_on=baseline) is not before
    starts, as_of = 0, datetime.fromisoformat(before.as_of)
    if facts.resumed and (start := max(as_of, facts.watched_until or as_of)) < now:
        starts = unwatched_starts(snapshot, status, start)
        if changed or starts or has_new_pods(snapshot, start):
            steps[:0] = unwatched_steps(snapshot, status, before, start)

    due = has_traffic(before, facts.readings) and (facts.resumed or write_due(before, now))
    due |= counts_due(before, facts.readings, final=facts.final, created=snapshot.created, now=now)
    if not (changed or due or facts.jumped_to or starts or len(steps) > 1):
        return before

    usage, busy, was_awake = before, _busy_seconds(before, facts, now), False
    former = AlwaysOn(
        accelerators=_former_baseline(before.accelerators, baseline.accelerators),
        replicas=_former_baseline(before.replicas, baseline.replicas),
    )
    for moment, held in steps:
        was_awake |= usage.replicas.idle > 0
        settled = settle(usage, moment, busy_seconds=busy)
        busy -= settled.replica_seconds.serving - usage.replica_seconds.serving
        # Nothing records when a spec changed, so the former one holds for the past.
        usage = record(settled, moment, held, always_on=baseline if moment == now else former)
    # A gateway may use a replica before the operator sees it awake; that time is booked the next time.
    gateways = _new_marks(before, facts) if was_awake else before.gateways
    traffic = record_traffic(before.traffic, facts.readings, snapshot.created, complete=facts.all_answered)
    usage = usage.model_copy(
        update={"share": share, "gateways": gateways, "traffic": traffic, "starts": usage.starts + starts}
    )
    return moved(usage, facts.jumped_to) if facts.jumped_to else usage


def _former_baseline(rates: UsageAmounts, present: float) -> float:
    """What keeping the service on cost under these rates. Without a saving they give only an upper limit."""
    return rates.held + rates.saved if rates.saved else min(rates.held, present)


def _busy_seconds(usage: UsageStatus, facts: UsageFacts, now: datetime) -> float:
    """The new busy time, but no more than fits after the idle time that metrics may have shown."""
    counted, since = _marks(usage), datetime.fromisoformat(usage.since)
    added = [
        max(0.0, reading.busy_seconds - counted.get(reading.id, 0.0))
        for reading in facts.readings
        if reading.id in counted or reading.since >= since - _INTERVAL or usage.starts
    ]
    if facts.resumed:
        # Gateways may have used one replica at the same time, and how much idle time was shown is unknown.
        return max(added, default=0.0)
    shown = max(datetime.fromisoformat(usage.as_of), facts.quiet_until or since)
    return min(sum(added), max(0.0, (now - shown).total_seconds()) * usage.replicas.idle)


def _marks(usage: UsageStatus) -> dict[str, float]:
    return {gateway.id: gateway.busy_seconds for gateway in usage.gateways}


def _new_marks(usage: UsageStatus, facts: UsageFacts) -> list[CountedGateway]:
    """The readings, and the former marks as long as a gateway that did not answer may still have one."""
    marks = {reading.id: reading.busy_seconds for reading in facts.readings if reading.busy_seconds}
    if not facts.all_answered:
        marks |= {name: seconds for name, seconds in _marks(usage).items() if name not in marks}
    kept = list(marks.items())[:COUNTED_GATEWAYS]
    return [CountedGateway(id=name, busy_seconds=seconds) for name, seconds in kept]
