"""The states of an update, and every transition between them.

    an edit -> [Downloading ->] Untried <-> Trying -> Verified
                      '------------'----------'-----> RolledBack, or Failed without a way back

`follow_spec` runs before a pass. It depends only on stored objects, so the pass may act on its result.
`advance` runs after the pass, on evidence that won't last. Its result is stored before anything acts on it.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_update import GoodRevision, UpdateState, UpdateStatus

from noctaya_core.update.failure import PROBE_FAILED, Failure

RETRY_PAUSE: Final = timedelta(minutes=15)
GROWING_PAUSES: Final = (RETRY_PAUSE, timedelta(hours=2), timedelta(days=1))
"""The pauses after tries that held an accelerator. The last one repeats."""
RECHECK: Final = 5.0
"""Seconds between two looks at a start, which can fail by time alone."""
PENDING: Final = frozenset({UpdateState.DOWNLOADING, UpdateState.UNTRIED, UpdateState.TRYING})
FAILED: Final = frozenset({UpdateState.ROLLED_BACK, UpdateState.FAILED})
_MAX_CAUSE_LENGTH: Final = 1500
_MESSAGES: Final = {
    UpdateState.UNPROVEN: "no revision is known to have served, so there is none to go back to yet",
    UpdateState.VERIFIED: "this revision has served",
    UpdateState.DOWNLOADING: "the new weights are being downloaded, and the last good revision answers",
    UpdateState.UNTRIED: "the change is untried; the next start tries it",
    UpdateState.TRYING: "the new revision is starting",
}
_NO_FAILURE: Final = dict.fromkeys(("reason", "cause", "failure", "retry_at", "failed_tries"))
_OF_ONE_STATE: Final = dict.fromkeys(("blocked_since", "retry_when_asleep", "shared_failure"))
WENT_BACK: Final = "The previous revision answers instead."


@dataclass(frozen=True, kw_only=True)
class Wanted:
    """What the service and its runtime ask for."""

    revision: str
    attempt: str
    obstacle: str = ""
    """Why the last good revision can't run instead; empty if it can."""
    limitation: str = ""
    """What could not be rolled back after a future edit."""
    downloads: bool = False
    """Whether new weights have to come beside those of the last good revision first."""
    refusal: Failure | None = None
    """Why it can't be planned."""
    may_retry: bool = False
    """Whether the running replicas allow another try."""
    fails_probe_alike: bool = False
    """Whether the last good revision has failed the probe with the same `Failure.probe_status`."""


@dataclass(frozen=True, kw_only=True)
class Seen:
    """What a pass has found out about the wanted revision."""

    downloaded: bool = False
    progress: str = ""
    """How far the download is, to append to the message."""
    starting: bool = False
    served: bool = False
    record: GoodRevision | None = None
    """What to remember if it has served; None if that is too large."""
    failure: Failure | None = None
    held_accelerator: bool = False
    """Whether the try has had a node, or has stopped a replica to get one."""
    lacks_room_beside: bool = False
    """Whether a further try could only go on by stopping a serving replica."""
    former: GoodRevision | None = None
    """The last good revision, if the pass has learned more about it."""
    is_shared: bool = False
    """After a rollback: whether the last good revision fails in the same way."""


def follow_spec(stored: UpdateStatus | None, wanted: Wanted, now: datetime) -> UpdateStatus:
    """Bring the stored state up to date with the spec. The result says which revision the pass runs."""
    status = stored if stored is not None and _holds(stored, wanted) else _begin(stored, wanted, now)
    limitation = wanted.obstacle or wanted.limitation or None
    status = status.model_copy(update={"attempt": wanted.attempt, "limitation": limitation})
    if wanted.fails_probe_alike and status.state is UpdateState.ROLLED_BACK and status.reason == PROBE_FAILED:
        # It begins again like a new edit. That happens only once, because it gets no further probe.
        status = _enter(status, _first_state(wanted), now, **_NO_FAILURE)
    if wanted.refusal is not None and status.state in PENDING:
        return _fail(status, wanted.refusal, can_go_back=not wanted.obstacle, now=now)
    if wanted.may_retry and status.retry_at and datetime.fromisoformat(status.retry_at) <= now:
        # The reason stays, so that the service is Degraded until the revision has served.
        return _enter(status, _first_state(wanted), now, retry_at=None)
    return status


def advance(status: UpdateStatus, seen: Seen, *, can_go_back: bool, now: datetime) -> UpdateStatus:
    """Decide the state after a pass."""
    state = status.state
    status = status.model_copy(update={"last_good": seen.former or status.last_good})
    if state is UpdateState.ROLLED_BACK:
        return _excused(status) if seen.is_shared else status
    if seen.served and state is not UpdateState.DOWNLOADING:
        return _enter(status, UpdateState.VERIFIED, now, last_good=seen.record, **_NO_FAILURE)
    return _after_try(status, seen, can_go_back=can_go_back, now=now) if state in PENDING else status


def _after_try(status: UpdateStatus, seen: Seen, *, can_go_back: bool, now: datetime) -> UpdateStatus:
    state = status.state
    blocked_since = None
    if seen.failure is not None:
        blocked_since = status.blocked_since or time_text(now)
        blocked_for = max(0.0, (now - datetime.fromisoformat(blocked_since)).total_seconds())
        if blocked_for >= seen.failure.grace:
            if seen.lacks_room_beside:
                return _postponed(status, now)
            return _fail(status, seen.failure, can_go_back=can_go_back, now=now, counts=seen.held_accelerator)
    if state is UpdateState.DOWNLOADING:
        if seen.downloaded:
            return _enter(status, UpdateState.UNTRIED, now)
        return _enter(status, state, now, message=_MESSAGES[state] + seen.progress)
    state = UpdateState.TRYING if seen.starting else UpdateState.UNTRIED
    return _enter(status, state, now, blocked_since=blocked_since)


