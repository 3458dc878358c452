"""Decides the annotations that keep node autoscalers from evicting a Pod while it works. Pure.

Karpenter and the Cluster Autoscaler read them from the live Pod, so they come and go without a restart.
"""

from __future__ import annotations

import math
from typing import Final

from noctaya_api import names

from noctaya_operator.cluster.crashes import failed_to_start
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, labels_of, time_of
from noctaya_operator.kube.pods import INIT, MAIN, active, container_statuses, is_ready, node_of, state_of
from noctaya_operator.render.backend import BEFORE_START
from noctaya_operator.render.metadata import MARKS, SAFE_VOLUMES

NEVER: Final = -math.inf
"""The end of the work of an idle Pod. Work whose end is not known yet ends at `math.inf`."""

_STARTING: Final = {None, "ContainerCreating", "PodInitializing"}


def works_until(pod: Object, deployment: Object | None, *, requests_until: float) -> float:
    """Find the Unix time up to which the Pod of an engine or of a download counts as working.

    An engine that is not ready counts as loading, but not in a crash loop and not beyond its progress
    deadline. Requests don't prolong that, or clients that retry would keep the node of a broken engine.
    """
    if not active(pod) or not node_of([pod]) or _stuck(pod):
        return NEVER
    if names.LABEL_RUNTIME not in labels_of(pod):
        return math.inf  # the Job has a deadline
    if is_ready(pod):
        return requests_until
    if failed_to_start(pod):
        return NEVER
    condition = condition_of(pod, "Ready") or condition_of(pod, "PodScheduled")
    since = time_of(condition.get("lastTransitionTime"))
    deadline = ((deployment or {}).get("spec") or {}).get("progressDeadlineSeconds") or BEFORE_START
    return since.timestamp() + int(deadline) if since else NEVER


def _stuck(pod: Object) -> bool:
    """Tell whether a container waits after a failure, such as a crash or a failed pull."""
    states = (state_of(status, "waiting") or {} for status in container_statuses(pod, INIT, MAIN))
    return any(state.get("reason") not in _STARTING for state in states)


def is_marked(pod: Object) -> bool:
    """Tell whether the Pod has marks that an operator has set."""
    return names.ANNOTATION_PROTECTED_BY in annotations_of(pod)


def mark_changes(pod: Object, *, working: bool) -> dict[str, str | None]:
    """Find the annotations to set or to remove. A mark that the operator has not set stays as it is."""
    present = annotations_of(pod)
    listed = present.get(names.ANNOTATION_PROTECTED_BY, "").split(",")
    ours = [
        name for name in MARKS if name not in present or (name in listed and present[name] == MARKS[name])
    ]
    wanted = {name: MARKS[name] if working else None for name in ours}
    wanted[names.ANNOTATION_PROTECTED_BY] = ",".join(ours) if working and ours else None
    return {name: value for name, value in wanted.items() if present.get(name) != value}


def volume_changes(pod: Object) -> dict[str, str | None]:
    """Find the annotation that lets the Cluster Autoscaler evict an idle engine that has host paths."""
    paths = pod["spec"].get("ownHostPaths")
    if not paths or SAFE_VOLUMES in annotations_of(pod) or not node_of([pod]):
        return {}
    return {SAFE_VOLUMES: ",".join(paths)}
