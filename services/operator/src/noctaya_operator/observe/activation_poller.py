"""Polls the gateways of a service for the id and the times of an activation.

Nothing in the cluster changes when a resident replica sleeps or wakes. So while there is one, the gateways
are asked for the service's entry all the time, and for its activations whenever the entry shows news.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import starmap
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_activations import ListedActivation, NotAnActivationList, parse_activation_list
from noctaya_api.gateway_services import ListedService, NotAServiceList, parse_service_list
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, ActivationRecord
from noctaya_service.process.supervisor import Supervisor

from noctaya_operator.kube.objects import Key
from noctaya_operator.observe.poller import Fetch, Poller, Unanswered, health_of, pod_url

log = logging.getLogger(__name__)

SHORTEST: Final = 1.0
"""Seconds between polls after a change."""
LONGEST: Final = 15.0
"""Seconds between polls after a while without a change."""
FAILING_INTERVAL: Final = 2.0
"""Poll this often while activations fail, so that a new request learns the cause soon."""
SLOWER: Final = 1.5
"""How much longer each wait is than the one before."""
AFTER_READY: Final = 120.0
"""Seconds after readiness in which a first byte is waited for; a replica that no request woke has none."""
ACCURACY: Final = timedelta(seconds=2)
"""How far a gateway's clock may seem to be off before it is corrected: as long as an answer may take."""
RESIDENT_RATE: Final = 50.0
"""Requests a second for all residents together; with more of them each is asked less often."""
SILENT_AFTER: Final = 5.0
"""Seconds without an answer after which a gateway's last entry no longer counts."""


@dataclass
class _Target:
    urls: tuple[str, ...]
    in_progress: bool
    longest: float = LONGEST
    resident: bool = False
    loading: bool = False
    services: dict[str, ListedService] | None = None
    """The service's entry by URL, without its counts of requests; None until an answer or SILENT_AFTER."""
    listed: dict[str, tuple[ListedActivation, ...]] = field(default_factory=dict)
    behind: dict[str, timedelta] = field(default_factory=dict)
    """How far clocks that are wrong are behind ours; kept, so that the same moments stay the same."""