def has_second_chance(status: UpdateStatus, min_replicas: int, *, is_busy: bool, is_probed: bool) -> bool:
    """Tell whether a failed update may stop an idle replica once more, since no sleep will make room.

    A try without a probe would be accepted when its replica is ready, even if that answers nobody.
    """
    return min_replicas > 0 and is_probed and not is_busy and (status.failed_tries or 0) <= 1


def next_look(status: UpdateStatus, now: datetime) -> float | None:
    """Count the seconds until time alone may change the state."""
    if status.retry_at and (due := datetime.fromisoformat(status.retry_at)) > now:
        return (due - now).total_seconds()
    return RECHECK if status.state is UpdateState.TRYING else None


def with_outcome(status: UpdateStatus, outcome: str = WENT_BACK) -> UpdateStatus:
    """Write the message of a rollback: its cause, the `outcome` for clients, and what comes next."""
    if status.shared_failure:
        outcome = "The previous revision has failed in the same way, so the update is tried again."
    elif status.retry_when_asleep:
        outcome += " The next try waits until the model sleeps, because a second replica has no room."
        outcome += f" To have it now, set the annotation {names.ANNOTATION_RETRY_UPDATE}."
    return status.model_copy(update={"message": " ".join(filter(None, (status.cause, outcome)))})


def _holds(stored: UpdateStatus, wanted: Wanted) -> bool:
    """Tell whether the stored state is still about what is wanted."""
    if stored.revision != wanted.revision:
        return False
    if stored.last_good is None:
        return stored.state in {UpdateState.UNPROVEN, UpdateState.VERIFIED}
    if stored.state in FAILED:
        went_back = stored.state is UpdateState.ROLLED_BACK
        return stored.attempt == wanted.attempt and went_back != bool(wanted.obstacle)
    return stored.state is not UpdateState.DOWNLOADING or _first_state(wanted) is UpdateState.DOWNLOADING


def _begin(stored: UpdateStatus | None, wanted: Wanted, now: datetime) -> UpdateStatus:
    good = stored.last_good if stored else None
    if good is None:
        state = UpdateState.UNPROVEN
    elif good.revision == wanted.revision:
        state = UpdateState.VERIFIED
    else:
        state = _first_state(wanted)
        if stored and stored.revision == wanted.revision and stored.attempt == wanted.attempt:
            # Only the way back has changed. Nothing was repaired, so a failure stays visible.
            return _enter(stored, state, now, retry_at=None)
    return UpdateStatus(
        state=state, revision=wanted.revision, since=time_text(now), message=_MESSAGES[state], last_good=good
    )


def _first_state(wanted: Wanted) -> UpdateState:
    return UpdateState.DOWNLOADING if wanted.downloads and not wanted.obstacle else UpdateState.UNTRIED


def _fail(
    status: UpdateStatus, failure: Failure, *, can_go_back: bool, now: datetime, counts: bool = False
) -> UpdateStatus:
    """Record a failure. If it `counts`, the pause before the next try grows."""
    cause = _sentence(failure.message[:_MAX_CAUSE_LENGTH])
    if failure.missed:
        cause += " If the model is meant to lose that route, set its updatePolicy to Replace."
    outcome = WENT_BACK if can_go_back else f"There is no rollback, because {status.limitation}."
    tries = (status.failed_tries or 0) + counts
    pause = GROWING_PAUSES[min(tries, len(GROWING_PAUSES)) - 1] if counts else RETRY_PAUSE
    return _enter(
        status,
        UpdateState.ROLLED_BACK if can_go_back else UpdateState.FAILED,
        now,
        message=f"{cause} {outcome}",
        reason=str(failure.reason),
        cause=cause,
        failure=failure.engine,
        failed_tries=tries or None,
        retry_at=time_text(now + pause) if failure.may_pass and can_go_back else None,
    )


def _postponed(status: UpdateStatus, now: datetime) -> UpdateStatus:
    """End a further try that got no capacity. The cause stays that of the last real try."""
    waiting = _enter(status, UpdateState.ROLLED_BACK, now, retry_at=time_text(now), retry_when_asleep=True)
    return with_outcome(waiting)


def _excused(status: UpdateStatus) -> UpdateStatus:
    """Take back the blame for a failure that the last good revision shares."""
    changes = {
        "shared_failure": True,
        "retry_at": time_text(datetime.fromisoformat(status.since) + RETRY_PAUSE),
        "failed_tries": None,
    }
    return with_outcome(status.model_copy(update=changes))


def _sentence(clause: str) -> str:
    """Add a full stop, and a capital unless the clause begins with a field's name."""
    first, space, rest = clause.rstrip(". ").partition(" ")
    is_word = first.isalpha() and first.islower()
    return f"{first.capitalize() if is_word else first}{space}{rest}."


def _enter(status: UpdateStatus, state: UpdateState, now: datetime, **fields: Any) -> UpdateStatus:
    if state is not status.state:
        fields = {
            "state": state,
            "since": time_text(now),
            "message": _MESSAGES.get(state),
            **_OF_ONE_STATE,
            **fields,
        }
    return status.model_copy(update=fields)
