"""Decides about the Job that checks the weights after a failed start, and removes the compiled kernels.

It needs neither the source nor its Secret, and the engine goes on trying meanwhile. So a false suspicion
never keeps a model down.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.model_source import Scheme
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus, RepairStep

from noctaya_operator.decide.writes import Verb, Write, owned
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.repair import is_checking
from noctaya_operator.judge.diagnosis import Blame, Suspect, has_served, last_load
from noctaya_operator.kube.objects import Object, annotations_of, controlled_by, deleting
from noctaya_operator.kube.pods import container_runs, node_of
from noctaya_operator.ownership import is_orphan_of
from noctaya_operator.plan.download import JobState, Report, job_state, last_report
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.repair import kernel_directory, render_repair_job
from noctaya_operator.watched import pods_of

START_WITHIN: Final = 60.0
"""Seconds after which the repair goes on without a check that doesn't run."""
_STEP: Final = StepReason.APPLY_PREWARM_JOB


def arguments(facts: Facts, suspects: Suspect) -> list[str]:
    """List the agent's arguments for the suspects that are ours to repair; empty if none is."""
    plan = facts.plan
    if plan.cache is None or plan.cache.per_replica:
        return []
    if plan.source.claim and plan.source.claim == plan.cache.claim_name:
        return []  # nothing is written to the volume of a source
    args = _weights_arguments(facts) if Suspect.WEIGHTS in suspects else []
    if args and (loaded := last_load(facts)):
        args += ["--loaded-at", str(int(loaded.timestamp()))]
    if Suspect.KERNELS in suspects and plan.serving.keeps_compiled:
        args += ["--kernels", kernel_directory(plan, plan.cache)]
    return args


def result(facts: Facts, repair: RepairStatus) -> Report | None:
    """Read what the check has found, and what has hindered it; None while that is to come."""
    job = _job_of(repair, facts)
    pods = pods_of(job, facts.pods)
    name = facts.plan.names.repair_job.key.name
    if (report := last_report(pods)) is not None:
        return replace(report, obstacle=report.message) if report.failure else report
    if job_state(job) is JobState.FAILED:
        return Report(obstacle=f"the Job {name} ended without a result")
    is_running = any(container_runs(pod, names.CONTAINER_PREWARM) for pod in pods)
    if is_running or facts.age(repair.since) < START_WITHIN:
        return None
    return Report(obstacle=f"the Job {name} did not start within {START_WITHIN:.0f} s")


def job_writes(
    facts: Facts, plan: ServicePlan, repair: RepairStatus | None, found: Blame | None
) -> Iterator[Write]:
    """Yield the creation of the Job, or its deletion. Even its finished Pod would keep the claim."""
    ref = facts.plan.names.repair_job
    checking = repair if repair is not None and is_checking(repair) else None
    if checking is not None and _job_of(checking, facts):
        return
    if (job := facts.objects.get(ref)) is not None:
        is_ours = controlled_by(job, facts.service) or is_orphan_of(job, facts.service)
        if is_ours and not deleting(job):
            yield Write(Verb.DELETE, ref, _STEP, job, optional=True)
    elif checking is not None and _has_engine_on(checking.node, facts):
        suspects = found.suspects if found else Suspect.WEIGHTS
        # The owner has only the engine's own files to see to. A Job's weights were hashed just now.
        is_hashed = checking.owner is not None and _reads_prewarmed(facts.plan)
        if is_hashed or RepairStep.WEIGHTS in checking.steps:
            suspects &= Suspect.KERNELS
        if args := arguments(facts, suspects):
            new = render_repair_job(plan, args, checking)
            yield Write(Verb.CREATE, ref, _STEP, owned(new, facts.service), optional=True)


def _has_engine_on(node: str | None, facts: Facts) -> bool:
    """Confirm the record's node. Others can edit the record, and the Job overrides a template's affinity."""
    return any(node_of([pod]) == node for pod in facts.engines)


def _reads_prewarmed(plan: ServicePlan) -> bool:
    return plan.prewarm is not None and plan.prewarm.engine_reads


def _weights_arguments(facts: Facts) -> list[str]:
    plan = facts.plan
    if plan.prewarm is not None and plan.prewarm.engine_reads:
        return ["--marker", plan.prewarm.marker] if job_state(facts.job) is JobState.COMPLETE else []
    # Only Hugging Face's layout tells what an engine has downloaded, and only a writer can repeat that.
    is_writable = plan.cache is not None and not plan.cache.read_only
    if plan.source.scheme is Scheme.HF and is_writable and has_served(facts):
        return ["--repository", plan.source.repository]
    return []


def _job_of(repair: RepairStatus, facts: Facts) -> Object | None:
    job = facts.objects.get(facts.plan.names.repair_job, {})
    return job if annotations_of(job).get(names.ANNOTATION_REPAIR) == repair.since else None
