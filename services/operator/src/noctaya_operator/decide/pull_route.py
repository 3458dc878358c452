"""Has a failed pull of an OCI artifact tried without the proxy, and then with it again.

ORAS can't fall back by itself, and its errors don't tell a proxy's outage from a registry that only a direct
connection reaches. So the two routes take turns, and no choice outlasts the Job or the replica.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason

from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.kube.objects import Object, annotations_of, key_of, labels_of
from noctaya_operator.kube.pods import INIT, active, container_statuses, state_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef

_BYPASSED: Final = (None, "*", "*", None)
"""The hosts to reach directly, by the number of failures. Each route gets two turns in a row, because an
attempt may start before its annotation arrives. The first and the last Pod of a Job use the proxy."""
_JOB_UID: Final = "batch.kubernetes.io/controller-uid"


def route_pulls(pods: Sequence[Object]) -> Iterator[Write]:
    """Yield the patches that choose the route of each Pod's next pull."""
    for pod in filter(active, pods):
        # A Job tries again in a new Pod, and a replica restarts the container.
        job = labels_of(pod).get(_JOB_UID)
        attempts = [each for each in pods if labels_of(each).get(_JOB_UID) == job] if job else [pod]
        hosts = _BYPASSED[sum(map(_failed_pulls, attempts)) % len(_BYPASSED)]
        if hosts != annotations_of(pod).get(names.ANNOTATION_NO_PROXY):
            patch = {"metadata": {"annotations": {names.ANNOTATION_NO_PROXY: hosts}}}
            ref = ObjectRef(PODS, key_of(pod))
            yield Write(Verb.PATCH, ref, StepReason.APPLY_PREWARM_JOB, patch, optional=True)


def _failed_pulls(pod: Object) -> int:
    for status in container_statuses(pod, INIT):
        if status.get("name") == names.CONTAINER_PULL_OCI_MODEL:
            latest = "lastState" if state_of(status, "waiting") else "state"
            ended = state_of(status, "terminated", latest) or {}
            has_failed = bool(ended.get("exitCode"))
            return int(status.get("restartCount") or 0) + has_failed
    return 0
