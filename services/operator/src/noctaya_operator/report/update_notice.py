"""Keeps requests waiting while a new revision is tried, so that the last good one can still answer them.

The operator times such a start itself. The gateways' timeouts stand still meanwhile, which leaves the whole
`activationTimeout` for the start after a rollback. They also stand still for the steps of a repair.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.messages.turns import TurnNotice
from noctaya_api.turn_limits import RENEW_SECONDS
from noctaya_api.v1alpha1.llmservice_repair import RepairState
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.decide.outcome import Outcome
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.verdict import Failed, Progressing
from noctaya_operator.kube.objects import metadata_of, time_of

TIME_TO_JUDGE: Final = 75.0
"""Seconds within which a revision is rolled back if its Pod is refused or fits no node."""
TIME_TO_GO_BACK: Final = 15.0
"""Seconds after a rollback in which the failed Pod goes, and its Deployment stops reporting it."""
STUCK_AFTER: Final = timedelta(seconds=30)
"""A Pod that outlasts its grace period by this much may never go, as on a lost node."""
_TRYING: Final = "a new revision of the model is starting"
_REPAIRING: Final = "the model has failed to start, and is being repaired"
_GOING_BACK: Final = "the new revision of the model has failed, and the last good one is starting"


@dataclass(frozen=True, kw_only=True)
class UpdateHold:
    """Why requests go on waiting."""

    message: str
    hides_failures: bool
    """Whether a failure may be that of a revision which is about to be replaced."""
    requeue_after: float

    def notice(self, turn: TurnNotice | None, now: datetime) -> TurnNotice:
        """Make the notice, unless that of a `turn` drains replicas or stops the timeouts already."""
        if turn is not None and (turn.queued or turn.drain):
            return turn
        renewal = int(now.timestamp() // RENEW_SECONDS)
        return TurnNotice(message=self.message, update=True, renewal=renewal)


def update_hold(facts: FrontendFacts, outcome: Outcome) -> UpdateHold | None:
    """Decide whether requests wait for the outcome of an update; None if they wait as for any start."""
    update = facts.update
    if update is None or update.good_plan is None:
        return None
    backend = outcome.backend
    if backend.ready or not backend.desired or outcome.held or facts.plan.override.asleep:
        return None
    age = facts.age(update.status.since)
    match update.status.state:
        case UpdateState.ROLLED_BACK if age < TIME_TO_GO_BACK:
            return UpdateHold(message=_GOING_BACK, hides_failures=True, requeue_after=TIME_TO_GO_BACK - age)
        case UpdateState.UNTRIED | UpdateState.TRYING:
            may_go_back = update.status.state is UpdateState.UNTRIED or age < TIME_TO_JUDGE
            may_go_back |= update.status.blocked_since is not None
            # A longer wait for capacity ends in no rollback, so it must not keep requests for ever.
            if may_go_back or _is_start_under_way(facts, outcome):
                return UpdateHold(message=_TRYING, hides_failures=may_go_back, requeue_after=RENEW_SECONDS)
    return None


def repair_hold(facts: FrontendFacts, outcome: Outcome) -> UpdateHold | None:
    """Let requests wait for the check of the cache, and give the start after a step its whole time."""
    repair = outcome.orders.repair
    if repair is None or outcome.backend.ready or not outcome.backend.desired:
        return None
    age = facts.age(repair.since)
    left = facts.plan.scaling.activation_timeout.seconds - age
    match repair.state:
        case RepairState.REPAIRING:
            again = float(RENEW_SECONDS)
        case RepairState.STARTING if left > 0:
            again = min(left, RENEW_SECONDS)
        case _:
            return None
    return UpdateHold(message=_REPAIRING, hides_failures=False, requeue_after=again)


def _is_start_under_way(facts: FrontendFacts, outcome: Outcome) -> bool:
    """Tell whether a replica has its capacity, or a former one is about to free it."""
    if isinstance(outcome.verdict, Progressing | Failed):
        return True
    ends = (time_of(metadata_of(pod).get("deletionTimestamp")) for pod in facts.engines)
    return any(end is not None and facts.now < end + STUCK_AFTER for end in ends)
