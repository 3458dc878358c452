"""Whether autoscaling works, from the ScaledObject's own conditions and the autoscaler KEDA made for it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from itertools import chain
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ObservationReason, Reason
from noctaya_core.scaling.by_load import scales_by_load

from noctaya_operator.cluster.conditions import Verdict
from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.turns import warm_limit
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, key_of
from noctaya_operator.plan.autoscaling import keda_fails, lacks_only_metric, paused_above_zero, paused_by

SILENCE: Final = 60.0
"""Seconds after which a KEDA that has said nothing of a new ScaledObject does not care for it."""
RESTART: Final = 30.0
"""Seconds for which KEDA's operator may be away, as for a restart, before a status says so."""
_NO_METRIC: Final = "FailedGetExternalMetric"
"""An autoscaler's reason, whether the metrics API is missing, is down or belongs to another adapter."""
_FAILED_POLL: Final = frozenset({"TriggerError", "PartialTriggerError"})
"""KEDA's reasons for a scaler that doesn't answer. The second is for a service that is active even so."""


def judge_autoscaling(facts: FrontendFacts, scaled_object: Object | None, *, held: bool) -> Verdict:
    """Make the condition AutoscalingReady for this ScaledObject, which may be about to be written.

    `held` says that the operator pauses the ScaledObject itself.
    """
    trouble = image_trouble(facts)
    if scaled_object is None:
        message = f"waiting for a ready Pod of Deployment {_scaler(facts)} before creating the ScaledObject"
        return Verdict(False, Reason.SCALER_NOT_READY, f"{message}: {trouble}" if trouble else message)
    held = held or facts.plan.override.asleep or names.ANNOTATION_TURN in annotations_of(scaled_object)
    of_keda = _keda_faults(scaled_object, held=held, silence=silence_of(scaled_object, facts.now))
    faults = chain(_outage(facts), of_keda, _hpa_faults(facts.hpa), _metric_faults(facts, scaled_object))
    for reason, message in faults:
        return Verdict(False, reason, f"{message}; {trouble}" if trouble else message)
    parts = (f"ScaledObject {key_of(scaled_object).name} is applied", warm_limit(facts), trouble)
    return Verdict(True, Reason.SCALED_OBJECT_APPLIED, "; ".join(filter(None, parts)))


def _scaler(facts: FrontendFacts) -> str:
    """Name the Deployment that has yet to answer KEDA."""
    plan = facts.plan
    if plan.placement.gateway is not None and not plan.placement.step.own_scaler:
        return names.shared_scaler_name(plan.placement.gateway.name)
    awaits_gateway = facts.scaler_answers and not facts.may_attach(plan)
    return (plan.names.scaler if plan.aggregated and not awaits_gateway else plan.names.gateway).key.name


def image_trouble(facts: FrontendFacts) -> str:
    """Which image of a gateway or scaler can't be pulled or run, and what to set; empty when all can."""
    found = [
        pod_symptom(pod, container=name)
        for pod in (*facts.gateway_pods, *facts.active_pods(names.LABEL_SCALER))
        for name in (names.CONTAINER_GATEWAY, names.CONTAINER_SCALER)
    ]
    missing = [entry for entry in found if entry.reason is ObservationReason.IMAGE_PULL_FAILED]
    return min(missing).message if missing else ""


def _outage(facts: FrontendFacts) -> Iterator[tuple[Reason, str]]:
    if facts.keda_outage is not None and outage_shows_in(facts) is None:
        cause = f"KEDA's operator {facts.keda_outage.deployment} has no ready Pod"
        yield Reason.KEDA_OPERATOR_DOWN, f"{cause}; requests for a sleeping model wait until it is back"


def outage_shows_in(facts: FrontendFacts) -> float | None:
    """Count the seconds after which an outage of KEDA's operator is reported; None if it is, or is over."""
    shown = condition_of(facts.service, ConditionType.AUTOSCALING_READY)
    if facts.keda_outage is None or shown.get("reason") == Reason.KEDA_OPERATOR_DOWN:
        return None
    left = RESTART - (facts.now - facts.keda_outage.since).total_seconds()
    return left if left > 0 else None


