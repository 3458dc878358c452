"""The state of a service's weights, and what it means for the backend and the download Job.

A backend that starts before its weights would hold an accelerator while it waits, so it is held at zero until
they are there. A serving backend is never stopped for them: after a change of the model it serves the former
one. The state is read from the Job in each pass.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, StepReason
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_api.v1alpha1.llmservice_status import PrewarmState

from noctaya_operator.cluster.drift import pod_hash, pulls_hash, stored_pod_hash, template_sources
from noctaya_operator.cluster.symptoms import BackendState, pod_symptom
from noctaya_operator.decide.create_once import job_conflict
from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.consent import REPLACED, claim_hash, job_hash, replaced_hashes, stored_hash
from noctaya_operator.intent.repair import is_downloading
from noctaya_operator.judge.prewarm import prewarm_status
from noctaya_operator.judge.weights import claim_lost_at
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    created_at,
    deleting,
    time_of,
    uid_of,
)
from noctaya_operator.kube.pods import node_of, template_of
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.cache import claim_conflicts
from noctaya_operator.plan.chosen_files import LEFT_OUT, kept_by, lacks_files
from noctaya_operator.plan.download import (
    REVISION_GONE,
    JobState,
    completion_time,
    failure_time,
    job_state,
    last_report,
    was_evicted,
    was_refused,
)
from noctaya_operator.plan.error import BEING_RECREATED
from noctaya_operator.plan.frontend import Obsolete
from noctaya_operator.plan.prewarm import Prewarm, Way, has_download, mentions, only_resolves
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_claim
from noctaya_operator.render.common_metadata import with_common_metadata
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import as_first_reserved, render_prewarm_job
from noctaya_operator.watched import pods_of

MIN_RETRY_DELAY: Final = 30.0
MAX_RETRY_DELAY: Final = 3600.0
"""Seconds between two Jobs, at least and at most."""
OWNER_DELAY: Final = 5.0
"""Seconds in which whoever deletes the claim may delete the Job too, and so ask for the newest commit."""
MAX_REMEMBERED: Final = 16
SPARED: Final = f"{names.GROUP}/spared-weights"
"""An annotation of the Job whose download has left the former weights in the cache."""


class State(StrEnum):
    """How far the weights are."""

    UNPLANNED = "Unplanned"  # the engine fetches them itself
    MISSING = "Missing"  # there is no Job, or it is being replaced
    COMING = "Coming"  # the Job runs
    UNNAMED = "Unnamed"  # the Job is done, but did not report the digest or revision
    THERE = "There"  # the Job is done
    FAILED = "Failed"  # the Job failed and the engine needs it, so it is retried unless it was refused
    FORGONE = "Forgone"  # the Job failed and the engine fetches them itself


class Backend(StrEnum):
    """What the state of the weights allows the backend."""

    HELD = "Held"
    """It stays at no replicas."""
    KEPT = "Kept"
    """It keeps its Deployment, whatever the plan says."""
    PARKED = "Parked"
    """It stays at no replicas, and keeps its Deployment."""
    FREE = "Free"
    """It starts on demand, and is as planned."""

    @property
    def held(self) -> bool:
        """Whether it is kept at no replicas."""
        return self in {Backend.HELD, Backend.PARKED}

    @property
    def kept(self) -> bool:
        """Whether it keeps its Deployment."""
        return self in {Backend.KEPT, Backend.PARKED}


_BACKEND_BY_STATE: Final[Mapping[State, tuple[Backend, Backend]]] = {
    State.UNPLANNED: (Backend.FREE, Backend.FREE),
    State.MISSING: (Backend.HELD, Backend.KEPT),
    State.COMING: (Backend.HELD, Backend.KEPT),
    State.UNNAMED: (Backend.HELD, Backend.KEPT),
    State.THERE: (Backend.FREE, Backend.FREE),
    State.FAILED: (Backend.HELD, Backend.KEPT),
    State.FORGONE: (Backend.FREE, Backend.KEPT),
}
"""For a backend that does not serve, and for one that does."""


@dataclass(frozen=True, kw_only=True)
class Replacement:
    """An object that is deleted and recreated."""

    ref: ObjectRef
    waits: bool
    """Whether it can't be deleted now: it is going already, or something still uses it."""
    note: str = ""
    """A note for the status while it waits; may be empty."""
    is_going: bool = False
    """Whether its note says that it is being deleted."""


