"""Tries a new Pod again after a repair has failed, for as long as requests come.

A node's fault may end by itself, while a Pod that began during it never gets its device. A retry takes the
model through zero replicas. So the old Pod has gone before the new one exists, and no autoscaler or turn is
asked for a second place. `precedence.py` gives these orders to KEDA.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus

from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.judge.diagnosis import Suspect, blame_among
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.kube.objects import Object, condition_of, created_at
from noctaya_operator.plan.autoscaling import last_active, paused_by_user
from noctaya_operator.plan.service import ServicePlan

FIRST_PAUSE: Final = 30.0
LONGEST_PAUSE: Final = 280.0
"""Seconds from a Pod's creation to its retry. With the time for its stop, that makes five minutes."""
STOP_WITHIN: Final = 60.0
"""Seconds after which a Pod that doesn't go no longer keeps the model at zero."""


def with_retry(repair: RepairStatus, facts: Facts, judgment: Judgment) -> RepairStatus:
    """Begin a retry that is due, or end the one that has had its try."""
    if repair.retry_held_until is not None:
        is_over = facts.can_roll_back or facts.age(repair.retry_held_until) >= 0
        return without_retry(repair) if is_over else repair
    if repair.retry_since is not None:
        if _has_lost_place(repair.retry_since, facts):
            until = facts.now + timedelta(seconds=LONGEST_PAUSE)
            return repair.model_copy(update={"retry_held_until": time_text(until)})
        return without_retry(repair) if _is_over(repair.retry_since, facts, judgment) else repair
    if _pause_left(repair, facts, judgment) == 0 and _is_asked(repair, facts):
        return repair.model_copy(update={"retry_since": time_text(facts.now)})
    return repair


def without_retry(repair: RepairStatus) -> RepairStatus:
    """End the retry, if there is one."""
    return repair.model_copy(update={"retry_since": None, "retry_held_until": None})


def is_retry_held(repair: RepairStatus | None) -> bool:
    """Tell whether a retry has given its Pod up for lack of room."""
    return repair is not None and repair.retry_held_until is not None


def is_retrying(repair: RepairStatus | None) -> bool:
    """Tell whether a retry is going on."""
    return repair is not None and repair.retry_since is not None


def awaits_old_pods(repair: RepairStatus | None, facts: FrontendFacts) -> bool:
    """Tell whether a retry waits for the Pods that have failed to go."""
    if repair is None or repair.retry_since is None or facts.age(repair.retry_since) >= STOP_WITHIN:
        return False
    return any(_is_older(pod, repair.retry_since, facts) for pod in facts.engines)


def retry_recheck(repair: RepairStatus | None, facts: Facts, judgment: Judgment) -> float | None:
    """Count the seconds until time alone may begin or end a retry."""
    if repair is None:
        return None
    if repair.retry_since is None:
        return _pause_left(repair, facts, judgment) or None
    if repair.retry_held_until is not None:
        return -facts.age(repair.retry_held_until)
    limit = STOP_WITHIN if awaits_old_pods(repair, facts) else _time_limit(facts)
    return limit - facts.age(repair.retry_since)


def _pause_left(repair: RepairStatus, facts: Facts, judgment: Judgment) -> float | None:
    """Count the seconds until the next retry; None if there is to be none.

    A pause is as long as all earlier ones together, so it doubles without a counter.
    """
    if repair.state is not RepairState.FAILED or not _may_retry(facts, judgment):
        return None
    began = _last_try(repair, facts)
    failed_for = (began - datetime.fromisoformat(repair.since)).total_seconds()
    pause = min(FIRST_PAUSE + failed_for, LONGEST_PAUSE)
    return max(0.0, pause - (facts.now - began).total_seconds())


def _may_retry(facts: Facts, judgment: Judgment) -> bool:
    blame = blame_among(judgment.pods)
    if blame is None or Suspect.EMPTY_CACHE in blame.suspects or _downloads_in_each_pod(facts.plan):
        return False
    if facts.backend.serving or facts.backend.trying:
        return False
    is_held = facts.plan.override.asleep or paused_by_user(facts.scaled_object or {})
    return not is_held and judgment.turns.turn is None and judgment.turns.wait is None


def _downloads_in_each_pod(plan: ServicePlan) -> bool:
    if plan.cache is None:
        return not plan.source.claim
    return plan.cache.per_replica


def _is_asked(repair: RepairStatus, facts: Facts) -> bool:
    """Tell whether there has been demand since the last try. A refused request makes some for a moment."""
    asked = last_active(facts.scaled_object)
    return asked is not None and asked > _last_try(repair, facts)


def _last_try(repair: RepairStatus, facts: Facts) -> datetime:
    created = (created_at(pod, facts.now) for pod in facts.backend_pods)
    return max([datetime.fromisoformat(repair.since), *created])


def _has_lost_place(since: str, facts: Facts) -> bool:
    new = (pod for pod in facts.backend_pods if not _is_older(pod, since, facts))
    return any(condition_of(pod, "PodScheduled").get("reason") == "Unschedulable" for pod in new)


def _is_over(since: str, facts: Facts, judgment: Judgment) -> bool:
    has_yielded = judgment.turns.turn is not None
    if facts.can_roll_back or has_yielded or facts.age(since) >= _time_limit(facts):
        return True
    has_new_pod = any(not _is_older(pod, since, facts) for pod in facts.backend_pods)
    return has_new_pod and judgment.finding.hard


def _time_limit(facts: Facts) -> float:
    return STOP_WITHIN + facts.plan.scaling.activation_timeout.seconds


def _is_older(pod: Object, since: str, facts: FrontendFacts) -> bool:
    return facts.age_of(pod) > facts.age(since)
