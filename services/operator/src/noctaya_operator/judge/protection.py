"""The condition Protected: whether clients need an API key, and whose keys apply."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ObservationReason, ProtectionReason
from noctaya_api.v1alpha1.llmservice_scaling import SecretKeyRef

from noctaya_operator.judge.conditions import Verdict, failure_of, find_condition
from noctaya_operator.kube.objects import key_of, labels_of
from noctaya_operator.kube.pods import finished, is_ready
from noctaya_operator.plan.keys import LOCKED, ClientKeys, volume_reference
from noctaya_operator.render.shards import KEYS
from noctaya_operator.snapshot import FrontendSnapshot

OPEN_POD_GRACE: Final = 120.0
"""Seconds for which a gateway Pod without the keys may wait for its replacement. A missing Secret keeps that
one from starting, and must not leave the service open."""


def protection(snapshot: FrontendSnapshot) -> Verdict:
    """True once every gateway Pod asks for the keys in force."""
    keys = snapshot.plan.keys
    message = _whose_keys(keys)
    if outdated := _outdated_pods(snapshot):
        pod, former = min(outdated.items(), key=lambda entry: entry[1] is not None)
        accepts = f"accepts the keys of Secret {former.name}" if former else "answers without a key"
        message += f", but Pod {pod} {accepts} until it is replaced"
    elif snapshot.plan.placement.keys_pending:
        message += ", but the Pods of the LLMGateway don't know that yet"
    elif _no_pod_started(snapshot):
        message += ", but no gateway Pod has started with it; check that the Secret and its key exist"
    else:
        return Verdict(keys.authentication is not None, keys.reason, message)
    return Verdict(False, ProtectionReason.KEYS_PENDING, message)


def unreadable_keys(snapshot: FrontendSnapshot) -> Verdict | None:
    """Name the Secrets for whose sake the service's LLMGateway refuses every request."""
    reason = ObservationReason.KEY_FILE_UNREADABLE
    is_refused = snapshot.membership.keys_unreadable
    if is_refused is None:  # a new operator writes nothing until the gateways have answered
        before = failure_of(snapshot.status)
        is_refused = before is not None and before.reason == reason
    if not is_refused or snapshot.plan.placement.name is None:
        return None
    paths = (path.partition("/") for path in snapshot.membership.files.get(KEYS, "").split())
    places = " or ".join(f"entry {key} of Secret {secret}" for secret, _, key in paths)
    return Verdict(True, reason, f"requests get 503, because the gateway finds no API key in {places}")


def open_pod_grace_left(snapshot: FrontendSnapshot) -> float | None:
    """Seconds until gateway Pods without the keys are stopped, 0 once that is due; None without such Pods."""
    if None not in _outdated_pods(snapshot).values():
        return None
    condition = find_condition(snapshot.status.conditions, ConditionType.PROTECTED)
    if condition is None or condition.reason != ProtectionReason.KEYS_PENDING:
        return OPEN_POD_GRACE
    waited = snapshot.now - datetime.fromisoformat(condition.last_transition_time)
    return max(0.0, OPEN_POD_GRACE - waited.total_seconds())


def _no_pod_started(snapshot: FrontendSnapshot) -> bool:
    """Whether the Pods without the keys are gone before any with them became ready."""
    condition = find_condition(snapshot.status.conditions, ConditionType.PROTECTED)
    pending = condition is not None and condition.reason == ProtectionReason.KEYS_PENDING
    own = snapshot.plan.placement.name is None and snapshot.plan.keys.authentication is not None
    return pending and own and not any(map(is_ready, snapshot.gateway_pods))


def _outdated_pods(snapshot: FrontendSnapshot) -> dict[str, SecretKeyRef | None]:
    """The own gateway's Pods with other keys or none, by name. One that terminates still has connections."""
    wanted, service = snapshot.plan.keys.authentication, snapshot.plan.names.service
    if wanted is None:
        return {}
    own = (pod for pod in snapshot.pods if labels_of(pod).get(names.LABEL_GATEWAY) == service)
    mounted = {key_of(pod).name: volume_reference(pod["spec"]) for pod in own if not finished(pod)}
    return {pod: reference for pod, reference in mounted.items() if reference != wanted.secret_ref}


def _whose_keys(keys: ClientKeys) -> str:
    if keys.authentication is None:
        public = keys.reason is ProtectionReason.PUBLIC
        return f"clients need no API key{', as endpoint.public says' if public else ''}"
    reference, gateway = keys.authentication.secret_ref, keys.authentication.inherited_from
    needed = f"clients need a key from Secret {reference.name}"
    if keys.problem:
        instead = "no key is accepted" if reference == LOCKED.secret_ref else f"{needed} as before"
        place = f"in LLMGateway {gateway}, " if keys.reason is ProtectionReason.GATEWAY_KEYS else ""
        return f"{place}authentication.{keys.problem}; {instead}"
    if keys.reason is ProtectionReason.RETAINED_KEYS:
        return (
            f"{needed}, kept from LLMGateway {gateway}; set endpoint.authentication for other keys, or "
            "endpoint.public: true for none"
        )
    return f"{needed}, as LLMGateway {gateway} says" if gateway else f"{needed}, the service's own"
