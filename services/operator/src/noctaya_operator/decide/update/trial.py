"""Starts a sleeping model once for a revision that has not served, and lets it sleep again. Pure.

A trial is a minimum of one replica on the ScaledObject. KEDA does not count a minimum as demand, so any
demand that it reports is real, and no cooldown follows a trial. `status.trial` is the only record. The
revision is judged elsewhere, as in any other start. See docs/decisions/0080.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from noctaya_api.conditions import Phase
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_update import (
    TrialState,
    TrialStatus,
    UpdatePolicy,
    UpdateState,
    UpdateStatus,
)
from noctaya_core.manifests.readable import mapping

from noctaya_operator.decide.turns.contenders import NODE_WAIT
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.pod_wait import is_node_coming
from noctaya_operator.facts.replica_download import download_time
from noctaya_operator.judge.demand import came_into_use, has_replica, is_wanted, last_demand, runs_for_trial
from noctaya_operator.judge.standby import waits_for_device
from noctaya_operator.judge.verdict import Impossible, StartVerdict
from noctaya_operator.kube.objects import Object, changed_at
from noctaya_operator.kube.pods import node_of
from noctaya_operator.plan.autoscaling import keda_works, paused_by
from noctaya_operator.plan.trial import NO_TRIAL, TrialOrders, is_going_on

CAPACITY_WAIT: Final = 30.0
"""Seconds that a trial waits for capacity. A node autoscaler says in this time that it adds a node."""
VERDICT_MARGIN: Final = 60.0
"""Seconds by which a trial outlasts the limits of a start, so that one that is too slow is judged first."""
RETRY_MINUTES: Final = (1, 2, 5, 15, 60)
"""The pauses after trials without a result. The last one repeats."""
RECHECK: Final = 5.0
"""Seconds between passes while a trial goes on, for its time limits."""

_UNDECIDED: Final = (UpdateState.UNPROVEN, UpdateState.UNTRIED, UpdateState.TRYING)


def verifies(service: Object) -> bool:
    """Whether an LLMService asks for trials."""
    return mapping(service.get("spec")).get("updatePolicy") == UpdatePolicy.VERIFY


def is_due(facts: FrontendFacts) -> bool:
    """Whether the service would begin a trial now, if no other service of its runtime had one."""
    update = _update(facts)
    if update is None or update.state not in _UNDECIDED or _interruption(facts) or not _sleeps(facts):
        return False
    if update != facts.status.update:
        return False  # this pass may find that the edit needs no start
    last = facts.status.trial
    if last is None or last.revision != update.revision:
        return True
    if last.state is TrialState.POSTPONED:
        return _retry_in(last, facts) is None
    # A revision is Untried again after a failure that may pass. An Unproven one gets only one trial.
    return update.state is UpdateState.UNTRIED


def decide_trial(facts: FrontendFacts, verdict: StartVerdict | None, *, may_begin: bool) -> TrialOrders:
    """The next step. `may_begin` says that no other service of the runtime comes first."""
    stored = facts.status.trial
    if stored is not None and is_going_on(stored):
        trial = _advanced(stored, facts, verdict)
        return TrialOrders(status=trial, starts=trial.state is TrialState.RUNNING, requeue_after=RECHECK)

    update = _update(facts)
    if update is None or not verifies(facts.service):
        return NO_TRIAL
    last = stored if stored is not None and stored.revision == update.revision else None
    if may_begin and is_due(facts):
        begun = TrialStatus(
            state=TrialState.RUNNING,
            revision=update.revision,
            since=time_text(facts.now),
            message="a replica is started to try the revision",
            attempt=last.attempt + 1 if last else 1,
            last_active=last_demand(facts),
        )
        return TrialOrders(status=begun, requeue_after=RECHECK)
    if last is None or (last.state is TrialState.POSTPONED and update.state not in _UNDECIDED):
        return NO_TRIAL
    return TrialOrders(status=last, requeue_after=_retry_in(last, facts))


def _update(facts: FrontendFacts) -> UpdateStatus | None:
    """The state of the update, with an edit that the stored status does not have yet."""
    return facts.update.status if facts.update else facts.status.update


def _advanced(trial: TrialStatus, facts: FrontendFacts, verdict: StartVerdict | None) -> TrialStatus:
    if came_into_use(trial, facts):
        return _next(trial, TrialState.FINISHED, "the model came into use", facts)
    if trial.state is TrialState.ENDING:
        return _after_ending(trial, facts)
    if result := _result(trial, facts, verdict):
        return _next(trial, TrialState.ENDING, result, facts)
    if obstacle := _interruption(facts) or _overdue(trial, facts):
        minutes = RETRY_MINUTES[min(trial.attempt, len(RETRY_MINUTES)) - 1]
        retry_at = time_text(facts.now + timedelta(minutes=minutes))
        return _next(trial, TrialState.ENDING, obstacle, facts, retry_at=retry_at)
    return trial


def _after_ending(trial: TrialStatus, facts: FrontendFacts) -> TrialStatus:
    if runs_for_trial(facts):
        return trial
    state = TrialState.POSTPONED if trial.retry_at else TrialState.FINISHED
    return _next(trial, state, trial.message, facts, retry_at=trial.retry_at)


def _result(trial: TrialStatus, facts: FrontendFacts, verdict: StartVerdict | None) -> str:
    """Why the revision needs no further trial; empty if it does."""
    update = _update(facts)
    if update is None or update.revision != trial.revision:
        return "the spec has changed"
    if update.state is UpdateState.VERIFIED:
        return "the revision has started"
    if update.state in {UpdateState.ROLLED_BACK, UpdateState.FAILED}:
        return "the revision has failed"
    # With nothing to go back to, a failure leaves the state as it is.
    if update.state is UpdateState.UNPROVEN and _has_failed(trial, facts, verdict):
        return "the revision has failed"
    if update.state is UpdateState.UNPROVEN and _is_too_slow(facts):
        return "no replica became ready within scaling.activationTimeout"
    return ""


def _has_failed(trial: TrialStatus, facts: FrontendFacts, verdict: StartVerdict | None) -> bool:
    """Tell whether the start has failed, or holds an accelerator although it can't succeed."""
    if facts.status.phase is Phase.DEGRADED:
        return True
    if not node_of(facts.backend_pods):
        return False
    return isinstance(verdict, Impossible) and facts.age(trial.since) >= verdict.cause.grace


