"""The progress of a download, from its Job and from the agent's HTTP answers and termination message.

The agent's output is untrusted: values of the wrong type are ignored, and texts are truncated.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any, Final

from noctaya_api import names
from pydantic.alias_generators import to_camel

from noctaya_operator.kube.objects import Object, condition_holds, condition_of, deleting, time_of
from noctaya_operator.kube.pods import INIT, MAIN, container_statuses, state_of
from noctaya_operator.older_words import remark_in

TEXT_LIMIT: Final = 512
"""Characters of a text that are passed on."""
_COUNT_LIMIT: Final = 2**63 - 1
PULL_CONTAINERS: Final = (
    names.CONTAINER_REGISTRY_AUTH,
    names.CONTAINER_FETCH_OCI_MANIFEST,
    names.CONTAINER_PULL_OCI_MODEL,
)
"""Containers that end before the agent's own begins."""
REVISION_GONE: Final = "RevisionGone"
"""The agent's reason when the source no longer has the pinned content."""
_UNANSWERED: Final = re.compile(r'(Get|Head|Post) "https://(?P<host>[\w.-]{1,253})[^"]*": (?!dial tcp)')
"""Go's error for a request without an answer. Only a direct connection fails with a bare `dial tcp`."""
_COUNTS: Final = ("bytes_done", "bytes_total", "bytes_per_second", "eta_seconds", "attempt", "code", "owner")
_TEXTS: Final = ("current_file", "message", "reason", "revision", "digest", "findings", "remark", "obstacle")
_JSON_NAMES: Final = {field: to_camel(field) for field in (*_COUNTS, *_TEXTS)}


class JobState(StrEnum):
    """How far a Job is."""

    ABSENT = "Absent"
    RUNNING = "Running"
    COMPLETE = "Complete"
    FAILED = "Failed"


def job_state(job: Mapping[str, Any] | None) -> JobState:
    """State of a Job by its conditions."""
    if job is None:
        return JobState.ABSENT
    if condition_holds(job, "Complete"):
        return JobState.COMPLETE
    return JobState.FAILED if _failure(job) else JobState.RUNNING


def completion_time(job: Mapping[str, Any] | None) -> datetime | None:
    """When a Job succeeded; None if it hasn't."""
    return time_of(((job or {}).get("status") or {}).get("completionTime"))


def failure_message(job: Mapping[str, Any]) -> str:
    """What Kubernetes says about a failed Job, empty when it says nothing."""
    return str(_failure(job).get("message") or _failure(job).get("reason") or "")


def failure_time(job: Mapping[str, Any]) -> str:
    """When a failed Job was given up, empty when that is not known."""
    return str(_failure(job).get("lastTransitionTime") or "")


def was_refused(job: Mapping[str, Any]) -> bool:
    """Whether a Job failed because the agent refused the model, as it would again."""
    return _failure(job).get("reason") == "PodFailurePolicy"


def was_evicted(job: Mapping[str, Any], pods: Sequence[Object]) -> bool:
    """Say whether a Job failed only because its Pods were evicted, or were deleted with their nodes.

    With `restartPolicy: OnFailure`, which rules out a Pod failure policy, a failed attempt restarts its
    container and fails no Pod. A Pod that the kubelet has rejected stays, without `DisruptionTarget`.
    """
    spec, lost = job.get("spec") or {}, (job.get("status") or {}).get("failed", 0)
    return (
        _failure(job).get("reason") == "BackoffLimitExceeded"
        and "podFailurePolicy" not in spec
        and lost > spec.get("backoffLimit", lost)
        and all(deleting(pod) or condition_holds(pod, "DisruptionTarget") for pod in pods)
    )


def _failure(job: Mapping[str, Any]) -> Mapping[str, Any]:
    condition = condition_of(job, "Failed")
    return condition if condition.get("status") == "True" else {}


@dataclass(frozen=True, kw_only=True)
class Report:
    """One report of the agent. Missing fields are None or empty."""

    bytes_done: int | None = None
    bytes_total: int | None = None
    bytes_per_second: int | None = None
    eta_seconds: int | None = None
    attempt: int | None = None
    code: int | None = None
    current_file: str = ""
    message: str = ""
    reason: str = ""
    revision: str = ""
    digest: str = ""
    findings: str = ""
    remark: str = ""
    obstacle: str = ""
    """Why a check could not remove a file."""
    owner: int | None = None
    """The user who could."""

    @property
    def failure(self) -> bool:
        """Whether the attempt failed."""
        return bool(self.code)


def parse_report(text: object) -> Report | None:
    """A report from its JSON text; None for anything else."""
    try:
        values = json.loads(text) if isinstance(text, str | bytes) else None
    except (ValueError, RecursionError):
        return None
    if not isinstance(values, dict):
        return None
    found: dict[str, Any] = {field: _count(values.get(_JSON_NAMES[field])) for field in _COUNTS}
    found |= {field: _text(values.get(_JSON_NAMES[field])) for field in _TEXTS}
    found["remark"] = found["remark"] or remark_in(found["message"])
    return Report(**found)


def last_report(pods: Sequence[Object]) -> Report | None:
    """The newest termination message in a Job's Pods."""
    reports = sorted((found for pod in pods for found in _exit_reports(pod)), key=lambda found: found[0])
    return reports[-1][1] if reports else None


def _exit_reports(pod: Object) -> Iterator[tuple[str, Report]]:
    for status in container_statuses(pod, INIT, MAIN):
        for field in ("lastState", "state"):
            ended = state_of(status, "terminated", field)
            if ended and (report := _of_container(status.get("name"), ended)):
                yield str(ended.get("finishedAt") or ""), report


def _of_container(name: object, ended: Mapping[str, Any]) -> Report | None:
    code, text = ended.get("exitCode"), ended.get("message")
    if name == names.CONTAINER_PREWARM:
        return parse_report(text)
    if name not in PULL_CONTAINERS or not isinstance(code, int) or code == 0:
        return None
    # The registry client says in the last lines of its log what went wrong.
    lines = [line.strip() for line in str(text or "").splitlines() if line.strip()]
    why = lines[-1] if lines else "it says nothing"
    advice = _proxy_advice(why)
    quoted = f"{name}: {why}"[: TEXT_LIMIT - len(advice)]
    return parse_report(text) or Report(code=code, message=quoted + advice)


def _proxy_advice(error: str) -> str:
    """ORAS reports a proxy's refusal as a mere "Forbidden" or "Bad Gateway", and doesn't name the proxy."""
    found = _UNANSWERED.search(error)
    return (
        f"; if you use a proxy that can't reach {found['host']}, add that host to NO_PROXY" if found else ""
    )


def _count(value: object) -> int | None:
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= _COUNT_LIMIT:
        return None
    return int(value)


def _text(value: object) -> str:
    # A lone surrogate, which JSON can escape, could never be written to the API server.
    return value[:TEXT_LIMIT].encode("utf-8", "replace").decode() if isinstance(value, str) else ""
