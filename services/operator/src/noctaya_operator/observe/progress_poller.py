"""Polls prewarm agents for the progress of their downloads; one that doesn't answer, less and less often."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Key
from noctaya_operator.observe.poller import Poller, Unanswered, pod_url
from noctaya_operator.plan.download import Report, parse_report

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0
"""Seconds between requests; each new answer is a write of the status."""
LONGEST: Final = 60.0
"""The same for an agent that does not answer."""


@dataclass
class _Agent:
    url: str
    report: Report | None = None


class ProgressPoller(Poller[_Agent]):
    """Follows downloads."""

    def follow(self, service: Key, address: str, *, port: int = names.PREWARM_PORT) -> Report | None:
        """Poll the agent at `address` from now on; returns its last report, None before the first."""
        url = pod_url(address, port, names.PATH_PROGRESS)
        if service not in self._targets or self._targets[service].url != url:
            self._start("prewarm-progress", self._poll, service, _Agent(url))
        return self._targets[service].report

    async def _poll(self, service: Key, agent: _Agent) -> None:
        wait = INTERVAL
        while True:
            try:
                report, wait = parse_report(await self._get(agent.url)), INTERVAL
            except Unanswered as error:
                log.debug("%s: %s does not answer: %s", service, agent.url, error)
                report, wait = None, min(LONGEST, wait * 2)
            if report is not None and report != agent.report:
                agent.report = report
                self._changed(service)
            await asyncio.sleep(wait)
