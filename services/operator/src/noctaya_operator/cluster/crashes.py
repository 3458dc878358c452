"""How an engine's container has ended, and what it said then.

That text is untrusted. It goes only into `status.lastFailure`, and never into a condition, because conditions
become Events and notices, which gateways show to their clients.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import EngineFailure
from noctaya_core.engine.errors import Cause, error_line, known_cause, log_excerpt

from noctaya_operator.kube.objects import Key, Object, condition_of, key_of, labels_of, time_of
from noctaya_operator.kube.pods import container_runs, container_status, is_ready, state_of

OUT_OF_MEMORY: Final = "OOMKilled"
_START_ERRORS: Final = frozenset({"StartError", "ContainerCannotRun"})


@dataclass(frozen=True, kw_only=True, order=True)
class Crash:
    """One end of an engine's container, as its Pod shows it. The later one is the greater."""

    time: datetime
    pod: Key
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
    return max(_crashes(pods), default=None)


def engine_started(pod: Object) -> bool:
    """Whether the engine has loaded its model. A supervisor passes the startup probe before that."""
    started = container_status(pod, names.CONTAINER_SERVING).get("started") is True
    return started and (names.LABEL_STANDBY not in labels_of(pod) or is_ready(pod))


def is_loaded(pod: Object) -> bool:
    """Tell whether a replica may have requests in flight, even if its readiness probe fails."""
    return is_ready(pod) or engine_started(pod)


def failed_to_start(pod: Object) -> bool:
    """Tell whether a Pod's engine could not be started, or has ended without ever being ready."""
    if is_ready(pod):
        return False
    status = container_status(pod, names.CONTAINER_SERVING)
    end = state_of(status, "terminated") or state_of(status, "terminated", "lastState") or {}
    # Such a container has never run, so its `startedAt` lies in 1970.
    if end.get("reason") in _START_ERRORS or creation_failure(pod):
        return True
    began = time_of(end.get("startedAt"))
    unready = time_of(condition_of(pod, "Ready").get("lastTransitionTime"))
    return began is not None and unready is not None and unready <= began


def creation_failure(pod: Object) -> Cause | None:
    """Find the known cause for which the engine's container can't be created. That leaves no crash."""
    waiting = state_of(container_status(pod, names.CONTAINER_SERVING), "waiting") or {}
    if waiting.get("reason") != "CreateContainerError":
        return None
    return known_cause(str(waiting.get("message") or ""))


def engine_failure(crash: Crash, log: str, *, unreadable: str = "") -> EngineFailure:
    """The record of a crash. `unreadable` says why there is no log."""
    line = error_line(log) or error_line(crash.message)
    cause = known_cause(line) or known_cause(crash.message)
    silence = unreadable or "it printed nothing"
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
