"""The control loop that marks working Pods, so that node autoscalers don't evict them.

A round looks only at services that are awake and at Pods that have marks. It keeps no state, so the next
operator removes the marks that this operator leaves behind.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api import names

from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.decide.marks import NEVER, is_marked, mark_changes, volume_changes, works_until
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.backoff import wait_at_most
from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.objects import (
    Key,
    Object,
    condition_holds,
    deleted_at,
    deleting,
    key_of,
    labels_of,
)
from noctaya_operator.kube.pods import active, address_of, is_ready
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS, SERVICES
from noctaya_operator.observe.activity_poller import ActivityPoller
from noctaya_operator.observe.caches import Caches, service_of
from noctaya_operator.plan.move import shared_target

log = logging.getLogger(__name__)

POLL_INTERVAL: Final = 2.0
"""Seconds between two questions to a gateway of a service that is awake."""
LINGER: Final = 30.0
"""Seconds for which marks outlast the last request, so that steady traffic causes no writes."""
BATCH_DELAY: Final = 0.2
"""Seconds for which changes are collected before a round."""
SERVICES_PER_SECOND: Final = 500
"""Services that rounds look at in a second; with more of them, rounds are rarer."""
RETRY_AFTER: Final = 10.0
"""Seconds until a failed write is tried again."""

_INDEX: Final = "marker"
_AWAKE, _MARKED = "awake", "marked"


@dataclass
class Marker:
    """Sets and removes the marks of all Pods. Unless `enabled`, it asks no gateway and only removes marks."""

    caches: Caches
    activity: ActivityPoller
    writer: ObjectWriter
    now: Callable[[], datetime]
    enabled: bool

    def __post_init__(self) -> None:
        self._changed = asyncio.Event()
        self.activity.subscribe(lambda _pod: self._changed.set())
        for resource, index in _INDEXES.items():
            self.caches.reflectors[resource].cache.add_index(_INDEX, index)
        for resource in (*_INDEXES, SCALED_OBJECTS):
            self.caches.reflectors[resource].subscribe(lambda _old, _new: self._changed.set())

    async def run(self) -> None:
        """Keep the marks up to date until cancelled."""
        try:
            while True:
                self._changed.clear()
                services = self._awake()
                wait = await self._round(services)
                await wait_at_most(wait, self._changed)
                await asyncio.sleep(max(BATCH_DELAY, len(services) / SERVICES_PER_SECOND))
        finally:
            await self.activity.close()

    def _awake(self) -> set[Key]:
        """Find the services that have or want a replica, or that download. No other has requests."""
        found = set[Key]()
        for resource in _INDEXES if self.enabled else ():
            for obj in self.caches.reflectors[resource].cache.by_index(_INDEX, _AWAKE):
                found.add(key_of(obj) if resource == LLM_SERVICES else service_of(obj) or key_of(obj))
        # Pods can outlive their service, for good if it was deleted without its dependents.
        return {service for service in found if self.caches.get(LLM_SERVICES, service)}

    async def _round(self, services: set[Key]) -> float | None:
        """Write the marks that are due; return the seconds after which time alone changes a mark."""
        now, pods = self.now().timestamp(), self.caches.reflectors[PODS].cache
        gateways = {service: self._gateways(service) for service in services}
        polled = {key_of(pod): pod for found in gateways.values() for pod in found if active(pod)}
        self.activity.follow((), polled.values(), interval=POLL_INTERVAL)
        ends: dict[Key, float] = defaultdict(lambda: NEVER)
        ends |= {key_of(pod): NEVER for pod in pods.by_index(_INDEX, _MARKED)}
        for service in services:
            for key, end in self._work_of(service, gateways[service]).items():
                ends[key] = max(ends[key], end)
        times = [end for end in ends.values() if now < end < math.inf]
        for key, end in ends.items():
            # Karpenter ignores the marks of a terminating Pod.
            if (pod := pods.get(key)) is None or deleting(pod):
                continue
            changes = mark_changes(pod, working=end > now) | (volume_changes(pod) if self.enabled else {})
            try:
                if changes:
                    await self.writer.annotate_pod(key, changes)
            except ApiError as error:
                log.warning("the marks for node autoscalers are not written on Pod %s: %s", key, error)
                times.append(now + RETRY_AFTER)
        return min(times) - now if times else None

    def _gateways(self, service: Key) -> list[Object]:
        """Find the gateway Pods that may have requests of a service: its own, and an LLMGateway's."""
        reached = shared_target(self.caches.get(SERVICES, service))
        return list(filter(address_of, self.caches.gateways_of(service, reached)))

    def _work_of(self, service: Key, gateways: list[Object]) -> Mapping[Key, float]:
        """Find the time up to which each Pod works for a service."""
        caches = self.caches
        workers = [pod for pod in caches.of_service(PODS, service) if _is_worker(pod)]
        # KEDA may take a service for active while its engine is on standby.
        resident = any(names.LABEL_STANDBY in labels_of(pod) for pod in workers)
        demand = not resident and condition_holds(caches.get(SCALED_OBJECTS, service), "Active")
        ends = {}
        heard = unheard = NEVER
        for pod in gateways:
            if (end := self._requests_until(service, pod, demand=demand)) is not None:
                ends[key_of(pod)], heard = end, max(heard, end)
            else:
                # Marks stay as they are until the gateway has answered, or has ended its last answers.
                gone = deleted_at(pod)
                end = gone.timestamp() if gone else math.inf
                ends[key_of(pod)], unheard = end if is_marked(pod) else NEVER, max(unheard, end)
        deployment = caches.get(DEPLOYMENTS, service)
        for pod in workers:
            until = max(heard, unheard) if is_marked(pod) else heard
            ends[key_of(pod)] = works_until(pod, deployment, requests_until=until)
        return ends

    def _requests_until(self, service: Key, gateway: Object, *, demand: bool) -> float | None:
        """Find the time up to which a gateway counts as having requests; None while that is not known.

        KEDA's view, `demand`, stands in for a gateway that is out of reach.
        """
        if not self.activity.heard(gateway):
            return None
        requests = self.activity.requests(service, [gateway], turn_id=None)
        busy = requests.busy or (requests.incomplete and demand and is_ready(gateway))
        return math.inf if busy else requests.idle_since + LINGER


def _is_worker(pod: Object) -> bool:
    """Tell whether a Pod is an active engine or download."""
    return names.LABEL_LLMSERVICE in labels_of(pod) and active(pod)


def _pod_states(pod: Object) -> list[str]:
    return [state for state, holds in ((_AWAKE, _is_worker(pod)), (_MARKED, is_marked(pod))) if holds]


def _deployment_states(deployment: Object) -> list[str]:
    wanted = names.LABEL_RUNTIME in labels_of(deployment) and (deployment.get("spec") or {}).get("replicas")
    return [_AWAKE] if wanted else []


def _service_states(service: Object) -> list[str]:
    return [_AWAKE] if (service.get("status") or {}).get("turn") else []


_INDEXES: Final = {PODS: _pod_states, DEPLOYMENTS: _deployment_states, LLM_SERVICES: _service_states}
