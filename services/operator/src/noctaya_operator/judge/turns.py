"""Whether a service will get its turn, or has missed it."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from noctaya_api.conditions import Phase, WaitCause
from noctaya_api.v1alpha1.llmservice_status import StartWait, TurnState
from noctaya_core.scaling.keep_warm import warm_stay
from noctaya_core.turns import Obstacle
from noctaya_core.turns.messages import HOPELESS

from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.pod_wait import NO_ROOM_AT_CACHE, is_passing
from noctaya_operator.kube.pods import node_of
from noctaya_operator.plan.turns import TurnOrders

OWN_OBSTACLES: Final = frozenset({Obstacle.TOO_FEW, Obstacle.UNPLACED, Obstacle.BACKOFF})
"""Reasons of a wait that don't pass when other services finish."""
AUTOSCALER_TIME: Final = 12.0
"""Seconds in which an autoscaler has answered a new Pod. The Cluster Autoscaler looks every 10 seconds."""


def orders_that_hold(facts: Facts) -> TurnOrders:
    """Leave out a wait that is not for a turn. The referee sees only the nodes that are there."""
    orders = facts.turn_orders
    if orders.wait is None:
        return orders
    wait = facts.pod_wait
    pods = facts.backend_pods
    is_placed = bool(pods) and all(node_of([pod]) for pod in pods) and len(pods) >= facts.backend.desired
    is_young = bool(pods) and max(map(facts.age_of, pods)) < AUTOSCALER_TIME
    is_unexplained = wait is None or wait.cause == WaitCause.UNSCHEDULABLE
    gets_node = is_placed or is_passing(wait) or (is_unexplained and is_young)
    # A Pod whose cache is lost waits for the weights.
    lacks_weights = facts.cache.stranded or facts.cache.node_lost or facts.status.phase is Phase.PREWARMING
    if lacks_weights or (gets_node and orders.wait.obstacle is Obstacle.TOO_FEW):
        return replace(orders, wait=None, shortage=None)
    if wait is not None and wait.free_node and orders.shortage is not None:
        return replace(orders, shortage=replace(orders.shortage, text=NO_ROOM_AT_CACHE))
    return orders


def is_queued(orders: TurnOrders) -> bool:
    """Whether a service waits for a turn that it will get."""
    return orders.wait is not None and orders.wait.obstacle not in HOPELESS


def missed_turn(facts: FrontendFacts, turns: TurnOrders) -> bool:
    """Whether the service has left the queue behind other services without a place for its replica.

    The replica is asked for until KEDA's cooldown ends, so the activation's record remembers this.
    """
    turn, record = facts.status.turn, facts.status.last_activation
    if turns.wait is not None or node_of(facts.backend_pods) or is_passing(facts.pod_wait):
        return False
    if turn is not None:
        return turn.state is TurnState.WAITING and turn.reason not in OWN_OBSTACLES
    return record is not None and record.ended is None and record.waits_for is StartWait.TURN


def warm_limit(facts: FrontendFacts) -> str:
    """What keeps a service with `keepWarm` from yielding to other workloads; empty if nothing does."""
    if not warm_stay(facts.plan.scaling):
        return ""
    why = facts.turn_orders.warm_limit
    return why and f"keepWarm does not yield to other workloads, because {why}"
