"""Decides about the Job that the running revision doesn't use.

    Downloading   it brings the new weights, and first removes those of failed edits;
                  it gives way to a replica that needs its disk on another node
    until served  it stays if it is complete, as the proof of the other revision's weights
    Verified      it removes all other weights, and then only SERVICE-prewarm remains

It also removes the weights that a download had to spare, because a replica read them and no policy kept them.

Each of these Jobs keeps the weights of the only other Job, so no complete Job outlives its weights.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.update.failure import Failure
from noctaya_core.update.states import RECHECK, RETRY_PAUSE, Seen

from noctaya_operator.decide.download_site import download_site
from noctaya_operator.decide.weights import SPARED, State, reads_planned_weights
from noctaya_operator.decide.writes import Verb, Write, create_or_adopt, owned
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.consent import job_hash
from noctaya_operator.intent.jobs import brings
from noctaya_operator.judge.prewarm import prewarm_status, with_progress
from noctaya_operator.judge.weights import downloaded_commit
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    condition_of,
    controlled_by,
    created_at,
    deleting,
    metadata_of,
)
from noctaya_operator.kube.pods import INIT, MAIN, active, container_statuses, is_ready, node_of, state_of
from noctaya_operator.ownership import check_ownership, is_orphan_of
from noctaya_operator.plan.cache import check_shared_claim, size_of
from noctaya_operator.plan.download import JobState, completion_time, job_state
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.prewarm import DownloadSite, Way, mentions
from noctaya_operator.plan.revision import Update, foreign_claims, stamp_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import render_all
from noctaya_operator.render.backend import BEFORE_START
from noctaya_operator.render.order import customized_job
from noctaya_operator.render.prewarm import render_update_job
from noctaya_operator.watched import pods_of

_STEP: Final = StepReason.APPLY_PREWARM_JOB
_ATTEMPT: Final = f"{names.GROUP}/update-attempt"
_FINAL_REASONS: Final = frozenset({"NotFound", "Refused", "BadSettings"})
"""The agent's reasons that only an edit overcomes."""
_NOT_IN_REGISTRY: Final = re.compile(r": not found$|(manifest|name) unknown|with status 404")
_NO_ACCESS: Final = re.compile(r"unauthorized|denied:|registry credential|status (code )?40[13]")
"""A registry's answer reaches us only as the text of its client."""
_WAY_OUT: Final = (
    "The last good weights stay. Raise cache.size, or set updatePolicy to Replace to give them up"
)


@dataclass(frozen=True, kw_only=True)
class Staging:
    """What a pass does about the spare Job."""

    writes: Sequence[Write] = ()
    seen: Seen | None = None
    """What the weights say about the wanted revision; None leaves that to its Pods."""
    requeue_after: float | None = None


def decide_staging(facts: Facts, running: ServicePlan, weights: State) -> Staging:
    """Decide about the spare Job. `weights` is the state of the running revision's."""
    update = facts.update
    for ref in foreign_claims(update):
        if ref not in facts.objects:
            return _failed(Failure(StepReason.CACHE, f"there is no {ref}", may_pass=True))
    job = facts.objects.get(facts.plan.names.spare_job)
    if job is not None and (deleting(job) or _is_void(job, facts)):
        return _removal(facts, job)
    if update is not None and (wanted := facts.downloading_plan):
        try:
            return _download(facts, running, update, wanted, job)
        except PlanError as error:
            return _failed(Failure(error.reason, error.message, may_pass=error.reason is StepReason.CACHE))
    is_ours = job is None or controlled_by(job, facts.service)
    return _after_download(facts, running, job, weights) if is_ours else Staging()


def _after_download(facts: Facts, running: ServicePlan, job: Object | None, weights: State) -> Staging:
    update = facts.update
    if job_state(job) is not JobState.COMPLETE and mentions(job, names.ENV_PREWARM_IN_USE):
        return _removal(facts, job)  # the edit that needed further files has failed or was undone
    if update and update.good_plan and brings(job, update.good_plan) and job_state(job) is JobState.FAILED:
        return Staging()  # it shows that the last good engine fetches its weights itself
    if job is not None and job_state(job) is not JobState.COMPLETE and not brings(job, facts.plan):
        return _removal(facts, job)  # its edit has failed or was undone
    if update is not None and update.status.state not in {UpdateState.VERIFIED, UpdateState.UNPROVEN}:
        return Staging()
    if update is not None and update.good is not None and update.good.awaits_answer:
        return Staging()  # the former weights stay until a client has got an answer
    return _remove_unused(facts, running, job, weights)


