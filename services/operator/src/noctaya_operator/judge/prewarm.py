"""A service's `status.prewarm`, from the Job, its Pods and the agent's reports.

A failed Job's Pod is deleted with the agent's last report, so known values stay until newer ones arrive.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import fields
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus

from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import job_refusal
from noctaya_operator.facts.replica_download import ReplicaDownload
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import active, container_runs, node_of
from noctaya_operator.plan.download import (
    PULL_CONTAINERS,
    JobState,
    Report,
    failure_message,
    failure_time,
    job_state,
    last_report,
)
from noctaya_operator.watched import pods_of

_NORMAL_REASONS: Final = frozenset({ObservationReason.STARTING, ObservationReason.MODEL_LOADING})
_RESULT_FIELDS: Final = ("code", "reason", "message", "remark")
_LIVE_FIELDS: Final = ("bytes_per_second", "current_file", "eta_seconds")
_ENDED: Final = {JobState.COMPLETE: PrewarmState.COMPLETE, JobState.FAILED: PrewarmState.FAILED}
UNRESOLVED = "the download did not report the digest or revision; delete the Job to resolve it again"


def prewarm_status(
    job: Object | None,
    pods: Sequence[Object],
    *,
    answer: Report | None = None,
    before: PrewarmStatus | None = None,
) -> PrewarmStatus:
    """The progress of a Job, from all its Pods, the agent's last `answer` and the status `before`."""
    state, job = job_state(job), job or {}
    status = job["status"] if isinstance(job.get("status"), Mapping) else {}
    running, last_exit = list(filter(active, pods)), last_report(pods)
    values: dict[str, Any] = {"node": None}
    same_job = None
    if before is not None and before.started_at == status.get("startTime"):
        same_job = before
        values = {field.name: getattr(before, field.name, None) for field in fields(Report)}
        values["node"] = before.node
        if before.code is None:
            # The message said why the agent could not start, which is diagnosed again below.
            values |= dict.fromkeys(_RESULT_FIELDS)
    values |= _fields_of(last_exit) | dict.fromkeys(_LIVE_FIELDS) | _fields_of(answer)
    if state is not JobState.RUNNING:
        values |= dict.fromkeys(_LIVE_FIELDS)
    if state is JobState.COMPLETE or (last_exit is not None and not last_exit.failure):
        values |= dict.fromkeys(_RESULT_FIELDS)
        # The message of a success stays only if it says more than that, as of files left out.
        if remarked := next((each for each in (last_exit, same_job) if each and each.remark), None):
            values |= {"message": remarked.message, "remark": remarked.remark}
    if not values.get("message") and (why := _obstacle(state, job, running)):
        values["message"] = why
    values["node"] = node_of(pods) or values["node"]
    values.pop("digest", None)
    values.pop("findings", None)
    works = any(
        container_runs(pod, name) for pod in running for name in (*PULL_CONTAINERS, names.CONTAINER_PREWARM)
    )
    failed_at = failure_time(job) if state is JobState.FAILED else None
    return PrewarmStatus(
        state=_ENDED.get(state, PrewarmState.RUNNING if works else PrewarmState.PENDING),
        started_at=status.get("startTime"),
        finished_at=status.get("completionTime") or failed_at or None,
        **values,
    )


def download_progress(facts: Facts, job: Object | None) -> PrewarmStatus:
    """Make `status.prewarm` of the Job that stays after the pass, or of a replica's own download."""
    pods = pods_of(job, facts.pods)
    status = prewarm_status(job, pods, answer=facts.download, before=facts.status.prewarm)
    if facts.plan.replicas_download and status.state is PrewarmState.COMPLETE:
        # The Job has downloaded nothing. Its Pod may be gone, so the last status may be a replica's.
        pinned = {"bytes_done": None, "node": None}
        size = facts.status.prewarm.bytes_total if facts.status.prewarm else None
        status = status.model_copy(update=pinned | {"bytes_total": status.bytes_total or size})
        if facts.replica_downloads:
            return _of_replica(facts.replica_downloads[0], status)
    unresolved = job_state(job) is JobState.COMPLETE and facts.plan.unpinned
    message = UNRESOLVED if unresolved else job_refusal(facts.plan, facts.job_denial)
    if facts.pod_wait is not None and facts.pod_wait.download:
        message = facts.pod_wait.message
    return status.model_copy(update={"message": message, "remark": None}) if message and job else status


def _of_replica(download: ReplicaDownload, pinned: PrewarmStatus) -> PrewarmStatus:
    """Make `status.prewarm` show a replica's download in place of the finished Job."""
    report = download.report
    status = PrewarmStatus(
        state=PrewarmState.RUNNING,
        bytes_done=report.bytes_done,
        bytes_total=report.bytes_total or pinned.bytes_total,
        revision=pinned.revision,
        node=node_of([download.pod]) or None,
    )
    if report.failure:
        cause = {"code": report.code, "reason": report.reason or None, "message": report.message}
        return status.model_copy(update={"state": PrewarmState.FAILED, **cause})
    if report.code == 0:
        return status.model_copy(update={"state": PrewarmState.COMPLETE})
    live = {"bytes_per_second": report.bytes_per_second, "eta_seconds": report.eta_seconds}
    texts = {"current_file": report.current_file or None, "message": report.message or None}
    return status.model_copy(update={**live, **texts})


def _fields_of(report: Report | None) -> dict[str, Any]:
    values = {field.name: getattr(report, field.name) for field in fields(Report)} if report else {}
    return {name: value for name, value in values.items() if value not in {None, ""}}


def _obstacle(state: JobState, job: Object, pods: Sequence[Object]) -> str:
    """Why the download failed or waits, according to Kubernetes."""
    if state is JobState.RUNNING and pods:
        worst = min(pod_symptom(pod, container=names.CONTAINER_PREWARM) for pod in pods)
        return "" if worst.reason in _NORMAL_REASONS else worst.message
    return failure_message(job) if state is JobState.FAILED else ""


def with_progress(message: str, prewarm: PrewarmStatus | None) -> str:
    """Add how far a download is."""
    if prewarm is None:
        return message
    if prewarm.bytes_done is not None and (prewarm.bytes_done or prewarm.bytes_total):
        of = f" of {size_text(prewarm.bytes_total)}" if prewarm.bytes_total is not None else ""
        message += f": {size_text(prewarm.bytes_done)}{of} downloaded"
    if prewarm.eta_seconds is not None:
        message += f", about {duration_text(prewarm.eta_seconds)} left"
    if prewarm.message:
        message += f" ({prewarm.message})"
    return message


def duration_text(seconds: int) -> str:
    """Seconds as people say them, rounded so that it does not change all the time."""
    if seconds < 60:
        return f"{max(10, -(-seconds // 10) * 10)} s"
    return f"{-(-seconds // 60)} min" if seconds < 7200 else f"{-(-seconds // 3600)} h"


def prewarm_failure(prewarm: PrewarmStatus | None) -> str:
    """Why there are no weights, and what to do."""
    why = prewarm.message if prewarm is not None and prewarm.message else "its Job failed"
    return f"the weights could not be downloaded: {why}; delete the Job to retry now"


def size_text(count: int | None) -> str:
    """Bytes as people say them."""
    amount = float(count or 0)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if amount < 1024:
            return f"{amount:.0f} {unit}" if unit == "B" else f"{amount:.1f} {unit}"
        amount /= 1024
    return f"{amount:.1f} TiB"
