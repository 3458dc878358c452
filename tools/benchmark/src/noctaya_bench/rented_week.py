"""A week of one model on a rented node: the gateway and the scaling rules decide, and the node follows."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_gateway.demand.meter import DemandMeter
from noctaya_kit.simulation.clock import now, virtual_time
from noctaya_operator.plan.autoscaling import MAX_POLLING_SECONDS

from .virtual_gateway import ANSWER_SECONDS, VirtualGateway
from .weeks import HOUR, WEEK, Conversation, Policy

NODE_SECONDS: Final = 150.0
IMAGE_SECONDS: Final = 150.0
ENGINE_SECONDS: Final = 90.0
EMPTY_SECONDS: Final = 60.0
"""How long the autoscaler keeps a node without a Pod."""
ACTIVATION_TIMEOUT: Final = 35 * 60.0
"""The least that `deploy` sets for a GPU in a pool that scales."""
MONDAY: Final = HOUR
"""When the week begins. A model that is always on has started by then."""
MODEL: Final = "chat"
FALLBACK: Final = "hosted"


@dataclass(frozen=True)
class Outcome:
    node_hours: float
    waits: Sequence[float]
    """The seconds that each message took beyond its answer."""
    from_fallback: int
    starts: int
    unused_starts: int
    """Starts after which the model stopped without having answered."""


@virtual_time
async def play(conversations: Sequence[Conversation], policy: Policy, *, length: float = WEEK) -> Outcome:
    """Play the conversations to their ends, and count the node's time for `length` seconds."""
    settings: dict[str, Any] = {"activation_timeout": ACTIVATION_TIMEOUT}
    if policy.fallback:
        settings |= {"fallback": FALLBACK, "requests_to_wake": policy.requests_to_wake}
    gateway = VirtualGateway({MODEL: settings, FALLBACK: {}})
    gateway.add_replica(FALLBACK)
    node = _Node(gateway)
    _Keda(gateway.services[MODEL].demand, policy, node.scale)
    await asyncio.sleep(MONDAY)
    before = node.paid_seconds
    clients = asyncio.gather(*(_converse(gateway, pauses) for pauses in conversations))
    await asyncio.sleep(length)
    hours = (node.paid_seconds - before) / HOUR
    waits = [wait for client in await clients for wait in client]
    return Outcome(hours, waits, gateway.answers[FALLBACK], node.starts, node.unused_starts)


async def _converse(gateway: VirtualGateway, pauses: Conversation) -> list[float]:
    waits = []
    for pause in pauses:
        await asyncio.sleep(pause)
        asked = now()
        await gateway.ask(MODEL)
        waits.append(round(now() - asked - ANSWER_SECONDS, 3) or 0.0)  # never -0.0
    return waits


class _Keda:
    """Hands the gateway's demand to the scaling rules: each rise at once, and a poll while there is a Pod."""

    def __init__(self, demand: DemandMeter, policy: Policy, scale: Callable[[int], None]) -> None:
        minimum, idle = int(policy.idle_minutes is None), (policy.idle_minutes or 0) * 60
        self._scaling = Scaling(ScalingPolicy(minimum=minimum, maximum=1, target=1, stabilization=idle))
        self._demand, self._scale = demand, scale
        self._loop = asyncio.get_running_loop()
        self._had_demand = False
        """Whether there was demand since the last poll. On a cluster, the next poll still counts it."""
        demand.on_rise = self._push
        if minimum:
            scale(minimum)

    def _push(self) -> None:
        self._had_demand, before = True, self._scaling.replicas
        if self._scaling.pushed(True, now=now()) > before:
            self._scale(1)
            self._loop.call_later(MAX_POLLING_SECONDS, self._poll)

    def _poll(self) -> None:
        demand = self._demand.effective
        active, self._had_demand = self._had_demand or demand > 0, demand > 0
        if self._scaling.polled(active, demand=demand, now=now()):
            self._loop.call_later(MAX_POLLING_SECONDS, self._poll)
        else:
            self._scale(0)


class _Node:
    """The model's Pod and its node. The node is paid for from its order to its removal."""

    def __init__(self, gateway: VirtualGateway) -> None:
        self.starts = self.unused_starts = 0
        self._gateway = gateway
        self._loop = asyncio.get_running_loop()
        self._paid = 0.0
        self._ordered: float | None = None
        self._answers_at_start = 0
        self._next: asyncio.TimerHandle | None = None
        """The Pod's readiness, or the empty node's removal."""

    @property
    def paid_seconds(self) -> float:
        return self._paid + (0 if self._ordered is None else now() - self._ordered)

    def scale(self, replicas: int) -> None:
        if self._next is not None:
            self._next.cancel()
        self._next = self._start() if replicas else self._stop()

    def _start(self) -> asyncio.TimerHandle:
        self.starts += 1
        self._answers_at_start = self._gateway.answers[MODEL]
        if self._ordered is None:
            self._ordered = now()
        has_image = max(now(), self._ordered + NODE_SECONDS + IMAGE_SECONDS)
        return self._loop.call_at(has_image + ENGINE_SECONDS, self._gateway.add_replica, MODEL)

    def _stop(self) -> asyncio.TimerHandle:
        self.unused_starts += self._gateway.answers[MODEL] == self._answers_at_start
        self._gateway.remove_replica(MODEL)
        return self._loop.call_later(EMPTY_SECONDS, self._remove)

    def _remove(self) -> None:
        self._paid, self._ordered = self.paid_seconds, None
