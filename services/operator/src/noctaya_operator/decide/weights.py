"""How far the weights of a service are, and what follows from it for its backend and for the download.

A backend that starts before its weights would hold an accelerator while it waits. So it is held at no
replicas until they are there. One that serves is never stopped for them: after a change of the model it goes
on with the former one.

Nothing is remembered: the state is read from the Job in each pass, and a Job that makes way is what leads
back to Missing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason

from noctaya_operator.decide.create_once import claim_conflicts, job_conflict
from noctaya_operator.decide.pod_hash import pod_hash, stored_pod_hash, template_sources
from noctaya_operator.kube.objects import Object, deleting, metadata_of
from noctaya_operator.kube.pods import node_of
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.download import JobState, failure_time, job_state
from noctaya_operator.plan.prewarm import Prewarm, Way, mentions
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_claim
from noctaya_operator.render.pod_templates import with_pod_templates
from noctaya_operator.render.prewarm import render_prewarm_job
from noctaya_operator.report.diagnose import diagnose_pod

SHORTEST_PAUSE: Final = 30.0
LONGEST_PAUSE: Final = 3600.0
"""Seconds between two Jobs, at least and at most."""


class State(StrEnum):
    """How far the weights are."""

    UNPLANNED = "Unplanned"  # the engine fetches them itself
    MISSING = "Missing"  # there is no Job, or it is being replaced
    COMING = "Coming"  # the Job runs
    UNNAMED = "Unnamed"  # the Job is done, but did not report the digest of the tag
    THERE = "There"  # the Job is done
    FAILED = "Failed"  # the Job failed and the engine needs it, so it is retried
    FORGONE = "Forgone"  # the Job failed and the engine fetches them itself


class Backend(StrEnum):
    """What that means for the backend."""

    HELD = "Held"
    """It stays at no replicas."""
    KEPT = "Kept"
    """It goes on as it is, whatever the plan says."""
    FREE = "Free"
    """It starts on demand, and is as planned."""


_MEANING: Final[Mapping[State, tuple[Backend, Backend]]] = {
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
class Facts:
    """What the cluster shows of the weights of one service."""

    job: Object | None = None
    """The prewarm Job."""
    pods: Sequence[Object] = ()
    """Its Pods, those that are over too."""
    claim: Object | None = None
    """The claim of the service's own."""
    backend: Object | None = None
    """The backend's Deployment."""
    serving: int = 0
    """Replicas that have loaded a model."""
    busy: bool = False
    """Whether a replica runs or is wanted."""
    growing: frozenset[str] = frozenset()
    """StorageClasses whose volumes can grow."""
    lost: bool = False
    """Whether the node that has the weights is gone."""


@dataclass(frozen=True, kw_only=True)
class Replacement:
    """An object that is not kept, but made anew."""

    ref: ObjectRef
    waits: bool
    """Whether it can't be deleted now: it is going already, or something still uses it."""
    note: str = ""
    """What to say about it on the service while it waits; empty for nothing."""


@dataclass(frozen=True, kw_only=True)
class Decision:
    """What a pass does about the weights."""

    state: State
    backend: Backend
    replaced: tuple[Replacement, ...] = ()
    """In the order to delete them."""
    retry: float | None = None
    """Seconds until a download that failed is tried again; None when none is."""

    @property
    def held(self) -> bool:
        """Whether the backend is kept at no replicas."""
        return self.backend is Backend.HELD


def decide(plan: ServicePlan, facts: Facts, *, now: datetime) -> Decision:
    """What follows from the facts for a service as planned."""
    retry = _retry_in(plan, facts.job, now=now)
    claim = tuple(_claim_replaced(plan, facts))
    anew = facts.lost or retry == 0 or any(not entry.waits for entry in claim)
    replaced, job, prewarm = claim, facts.job, plan.prewarm
    # A Job goes only where nothing is lost by it; `create_once` refuses other changes.
    if prewarm and job and (anew or deleting(job) or _outdated(plan, prewarm, job, facts)):
        replaced = (Replacement(ref=plan.names.prewarm_job, waits=deleting(job)), *claim)
    state = State.MISSING if replaced else _state(plan, facts.job)
    backend = _MEANING[state][facts.serving > 0]
    if backend is Backend.KEPT and _reads_them(plan, facts.backend):
        backend = Backend.FREE
    return Decision(state=state, backend=backend, replaced=replaced, retry=None if replaced else retry)


