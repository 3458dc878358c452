"""Reads where the Pod of a new revision would fit. A Pod that is placed at once costs no read."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from noctaya_operator.decide.turns.contenders import policy_of
from noctaya_operator.decide.turns.room import lacks_room
from noctaya_operator.decide.turns.room_claims import awaits_claim
from noctaya_operator.decide.turns.room_pods import is_replica
from noctaya_operator.decide.update.fit import (
    asks_no_more,
    checkable,
    planned_successor,
    stand_in,
    update_fit,
    waiting_successor,
)
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.kube.pods import active, finished, node_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.observe.nodes import RoomReader
from noctaya_operator.snapshot import Snapshot, UpdateFit


class UpdateFits:
    """Adds `update_fit` to snapshots, with the accounts that turns use."""

    def __init__(self, client: KubeClient, caches: Caches, *, turns: bool) -> None:
        self._caches = caches
        self._room = RoomReader(client, caches)
        self._reading = asyncio.Lock()
        self._turns = turns

    async def add_to(self, snapshot: Snapshot) -> Snapshot:
        """Add the fit of a new revision. The snapshot must have its `pod_wait`."""
        update = snapshot.update
        if update is None or not update.runs_successor:
            return snapshot
        good = update.good_plan or update.barred_plan
        if good is not None:
            snapshot = replace(snapshot, update_fit=UpdateFit(asks_no_more=asks_no_more(snapshot.plan, good)))
        waiting = waiting_successor(snapshot)
        if waiting is None or not _is_held_back(snapshot, waiting):
            waiting = planned_successor(snapshot)
        if waiting is None:
            return snapshot

        former = stand_in(good, waiting) if good else None
        replicas = list(filter(is_replica, self._caches.reflectors[PODS].cache))
        placed = [pod for pod in replicas if node_of([pod]) and not finished(pod)]
        rivals = [pod for pod in replicas if lacks_room(pod) and self._is_rival(pod, snapshot)]
        async with self._reading:
            room = await self._room.read(
                [checkable(pod) for pod in (waiting, former, *rivals) if pod], placed
            )
        kept = [pod for pod in filter(active, placed) if self._never_yields(pod, snapshot)]
        fit = update_fit(
            snapshot, room, waiting=waiting, former=former, placed=placed, kept=kept, rivals=rivals
        )
        return replace(snapshot, update_fit=fit)

    def _is_rival(self, pod: Object, snapshot: Snapshot) -> bool:
        """Tell whether a replica is another service's, and both that one and this one are kept awake."""
        key = service_of(pod)
        if key is None or key == key_of(snapshot.service) or not snapshot.plan.min_replicas:
            return False
        policy = policy_of(self._caches.get(LLM_SERVICES, key) or {}, snapshot.now)
        return policy is not None and max(policy.scaling.min, policy.awake) > 0

    def _never_yields(self, pod: Object, snapshot: Snapshot) -> bool:
        """Tell whether a replica is another service's, and no turn would stop it for this one."""
        key = service_of(pod)
        if key is None or key == key_of(snapshot.service):
            return False
        if not (self._turns and snapshot.plan.scaling.turns):
            return True
        policy = policy_of(self._caches.get(LLM_SERVICES, key) or {}, snapshot.now)
        return policy is None or not policy.scaling.turns or max(policy.scaling.min, policy.awake) > 0


def _is_held_back(snapshot: Snapshot, pod: Object) -> bool:
    """Tell whether something has refused the Pod. No scheduler looks at one whose claim a quota refuses."""
    return snapshot.pod_wait is not None or awaits_claim(pod)
