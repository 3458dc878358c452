"""Gives each of the two revisions its own Job, and protects the weights of the one that has served.

A complete Job is the proof that weights are there. A service has two names for such Jobs, and a plan uses the
one that brings its weights. So neither a try nor a rollback waits for a Job. See docs/decisions/0079.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.intent.consent import job_hash, stored_hash, with_undo
from noctaya_operator.kube.objects import Object, deleting
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.cache import Consent, size_of
from noctaya_operator.plan.chosen_files import lacks_files, needs_more_than
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.prewarm import Way, is_commit
from noctaya_operator.plan.revision import Update
from noctaya_operator.plan.service import ServicePlan

Objects = Mapping[ObjectRef, Object]


def with_own_job(
    plan_with: Callable[[Object | None], ServicePlan], *, usual: Object | None, second: Object | None
) -> ServicePlan:
    """Plan with the Job SERVICE-update if it brings the plan's weights, until SERVICE-prewarm has them."""
    if second is not None:
        plan = plan_with(second)
        has_moved = brings(usual, plan) and job_state(usual) is JobState.COMPLETE
        if brings(second, plan) and not has_moved:
            return _swapped(plan)
    return plan_with(usual)


def brings(job: Object | None, plan: ServicePlan) -> bool:
    """Tell whether a Job is for the weights of a plan."""
    if job is None or deleting(job) or plan.prewarm is None:
        return False
    return stored_hash(job) == job_hash(plan) and not lacks_files(job, plan)


def needs_download(wanted: ServicePlan, good: ServicePlan) -> bool:
    """Tell whether a second Job has to bring the wanted weights while the last good revision answers."""
    return wanted.prewarm is not None and _has_other_weights(wanted, good)


def limitation_of(plan: ServicePlan) -> str:
    """Say what an update can't do for the weights of this plan; empty if it can do everything."""
    return "; ".join(filter(None, (_limitation_of_cache(plan), _limitation_of_commit(plan))))


def _limitation_of_commit(plan: ServicePlan) -> str:
    if not plan.engine_downloads or is_commit(plan.source.revision):
        return ""
    return "each start takes the newest commit, which can't be rolled back; end uri with @COMMIT"


def _limitation_of_cache(plan: ServicePlan) -> str:
    if plan.source.claim:
        return "changed files in the model's PVC can't be rolled back; put new weights under a new path"
    if plan.cache is None or plan.cache.per_replica:
        return "no weights are kept between starts, so a rollback needs the former source"
    if plan.prewarm is None:
        return (
            "the engine downloads new weights while requests wait, and old weights are never deleted; "
            "set cache.prewarm"
        )
    if _fills_hub_cache(plan):
        job = plan.names.prewarm_job.key.name
        return f"the cache has the layout of v0.4, so requests wait for new weights; delete the Job {job}"
    if plan.cache.shared:
        return "old weights and those of failed edits are never deleted from the PVC of cache.claimName"
    return ""


def assign_jobs(
    plan: ServicePlan, update: Update | None, objects: Objects
) -> tuple[ServicePlan, Update | None]:
    """Tell the running plan and both revisions which Job is theirs, and what they may do to the cache."""
    if update is None or update.good is None:
        return with_undo(plan, objects), update
    has_served = update.status.state is UpdateState.VERIFIED
    commit = update.good.commit
    good = _as_found(update.good_plan, objects) if update.good_plan else None
    wanted = update.wanted_plan
    if wanted is not None:
        wanted = _without_deletions(with_undo(wanted, objects), has_served=has_served)
        if good is not None:
            wanted, good = _apart(wanted, good, objects)
        elif not has_served:
            wanted = _beside_former(wanted, objects)
    running = good if update.runs_former else wanted
    if running is None:
        return plan, update
    plan = replace(plan, names=running.names, cache=running.cache, consent=running.consent)
    if update.runs_former and wanted is not None and job_hash(wanted) != job_hash(plan):
        plan = plan.at_commit(commit)  # its weights may have been lost while others were tried
    return plan, replace(update, wanted_plan=wanted, good_plan=good)


def _without_deletions(plan: ServicePlan, *, has_served: bool) -> ServicePlan:
    """Take from `cache.replace` the right to delete the last good weights."""
    is_claim_unused = has_served and plan.replicas_download
    consent = Consent(
        new_job=plan.consent.new_job or has_served,
        new_claim=plan.consent.new_claim and is_claim_unused,
        larger_claim=True,
    )
    return replace(plan, consent=consent)


def _as_found(good: ServicePlan, objects: Objects) -> ServicePlan:
    """Let the last good revision take the claim as it is, whether or not that has grown with the edit."""
    cache = good.cache
    if cache and cache.access_mode and (claim := objects.get(good.names.cache_claim)):
        cache = replace(cache, size=size_of(claim))
    return replace(good, cache=cache, consent=Consent(new_job=True))


def _apart(wanted: ServicePlan, good: ServicePlan, objects: Objects) -> tuple[ServicePlan, ServicePlan]:
    """If both plans claim one name for different Jobs, move the plan whose Job isn't there."""
    if wanted.names != good.names or not _has_other_weights(wanted, good):
        return wanted, good
    job = objects.get(wanted.names.prewarm_job)
    if brings(job, wanted) and brings(job, good):
        return wanted, good
    if good.prewarm is None or brings(job, wanted):
        return wanted, _swapped(good)
    return _swapped(wanted), good


def _beside_former(wanted: ServicePlan, objects: Objects) -> ServicePlan:
    """Leave the former Job alone even without a way back, because the user may undo the edit."""
    job = objects.get(wanted.names.prewarm_job)
    is_former = job_state(job) is JobState.COMPLETE and not brings(job, wanted)
    if is_former and wanted.consent.new_job and not _fills_hub_cache(wanted):
        return _swapped(wanted)
    return wanted


def _has_other_weights(wanted: ServicePlan, good: ServicePlan) -> bool:
    if _fills_hub_cache(wanted):
        return False
    return job_hash(wanted) != job_hash(good) or needs_more_than(wanted, good.serving.download_args)


def _fills_hub_cache(plan: ServicePlan) -> bool:
    return plan.prewarm is not None and plan.prewarm.way is Way.HUB_CACHE


def _swapped(plan: ServicePlan) -> ServicePlan:
    return replace(plan, names=plan.names.swapped())
