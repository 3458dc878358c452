"""What the adapters' Job and the replicas show."""

from __future__ import annotations

import json
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.messages.adapters import TERMINATION_FIELD, AdapterReport, AdapterResult, Cause
from noctaya_api.v1alpha1.llmservice_variants import AdapterSource

from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, created_at, time_of
from noctaya_operator.kube.pods import active, container_status, state_of
from noctaya_operator.plan.adapter_record import Base, Batch, Task
from noctaya_operator.plan.download import JobState, failure_message, job_state, last_report
from noctaya_operator.watched import pods_of

_START_WITHIN: Final = timedelta(minutes=3)
_NODE_WITHIN: Final = timedelta(minutes=10)


def job_of(batch: Batch | None, facts: FrontendFacts) -> Object | None:
    """Find the Job that was made for a batch."""
    job = facts.objects.get(facts.plan.names.adapter_job, {})
    return job if batch and annotations_of(job).get(names.ANNOTATION_ADAPTERS) == batch.id else None


def start_deadline(batch: Batch, base: Base, facts: FrontendFacts) -> datetime:
    """Find when a Job that has not started makes way for the next, to be tried again later."""
    if any(task.source.parsed().claim for task in batch.tasks[:1]):
        return batch.since + _START_WITHIN  # the other adapters don't need this claim
    may_await_node = base.cache and pods_of(job_of(batch, facts), facts.pods)
    return batch.since + (_NODE_WITHIN if may_await_node else _START_WITHIN)


def batch_results(batch: Batch, base: Base, facts: FrontendFacts) -> dict[str, AdapterResult] | None:
    """Read the results by name; None while they are to come. A task without one goes into the next batch."""
    job = job_of(batch, facts)
    pod = next(iter(pods_of(job, facts.pods)), {})
    agent = container_status(pod, names.CONTAINER_PREWARM)
    failed = batch.tasks
    if (ended := state_of(agent, "terminated")) is not None:
        results = _reported(ended.get("message"))
        if any(task.name in results for task in batch.tasks):
            return results
        report = last_report([pod])
        why = report.message if report else f"{ended.get('reason')}, exit code {ended.get('exitCode')}"
        failed = _blamed(batch.tasks)
    elif job is not None and job_state(job) is JobState.FAILED:
        why = failure_message(job)
        failed = _blamed(batch.tasks)
    elif state_of(agent, "running") is not None:
        return None
    elif refusal := _missing_claim(pod, [task.source for task in batch.tasks[:1]]):
        why = refusal
    elif facts.now < start_deadline(batch, base, facts):
        return None
    elif pod:
        why = pod_symptom(pod, container=names.CONTAINER_PREWARM).message
    else:
        why = "it got no Pod; a quota or a policy of the namespace may refuse it"
    message = f"the Job {facts.plan.names.adapter_job.key.name} failed: {why}"
    return {
        task.name: AdapterResult(name=task.name, cause=Cause.UNAVAILABLE, message=message) for task in failed
    }


def _blamed(tasks: tuple[Task, ...]) -> tuple[Task, ...]:
    """Let only half of a retry that died wait again, so that an adapter which kills the agent ends up alone.

    A first try fails as a whole, since a start may be waiting for it.
    """
    return tasks[len(tasks) // 2 :] if all(task.is_retry for task in tasks) else tasks


def missed_folders_at(pod: Object, base: Base, now: datetime) -> datetime | None:
    """Find when a replica last failed to get its folders; None if it hasn't, or has them by now."""
    if not base.cache and _missing_claim(pod, (version.source for version in base.versions)):
        return now
    step = container_status(pod, names.CONTAINER_ADAPTERS)
    ended = state_of(step, "terminated") or state_of(step, "terminated", "lastState") or {}
    return time_of(ended.get("finishedAt")) if ended.get("exitCode") else None


def loaded_replicas(facts: FrontendFacts) -> list[Object]:
    """List the replicas that have loaded the model, oldest first."""
    pods = [pod for pod in filter(active, facts.engines) if is_loaded(pod)]
    return sorted(pods, key=lambda pod: created_at(pod, facts.now))


def _missing_claim(pod: Object, sources: Iterable[AdapterSource]) -> str:
    """Return the scheduler's words if they blame the claim of one of these sources."""
    message = str(condition_of(pod, "PodScheduled").get("message") or "")
    blames = (f'persistentvolumeclaim "{source.parsed().claim}"' in message for source in sources)
    return message if message and any(blames) else ""


def _reported(message: object) -> dict[str, AdapterResult]:
    try:
        report = AdapterReport.read(str(json.loads(str(message))[TERMINATION_FIELD]))
    except (ValueError, LookupError, TypeError, RecursionError):
        return {}
    return {result.name: result for result in report.results}
