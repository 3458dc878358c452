"""The condition Protected: whether clients need an API key, and whose keys apply."""

from __future__ import annotations

import json
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ObservationReason, ProtectionReason
from noctaya_api.v1alpha1.llmservice_scaling import SecretKeyRef

from noctaya_operator.cluster.conditions import Verdict, failure_of, find_condition
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.kube.objects import key_of
from noctaya_operator.kube.pods import finished, is_ready
from noctaya_operator.plan.keys import (
    CLIENT_KEYS_FIELD,
    ENGINE_KEY_VOLUME,
    LOCKED,
    ClientKeys,
    file_reference,
    volume_reference,
)
from noctaya_operator.render import shards
from noctaya_operator.render.document import key_files

_NOT_DELIVERED: Final = "the Pods of the LLMGateway don't know that yet"
FORMER_KEYS_GRACE: Final = 120.0
"""Seconds for which a gateway Pod with the former keys, or none, may answer while it waits for its
replacement. One that never starts must not keep revoked keys in force."""


def protection(facts: FrontendFacts) -> Verdict:
    """True once every gateway Pod asks for the keys in force."""
    keys = facts.plan.keys
    message = _whose_keys(keys)
    if outdated := _outdated_pods(facts):
        pod, former = min(outdated.items(), key=lambda entry: entry[1] is not None)
        accepts = f"accepts the keys of Secret {former.name}" if former else "answers without a key"
        message += f", but Pod {pod} {accepts} until it is replaced"
    elif facts.plan.placement.keys_pending:
        message += f", but {_shared_former_keys(facts) or _NOT_DELIVERED}"
    elif _no_pod_started(facts):
        message += ", but no gateway Pod has started with it"
    else:
        return Verdict(keys.authentication is not None, keys.reason, message + _engine_key_note(facts))
    return Verdict(False, ProtectionReason.KEYS_PENDING, message)


def unreadable_keys(facts: FrontendFacts, refusal: PodRefusal | None) -> Verdict | None:
    """Name the Secrets for whose sake the service's gateway refuses requests."""
    reason = ObservationReason.KEY_FILE_UNREADABLE
    if former_keys_grace_left(facts) == 0:
        message = f"requests with the new keys fail until the gateway Pods have {_entries(facts, 'and')}"
        parts = (message, _shared_former_keys(facts), refusal.message if refusal else "")
        return Verdict(True, reason, "; ".join(filter(None, parts)))
    is_shared = facts.plan.placement.name is not None
    is_refused = facts.membership.keys_unreadable if is_shared else facts.own_keys_unreadable
    if is_refused is None:  # a new operator writes nothing until the gateways have answered
        before = failure_of(facts.status)
        is_refused = before is not None and before.reason == reason
    if not is_refused or not key_files(facts.plan.endpoint):
        return None
    message = f"requests get 503, because the gateway finds no API key in {_entries(facts, 'or')}"
    return Verdict(True, reason, message)


def former_keys_grace_left(facts: FrontendFacts) -> float | None:
    """Seconds until clients lose their former access, though the new keys have not reached the gateways.

    It is 0 once that is due, and None if no keys are on their way.
    """
    staying = {key_of(pod).name for pod in facts.gateway_pods}
    has_former = bool(staying & _outdated_pods(facts).keys())
    if not (has_former or facts.plan.placement.keys_pending or _no_pod_started(facts)):
        return None
    condition = find_condition(facts.status.conditions, ConditionType.PROTECTED)
    if condition is None or condition.reason != ProtectionReason.KEYS_PENDING or rotation_begins(facts):
        return FORMER_KEYS_GRACE
    return max(0.0, FORMER_KEYS_GRACE - facts.age(condition.last_transition_time))


def rotation_begins(facts: FrontendFacts) -> bool:
    """Tell whether this pass replaces keys that had reached every ready Pod of the own gateway."""
    former = facts.status.authentication
    wanted = facts.plan.keys.authentication
    if former is None or wanted is None or former.secret_ref == wanted.secret_ref:
        return False
    mounted = [volume_reference(pod["spec"]) for pod in filter(is_ready, facts.gateway_pods)]
    return bool(mounted) and all(reference == former.secret_ref for reference in mounted)


def _shared_former_keys(facts: FrontendFacts) -> str:
    """Say what the LLMGateway accepts while its ConfigMap has other keys or none; empty if it has the new."""
    member, wanted = facts.membership, facts.plan.keys.authentication
    written = member.written.get(shards.DOCUMENT)
    if member.gateway is None or written is None or wanted is None:
        return ""
    former = file_reference(json.loads(written).get(CLIENT_KEYS_FIELD))
    if former == wanted.secret_ref:
        return ""
    accepts = f"accepts the keys of Secret {former.name}" if former else "answers without a key"
    return f"LLMGateway {member.gateway.name} still {accepts} until its ConfigMap is written"


def _engine_key_note(facts: FrontendFacts) -> str:
    """Name the engine's key while a gateway Pod may be waiting for it."""
    for pod in facts.gateway_pods:
        if not is_ready(pod) and (key := volume_reference(pod["spec"], ENGINE_KEY_VOLUME)):
            return f"; a gateway Pod that needs entry {key.key} of Secret {key.name} is not ready"
    return ""


def _entries(facts: FrontendFacts, conjunction: str) -> str:
    paths = (path.partition("/") for path in sorted(set(key_files(facts.plan.endpoint).values())))
    return f" {conjunction} ".join(f"entry {key} of Secret {secret}" for secret, _, key in paths)


def _no_pod_started(facts: FrontendFacts) -> bool:
    """Whether the Pods without the keys are gone before any with them became ready."""
    condition = find_condition(facts.status.conditions, ConditionType.PROTECTED)
    pending = condition is not None and condition.reason == ProtectionReason.KEYS_PENDING
    own = facts.plan.placement.name is None and facts.plan.keys.authentication is not None
    return pending and own and not any(map(is_ready, facts.gateway_pods))


def _outdated_pods(facts: FrontendFacts) -> dict[str, SecretKeyRef | None]:
    """The own gateway's Pods with other keys or none, by name. One that terminates still has connections."""
    wanted = facts.plan.keys.authentication
    if wanted is None:
        return {}
    own = facts.labelled_pods(names.LABEL_GATEWAY)
    mounted = {key_of(pod).name: volume_reference(pod["spec"]) for pod in own if not finished(pod)}
    return {pod: reference for pod, reference in mounted.items() if reference != wanted.secret_ref}


def _whose_keys(keys: ClientKeys) -> str:
    if keys.authentication is None:
        public = keys.reason is ProtectionReason.PUBLIC
        return f"clients need no API key{', as endpoint.public says' if public else ''}"
    reference, gateway = keys.authentication.secret_ref, keys.authentication.inherited_from
    needed = f"clients need a key from Secret {reference.name}"
    if keys.problem:
        instead = (
            "no key is accepted"
            if reference == LOCKED.secret_ref
            else f"the keys of Secret {reference.name} still work"
        )
        place = f"in LLMGateway {gateway}, " if keys.reason is ProtectionReason.GATEWAY_KEYS else ""
        return f"{place}authentication.{keys.problem}; {instead}"
    if keys.reason is ProtectionReason.RETAINED_KEYS:
        return (
            f"{needed}, kept from LLMGateway {gateway}; set endpoint.authentication for other keys, or "
            "endpoint.public: true for none"
        )
    return f"{needed}, as LLMGateway {gateway} says" if gateway else f"{needed}, the service's own"
