"""Follows the services that have, want or have just yielded room on a node."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_core.turns import Turn
from noctaya_core.turns.messages import turn_id

from noctaya_operator.facts.contenders import (
    NO_TURNS,
    Observed,
    Policy,
    complete_copies,
    may_run,
    policy_of,
    warm_at,
)
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    changed_at,
    condition_of,
    deleting,
    key_of,
)
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS
from noctaya_operator.observe.activity_poller import ActivityPoller
from noctaya_operator.observe.caches import Caches
from noctaya_operator.plan.autoscaling import keda_fails
from noctaya_operator.plan.copy_record import NUMBERS
from noctaya_operator.room.accounts import lacks_room, pod_of_template
from noctaya_operator.room.copies import Claims
from noctaya_operator.room.pods import placement_of
from noctaya_operator.watched import engines

RECREATION_SECONDS: Final = 15.0
"""Seconds in which a service gets its Pod again after it was deferred. It keeps its place meanwhile."""
REFUSAL_SECONDS: Final = 60.0
"""Seconds for which a copy counts as full after a Pod has waited there, if its nodes' Pods are unknown."""


@dataclass(frozen=True)
class _Removed:
    """The unplaced Pod that a deferral has removed."""

    pod: Object
    replicas: int
    """The placed replicas that the service had then."""
    expires: float


