"""What an engine said before it crashed or was replaced, which the status keeps while it matters."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_api.v1alpha1.llmservice_status import EngineFailure

from noctaya_operator.cluster.crashes import failed_to_start
from noctaya_operator.cluster.symptoms import RESTARTS
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.intent.repair import with_log
from noctaya_operator.kube.objects import Object, condition_of, key_of, time_of
from noctaya_operator.kube.pods import container_runs, container_status, is_ready

STABLE_AFTER: Final = 600.0
"""Seconds for which an engine has to be ready until its crashes are over. The kubelet waits about as long."""


def last_failure(
    before: EngineFailure | None, found: EngineFailure | None, pods: Sequence[Object], now: datetime
) -> EngineFailure | None:
    """The field's next value. A Pod that fails to start in the same way again causes no write."""
    if found is not None:
        return _with_restarts(before if before and _repeats(before, found) else found, pods)
    if before is None or unstable_for(before, pods, now):
        return before
    failed = datetime.fromisoformat(before.time)
    for pod in filter(is_ready, pods):
        ready = time_of(condition_of(pod, "Ready").get("lastTransitionTime"))
        if key_of(pod).name == before.pod or ready is None or ready >= failed:
            return None
    return before


def shown_repair(facts: FrontendFacts, repair: RepairStatus | None) -> RepairStatus | None:
    """Make `status.repair` from the record, which lacks the log of the engine that was replaced."""
    if repair is None or repair.replaced is None:
        return repair
    pod = repair.replaced.pod
    shown = facts.status.repair.replaced if facts.status.repair else None
    kept = shown.log if shown and shown.pod == pod else None
    return with_log(repair, kept or facts.engine_logs.get(pod) or None)


def unstable_for(failure: EngineFailure | None, pods: Sequence[Object], now: datetime) -> float | None:
    """Count the seconds for which repeated crashes still show, although their Pod is ready again."""
    if failure is None or not failure.restarts or (pod := _pod_of(failure, pods)) is None:
        return None
    since = time_of(condition_of(pod, "Ready").get("lastTransitionTime"))
    left = STABLE_AFTER - (now - since).total_seconds() if since else 0
    return left if left > 0 else None


def _repeats(before: EngineFailure, found: EngineFailure) -> bool:
    if (before.pod, before.exit_code) != (found.pod, found.exit_code):
        return False
    return before.message == found.message or bool(before.log and not found.log)


def _with_restarts(failure: EngineFailure, pods: Sequence[Object]) -> EngineFailure:
    """Count the restarts of an engine that crashed while it was ready. Only an unready Pod shows that."""
    pod = _pod_of(failure, pods)
    if pod is None or not condition_of(pod, "Ready") or failed_to_start(pod):
        return failure
    restarts = int(container_status(pod, names.CONTAINER_SERVING).get("restartCount") or 0)
    if not container_runs(pod, names.CONTAINER_SERVING):
        restarts += 1
    return failure.model_copy(update={"restarts": restarts}) if restarts >= RESTARTS else failure


def _pod_of(failure: EngineFailure, pods: Sequence[Object]) -> Object | None:
    return next((pod for pod in pods if key_of(pod).name == failure.pod), None)
