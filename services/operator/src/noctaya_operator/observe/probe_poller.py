"""Polls the gateways of a service for what their probes have found, while a replica is in question."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_services import NotAServiceList, parse_service_list
from noctaya_api.messages.probe import Mode, ProbeNotice, ProbeReport

from noctaya_operator.facts.facts import ProbeFacts
from noctaya_operator.kube.objects import Key
from noctaya_operator.observe.poller import ErrorStatus, Poller, Unanswered, pod_url

log = logging.getLogger(__name__)

SHORTEST: Final = 0.2
"""Seconds between polls after a change. Each wait is half as long again as the one before."""
LONGEST: Final = 1.0
LONGEST_UNHURRIED: Final = 5.0
"""The same where no request waits for the result."""
MAX_RATE: Final = 50.0
"""Services asked a second; with more of them each is asked less often."""
SILENT_AFTER: Final = 30.0
"""Seconds after which a gateway that doesn't report on the notice no longer counts."""


@dataclass
class _Target:
    notice: ProbeNotice
    urls: tuple[str, ...]
    facts: ProbeFacts
    heard: float
    """When any gateway last reported on the notice, or when the polls began."""
    reports: dict[str, tuple[float, ProbeReport]] = field(default_factory=dict)
    """The last one and its time, by URL."""
    too_old: set[str] = field(default_factory=set)
    """The URLs of gateways that can't probe."""


class ProbePoller(Poller[_Target]):
    """Follows the probe of each service that has one."""

    def facts(self, service: Key) -> ProbeFacts:
        """Return what the gateways of a service said last."""
        target = self._targets.get(service)
        return ProbeFacts() if target is None else target.facts

    def follow(
        self,
        service: Key,
        notice: ProbeNotice | None,
        addresses: Sequence[tuple[str, int]],
        *,
        shared: Sequence[tuple[str, int]] = (),
    ) -> None:
        """Ask the gateways at `addresses`, and at `shared` those of many services, about a notice."""
        if notice is None or not notice.replicas:
            self.forget(service)
            return
        own = [pod_url(*address, names.PATH_SERVICES) for address in addresses]
        others = [pod_url(*address, f"{names.PATH_SERVICES}?service={service}") for address in shared]
        urls = tuple(sorted(own + others))
        target = self._targets.get(service)
        if target is not None and (target.notice, target.urls) == (notice, urls):
            return
        fresh = _Target(notice, urls, ProbeFacts(question=notice.id), asyncio.get_running_loop().time())
        if target is not None and target.notice.id == notice.id:
            fresh.facts, fresh.heard, fresh.reports = target.facts, target.heard, target.reports
        self._start("probes", self._poll, service, fresh)

    async def _poll(self, service: Key, target: _Target) -> None:
        longest = LONGEST if target.notice.mode is Mode.PROVE else LONGEST_UNHURRIED
        wait = SHORTEST
        while True:
            facts = await self._ask_all(target)
            if facts != target.facts and len(target.urls) > 1:
                # A gateway may have let clients in just after its reply, and so have failed another's probe.
                facts = await self._ask_all(target)
            if facts != target.facts:
                target.facts = facts
                wait = SHORTEST
                self._changed(service)
            await asyncio.sleep(max(wait, len(self._targets) / MAX_RATE))
            wait = min(longest, wait * 1.5)

    async def _ask_all(self, target: _Target) -> ProbeFacts:
        able = [url for url in target.urls if url not in target.too_old]
        await asyncio.gather(*(self._ask(url, target) for url in able))
        since = asyncio.get_running_loop().time() - SILENT_AFTER
        target.reports = {url: last for url, last in sorted(target.reports.items()) if last[0] > since}
        return ProbeFacts(
            question=target.notice.id,
            reports=tuple(report for _, report in target.reports.values()),
            too_old=bool(target.urls) and target.too_old.issuperset(target.urls),
            silent=target.heard <= since,
        )

    async def _ask(self, url: str, target: _Target) -> None:
        try:
            page = parse_service_list(await self._get(url))
        except (ErrorStatus, NotAServiceList):
            # An LLMGateway may lack the service so far. An own gateway has passed the request on to the
            # engine, and further ones could keep that awake.
            if url.endswith(names.PATH_SERVICES):
                target.too_old.add(url)
            return
        except Unanswered as error:
            log.debug("%s tells nothing of its probe: %s", url, error)
            return
        if not page.can_probe:
            target.too_old.add(url)
        for entry in page.services[:1]:
            if entry.probe is not None and entry.probe.id == target.notice.id:
                target.heard = asyncio.get_running_loop().time()
                target.reports[url] = target.heard, entry.probe
