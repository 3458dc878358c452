"""Keeps the decision who gives accelerators to whom up to date, for the operator that leads.

Nothing is looked at while no replica waits for accelerators. What was decided is in the annotations of
ScaledObjects, so that an operator that takes over goes on with it.
"""

from __future__ import annotations

import asyncio
import math
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from noctaya_api import names
from noctaya_api.turns import Contender, Decision, Turn, Wait, decide
from noctaya_api.v1alpha1.llmservice_status import TurnStatus

from noctaya_operator.decide.contenders import contender_of, inactive, lacks_accelerators, takes_accelerators
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Key, Object, annotations_of, condition_of
from noctaya_operator.kube.pods import finished
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.observe.nodes import FRESH, Nodes
from noctaya_operator.plan.turns import turn_of
from noctaya_operator.report.turns import turn_status

SETTLE: Final = 0.05
"""Seconds that changes wait for each other."""
SURE: Final = 0.5
"""Seconds after which a service that KEDA takes for idle is so. Right after a change of its ScaledObject KEDA
may take a busy one for idle, until the scaler tells it better."""
SHARE: Final = 10.0
"""How much longer than a decision took the next one waits, when there is much to decide."""


_Facts = tuple[tuple[object, ...], Contender | None]
"""What the caches had of a service, and what follows."""


