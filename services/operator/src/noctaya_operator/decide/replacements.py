"""Decides which single Pods to delete, so that their Deployment makes new ones. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.conditions import StepReason

from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.kube.objects import Object, created_at, key_of
from noctaya_operator.kube.pods import active, node_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.watched import soonest

MOVE_AFTER: Final = timedelta(seconds=30)
"""From a lost node's taint, which comes 30 to 50 s after it has gone: a minute's absence moves nothing."""
SHORTEST_PAUSE: Final = timedelta(seconds=15)
LONGEST_PAUSE: Final = timedelta(minutes=2)
"""How long a Pod that HAMi has missed stays. Passes repeat anyway while a Pod has no node."""


def pod_replacements(facts: Facts, judgment: Judgment) -> Iterator[Write]:
    """Yield the deletions, for each reason in the list."""
    reasons = (
        (_on_lost_nodes(facts, judgment), StepReason.DELETE_LOST_POD),
        (_missed_by_hami(facts), StepReason.DELETE_FAILING_POD),
    )
    for pods, step in reasons:
        yield from (Write(Verb.DELETE, ObjectRef(PODS, key_of(pod)), step, pod) for pod in pods)


def next_eviction(facts: Facts, judgment: Judgment) -> float | None:
    """Count the seconds until a replica is due to leave a lost node."""
    return soonest(*(wait for wait in _seconds_until_move(facts, judgment).values() if wait > 0))


def _seconds_until_move(facts: Facts, judgment: Judgment) -> dict[str, float]:
    tainted = {node.name: node.tainted_at for node in judgment.lost_nodes if node.tainted_at}
    return {name: (since + MOVE_AFTER - facts.now).total_seconds() for name, since in tainted.items()}


def _on_lost_nodes(facts: Facts, judgment: Judgment) -> list[Object]:
    """Select the replicas that are due to move.

    Kubernetes waits five minutes before it evicts a Pod. A shorter toleration would change every Pod
    template, and would also evict replicas that have nowhere else to go and may be back in a moment.
    """
    due = {name for name, wait in _seconds_until_move(facts, judgment).items() if wait <= 0}
    return [pod for pod in filter(active, facts.engines) if node_of([pod]) in due]


def _missed_by_hami(facts: Facts) -> list[Object]:
    """Select the Pod that no scheduler will place, because HAMi's webhook was away when it was created.

    That webhook gives a Pod to HAMi's scheduler, and it fails open. A Pod's scheduler can't be changed.
    Naming the scheduler in the template would restart running engines, and its name is a setting.
    """
    missed = (pod for pod in filter(active, facts.engines) if key_of(pod) == facts.placing.missed_by_hami)
    return [] if facts.cache.misplaced else [pod for pod in missed if facts.now >= _replace_at(pod, facts)]


def _replace_at(pod: Object, facts: Facts) -> datetime:
    """Back off without a counter: a Pod stays half as long as the start had lasted before it."""
    created = created_at(pod, facts.now)
    start = facts.status.last_activation
    since = datetime.fromisoformat(start.requested) if start and not start.ended else created
    pause = max(SHORTEST_PAUSE, (created - since) / 2)
    return created + min(pause, LONGEST_PAUSE)
