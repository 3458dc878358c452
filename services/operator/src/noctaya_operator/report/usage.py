"""Computes `status.usage`: the ledger with what the service holds now, and its gateways' counters.

What a service held while no operator ran follows from the times that Pods, KEDA and gateways have kept.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from noctaya_api import names
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_usage import (
    COUNTED_GATEWAYS,
    CountedGateway,
    SpanState,
    UsageAmounts,
    UsageStatus,
)
from noctaya_service.usage.ledger import COUNTS_AS, CPU, AlwaysOn, Holding, moved, record, settle
from noctaya_service.usage.traffic import creation_time, record_traffic

from noctaya_operator.cluster.conditions import records_of
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.facts.usage import (
    LEDGER_INTERVAL,
    UsageFacts,
    counted_seconds,
    counts_due,
    has_traffic,
    placed,
    write_due,
)
from noctaya_operator.judge.activation_record import finished_activations, gateway_times, group_overlapping
from noctaya_operator.kube.objects import Object, condition_of, created_at, labels_of, time_of
from noctaya_operator.plan.autoscaling import last_active
from noctaya_operator.report.holdings import always_on, holdings_of, replica_size, share_seen, waits


def with_usage(status: LLMServiceStatus, facts: FrontendFacts) -> LLMServiceStatus:
    """The new status with its ledger."""
    metered = facts.usage
    usage = facts.ledger if metered.awaits_gateways else _counted(facts, status)
    finished = [
        activation.resident
        for activation, known in finished_activations(facts.status, status)
        if known is None and activation.outcome is ActivationOutcome.SUCCEEDED
    ]
    if usage is not None and finished:
        starts, wakes = usage.starts + finished.count(False), usage.wakes + finished.count(True)
        usage = usage.model_copy(update={"starts": starts, "wakes": wakes})
    return status.model_copy(update={"usage": usage})


def _counted(facts: FrontendFacts, status: LLMServiceStatus) -> UsageStatus:
    metered = facts.usage
    before, now = facts.ledger, metered.now or facts.now
    holdings = [each for pod in placed(facts.pods) for each in holdings_of(pod, facts, status)]
    if waits(facts, status):
        holdings.append(Holding(state=SpanState.WAITING, replicas=0))
    share = share_seen(facts, status)
    baseline = always_on(facts, share)
    if before is None:
        return record(None, now, holdings, always_on=baseline).model_copy(update={"share": share})

    steps: list[tuple[datetime, Sequence[Holding]]] = [(now, holdings)]
    changed = record(before, now, holdings, always_on=baseline) is not before
    starts, as_of = 0, datetime.fromisoformat(before.as_of)
    if metered.resumed and (start := max(as_of, metered.watched_until or as_of)) < now:
        starts = unwatched_starts(facts, status, start)
        if changed or starts or has_new_pods(facts, start):
            steps[:0] = unwatched_steps(facts, status, before, start)

    due = has_traffic(before, metered.readings) and (metered.resumed or write_due(before, now))
    due |= counts_due(
        before, metered.readings, final=metered.final, created=creation_time(facts.service), now=now
    )
    if not (changed or due or metered.jumped_to or starts or len(steps) > 1):
        return before

    usage, busy, was_awake = before, _busy_seconds(before, metered, now), False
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
    gateways = _new_marks(before, metered) if was_awake else before.gateways
    traffic = record_traffic(
        before.traffic, metered.readings, creation_time(facts.service), complete=metered.all_answered
    )
    usage = usage.model_copy(
        update={"share": share, "gateways": gateways, "traffic": traffic, "starts": usage.starts + starts}
    )
    return moved(usage, metered.jumped_to) if metered.jumped_to else usage


def _former_baseline(rates: UsageAmounts, present: float) -> float:
    """What keeping the service on cost under these rates. Without a saving they give only an upper limit."""
    return rates.held + rates.saved if rates.saved else min(rates.held, present)


def _busy_seconds(usage: UsageStatus, metered: UsageFacts, now: datetime) -> float:
    """The new busy time, but no more than fits after the idle time that metrics may have shown."""
    counted, since = counted_seconds(usage), datetime.fromisoformat(usage.since)
    added = [
        max(0.0, reading.busy_seconds - counted.get(reading.id, 0.0))
        for reading in metered.readings
        if reading.id in counted or reading.since >= since - LEDGER_INTERVAL or usage.starts
    ]
    if metered.resumed:
        # Gateways may have used one replica at the same time, and how much idle time was shown is unknown.
        return max(added, default=0.0)
    shown = max(datetime.fromisoformat(usage.as_of), metered.quiet_until or since)
    return min(sum(added), max(0.0, (now - shown).total_seconds()) * usage.replicas.idle)


def _new_marks(usage: UsageStatus, metered: UsageFacts) -> list[CountedGateway]:
    """The readings, and the former marks as long as a gateway that did not answer may still have one."""
    marks = {reading.id: reading.busy_seconds for reading in metered.readings if reading.busy_seconds}
    if not metered.all_answered:
        marks |= {name: seconds for name, seconds in counted_seconds(usage).items() if name not in marks}
    kept = list(marks.items())[:COUNTED_GATEWAYS]
    return [CountedGateway(id=name, busy_seconds=seconds) for name, seconds in kept]


class _Stay(NamedTuple):
    start: datetime
    end: datetime
    holding: Holding


def has_new_pods(facts: FrontendFacts, start: datetime) -> bool:
    """Whether a replica with a node was created after `start`."""
    return any(created_at(pod, start) > start for pod in placed(facts.pods))


def unwatched_steps(
    facts: FrontendFacts, status: LLMServiceStatus, before: UsageStatus, start: datetime
) -> Iterator[tuple[datetime, list[Holding]]]:
    """Each moment from `start` until now at which the holdings may have changed, with those from then on."""
    now, pods = facts.usage.now or facts.now, facts.engines
    survivors = [pod for pod in pods if created_at(pod, now) <= start]
    if any(names.LABEL_STANDBY in labels_of(pod) for pod in placed(survivors)):
        return  # nothing records when a resident went on standby
    was_starting = any(span.until is None and span.state is not SpanState.AWAKE for span in before.history)
    stays: list[_Stay] = []
    for pod in placed(pods):
        scheduled = _since(pod, "PodScheduled") or created_at(pod, now)
        # A Pod that was awake has a later time only if it failed a probe, and none if it stops.
        ready = _since(pod, "Ready") if was_starting or pod not in survivors else None
        for holding in holdings_of(pod, facts, status):
            starting = replace(holding, state=SpanState.STARTING)
            stays += _Stay(scheduled, ready or scheduled, starting), _Stay(ready or scheduled, now, holding)
    if not survivors:
        first = min((created_at(pod, now) for pod in pods), default=now)
        stays += _of_gone_replicas(facts, before, start, first)
    elif any(span.until is None and span.node is None for span in before.history):
        scheduled = max(_since(pod, "PodScheduled") or now for pod in survivors)
        stays.append(_Stay(start, scheduled, Holding(state=SpanState.WAITING, replicas=0)))
    times = {time for stay in stays for time in (stay.start, stay.end) if start < time < now}
    # Without a lease `start` is only the last write, after which the former operator may have seen no change.
    for moment in sorted({start, *times} if facts.usage.watched_until else times):
        yield moment, [stay.holding for stay in stays if stay.start <= moment < stay.end]


def unwatched_starts(facts: FrontendFacts, status: LLMServiceStatus, start: datetime) -> int:
    """Cold starts after `start` that only gateways know of."""
    return sum(
        not any(gateway_times(record, listed) for record in records_of(status))
        for listed in _cold_starts(facts, start)
    )


def _of_gone_replicas(
    facts: FrontendFacts, before: UsageStatus, start: datetime, limit: datetime
) -> Iterator[_Stay]:
    """The replicas that the ledger has, and those that came and went. None of them outlasted `limit`."""
    cooldown = timedelta(seconds=((facts.scaled_object or {}).get("spec") or {}).get("cooldownPeriod", 0))
    active = last_active(facts.scaled_object)
    slept = active + cooldown if active is not None and active < limit else None
    starts = [
        (listed[0].requested, ready)
        for listed in _cold_starts(facts, start)
        if (ready := min(each.ready for each in listed if each.ready)) < limit
    ]
    begins = [*(requested for requested, _ in starts), limit]
    end = begins[0] if starts or slept is None else min(slept, limit)
    spans = [span for span in before.history if span.until is None]
    for span in spans:
        alike = [other for other in spans if other.node and COUNTS_AS[other.state] == COUNTS_AS[span.state]]
        replicas = getattr(before.replicas, COUNTS_AS[span.state]) / len(alike) if span.node else 0
        holding = Holding(
            state=span.state, accelerators=span.accelerators, node=span.node, device=span.device
        )
        yield _Stay(start, end, replace(holding, replicas=replicas))
    size = replica_size(facts, before.share)
    replica = Holding(state=SpanState.STARTING, accelerators=size, device=None if size else CPU)
    for (requested, ready), following in zip(starts, begins[1:], strict=True):
        end = slept if slept is not None and following == limit else ready + cooldown
        yield _Stay(requested, ready, replica)
        yield _Stay(ready, min(end, following), replace(replica, state=SpanState.AWAKE))


def _cold_starts(facts: FrontendFacts, start: datetime) -> list[Sequence[ListedActivation]]:
    """The gateways' entries for each cold start that succeeded after `start`, oldest first."""
    cold = (each for each in facts.usage.activations if not each.resident)
    return [
        listed
        for listed in group_overlapping(cold)
        if min((each.ready for each in listed if each.ready), default=start) > start
    ]


def _since(pod: Object, kind: str) -> datetime | None:
    condition = condition_of(pod, kind)
    return time_of(condition.get("lastTransitionTime")) if condition.get("status") == "True" else None