class Referee:
    """Knows of each service which accelerators it gives, and which it waits for."""

    def __init__(
        self, caches: Caches, client: KubeClient, *, now: Callable[[], datetime], enabled: bool = True
    ) -> None:
        self._caches = caches
        self.nodes = Nodes(client, caches)
        self._now = now
        self._enabled = enabled
        self._holders: set[Key] = set()
        """Services with replicas that take accelerators."""
        self._lacking: set[Key] = set()
        """Those of them that have a replica for which there are not enough."""
        self._turns: dict[Key, Turn] = {}
        self._waits: dict[Key, Wait] = {}
        self._gone: dict[Key, float] = {}
        self._facts: dict[Key, _Facts] = {}
        self._inactive: dict[Key, float] = {}
        """Since when KEDA is known to find a service idle."""
        self._look_again: float | None = None
        self._changed = asyncio.Event()
        self._tell: Callable[[Key], None] = lambda service: None

    def turn(self, service: Key) -> Turn | None:
        """The turn in which a service gives its accelerators."""
        return self._turns.get(service)

    def gives(self, service: Key) -> Turn | None:
        """The same while the other still waits: a giver stays away a little longer."""
        turn = self._turns.get(service)
        return turn if turn is not None and _key(turn.taker) in self._waits else None

    def wait(self, service: Key) -> Wait | None:
        """How a service waits for accelerators."""
        return self._waits.get(service)

    def status(self, service: Key) -> TurnStatus | None:
        """The service's `status.turn`."""
        return turn_status(self.gives(service), self.wait(service), hidden=self.nodes.hidden)

    async def begin(self, tell: Callable[[Key], None]) -> None:
        """Take up what is decided already and decide anew; `tell` is called with services that are concerned
        from then on. Once only, when the caches are filled."""
        if not self._enabled:
            return
        reflectors = self._caches.reflectors
        for scaled_object in reflectors[SCALED_OBJECTS].cache:
            service, turn = service_of(scaled_object), turn_of(scaled_object)
            if service is not None and turn is not None:
                self._turns[service] = turn
        reflectors[PODS].subscribe(self._pod_changed)
        for resource in (LLM_SERVICES, SCALED_OBJECTS):
            reflectors[resource].subscribe(self._other_changed)
        await self._look()
        self._decide()
        self._tell = tell

    async def run(self) -> None:
        """Decide whenever something has changed, until cancelled."""
        clock = asyncio.get_running_loop().time
        while True:
            left = FRESH if self._waits else None
            if self._look_again is not None:
                left = min(left or math.inf, max(0.0, self._look_again - self._now().timestamp()))
            with suppress(TimeoutError):
                async with asyncio.timeout(left):
                    await self._changed.wait()
            await asyncio.sleep(SETTLE)
            self._changed.clear()
            await self._look()
            began = clock()
            self._decide()
            await asyncio.sleep(SHARE * (clock() - began))

    def _pod_changed(self, old: Object | None, new: Object | None) -> None:
        pod = new if new is not None else old
        service = service_of(pod) if pod is not None and takes_accelerators(pod) else None
        if service is None:
            return
        pods = self._pods(service)
        if pods:
            self._holders.add(service)
        else:
            self._holders.discard(service)
        self._lacking.discard(service)
        if any(map(lacks_accelerators, pods)):
            self._lacking.add(service)
        self._wake()

    def _other_changed(self, old: Object | None, new: Object | None) -> None:
        if old is None or new is None or _meaning(old) != _meaning(new):
            self._wake()

    def _wake(self) -> None:
        if self._lacking or self._turns or self._waits:
            self._changed.set()

    def _pods(self, service: Key) -> list[Object]:
        pods = self._caches.of_service(PODS, service)
        return [pod for pod in pods if takes_accelerators(pod) and not finished(pod)]

    async def _look(self) -> None:
        """Bring what is known of nodes up to date, while somebody waits."""
        waiting = [pod for service in self._lacking for pod in self._pods(service) if lacks_accelerators(pod)]
        if waiting:
            await self.nodes.look(self._running(), waiting)

    def _decide(self) -> None:
        now = self._now()
        if self._lacking or self._turns or self._waits:
            decision = decide(self._contenders(now), now.timestamp(), capacity=self.nodes.capacity())
        else:
            decision = Decision()
            self._facts.clear()
            self._inactive.clear()
        turns = {_key(turn.giver): turn for turn in decision.turns}
        waits = {_key(wait.name): wait for wait in decision.waits}
        concerned = _changed(self._turns, turns) | _changed(self._waits, waits)
        concerned |= {giver for giver, turn in turns.items() if _key(turn.taker) in concerned}
        self._turns, self._waits = turns, waits
        times = [since + SURE for since in self._inactive.values() if since + SURE > now.timestamp()]
        times += [decision.look_again] if decision.look_again is not None else []
        self._look_again = min(times, default=None)
        for service in sorted(concerned):
            self._tell(service)

    def _running(self) -> dict[str, list[Object]]:
        """Replicas with accelerators by their node."""
        found: defaultdict[str, list[Object]] = defaultdict(list)
        for service in self._holders:
            for pod in self._pods(service):
                if pod["spec"].get("nodeName"):
                    found[pod["spec"]["nodeName"]].append(pod)
        return found

    def _contenders(self, now: datetime) -> list[Contender]:
        services = self._holders | self._turns.keys()
        gone = {service for service in services if service not in self._holders}
        self._gone = {service: self._gone.get(service, now.timestamp()) for service in gone}
        self._facts = {service: self._facts_of(service, now) for service in services}
        replicas, suitable = self._running(), dict[str, frozenset[str]]()
        contenders = []
        for service, (_, contender) in self._facts.items():
            if contender is None:
                continue
            if contender.waiting_since is None:
                contenders.append(contender)
                continue
            waiting = next(filter(lacks_accelerators, self._pods(service)))
            # Most ask for the same.
            asked = repr({**waiting["spec"], "containers": None, "namespace": service.namespace})
            if asked not in suitable:
                suitable[asked] = self.nodes.suitable(waiting, replicas)
            contenders.append(replace(contender, nodes=suitable[asked]))
        return contenders

    def _is_idle(self, service: Key, scaled_object: Object | None, now: float) -> bool:
        if scaled_object is None or not inactive(scaled_object):
            self._inactive.pop(service, None)
            return False
        return self._inactive.setdefault(service, now) + SURE <= now

    def _facts_of(self, service: Key, now: datetime) -> _Facts:
        """What is known of a service, read anew only when something about it has changed."""
        described = self._caches.get(LLM_SERVICES, service)
        scaled_object = self._caches.get(SCALED_OBJECTS, service)
        pods, turn, gone_since = self._pods(service), self._turns.get(service), self._gone.get(service)
        idle = self._is_idle(service, scaled_object, now.timestamp())
        sources = described, scaled_object, pods, turn, gone_since, idle
        if described is None or scaled_object is None:
            return sources, None
        before = self._facts.get(service)
        timed = names.ANNOTATION_KEEP in annotations_of(described)
        if before is not None and before[0] == sources and not timed:
            return before
        return sources, contender_of(
            described, pods, scaled_object, turn=turn, gone_since=gone_since, idle=idle, now=now
        )


def _meaning(obj: Object) -> tuple[Any, ...]:
    """What of an LLMService or a ScaledObject bears on a decision."""
    return obj.get("spec"), annotations_of(obj), condition_of(obj, "Active").get("status")


def _key(name: str) -> Key:
    namespace, _, service = name.partition("/")
    return Key(namespace, service)


def _changed(before: dict[Key, Turn] | dict[Key, Wait], after: dict[Key, Turn] | dict[Key, Wait]) -> set[Key]:
    return {service for service in before.keys() | after.keys() if before.get(service) != after.get(service)}
