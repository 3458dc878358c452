"""Tells when a full quota is no failure, because the service's old replica is about to free its share."""

from __future__ import annotations

from typing import Final

from noctaya_api.conditions import ObservationReason
from noctaya_core.cluster.quotas import is_quota_full

from noctaya_operator.cluster.conditions import failure_of
from noctaya_operator.cluster.symptoms import BackendState
from noctaya_operator.facts.contenders import may_run
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.admission import replica_failure
from noctaya_operator.kube.objects import deleting
from noctaya_operator.render.backend import surges

NEXT_ATTEMPT: Final = 60.0
"""Seconds after a replica has gone in which its Deployment may still show the earlier refusal."""


def awaits_own_share(facts: Facts, backend: BackendState) -> bool:
    """Tell whether an old replica will be stopped for the refused Pod, is stopping, or has just gone."""
    shown = failure_of(facts.status)
    if not _is_refused(facts) or (shown is not None and shown.reason == ObservationReason.QUOTA_EXCEEDED):
        return False
    if backend.rolling and backend.serving and surges(backend.deployment or {}):
        return True
    is_stopping = any(deleting(pod) and may_run(pod, facts.now) for pod in facts.engines)
    return is_stopping or next_attempt_in(facts) is not None


def next_attempt_in(facts: Facts) -> float | None:
    """Count the seconds until a refusal can no longer be older than the end of a replica."""
    was_waiting = facts.status.pod_wait is not None  # a new operator takes its own start for a removal
    if facts.replica_removed is None or not (was_waiting and _is_refused(facts)):
        return None
    left = NEXT_ATTEMPT - (facts.now - facts.replica_removed).total_seconds()
    return left if left > 0 else None


def _is_refused(facts: Facts) -> bool:
    return is_quota_full(replica_failure(facts.deployment or {}))
