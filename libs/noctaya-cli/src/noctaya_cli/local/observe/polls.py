"""Asks for what sends no event, for as long as a service is in use.

A service without replicas or demand rests: it only listens to the scaler until it is woken.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, Final

from noctaya_cli.local.facts.use import Use
from noctaya_cli.local.observe.gateway_watch import GatewayWatch
from noctaya_cli.local.observe.inbox import Inbox
from noctaya_cli.local.replicas.listeners import ListenerCheck
from noctaya_cli.local.replicas.log_tail import bound_size
from noctaya_cli.local.replicas.replica_set import ReplicaSet

LONGEST_REST: Final = 600.0
"""Seconds after which a service that rests looks again, since what is known of its memory may expire."""


@dataclass(slots=True, kw_only=True)
class Polls:
    """The polls of one service."""

    inbox: Inbox
    watch: GatewayWatch
    replicas: ReplicaSet
    listeners: ListenerCheck
    jobs: Sequence[Callable[[], Coroutine[Any, Any, None]]]
    """They run beside the readings of the gateway, and are cancelled for each rest."""
    use: Use = Use.IN_USE
    """What the last look has found."""
    longest_rest: float = LONGEST_REST

    async def run(self) -> None:
        """Poll and rest until cancelled. Raises whatever breaks a look."""
        while True:
            await self._until_looked()
            if self.use is not Use.IN_USE:
                await self._read()
            if self.use is Use.UNUSED:
                await self.inbox.rest(self.longest_rest)
            else:
                await self._poll_until_unused()

    async def _poll_until_unused(self) -> None:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(job()) for job in self.jobs]
            await self._read()
            while self.use is not Use.UNUSED:
                await self.watch.pause()
                await self._read()
            for task in tasks:
                task.cancel()

    async def _read(self) -> None:
        await self.watch.look()
        self.inbox.numbers_read()
        for replica in self.replicas.replicas:
            await asyncio.to_thread(bound_size, replica.log)
        await self.listeners.look(self.replicas.replicas)
        await self._until_looked()

    async def _until_looked(self) -> None:
        await self.inbox.settled()
        self.inbox.raise_failure()
