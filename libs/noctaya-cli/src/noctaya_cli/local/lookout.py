"""Watches for the services that rest, so that a model without a replica costs no polling of its own."""

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.gateway_watch import STATS_INTERVAL
from noctaya_cli.local.request_files import asked_services
from noctaya_cli.local.service import LocalService

FILES_INTERVAL: Final = 0.2
"""Seconds between two looks for what commands ask."""
SERVICES_PER_SECOND: Final = 100
"""The most whose numbers are read. No request waits for this, since the scaler's stream announces it."""


class Lookout:
    """Wakes a service when a command asks something of it, or the gateway has other numbers for it.

    `resting` returns the services that rest by their names, and `directory` is the run's.
    """

    def __init__(
        self, resting: Callable[[], Mapping[str, LocalService]], *, gateway: Gateway, directory: Path
    ) -> None:
        self._resting = resting
        self._gateway = gateway
        self._directory = directory

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow_commands())
            group.create_task(self._follow_gateway())

    async def _follow_commands(self) -> None:
        while True:
            if asked := asked_services(self._directory):
                resting = self._resting()
                for name in asked & resting.keys():
                    resting[name].wake()
            await asyncio.sleep(FILES_INTERVAL)

    async def _follow_gateway(self) -> None:
        while True:
            if self._resting():
                was_slow = self._gateway.slow
                listing = await self._gateway.all_stats()
                found = listing.services if listing else {}
                for name, service in self._resting().items():
                    if was_slow or self._gateway.slow or found.get(name) != service.stats:
                        service.wake()
            await asyncio.sleep(max(STATS_INTERVAL, len(self._resting()) / SERVICES_PER_SECOND))
