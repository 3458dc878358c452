"""What a status says is wrong, in the order in which views tell it. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api.conditions import (
    ConditionType,
    KeepReason,
    ObservationReason,
    ProtectionReason,
    Reason,
    WaitCause,
)
from noctaya_api.v1alpha1.llmservice_status import (
    TurnState,
)
from noctaya_core.cluster.waits import WAITS, Outlook
from noctaya_core.turns import Obstacle

from noctaya_cli.text.status_text import (
    DOWNLOAD_WAITS,
)
from noctaya_cli.views.objects import field
from noctaya_cli.views.remedies import CommandReason
from noctaya_cli.views.update import UPDATE, update_of

QUIET = frozenset(
    {"ScaledToZero", "Pending", "ModelLoading", "Starting", "Activating", "Prewarming", "Asleep"}
    | {Reason.STANDBY, Reason.WAITING_FOR_DEVICE}
    | {
        ObservationReason.SLOW_LOAD,
        ObservationReason.WAITING_FOR_NODE,
        ObservationReason.WAITING_FOR_ADMISSION,
    }
)
"""Reasons of Ready=False that are no problem by themselves."""
ENGINE_FAILED: Final = "EngineFailed"
"""The reason of the problem that `status.lastFailure` tells."""
GATEWAY: Final = "Gateway"
"""In place of a condition's type."""
PASSING_CAUSES: Final = frozenset(
    cause for cause, meaning in WAITS.items() if meaning.outlook is Outlook.COMING
)
_EFFECTS_OF_A_WAIT: Final = frozenset(
    {
        ObservationReason.START_FAILED,
        ObservationReason.SCHEDULING_DELAYED,
        ObservationReason.PROGRESS_DEADLINE_EXCEEDED,
    }
)
NO_TURN_HELPS: Final = frozenset({Obstacle.TOO_FEW, Obstacle.UNPLACED, Obstacle.BACKOFF})
"""Obstacles that stay even if other models yield."""
_BAD: Final = (
    ("Degraded", "True"),
    ("AutoscalingReady", "False"),
    ("Ready", "False"),
    ("Kept", "False"),
    ("Protected", "False"),
    ("Fallback", "False"),
    ("SettingsApplied", "False"),
)
"""Conditions in the order they are told, and the status that is bad news."""


@dataclass(frozen=True, kw_only=True)
class Problem:
    """One condition that says something is wrong."""

    condition: str
    reason: str
    message: str
    since: str = ""
    remedy: str = ""
    """What the status itself advises."""
    of_download: bool = False
    """Whether the Pod without a node is that of the download."""
    is_tied_to_cache: bool = False
    """Whether the model's only cache would keep that Pod from a further node."""

    @property
    def text(self) -> str:
        """Its reason and its message in one line."""
        return " ".join(f"{self.reason}: {self.message}".split())

    @property
    def json(self) -> dict[str, str]:
        """The same for programs."""
        return {"condition": self.condition, "reason": self.reason, "message": self.message}


def problems_of(
    status: Mapping[str, Any], *, subject: str = "service", quiet: Collection[str] = QUIET
) -> tuple[Problem, ...]:
    """What the conditions of a status say is wrong.

    Args:
        status: of the object.
        subject: what it is.
        quiet: reasons of Ready=False that are no problem.
    """
    if not status.keys() - {"observedGeneration"}:
        message = f"no operator has looked at this {subject} yet"
        return (Problem(condition="Ready", reason="NotReconciled", message=message),)
    known = {str(each.get("type")): each for each in conditions_in(status)}
    found: list[Problem] = []
    for kind, bad in _BAD:
        condition = known.get(kind)
        if condition is None or condition.get("status") != bad:
            continue
        reason, message = str(condition.get("reason") or ""), str(condition.get("message") or "")
        if kind == "Ready" and (reason in quiet or any(each.reason == reason for each in found)):
            continue
        if kind == ConditionType.KEPT and reason != KeepReason.INVALID:
            # On its way to what is wanted.
            continue
        if kind == ConditionType.PROTECTED and reason != ProtectionReason.KEYS_PENDING:
            # A service may have no keys on purpose.
            continue
        if any(each.reason == reason and each.message == message for each in found):
            continue
        since = str(condition.get("lastTransitionTime") or "")
        found.append(Problem(condition=kind, reason=reason, message=message, since=since))
    return tuple(found)


