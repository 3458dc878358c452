"""Why a revision doesn't serve, and the words for what a probe has found."""

from dataclasses import dataclass
from typing import Final

from noctaya_api.messages.probe import BROKEN, Finding, Outcome
from noctaya_api.v1alpha1.llmservice_status import EngineFailure
from noctaya_api.v1alpha1.llmservice_update import UpdateStatus

from noctaya_core.engine.errors import CAUSES

FINAL_CRASHES: Final = {cause.name for cause in CAUSES if cause.permanent} - {
    "AccessDenied",
    "MissingWeights",
}
"""A hub's outage or a Secret's content can cause the two exceptions."""
PROBE_FAILED: Final = "ProbeFailed"
"""The reason of a revision that turned ready, and did not answer the gateway's probe."""
SILENT: Final = -1
"""In place of the status of a probe that has got no reply."""


@dataclass(frozen=True)
class Failure:
    """Why a revision doesn't serve."""

    reason: str
    message: str
    """Our own words, which clients may read."""
    engine: EngineFailure | None = None
    may_pass: bool = False
    """Whether another try could succeed without an edit."""
    grace: float = 0.0
    """Seconds for which it has to last before it ends an update."""
    probe_status: int | None = None
    """If only the probe has failed, and the engine runs on: its HTTP status, BROKEN or SILENT."""
    missed: str = ""
    """The path of `Finding.missed`."""


def is_same_failure(failure: Failure, status: UpdateStatus) -> bool:
    """Tell whether a failure is the one that ended the update, as far as the logs show."""
    causes = {said.cause if said else None for said in (failure.engine, status.failure)}
    return failure.reason == status.reason and len(causes) == 1


def describe_finding(finding: Finding) -> str:
    """Say why a probe got no answer; empty if it got one, or may still."""
    match finding.outcome:
        case Outcome.REFUSED:
            return f"the engine refused a test request with status {finding.status}"
        case Outcome.FAILED if finding.status == BROKEN:
            return "the engine broke the connection during a test request"
        case Outcome.FAILED if finding.missed:
            return f"the engine answered a test request to {finding.missed} with status {finding.status}"
        case Outcome.FAILED:
            return f"the engine answered a test request with status {finding.status}"
        case Outcome.SKIPPED:
            return "the engine was busy or asleep when a test request was due"
        case Outcome.ANSWERED | Outcome.PENDING:
            return ""