@dataclass(frozen=True, kw_only=True)
class WeightsDecision:
    """What a pass does about the weights."""

    state: State
    backend: Backend
    replaced: tuple[Replacement, ...] = ()
    """In the order to delete them."""
    retry_after: float | None = None
    """Seconds until a download that failed is tried again; None when none is."""


def awaiting_check(facts: Facts, plan: ServicePlan) -> WeightsDecision:
    """Leave claim, download and engine as they are, so that the model still wakes if the check fails."""
    claim = plan.names.cache_claim
    note = f"{claim} is replaced once {plan.names.source_check_job} has found the source readable"
    return WeightsDecision(
        state=State.MISSING,
        backend=Backend.KEPT if facts.backend.busy else Backend.PARKED,
        replaced=(
            Replacement(ref=plan.names.prewarm_job, waits=True),
            Replacement(ref=claim, waits=True, note=note),
        ),
    )


def decide_weights(facts: Facts, plan: ServicePlan, repair: RepairStatus | None) -> WeightsDecision:
    """The state of the weights, and the objects to replace, such as the download that a `repair` repeats."""
    job = facts.objects.get(plan.names.prewarm_job)
    prewarm = plan.prewarm
    retry = _retry_after(plan, job, now=facts.now)
    claim = tuple(_claim_replaced(plan, facts))
    claim_goes = bool(claim) and deleting(facts.backend.claim or {})
    is_repeated = repair and facts.job and is_downloading(repair) and repair.job == uid_of(facts.job)
    restart = is_cache_lost(facts) or is_repeated or retry == 0 or any(not entry.waits for entry in claim)
    replaced = claim
    if prewarm and not job and claim_goes:
        # A new Job's Pod could not be scheduled before the new claim is there.
        replaced = (Replacement(ref=plan.names.prewarm_job, waits=True), *claim)
    # A Job goes only where nothing is lost by it; `create_once` refuses other changes.
    if (
        prewarm
        and job
        and (
            restart
            or deleting(job)
            or was_evicted(job, facts.job_pods)
            or _outdated(plan, prewarm, job, facts)
            or _lacks_files(plan, prewarm, job)
            or _pin_is_gone(job, facts)
            or _report_is_lost(plan, job, facts)
        )
    ):
        replaced = (Replacement(ref=plan.names.prewarm_job, waits=deleting(job)), *claim)
    state = State.MISSING if replaced else _state(plan, job)
    backend = _BACKEND_BY_STATE[state][facts.backend.serving > 0]
    if backend is Backend.KEPT and reads_planned_weights(plan, facts.deployment):
        backend = Backend.FREE
    return WeightsDecision(
        state=state, backend=backend, replaced=replaced, retry_after=None if replaced else retry
    )


def is_cache_lost(facts: Facts) -> bool:
    """Tell whether the Job has to go now, because the volume or the node that it has filled is lost."""
    plan = facts.plan
    cache = plan.service.spec.cache
    if facts.cache.node_lost or (facts.cache.stranded and cache.replace_stranded):
        return True
    if owner_delay(facts) is not None or plan.cache is None or plan.cache.access_mode is None:
        return False
    if deleting(facts.backend.claim or {}):
        # Even a finished Pod keeps its claim. Kubernetes itself removes the Pods of a node that has left.
        return bool(facts.job_pods) and (plan.consent.new_claim or cache.replace)
    # A download may rent a node, so a cache that was lost with its node is filled on demand.
    is_wanted = facts.backend.busy or not cache.replace_stranded
    return is_wanted and claim_lost_at(facts.backend.claim, facts.job, facts.copies) is not None


def owner_delay(facts: Facts) -> float | None:
    """Count what is left of `OWNER_DELAY`. Only an update policy keeps the commit, so only it has to wait."""
    lost = claim_lost_at(facts.objects.get(facts.plan.names.cache_claim), facts.job, facts.copies)
    if facts.update is None or lost is None:
        return None
    left = OWNER_DELAY - (facts.now - lost).total_seconds()
    return left if left > 0 else None


def _state(plan: ServicePlan, job: Object | None) -> State:
    if plan.prewarm is None:
        return State.UNPLANNED
    match job_state(job):
        case JobState.ABSENT:
            return State.MISSING
        case JobState.RUNNING:
            return State.COMING
        case JobState.COMPLETE:
            return State.UNNAMED if plan.unpinned else State.THERE
        case JobState.FAILED:
            return State.FAILED if plan.prewarm.required else State.FORGONE


