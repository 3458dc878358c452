"""What turns need to know about one service, from its objects and its gateways' reports."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api.conditions import ConditionType, ObservationReason, WaitCause
from noctaya_api.keep import KeepError, keep_of
from noctaya_api.v1alpha1.llmservice_copies import CopyState
from noctaya_api.v1alpha1.llmservice_scaling import Scaling
from noctaya_api.v1alpha1.llmservice_status import ActivationRecord, LLMServiceStatus
from noctaya_core.scaling.keep_warm import usual_stay, warm_stay
from noctaya_core.scaling.schedules import ScheduleError, agenda_at, parse_schedules
from noctaya_core.turns import Turn
from pydantic import ValidationError

from noctaya_operator.cluster.conditions import records_of, stored_status
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    changed_at,
    condition_holds,
    condition_of,
    deleted_at,
    deleting,
)
from noctaya_operator.kube.pods import finished
from noctaya_operator.plan.autoscaling import last_active, paused_by_user
from noctaya_operator.plan.trial import is_on_trial

LOST_AFTER: Final = 30.0
"""Seconds after its grace period at which a Pod that is still there counts as being on a lost node."""
_STALLED: Final = frozenset(
    {ObservationReason.ENGINE_UNRESPONSIVE, ObservationReason.ENGINE_SILENT, ObservationReason.STREAM_SILENT}
)


@dataclass(frozen=True, kw_only=True)
class Policy:
    """How a service takes turns at present."""

    scaling: Scaling
    awake: int
    """The replicas that a pin or a schedule keeps."""
    last_start: ActivationRecord | None = None
    """With standby: its last cold start, which says how long the replica waited for its device."""
    stalled: bool = False
    """Whether its engine is unresponsive or a stream is silent."""
    awaits_node: bool = False
    """Whether an autoscaler is bringing a node for its Pod, so that no model in use has to stop."""
    on_trial: bool = False
    """Whether its replica exists only to try a revision."""


@dataclass(frozen=True, kw_only=True)
class Requests:
    """What the gateways of a service report together."""

    wanted: bool = False
    """Whether a client waits for a replica."""
    busy: bool = False
    idle_since: float = -math.inf
    """When the last request ended."""
    drained: str | None = None
    """The id of the turn that all of those that answer have drained for."""
    incomplete: bool = False
    """Whether one of them can't be asked, so that KEDA's view must stand in for it."""


@dataclass(frozen=True, kw_only=True)
class Observed:
    """Everything that is known of a service that has, wants or has just yielded room on a node."""

    name: str
    tenant: str
    policy: Policy
    scaled_object: Object
    placed: Sequence[Object]
    """Its unfinished Pods on nodes, terminating ones too."""
    unplaced: Object | None
    """The Pod that it has no room for."""
    serving_since: float | None
    """When the first of its present replicas was first ready. A failed probe does not make a new start."""
    requests: Requests
    inactive_since: float | None
    """Since when KEDA has found no demand."""
    turn: Turn | None

    @property
    def live(self) -> list[Object]:
        """Its placed Pods that are not terminating."""
        return [pod for pod in self.placed if not deleting(pod)]

    @property
    def asked(self) -> bool:
        """Whether a request, a pin or a schedule needs another replica."""
        wanted = self.requests.wanted or (self.requests.incomplete and self.inactive_since is None)
        return len(self.live) < max(wanted, self.policy.awake)

    @property
    def waits(self) -> bool:
        """Whether others are to yield to it. Demand that no client is behind does not count."""
        scaling = self.policy.scaling
        return scaling.turns and self.unplaced is not None and (self.asked or len(self.live) < scaling.min)


def awaits_node(service: Object) -> bool:
    """Read from an LLMService's status whether a node is coming for its engine."""
    wait = (service.get("status") or {}).get("podWait") or {}
    return wait.get("cause") == WaitCause.NODE_COMING and not wait.get("download")


def complete_copies(service: Object) -> list[str]:
    """Read from an LLMService's status which claims of its cache may be mounted."""
    cache = (service.get("status") or {}).get("cache") or {}
    return [each["claim"] for each in cache.get("copies") or () if each["state"] == CopyState.COMPLETE]


def policy_of(service: Object, now: datetime) -> Policy | None:
    """The policy of an LLMService; None if its `scaling` is invalid."""
    try:
        scaling = Scaling.model_validate((service.get("spec") or {}).get("scaling") or {})
    except ValidationError:
        return None
    try:
        keep = keep_of(annotations_of(service))
    except KeepError:
        keep = None
    if keep is not None and keep.holds(now) and keep.asleep:
        return Policy(scaling=scaling, awake=0)
    try:
        scheduled = agenda_at(parse_schedules(scaling.schedules), now).minimum
    except ScheduleError:
        scheduled = 0
    pinned = keep.replicas if keep is not None and keep.holds(now) else 0
    records = records_of(stored_status(LLMServiceStatus, service)) if scaling.standby is not None else []
    last_start = next((record for record in records if not record.resident), None)
    stalled = condition_of(service, ConditionType.DEGRADED).get("reason") in _STALLED
    return Policy(
        scaling=scaling,
        awake=max(pinned, scheduled),
        last_start=last_start,
        stalled=stalled,
        awaits_node=awaits_node(service),
        on_trial=is_on_trial(service),
    )


def warm_at(policy: Policy, scaled_object: Object, live: Sequence[Object]) -> float:
    """From when only `keepWarm` or a trial keeps the replicas, by KEDA's view; else infinite."""
    scaling = policy.scaling
    kept = scaling.min or policy.awake or paused_by_user(scaled_object)
    if kept or condition_holds(scaled_object, "Active"):
        return math.inf
    if policy.on_trial:
        return 0.0 if live else math.inf
    if not warm_stay(scaling):
        return math.inf
    placed = min((changed_at(pod, "PodScheduled") for pod in live), default=0.0)
    return max(placed, last_active_time(scaled_object)) + usual_stay(scaling)


def gone_by(pod: Object) -> float | None:
    """When a terminating Pod must be gone; None for any other. `deletionTimestamp` includes its grace."""
    end = deleted_at(pod)
    return end.timestamp() + LOST_AFTER if end else None


def may_run(pod: Object, now: datetime) -> bool:
    """Tell whether a Pod is neither finished nor on a lost node."""
    lost = gone_by(pod)
    return not finished(pod) and (lost is None or now.timestamp() < lost)


def last_active_time(scaled_object: Object) -> float:
    """Read the Unix time at which KEDA last saw demand; 0 for never."""
    return moment.timestamp() if (moment := last_active(scaled_object)) else 0.0


NO_TURNS: Final = Policy(scaling=Scaling(turns=False), awake=0)
