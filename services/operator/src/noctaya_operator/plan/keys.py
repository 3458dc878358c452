"""Which API keys a service asks for. Only an edit of the service itself opens one that had keys.

Inherited keys are recorded in the status and on the Deployment of the service's own gateway. That is written
first, so the record also survives an operator that stops between the two.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ProtectionReason
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import Authentication, KeyLimits, SecretKeyRef
from noctaya_api.v1alpha1.llmservice_status import AuthenticationStatus, LLMServiceStatus
from noctaya_core.manifests.preflight import preflight_keys, secret_reference_problem
from pydantic import ValidationError

from noctaya_operator.kube.objects import Object, annotations_of

CLIENT_KEYS_VOLUME: Final = "client-auth"
ENGINE_KEY_VOLUME: Final = "engine-auth"
CLIENT_KEYS_FIELD: Final = "clientApiKeyFile"
ENGINE_KEY_FIELD: Final = "engineApiKeyFile"
"""The volumes of a service's own gateway, and the fields of its document at a shared one."""
LOCKED: Final = Authentication(secret_ref=SecretKeyRef(name="invalid-key-reference", key="locked"))
"""Stands in for a reference that no Pod could mount. This Secret doesn't exist, so no key is accepted."""
_INHERITED: Final = {ProtectionReason.GATEWAY_KEYS, ProtectionReason.RETAINED_KEYS}


@dataclass(frozen=True)
class ClientKeys:
    """The keys in force, and why these."""

    reason: ProtectionReason
    authentication: AuthenticationStatus | None = None
    problem: str = ""
    """Why the keys that were asked for can't be used; the former ones, or `LOCKED`, apply instead."""


def keys_in_force(
    service: LLMService, gateway: LLMGateway | None = None, former: AuthenticationStatus | None = None
) -> ClientKeys:
    """The service's own keys, else those of the `gateway` that selects it, else `former` inherited ones."""
    endpoint = service.spec.endpoint
    if endpoint.authentication is not None:
        return _mountable(ProtectionReason.OWN_KEYS, endpoint.authentication, None, former)
    if endpoint.public:
        return ClientKeys(ProtectionReason.PUBLIC)
    if gateway is not None and gateway.spec.authentication is not None:
        return _mountable(ProtectionReason.GATEWAY_KEYS, gateway.spec.authentication, gateway.name, former)
    if former is not None and former.inherited_from:
        return ClientKeys(ProtectionReason.RETAINED_KEYS, former)
    return ClientKeys(ProtectionReason.NO_KEYS)


def _mountable(
    reason: ProtectionReason, wanted: Authentication, source: str | None, former: AuthenticationStatus | None
) -> ClientKeys:
    problem = secret_reference_problem(wanted.secret_ref.name, wanted.secret_ref.key)
    used = wanted if problem is None else former or LOCKED
    if problem is not None and former is not None:
        source = source or former.inherited_from  # so that undoing the mistake opens nothing
    keys = AuthenticationStatus(secret_ref=used.secret_ref, limits=used.limits, inherited_from=source)
    return ClientKeys(reason, keys, "secretRef.{} {}".format(*problem) if problem else "")


def key_problems(owner: LLMService | LLMGateway) -> str:
    """Which references to keys no Pod could mount, and why; empty when all are valid."""
    return "; ".join(f"{'.'.join(map(str, path))} {message}" for path, message in preflight_keys(owner))


def recorded_keys(status: LLMServiceStatus, own_gateway: Object | None) -> AuthenticationStatus | None:
    """The keys that were in force so far, by the status and the Deployment of the service's own gateway."""
    recorded = status.authentication
    annotation = annotations_of(own_gateway or {}).get(names.ANNOTATION_INHERITED_KEYS)
    if annotation and not (recorded and recorded.inherited_from):
        with suppress(ValidationError):
            return AuthenticationStatus.model_validate_json(annotation)
    return recorded


def lacks_record(status: LLMServiceStatus) -> bool:
    """Whether the status may omit inherited keys, as it does if an earlier release wrote it."""
    reasons = {
        condition.reason for condition in status.conditions if condition.type == ConditionType.PROTECTED
    }
    return status.authentication is None and reasons <= _INHERITED


def keys_of_document(gateway: str, document: Mapping[str, Any]) -> AuthenticationStatus | None:
    """The client keys that a service's document at this LLMGateway names, as inherited from it."""
    reference = file_reference(document.get(CLIENT_KEYS_FIELD))
    if reference is None:
        return None
    limits = {
        "requestsPerMinute": document.get("keyRequestsPerMinute"),
        "concurrentRequests": document.get("keyConcurrentRequests"),
    }
    given = {name: int(value) for name, value in limits.items() if value}
    wanted = Authentication(secret_ref=reference, limits=KeyLimits.model_validate(given) if given else None)
    return _mountable(ProtectionReason.RETAINED_KEYS, wanted, gateway, None).authentication


def file_reference(path: str | None) -> SecretKeyRef | None:
    """The Secret and key behind a key file of a shared gateway."""
    name, _, key = (path or "").removeprefix(f"{names.SERVICE_KEYS_DIR}/").partition("/")
    return SecretKeyRef(name=name, key=key) if name and key else None


def volume_reference(pod_spec: Mapping[str, Any], volume: str = CLIENT_KEYS_VOLUME) -> SecretKeyRef | None:
    """The Secret and key behind a key volume of a service's own gateway; None without that volume."""
    for entry in pod_spec.get("volumes") or ():
        if entry.get("name") == volume and (items := (entry.get("secret") or {}).get("items")):
            return SecretKeyRef(name=entry["secret"]["secretName"], key=items[0]["key"])
    return None
