"""Says in a notice that nothing is under way for a model, so that a gateway that is stopping need not wait.

That gateway gets no notices any more, and hears this one from a gateway that stays. See docs/decisions/0093.
"""

from __future__ import annotations

import json
from datetime import datetime

from noctaya_api import names
from noctaya_api.conditions import WaitCause
from noctaya_api.turn_limits import STUCK_RENEW_SECONDS
from noctaya_core.cluster.waits import WAITS, Outlook

from noctaya_operator.decide.outcome import Outcome
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.turns import is_queued
from noctaya_operator.kube.objects import key_of
from noctaya_operator.kube.pods import is_nominated, node_of
from noctaya_operator.plan.download import JobState


def is_stuck(facts: FrontendFacts, outcome: Outcome) -> bool:
    """Tell whether a Pod of the model gets no node, and nothing is being done that would change that."""
    wait = facts.pod_wait
    if wait is None or wait.cause not in WAITS or facts.plan.override.asleep:
        return False
    if WAITS[wait.cause].outlook is Outlook.COMING or wait.cause == WaitCause.QUEUE_IN_USE:
        return False
    is_preempting = any(is_nominated(pod) for pod in facts.pods if key_of(pod).name == wait.pod)
    if is_preempting or is_queued(outcome.judgment.turns):
        return False
    if outcome.job is JobState.RUNNING and not wait.download:
        return False
    if wait.download and not outcome.held:
        return False  # no replica waits for this download
    # A replica that terminates may be about to free the place.
    return not node_of(facts.engines)


def marked_as_stuck(notice: str, now: datetime) -> str:
    """Add the member that says so. Its number grows, which shows that the operator still runs."""
    renewal = int(now.timestamp() // STUCK_RENEW_SECONDS)
    return json.dumps(json.loads(notice) | {names.NOTICE_STUCK: renewal}, ensure_ascii=False)
