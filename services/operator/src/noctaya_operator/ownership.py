"""Whose an existing object is.

An object is ours when this very LLMService controls it. A retained cache claim has no controller; it belongs
to whichever service of its namespace and name comes, and says so by its labels and an annotation. So does an
orphan: an object with our name and labels and without any owner, as a restore from a backup leaves it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason

from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    controlled_by,
    controller_of,
    deleting,
    key_of,
    labels_of,
    owner_reference,
    owner_references_of,
    resource_version_of,
    uid_of,
)
from noctaya_operator.kube.resources import PVCS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.error import BEING_RECREATED, BeingRecreated, PlanError

TRUE: Final = "true"
_OWNER_LABELS: Final = (
    (names.LABEL_LLMSERVICE, LLM_SERVICES),
    (names.LABEL_GATEWAY, LLM_SERVICES),
    (names.LABEL_SCALER, LLM_SERVICES),
    (names.LABEL_LLMGATEWAY, LLM_GATEWAYS),
    (names.LABEL_RUNTIME, INFERENCE_RUNTIMES),
)
"""The first of these labels that has a value names the owner."""


def belongs_to(live: Mapping[str, Any], owner: Mapping[str, Any], *, ref: ObjectRef) -> bool:
    """Whether `live`, found under `ref`, is this service's."""
    if controlled_by(live, owner):
        return True
    if ref.resource != PVCS:
        return is_orphan_of(live, owner)
    # Users label their own claims too, and an adopted claim is deleted with its service.
    if is_orphan_of(live, owner) and names.ANNOTATION_CREATE_ONCE_HASH in annotations_of(live):
        return True
    is_retained = controller_of(live) is None and annotations_of(live).get(names.ANNOTATION_RETAIN) == TRUE
    return is_retained and service_of_weights(live) == key_of(owner).name


def is_ownerless(live: Mapping[str, Any]) -> bool:
    """Tell whether an object has no owner of any kind, and is not being deleted."""
    return not owner_references_of(live) and not deleting(live)


def is_orphan_of(live: Mapping[str, Any], owner: Mapping[str, Any]) -> bool:
    """Tell whether an ownerless object was made for an owner of this kind and name."""
    labels = labels_of(live)
    if not is_ownerless(live) or deleting(owner) or labels.get(names.LABEL_MANAGED_BY) != names.MANAGED_BY:
        return False
    named = ((resource.kind, labels[label]) for label, resource in _OWNER_LABELS if labels.get(label))
    return next(named, None) == (owner["kind"], key_of(owner).name)


def check_ownership(live: Mapping[str, Any] | None, owner: Mapping[str, Any], *, ref: ObjectRef) -> None:
    """Raises PlanError when `live` has another owner: it is neither changed nor used."""
    if live is None or belongs_to(live, owner, ref=ref):
        return
    if deleting(live):  # usually a deleted service's claim, whose engine still drains
        when = "the Pods that use it have ended" if ref.resource == PVCS else "it is gone"
        raise BeingRecreated(StepReason.NAME_CONFLICT, f"{ref} {BEING_RECREATED} once {when}")
    controller = controller_of(live)
    whose = (
        f"is controlled by {controller.get('kind')} {controller.get('name')}" if controller else "is there"
    )
    kind = "service" if owner["kind"] == LLM_SERVICES.kind else owner["kind"]
    hint = f"delete or rename it, or give the {kind} another name"
    if ref.resource == PVCS and controller is None:
        hint = (
            f"delete it, or hand it over with the labels {names.LABEL_MANAGED_BY}={names.MANAGED_BY} and "
            f"{names.LABEL_LLMSERVICE}={key_of(owner).name} and the annotation "
            f"{names.ANNOTATION_RETAIN}={TRUE}"
        )
    raise PlanError(StepReason.NAME_CONFLICT, f"{ref} {whose} and was not made for this {kind}; {hint}")


def service_of_weights(claim: Mapping[str, Any]) -> str:
    """Name of the LLMService that replaces or deletes a claim as its own; empty when none does."""
    controller, labels = controller_of(claim), labels_of(claim)
    if controller is not None:
        return str(controller.get("name")) if controller.get("kind") == LLM_SERVICES.kind else ""
    ours = labels.get(names.LABEL_MANAGED_BY) == names.MANAGED_BY
    return labels.get(names.LABEL_LLMSERVICE, "") if ours else ""


def control_patch(live: Mapping[str, Any], owner: Mapping[str, Any], *, controlled: bool) -> Object:
    """The metadata that gives an object of ours a controller or takes it away; empty when it is as wanted."""
    if controlled == controlled_by(live, owner):
        return {}
    others = [dict(entry) for entry in owner_references_of(live) if entry.get("uid") != uid_of(owner)]
    return {
        "ownerReferences": [*others, owner_reference(owner)] if controlled else others,
        "annotations": {names.ANNOTATION_RETAIN: None if controlled else TRUE},
    }


def merge_patch(live: Mapping[str, Any], metadata: Mapping[str, Any]) -> Object:
    """Merge patch of metadata that fails with a conflict if the object changed meanwhile."""
    lock = {"uid": uid_of(live), "resourceVersion": resource_version_of(live)}
    return {"metadata": {**lock, **metadata}}