def _remove_unused(facts: Facts, plan: ServicePlan, job: Object | None, weights: State) -> Staging:
    if SPARED in annotations_of(facts.job or {}):
        if _may_remove_spared(facts, plan):
            return _remove_spared(facts, plan, job, weights)
    elif plan.consent.prune and _spares_weights(facts, plan):
        return _note_spared(plan, "true")
    return _clean_up(facts, plan, job) if weights is State.THERE else _removal(facts, job)


def _spares_weights(facts: Facts, plan: ServicePlan) -> bool:
    """Tell whether the download leaves weights that its owner has given up, because a replica reads them."""
    if not (facts.engines and _directory_to_keep(plan, plan)):
        return False
    if plan.names.jobs_swapped or reads_planned_weights(plan, facts.deployment):
        return False
    return brings(facts.job, plan) and not mentions(facts.job, names.ENV_PREWARM_PRUNE)


def _may_remove_spared(facts: Facts, plan: ServicePlan) -> bool:
    """The consent must last until the deletion. Under a policy, the new weights must also have served."""
    if facts.update is None:
        return plan.consent.prune
    return plan.service.spec.cache.replace and facts.update.status.state is UpdateState.VERIFIED


def _remove_spared(facts: Facts, plan: ServicePlan, job: Object | None, weights: State) -> Staging:
    """Remove the weights that the download has spared, once a replica has loaded its own."""
    if job is not None:
        if not brings(job, plan):
            return _removal(facts, job)
        return Staging() if job_state(job) is JobState.RUNNING else _note_spared(plan, None)
    keep = _directory_to_keep(plan, plan)
    if keep and weights is State.THERE and _serves_only_new_weights(facts):
        return Staging(writes=[_keep_only(facts, plan, keep)])
    return Staging()


def _note_spared(plan: ServicePlan, value: str | None) -> Staging:
    patch = {"metadata": {"annotations": {SPARED: value}}}
    return Staging(writes=[Write(Verb.PATCH, plan.names.prewarm_job, _STEP, patch, optional=True)])


def _serves_only_new_weights(facts: Facts) -> bool:
    pods = facts.engines
    downloaded = completion_time(facts.job) or facts.now
    if not any(map(is_ready, pods)) or any(created_at(pod, facts.now) < downloaded for pod in pods):
        return False
    backend = facts.backend
    return reads_planned_weights(facts.plan, backend.deployment) and not backend.rolling


def _is_void(job: Object, facts: Facts) -> bool:
    """Tell whether a Job is from a backup, or its volume is gone. Even a finished Pod keeps a claim."""
    if not controlled_by(job, facts.service):
        return is_orphan_of(job, facts.service)
    return facts.cache.node_lost or deleting(facts.objects.get(facts.plan.names.cache_claim, {}))


def _download(
    facts: Facts, running: ServicePlan, update: Update, wanted: ServicePlan, job: Object | None
) -> Staging:
    """Start or judge the download of the wanted weights. Raises PlanError."""
    if wanted.prewarm is None or wanted.names == facts.plan.names:
        return _downloaded(facts, wanted)  # no second Job is needed
    ref = wanted.names.prewarm_job
    claim = facts.objects.get(wanted.names.cache_claim)
    check_ownership(job, facts.service, ref=ref)
    if brings(job, wanted) and job_state(job) is JobState.COMPLETE and not wanted.unpinned:
        return _downloaded(facts, wanted)
    if facts.cache.node_lost or deleting(claim or {}):
        return Staging()  # the running revision gets a new volume first
    _check_consent(wanted, facts.plan)
    if claim_writes := list(_claim_writes(facts, wanted)):
        return Staging(writes=claim_writes, requeue_after=0)
    return _run_job(facts, running, update, wanted, job)


def _downloaded(facts: Facts, wanted: ServicePlan) -> Staging:
    """End the download, unless adapters are still being checked. Their Job needs the new claim too."""
    if not wanted.awaits_adapters:
        return Staging(seen=Seen(downloaded=True))
    writes = [] if wanted.names.cache_claim in facts.plan.wanted() else list(_claim_writes(facts, wanted))
    return Staging(writes=writes, seen=Seen(progress="; the adapters are being checked"))