def _state(plan: ServicePlan, job: Object | None) -> State:
    if plan.prewarm is None:
        return State.UNPLANNED
    match job_state(job):
        case JobState.ABSENT:
            return State.MISSING
        case JobState.RUNNING:
            return State.COMING
        case JobState.COMPLETE:
            return State.UNNAMED if plan.source.tag else State.THERE
        case JobState.FAILED:
            return State.FAILED if plan.prewarm.required else State.FORGONE


def _reads_them(plan: ServicePlan, backend: Object | None) -> bool:
    """Whether new Pods would read what those that run read already, whatever became of the Job."""
    if plan.prewarm is None:
        return True
    if plan.prewarm.way is Way.HUB_CACHE:
        return not plan.prewarm.required
    return backend is not None and mentions(backend.get("spec"), plan.prewarm.target)


def _claim_replaced(plan: ServicePlan, facts: Facts) -> Iterator[Replacement]:
    """The claim, where the service says so (`cache.replace`) and it can't follow. It goes only while nothing
    runs that could use it, and the download that filled it goes too."""
    ref, cache = plan.names.cache_claim, plan.service.spec.cache
    if facts.claim is None or plan.cache is None or plan.cache.access_mode is None or not cache.replace:
        return
    if deleting(facts.claim):
        yield Replacement(ref=ref, waits=True, note=f"{ref} is being deleted and will be recreated")
        return
    conflicts = list(claim_conflicts(render_claim(plan, plan.cache), facts.claim, growing=facts.growing))
    if conflicts and not cache.retain:
        note = f"{ref} is replaced once no replica runs: {', '.join(conflicts)}" if facts.busy else ""
        yield Replacement(ref=ref, waits=facts.busy, note=note)


def _outdated(plan: ServicePlan, prewarm: Prewarm, job: Object, facts: Facts) -> bool:
    """Whether the Job is for something else and may go, or would fare better if it was made now."""
    done = _moment((job.get("status") or {}).get("completionTime"))
    claim_made = _moment(metadata_of(facts.claim or {}).get("creationTimestamp"))
    if done is not None and claim_made is not None and done < claim_made:
        return True  # it filled a former claim
    state, replace, pods = job_state(job), plan.service.spec.cache.replace, facts.pods
    if state is JobState.COMPLETE and not replace:
        return False
    wanted = with_pod_templates(render_prewarm_job(plan, prewarm), plan.pod_templates)
    if (replace or state is JobState.FAILED) and job_conflict(plan, wanted, job):
        return True
    if state is JobState.RUNNING and not node_of(pods):
        stored = stored_pod_hash(job)
        placed_differently = stored != pod_hash(wanted) if stored else bool(template_sources(wanted))
        if placed_differently:
            return not job_conflict(plan, wanted, job)
    # Its Pods would try for hours to pull an image that a new Job gets from elsewhere.
    reasons = (diagnose_pod(pod, container=names.CONTAINER_PREWARM).reason for pod in pods)
    return _pulls(job) != _pulls(wanted) and ObservationReason.IMAGE_PULL_FAILED in reasons


def _pulls(job: Object) -> tuple[dict[str, str], set[str]]:
    """What its Pods pull, by container, and with which Secrets."""
    pod = job["spec"]["template"]["spec"]
    containers = [*(pod.get("initContainers") or ()), *pod["containers"]]
    images = {str(container["name"]): str(container["image"]) for container in containers}
    return images, {str(secret["name"]) for secret in pod.get("imagePullSecrets") or ()}


def _retry_in(plan: ServicePlan, job: Object | None, *, now: datetime) -> float | None:
    """Seconds until a failed Job is made anew, 0 when it is time; None when it is not to be.

    A Job makes a few attempts, some seconds apart. What made them fail - a hub that is down, a token without
    access - is often put right where nobody can see it from here. The pause is as long as the Job had tried:
    what fails at once is looked at often, what ran into the silence of a hub is not.
    """
    if job is None or deleting(job) or _state(plan, job) is not State.FAILED:
        return None
    failed = _moment(failure_time(job))
    if failed is None:
        return SHORTEST_PAUSE
    started = _moment((job.get("status") or {}).get("startTime"))
    started = started or _moment(metadata_of(job).get("creationTimestamp")) or failed
    pause = min(LONGEST_PAUSE, max(SHORTEST_PAUSE, (failed - started).total_seconds()))
    return max(0.0, pause - (now - failed).total_seconds())


def _moment(text: Any) -> datetime | None:
    try:
        moment = datetime.fromisoformat(text) if isinstance(text, str) else None
    except ValueError:
        return None
    return moment if moment is not None and moment.tzinfo is not None else None
