"""What the caches say of a service that has accelerators, waits for some, or has just given them up."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, Final

from noctaya_api import names
from noctaya_api.keep import KeepError, keep_of
from noctaya_api.quantity import parse_quantity
from noctaya_api.schedules import ScheduleError, agenda_at, parse_schedules
from noctaya_api.turns import Contender, Turn
from noctaya_api.v1alpha1.llmservice_scaling import Scaling
from pydantic import ValidationError

from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    condition_holds,
    condition_of,
    deleting,
    key_of,
    labels_of,
)
from noctaya_operator.report.autoscaling_state import paused_by

LATE: Final = 30.0
"""Seconds after its grace in which a Pod must be gone; later its node is taken for lost."""


def takes_accelerators(pod: Object) -> bool:
    """Whether a Pod is a replica of a service, with accelerators."""
    return bool(pod["spec"].get("devices")) and names.LABEL_RUNTIME in labels_of(pod)


def lacks_accelerators(pod: Object) -> bool:
    """Whether no node has enough of them for a Pod."""
    scheduled = condition_of(pod, "PodScheduled")
    unschedulable = scheduled.get("status") == "False" and scheduled.get("reason") == "Unschedulable"
    wanted = accelerators_of(pod)
    return (
        unschedulable
        and not deleting(pod)
        and wanted is not None
        and f"Insufficient {wanted[0]}" in str(scheduled.get("message"))
    )


def inactive(scaled_object: Object) -> bool:
    """Whether KEDA found no demand at its last look."""
    return condition_of(scaled_object, "Active").get("status") == "False"


def contender_of(
    service: Object,
    pods: Sequence[Object],
    scaled_object: Object,
    *,
    turn: Turn | None,
    gone_since: float | None,
    idle: bool,
    now: datetime,
) -> Contender | None:
    """The facts about one service; None when its spec can't be read.

    `pods` are its unfinished replicas with accelerators. `idle` says that KEDA has found it idle for a while.
    """
    try:
        scaling = Scaling.model_validate((service.get("spec") or {}).get("scaling") or {})
    except ValidationError:
        return None
    resource, amount = next((wanted for pod in pods if (wanted := accelerators_of(pod))), ("", 1))
    placed = [pod for pod in pods if pod["spec"].get("nodeName") and not deleting(pod)]
    demanded = not inactive(scaled_object)
    awake = _kept_awake(service, now) or _scheduled_awake(scaling, now)
    lacking = [pod for pod in pods if lacks_accelerators(pod)]
    waits = scaling.turns and (demanded or awake) and not placed and bool(lacking)
    ending = [pod for pod in pods if deleting(pod)]
    held = [_time(pod, "PodScheduled") for pod in placed]
    ready = [_time(pod, "Ready") for pod in placed if condition_holds(pod, "Ready")]
    held_since = min(held, default=now.timestamp())
    last_active = (scaled_object.get("status") or {}).get("lastActiveTime")
    idle_since = _timestamp(last_active, held_since) if idle else None
    return Contender(
        name=str(key_of(service)),
        resource=resource,
        amount=amount,
        priority=scaling.priority,
        waiting_since=min(_time(pod, "PodScheduled") for pod in lacking) if waits else None,
        holds=_by_node(placed),
        frees=_by_node(ending),
        frees_until=max((_gone_by(pod) for pod in ending), default=math.inf),
        held_since=held_since,
        serving_since=min(ready, default=None),
        idle_since=idle_since,
        pinned=not scaling.turns or awake or (turn is None and bool(paused_by(scaled_object))),
        always_on=scaling.min > 0,
        drains=all(pod["spec"].get("drains") for pod in placed),
        min_run=scaling.min_run_time.seconds,
        max_wait=scaling.max_wait.seconds,
        start_limit=scaling.activation_timeout.seconds,
        turn=turn,
        gone_since=gone_since,
    )


def _kept_awake(service: Object, now: datetime) -> bool:
    try:
        keep = keep_of(annotations_of(service))
    except KeepError:
        return False
    return keep is not None and not keep.asleep and keep.holds(now)


def _scheduled_awake(scaling: Scaling, now: datetime) -> bool:
    try:
        return agenda_at(parse_schedules(scaling.schedules), now).minimum > 0
    except ScheduleError:
        return False


def accelerators_of(pod: Object) -> tuple[str, int] | None:
    """Kind and number of those that a Pod takes. Of several devices the first by name counts: the others,
    such as network adapters, are what a webhook of the cluster has added."""
    devices = (pod.get("spec") or {}).get("devices") or {}
    if not devices:
        return None
    name = min(devices)
    amount = str(devices[name])
    return name, int(amount) if amount.isdecimal() else int(parse_quantity(amount))


def _gone_by(pod: Object) -> float:
    """When a Pod that ends must be gone; its `deletionTimestamp` has the grace in it."""
    return _timestamp(pod["metadata"].get("deletionTimestamp"), math.inf) + LATE


def _by_node(pods: Iterable[Object]) -> dict[str, int]:
    found: Counter[str] = Counter()
    for pod in pods:
        if pod["spec"].get("nodeName") and (taken := accelerators_of(pod)):
            found[pod["spec"]["nodeName"]] += taken[1]
    return dict(found)


def _time(pod: Object, condition: str) -> float:
    """When a condition changed last; the Pod's creation where it does not say."""
    created = _timestamp(pod["metadata"].get("creationTimestamp"), 0.0)
    return _timestamp(condition_of(pod, condition).get("lastTransitionTime"), created)


def _timestamp(text: Any, otherwise: float) -> float:
    try:
        return datetime.fromisoformat(str(text)).timestamp()
    except ValueError:
        return otherwise
