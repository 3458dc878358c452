"""Watches for all services that rest, so that a model without a replica has no loop of its own.

A request that needs a replica wakes its service through the scaler's stream. The lookout is for all else.
"""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from noctaya_api.gateway_services import ListedService
from noctaya_service.process.file_events import FileEvents
from noctaya_service.process.threads import in_daemon_thread

from noctaya_cli.local.directory.request_files import asked_services, is_request, service_of
from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.inputs.snapshot import Snapshot, take_snapshot
from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.observe.gateway_watch import STATS_INTERVAL
from noctaya_cli.local.reload.fleet import Fleet
from noctaya_cli.local.service import LocalService

FILES_INTERVAL: Final = 0.2
"""Seconds between two looks for what commands ask, while the system gives no watch."""
CLOCK_INTERVAL: Final = 1.0
"""The most seconds between two looks at the wall clock while a schedule, a pin or a sleep has an end.

One long timer would be late after the machine was suspended or its clock was set, and neither sends an event.
"""
SERVICES_PER_SECOND: Final = 100
"""The most whose numbers are read. No request waits for this."""


class Lookout:
    """Wakes a service for a command, at the end of an override, or when the gateway has other numbers.

    `directory` is the run's.
    """

    def __init__(self, fleet: Fleet, *, gateway: Gateway, directory: Path, events: EventLog) -> None:
        self._fleet = fleet
        self._gateway = gateway
        self._directory = directory
        self._events = events
        self._is_unsettled = True
        """Whether the numbers may change although none of the gateway's files does."""

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow_commands())
            group.create_task(self._follow_clock())
            group.create_task(self._follow_gateway())

    async def _follow_commands(self) -> None:
        with FileEvents(lambda: [self._directory], interval=FILES_INTERVAL, counts=is_request) as files:
            while True:
                names = await files.wait()
                if asked := set(map(service_of, names)) or asked_services(self._directory):
                    services = self._fleet.services()
                    for name in asked & services.keys():
                        services[name].look_at_overrides()

    async def _follow_clock(self) -> None:
        changes = Changes(self._events)
        while True:
            pauses = []
            for service in self._fleet.services().values():
                if (seconds := service.override_seconds) == 0:
                    service.look_at_overrides()
                if seconds is not None:
                    pauses.append(min(seconds, CLOCK_INTERVAL))
            await (asyncio.sleep(min(pauses)) if pauses else changes.wait(at_least=FILES_INTERVAL))

    async def _follow_gateway(self) -> None:
        """Read the numbers after a sign of change: the gateway has written, a key file has, or the run."""
        seen: Snapshot | None = None
        with FileEvents(self._telling_files, interval=STATS_INTERVAL, is_paced=True) as files:

            def unsettle() -> None:
                self._is_unsettled = True
                files.wake()

            self._events.on_change(unsettle)
            while True:
                await files.wait()
                before, seen = seen, await self._snapshot()
                resting = self._fleet.resting()
                files.interval = max(STATS_INTERVAL, len(resting) / SERVICES_PER_SECOND)
                if not resting:
                    continue
                if self._is_unsettled or seen != before or await self._sample_differs(resting):
                    self._is_unsettled = False
                    await self._compare_numbers()

    def _telling_files(self) -> set[Path]:
        keys = {plan.endpoint.api_key_file for plan in self._fleet.plans}
        return {*self._gateway.telling_files, *map(Path, filter(None, keys))}

    async def _snapshot(self) -> Snapshot:
        paths = sorted(self._telling_files())
        return await in_daemon_thread(lambda: take_snapshot(paths))

    async def _sample_differs(self, resting: Mapping[str, LocalService]) -> bool:
        """Ask a cheap question, since a hang gives no sign, nor does a number that time alone changes.

        The answer has all services of a small run, and one of a large run.
        """
        listing = await self._gateway.stats(next(iter(resting)))
        if listing is None:
            return True
        listed = resting.keys() & listing.services.keys()
        return any(listing.services[name] != resting[name].stats for name in listed)

    async def _compare_numbers(self) -> None:
        was_slow = self._gateway.slow
        listing = await self._gateway.all_stats()
        found: Mapping[str, ListedService] = listing.services if listing else {}
        for name, service in self._fleet.resting().items():
            if was_slow or self._gateway.slow or found.get(name) != service.stats:
                service.wake()
