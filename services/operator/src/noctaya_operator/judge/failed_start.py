"""`status.failedStart`, which keeps a service Degraded after the Pod that failed has gone.

A start counts as failed once requests were refused for it, or the service went back to zero over it. The
record holds until a replica serves. A change of the service's or the runtime's spec supersedes it.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from hashlib import sha256
from typing import Final

from noctaya_api.conditions import ConditionType, ObservationReason
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, FailedStart, StartWait

from noctaya_operator.cluster.conditions import (
    FAILURE_DELAY,
    MESSAGE_LIMIT,
    failure_of,
    find_condition,
    timestamp,
)
from noctaya_operator.cluster.symptoms import Finding
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import is_passing
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.outage import OF_REQUESTS
from noctaya_operator.judge.standby import waits_for_device
from noctaya_operator.judge.turns import missed_turn
from noctaya_operator.kube.objects import generation_of

_OF_RUNNING_REPLICAS: Final = frozenset(
    {
        ObservationReason.NODE_LOST,
        ObservationReason.ENGINE_UNRESPONSIVE,
        *OF_REQUESTS,
        ObservationReason.KEY_FILE_UNREADABLE,
    }
)
_START_FAILURES: Final = (
    frozenset(reason for reason in ObservationReason if reason.hard) - _OF_RUNNING_REPLICAS
)
"""Reasons that the next start would meet again."""
_WAITS: Final = frozenset(reason for reason in ObservationReason if not reason.hard)
RECENT: Final = timedelta(seconds=30)
"""How long a timeout at a gateway is attributed to the present state; twice the poller's longest pause."""


def failed_start(facts: Facts, judgment: Judgment, found: Finding, *, held: bool) -> FailedStart | None:
    """Find the field's next value, given the finding that the status shows. `held` is for the weights."""
    known, backend, reason = facts.status.failed_start, judgment.backend, found.reason
    if backend.ready > 0 and backend.desired > 0 and not judgment.cut_off:
        return None
    if known and known.reason == ObservationReason.ENGINE_UNREACHABLE and reason in _OF_RUNNING_REPLICAS:
        return None  # the network was not at fault
    revision, now = _revision(facts), timestamp(facts.now)
    if known and known.revision != revision:
        return known.model_copy(update={"revision": revision, "superseded": True, "time": now})
    if (failure := _failure(facts, judgment, found, held=held)) is None:
        return known
    cause, message = failure[0], failure[1][:MESSAGE_LIMIT]
    if known and not known.superseded and (known.reason, known.message) == (cause, message):
        return known
    return FailedStart(time=now, reason=cause, message=message, revision=revision)


def in_force(record: FailedStart | None) -> FailedStart | None:
    """The record, unless the spec has changed since."""
    return None if record is None or record.superseded else record


def _revision(facts: Facts) -> str:
    runtime = facts.plan.runtime.metadata
    return sha256(f"{generation_of(facts.service)} {runtime.uid} {runtime.generation}".encode()).hexdigest()[
        :12
    ]


def _failure(facts: Facts, judgment: Judgment, found: Finding, *, held: bool) -> tuple[str, str] | None:
    """Reason and message, if this pass shows that a start has failed."""
    backend = judgment.backend
    known = facts.status.failed_start
    before = failure_of(facts.status)
    if facts.status.refused_pod:
        before = None  # it needs no record, because it shows for as long as its rule holds
    if before and (
        before.reason not in _START_FAILURES or before.observed_generation != generation_of(facts.service)
    ):
        before = None
    # What happened before the last record, or before the spec changed, is no news.
    since = datetime.fromisoformat(known.time) if known else None
    if found.reason in _START_FAILURES:
        lasting = before is not None and _age(facts, before.last_transition_time, since) >= FAILURE_DELAY
        refused = lasting and judgment.demanded and not (backend.trying or judgment.downloading)
        return (
            (found.reason, found.message) if (refused and not in_force(known)) or judgment.cut_off else None
        )
    at_zero = not (backend.desired or backend.ready or backend.pods)
    recorded = known is not None and not known.superseded and before and before.message == known.message
    if at_zero and before and not facts.status.replicas and not recorded:
        return before.reason, before.message
    if found.hard or held or not _timed_out(facts, judgment, since, at_zero=at_zero):
        return None
    # At zero the Pod has gone, and the last status says what it was doing.
    ready = find_condition(facts.status.conditions, ConditionType.READY)
    last = ready if at_zero and ready and ready.reason in _WAITS else found
    # More time does not help a Pod for which no node is coming.
    unplaced = last.reason == ObservationReason.SCHEDULING_DELAYED
    what = "no replica got a node" if unplaced else "no replica became ready within scaling.activationTimeout"
    return ObservationReason.START_FAILED, f"{what}: {last.message}"


def _timed_out(facts: Facts, judgment: Judgment, since: datetime | None, *, at_zero: bool) -> bool:
    """Whether requests have waited in vain for a start that was free to go ahead."""
    status, record = facts.status, facts.status.last_activation
    queued = status.turn is not None or waits_for_device(status.standby) or missed_turn(facts, judgment.turns)
    queued = queued or is_passing(facts.pod_wait or status.pod_wait)
    if judgment.downloading or queued or facts.plan.override.asleep:
        return False
    if (
        record is None
        or record.outcome is not ActivationOutcome.IN_PROGRESS
        or record.waits_for is StartWait.WEIGHTS
    ):
        return False
    begun = max(filter(None, (datetime.fromisoformat(record.requested), since, facts.now - RECENT)))
    if any(each.outcome == "expired" and each.ended and each.ended > begun for each in facts.activations):
        return True
    # The gateways may be out of reach, or the service at zero before they are asked again.
    timeout = facts.plan.scaling.activation_timeout.seconds
    start = (record.node_requested and (record.started or record.scheduled)) or record.requested
    return at_zero and not judgment.demanded and _age(facts, start, since) >= timeout


def _age(facts: Facts, time: str, not_before: datetime | None) -> float:
    return (facts.now - max(filter(None, (datetime.fromisoformat(time), not_before)))).total_seconds()
