"""Reads where the Pod of a new revision would fit. A Pod that is placed at once costs no read."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Final

from noctaya_api.v1alpha1.llmservice_status import PodWait

from noctaya_operator.facts.contenders import policy_of
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.update_fit import (
    UpdateFit,
    asks_no_more,
    checkable,
    planned_successor,
    stand_in,
    update_fit,
    waiting_successor,
)
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Object, condition_of, created_at, key_of, time_of
from noctaya_operator.kube.pods import active, finished, node_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.observe.nodes import RoomReader
from noctaya_operator.room.accounts import lacks_room
from noctaya_operator.room.claims import awaits_claim
from noctaya_operator.room.pods import is_replica

SAME_EDIT: Final = timedelta(seconds=30)
"""The Pods that one edit of a runtime brings to its services are created within this time."""


class UpdateFits:
    """Reads the same accounts as turns do."""

    def __init__(self, client: KubeClient, caches: Caches, *, turns: bool) -> None:
        self._caches = caches
        self._room = RoomReader(client, caches)
        self._reading = asyncio.Lock()
        self._turns = turns

    async def read(
        self, service: ServiceObjects, wait: PodWait | None, nodes: Mapping[str, Object]
    ) -> UpdateFit:
        """Read the fit of a new revision. `wait` says why a Pod has no node; `nodes` have replicas."""
        update = service.update
        if update is None or not update.runs_successor:
            return UpdateFit()
        good = update.good_plan or update.barred_plan
        is_modest = good is not None and asks_no_more(service.plan, good)
        waiting = waiting_successor(service)
        # No scheduler looks at a Pod whose claim a quota refuses, so it has no wait.
        if waiting is None or not (wait or awaits_claim(waiting)):
            waiting = None if is_modest else planned_successor(service, nodes)
        if waiting is None:
            return UpdateFit(asks_no_more=is_modest)
        former = stand_in(good, waiting) if good else None
        replicas = list(filter(is_replica, self._caches.reflectors[PODS].cache))
        placed = [pod for pod in replicas if node_of([pod]) and not finished(pod)]
        rivals = [pod for pod in replicas if lacks_room(pod) and self._is_rival(pod, service, placed)]
        async with self._reading:
            room = await self._room.read(
                [checkable(pod) for pod in (waiting, former, *rivals) if pod], placed
            )
        kept = [pod for pod in filter(active, placed) if self._never_yields(pod, service)]
        return update_fit(
            service,
            room,
            waiting=waiting,
            former=former,
            placed=placed,
            kept=kept,
            rivals=rivals,
            is_modest=is_modest,
        )

    def _is_rival(self, pod: Object, service: ServiceObjects, placed: Sequence[Object]) -> bool:
        """Tell whether both services are kept awake, and a waiting Pod's has long lacked a replica for that.

        The Pod of another rollout is no rival, because it frees as much as it takes.
        """
        key = service_of(pod)
        if key is None or key == key_of(service.service) or not service.plan.min_replicas:
            return False
        newest = max((created_at(own, service.now) for own in service.engines), default=service.now)
        rival = self._caches.get(LLM_SERVICES, key) or {}
        # An edit of a runtime also replaces a Pod that has waited for long.
        ready = condition_of(rival, "Ready")
        unready_since = time_of(ready.get("lastTransitionTime")) if ready.get("status") == "False" else None
        if min(created_at(pod, service.now), unready_since or service.now) > newest - SAME_EDIT:
            return False
        policy = policy_of(rival, service.now)
        running = sum(service_of(other) == key for other in placed)
        return policy is not None and running < max(policy.scaling.min, policy.awake)

    def _never_yields(self, pod: Object, service: ServiceObjects) -> bool:
        """Tell whether a replica is another service's, and no turn would stop it for this one."""
        key = service_of(pod)
        if key is None or key == key_of(service.service):
            return False
        if not (self._turns and service.plan.scaling.turns):
            return True
        policy = policy_of(self._caches.get(LLM_SERVICES, key) or {}, service.now)
        return policy is None or not policy.scaling.turns or max(policy.scaling.min, policy.awake) > 0
