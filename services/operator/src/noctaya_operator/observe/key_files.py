"""Asks gateway Pods whether they can read the key files of their services.

Those Pods start without a missing Secret, and the operator reads no keys. An LLMGateway's services with the
same Secrets share one question, and a service without keys costs none.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_services import ListedService, NotAServiceList, parse_service_list

from noctaya_operator.kube.objects import Key, Object, labels_of
from noctaya_operator.kube.pods import active, is_ready
from noctaya_operator.observe.poller import ErrorStatus, Poller, Unanswered, pod_url
from noctaya_operator.watched import operations_addresses

INTERVAL: Final = 60.0
"""Seconds between two rounds. A kubelet refreshes the files of a Secret about as often."""
FAILING_INTERVAL: Final = 10.0

Ask = Callable[[str], Awaitable[Sequence[ListedService]]]
"""Gets a service's entries from the Pods that answer."""


class KeyFiles:
    """What the Pods of one LLMGateway have said about the keys of its services."""

    def __init__(self) -> None:
        self._asked_at = -math.inf
        self._unreadable: dict[str, bool] = {}

    def are_unreadable(self, keys: str) -> bool | None:
        """Tell whether every Pod refuses the requests of a service with these keys; None until a round."""
        return self._unreadable.get(keys) if keys else False

    def due_in(self, now: float) -> float:
        """Count the seconds until the next round."""
        interval = FAILING_INTERVAL if any(self._unreadable.values()) else INTERVAL
        return max(0.0, self._asked_at + interval - now)

    async def refresh(self, keys: Mapping[str, str], ask: Ask, *, now: float) -> list[str]:
        """Ask about the `keys` of each service. Returns the services for which there is news."""
        self._asked_at = now
        examples = {files: service for service, files in keys.items()}
        answers = await asyncio.gather(*map(ask, examples.values()))
        before = self._unreadable
        self._unreadable = {}
        for files, entries in zip(examples, answers, strict=True):
            is_refused = all(entry.problem for entry in entries)
            self._unreadable[files] = is_refused if entries else before.get(files, False)
        return [service for service, files in keys.items() if self._unreadable[files] != before.get(files)]


@dataclass
class _OwnGateway:
    urls: frozenset[str]
    unreadable: bool | None


class OwnKeyFiles(Poller[_OwnGateway]):
    """Follows the keys of the services that have a gateway of their own."""

    def are_unreadable(self, service: Key, pods: Sequence[Object]) -> bool | None:
        """Tell whether the ready gateways among a service's Pods all refuse requests; None until a round.

        From now on, these are the Pods that are asked.
        """
        # The cache keeps only those volumes of a Pod that hold keys.
        gateways = [pod for pod in pods if names.LABEL_GATEWAY in labels_of(pod) and "volumes" in pod["spec"]]
        addresses = operations_addresses(pod for pod in gateways if active(pod) and is_ready(pod))
        urls = frozenset(pod_url(*address, names.PATH_SERVICES) for address in addresses)
        if not urls:
            self.forget(service)
            return False
        if service not in self._targets or self._targets[service].urls != urls:
            self._start("keys", self._poll, service, _OwnGateway(urls, unreadable=None))
        return self._targets[service].unreadable

    async def _poll(self, service: Key, gateway: _OwnGateway) -> None:
        urls = set(gateway.urls)
        answered: set[str] = set()
        while True:
            entries: list[ListedService] = []
            for url in sorted(urls):
                try:
                    entries += parse_service_list(await self._get(url)).services
                    answered.add(url)
                except (ErrorStatus, NotAServiceList):
                    if url not in answered:
                        urls.remove(url)  # an old gateway passes the request on, which keeps its model awake
                except Unanswered:
                    continue
            unreadable = all(entry.problem for entry in entries) if entries else bool(gateway.unreadable)
            if unreadable != gateway.unreadable:
                gateway.unreadable = unreadable
                self._changed(service)
            await asyncio.sleep(FAILING_INTERVAL if unreadable else INTERVAL)
