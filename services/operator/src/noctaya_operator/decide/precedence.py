"""Why an engine is started or stopped.

KEDA sets the number of replicas. It starts an engine for a request, a schedule or a minimum, and stops it
after a cooldown without demand. The operator changes that only through the ScaledObject, by the list in
`_precedence`.

A single Pod is also stopped in these ways, after which its Deployment makes another:

    rollout.py          an edit replaces it, or its revision was given up before it had served
    replacements.py     its node is lost, it answers only with errors, or HAMi's webhook has missed it
    repair/effects.py   it failed to start, and its weights, its kernels or its node have been replaced since

On standby the Pod stays, and its supervisor puts the engine to sleep and wakes it.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, TypedDict

from noctaya_api import names
from noctaya_core.scaling.keep_warm import warm_stay

from noctaya_operator.cluster.crashes import failed_to_start
from noctaya_operator.decide.orders import Orders
from noctaya_operator.decide.repair.retry import awaits_old_pods, is_retry_held, is_retrying
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    changed_at,
    condition_holds,
    metadata_of,
    time_of,
)
from noctaya_operator.kube.pods import container_status, is_ready, state_of
from noctaya_operator.plan.autoscaling import (
    SAFE_COOLDOWN,
    Autoscaling,
    keda_fails,
    last_active,
    paused_above_zero,
    usual_autoscaling,
)
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.watched import soonest

WATCHED_POLLING_SECONDS: Final = 1
"""The polling interval while a turn or a trial depends on KEDA to find a service idle."""
UNREADY_GRACE: Final = 15.0
"""Seconds in which a new or restarted engine must be ready to stay warm. KEDA may report demand late."""
IDLE_GATEWAY_ENDS: Final = 60.0
"""Seconds after its deletion by which a gateway without requests has ended, or its node counts as lost."""


class _Order(TypedDict, total=False):
    """The settings of `Autoscaling` that one line decides."""

    paused_at: int | None
    force_activation: bool
    min_replicas: int
    cooldown: int
    polling: int
    linger: int


def _precedence(
    facts: FrontendFacts,
    orders: Orders[FrontendPlan],
    usual: Autoscaling,
    *,
    is_unfit: bool,
    is_awaited: bool,
) -> list[tuple[bool, _Order]]:
    """List each case with its order. If two cases hold and decide the same setting, the upper one wins."""
    plan = orders.plan
    turns = facts.turn_orders
    soon = WATCHED_POLLING_SECONDS
    stays_long = plan.engine.supervised or bool(warm_stay(plan.scaling))
    fails_on_standby = plan.engine.supervised and any(map(failed_to_start, facts.backend_pods))

    def stop_after(seconds: int) -> _Order:
        # Two polls outlast a change of the ScaledObject; see `safe_cooldown`.
        shortest = 2 * (soon if turns.watched else usual.polling)
        return _Order(cooldown=min(usual.cooldown, max(seconds, shortest)))

    return [
        # A refused edit has withdrawn access that the Pods would still have.
        (orders.barred, _hold_at(0)),
        # A user has paused KEDA above zero. Our pause would take that annotation over, and then remove it.
        (paused_above_zero(facts.scaled_object or {}), _Order(paused_at=None)),
        # The weights are not there yet, and an engine would hold its accelerator while it waits for them.
        (orders.held, _hold_at(0)),
        # Its owner keeps the model asleep, with `noctaya sleep` or a schedule.
        (plan.override.asleep, _hold_at(0)),
        # It has drained for another workload's turn or for `noctaya stop`, or its capacity is reserved.
        (turns.paused_at is not None, _hold_at(turns.paused_at)),
        # A repair has failed, and a new Pod is tried. The old one goes first, so that its place is free.
        (awaits_old_pods(orders.repair, facts), _hold_at(0)),
        # Another workload has taken that place, and a Pod that waits would have a node rented.
        (is_retry_held(orders.repair), _hold_at(0)),
        # Requests are refused during that try. Forcing it would look like a request, and lead to the next.
        (is_retrying(orders.repair), _Order(min_replicas=max(1, usual.min_replicas), force_activation=False)),
        # `Verify` tries a revision without a request. A minimum is no demand, so no cooldown follows.
        (orders.trial.starts, _Order(min_replicas=1)),
        # `scaling.min` or a pin asks for a replica, which KEDA would not start while the scaler is down.
        (plan.min_replicas > 0 and not facts.backend.desired, _Order(force_activation=True)),
        # The only gateway was replaced while it held requests, and KEDA asks its successor.
        (is_awaited, _Order(force_activation=True)),
        # Standby and `keepWarm` begin when a pin ends, so KEDA must count the pin as activity.
        (plan.override.keep is not None and stays_long, _Order(force_activation=True)),
        # The trial is over, and the cooldown of an earlier request must not keep its replica.
        (orders.trial.ends, _Order(polling=soon, cooldown=min(usual.cooldown, SAFE_COOLDOWN))),
        # An engine that fails gets no standby, since each attempt takes the device from models that work.
        (fails_on_standby, stop_after(plan.stabilization_seconds)),
        # A replica that doesn't work is not worth keeping warm.
        (is_unfit, stop_after(plan.cooldown_seconds)),
        # A turn waits for the model to be idle, and only KEDA can tell, because its gateways don't answer us.
        (turns.watched, _Order(polling=soon, linger=min(usual.linger, soon))),
        # It has handed its capacity over, and its last request must not start it again.
        (turns.turn is not None and not turns.turn.drain, _Order(linger=0)),
    ]


def decide_starts_and_stops(
    facts: FrontendFacts, orders: Orders[FrontendPlan]
) -> tuple[Autoscaling, float | None]:
    """Apply the list to the usual settings. Also return the seconds after which time alone changes them."""
    usual = usual_autoscaling(orders.plan)
    unfit_in = _seconds_until_unfit(facts, orders.plan) if warm_stay(facts.plan.scaling) else None
    is_awaited, awaited_changes_in = _awaited_at_stopping_gateway(facts, orders.plan)
    cases = _precedence(facts, orders, usual, is_unfit=unfit_in == 0, is_awaited=is_awaited)
    decided = _Order()
    for holds, order in cases:
        if holds:
            decided = order | decided
    return replace(usual, **decided), soonest(unfit_in or None, awaited_changes_in)


def _hold_at(replicas: int | None) -> _Order:
    """Keep so many replicas, whatever the demand or the minimum."""
    return _Order(paused_at=replicas, force_activation=False)


def _awaited_at_stopping_gateway(facts: FrontendFacts, plan: FrontendPlan) -> tuple[bool, float | None]:
    """Tell whether a start is needed for requests that KEDA can't see, and in how many seconds that changes.

    A gateway without requests ends at once, so one that is still there has some, and it ends their wait
    itself. It can't be asked, since its listeners are closed.
    """
    is_forced = names.ANNOTATION_KEDA_FORCE_ACTIVATION in annotations_of(facts.scaled_object or {})
    if plan.aggregated or facts.backend.ready or (facts.backend.desired and not is_forced):
        return False, None
    ages = [_seconds_since_deletion(pod, facts) for pod in facts.stopping_gateway_pods]
    changes = (IDLE_GATEWAY_ENDS - age for age in ages if age < IDLE_GATEWAY_ENDS)
    return any(age >= IDLE_GATEWAY_ENDS for age in ages), soonest(*changes)


def _seconds_since_deletion(pod: Object, facts: FrontendFacts) -> float:
    metadata = metadata_of(pod)
    grace: int = metadata.get("deletionGracePeriodSeconds") or 0
    return facts.age(metadata["deletionTimestamp"]) + grace  # the timestamp includes the grace period


def _seconds_until_unfit(facts: FrontendFacts, plan: FrontendPlan) -> float | None:
    """Time until a service without demand or a working replica is no longer kept warm; None for any other."""
    pods = facts.backend_pods
    live = facts.scaled_object
    # KEDA also finds no demand when it can't ask the scaler.
    maybe_asked = condition_holds(live, "Active") or keda_fails(live)
    if not facts.backend.desired or maybe_asked or any(map(is_ready, pods)):
        return None
    if not pods:
        return 0.0 if condition_holds(facts.deployment, "ReplicaFailure") else None
    # A resident on standby is not ready.
    if plan.engine.supervised and any(pod["status"].get("phase") == "Running" for pod in pods):
        return None
    until = max(changed_at(pod, "Ready") + _unready_grace(pod, facts) for pod in pods)
    return max(0.0, until - facts.now.timestamp())


def _unready_grace(pod: Object, facts: FrontendFacts) -> float:
    """Compute for how many seconds a replica is still kept warm while it is not ready.

    An engine that has run since the last request has neither failed nor been replaced. It still loads, or its
    probes time out on a busy node, so it gets as long as a start may take.
    """
    running = state_of(container_status(pod, names.CONTAINER_SERVING), "running") or {}
    started, asked = time_of(running.get("startedAt")), last_active(facts.scaled_object)
    if started is None or asked is None or started > asked:
        return UNREADY_GRACE
    return max(UNREADY_GRACE, facts.plan.scaling.activation_timeout.seconds)
