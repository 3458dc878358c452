"""Polls the gateways of awake services for their requests, tokens and busy time, and for the health of the
replicas."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_activations import ListedActivation, NotAnActivationList, parse_activation_list
from noctaya_api.gateway_services import ListedService, NotAServiceList, parse_service_list
from noctaya_api.messages.gateway_usage import NotAUsagePage, parse_gateway_usage
from noctaya_api.v1alpha1.llmservice_usage import COUNTED_GATEWAYS, UsageStatus
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.usage.traffic import reading_of, unrecorded

from noctaya_operator.facts.usage import BusyReading
from noctaya_operator.kube.objects import Key
from noctaya_operator.observe.poller import ErrorStatus, Fetch, Poller, Unanswered, health_of

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0
"""Seconds between two rounds over the gateways of a service."""
STOPPING_INTERVAL: Final = 1.0
"""The same while a replica or a gateway stops, so that little of its last answers is missed."""
MAX_RATE: Final = 20.0
"""Gateways asked a second for all services together; with more of them each is asked less often."""
HEALTH_ROUNDS: Final = 3
"""Rounds without an answer after which a gateway's last report of health no longer counts."""


@dataclass
class Answers:
    """What the gateways of one service have said."""

    urls: tuple[str, ...]
    stopping: bool
    readings: dict[str, BusyReading] = field(default_factory=dict)
    """By id; also those of processes that have ended, until they are counted."""
    current: dict[str, str] = field(default_factory=dict)
    """The id of the last reading, by URL."""
    refusing: dict[str, tuple[datetime, datetime]] = field(default_factory=dict)
    """By URL: the first and the last time in a row that the answer was no usage page."""
    asked: datetime | None = None
    """When the last whole round began."""
    activations: Sequence[ListedActivation] | None = ()
    """None while they are wanted and not read yet."""
    health: dict[str, ListedService] = field(default_factory=dict)
    """The last report of the replicas' health, by URL."""
    missed: Counter[str] = field(default_factory=Counter)
    """Rounds in a row without such a report, by URL."""
    closing: bool = False
    """Whether the service is no longer awake, so that one more round is enough."""

    @property
    def closed(self) -> bool:
        """Whether that round has ended."""
        return self.closing and self.asked is not None

    @property
    def final(self) -> frozenset[str]:
        """The ids of the readings that no other will follow."""
        return frozenset(self.readings).difference(() if self.closed else self.current.values())


