"""What a service held while no operator ran, from the times that Pods, KEDA and gateways have kept."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from noctaya_api import names
from noctaya_api._shared.usage.ledger import COUNTS_AS, CPU, Holding
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_usage import SpanState, UsageStatus

from noctaya_operator.decide.holdings import engines, holdings_of, placed, replica_size
from noctaya_operator.kube.objects import Object, condition_of, labels_of, metadata_of
from noctaya_operator.report.activation_record import gateway_times, records_of
from noctaya_operator.report.wakes import group_overlapping
from noctaya_operator.snapshot import FrontendSnapshot


class _Stay(NamedTuple):
    start: datetime
    end: datetime
    holding: Holding


def last_active(scaled_object: Object | None) -> datetime | None:
    """When KEDA last saw demand."""
    return _time(((scaled_object or {}).get("status") or {}).get("lastActiveTime"))


def has_new_pods(snapshot: FrontendSnapshot, start: datetime) -> bool:
    """Whether a replica with a node was created after `start`."""
    return any(_created(pod, start) > start for pod in placed(snapshot.pods))


def unwatched_steps(
    snapshot: FrontendSnapshot, status: LLMServiceStatus, before: UsageStatus, start: datetime
) -> Iterator[tuple[datetime, list[Holding]]]:
    """Each moment from `start` until now at which the holdings may have changed, with those from then on."""
    now, pods = snapshot.usage.now or snapshot.now, engines(snapshot.pods)
    survivors = [pod for pod in pods if _created(pod, now) <= start]
    if any(names.LABEL_STANDBY in labels_of(pod) for pod in placed(survivors)):
        return  # nothing records when a resident went on standby
    was_starting = any(span.until is None and span.state is not SpanState.AWAKE for span in before.history)
    stays: list[_Stay] = []
    for pod in placed(pods):
        scheduled = _since(pod, "PodScheduled") or _created(pod, now)
        # A Pod that was awake has a later time only if it failed a probe, and none if it stops.
        ready = _since(pod, "Ready") if was_starting or pod not in survivors else None
        for holding in holdings_of(pod, snapshot, status):
            starting = replace(holding, state=SpanState.STARTING)
            stays += _Stay(scheduled, ready or scheduled, starting), _Stay(ready or scheduled, now, holding)
    if not survivors:
        first = min((_created(pod, now) for pod in pods), default=now)
        stays += _of_gone_replicas(snapshot, before, start, first)
    elif any(span.until is None and span.node is None for span in before.history):
        scheduled = max(_since(pod, "PodScheduled") or now for pod in survivors)
        stays.append(_Stay(start, scheduled, Holding(state=SpanState.WAITING, replicas=0)))
    times = {time for stay in stays for time in (stay.start, stay.end) if start < time < now}
    # Without a lease `start` is only the last write, after which the former operator may have seen no change.
    for moment in sorted({start, *times} if snapshot.usage.watched_until else times):
        yield moment, [stay.holding for stay in stays if stay.start <= moment < stay.end]


def unwatched_starts(snapshot: FrontendSnapshot, status: LLMServiceStatus, start: datetime) -> int:
    """Cold starts after `start` that only gateways know of."""
    return sum(
        not any(gateway_times(record, listed) for record in records_of(status))
        for listed in _cold_starts(snapshot, start)
    )


def _of_gone_replicas(
    snapshot: FrontendSnapshot, before: UsageStatus, start: datetime, limit: datetime
) -> Iterator[_Stay]:
    """The replicas that the ledger has, and those that came and went. None of them outlasted `limit`."""
    cooldown = timedelta(seconds=((snapshot.scaled_object or {}).get("spec") or {}).get("cooldownPeriod", 0))
    active = last_active(snapshot.scaled_object)
    slept = active + cooldown if active is not None and active < limit else None
    starts = [
        (listed[0].requested, ready)
        for listed in _cold_starts(snapshot, start)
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
    size = replica_size(snapshot, before.share)
    replica = Holding(state=SpanState.STARTING, accelerators=size, device=None if size else CPU)
    for (requested, ready), following in zip(starts, begins[1:], strict=True):
        end = slept if slept is not None and following == limit else ready + cooldown
        yield _Stay(requested, ready, replica)
        yield _Stay(ready, min(end, following), replace(replica, state=SpanState.AWAKE))


def _cold_starts(snapshot: FrontendSnapshot, start: datetime) -> list[Sequence[ListedActivation]]:
    """The gateways' entries for each cold start that succeeded after `start`, oldest first."""
    cold = (each for each in snapshot.usage.activations if not each.resident)
    return [
        listed
        for listed in group_overlapping(cold)
        if min((each.ready for each in listed if each.ready), default=start) > start
    ]


def _created(pod: Object, default: datetime) -> datetime:
    return _time(metadata_of(pod).get("creationTimestamp")) or default


def _since(pod: Object, kind: str) -> datetime | None:
    condition = condition_of(pod, kind)
    return _time(condition.get("lastTransitionTime")) if condition.get("status") == "True" else None


def _time(text: object) -> datetime | None:
    try:
        moment = datetime.fromisoformat(str(text))
    except ValueError:
        return None
    return moment if moment.tzinfo else None
