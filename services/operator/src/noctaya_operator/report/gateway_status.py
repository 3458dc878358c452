"""The status of an LLMGateway."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, GatewayConditionType, GatewayReason, StepReason
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.base import Condition
from noctaya_api.v1alpha1.llmgateway import LLMGatewayStatus

from noctaya_operator.cluster.conditions import Verdict, set_conditions, stored_status, with_stalled
from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.kube.objects import Object, generation_of
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.plan.keys import key_problems

MAX_UNREACHABLE_NAMES: Final = 100


def gateway_status(
    stored: Object,
    gateway: LLMGateway,
    *,
    pods: Sequence[Object],
    scalers: Sequence[Object],
    services: int,
    notes: Sequence[str],
    unreachable: Mapping[str, str],
    now: datetime,
    remote_models: int = 0,
    refusal: PodRefusal | None = None,
    ignored: Verdict | None = None,
) -> LLMGatewayStatus:
    """The status after a successful pass. `notes` are appended to the message of Ready."""
    ready = _ready(pods, scalers, services, remote_models)
    failure = None if ready.holds else _pod_failure(pods, scalers)
    if refusal is not None and refusal.blocks:
        ready = failure = Verdict(False, refusal.reason, refusal.message)
    elif refusal is not None:
        notes = [*notes, refusal.message]
    if problems := key_problems(gateway):
        ready = failure = Verdict(False, StepReason.INVALID_SPEC, problems)
    ready = ready._replace(message="; ".join((ready.message, *notes)))
    conditions = _conditions(stored, ready, failure, now)
    conditions = set_conditions(stored, conditions, {ConditionType.SETTINGS_APPLIED: ignored}, now)
    conditions.sort(key=lambda condition: condition.type == ConditionType.SETTINGS_APPLIED)
    return LLMGatewayStatus(
        observed_generation=generation_of(stored),
        endpoint_url=names.endpoint_url(gateway.name, gateway.namespace),
        services=services,
        replicas=len(pods),
        ready_replicas=sum(map(is_ready, pods)),
        conditions=conditions,
        unreachable_names=dict(sorted(unreachable.items())[:MAX_UNREACHABLE_NAMES]),
    )


def refused_status(stored: Object, reason: StepReason, message: str, *, now: datetime) -> LLMGatewayStatus:
    """The former status with the step that failed."""
    failure = Verdict(False, reason, message)
    conditions = _conditions(stored, failure, failure, now)
    update = {"observed_generation": generation_of(stored), "conditions": conditions}
    return stored_status(LLMGatewayStatus, stored).model_copy(update=update)


def _conditions(stored: Object, ready: Verdict, failure: Verdict | None, now: datetime) -> list[Condition]:
    before = stored_status(LLMGatewayStatus, stored).conditions
    conditions = set_conditions(stored, before, {GatewayConditionType.READY: ready}, now)
    return with_stalled(stored, conditions, failure, now)


def _pod_failure(pods: Sequence[Object], scalers: Sequence[Object]) -> Verdict | None:
    """Why no gateway or no scaler will become ready by itself."""
    findings = (
        pod_symptom(pod, container=container)
        for part, container in ((pods, names.CONTAINER_GATEWAY), (scalers, names.CONTAINER_SCALER))
        if not any(map(is_ready, part))
        for pod in part
    )
    found = min(findings, default=None)
    return Verdict(False, found.reason, found.message) if found is not None and found.hard else None


def _ready(pods: Sequence[Object], scalers: Sequence[Object], services: int, remote_models: int) -> Verdict:
    ready = sum(map(is_ready, pods))
    if not ready:
        why = min((pod_symptom(pod, container=names.CONTAINER_GATEWAY) for pod in pods), default=None)
        message = f"no gateway Pod is ready: {why.message if why else 'there is none yet'}"
        return Verdict(False, GatewayReason.STARTING, message)
    if not any(map(is_ready, scalers)):
        message = "no Pod of the scaler is ready, so no request can wake a model that sleeps"
        return Verdict(False, GatewayReason.SCALER_NOT_READY, message)
    subject = "1 Pod is" if ready == 1 else f"{ready} Pods are"
    message = f"{subject} ready for {services} service{'' if services == 1 else 's'}"
    if remote_models:
        message += f" and {remote_models} remote model{'' if remote_models == 1 else 's'}"
    return Verdict(True, GatewayReason.AVAILABLE, message)
