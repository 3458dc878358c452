"""Brings the record of a service's adapters up to date, and decides about their Job.

    1. The results of the Job, and the engine's word on each version, are entered.
    2. Folders that may have been lost are doubted.
    3. Once each adapter has had its first check, the next replicas' launch is chosen: one update for all.
       It leaves out those with which the engine can't start.
    4. Versions that no engine needs are retired.
    5. The Job gets its next batch.

The plan and the gateways follow the record in the next pass, so they rely only on what is stored.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_core.variants import wanted_adapters

from noctaya_operator.decide.adapters.batches import due_tasks, first_batch, retry_times, with_result
from noctaya_operator.decide.adapters.folders import deletion_time, with_losses, without_unused
from noctaya_operator.decide.adapters.starts import with_starts
from noctaya_operator.decide.adapters.verdicts import with_verdicts
from noctaya_operator.decide.download_site import download_site
from noctaya_operator.decide.weights import Backend, WeightsDecision
from noctaya_operator.decide.writes import Verb, Write, owned
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.jobs import brings
from noctaya_operator.judge.adapters import batch_results, job_of, loaded_replicas, start_deadline
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.weights import claim_lost_at
from noctaya_operator.kube.objects import Object, controlled_by, deleting
from noctaya_operator.kube.pods import container_status, state_of, template_of
from noctaya_operator.plan.adapter_record import AdapterRecord, Base, Batch, Presence, Task, launch_id
from noctaya_operator.plan.adapters import AdapterPlan, results_of
from noctaya_operator.plan.copy_record import adapter_volume
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.adapter_job import render_adapter_job
from noctaya_operator.watched import pods_of, soonest


@dataclass(frozen=True, kw_only=True)
class AdapterStep:
    """What a pass does about adapters."""

    plan: AdapterPlan | None
    """With the record to write."""
    backend: Backend
    """What the weights and the adapters together allow the backend."""
    writes: Sequence[Write] = ()
    """Of the Job. They follow that of the record."""
    requeue_after: float | None = None

    @property
    def starts_anew(self) -> bool:
        """Whether the next pass tries the engine with other adapters, so that this start decides nothing."""
        if self.plan is None or (after := self.plan.record.bases.get(self.plan.key)) is None:
            return False
        return not after.search.starts_like(self.plan.base.search)


class _Revision(NamedTuple):
    plan: ServicePlan
    adapters: AdapterPlan


def decide_adapters(
    facts: Facts, judgment: Judgment, plan: ServicePlan, weights: WeightsDecision, repair: RepairStatus | None
) -> AdapterStep:
    """Take the next step."""
    revisions = _revisions(facts, plan)
    if plan.adapters is None:
        return AdapterStep(plan=None, backend=weights.backend, writes=list(_job_removal(facts)))
    ready = {key: each for key, each in revisions.items() if _has_weights(each, facts, weights)}

    record = _with_results(plan.adapters.record, facts)
    record = with_verdicts(record, facts)
    for revision in ready.values():
        record = _with_revision(record, revision, facts, judgment, refill=repair.job if repair else None)
    record = _without_unused(record, revisions, facts)
    record = replace(record, batch=_next_batch(record, ready, facts))
    if record == plan.adapters.record:
        record = plan.adapters.record  # which has its text already

    return AdapterStep(
        plan=replace(plan.adapters, record=record),
        backend=_backend(plan.adapters, record, facts)
        if weights.backend is Backend.FREE
        else weights.backend,
        writes=list(_job_writes(record, ready, facts)),
        requeue_after=_next_look(record, facts),
    )


def _revisions(facts: Facts, running: ServicePlan) -> dict[str, _Revision]:
    """Find the revision that runs and the spec's, by their bases. Of two with one base, the spec's counts."""
    plans = [running]
    if facts.update and facts.update.runs_former and facts.update.wanted_plan:
        plans.append(facts.update.wanted_plan)
    return {plan.adapters.key: _Revision(plan, plan.adapters) for plan in plans if plan.adapters}


def _claim(plan: ServicePlan, facts: Facts) -> Object:
    return facts.objects.get(plan.shared_claim or plan.names.cache_claim, {})


def _has_weights(revision: _Revision, facts: Facts, weights: WeightsDecision) -> bool:
    """Tell whether a Job would find the revision's cache and its base."""
    plan = revision.plan
    job = facts.objects.get(plan.names.prewarm_job)
    if not all(each.waits for each in weights.replaced):
        return False
    if plan.cache is not None and plan.cache.claim_name:
        claim = _claim(plan, facts)
        if not claim or deleting(claim) or _awaits_refill(plan, facts):
            return False
    if plan.prewarm is None or not plan.prewarm.engine_reads:
        return True
    return job_state(job) is JobState.COMPLETE and brings(job, plan) and not plan.unpinned


