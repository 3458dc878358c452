"""Whether autoscaling works, from the ScaledObject's own conditions and the autoscaler KEDA made for it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from itertools import chain
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, Reason

from noctaya_operator.cluster.conditions import Verdict
from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.turns import warm_limit
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, key_of
from noctaya_operator.plan.autoscaling import paused_above_zero, paused_by

SILENCE: Final = 60.0
"""Seconds after which a KEDA that has said nothing of a new ScaledObject does not care for it."""


def judge_autoscaling(facts: FrontendFacts, scaled_object: Object | None, *, held: bool) -> Verdict:
    """Make the condition AutoscalingReady for this ScaledObject, which may be about to be written.

    `held` says that the operator pauses the ScaledObject itself.
    """
    if scaled_object is None:
        message = f"waiting for a ready Pod of Deployment {_scaler(facts)} before creating the ScaledObject"
        trouble = image_trouble(facts)
        return Verdict(False, Reason.SCALER_NOT_READY, f"{message}: {trouble}" if trouble else message)
    held = held or facts.plan.override.asleep or names.ANNOTATION_TURN in annotations_of(scaled_object)
    of_keda = _keda_faults(scaled_object, held=held, silence=silence_of(scaled_object, facts.now))
    for reason, message in chain(of_keda, _hpa_faults(facts.hpa)):
        return Verdict(False, reason, message)
    message = f"ScaledObject {key_of(scaled_object).name} is applied"
    note = warm_limit(facts)
    return Verdict(True, Reason.SCALED_OBJECT_APPLIED, f"{message}; {note}" if note else message)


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


def _keda_faults(scaled_object: Object, *, held: bool, silence: float | None) -> Iterator[tuple[Reason, str]]:
    name = f"ScaledObject {key_of(scaled_object).name}"
    ready, fallback = condition_of(scaled_object, "Ready"), condition_of(scaled_object, "Fallback")
    if (not held or paused_above_zero(scaled_object)) and (annotation := paused_by(scaled_object)):
        yield Reason.SCALED_OBJECT_PAUSED, f"{name} is paused by its annotation {annotation}"
    if silence is not None and silence >= SILENCE:
        cause = "its operator is down, or watches other namespaces only"
        yield Reason.SCALED_OBJECT_NOT_READY, f"KEDA has not reconciled {name}: {cause}"
    if ready.get("status") == "False" and not held and silence is None:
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
        if condition.get("status") == "False" and condition.get("reason") != "ScalingDisabled":
            yield Reason.HPA_NOT_READY, f"{name}: {_message_of(condition)}"


def silence_of(scaled_object: Object | None, now: datetime) -> float | None:
    """Seconds for which KEDA has said nothing of a ScaledObject; None once it has, or there is none.

    A failed poll in the first minute does not count: a new scaler answers UNAVAILABLE until every gateway has
    reported, and the service would turn unready right after its installation.
    """
    if scaled_object is None:
        return None
    answered = (scaled_object.get("status") or {}).get("conditions")
    if answered and condition_of(scaled_object, "Ready").get("reason") != "TriggerError":
        return None
    age = (now - datetime.fromisoformat(scaled_object["metadata"]["creationTimestamp"])).total_seconds()
    return None if answered and age >= SILENCE else age


def silence_ends_in(scaled_object: Object | None, now: datetime) -> float | None:
    """Count the seconds after which KEDA's silence counts as a failure."""
    silence = silence_of(scaled_object, now)
    return SILENCE - silence if silence is not None and silence < SILENCE else None


def _message_of(condition: Mapping[str, Any]) -> str:
    return str(condition.get("message") or condition.get("reason") or "no reason given")
