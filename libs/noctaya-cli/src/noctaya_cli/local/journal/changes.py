"""Lets the jobs that follow a whole run, such as its file and its picture, be still while nothing changes."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from noctaya_cli.local.journal.events import EventLog


class Changes:
    """What has changed since one job last looked. It looks regularly while `is_busy` returns true."""

    def __init__(self, events: EventLog, *, is_busy: Callable[[], bool] = lambda: False) -> None:
        self._is_busy = is_busy
        self._noted = asyncio.Event()
        events.on_change(self.note)

    def note(self) -> None:
        """Ask for another look."""
        self._noted.set()

    async def wait(self, *, at_least: float, at_most: float | None = None) -> None:
        """Pause for `at_least` seconds, then for `at_most` further ones until something has changed."""
        await asyncio.sleep(at_least)
        if not (self._noted.is_set() or self._is_busy()):
            with suppress(TimeoutError):
                async with asyncio.timeout(at_most):
                    await self._noted.wait()
        self._noted.clear()