def _awaits_refill(plan: ServicePlan, facts: Facts) -> bool:
    claim, job = map(facts.objects.get, (plan.names.cache_claim, plan.names.prewarm_job))
    return claim_lost_at(claim, job, facts.copies) is not None


def _replicas(key: str, record: AdapterRecord, facts: Facts) -> list[Object]:
    """List the unfinished replicas that may read the directory of a base."""
    others = {name for name, launch in record.launches.items() if launch.base != key}
    return [pod for pod in facts.engines if launch_id(pod) not in {"", *others}]


def _deletion_time(key: str, record: AdapterRecord, facts: Facts) -> datetime | None:
    """Only replicas that load on demand delay it. A folder that a replica's flags name is not retired."""
    naming = {name for name, launch in record.launches.items() if launch.adapters.folders}
    loading = [pod for pod in _replicas(key, record, facts) if launch_id(pod) not in naming]
    return deletion_time(record.bases[key], loading, facts.now)


def _serves(key: str, record: AdapterRecord, facts: Facts) -> bool:
    return any(pod in loaded_replicas(facts) for pod in _replicas(key, record, facts))


def _due(revision: _Revision, record: AdapterRecord, facts: Facts) -> list[Task]:
    key = revision.adapters.key
    if key not in record.bases:
        return []
    tasks = due_tasks(
        record.bases[key],
        revision.adapters.requests,
        serves=_serves(key, record, facts),
        is_asleep=not loaded_replicas(facts),
        now=facts.now,
    )
    return list(tasks)


def _with_base(record: AdapterRecord, key: str, base: Base) -> AdapterRecord:
    return replace(record, bases=record.bases | {key: base})


def _with_results(record: AdapterRecord, facts: Facts) -> AdapterRecord:
    batch = record.batch
    if batch is None or (results := batch_results(batch, record.bases[batch.base], facts)) is None:
        return record
    base = record.bases[batch.base]
    serves = _serves(batch.base, record, facts)
    for task in batch.tasks:
        if task.name in results:
            base = with_result(base, task, results[task.name], serves=serves, now=facts.now)
    if not batch.tasks and base.retired_at and base.retired_at < batch.since:
        base = replace(base, retired_at=None)  # what a failed Job has left goes with the next deletion
    return replace(_with_base(record, batch.base, base), batch=None)


def _with_revision(
    record: AdapterRecord, revision: _Revision, facts: Facts, judgment: Judgment, *, refill: str | None
) -> AdapterRecord:
    """Follow the cache and the spec of one revision. `refill` is the Job that a repair has replaced."""
    plan, adapters = revision
    key = adapters.key
    base = record.bases.get(key, adapters.base)
    claim = adapter_volume(facts.copies, _claim(plan, facts), key)
    volume = short_hash([claim, plan.node, refill]) if base.cache else ""
    base = with_losses(base, volume, _replicas(key, record, facts), facts.now)
    record = _with_base(record, key, base)

    awaited = _due(revision, record, facts)
    if not adapters.is_settled:
        awaited = [task for task in awaited if not task.is_retry]  # an edit doesn't wait for old failures
    if awaited:
        return record
    variants = plan.service.spec.variants
    results = results_of(base, variants, adapters.requests)
    base = with_starts(base, plan, results, facts, judgment)
    wanted = wanted_adapters(
        variants,
        base.search.for_start(results),
        plan.serving.adapter_support,
        adapters.directory,
        rank=_proven_rank(key, record, facts) if base.search.may_keep_slots else 0,
        is_shared=bool(base.cache),
    )
    base = replace(base, launch="", settled=adapters.requests_id)
    if wanted is not None:
        launch = record.launch_for(key, wanted)
        base = replace(base, launch=launch.id)
        record = replace(record, launches=record.launches | {launch.id: launch})
    return _with_base(record, key, base)


def _good_launch(facts: Facts) -> str:
    return facts.update.good.inputs.adapters if facts.update and facts.update.good else ""


def _proven_rank(key: str, record: AdapterRecord, facts: Facts) -> int:
    """Find the rank of an engine that works. A lower one would only cost an update."""
    proven = list(map(launch_id, loaded_replicas(facts)[:1]))
    # Without any folder, nothing would bring back the directory that such an engine needs.
    if any(version.presence is not Presence.MISSING for version in record.bases[key].versions):
        proven.append(_good_launch(facts))
    launches = filter(None, map(record.launches.get, proven))
    return max((launch.adapters.rank for launch in launches if launch.base == key), default=0)