def all_problems(status: Mapping[str, Any]) -> tuple[Problem, ...]:
    """List the problems of a status, beginning with the cause for which no Pod gets a node."""
    found = (*problems_of(status), *_engine_failure(status), *_stalled_turn(status), *_refusal(status))
    found = _with_rollback((*found, *_slow_load(status)), status)
    wait = field(status, "podWait")
    cause = str(wait.get("cause"))
    if not wait or cause in PASSING_CAUSES or status.get("replicas"):
        return found
    if is_wait_explained(field(status, "turn"), found):
        return found
    reason = cause if cause in set(WaitCause) else WaitCause.UNSCHEDULABLE
    of_download = bool(wait.get("download"))
    is_tied = bool(wait.get("cacheNode") or wait.get("freeNode"))
    first = Problem(
        condition="Scheduling",
        reason=reason,
        message=describe_wait(wait),
        of_download=of_download,
        is_tied_to_cache=is_tied,
    )
    return (first, *found)


def _with_rollback(problems: tuple[Problem, ...], status: Mapping[str, Any]) -> tuple[Problem, ...]:
    """Tell a rollback as one last problem, so that it isn't taken for a failure of the revision that runs."""
    update = update_of(status)
    if update is None or not (update.is_rolled_back or update.is_tried_again):
        return problems
    replaced: set[str] = {ObservationReason.UPDATE_FAILED}
    if field(status, "lastFailure").get("pod") == update.failure.get("pod"):
        replaced.add(ENGINE_FAILED)
    rollback = Problem(
        condition=UPDATE,
        reason=ObservationReason.UPDATE_FAILED,
        message=update.cause,
        since=update.since,
        remedy=str(update.failure.get("remedy") or ""),
    )
    return (*(each for each in problems if each.reason not in replaced), rollback)


def describe_wait(wait: Mapping[str, Any]) -> str:
    """Put the message of `status.podWait` on one line."""
    message = " ".join(str(wait.get("message") or "").split())
    return DOWNLOAD_WAITS + message if wait.get("download") else message


def is_wait_explained(turn: Mapping[str, Any], problems: Sequence[Problem]) -> bool:
    """Say whether a turn, or a failure such as a stranded cache, says more than `status.podWait`."""
    if turn.get("state") == TurnState.WAITING and str(turn.get("reason")) not in NO_TURN_HELPS:
        return True
    failures = {each.reason for each in problems if each.condition == ConditionType.DEGRADED}
    return bool(failures - _EFFECTS_OF_A_WAIT)


def _engine_failure(status: Mapping[str, Any]) -> tuple[Problem, ...]:
    if not (failure := field(status, "lastFailure")):
        return ()
    message, since, remedy = (str(failure.get(name) or "") for name in ("message", "time", "remedy"))
    if restarts := failure.get("restarts"):
        message = f"The engine turns ready and then crashes ({restarts} restarts): {message}"
    return (Problem(condition="Engine", reason=ENGINE_FAILED, message=message, since=since, remedy=remedy),)


def _slow_load(status: Mapping[str, Any]) -> tuple[Problem, ...]:
    """A slow load has not failed, so it is the reason of conditions that are no bad news."""
    for each in conditions_in(status):
        if each.get("reason") == ObservationReason.SLOW_LOAD:
            return (Problem(condition="Engine", reason=each["reason"], message=str(each.get("message"))),)
    return ()


def _stalled_turn(status: Mapping[str, Any]) -> tuple[Problem, ...]:
    if (turn := field(status, "turn")).get("reason") != Obstacle.STALLED:
        return ()
    return (Problem(condition="Turn", reason=CommandReason.TURN_STALLED, message=str(turn.get("message"))),)


def _refusal(status: Mapping[str, Any]) -> tuple[Problem, ...]:
    if not (message := status.get("refusal")):
        return ()
    return (Problem(condition=GATEWAY, reason=CommandReason.REMOTE_REFUSED, message=str(message)),)


def conditions_in(status: Mapping[str, Any]) -> Sequence[Mapping[str, Any]]:
    """List the conditions of a status, without malformed ones."""
    raw = status.get("conditions")
    return [each for each in raw if isinstance(each, Mapping)] if isinstance(raw, list) else []
