"""Schedules, pins and sleeps in `noctaya run`: follows the wall clock and what commands ask for."""

import asyncio
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Final

from noctaya_api._shared.scaling.override import Override, override_at
from noctaya_api.keep import Keep
from noctaya_api.schedules import Window

INTERVAL: Final = 0.2
"""Seconds between two looks. One long timer would be late after the machine was suspended."""


class OverrideClock:
    """Calls `changed` with the former override whenever a window or a keep starts or ends.

    `keep` returns what is asked for now, expired or not.
    """

    def __init__(
        self,
        windows: Sequence[Window],
        *,
        keep: Callable[[], Keep | None],
        changed: Callable[[Override], None],
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        self._windows = windows
        self._keep = keep
        self._changed = changed
        self._now = now
        self._computed_at = now()
        self.override = override_at(windows, keep(), self._computed_at)

    async def run(self) -> None:
        """Follow the clock until cancelled."""
        while True:
            now, keep, expires = self._now(), self._keep(), self.override.agenda.expires
            in_force = keep if keep is not None and keep.holds(now) else None
            if in_force != self.override.keep or (expires and not self._computed_at <= now < expires):
                self.update(self._windows)
            await asyncio.sleep(INTERVAL)

    def update(self, windows: Sequence[Window]) -> None:
        """Compute the override anew, with these schedules from now on."""
        before, self._windows, self._computed_at = self.override, windows, self._now()
        self.override = override_at(windows, self._keep(), self._computed_at)
        if (self.override.keep, self.override.agenda.message) != (before.keep, before.agenda.message):
            self._changed(before)
