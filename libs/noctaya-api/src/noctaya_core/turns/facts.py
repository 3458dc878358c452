"""The input and the output of `decide`. All times are seconds on one clock."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from noctaya_api.turn_limits import YIELD_TIMEOUT, run_seconds

Place = tuple[str, str]
"""A pool that replicas draw from: a resource, and the node, device or quota that limits it."""


@dataclass(frozen=True, kw_only=True)
class Replica:
    """A replica that has been placed on a node."""

    name: str
    """Unique within its service, and not used again."""
    node: str
    uses: Mapping[Place, int]
    ready: bool = True
    gone_by: float | None = None
    """For a terminating replica: when it must be gone. After that its node counts as lost."""
    cost: int = 0
    """Of a service's replicas that free enough, the replica with the lowest cost stops."""


@dataclass(frozen=True, kw_only=True)
class Option:
    """A node that suits a waiting replica, and what the replica would use there."""

    node: str
    needs: Mapping[Place, int]
    short_of: Place | None = None
    """A pool that unknown workloads may use too. It is taken to be too small, whatever seems free."""


@dataclass(frozen=True, kw_only=True)
class Turn:
    """One service stops replicas for another: it drains them, stops them, and stays down for the handover."""

    giver: str
    """The service that yields."""
    taker: str
    """The service that it yields to; empty for a stop on request."""
    resource: str
    """The giver's `Contender.resource`."""
    node: str
    """Where the taker is to run."""
    amount: int
    """Accelerators that the stop frees."""
    since: float
    drain: bool = False
    """Whether the replicas get no new requests. False after the handover, while the giver's last request
    must not start it again."""
    busy: bool = False
    """Whether the giver is in use, and yields because the taker has waited for `max_wait`."""
    replicas: tuple[str, ...] = ()
    """The replicas that stop; empty for all."""
    keeps: int = 0
    """Replicas that go on serving."""
    deadline: float = math.inf
    """When answers that are still running are ended."""
    expired: bool = False
    """Whether the deadline has passed."""
    stopped_at: float | None = None
    """When the stop of the drained replicas was ordered; None before."""
    lapsed_at: float | None = None
    """When the taker's last client left, if the drain goes on in case it retries."""

    def stops(self, replica: Replica) -> bool:
        """Whether a replica of the giver is among those that stop."""
        return not self.replicas or replica.name in self.replicas


class Obstacle(StrEnum):
    """Why no service yields to a waiting one."""

    TOO_FEW = "TooFew"
    """The replica would fit no node, even if all services stopped."""
    KEPT = "Kept"
    """The holders are pinned, take no turns, or are at their minimum."""
    PROTECTED = "Protected"
    """The holders are starting or in use, and their time is not up."""
    TAKEN = "Taken"
    """Other waiting services come first."""
    UNPLACED = "Unplaced"
    """There is room, but the replica is not placed in it."""
    BACKOFF = "Backoff"
    """There was room before and the replica was not placed, so its next turn is delayed."""
    STALLED = "Stalled"
    """A holder has stopped answering. Only a `Wait.reason`, since the turn goes on as planned."""


@dataclass(frozen=True, kw_only=True)
class Wait:
    """A service that waits for room for a replica."""

    name: str
    since: float
    givers: tuple[str, ...] = ()
    """The services that are yielding to it."""
    obstacle: Obstacle | None = None
    blockers: tuple[str, ...] = ()
    """With an obstacle: the services that it waits for."""
    until: float | None = None
    """When it is expected to have room, or to be tried again; None if unknown."""
    node: str = ""
    """Where room is reserved for it; empty for nowhere."""
    room_since: float | None = None
    """Since when that room is free, so that the replica can start now; None while it is not."""
    overtaken: bool = False
    """Whether a higher priority or another tenant was placed meanwhile. After `max_wait` no more are."""
    stalled: tuple[str, ...] = ()
    """The stalled services that it waits for, also through others that are ahead of it."""

    @property
    def reason(self) -> Obstacle | None:
        """The obstacle to report."""
        return Obstacle.STALLED if self.stalled else self.obstacle


@dataclass(frozen=True, kw_only=True)
class Backoff:
    """The record of a service whose replica was not placed although there was room."""

    failures: int
    until: float
    """No service yields to it before this time."""
    avoid: frozenset[str] = frozenset()
    """Services whose replicas outlasted an earlier stop order. Others yield first."""