class ActivationPoller(Poller[_Target]):
    """Follows activations; `now` is the wall clock."""

    def __init__(
        self, fetch: Fetch, *, now: Callable[[], datetime], supervisor: Supervisor | None = None
    ) -> None:
        super().__init__(fetch, supervisor=supervisor)
        self._now = now
        self._resident_urls = 0

    def services(self, service: Key) -> tuple[ListedService, ...] | None:
        """The entries of a service with a resident at the gateways that answer; None if it is too early."""
        target = self._targets.get(service)
        return None if target is None or target.services is None else tuple(target.services.values())

    def listed(self, service: Key) -> tuple[ListedActivation, ...]:
        """What the gateways of a service said last."""
        target = self._targets.get(service)
        listed = target.listed if target is not None else {}
        return tuple(activation for address in sorted(listed) for activation in listed[address])

    def parent_of(self, service: Key, activation_id: str) -> str:
        """The `traceparent` of the request that began an activation; empty when it was not traced."""
        named = (
            activation.traceparent for activation in self.listed(service) if activation.id == activation_id
        )
        return next(named, None) or ""

    def in_progress(self, service: Key, address: str, port: int) -> str | None:
        """The id of the activation that goes on at the gateway of an address, as it said last."""
        target = self._targets.get(service)
        answer = target.listed.get(activations_url(address, port), ()) if target is not None else ()
        return next((activation.id for activation in answer if activation.ended is None), None)

    def follow(
        self,
        service: Key,
        record: ActivationRecord | None,
        addresses: Sequence[tuple[str, int]],
        *,
        shared: Sequence[tuple[str, int]] = (),
        is_failing: bool = False,
        resident: bool = False,
    ) -> None:
        """Ask the gateways at `addresses`, and at `shared` those of many services, as long as there is
        something to hear of an activation; often all the time if `is_failing`, and without end if `resident`.
        """
        # If an awake model loses its replica, the gateways begin activations of which no record knows.
        fails_awake = is_failing and record is not None and record.ended is None
        is_wanted = fails_awake or (record is not None and self._wanted(record))
        if not resident and not (is_wanted and (addresses or shared)):
            self.forget(service)
            return
        about = [f"{activations_url(*address)}?service={service}" for address in shared]
        urls = tuple(sorted([*starmap(activations_url, addresses), *about]))
        in_progress = resident or (record is not None and record.outcome is ActivationOutcome.IN_PROGRESS)
        target = self._targets.get(service)
        # A replica may answer and yield before the kubelet's next probe. Then only gateways see it ready.
        loading = in_progress and not resident and record is not None and record.started is not None
        in_progress |= fails_awake
        longest = SHORTEST if loading else FAILING_INTERVAL if is_failing else LONGEST
        asked = (urls, in_progress, resident, loading)
        if target is not None and (target.urls, target.in_progress, target.resident, target.loading) == asked:
            target.longest = longest
            return
        fresh = _Target(urls, in_progress, longest, resident, loading)
        if target is not None:
            fresh.listed = {url: answer for url, answer in target.listed.items() if url in urls}
            fresh.behind = target.behind
        self._start("activations", self._poll_resident if resident else self._poll, service, fresh)

    def _wanted(self, record: ActivationRecord) -> bool:
        if record.ended is not None:
            return False
        # Also after the first byte, which may precede the kubelet's probe: the trace needs its parent then.
        if record.outcome is ActivationOutcome.IN_PROGRESS:
            return True
        if record.first_byte is not None or record.ready is None:
            return record.first_byte is None
        return (self._now() - datetime.fromisoformat(record.ready)).total_seconds() < AFTER_READY

    async def _poll(self, service: Key, target: _Target) -> None:
        wait = SHORTEST
        elapsed = 0.0
        while target.in_progress or elapsed < AFTER_READY:
            answers = await asyncio.gather(*(self._read_activations(url, target) for url in target.urls))
            answered = {
                url: answer for url, answer in zip(target.urls, answers, strict=True) if answer is not None
            }
            if target.listed | answered != target.listed:
                target.listed |= answered
                wait = SHORTEST
                self._changed(service)
            await asyncio.sleep(wait)
            elapsed += wait
            wait = min(target.longest, wait * SLOWER)

    async def _poll_resident(self, service: Key, target: _Target) -> None:
        clock = asyncio.get_running_loop().time
        begun, heard, entries = clock(), dict[str, float](), dict[str, ListedService]()
        self._resident_urls += len(target.urls)
        try:
            while True:
                before = target.services, dict(target.listed)
                answers = await asyncio.gather(
                    *(self._entry(url, target, entries.get(url)) for url in target.urls)
                )
                for url, entry in zip(target.urls, answers, strict=True):
                    if entry is not None:
                        entries[url], heard[url] = entry, clock()
                    elif clock() >= heard.get(url, -math.inf) + SILENT_AFTER:
                        entries.pop(url, None)
                        target.listed.pop(url, None)
                if entries or clock() >= begun + SILENT_AFTER:
                    target.services = dict(sorted(entries.items()))
                if before != (target.services, target.listed):
                    self._changed(service)
                await asyncio.sleep(max(SHORTEST, self._resident_urls / RESIDENT_RATE))
        finally:
            self._resident_urls -= len(target.urls)

    async def _entry(self, url: str, target: _Target, former: ListedService | None) -> ListedService | None:
        """The service's entry at the gateway of `url`. If it has news, the activations are read too."""
        try:
            body = await self._get(url.replace(names.PATH_ACTIVATIONS, names.PATH_SERVICES))
            entry = next(map(_stable_fields, parse_service_list(body).services), None)
        except (Unanswered, NotAServiceList) as error:
            log.debug("%s does not list its service: %s", url, error)
            return None
        if entry is not None and entry != former:
            if (activations := await self._read_activations(url, target)) is None:
                return None
            target.listed[url] = activations
        return entry

    async def _read_activations(self, url: str, target: _Target) -> tuple[ListedActivation, ...] | None:
        try:
            answer = parse_activation_list(await self._get(url))
            behind = self._now() - answer.now
            if abs(behind - target.behind.get(url, timedelta(0))) > ACCURACY:
                target.behind[url] = behind
            if not (by := target.behind.get(url)):
                return tuple(answer.activations)
            return tuple(activation.moved(by) for activation in answer.activations)
        # OverflowError: a clock beyond the calendar's ends.
        except (Unanswered, NotAnActivationList, OverflowError) as error:
            log.debug("%s tells nothing of activations: %s", url, error)
            return None


def _stable_fields(entry: ListedService) -> ListedService:
    """Drop the fields that change with each request, since they are no reason for a pass."""
    standby = entry.standby and entry.standby.model_copy(update={"memory_bytes": None})
    update = {"activating": entry.activating, "moments": entry.moments, "standby": standby}
    return health_of(entry).model_copy(update=update)


def activations_url(address: str, port: int = names.GATEWAY_PORT) -> str:
    """Where the gateway at an address of IPv4 or IPv6 tells of its activations."""
    return pod_url(address, port, names.PATH_ACTIVATIONS)
