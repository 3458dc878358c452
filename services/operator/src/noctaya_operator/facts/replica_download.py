"""The download in a replica's own Pod, from the Pod's status and from the agent's last answer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from noctaya_api import names
from noctaya_api.conditions import ObservationReason

from noctaya_operator.cluster.symptoms import Finding, finding, pod_symptom
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.objects import Object, condition_of, key_of, labels_of, metadata_of, time_of
from noctaya_operator.kube.pods import INIT, container_runs, container_status, container_statuses, state_of
from noctaya_operator.plan.download import PULL_CONTAINERS, REVISION_GONE, Report, last_report


@dataclass(frozen=True)
class ReplicaDownload:
    """A replica whose weights are not complete yet."""

    pod: Object
    report: Report

    @property
    def sound(self) -> bool:
        """Whether the Pod needs nothing but time."""
        return not self.report.failure and not pod_symptom(self.pod).hard

    @property
    def finding(self) -> Finding:
        """The observation of the Pod."""
        name = key_of(self.pod).name
        if self.report.code == 0:
            return finding(
                ObservationReason.MODEL_LOADING, f"Pod {name} has its weights, and waits for an image"
            )
        if not self.report.failure:
            return finding(ObservationReason.MODEL_LOADING, f"Pod {name} downloads the weights")
        message = f"the weights could not be downloaded in Pod {name}: {self.report.message}"
        if self.report.reason == REVISION_GONE:
            message += "; delete the prewarm Job to restart all replicas with the present files"
        return finding(ObservationReason.INIT_CONTAINER_FAILED, message)


def downloading_pods(service: ServiceObjects) -> list[Object]:
    """Select the Pods that have begun a download and still wait for it; the oldest sound Pod comes first."""

    def urgency(pod: Object) -> tuple[bool, str, str]:
        return _failure(pod) is not None, metadata_of(pod).get("creationTimestamp") or "", key_of(pod).name

    pods = service.backend_pods if service.plan.replicas_download else ()
    return sorted(filter(_downloads, pods), key=urgency)


def replica_downloads(service: ServiceObjects, first_answer: Report | None) -> Iterator[ReplicaDownload]:
    """Yield the downloads in the order of `downloading_pods`. Only the first agent is asked."""
    for index, pod in enumerate(downloading_pods(service)):
        answer = first_answer if index == 0 else None
        # A new attempt counts as a recovery once bytes arrive.
        is_news = answer is not None and (answer.code is not None or answer.bytes_per_second)
        report = answer if is_news else _failure(pod) or answer
        yield ReplicaDownload(pod, report or Report())


def download_time(pod: Object, now: float) -> float:
    """Count the seconds that a replica has spent on its download, unless that is failing."""
    begun = time_of(condition_of(pod, "PodScheduled").get("lastTransitionTime"))
    if begun is None or names.LABEL_PER_REPLICA not in labels_of(pod):
        return 0.0
    if done := time_of(_end_of_wait(pod).get("finishedAt")):
        return (done - begun).total_seconds()
    sound = _downloads(pod) and ReplicaDownload(pod, _failure(pod) or Report()).sound
    return now - begun.timestamp() if sound else 0.0


def _end_of_wait(pod: Object) -> Mapping[str, Any]:
    return state_of(container_status(pod, names.CONTAINER_WAIT_FOR_PREWARM), "terminated") or {}


def _downloads(pod: Object) -> bool:
    if not container_status(pod, names.CONTAINER_PREWARM) or _end_of_wait(pod).get("exitCode") == 0:
        return False
    runs = any(container_runs(pod, name) for name in (*PULL_CONTAINERS, names.CONTAINER_PREWARM))
    return runs or _failure(pod) is not None


def _failure(pod: Object) -> Report | None:
    """Read the report of the last attempt that has ended, if it failed."""
    # A step of an artifact's pull serves no progress, so it counts as sound while it runs again.
    steps = [step for step in container_statuses(pod, INIT) if not _is_retried_pull(step)]
    report = last_report([{"status": {INIT: steps}}])
    return report if report is not None and report.failure else None


def _is_retried_pull(step: Mapping[str, Any]) -> bool:
    succeeded = (state_of(step, "terminated") or {}).get("exitCode") == 0
    return step.get("name") in PULL_CONTAINERS and (succeeded or state_of(step, "running") is not None)