class Contenders:
    """The Pods, policies and requests of these services, from the caches and their gateways."""

    def __init__(self, caches: Caches, activity: ActivityPoller, *, single_tenant: bool) -> None:
        self._caches = caches
        self._activity = activity
        self._single_tenant = single_tenant
        self.placed: dict[Key, list[Object]] = {}
        """Engines' unfinished Pods on nodes, by service."""
        self._first_ready: dict[Key, dict[str, float]] = {}
        """By service and Pod name: when each replica that is not terminating was first seen ready."""
        self._unplaced: dict[Key, Object] = {}
        self._removed: dict[Key, _Removed] = {}
        self._refused_at: dict[Key, float] = {}
        """By claim: when a Pod with it last had no node."""
        self._policies: dict[Key, tuple[Object, Policy | None]] = {}
        self._inactive_since: dict[Key, float] = {}

    def update(self, service: Key) -> None:
        """Read a service's Pods and Deployment again."""
        pods = engines(self._caches.of_service(PODS, service))
        deployment = self._caches.get(DEPLOYMENTS, service) or {}
        self.placed.pop(service, None)
        self._unplaced.pop(service, None)
        if placed := [pod for pod in pods if pod["spec"].get("nodeName")]:
            self.placed[service] = placed
        known, live = (
            self._first_ready.pop(service, {}),
            {key_of(pod).name: pod for pod in placed if not deleting(pod)},
        )
        ready = {name: changed_at(pod, "Ready") for name, pod in live.items() if is_ready(pod)}
        if first_ready := ready | {name: time for name, time in known.items() if name in live}:
            self._first_ready[service] = first_ready
        if service in self._removed and self._live(service) > self._removed[service].replicas:
            del self._removed[service]
        # The extra Pod of a rollout starts no turn.
        if self._live(service) < max(1, (deployment.get("spec") or {}).get("replicas") or 0):
            # After a change of the claim, the Pod with the former one may be there for a moment.
            template = (deployment.get("spec") or {}).get("template") or {}
            waiting = list(filter(lacks_room, pods))
            if len(waiting) > 1:
                claims = placement_of(template).get("claims")
                waiting.sort(key=lambda pod: pod["spec"].get("claims") != claims)
            unplaced = waiting[0] if waiting else pod_of_template(deployment)
            if unplaced is not None:
                self._unplaced[service] = unplaced

    def unplaced(self) -> dict[Key, Object]:
        """The Pod of each service that lacks room for one, also where a deferral has removed it."""
        now = asyncio.get_running_loop().time()
        self._removed = {service: each for service, each in self._removed.items() if now < each.expires}
        return {service: each.pod for service, each in self._removed.items()} | self._unplaced

    def copies(self, unplaced: Mapping[Key, Object]) -> dict[Key, Claims]:
        """By Pod: the claims of its own cache, for each service that waits for its first replica."""
        now = asyncio.get_running_loop().time()
        self._refused_at = {key: at for key, at in self._refused_at.items() if now < at + REFUSAL_SECONDS}
        found = {}
        for service, pod in unplaced.items():
            mounted = _cache_claim_of(service, pod)
            if not mounted or self._live(service):
                continue
            self._refused_at[Key(service.namespace, mounted)] = now
            complete = complete_copies(self._caches.get(LLM_SERVICES, service) or {})
            others = tuple(claim for claim in complete if claim != mounted)
            refused = frozenset(
                claim for claim in others if Key(service.namespace, claim) in self._refused_at
            )
            found[key_of(pod)] = Claims(mounted=mounted, others=others, refused=refused)
        return found

    def keep_place(self, service: Key, claim: str) -> None:
        """Let a service stay in the queue while its waiting Pod is replaced by one with this claim."""
        pod = self._unplaced.get(service)
        if pod is not None and _cache_claim_of(service, pod) != claim:
            self.defer(service, pod)

    def defer(self, service: Key, pod: Object) -> int:
        """Remember a Pod that is about to be removed. Returns the replicas that the service keeps."""
        expires = asyncio.get_running_loop().time() + RECREATION_SECONDS
        self._removed[service] = _Removed(pod, self._live(service), expires)
        return self._live(service)

    def warm_at(self, service: Key, now: datetime) -> float:
        """From when a service's replicas are only kept warm, as far as the caches tell; else infinite."""
        policy, scaled_object = self._policy(service, now), self._caches.get(SCALED_OBJECTS, service)
        live = [pod for pod in self.placed.get(service, ()) if not deleting(pod)]
        return warm_at(policy, scaled_object, live) if policy and scaled_object and live else math.inf

    def gateways(self, service: Key, now: datetime) -> list[Object]:
        """The gateway Pods that may have requests of a service."""
        status = (self._caches.get(LLM_SERVICES, service) or {}).get("status") or {}
        pods = self._caches.gateways_of(service, status.get("gateway"))
        return [pod for pod in pods if may_run(pod, now)]

    def observe(
        self,
        services: Collection[Key],
        unplaced: Mapping[Key, Object],
        turns: Mapping[str, Turn],
        now: datetime,
    ) -> dict[Key, Observed]:
        """The facts about these services. Others are forgotten."""
        self._policies = {
            key: entry for key, entry in self._policies.items() if key in services or key in self.placed
        }
        self._inactive_since = {key: since for key, since in self._inactive_since.items() if key in services}
        return {key: self._observe(key, unplaced.get(key), turns.get(str(key)), now) for key in services}

    def _observe(self, service: Key, unplaced: Object | None, turn: Turn | None, now: datetime) -> Observed:
        scaled_object = self._caches.get(SCALED_OBJECTS, service)
        active = condition_of(scaled_object, "Active").get("status")
        # KEDA also finds no demand when it can't ask the scaler.
        if active == "False" and not keda_fails(scaled_object):
            self._inactive_since.setdefault(service, now.timestamp())
        else:
            self._inactive_since.pop(service, None)
        policy = self._policy(service, now) if scaled_object is not None else None
        gateways = self.gateways(service, now)
        return Observed(
            name=str(service),
            tenant="" if self._single_tenant else service.namespace,
            # Replicas that the operator can't stop still use their room.
            policy=policy or NO_TURNS,
            scaled_object=scaled_object or {},
            placed=self.placed.get(service, ()),
            unplaced=unplaced,
            serving_since=min(self._first_ready.get(service, {}).values(), default=None),
            requests=self._activity.requests(service, gateways, turn_id=turn_id(turn) if turn else None),
            inactive_since=self._inactive_since.get(service),
            turn=turn,
        )

    def _policy(self, key: Key, now: datetime) -> Policy | None:
        service = self._caches.get(LLM_SERVICES, key)
        if service is None:
            return None
        parsed_from, policy = self._policies.get(key, (None, None))
        timed = names.ANNOTATION_KEEP in annotations_of(service) or (policy and policy.scaling.schedules)
        if parsed_from is not service or timed:
            policy = policy_of(service, now)
            self._policies[key] = service, policy
        return policy

    def _live(self, service: Key) -> int:
        return sum(not deleting(pod) for pod in self.placed.get(service, ()))


def _cache_claim_of(service: Key, pod: Object) -> str:
    """Name the copy of the service's own cache that a Pod mounts; empty for none."""
    own = {names.copy_claim_name(service.name, number) for number in NUMBERS}
    return next((claim for claim in pod["spec"].get("claims") or () if claim in own), "")
