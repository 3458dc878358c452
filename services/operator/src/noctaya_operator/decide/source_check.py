"""Decides whether a claim with weights may be deleted for a new one. Pure.

Both claims have one name, so the weights have to go before their successors come. A Job therefore checks
first that the source can be read, and that the model fits the new claim.
"""

from __future__ import annotations

from dataclasses import dataclass

from noctaya_api.conditions import StepReason

from noctaya_operator.decide.weights import conflicts_to_replace, reads_planned_weights
from noctaya_operator.decide.writes import Verb, Write, delete_if_ours, owned
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.consent import stored_hash
from noctaya_operator.kube.objects import controlled_by, deleting
from noctaya_operator.ownership import check_ownership
from noctaya_operator.plan.download import JobState, failure_message, job_state, last_report
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.frontend import Obsolete
from noctaya_operator.plan.prewarm import NO_PRECEDENT, Prewarm, Way, plan_prewarm
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.order import customized_job
from noctaya_operator.render.prewarm import render_check_job
from noctaya_operator.watched import pods_of

_STEP = StepReason.APPLY_CACHE_PVC


@dataclass(frozen=True, kw_only=True)
class SourceCheck:
    """What a pass does about the Job that checks the source."""

    pending: bool
    """Whether the claim has to wait for the Job."""
    writes: tuple[Write, ...] = ()


def check_source(facts: Facts, plan: ServicePlan) -> SourceCheck:
    """Start, await or remove the check. Raises PlanError if a new claim could not be filled."""
    ref = plan.names.source_check_job
    download = _download(plan) if _would_lose_weights(plan, facts) else None
    if download is None:
        removal = delete_if_ours([Obsolete(ref, _STEP)], facts.service, facts.objects)
        return SourceCheck(pending=False, writes=tuple(removal))
    _check_storage_class(facts)
    wanted = owned(customized_job(render_check_job(plan, download), plan), facts.service)
    job = facts.objects.get(ref)
    if job is None:
        if facts.backend.busy and facts.backend.serving and reads_planned_weights(plan, facts.deployment):
            # The claim stays while a replica runs. Until then, an outage of the source must not matter.
            return SourceCheck(pending=False)
        return SourceCheck(pending=True, writes=(Write(Verb.CREATE, ref, _STEP, wanted),))
    if deleting(job):
        return SourceCheck(pending=True)
    check_ownership(job, facts.service, ref=ref)
    if stored_hash(job) != stored_hash(wanted) or not controlled_by(job, facts.service):
        return SourceCheck(pending=True, writes=(Write(Verb.DELETE, ref, _STEP, job),))
    if job_state(job) is JobState.FAILED:
        report = last_report(pods_of(job, facts.pods))
        cause = report.message if report else failure_message(job)
        raise _refusal(
            plan,
            f"the check of {plan.source.uri} failed: {cause}. Correct the service, or delete the Job "
            f"{ref.key.name} to check again",
        )
    return SourceCheck(pending=job_state(job) is not JobState.COMPLETE)


def _would_lose_weights(plan: ServicePlan, facts: Facts) -> bool:
    """Tell whether a claim that has a usable volume is about to be replaced."""
    if facts.backend.claim is None or deleting(facts.backend.claim) or facts.cache.stranded:
        return False
    is_bound = (facts.backend.claim.get("status") or {}).get("phase") == "Bound"
    return is_bound and bool(conflicts_to_replace(plan, facts))


def _download(plan: ServicePlan) -> Prewarm | None:
    """Describe the download that will fill the new claim, also where the engine makes it itself."""
    if plan.prewarm is not None or not plan.source.is_hub:
        return plan.prewarm
    return plan_prewarm(plan.service, plan.source, plan.serving, way=Way.DOWNLOAD, precedent=NO_PRECEDENT)


def _check_storage_class(facts: Facts) -> None:
    name = facts.plan.service.spec.cache.storage_class_name
    # Volumes that were made by hand may have a class without a StorageClass.
    present = facts.objects[facts.plan.names.cache_claim]["spec"].get("storageClassName")
    if name and facts.storage_classes is not None and name not in {present, *facts.storage_classes}:
        raise _refusal(facts.plan, f"there is no StorageClass {name}. Correct cache.storageClassName")


def _refusal(plan: ServicePlan, why: str) -> PlanError:
    claim = plan.names.cache_claim
    message = f"{claim} keeps its weights, because {why}. To give the weights up anyway, delete the claim"
    return PlanError(StepReason.CACHE, message)
