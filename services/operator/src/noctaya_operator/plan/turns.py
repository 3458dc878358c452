"""What turns ask of one service, and the annotation of its ScaledObject that records it."""

from __future__ import annotations

import json
import math
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import WaitCause
from noctaya_api.v1alpha1.llmservice_status import StopStatus
from noctaya_core.turns import Turn, Wait
from noctaya_core.turns.messages import ACCELERATORS
from pydantic import TypeAdapter, ValidationError

from noctaya_operator.kube.objects import Object, annotations_of

FIRST_TO_STOP: Final = "-10000002"
"""The deletion cost of a replica that yields, so that its ReplicaSet removes it and no other.

Karpenter takes a node for empty, and deletes it, if each Pod's cost plus four times its priority is -2**27 or
less. So our costs stay far above that.
"""
NEXT_TO_STOP: Final = "-10000001"
"""The deletion cost of a replica that answers only with errors."""
_PAUSED_AT: Final = "pausedAt"
_LATEST: Final = 1e11
"""A Unix time that `datetime` can still hold."""
_TURN: Final = TypeAdapter(Turn)


@dataclass(frozen=True)
class Shortage:
    """What keeps a Pod from a node, as far as turns can tell."""

    text: str
    cause: WaitCause | None = None
    """Set for what only turns can find: they know queues, and the sizes of shared and claimed devices."""


@dataclass(frozen=True, kw_only=True)
class TurnOrders:
    """The referee's decision for one service."""

    turn: Turn | None = None
    """The turn in which it yields."""
    wait: Wait | None = None
    shortage: Shortage | None = None
    """What nodes, quotas or the scheduler say about its wait."""
    room: str = ACCELERATORS
    """What it yields or waits for, in the words of messages."""
    deserted: bool = False
    """Whether it has a Pod without a node, for which no client waits any more."""
    held_since: float | None = None
    """Since when its gateways have held requests because it yields. Its next start counts from then."""
    deferred_at: int | None = None
    """The replicas that it is held at, so that its next Pod does not take room reserved for another."""
    watched: bool = False
    """Whether only KEDA can tell when it is idle, because its gateways don't answer the operator."""
    renewal: int = 0
    """Changes when the notice to its gateways must be renewed."""
    warm_limit: str = ""
    """With `keepWarm`: why the service can't yield to other workloads; empty if it can."""
    claim: str = ""
    """The copy of its cache to mount, because its Pod has or gets room there; may be the mounted one."""
    free_nodes: tuple[str, ...] = ()
    """While no copy has free room for its Pod: the running nodes that have."""
    turn_nodes: tuple[str, ...] = ()
    """While it is shut out: the nodes without a copy on which other services could yield."""
    shut_out: bool = False
    """Whether no copy has room for its Pod that is free, or that a turn can free."""
    stop: StopStatus | None = None
    """The last stop request, which the pass adds. While it goes on, `turn` is one without a taker."""
    requeue_after: float | None = None
    """Seconds until time alone may bring the next step of that stop."""

    @property
    def draining(self) -> Turn | None:
        """Its turn while its replicas drain, stop or hand over."""
        return self.turn if self.turn is not None and self.turn.drain else None

    @property
    def paused_at(self) -> int | None:
        """The replicas at which KEDA is to be paused; None for no pause."""
        turn = self.draining
        return turn.keeps if turn is not None and turn.stopped_at is not None else self.deferred_at


NO_ORDERS: Final = TurnOrders()


def turn_text(orders: TurnOrders) -> str | None:
    """The value of the annotation; None if there is nothing to record."""
    if orders.turn is None and orders.paused_at is None:
        return None
    fields = {} if orders.turn is None else _TURN.dump_python(orders.turn, mode="json")
    return json.dumps(fields | {_PAUSED_AT: orders.paused_at})


def turn_of(scaled_object: Object) -> Turn | None:
    """The turn that a ScaledObject records; None if it has none that can be read."""
    recorded = _recorded(scaled_object)
    try:
        turn = _TURN.validate_python(recorded)
    except ValidationError:
        return None
    times = turn.since, turn.stopped_at or 0.0, turn.lapsed_at or 0.0
    if not all(0 <= time < _LATEST for time in times) or math.isnan(turn.deadline) or turn.keeps < 0:
        return None
    if _PAUSED_AT in recorded or not turn.drain:
        return turn
    # Without this field, a turn that drains has stopped its replicas already.
    return replace(turn, stopped_at=turn.since)


def own_pause(scaled_object: Object) -> str:
    """The value of `paused-replicas` that the operator may have written: 0, unless a turn says otherwise."""
    return str(_recorded(scaled_object).get(_PAUSED_AT) or 0)


def deletion_cost(pod: Object) -> int:
    """Read a Pod's deletion cost, which is 0 if it has none."""
    try:
        return int(annotations_of(pod).get(names.ANNOTATION_POD_DELETION_COST, 0))
    except ValueError:
        return 0


def _recorded(scaled_object: Object) -> Object:
    try:
        found = json.loads(annotations_of(scaled_object).get(names.ANNOTATION_TURN, "{}"))
    except (ValueError, RecursionError):
        return {}
    return found if isinstance(found, dict) else {}