def reads_planned_weights(plan: ServicePlan, backend: Object | None) -> bool:
    """Whether the running Pods already use the weights that new Pods would, whatever the state of the Job."""
    if plan.prewarm is None:
        return True
    if plan.prewarm.way is Way.HUB_CACHE:
        return not plan.prewarm.required
    pod, downloads = template_of(backend), has_download(backend)
    if downloads != plan.replicas_download or (downloads and plan.unpinned):
        return False
    return mentions(pod, plan.prewarm.target) and mentions(pod, plan.prewarm.revision)


def _pin_is_gone(job: Object, facts: Facts) -> bool:
    """Tell whether the source has lost the Job's revision. A new pin would restart a replica that serves."""
    done = completion_time(job)
    if done is None or facts.backend.serving:
        return False
    later = [pod for pod in facts.backend_pods if created_at(pod, done) >= done]
    return any((report := last_report([pod])) and report.reason == REVISION_GONE for pod in later)


def _report_is_lost(plan: ServicePlan, job: Object, facts: Facts) -> bool:
    """Tell whether the Pod that found the revision went before it was read, as with a removed node."""
    return only_resolves(job) and not facts.job_pods and _state(plan, job) is State.UNNAMED


def unused_claim(facts: Facts, backend: BackendState, state: State) -> Iterator[Obsolete]:
    """Yield the claim that PerReplica has left behind, if `cache.replace` allows it and no Pod needs it."""
    if state is not State.THERE or not backend.ready:
        return  # only a replica that serves shows that the new weights can be had
    plan, cache = facts.plan, facts.plan.service.spec.cache
    if plan.replicas_download and plan.consent.new_claim and not cache.retain and not backend.may_use_claim:
        yield Obsolete(plan.names.cache_claim, StepReason.APPLY_CACHE_PVC)


def _claim_replaced(plan: ServicePlan, facts: Facts) -> Iterator[Replacement]:
    """The claim, if it is stranded or conflicts with the plan, and its owner allows replacing it for that.

    A claim that only conflicts waits while replicas run.
    """
    ref, cache = plan.names.cache_claim, plan.service.spec.cache
    if facts.backend.claim is None or plan.cache is None or plan.cache.access_mode is None:
        return
    if deleting(facts.backend.claim) and (plan.consent.new_claim or cache.replace or cache.replace_stranded):
        yield Replacement(ref=ref, waits=True, note=f"{ref} {BEING_RECREATED}", is_going=True)
        return
    if facts.cache.stranded and cache.replace_stranded:
        yield Replacement(ref=ref, waits=False)
        return
    if conflicts := conflicts_to_replace(plan, facts):
        note = f"{ref} is replaced once no replica runs: {', '.join(conflicts)}" if facts.backend.busy else ""
        yield Replacement(ref=ref, waits=facts.backend.busy, note=note)


def conflicts_to_replace(plan: ServicePlan, facts: Facts) -> list[str]:
    """List the changes that the claim can't follow, if its owner allows a new claim for them."""
    if facts.backend.claim is None or plan.cache is None or plan.cache.access_mode is None:
        return []
    if not plan.consent.new_claim or plan.service.spec.cache.retain:
        return []
    wanted = render_claim(plan, plan.cache)
    return list(
        claim_conflicts(
            wanted, facts.backend.claim, growing=facts.growing_classes, larger=plan.consent.larger_claim
        )
    )


def _outdated(plan: ServicePlan, prewarm: Prewarm, job: Object, facts: Facts) -> bool:
    """Whether the Job may go because it is for other weights, or is stuck where a new one would not be."""
    # No weights are lost with a Job that only pins a revision, or where no replica needs its download.
    replace = plan.consent.new_job or prewarm.per_replica or only_resolves(job)
    state = job_state(job)
    pods = [pod for pod in facts.job_pods if (pod.get("status") or {}).get("phase") != "Failed"]
    if state is JobState.COMPLETE and not replace:
        return False
    wanted = with_pod_templates(render_prewarm_job(plan, prewarm), plan.pod_templates)
    # After an edit is undone, its download must not go on to delete the weights that are wanted again.
    prunes = mentions(job.get("spec"), names.ENV_PREWARM_PRUNE)
    if (replace or prunes or state is JobState.FAILED) and job_conflict(plan, wanted, job):
        return True
    if was_refused(job):
        return pulls_hash(job) != pulls_hash(wanted)  # another agent may accept the model
    if state is JobState.RUNNING and not node_of(pods):
        stored = stored_pod_hash(job)
        placed_differently = stored not in _hashes(plan, prewarm) if stored else template_sources(wanted)
        if placed_differently:
            return not job_conflict(plan, wanted, job)
    # It would try for hours to run an image that a new Job gets from elsewhere.
    reasons = (pod_symptom(pod, container=names.CONTAINER_PREWARM).reason for pod in pods)
    is_stuck = bool(facts.job_denial) or ObservationReason.IMAGE_PULL_FAILED in reasons
    return is_stuck and pulls_hash(job) != pulls_hash(wanted)


