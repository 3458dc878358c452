"""Decides what may happen to a cache, beyond what `cache.replace` says now.

The manifest from before a replacement lacks that field, and has to apply all the same. So the hashes of what
is being replaced are written down first, and the consent covers the way back to exactly those.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason

from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_claim
from noctaya_operator.render.prewarm import weights_hash
from noctaya_operator.snapshot import Snapshot

REPLACED: Final = f"{names.GROUP}/replaced-caches"
"""An annotation of the backend's Service, which outlasts both Job and claim."""
MAX_REMEMBERED: Final = 16


def with_undo(plan: ServicePlan, objects: Mapping[ObjectRef, Object]) -> ServicePlan:
    """Allow a plan to go back to the weights or the claim that `cache.replace` has replaced."""
    replaced = _replaced(plan, objects)
    if not replaced or plan.service.spec.cache.replace:
        return plan
    consent = plan.consent
    if job_hash(plan) in replaced:
        consent = replace(consent, new_job=True, prune=True)
    if _claim_hash(plan) in replaced:
        consent = replace(consent, new_claim=True, larger_claim=True)
    return replace(plan, consent=consent)


def remember_replaced(snapshot: Snapshot) -> Iterator[Write]:
    """Yield the patch that records what is about to be replaced, or forgets it once the consent has ended."""
    plan = snapshot.update.wanted_plan if snapshot.update else snapshot.plan
    if plan is None or plan.names.backend_service not in snapshot.objects:
        return
    before = _replaced(plan, snapshot.objects)
    if not before and not plan.service.spec.cache.replace:
        return
    refs = (plan.names.prewarm_job, plan.names.spare_job, plan.names.cache_claim)
    present = {stored_hash(snapshot.objects.get(ref)) for ref in refs} - {""}
    wanted = {job_hash(plan), _claim_hash(plan)} - {""}
    if plan.service.spec.cache.replace:
        after = [*before, *sorted(present - wanted - set(before))][-MAX_REMEMBERED:]
    else:
        after = [] if wanted <= present and not _is_unsettled(snapshot) else before
    if after != before:
        patch = {"metadata": {"annotations": {REPLACED: " ".join(after) or None}}}
        yield Write(Verb.PATCH, plan.names.backend_service, StepReason.APPLY_BACKEND_SERVICE, patch)


def job_hash(plan: ServicePlan) -> str:
    """Identify the weights that a plan's Job brings; empty without a Job."""
    return weights_hash(plan, plan.prewarm) if plan.prewarm else ""


def stored_hash(obj: Object | None) -> str:
    """Read what a Job or a claim was made for."""
    return annotations_of(obj or {}).get(names.ANNOTATION_CREATE_ONCE_HASH, "")


def _is_unsettled(snapshot: Snapshot) -> bool:
    """Tell whether the way back may still need another Job."""
    if snapshot.update is not None and snapshot.update.runs_former:
        return True
    return snapshot.plan.prewarm is not None and job_state(snapshot.job) is not JobState.COMPLETE


def _claim_hash(plan: ServicePlan) -> str:
    if plan.cache is None or plan.cache.access_mode is None:
        return ""
    return stored_hash(render_claim(plan, plan.cache))


def _replaced(plan: ServicePlan, objects: Mapping[ObjectRef, Object]) -> list[str]:
    return annotations_of(objects.get(plan.names.backend_service, {})).get(REPLACED, "").split()
