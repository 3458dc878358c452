"""Decides which of Kueue's labels the engine's Deployment has. Pure.

They change only at zero replicas: a change would restart a running engine, and Kueue's webhook refuses most
changes while a replica is ready. That webhook never lets a label be removed, so the Deployment is replaced.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from noctaya_operator.cluster.drift import owned_fields
from noctaya_operator.intent.adoption import runs
from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.room.requests import KUEUE_QUEUE
from noctaya_operator.watched import Watched

LABELS: Final = (KUEUE_QUEUE, "kueue.x-k8s.io/priority-class", "kueue.x-k8s.io/max-exec-time-seconds")


def kueue_labels(watched: Watched) -> Mapping[str, str]:
    """Pick the service's labels for Kueue, or while the engine runs those that it was started with."""
    live = watched.deployment
    return _applied(live) if live is not None and runs(live) else _asked(watched.service)


def kueue_notes(watched: Watched) -> tuple[str, ...]:
    """Tell the status that a change of the labels has not reached the engine."""
    waits = "the change of Kueue's labels takes effect when the service next has no replica"
    return (waits,) if kueue_labels(watched) != _asked(watched.service) else ()


def loses_kueue_label(desired: Object, live: Object) -> bool:
    """Tell whether an apply would remove one of Kueue's labels from a Deployment."""
    return not _applied(live).keys() <= labels_of(desired).keys()


def _asked(obj: Object) -> dict[str, str]:
    return {name: value for name, value in labels_of(obj).items() if name in LABELS}


def _applied(deployment: Object) -> dict[str, str]:
    """Pick the labels that the operator has set, and not a user or Kueue's webhook."""
    owned = owned_fields(deployment).get("f:metadata", {}).get("f:labels", {})
    return {name: value for name, value in _asked(deployment).items() if f"f:{name}" in owned}
