"""Conditions, as LLMServices, LLMGateways and InferenceRuntimes all have them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple, TypeVar

from noctaya_api.conditions import ConditionStatus, ConditionType, StepReason
from noctaya_api.v1alpha1.base import Condition
from noctaya_api.v1alpha1.llmservice_status import ActivationRecord, LLMServiceStatus
from pydantic import BaseModel, ValidationError

from noctaya_operator.kube.objects import Object, generation_of

MESSAGE_LIMIT: Final = 2048
"""Characters. The API allows 32768, and some messages quote what a Pod printed."""
FAILURE_DELAY: Final = 60.0
"""Seconds that a failure has to last before requests are refused for it and the object is Stalled."""
_SPEC_ERRORS: Final = frozenset(
    {StepReason.INVALID_SPEC, StepReason.MODEL_RESOLUTION, StepReason.INVALID_SCHEDULE}
)
"""Failures that time does not repair."""

S = TypeVar("S", bound=BaseModel)
K = TypeVar("K", bound=str)


class Verdict(NamedTuple):
    """A condition without its type and times."""

    holds: bool
    reason: str
    message: str


def stored_status(model: type[S], obj: Object) -> S:
    """The status of an object; an empty one when it has none or it can't be read."""
    try:
        return model.model_validate(obj.get("status") or {})
    except ValidationError:
        return model()


def find_condition(conditions: Iterable[Condition], kind: str) -> Condition | None:
    """The condition of a type."""
    return next((condition for condition in conditions if condition.type == kind), None)


def set_conditions(
    obj: Object, before: Iterable[Condition], verdicts: Mapping[K, Verdict | None], now: datetime
) -> list[Condition]:
    """The conditions of `obj` with these verdicts. None removes a condition; other types stay."""
    others = {condition.type: condition for condition in before}
    conditions = []
    for kind, verdict in verdicts.items():
        old = others.pop(kind, None)
        if verdict is None:
            continue
        status = ConditionStatus.TRUE if verdict.holds else ConditionStatus.FALSE
        since = old.last_transition_time if old and old.status is status else f"{now:%Y-%m-%dT%H:%M:%SZ}"
        conditions.append(
            Condition(
                type=kind,
                status=status,
                reason=verdict.reason,
                message=verdict.message[:MESSAGE_LIMIT],
                last_transition_time=since,
                observed_generation=generation_of(obj),
            )
        )
    return [*conditions, *others.values()]


def with_stalled(
    obj: Object,
    conditions: Iterable[Condition],
    failure: Verdict | None,
    now: datetime,
    *,
    final: bool = False,
) -> list[Condition]:
    """The conditions with Stalled: absent without a failure, and True once that is `final` or has lasted.

    Flux gives up on a Stalled object at once. So the condition is False for the first minute of a failure,
    and again for a minute after each change of the spec.
    """
    kind, conditions = ConditionType.STALLED, list(conditions)
    others, old = [each for each in conditions if each.type != kind], find_condition(conditions, kind)
    if failure is None:
        return others
    final = final or failure.reason in _SPEC_ERRORS
    former = [old] if old is not None and old.observed_generation == generation_of(obj) else []
    lasted = any(each.status is ConditionStatus.TRUE or _stalls_at(each) <= now for each in former)
    return [*others, *set_conditions(obj, former, {kind: failure._replace(holds=final or lasted)}, now)]


def stalls_in(conditions: Iterable[Condition], now: datetime) -> float | None:
    """Seconds until Stalled turns True; None if it is True or absent."""
    stalled = find_condition(conditions, ConditionType.STALLED)
    if stalled is None or stalled.status is ConditionStatus.TRUE:
        return None
    return max(0.0, (_stalls_at(stalled) - now).total_seconds())


def _stalls_at(stalled: Condition) -> datetime:
    return datetime.fromisoformat(stalled.last_transition_time) + timedelta(seconds=FAILURE_DELAY)


def failure_of(status: LLMServiceStatus) -> Condition | None:
    """The condition Degraded while it is True."""
    degraded = find_condition(status.conditions, ConditionType.DEGRADED)
    return degraded if degraded is not None and degraded.status is ConditionStatus.TRUE else None


def open_failure(status: LLMServiceStatus) -> str | None:
    """The reason of a failure that the service has not recovered from. A retry is not yet a recovery."""
    if degraded := failure_of(status):
        return degraded.reason
    return StepReason.PREWARM_FAILED if status.prewarm and status.prewarm.retry else None


def records_of(status: LLMServiceStatus) -> list[ActivationRecord]:
    """All activations of a status, newest first."""
    return list(filter(None, (status.last_activation, *status.recent_activations)))


def timestamp(moment: datetime) -> str:
    """RFC 3339 with milliseconds."""
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
