"""A busy week of one model on rented nodes: the scaling rules decide, and the nodes follow.

Millions of requests are too many for the real gateway. `Slots` computes each request's wait in its place.
"""

from __future__ import annotations

import math
from bisect import bisect, insort
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from noctaya_api.v1alpha1 import llmservice_scaling
from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_cli.planner.manifests import idle_times, replica_fields
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target
from noctaya_core.scaling.keep_warm import warm_stay
from noctaya_gateway.demand.load import LoadMeter, Requests
from noctaya_operator.plan.autoscaling import MAX_POLLING_SECONDS
from noctaya_service.demand.need import scale_out_of
from noctaya_service.demand.signal import DemandState
from noctaya_service.externalscaler._need import Need

from .rates import Rates
from .rented_week import EMPTY_SECONDS, ENGINE_SECONDS, IMAGE_SECONDS, MODEL, NODE_SECONDS
from .virtual_gateway import ANSWER_SECONDS
from .weeks import HOUR

SLOTS: Final = 16
OVERFLOW_SECONDS: Final = 2.0
START_SECONDS: Final = NODE_SECONDS + IMAGE_SECONDS + ENGINE_SECONDS
HPA_SECONDS: Final = 15.0
"""The default period of Kubernetes's HorizontalPodAutoscaler."""
STEP_SECONDS: Final = 3.0
"""How often the load is measured. An answer takes longer, so a shorter step shows little more."""


@dataclass(frozen=True)
class Outcome:
    node_hours: float
    own: int
    from_fallback: int
    longest_wait: float
    starts: int
    """Of replicas."""
    unused_starts: int
    """Replicas that were stopped before they were ready."""

    @property
    def own_percent(self) -> float:
        return 100 * self.own / (self.own + self.from_fallback or 1)


def planned(*, least: int = 0, most: int) -> ScalingPolicy:
    """Return the policy that `deploy` writes for `minReplicas` and `maxReplicas` in a pool that scales."""
    model = ModelSpec(uri="", name=MODEL, from_file=True, min_replicas=least, max_replicas=most)
    fields = idle_times(model, Target(), scales=True) | replica_fields(model, Target(), scales=True)
    scaling = llmservice_scaling.Scaling.model_validate(fields)
    return ScalingPolicy(
        minimum=scaling.min,
        maximum=scaling.max,
        target=scaling.target,
        stabilization=scaling.scale_down_stabilization.seconds,
        keep_warm=warm_stay(scaling),
        scale_out=scale_out_of(scaling),
    )


def ideal_hours(rates: Rates) -> float:
    """Pay for exactly the replicas that each window's mean load needs."""
    return sum(math.ceil(rate * ANSWER_SECONDS / SLOTS) for rate in rates.values) * rates.window / HOUR


def play(rates: Rates, policy: ScalingPolicy, *, seed: int = 1) -> Outcome:
    """Play one model's traffic, and skip the time in which it sleeps."""
    slots, autoscaler = Slots(rates.arrivals(seed)), Autoscaler(policy)
    pool, now = autoscaler.pool, 0.0
    while now < rates.seconds:
        if not pool.replicas:
            if slots.next_arrival == math.inf:
                break
            autoscaler.note(DemandState(0, 0), now)
            now = slots.next_arrival
            autoscaler.wake(now)
        # Without a choice of replicas, only the polls matter.
        step = STEP_SECONDS if policy.maximum > max(policy.minimum, 1) else HPA_SECONDS
        ready = pool.ready(now)
        now = min(now + step, rates.seconds)
        slots.serve(ready, until=now)
        autoscaler.note(slots.demand(ready, now), now)
        autoscaler.poll(now)
    hours = pool.paid_seconds(now=rates.seconds) / HOUR
    return Outcome(hours, slots.own, slots.from_fallback, slots.longest_wait, pool.starts, pool.unused_starts)