def _interruption(facts: FrontendFacts) -> str:
    """What goes before a trial; empty if nothing does."""
    turns = facts.turn_orders
    if not verifies(facts.service):
        return "updatePolicy is not Verify"
    if not isinstance(facts, Facts):
        return "the spec can't be applied"
    if facts.plan.override.asleep:
        return "the model is kept asleep"
    if turns.turn is not None and not turns.turn.taker:
        return "the model was stopped"
    if turns.turn is not None or turns.deferred_at is not None:
        return "another workload needed the capacity"
    return "the ScaledObject is paused" if paused_by(facts.scaled_object or {}) else ""


def _overdue(trial: TrialStatus, facts: FrontendFacts) -> str:
    """Which time limit has passed; empty if none has."""
    update = _update(facts)
    if update is not None and update.blocked_since is not None:
        return ""  # the update is about to fail, which is a result
    if node_of(facts.backend_pods) and not waits_for_device(facts.status.standby):
        if update is not None and update.state is UpdateState.TRYING:
            return ""  # the update has its own time limits, which end with a result
        return "the start gave no result in time" if _is_too_slow(facts) else ""
    limit = NODE_WAIT if is_node_coming(facts.pod_wait) else CAPACITY_WAIT
    placed = (changed_at(pod, "PodScheduled") for pod in facts.backend_pods if node_of([pod]))
    since = max(placed, default=datetime.fromisoformat(trial.since).timestamp())
    return "no capacity was free for its replica" if facts.now.timestamp() >= since + limit else ""


def _is_too_slow(facts: FrontendFacts) -> bool:
    now = facts.now.timestamp()
    # A revision gets the timeout for its images and volumes, and again to load.
    limit = 2 * facts.plan.scaling.activation_timeout.seconds + VERDICT_MARGIN
    placed = (pod for pod in facts.backend_pods if node_of([pod]))
    return any(now >= changed_at(pod, "PodScheduled") + download_time(pod, now) + limit for pod in placed)


def _sleeps(facts: FrontendFacts) -> bool:
    """Whether the service is at zero, nothing else is about to start it, and KEDA could."""
    return (
        facts.status.phase is Phase.SCALED_TO_ZERO
        and keda_works(facts.scaled_object)
        and not has_replica(facts)
        and not is_wanted(facts)
    )


def _retry_in(trial: TrialStatus, facts: FrontendFacts) -> float | None:
    """The seconds until a postponed trial is due; None if there is nothing to wait for."""
    left = -facts.age(trial.retry_at) if trial.retry_at else 0.0
    return left if left > 0 else None


def _next(
    trial: TrialStatus,
    state: TrialState,
    message: str,
    facts: FrontendFacts,
    *,
    retry_at: str | None = None,
) -> TrialStatus:
    since = time_text(facts.now)
    return trial.model_copy(update={"state": state, "message": message, "since": since, "retry_at": retry_at})