def _run_job(
    facts: Facts, running: ServicePlan, update: Update, wanted: ServicePlan, job: Object | None
) -> Staging:
    """Create, follow or remove the Job, now that its volume is as the edit wants it."""
    ref = wanted.names.prewarm_job
    if _blocks_a_replica(facts, wanted, job):
        return replace(_removal(facts, job), requeue_after=RECHECK)

    # A download that found the volume full starts again once the volume has grown.
    is_growing = _is_growing(facts.objects.get(wanted.names.cache_claim))
    attempt = f"{update.status.revision} {update.status.attempt}{' growing' if is_growing else ''}"
    if job is None:
        # If the running revision has not answered yet, older weights may be the only good ones.
        is_unanswered = update.good is not None and update.good.awaits_answer
        keep = "" if is_unanswered else _directory_to_keep(facts.plan, wanted)
        placed = replace(wanted, download_site=download_site(facts, wanted, facts.cache.for_update))
        new = _render(facts, running, placed, keep=keep, is_there=False)
        new["metadata"]["annotations"][_ATTEMPT] = attempt
        return Staging(writes=[Write(Verb.CREATE, ref, _STEP, new)], requeue_after=RECHECK)
    if annotations_of(job).get(_ATTEMPT) != attempt:
        return _removal(facts, job)
    return _follow(facts, job, is_growing=is_growing)


def _blocks_a_replica(facts: Facts, wanted: ServicePlan, job: Object | None) -> bool:
    """Tell whether the download keeps a ReadWriteOnce disk from a replica. The next Job follows it."""
    plan = facts.plan
    if plan.cache is None or not plan.cache.one_node or not _share_volume(plan, wanted):
        return False
    replicas = facts.backend_pods
    if nodes := {node_of([pod]) for pod in replicas} - {""}:
        return node_of(filter(active, pods_of(job, facts.pods))) not in {"", *nodes}
    # Replicas that must share a node are also tied to the download's, so they get no other while it runs.
    return plan.kept_on_one_node and any(_may_still_get_a_node(pod, facts) for pod in replicas)


def _may_still_get_a_node(pod: Object, facts: Facts) -> bool:
    """A Pod that waits for longer must not hold up the edit, which may be what repairs it."""
    return condition_of(pod, "PodScheduled").get("status") == "False" and _age(pod, facts) < BEFORE_START


def _follow(facts: Facts, job: Object, *, is_growing: bool) -> Staging:
    pods = pods_of(job, facts.pods)
    status = prewarm_status(job, pods, answer=facts.update_download)
    if status.state is PrewarmState.COMPLETE:
        # Its Pod's report of the digest may be late, or may have gone with the Pod.
        return Staging(requeue_after=RECHECK) if pods else _removal(facts, job)
    failure = _failure(status, is_stuck=_is_stuck(facts, job, status), is_growing=is_growing)
    return Staging(seen=Seen(failure=failure, progress=with_progress("", status)), requeue_after=RECHECK)


def _is_stuck(facts: Facts, job: Object, status: PrewarmStatus) -> bool:
    """Tell whether the download can't start, as with a missing Secret or a Pod that fits no node."""
    pods = pods_of(job, facts.pods)
    waited = min(_age(each, facts) for each in (job, *pods))
    # No container runs between two steps of a pull either.
    steps = (step for pod in pods for step in container_statuses(pod, INIT, MAIN))
    is_between_steps = not status.message and any(state_of(step, "terminated") for step in steps)
    return status.state is PrewarmState.PENDING and waited >= BEFORE_START and not is_between_steps


def _check_consent(wanted: ServicePlan, good: ServicePlan) -> None:
    if job_hash(wanted) == job_hash(good):
        return  # it only adds files
    replaces_nothing = good.prewarm is None or good.replicas_download or wanted.replicas_download
    if not (replaces_nothing or wanted.consent.new_job):
        raise PlanError(
            _STEP,
            f"the cache was made for {good.source.uri}; set cache.replace to have {wanted.source.uri} "
            "downloaded. The old weights then stay until the new ones have served",
        )


def _claim_writes(facts: Facts, wanted: ServicePlan) -> Iterator[Write]:
    """Create or grow the claim for the new weights. Raises PlanError if it can't take them."""
    if (shared := wanted.shared_claim) is not None:
        check_shared_claim(facts.objects.get(shared), ref=shared, service=wanted.names.service, owner="")
    for rendered in render_all(wanted, demand_token=facts.demand_token):
        if rendered.ref == wanted.names.cache_claim:
            writes = create_or_adopt(rendered, facts, wanted)
            # The claim's metadata follows the running revision.
            yield from (write for write in writes if "spec" in write.body)


def _is_growing(claim: Object | None) -> bool:
    if claim is None:
        return False
    capacity = ((claim.get("status") or {}).get("capacity") or {}).get("storage")
    return capacity is not None and parse_quantity(capacity) < parse_quantity(size_of(claim))


