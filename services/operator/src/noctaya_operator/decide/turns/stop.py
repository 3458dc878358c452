"""Carries a stop request out as a turn that nobody takes: drain, pause at zero, release. Pure.

`status.lastStop` is the only record. It names the request, so each is carried out once, and each state
before the last has a time limit.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.turn_limits import DRAIN_MARGIN, VICTIM_TIMEOUT, YIELD_TIMEOUT
from noctaya_api.v1alpha1.llmservice_status import StopState, StopStatus
from noctaya_core.scaling.stop import MAX_LENGTH, VALID_FOR, StopRequest, parse_stop
from noctaya_core.turns import Turn
from noctaya_core.turns.rules import REST

from noctaya_operator.decide.turns.contenders import KEDA_SETTLE, NOTICE_DELAY, has_drained
from noctaya_operator.facts.contenders import Observed, may_run
from noctaya_operator.kube.objects import Object, annotations_of, key_of, metadata_of
from noctaya_operator.kube.pods import active
from noctaya_operator.plan.autoscaling import paused_above_zero
from noctaya_operator.plan.turns import TurnOrders, turn_of
from noctaya_operator.watched import Watched

RECHECK: Final = 1.0
"""Seconds between passes while a stop goes on."""
CLOCK_TOLERANCE: Final = timedelta(seconds=5)
"""How much later than a request a Pod may seem to have been created and still be meant by it."""
MALFORMED: Final = "the annotation is not 'TIME' or 'TIME now', with TIME as in 2026-11-30T18:00:00Z"


@dataclass(frozen=True)
class Stop:
    """A stop that is going on."""

    request: StopRequest
    status: StopStatus

    @property
    def since(self) -> float:
        """When its present state began."""
        return datetime.fromisoformat(self.status.since).timestamp()

    def turn(self, service: str) -> Turn:
        """The turn that gateways drain for. Its id comes from the request, and so survives a restart."""
        since = self.request.time.timestamp()
        return Turn(giver=service, taker="", resource="", node="", amount=0, since=since, drain=True)


def stop_status(watched: Watched) -> StopStatus | None:
    """The stored status of the last stop, or that of a new request."""
    text, before = annotations_of(watched.service).get(names.ANNOTATION_STOP), watched.status.last_stop
    if text is None:
        if before is not None and before.state is StopState.DRAINING:
            return _next(before, StopState.FAILED, "it was withdrawn", watched)
        return before
    if before is not None and before.request == text[: MAX_LENGTH + 1]:
        return before
    state, message = _first_state(parse_stop(text), watched)
    since = time_text(watched.now)
    return StopStatus(request=text[: MAX_LENGTH + 1], state=state, since=since, message=message)


def going_on(status: StopStatus | None) -> Stop | None:
    """The stop, unless it has ended."""
    if status is None or status.state not in {StopState.DRAINING, StopState.STOPPING}:
        return None
    request = parse_stop(status.request)
    return None if request is None else Stop(request, status)


def with_stop(orders: TurnOrders, watched: Watched, stop: Stop, observed: Observed) -> TurnOrders:
    """The orders of the referee with the next step of a stop."""
    now = watched.now.timestamp()
    if orders.draining is not None and orders.draining.stopped_at is not None:
        return replace(orders, stop=stop.status, requeue_after=RECHECK)  # a handover keeps its pause
    timeout = observed.policy.scaling.yield_timeout
    drain_seconds = YIELD_TIMEOUT if timeout is None else timeout.seconds
    deadline = stop.since + (drain_seconds if stop.request.drain else 0)
    if stop.status.state is StopState.DRAINING:
        status = _after_draining(stop, observed, watched, deadline=deadline)
    else:
        status = _after_stopping(stop, watched)
    if going_on(status) is None:
        return after_stop(orders, watched, status)
    stopping = status.state is StopState.STOPPING
    turn = replace(
        stop.turn(observed.name),
        expired=not stop.request.drain or (not stopping and now >= deadline),
        stopped_at=Stop(stop.request, status).since if stopping else None,
    )
    needs_keda = observed.requests.incomplete and not stopping
    return replace(orders, turn=turn, stop=status, watched=needs_keda, requeue_after=RECHECK)


def after_stop(orders: TurnOrders, watched: Watched, status: StopStatus | None) -> TurnOrders:
    """The same without a stop going on. Just after one, the last request must not start the service again."""
    orders, live = replace(orders, stop=status), watched.scaled_object
    if status is None or orders.turn is not None or live is None or (turn := turn_of(live)) is None:
        return orders
    left = REST - watched.age(status.since)
    if turn.taker or left <= 0 or any(map(active, _replicas(watched))):
        return orders
    return replace(orders, turn=replace(turn, drain=False), requeue_after=left)


def _first_state(request: StopRequest | None, watched: Watched) -> tuple[StopState, str]:
    if request is None:
        return StopState.FAILED, MALFORMED
    created = (datetime.fromisoformat(metadata_of(pod)["creationTimestamp"]) for pod in _replicas(watched))
    if not any(time - request.time <= CLOCK_TOLERANCE for time in created):
        return StopState.STOPPED, "no replica was running"
    if abs(watched.now - request.time) > VALID_FOR:
        minutes = VALID_FOR // timedelta(minutes=1)
        return StopState.FAILED, f"the operator did not see it within {minutes} minutes of its time"
    if watched.scaled_object is not None and paused_above_zero(watched.scaled_object):
        return StopState.FAILED, f"its ScaledObject is paused by {names.ANNOTATION_KEDA_PAUSED_REPLICAS}"
    answers = "end first" if request.drain else "are ended"
    return StopState.DRAINING, f"new requests wait, and running answers {answers}"


def _after_draining(stop: Stop, observed: Observed, watched: Watched, *, deadline: float) -> StopStatus:
    now = watched.now.timestamp()
    # `has_drained` counts from the request, which the operator may have seen late.
    notified = not observed.requests.incomplete or now >= stop.since + NOTICE_DELAY + KEDA_SETTLE
    drained = (notified and has_drained(observed, now)) or now >= deadline + DRAIN_MARGIN
    if drained or not any(map(active, _replicas(watched))):
        return _next(stop.status, StopState.STOPPING, "the replicas are being stopped", watched)
    return stop.status


def _after_stopping(stop: Stop, watched: Watched) -> StopStatus:
    replicas = _replicas(watched)
    if not any(map(active, replicas)) and not watched.backend.desired:
        return stop.status if replicas else _next(stop.status, StopState.STOPPED, "stopped", watched)
    if watched.now.timestamp() < stop.since + VICTIM_TIMEOUT:
        return stop.status
    scaled_object = key_of(watched.service).name
    message = f"KEDA did not scale it to zero, so it serves again; see ScaledObject {scaled_object}"
    return _next(stop.status, StopState.FAILED, message, watched)


def _next(status: StopStatus, state: StopState, message: str, watched: Watched) -> StopStatus:
    return StopStatus(request=status.request, state=state, since=time_text(watched.now), message=message)


def _replicas(watched: Watched) -> Sequence[Object]:
    """The engine's Pods, terminating ones too, except those on a lost node."""
    return [pod for pod in watched.engines if may_run(pod, watched.now)]
