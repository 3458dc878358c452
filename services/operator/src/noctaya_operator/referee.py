"""The control loop of turns: it keeps the decision of `noctaya_core.turns` up to date for all services.

It writes nothing. A service whose orders change is queued, and its own pass carries them out. No node is read
and no gateway is polled while all replicas have room, unless a Pod waits while a model is only kept warm.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from noctaya_api.turn_limits import RENEW_SECONDS
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus, TurnState
from noctaya_core.turns import Decision, Obstacle, Place, Turn, Wait
from noctaya_core.turns.history import History
from noctaya_core.turns.messages import ACCELERATORS, HOPELESS, HOST_ROOM

from noctaya_operator.cluster.conditions import stored_status
from noctaya_operator.decide.turns.contenders import (
    KEDA_SETTLE,
    NOTICE_DELAY,
    confirmed_warm_at,
    contender_of,
)
from noctaya_operator.decide.turns.copies import CopyChooser
from noctaya_operator.facts.contenders import Observed, awaits_node, complete_copies
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.backoff import wait_at_most
from noctaya_operator.kube.objects import Key, Object, annotations_of, condition_of, key_of
from noctaya_operator.observe.activity_poller import ActivityPoller
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.observe.contenders import Contenders
from noctaya_operator.observe.nodes import FRESH, RoomReader
from noctaya_operator.observe.pending_pods import KeepWarm, PendingPods
from noctaya_operator.plan.trial import is_on_trial
from noctaya_operator.plan.turns import NO_ORDERS, Shortage, TurnOrders, turn_of
from noctaya_operator.room.accounts import ClusterRoom, why_unplaced
from noctaya_operator.room.claims import awaits_claim
from noctaya_operator.room.pods import MEMORY
from noctaya_operator.room.quotas import REFUSED_BY
from noctaya_operator.room.requests import accelerators_of, lacks_accelerators

log = logging.getLogger(__name__)

BATCH_DELAY: Final = 0.01
"""Seconds for which changes are collected."""
REST_FACTOR: Final = 5.0
"""After a decision the loop rests this many times as long as it took, so that passes get their share."""
POLL_DRAINING: Final = 0.05
POLL_WAITING: Final = 0.25
POLL_OTHERWISE: Final = 0.5
"""Seconds between polls of a gateway: while replicas drain, while a service waits for its turn, and else."""
FIRST_ANSWERS: Final = 0.5
"""Seconds to wait for the gateways of warm services, so that the choice is made among all of them."""
HIDDEN: Final = "the operator may not read nodes, so this may be wrong"


@dataclass
class Referee:
    """Knows what turns ask of each service. Only the leading operator runs it."""

    caches: Caches
    room: RoomReader
    activity: ActivityPoller
    pending: PendingPods
    now: Callable[[], datetime]
    single_tenant: bool

    def __post_init__(self) -> None:
        self._contenders = Contenders(self.caches, self.activity, single_tenant=self.single_tenant)
        self._warm = KeepWarm(self._contenders, self.pending)
        self._warm_limit = "the operator runs without turns"
        self._history = History()
        self._orders: dict[Key, TurnOrders] = {}
        self._waiting_since: dict[Key, float] = {}
        self._engaged = False
        """Whether a replica lacks room or a turn is going on."""
        self._decide_at: float | None = None
        self._changed = asyncio.Event()
        self._enqueue: Callable[[Key], None] = lambda service: None

    def orders(self, service: Key) -> TurnOrders:
        """What turns ask of a service now."""
        orders = self._orders.get(service, NO_ORDERS)
        return replace(orders, warm_limit=self._warm_limit) if self._warm_limit else orders

    async def begin(self, enqueue: Callable[[Key], None]) -> None:
        """Take over the recorded turns and make the first decision. Call once, after subscribing.

        `enqueue` is called from then on with each service whose orders change.
        """
        reflectors = self.caches.reflectors
        for scaled_object in reflectors[SCALED_OBJECTS].cache:
            turn = turn_of(scaled_object)
            if turn is not None and turn.taker and turn.giver == str(key_of(scaled_object)):
                self._history.turns[turn.giver] = turn
        for service in reflectors[LLM_SERVICES].cache:
            if (service.get("status") or {}).get("turn"):
                self._restore_wait(service)
        self.activity.subscribe(lambda _pod: self._changed.set())
        self.pending.notify = self._changed.set
        await self._follow_pending()
        # Without the gateways' first answers nobody would seem to wait, and every turn would end.
        self._poll(self._services(self._contenders.unplaced()), (), interval=POLL_WAITING)
        await self._settle(FRESH)
        try:
            await self._decide()
        except Exception:  # the supervised loop tries again, and services are reconciled meanwhile
            log.exception("the first decision about turns failed")
            self._changed.set()
        self._enqueue = enqueue

    async def run(self) -> None:
        """Decide whenever something has changed, until cancelled."""
        while True:
            left = None if self._decide_at is None else self._decide_at - self.now().timestamp()
            await wait_at_most(left, self._changed)
            await asyncio.sleep(BATCH_DELAY)
            self._changed.clear()
            await asyncio.sleep(REST_FACTOR * await self._decide())

    async def _settle(self, seconds: float) -> None:
        """Wait at most so long for the first answers of gateways, and the first list of waiting Pods."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not (self.activity.settled and self.pending.settled):
                    self._changed.clear()
                    await self._changed.wait()
        self._changed.set()

    async def _follow_pending(self) -> None:
        # In some namespaces only, the operator can't know what else runs on a node.
        await self.pending.follow(wanted=bool(self._warm.services) and self.caches.namespaces is None)

    def _report_warm_limit(self) -> None:
        limit = "the operator may not read nodes" if self.room.hidden else ""
        if self.caches.namespaces is not None or self.pending.forbidden:
            limit = "the operator does not see the Pods of all namespaces"
        if limit != self._warm_limit:
            self._warm_limit = limit
            for service in self._warm.services:
                self._enqueue(service)

    def _restore_wait(self, service: Object) -> None:
        """Keep a service's place in the queue."""
        status, key = stored_status(LLMServiceStatus, service), key_of(service)
        if status.turn is not None and status.turn.state is TurnState.WAITING:
            self._waiting_since[key] = datetime.fromisoformat(status.turn.since).timestamp()

    def workload_changed(self, old: Object | None, new: Object | None) -> None:
        """Take note of a Pod or a Deployment."""
        if (service := service_of(new or old or {})) is not None:
            self._contenders.update(service)
        if self._concerns(service) or self._contenders.unplaced():
            self._changed.set()

    def service_changed(self, old: Object | None, new: Object | None) -> None:
        """Take note of an LLMService."""
        if self._warm.update(old, new):
            self._changed.set()
        self.policy_changed(old, new)

    def policy_changed(self, old: Object | None, new: Object | None) -> None:
        """Take note of an LLMService or a ScaledObject."""
        concerns = self._concerns(key_of(new or old or {}))
        if concerns and (old is None or new is None or _meaning(old) != _meaning(new)):
            self._changed.set()

    def _concerns(self, service: Key | None) -> bool:
        return self._engaged or (len(self.pending) > 0 and service in self._warm.services)

    def _services(self, unplaced: Collection[Key], *, others_wait: bool = False) -> set[Key]:
        """The services that a decision is about."""
        yielding = set(map(_key, self._history.turns))
        return {*unplaced, *yielding, *self._contenders.placed} if unplaced or others_wait else yielding

    def _poll(self, urgent: Iterable[Key], others: Iterable[Key], *, interval: float) -> None:
        now = self.now()

        def gateways(services: Iterable[Key]) -> list[Object]:
            return [pod for service in services for pod in self._contenders.gateways(service, now)]

        self.activity.follow(gateways(urgent), gateways(others), interval=interval)

    def _poll_for(self, decision: Decision, unplaced: Collection[Key], services: Collection[Key]) -> None:
        """Poll those that the next step depends on often, and the rest only if somebody could yield."""
        urgent = {turn.giver for turn in decision.turns if turn.drain}
        for wait in decision.waits:
            if wait.obstacle in {None, Obstacle.PROTECTED}:
                urgent |= {wait.name, *wait.blockers}
        # A Pod that no client is behind starts a turn as soon as one comes.
        urgent |= {str(key) for key in unplaced} - self._history.waits.keys()
        possible = len(self._waiting_since) > sum(
            wait.obstacle is Obstacle.TOO_FEW for wait in decision.waits
        )
        others = services if possible or not self.activity.settled else unplaced
        self._poll(map(_key, urgent), {*others, *self._warm.in_the_way}, interval=_poll_interval(decision))

    async def _decide(self) -> float:
        """Make one decision. Returns the seconds that it kept the event loop busy."""
        clock, contenders = asyncio.get_running_loop().time, self._contenders
        await self._follow_pending()
        began = clock()
        unplaced, placed = contenders.unplaced(), dict(contenders.placed)
        services = self._services(unplaced)
        if new := unplaced.keys() - self._orders.keys():
            self._poll(new, services, interval=POLL_WAITING)  # the answers come while the room is read
        takers = {turn.taker for turn in self._history.turns.values() if turn.drain}
        waiting = [*unplaced.values(), *self._warm.select(unplaced, takers, self.now())]
        busy, polled = clock() - began, self._warm.in_the_way
        replicas = [pod for pods in placed.values() for pod in pods]
        room = await self.room.read(waiting, replicas, contenders.copies(unplaced))
        began = clock()
        others = self._warm.examine(room, unplaced, self.now().timestamp())
        busy += clock() - began
        if self._warm.in_the_way and not polled:
            urgent = {*unplaced, *map(_key, self._history.turns)}
            self._poll(urgent, services | self._warm.in_the_way, interval=POLL_WAITING)
            await self._settle(FIRST_ANSWERS)
        if (unplaced, placed) != (contenders.unplaced(), contenders.placed):
            # Rather than wait for a moment without changes, go on with the room as it was read.
            unplaced = {key: pod for key, pod in contenders.unplaced().items() if key in unplaced}
        services = self._services(unplaced, others_wait=bool(others))
        began, now = clock(), self.now()
        observed, time = contenders.observe(services, unplaced, self._history.turns, now), now.timestamp()
        self._waiting_since = {
            key: self._waiting_since.get(key, time) for key, each in observed.items() if each.waits
        }
        warm_turns = (
            turn for turn in self._history.turns.values() if _key(turn.giver) in self._warm.services
        )
        takes_warm = bool(self._warm.in_the_way) or any(turn.drain for turn in warm_turns)
        # Trials of two runtimes would take the accelerator from each other, and neither would finish.
        trial_runs = any(each.policy.on_trial and each.live for each in observed.values())
        facts = [
            contender_of(
                each,
                room,
                waiting_since=self._waiting_since.get(key),
                now=time,
                takes_warm=takes_warm and not (trial_runs and each.policy.on_trial),
            )
            for key, each in observed.items()
        ]
        decision = self._history.decide([*facts, *others], time, room.capacity)
        copies = CopyChooser(room, facts, decision)
        self._publish(self._orders_of(decision, observed, room, copies, time))
        self._report_warm_limit()
        self._engaged = bool(unplaced or others or decision.turns)
        self._poll_for(decision, unplaced, services if unplaced else ())
        times = [decision.look_again, time + self.room.again_in if self._engaged else None]
        times += [confirmed_warm_at(observed[key], time) for key in self._warm.in_the_way & services]
        times.append(max(self._warm.look_again, time + BATCH_DELAY))
        for each in observed.values():
            if each.requests.incomplete and each.inactive_since is not None:
                times.append(each.inactive_since + KEDA_SETTLE)
                times += [turn.since + NOTICE_DELAY for turn in decision.turns if turn.giver == each.name]
        self._decide_at = min((each for each in times if each and time < each < math.inf), default=None)
        return busy + clock() - began

    def _orders_of(
        self,
        decision: Decision,
        observed: Mapping[Key, Observed],
        room: ClusterRoom,
        copies: CopyChooser,
        now: float,
    ) -> dict[Key, TurnOrders]:
        blockers = {
            name for wait in decision.waits if wait.obstacle is Obstacle.PROTECTED for name in wait.blockers
        }
        in_queues = room.queues.used_by(pod for pods in self._contenders.placed.values() for pod in pods)
        orders = {}
        for key, each in observed.items():
            turn, wait = self._history.turns.get(each.name), self._history.waits.get(each.name)
            draining = turn is not None and turn.drain and turn.stopped_at is None
            pod, since = each.unplaced, wait.since if wait else turn.since if turn and turn.drain else now
            deferred = pod is not None and (each.name in decision.deferred or _awaits_quota(pod, wait))
            choice = copies.choose(each, wait)
            if choice.claim:
                self._contenders.keep_place(key, choice.claim)
            orders[key] = TurnOrders(
                turn=turn,
                wait=wait,
                shortage=self._shortage(wait, pod, room, in_queues) if wait and pod else None,
                room=_room_name(turn, pod if wait else None, self._awaited_pods(wait)),
                deserted=pod is not None and not each.asked,
                held_since=_held_since(each, turn, self.orders(key).held_since, now),
                deferred_at=self._contenders.defer(key, pod) if pod is not None and deferred else None,
                watched=each.requests.incomplete and (draining or each.name in blockers),
                renewal=int((now - since) // RENEW_SECONDS),
                claim=choice.claim,
                free_nodes=choice.free_nodes,
                turn_nodes=choice.turn_nodes,
                shut_out=choice.shut_out,
            )
        return orders

    def _awaited_pods(self, wait: Wait | None) -> list[Object]:
        services = (wait.givers or wait.blockers) if wait else ()
        return [pod for name in services for pod in self._contenders.placed.get(_key(name), ())]

    def _shortage(
        self, wait: Wait, pod: Object, room: ClusterRoom, in_queues: Counter[Place]
    ) -> Shortage | None:
        if wait.obstacle is Obstacle.UNPLACED:
            return Shortage(why_unplaced(pod))
        if wait.obstacle is Obstacle.TOO_FEW:
            fit = room.fit(pod)
            text = "; ".join(filter(None, (fit.shortage, HIDDEN if self.room.hidden else "")))
            return Shortage(text, fit.cause) if text else None
        return room.queues.why_full(pod, in_queues)

    def _publish(self, orders: dict[Key, TurnOrders]) -> None:
        """Queue the services whose orders change; deferred ones first, before the room comes free."""
        changed = [
            key
            for key in orders.keys() | self._orders.keys()
            if orders.get(key, NO_ORDERS) != self._orders.get(key, NO_ORDERS)
        ]
        self._orders = orders
        for key in sorted(changed, key=lambda key: (self.orders(key).deferred_at is None, key)):
            self._enqueue(key)


def _room_name(turn: Turn | None, waiting: Object | None, awaited: Sequence[Object]) -> str:
    """Name what a service yields in its turn, or else what its `waiting` Pod lacks."""
    if turn is not None and turn.drain:
        return HOST_ROOM if turn.resource == MEMORY else ACCELERATORS
    if awaited and not any(map(accelerators_of, awaited)):
        return HOST_ROOM  # the scheduler also blames accelerators, as soon as one node has none
    return ACCELERATORS if waiting is None or lacks_accelerators(waiting) else HOST_ROOM


def _held_since(service: Observed, turn: Turn | None, before: float | None, now: float) -> float | None:
    """Follow since when a drain has held a service's requests, until the service has a replica again."""
    if turn is not None and turn.drain and not turn.keeps:
        return (before or now) if service.requests.wanted else None
    return None if service.live else before


def _awaits_quota(pod: Object, wait: Wait | None) -> bool:
    """Whether a quota is being freed for a service.

    A ReplicaSet retries a refused Pod after a delay that doubles each time. Holding the service back until
    the quota is free makes it try at once then.
    """
    refused = REFUSED_BY in pod["spec"] or awaits_claim(pod)
    return refused and wait is not None and bool(wait.node) and wait.room_since is None


def _poll_interval(decision: Decision) -> float:
    if any(turn.drain and turn.stopped_at is None and not turn.busy for turn in decision.turns):
        return POLL_DRAINING
    return POLL_WAITING if any(wait.obstacle not in HOPELESS for wait in decision.waits) else POLL_OTHERWISE


def _meaning(obj: Object) -> tuple[Any, ...]:
    """The parts of an LLMService or a ScaledObject that a decision reads."""
    conditions = (condition_of(obj, kind).get("status") for kind in ("Ready", "Active"))
    status = awaits_node(obj), is_on_trial(obj), complete_copies(obj)
    return obj.get("spec"), annotations_of(obj), *status, *conditions


def _key(name: str) -> Key:
    namespace, _, service = name.partition("/")
    return Key(namespace, service)