def _keda_faults(scaled_object: Object, *, held: bool, silence: float | None) -> Iterator[tuple[Reason, str]]:
    name = f"ScaledObject {key_of(scaled_object).name}"
    ready, fallback = condition_of(scaled_object, "Ready"), condition_of(scaled_object, "Fallback")
    if (not held or paused_above_zero(scaled_object)) and (annotation := paused_by(scaled_object)):
        yield Reason.SCALED_OBJECT_PAUSED, f"{name} is paused by its annotation {annotation}"
    if silence is not None and silence >= SILENCE:
        cause = "its operator is down, or watches other namespaces only"
        yield Reason.SCALED_OBJECT_NOT_READY, f"KEDA has not reconciled {name}: {cause}"
    fails = keda_fails(scaled_object) or ready.get("reason") in _FAILED_POLL
    if fails and not held and silence is None:
        yield Reason.SCALED_OBJECT_NOT_READY, f"KEDA reports {name} as not ready: {_message_of(ready)}"
    if fallback.get("status") == "True":
        yield Reason.FALLBACK_METRIC, f"KEDA scales {name} by a fallback: {_message_of(fallback)}"


def _hpa_faults(hpa: Object | None) -> Iterator[tuple[Reason, str]]:
    if hpa is None:
        return
    name = f"HorizontalPodAutoscaler {key_of(hpa).name}"
    kinds = sorted({str(metric.get("type")) for metric in (hpa.get("spec") or {}).get("metrics") or ()})
    if kinds and "External" not in kinds:
        message = f"{name} scales by {', '.join(kinds)} and not by the demand of the service"
        yield Reason.FALLBACK_METRIC, message
    for kind in ("AbleToScale", "ScalingActive"):
        condition = condition_of(hpa, kind)
        # Scaling is disabled at zero replicas; KEDA itself starts the first one.
        is_disabled = condition.get("reason") == "ScalingDisabled"
        if condition.get("status") == "False" and not is_disabled and condition.get("reason") != _NO_METRIC:
            yield Reason.HPA_NOT_READY, f"{name}: {_message_of(condition)}"


def _metric_faults(facts: FrontendFacts, scaled_object: Object) -> Iterator[tuple[Reason, str]]:
    """Report a missing metric, but only for a service that needs it."""
    if not scales_by_load(minimum=facts.plan.scaling.min, maximum=facts.plan.max_replicas):
        return
    active = condition_of(facts.hpa, "ScalingActive")
    if active.get("reason") == _NO_METRIC:
        cause = _message_of(active).rpartition("}: ")[2]  # what comes before is the metric's selector
    elif lacks_only_metric(scaled_object):
        cause = _message_of(condition_of(scaled_object, "Ready"))
    else:
        return
    yield Reason.HPA_NOT_READY, f"it can't scale out, because its autoscaler gets no metric: {cause}"


def silence_of(scaled_object: Object | None, now: datetime) -> float | None:
    """Seconds for which KEDA has said nothing of a ScaledObject; None once it has, or there is none.

    A failed poll in the first minute does not count: a new scaler answers UNAVAILABLE until every gateway has
    reported, and the service would turn unready right after its installation.
    """
    if scaled_object is None:
        return None
    answered = (scaled_object.get("status") or {}).get("conditions")
    if answered and condition_of(scaled_object, "Ready").get("reason") not in _FAILED_POLL:
        return None
    age = (now - datetime.fromisoformat(scaled_object["metadata"]["creationTimestamp"])).total_seconds()
    return None if answered and age >= SILENCE else age


def silence_ends_in(scaled_object: Object | None, now: datetime) -> float | None:
    """Count the seconds after which KEDA's silence counts as a failure."""
    silence = silence_of(scaled_object, now)
    return SILENCE - silence if silence is not None and silence < SILENCE else None


def _message_of(condition: Mapping[str, Any]) -> str:
    return str(condition.get("message") or condition.get("reason") or "no reason given")