class BusyPoller(Poller[Answers]):
    """Calls its subscriber after every round. `now` is the time of a service's ledger."""

    def __init__(
        self, fetch: Fetch, *, now: Callable[[Key], datetime], supervisor: Supervisor | None = None
    ) -> None:
        super().__init__(fetch, supervisor=supervisor)
        self._now = now
        self._urls = 0

    def answers(self, service: Key) -> Answers | None:
        """None for a service that is not followed."""
        return self._targets.get(service)

    def follow(self, service: Key, urls: Sequence[str], *, stopping: bool, activations: bool = False) -> None:
        """Poll these usage pages. With `activations` the first round also reads the lists of those."""
        former = self._targets.get(service)
        if former is not None and (former.urls, former.stopping, former.closing) == (
            tuple(urls),
            stopping,
            False,
        ):
            return
        answers = Answers(tuple(urls), stopping, activations=None if activations else ())
        if former is not None:
            answers.readings, answers.activations = former.readings, former.activations
            answers.current = {url: name for url, name in former.current.items() if url in urls}
            answers.asked = former.asked
            answers.health = {url: report for url, report in former.health.items() if url in urls}
        self._start("usage", self._poll, service, answers)

    def finish(self, service: Key) -> None:
        """Begin the last round for a service that is no longer awake."""
        former = self._targets.get(service)
        if former is None or not former.readings:
            self.forget(service)
        elif not former.closing:
            # A gateway that has shown no usage page might pass the request on, and so wake the model.
            last = Answers(
                tuple(former.current),
                stopping=False,
                readings=former.readings,
                current=former.current,
                closing=True,
            )
            self._start("usage", self._poll, service, last)

    def drop_counted(self, service: Key, usage: UsageStatus, created: datetime) -> None:
        """Forget the readings of ended processes that the ledger has."""
        if (answers := self._targets.get(service)) is not None:
            counted = {gateway.id: gateway.busy_seconds for gateway in usage.gateways}
            pending = unrecorded(usage.traffic, answers.readings.values(), created)
            for name in answers.final - {reading.id for reading in pending}:
                if answers.readings[name].busy_seconds <= counted.get(name, 0.0):
                    del answers.readings[name]

    async def _poll(self, service: Key, answers: Answers) -> None:
        self._urls += len(answers.urls)
        try:
            while True:
                asked = self._now(service)
                await asyncio.gather(*(self._read(service, url, answers) for url in answers.urls))
                await asyncio.gather(*(self._read_health(url, answers) for url in answers.urls))
                if answers.activations is None:
                    lists = await asyncio.gather(*(self._activations(service, url) for url in answers.urls))
                    answers.activations = [activation for listed in lists for activation in listed]
                answers.asked = asked
                self._changed(service)
                interval = STOPPING_INTERVAL if answers.stopping else INTERVAL
                await asyncio.sleep(max(interval, self._urls / MAX_RATE))
        finally:
            self._urls -= len(answers.urls)

    async def _read(self, service: Key, url: str, answers: Answers) -> None:
        # A gateway of an earlier release passes the request on, which may keep its model awake. So the
        # pause doubles without limit.
        asked = self._now(service)
        first, last = answers.refusing.get(url, (asked, asked))
        if asked - last < last - first:
            return
        try:
            page = parse_gateway_usage(await self._get(url))
            answers.refusing.pop(url, None)
            now = self._now(service)
            for entry in page.services[:1]:
                reading = reading_of(page, entry, now)
                idle = 0.0 if entry.active else entry.idle_seconds
                answers.readings[reading.id] = BusyReading(
                    **vars(reading),
                    busy_seconds=entry.busy_seconds,
                    last_request=None if idle is None else now - timedelta(seconds=idle),
                )
                answers.current[url] = reading.id
        # OverflowError: a time beyond the calendar's ends. ValueError: no usage page, or infinite sums.
        except (Unanswered, ValueError, OverflowError) as error:
            log.debug("%s reports no usage: %s", url, error)
            if isinstance(error, ErrorStatus | NotAUsagePage):
                answers.refusing[url] = first, asked
        ended = [name for name in answers.readings if name not in answers.current.values()]
        for name in ended[:-COUNTED_GATEWAYS]:
            del answers.readings[name]

    async def _read_health(self, url: str, answers: Answers) -> None:
        answers.missed[url] += 1
        # Only a gateway that has a usage page is sure not to pass the request on.
        if url in answers.current and not answers.closing:
            try:
                page = parse_service_list(await self._get(url.replace(names.PATH_USAGE, names.PATH_SERVICES)))
                for entry in page.services[:1]:
                    answers.health[url], answers.missed[url] = health_of(entry), 0
            except (Unanswered, NotAServiceList) as error:
                log.debug("%s does not list its service: %s", url, error)
        if answers.missed[url] >= HEALTH_ROUNDS:
            answers.health.pop(url, None)

    async def _activations(self, service: Key, url: str) -> list[ListedActivation]:
        try:
            page = parse_activation_list(
                await self._get(url.replace(names.PATH_USAGE, names.PATH_ACTIVATIONS))
            )
            behind = self._now(service) - page.now
            return [activation.moved(behind) for activation in page.activations]
        except (Unanswered, NotAnActivationList, OverflowError) as error:
            log.debug("%s lists no activations: %s", url, error)
            return []
