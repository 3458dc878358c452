"""Polls gateways for the requests of their services: for turns, and for the marks of working Pods."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.messages.turns import Activity, ActivityReport
from noctaya_api.operations_port import operations_port
from noctaya_service.process.supervisor import Supervisor
from pydantic import ValidationError

from noctaya_operator.facts.contenders import Requests
from noctaya_operator.kube.backoff import wait_at_most
from noctaya_operator.kube.objects import Key, Object, deleting, key_of, labels_of
from noctaya_operator.kube.pods import address_of, is_ready
from noctaya_operator.observe.poller import CONCURRENCY, ErrorStatus, Fetch, Poller, Unanswered, pod_url

log = logging.getLogger(__name__)

MAX_RATE: Final = 50.0
"""Requests a second to the gateways that turns wait for, and again to all others."""
BACKGROUND_INTERVAL: Final = 0.5
"""Seconds between polls of the other gateways, one of whose models may become idle."""
SILENT_AFTER: Final = 3.0
"""Seconds of failed requests after which a gateway counts as out of reach."""
JITTER: Final = 0.1
"""Seconds by which the end of a request may seem to move between two answers."""


@dataclass
class _Gateway:
    url: str
    interval: float = math.inf
    urgent: bool = False
    services: Mapping[str, Requests] | None = None
    """Its last answer; None before the first."""
    silent: bool = False
    hurry: asyncio.Event = field(default_factory=asyncio.Event)


class ActivityPoller(Poller[_Gateway]):
    """Keeps the last answer of each gateway Pod that it follows; `now` is the wall clock."""

    def __init__(
        self, fetch: Fetch, *, now: Callable[[], datetime], supervisor: Supervisor | None = None
    ) -> None:
        super().__init__(fetch, supervisor=supervisor)
        self._now = now
        self._urgent_slots = asyncio.Semaphore(CONCURRENCY)

    @property
    def settled(self) -> bool:
        """Whether every gateway has answered, or counts as out of reach."""
        return all(gateway.silent or gateway.services is not None for gateway in self._targets.values())

    def heard(self, pod: Object) -> bool:
        """Tell whether a gateway Pod is followed, and has answered or counts as out of reach."""
        gateway = self._targets.get(key_of(pod))
        return gateway is not None and (gateway.silent or gateway.services is not None)

    def follow(self, urgent: Iterable[Object], others: Iterable[Object], *, interval: float) -> None:
        """Poll these gateway Pods only; the `urgent` ones about every `interval` seconds."""
        first, rest = _urls(urgent), _urls(others)
        for key in self._targets.keys() - first.keys() - rest.keys():
            self.forget(key)
        fast = max(interval, len(first) / MAX_RATE)
        slow = max(interval, BACKGROUND_INTERVAL, len(rest) / MAX_RATE)
        for key, url in (rest | first).items():
            if key not in self._targets or self._targets[key].url != url:
                self._start("activity", self._poll, key, _Gateway(url))
            gateway, wanted = self._targets[key], fast if key in first else slow
            if wanted < gateway.interval:
                gateway.hurry.set()
            gateway.interval, gateway.urgent = wanted, key in first

    def requests(self, service: Key, pods: Iterable[Object], *, turn_id: str | None) -> Requests:
        """What these gateway Pods report of a service together. `turn_id` names the turn it drains for."""
        parts = []
        for pod in pods:
            gateway = self._targets.get(key_of(pod))
            if deleting(pod):
                # It gets no notices and soon closes its ports, but its answers go on.
                parts.append(Requests(incomplete=True))
            elif gateway is not None and gateway.services is not None and not gateway.silent:
                shared = names.LABEL_LLMGATEWAY in labels_of(pod)
                parts.append(gateway.services.get(str(service) if shared else "", Requests()))
            elif is_ready(pod):
                silent = gateway is not None and gateway.silent
                parts.append(Requests(incomplete=silent, busy=not silent))
        return Requests(
            wanted=any(part.wanted for part in parts),
            busy=any(part.busy for part in parts),
            idle_since=max((part.idle_since for part in parts), default=-math.inf),
            drained=turn_id
            if all(part.drained == turn_id for part in parts if not part.incomplete)
            else None,
            incomplete=not parts or any(part.incomplete for part in parts),
        )

    async def _poll(self, pod: Key, gateway: _Gateway) -> None:
        clock, failing_since = asyncio.get_running_loop().time, math.inf
        while True:
            gateway.hurry.clear()
            before, asked, pause = (gateway.services, gateway.silent), clock(), 0.0
            try:
                async with self._urgent_slots if gateway.urgent and not gateway.silent else self._slots:
                    report = ActivityReport.model_validate_json(await self._fetch(gateway.url))
            except (Unanswered, ValidationError) as error:
                failing_since = min(failing_since, asked)
                if isinstance(error, ErrorStatus | ValidationError) and not gateway.urgent:
                    # A gateway of an earlier release passes the request on, which may keep its model awake.
                    pause = asked - failing_since
                if not gateway.silent and clock() >= failing_since + SILENT_AFTER:
                    gateway.silent = True
                    log.warning("KEDA stands in for gateway Pod %s, which can't be asked: %.200s", pod, error)
            else:
                former, now = gateway.services or {}, self._now().timestamp()
                gateway.services = {
                    name: _requests(activity, former.get(name), now)
                    for name, activity in report.services.items()
                }
                gateway.silent, failing_since = False, math.inf
            if before != (gateway.services, gateway.silent):
                self._changed(pod)
            silence = SILENT_AFTER if gateway.silent else 0
            await wait_at_most(max(gateway.interval, silence, pause), gateway.hurry)


def _urls(pods: Iterable[Object]) -> dict[Key, str]:
    running = (pod for pod in pods if address_of(pod))
    return {
        key_of(pod): pod_url(address_of(pod), operations_port(pod), names.PATH_ACTIVITY) for pod in running
    }


def _requests(activity: Activity, former: Requests | None, now: float) -> Requests:
    idle_since = -math.inf if activity.idle_seconds is None else now - activity.idle_seconds
    if former is not None and abs(idle_since - former.idle_since) <= JITTER:
        idle_since = former.idle_since
    return Requests(
        wanted=activity.wanted, busy=activity.busy, idle_since=idle_since, drained=activity.drained
    )
