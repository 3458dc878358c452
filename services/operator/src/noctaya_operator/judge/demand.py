"""Judges whether anything asks for a replica, or whether one runs only for a trial."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_update import TrialState, TrialStatus

from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.kube.objects import condition_holds, time_of
from noctaya_operator.plan.autoscaling import last_active
from noctaya_operator.plan.trial import is_going_on

STALE_ACTIVE = timedelta(minutes=1)
"""For so long after a stop, KEDA may not have polled again."""
STOP_MARGIN: Final = 60.0
"""Seconds beyond `drainTimeout` after which the next trial no longer waits for this one's Pod to go."""


def sees_demand(facts: FrontendFacts) -> bool:
    """Whether KEDA sees demand. When a pause ends, it writes the `Active` from before the pause once more."""
    live, last = facts.scaled_object, facts.status.last_activation
    # A turn pauses KEDA, so `Active` stays true although the service's replicas have gone.
    if live is None or not condition_holds(live, "Active") or facts.turn_orders.turn is not None:
        return False
    if facts.backend.desired or last is None or last.ended is None:
        return True
    active_at, ended = last_active(live), time_of(last.ended)
    if active_at is None or ended is None:
        return True
    return active_at > ended or facts.now > ended + STALE_ACTIVE


def has_replica(facts: FrontendFacts) -> bool:
    """Tell whether a replica is asked for, or still has a Pod."""
    return bool(facts.backend.desired or facts.engines)


def is_wanted(facts: FrontendFacts) -> bool:
    """Whether a request, a schedule, a pin or a minimum asks for a replica."""
    return condition_holds(facts.scaled_object, "Active") or facts.plan.min_replicas > 0


def last_demand(facts: FrontendFacts) -> str | None:
    """Read when KEDA last saw demand."""
    moment = last_active(facts.scaled_object)
    return time_text(moment) if moment else None


def came_into_use(trial: TrialStatus, facts: FrontendFacts) -> bool:
    """Tell whether there has been real demand since a trial began."""
    return is_wanted(facts) or last_demand(facts) != trial.last_active


def runs_for_trial(facts: FrontendFacts) -> bool:
    """Tell whether the service's replica exists for nothing but a trial, so that no request waits for it."""
    trial = facts.status.trial
    if trial is None or not is_going_on(trial) or came_into_use(trial, facts):
        return False
    limit = facts.plan.scaling.drain_timeout.seconds + STOP_MARGIN
    return trial.state is TrialState.RUNNING or (has_replica(facts) and facts.age(trial.since) < limit)