@dataclass(frozen=True, kw_only=True)
class Contender:
    """A service that holds accelerators, waits for some, or has just yielded them.

    Its replicas are described either by `replicas` and `options`, or, where only accelerators count, by
    `holds`, `frees` and `nodes`.
    """

    name: str
    resource: str
    """The kind of accelerator; `memory` for a service on a cluster's CPUs."""
    amount: int = 1
    """Accelerators of one replica, all on one node."""
    priority: int = 0
    """Compared only within a tenant."""
    tenant: str = ""
    waiting_since: float | None = None
    """Since when a request, its minimum or a pin has needed a replica that is not placed; else None."""
    asked: bool = True
    """Whether a request or a pin is behind that, and not only its minimum."""
    pending: bool = False
    """Whether it has an unplaced replica that starts no turn, but would take room that comes free."""
    takes_warm: bool = False
    """Whether `warm` services yield to its `options` although it has no `waiting_since`."""

    replicas: Sequence[Replica] | None = None
    """Its placed replicas, terminating ones too."""
    options: Sequence[Option] | None = None
    """Where its next replica could run. Pass the same object for equal requests: results are cached by it."""

    nodes: frozenset[str] | None = None
    """Without `options`: the nodes that suit it; None for all."""
    holds: Mapping[str, int] = field(default_factory=dict)
    """Without `replicas`: its accelerators by node."""
    frees: Mapping[str, int] = field(default_factory=dict)
    """Without `replicas`: the accelerators of its terminating replicas by node."""
    frees_until: float = math.inf
    """When those replicas must be gone. After that their node counts as lost."""

    held_since: float = 0.0
    """When its first replica was placed."""
    serving_since: float | None = None
    """When its first replica became ready; None while it starts."""
    device_wait: float = 0.0
    """Seconds between those two times in which it waited for a shared device; no part of its start."""
    idle_since: float | None = None
    """When its last request ended; None while it has one."""
    drained: bool = False
    """Whether the replicas of its `turn` are known to get no new requests and to have no answer running."""
    stalled: bool = False
    """Whether its engine is unresponsive or a stream is silent, so that its end can't be estimated."""

    pinned: bool = False
    """Whether it never yields, unless it is `warm`."""
    warm: bool = False
    """Whether it would have stopped by now if it were not kept warm, so that it yields to anybody at once."""
    minimum: int = 0
    """Replicas that it yields only to a higher priority of its own tenant."""
    always_on: bool = False
    """Whether that holds for all its replicas."""
    borrowed: int = 0
    """Replicas that only borrow free room. They yield first and at once, also if it is in use or pinned."""
    drains: bool = True
    """Whether its replicas can finish their answers in a turn. If not, it yields only when idle."""
    min_run: float = 60.0
    """Seconds that it serves before it yields while in use."""
    yield_after_idle: float | None = None
    """Seconds without a request after which it yields; None for a tenth of its start, and at least 0.5."""
    yield_timeout: float = YIELD_TIMEOUT
    """Seconds that its answers have to end in a turn."""
    max_wait: float = 60.0
    """Seconds that it waits before a service in use yields to it."""
    start_limit: float = 300.0
    """Seconds after which a replica that is still not ready may have to yield."""

    turn: Turn | None = None
    """Its turn in the previous decision."""
    wait: Wait | None = None
    """Its wait in the previous decision."""
    backoff: Backoff | None = None
    """Its record in the previous decision."""
    gone_since: float | None = None
    """When the last replica of its turn was gone; None while there is one."""

    @property
    def protected_until(self) -> float:
        """The time before which it does not yield to its own tenant while it is in use."""
        if self.serving_since is None:
            return self.held_since + self.start_limit
        start = min(self.serving_since - self.held_since - self.device_wait, self.start_limit)
        return self.serving_since + run_seconds(self.min_run, start=start)


@dataclass(frozen=True, kw_only=True)
class Decision:
    """What holds until the facts change."""

    turns: tuple[Turn, ...] = ()
    waits: tuple[Wait, ...] = ()
    """In the order in which they get room."""
    deferred: frozenset[str] = frozenset()
    """Services that must not start a replica now, because it would take room reserved for another."""
    backoffs: Mapping[str, Backoff] = field(default_factory=dict)
    look_again: float | None = None
    """When time alone may change the decision; None for never."""