def _failure(status: PrewarmStatus, *, is_stuck: bool, is_growing: bool) -> Failure | None:
    """Judge a download. The source's refusal counts at once, and an outage when the Job has given up."""
    cause = status.message or "its Pod has not started"
    reason = StepReason.PREWARM_FAILED
    message = f"the new weights could not be downloaded: {cause}"
    if status.code:
        if status.reason == "NotAuthorised" or _NO_ACCESS.search(cause):
            return Failure(reason, message, may_pass=True)  # the Secret's content may be corrected
        if status.reason in _FINAL_REASONS or _NOT_IN_REGISTRY.search(cause):
            return Failure(reason, message)
        if status.reason == "NoSpace" and not is_growing:
            return Failure(reason, f"the new weights don't fit: {cause}. {_WAY_OUT}", may_pass=True)
    if is_stuck or status.state is PrewarmState.FAILED:
        return Failure(reason, message, may_pass=True)
    return None


def _clean_up(facts: Facts, plan: ServicePlan, job: Object | None) -> Staging:
    """Remove unused weights, and leave SERVICE-prewarm as the only Job."""
    has_served = facts.update is not None and facts.update.status.state is UpdateState.VERIFIED
    keep = _directory_to_keep(plan, plan) if has_served else ""
    if not plan.names.jobs_swapped and (job is None or not keep):
        return _removal(facts, job)
    if job is not None and brings(job, plan):
        if job_state(job) is JobState.RUNNING:
            return Staging()
        pause = RETRY_PAUSE.total_seconds() - _age(job, facts)
        is_retried = plan.names.jobs_swapped and pause > 0
        return Staging(requeue_after=pause) if is_retried else _removal(facts, job)
    in_use = facts.update.good.stamp if facts.update and facts.update.good else facts.live_stamp
    if any(stamp_of(pod) != in_use for pod in facts.engines):
        return Staging()  # a replica may still read the other weights
    ref = plan.names.spare_job
    writes = [Write(Verb.DELETE, ref, _STEP, job, optional=True)] if job else []
    return Staging(writes=[*writes, _keep_only(facts, plan, keep)])


def _keep_only(facts: Facts, plan: ServicePlan, keep: str) -> Write:
    """Create the Job that removes all weights but those in the directory `keep`."""
    # It would refill a cache that was emptied meanwhile.
    plan = plan.at_commit(downloaded_commit(facts))
    new = _render(facts, plan, replace(plan, names=plan.names.swapped()), keep=keep, is_there=True)
    return Write(Verb.CREATE, plan.names.spare_job, _STEP, new, optional=True)


def _directory_to_keep(good: ServicePlan, writer: ServicePlan) -> str:
    """Name the weights that have served, if the writer's Job may remove all others; empty if it may not."""
    if good.prewarm is None or good.prewarm.way is Way.HUB_CACHE or good.unpinned:
        return ""
    is_own = writer.cache is not None and not writer.cache.shared and _share_volume(good, writer)
    return good.prewarm.target if is_own else ""


def _share_volume(one: ServicePlan, other: ServicePlan) -> bool:
    if one.cache is None or other.cache is None or one.cache.per_replica:
        return False
    return one.cache.claim_name == other.cache.claim_name and one.cache.host_path == other.cache.host_path


def _render(facts: Facts, running: ServicePlan, plan: ServicePlan, *, keep: str, is_there: bool) -> Object:
    site = plan.download_site
    if _share_volume(running, plan):
        labels = plan.runtime.spec.accelerator.node_labels
        if running.node and running.runtime.spec.accelerator.node_labels == labels:
            site = DownloadSite(nodes=(running.node,))
        elif node_of(facts.backend_pods) and plan.cache is not None and plan.cache.one_node:
            site = None  # its affinity leads it to the replica that has the disk
        elif site is not None and site.reserve:
            site = None  # it would take the accelerator of the revision that answers
    in_use = not is_there and job_hash(plan) == job_hash(running)
    job = render_update_job(replace(plan, download_site=site), keep=keep, is_there=is_there, in_use=in_use)
    # Only the running plan knows the namespace's limits.
    templates = replace(plan.pod_templates, bounds=running.pod_templates.bounds)
    job = customized_job(job, replace(plan, pod_templates=templates))
    return owned(job, facts.service)


def _removal(facts: Facts, job: Object | None) -> Staging:
    """Delete the spare Job. Its name stays taken until its Pod can no longer remove any weights."""
    if job is None or deleting(job):
        return Staging()
    return Staging(writes=[Write(Verb.REPLACE, facts.plan.names.spare_job, _STEP, job)])


def _failed(failure: Failure) -> Staging:
    return Staging(seen=Seen(failure=failure))


def _age(obj: Object, facts: Facts) -> float:
    return facts.age((obj.get("status") or {}).get("startTime") or metadata_of(obj).get("creationTimestamp"))