def _without_unused(record: AdapterRecord, revisions: Mapping[str, _Revision], facts: Facts) -> AdapterRecord:
    """Forget the launches, versions and bases that no revision and no replica has."""
    template = template_of(facts.deployment)
    used = {
        _good_launch(facts),
        facts.plan.launch_id,
        *map(launch_id, (template, *facts.engines)),
    }
    used |= {base.launch for key, base in record.bases.items() if key in revisions}
    launches = {name: launch for name, launch in record.launches.items() if name in used}
    variants = {variant.name for variant in facts.plan.service.spec.variants if variant.adapter}
    caches = {each.adapters.base.cache for each in revisions.values()}
    bases = {}
    for key, before in record.bases.items():
        own = [launch for launch in launches.values() if launch.base == key]
        wanted = variants if own or key in revisions else set()
        base = without_unused(before, wanted, own, facts.now)
        if base.launch not in {"", *launches}:
            base = replace(base, launch="", settled="")
        awaits_deletion = base.retired_at is not None and base.cache in caches
        if own or wanted or awaits_deletion:
            bases[key] = base
    return replace(record, bases=bases, launches=launches)


def _next_batch(record: AdapterRecord, ready: Mapping[str, _Revision], facts: Facts) -> Batch | None:
    """Choose first tries, else retries, else a deletion. A Job goes on while it has some of that work."""
    now, running = facts.now, record.batch
    due = {key: _due(revision, record, facts) for key, revision in ready.items()}
    urgent = {key: [task for task in tasks if not task.is_retry] for key, tasks in due.items()}
    work = urgent if any(urgent.values()) else due
    if running is not None and any(task in work.get(running.base, ()) for task in running.tasks):
        return running
    for key, tasks in work.items():
        if tasks:
            return Batch(base=key, since=now, tasks=first_batch(tasks, record.bases[key]))
    for key, base in record.bases.items():
        time = _deletion_time(key, record, facts)
        if time is not None and time <= now and _plan_for(key, base, ready):
            is_running = running is not None and (running.base, running.tasks) == (key, ())
            return running if is_running else Batch(base=key, since=now)
    return None


def _plan_for(key: str, base: Base, ready: Mapping[str, _Revision]) -> ServicePlan | None:
    """Find the plan whose Job reaches the folders of a base, which may be a former one."""
    if key in ready:
        return ready[key].plan
    return next((plan for plan, adapters in ready.values() if adapters.base.cache == base.cache), None)


def _job_writes(record: AdapterRecord, ready: Mapping[str, _Revision], facts: Facts) -> Iterator[Write]:
    ref, batch = facts.plan.names.adapter_job, record.batch
    if job_of(batch, facts):
        return
    if batch is None or ref in facts.objects:
        yield from _job_removal(facts)
        return
    base = record.bases[batch.base]
    plan = _plan_for(batch.base, base, ready)
    assert plan is not None
    # Only the running plan knows the namespace's limits.
    templates = replace(plan.pod_templates, bounds=facts.bounds)
    listed = facts.cache.for_adapters
    site = download_site(facts, facts.downloading_plan or facts.plan, listed) if listed else None
    plan = replace(plan, pod_templates=templates, download_site=site)
    job = owned(render_adapter_job(plan, base, batch), facts.service)
    yield Write(Verb.CREATE, ref, StepReason.APPLY_ADAPTERS, job, optional=True)


def _job_removal(facts: Facts) -> Iterator[Write]:
    """Delete the Job. While its agent may still delete folders, its name stays taken."""
    ref = facts.plan.names.adapter_job
    job = facts.objects.get(ref)
    if job is None or deleting(job) or not controlled_by(job, facts.service):
        return
    agents = (container_status(pod, names.CONTAINER_PREWARM) for pod in pods_of(job, facts.pods))
    has_ended = any(state_of(agent, "terminated") for agent in agents)
    yield Write(Verb.DELETE if has_ended else Verb.REPLACE, ref, StepReason.APPLY_ADAPTERS, job)


def _backend(adapters: AdapterPlan, record: AdapterRecord, facts: Facts) -> Backend:
    """Keep a replica from starting if it would fail, or would be replaced in a moment."""
    is_unchecked = not adapters.is_settled and not adapters.base.settled
    if loaded_replicas(facts):
        # An update with a way back waits in its state Downloading, and a rollback must not wait at all.
        has_way_back = facts.update is not None and facts.update.good_plan is not None
        waits = is_unchecked if has_way_back else not adapters.is_settled
        return Backend.KEPT if waits else Backend.FREE
    if _awaits_refill(facts.plan, facts):
        return Backend.FREE  # only demand starts that download
    if is_unchecked:
        has_run_without = facts.status.last_activation is not None and not adapters.record.launches
        return Backend.FREE if has_run_without else Backend.HELD
    needed = (*adapters.versions, *record.versions_of(adapters.launch)) if adapters.launch else ()
    return Backend.HELD if any(each.presence is Presence.UNSURE for each in needed) else Backend.FREE


def _next_look(record: AdapterRecord, facts: Facts) -> float | None:
    now, batch = facts.now, record.batch
    times = [start_deadline(batch, record.bases[batch.base], facts) if batch else None]
    for key, base in record.bases.items():
        times += [*retry_times(base), base.search.next_look(now), _deletion_time(key, record, facts)]
    return soonest(*((time - now).total_seconds() for time in times if time is not None and time > now))
