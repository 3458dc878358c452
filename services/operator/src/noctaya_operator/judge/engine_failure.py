"""`status.lastFailure`: what an engine said when it ended by itself.

That text is untrusted. It goes into this field only, and never into a condition, because conditions become
Events and notices, which gateways show to their clients.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import EngineFailure
from noctaya_core.engine.errors import CAUSES, error_line, known_cause, log_excerpt

from noctaya_operator.judge.diagnose import RESTARTS, BackendState, Finding, finding
from noctaya_operator.kube.objects import Key, Object, condition_of, key_of, labels_of, time_of
from noctaya_operator.kube.pods import container_runs, container_status, is_ready, state_of

OUT_OF_MEMORY: Final = "OOMKilled"
STABLE_AFTER: Final = 600.0
"""Seconds for which an engine has to be ready until its crashes are over. The kubelet waits about as long."""
PERMANENT: Final = frozenset(cause.name for cause in CAUSES if cause.permanent)
_CRASHES: Final = (ObservationReason.CRASH_LOOP_BACK_OFF, ObservationReason.CONTAINER_RESTARTING)


@dataclass(frozen=True, kw_only=True)
class Crash:
    """One end of an engine's container, as its Pod shows it."""

    pod: Key
    time: datetime
    exit_code: int
    reason: str
    message: str
    """The container runtime's words, as when the command does not exist."""
    previous: bool
    """Whether the Pod has gone on to another container."""
    is_first: bool
    """Whether it was the Pod's first container, which the kubelet restarts without a back-off."""


def last_crash(pods: Iterable[Object]) -> Crash | None:
    """The latest end of an engine that has not loaded since, in these active Pods."""
    return max(_crashes(pods), key=lambda crash: (crash.time, crash.pod), default=None)


def engine_started(pod: Object) -> bool:
    """Whether the engine has loaded its model. A supervisor passes the startup probe before that."""
    started = container_status(pod, names.CONTAINER_SERVING).get("started") is True
    return started and (names.LABEL_STANDBY not in labels_of(pod) or is_ready(pod))


def failed_to_start(pod: Object) -> bool:
    """Whether the Pod has not been ready since before the start of an engine that has ended."""
    status = container_status(pod, names.CONTAINER_SERVING)
    end = state_of(status, "terminated") or state_of(status, "terminated", "lastState") or {}
    began, unready = (
        time_of(end.get("startedAt")),
        time_of(condition_of(pod, "Ready").get("lastTransitionTime")),
    )
    return not is_ready(pod) and began is not None and unready is not None and unready <= began


def engine_failure(crash: Crash, log: str, *, unreadable: str = "") -> EngineFailure:
    """The record of a crash. `unreadable` says why there is no log."""
    line = error_line(log) or error_line(crash.message)
    cause, silence = known_cause(line), unreadable or "it printed nothing"
    name, remedy = (cause.name, cause.remedy) if cause else (None, None)
    if crash.reason == OUT_OF_MEMORY:
        line, name, remedy = "it was killed for lack of memory", OUT_OF_MEMORY, "raise resources.memory"
    return EngineFailure(
        time=time_text(crash.time),
        pod=crash.pod.name,
        exit_code=crash.exit_code,
        message=line or silence,
        cause=name,
        remedy=remedy,
        log=log_excerpt(log) or None,
    )


def is_hopeless(failure: EngineFailure | None, backend: BackendState) -> bool:
    """Say whether a start has failed for a cause that a restart would meet again, and no engine runs."""
    if failure is None or failure.cause not in PERMANENT or backend.rolling:
        return False
    if any(container_runs(pod, names.CONTAINER_SERVING) for pod in backend.pods):
        return False
    return any(key_of(pod).name == failure.pod and failed_to_start(pod) for pod in backend.pods)


def with_cause(found: Finding, failure: EngineFailure | None, backend: BackendState) -> Finding:
    """Name the known cause of a crash. The remedy is our own text, so clients may read it."""
    if is_hopeless(failure, backend):
        found = min(found, finding(ObservationReason.CRASH_LOOP_BACK_OFF, ""))
    if failure is None or not failure.remedy or found.reason not in _CRASHES:
        return found
    ending = f"ended with exit code {failure.exit_code}: {failure.remedy}"
    return found._replace(message=f"container {names.CONTAINER_SERVING} of Pod {failure.pod} {ending}")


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


def _crashes(pods: Iterable[Object]) -> Iterator[Crash]:
    for pod in pods:
        status = container_status(pod, names.CONTAINER_SERVING)
        current = state_of(status, "terminated")
        end = current or state_of(status, "terminated", "lastState")
        runs_again = container_runs(pod, names.CONTAINER_SERVING)
        loaded = is_ready(pod) or (engine_started(pod) and current is None)
        if end and not loaded and (time := time_of(end.get("finishedAt"))) is not None:
            yield Crash(
                pod=key_of(pod),
                time=time,
                exit_code=int(end.get("exitCode") or 0),
                reason=str(end.get("reason") or ""),
                message=str(end.get("message") or ""),
                previous=current is None,
                is_first=int(status.get("restartCount") or 0) == (1 if runs_again else 0),
            )
