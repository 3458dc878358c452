"""The condition Protected: whether clients need an API key, and whose keys apply."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ProtectionReason

from noctaya_operator.kube.objects import Object, key_of, labels_of
from noctaya_operator.kube.pods import finished
from noctaya_operator.plan.keys import LOCKED, ClientKeys, asks_for_keys
from noctaya_operator.report.conditions import Verdict, find_condition
from noctaya_operator.snapshot import FrontendSnapshot

OPEN_POD_GRACE: Final = 120.0
"""Seconds for which a gateway Pod without the keys may wait for its replacement. A missing Secret keeps that
one from starting, and must not leave the service open."""


def protection(snapshot: FrontendSnapshot) -> Verdict:
    """True once no gateway Pod serves the service without a key."""
    keys = snapshot.plan.keys
    message = _whose_keys(keys)
    if open_pods := _open_pods(snapshot):
        message += f", but Pod {key_of(open_pods[0]).name} answers without a key until it is replaced"
    elif snapshot.plan.placement.keys_pending:
        message += ", but the Pods of the LLMGateway don't know that yet"
    else:
        return Verdict(keys.authentication is not None, keys.reason, message)
    return Verdict(False, ProtectionReason.KEYS_PENDING, message)


def open_pod_grace_left(snapshot: FrontendSnapshot) -> float | None:
    """Seconds until gateway Pods without the keys are stopped, 0 once that is due; None without such Pods."""
    if not _open_pods(snapshot):
        return None
    condition = find_condition(snapshot.status.conditions, ConditionType.PROTECTED)
    if condition is None or condition.reason != ProtectionReason.KEYS_PENDING:
        return OPEN_POD_GRACE
    waited = snapshot.now - datetime.fromisoformat(condition.last_transition_time)
    return max(0.0, OPEN_POD_GRACE - waited.total_seconds())


def _open_pods(snapshot: FrontendSnapshot) -> list[Object]:
    """Pods of the own gateway that lack the keys. One that terminates still serves its connections."""
    if snapshot.plan.keys.authentication is None:
        return []
    own = (
        pod for pod in snapshot.pods if labels_of(pod).get(names.LABEL_GATEWAY) == snapshot.plan.names.service
    )
    return [pod for pod in own if not finished(pod) and not asks_for_keys(pod["spec"])]


def _whose_keys(keys: ClientKeys) -> str:
    if keys.authentication is None:
        public = keys.reason is ProtectionReason.PUBLIC
        return f"clients need no API key{', as endpoint.public says' if public else ''}"
    reference, gateway = keys.authentication.secret_ref, keys.authentication.inherited_from
    needed = f"clients need a key from Secret {reference.name}"
    if keys.problem:
        instead = "no key is accepted" if reference == LOCKED.secret_ref else f"{needed} as before"
        return f"{f'in LLMGateway {gateway}, ' if gateway else ''}authentication.{keys.problem}; {instead}"
    if keys.reason is ProtectionReason.RETAINED_KEYS:
        return (
            f"{needed}, kept from LLMGateway {gateway}; set endpoint.authentication for other keys, or "
            "endpoint.public: true for none"
        )
    return f"{needed}, as LLMGateway {gateway} says" if gateway else f"{needed}, the service's own"
