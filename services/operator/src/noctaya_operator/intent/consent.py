"""Decides what may happen to a cache, beyond what `cache.replace` says now.

The manifest from before a replacement lacks that field, and has to apply all the same. So the hashes of what
is being replaced are written down first, and the consent covers the way back to exactly those.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_claim
from noctaya_operator.render.prewarm import weights_hash

REPLACED: Final = f"{names.GROUP}/replaced-caches"
"""An annotation of the backend's Service, which outlasts both Job and claim."""


def with_undo(plan: ServicePlan, objects: Mapping[ObjectRef, Object]) -> ServicePlan:
    """Allow a plan to go back to the weights or the claim that `cache.replace` has replaced."""
    replaced = replaced_hashes(plan, objects)
    if not replaced or plan.service.spec.cache.replace:
        return plan
    consent = plan.consent
    if job_hash(plan) in replaced:
        consent = replace(consent, new_job=True, prune=True)
    if claim_hash(plan) in replaced:
        consent = replace(consent, new_claim=True, larger_claim=True)
    return replace(plan, consent=consent)


def job_hash(plan: ServicePlan) -> str:
    """Identify the weights that a plan's Job brings; empty without a Job."""
    return weights_hash(plan, plan.prewarm) if plan.prewarm else ""


def stored_hash(obj: Object | None) -> str:
    """Read what a Job or a claim was made for."""
    return annotations_of(obj or {}).get(names.ANNOTATION_CREATE_ONCE_HASH, "")


def claim_hash(plan: ServicePlan) -> str:
    """Identify the claim that a plan asks for; empty without one of its own."""
    if plan.cache is None or plan.cache.access_mode is None:
        return ""
    return stored_hash(render_claim(plan, plan.cache))


def replaced_hashes(plan: ServicePlan, objects: Mapping[ObjectRef, Object]) -> list[str]:
    """Read the hashes of the Jobs and claims that `cache.replace` has replaced."""
    return annotations_of(objects.get(plan.names.backend_service, {})).get(REPLACED, "").split()