def _hashes(plan: ServicePlan, prewarm: Prewarm) -> set[str]:
    """Hash the Pods that ask for the same nodes as the plan's download."""
    jobs = [render_prewarm_job(plan, prewarm)]
    if plan.download_site is not None and plan.download_site.reserve:
        jobs.append(as_first_reserved(jobs[0], plan.download_site.reserve))
    jobs = [with_pod_templates(job, plan.pod_templates) for job in jobs]
    return {pod_hash(with_common_metadata(job, plan.service.spec.common_metadata)) for job in jobs}


def _lacks_files(plan: ServicePlan, prewarm: Prewarm, job: Object) -> bool:
    """Whether a new Job would bring files of this model that the finished one may have left out."""
    if job_state(job) is not JobState.COMPLETE or not lacks_files(job, plan):
        return False
    wanted = with_pod_templates(render_prewarm_job(plan, prewarm), plan.pod_templates)
    return not kept_by(wanted) <= kept_by(job) and not job_conflict(plan, wanted, job)


def remember_left_out(facts: Facts) -> Iterator[Write]:
    """Yield the patch that notes on a Job that its agent has left files out."""
    job = facts.job
    if job is None or kept_by(job) or LEFT_OUT in annotations_of(job):
        return
    status = prewarm_status(job, pods_of(job, facts.pods), before=facts.status.prewarm)
    if status.state is PrewarmState.COMPLETE and status.remark == names.REMARK_LEFT_OUT:
        patch = {"metadata": {"annotations": {LEFT_OUT: "true"}}}
        yield Write(
            Verb.PATCH, facts.plan.names.prewarm_job, StepReason.APPLY_PREWARM_JOB, patch, optional=True
        )


def remember_replaced(facts: Facts) -> Iterator[Write]:
    """Yield the patch that records what is about to be replaced, or forgets it once the consent has ended."""
    plan = facts.update.wanted_plan if facts.update else facts.plan
    if plan is None or plan.names.backend_service not in facts.objects:
        return
    before = replaced_hashes(plan, facts.objects)
    if not before and not plan.service.spec.cache.replace:
        return
    refs = (plan.names.prewarm_job, plan.names.spare_job, plan.names.cache_claim)
    present = {stored_hash(facts.objects.get(ref)) for ref in refs} - {""}
    wanted = {job_hash(plan), claim_hash(plan)} - {""}
    if plan.service.spec.cache.replace:
        after = [*before, *sorted(present - wanted - set(before))][-MAX_REMEMBERED:]
    else:
        after = [] if wanted <= present and not _is_unsettled(facts) else before
    if after != before:
        patch = {"metadata": {"annotations": {REPLACED: " ".join(after) or None}}}
        yield Write(Verb.PATCH, plan.names.backend_service, StepReason.APPLY_BACKEND_SERVICE, patch)


def _is_unsettled(facts: Facts) -> bool:
    """Tell whether the way back may still need another Job."""
    awaits_clean_up = facts.update is None and SPARED in annotations_of(facts.job or {})
    if awaits_clean_up or (facts.update is not None and facts.update.runs_former):
        return True
    return facts.plan.prewarm is not None and job_state(facts.job) is not JobState.COMPLETE


def _retry_after(plan: ServicePlan, job: Object | None, *, now: datetime) -> float | None:
    """Seconds until a failed Job is recreated, 0 for now; None if it is not retried.

    The cause, such as a hub that is down or a token without access, is often fixed where the operator can't
    see it. The delay equals the Job's running time, so a quick failure is retried often and a timeout rarely.
    """
    if job is None or deleting(job) or _state(plan, job) is not State.FAILED or was_refused(job):
        return None
    failed = time_of(failure_time(job))
    if failed is None:
        return MIN_RETRY_DELAY
    started = time_of((job.get("status") or {}).get("startTime")) or created_at(job, failed)
    pause = min(MAX_RETRY_DELAY, max(MIN_RETRY_DELAY, (failed - started).total_seconds()))
    if plan.prewarm is not None and plan.prewarm.repairs:
        pause = max(MIN_RETRY_DELAY, pause / 10)  # the same download has worked before
    return max(0.0, pause - (now - failed).total_seconds())