class Slots:
    """The gateway's line. All answers take equally long, so a request's fate is known when it arrives."""

    def __init__(self, arrivals: Iterator[float]) -> None:
        self.own = self.from_fallback = 0
        self.longest_wait = 0.0
        self.next_arrival = next(arrivals, math.inf)
        self._arrivals = arrivals
        self._meter = LoadMeter()
        self._joined = 0
        self._own_ends: list[float] = []
        self._fallback_ends: list[float] = []
        """When the answers end that were open at the last measurement or came since, in order."""

    def serve(self, replicas: int, *, until: float) -> None:
        """Give each request before `until` the next free slot, or else to the fallback."""
        room, ends, moment = replicas * SLOTS, self._own_ends, self.next_arrival
        own_before, fallback_before = len(ends), len(self._fallback_ends)
        while moment < until:
            if not room:
                insort(self._fallback_ends, moment + ANSWER_SECONDS)
            elif len(ends) < room or (wait := ends[-room] - moment) <= 0:
                insort(ends, moment + ANSWER_SECONDS)
            else:
                self._joined += 1
                if wait > OVERFLOW_SECONDS:
                    wait = OVERFLOW_SECONDS
                    self._fallback_ends.append(moment + wait + ANSWER_SECONDS)
                else:
                    insort(ends, moment + wait + ANSWER_SECONDS)
                self.longest_wait = max(self.longest_wait, wait)
            moment = next(self._arrivals, math.inf)
        self.next_arrival = moment
        self.own += len(ends) - own_before
        self.from_fallback += len(self._fallback_ends) - fallback_before

    def demand(self, replicas: int, now: float) -> DemandState:
        """Report as the gateway does. A model that starts has demand even without a request."""
        for ends in (self._own_ends, self._fallback_ends):
            del ends[: bisect(ends, now)]
        admitted = len(self._own_ends) + len(self._fallback_ends)
        running = bisect(self._own_ends, now + ANSWER_SECONDS)
        at_fallback = bisect(self._fallback_ends, now + ANSWER_SECONDS)
        requests = Requests(running, admitted - running - at_fallback, at_fallback, self._joined)
        is_ready = replicas > 0
        load = self._meter.measure(
            requests, room=SLOTS, is_ready=is_ready, start_seconds=START_SECONDS, now=now
        )
        return DemandState(admitted or int(not is_ready), 0, load=load)


class Autoscaler:
    """Hands the demand to the scaler's rule, and that rule's count to the rules of KEDA and its HPA."""

    def __init__(self, policy: ScalingPolicy) -> None:
        self.pool = Pool(policy.minimum)
        self._need = Need(policy.scale_out, policy.target)
        self._scaling = Scaling(policy)
        self._active_at = -math.inf
        self._next_poll = 0.0

    def wake(self, now: float) -> None:
        """Start the first replica at once."""
        self.pool.scale(self._scaling.pushed(True, now=now), now)

    def note(self, state: DemandState, now: float) -> None:
        self._need.note(state, now)
        if state.active:
            self._active_at = now

    def poll(self, now: float) -> None:
        """Apply the count, if the HPA's period has passed."""
        if now < self._next_poll:
            return
        self._next_poll = now - now % HPA_SECONDS + HPA_SECONDS
        self._scaling.resident = self.pool.ready(now) > 0
        is_active = now - self._active_at <= MAX_POLLING_SECONDS  # the scaler's linger
        metric = self._need.replicas(now) * self._need.target
        self.pool.scale(self._scaling.polled(is_active, demand=metric, now=now), now)


@dataclass
class _Node:
    ordered: float
    ready: float = math.inf
    """When its Pod is ready."""
    removed: float = math.inf


class Pool:
    """The model's Pods, each on a node that is paid for from its order to its removal."""

    def __init__(self, replicas: int) -> None:
        self.starts = self.unused_starts = 0
        self._paid = 0.0
        self._used = [_Node(ordered=0, ready=0) for _ in range(replicas)]
        self._empty: list[_Node] = []

    @property
    def replicas(self) -> int:
        return len(self._used)

    def ready(self, now: float) -> int:
        return sum(node.ready <= now for node in self._used)

    def paid_seconds(self, *, now: float) -> float:
        return self._paid + sum(min(node.removed, now) - node.ordered for node in (*self._used, *self._empty))

    def scale(self, replicas: int, now: float) -> None:
        """Start Pods, on empty nodes first, or stop the Pods that were or will be ready last."""
        while len(self._used) < replicas:
            self._paid += sum(node.removed - node.ordered for node in self._empty if node.removed <= now)
            self._empty = [node for node in self._empty if node.removed > now]
            ordered = self._empty.pop().ordered if self._empty else now
            node = _Node(ordered, ready=max(now, ordered + NODE_SECONDS + IMAGE_SECONDS) + ENGINE_SECONDS)
            insort(self._used, node, key=lambda each: each.ready)
            self.starts += 1
        while len(self._used) > replicas:
            node = self._used.pop()
            node.removed = now + EMPTY_SECONDS
            self._empty.append(node)
            self.unused_starts += node.ready > now
