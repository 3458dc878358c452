"""Saves the growth of the tallies to NOCTAYA_USAGE_DATABASE. It polls them, so requests do no extra work."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_service.usage.database import BUSY_WAITS, EXTREMES, FALLBACKS, VARIANTS, Numbers, RowKey, day_of
from noctaya_service.usage.writer import UsageWriter

from noctaya_gateway.reports.status import fallback_usage, key_usage
from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.single_service import Services

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
"""Seconds of usage that a killed gateway can lose."""


class UsageSaver:
    """The saved part of each tally, and the writer of the rest."""

    def __init__(self, path: Path, services: Services, *, run: str) -> None:
        self._services = services
        self._writer = UsageWriter(path, run=run, warn=log.warning)
        self._saved: dict[Service, dict[str, Numbers]] = {}
        """A removed service stays here until its last request has ended."""

    async def run(self, in_use: asyncio.Event) -> None:
        """Save every `INTERVAL` while the gateway is `in_use`, and once after that, until cancelled."""
        while True:
            await in_use.wait()
            self._note_services()  # one may be removed before the first save
            is_behind = True
            while is_behind:
                await asyncio.sleep(INTERVAL)
                was_in_use = in_use.is_set()
                await self.save()
                is_behind = was_in_use or self._writer.failing

    async def catch_up(self) -> None:
        """Save now for a reader of the file, who waits at most `INTERVAL`."""
        if not self._writer.failing:
            with suppress(TimeoutError):
                async with asyncio.timeout(INTERVAL):
                    await self.save()

    async def save(self, *, last: bool = False) -> None:
        """Write what has ended since the previous call."""
        time_slice = TimeSlice()
        self._note_services()
        for service, saved in list(self._saved.items()):
            self._collect(service, saved)
            self._collect_variants(service, saved)
            if service.removed and not service.admission.pending:
                self._saved.pop(service, None)
            await time_slice.pause()
        await self._writer.flush(last=last)

    def _note_services(self) -> None:
        for service in self._services:
            self._saved.setdefault(service, {})

    def _collect(self, service: Service, saved: dict[str, Numbers]) -> None:
        for key, tally in service.limits.tallies().items():
            before = saved.get(key, {})
            if tally.requests == before.get("requests", 0):
                continue
            now, saved[key] = time.time(), key_usage(tally).model_dump()
            added = {name: n - before.get(name, 0) for name, n in saved[key].items() if name not in EXTREMES}
            added |= {"since": now, "longest_wait_seconds": tally.longest_unsaved_wait}
            tally.longest_unsaved_wait = 0.0
            row = RowKey(day_of(now).isoformat(), service.namespace, service.name, key)
            digest = b"" if service.auth.file is None else service.auth.file.unnamed_digest(key)
            self._writer.pending.add("traffic", row, added, digest)
            if added["busy_wait_seconds"]:
                self._writer.pending.add(BUSY_WAITS, row, added, digest)
        for usage in fallback_usage(service):
            label = f"{usage.model} {usage.reason}"  # no key's name has a blank
            if usage.requests != (before := saved.get(label, {})).get("requests", 0):
                now, saved[label] = time.time(), usage.model_dump(exclude={"model", "reason"})
                added = {name: n - before.get(name, 0) for name, n in saved[label].items()}
                row = RowKey(day_of(now).isoformat(), service.namespace, service.name, label)
                self._writer.pending.add(FALLBACKS, row, added | {"since": now})

    def _collect_variants(self, service: Service, saved: dict[str, Numbers]) -> None:
        for variant, tally in service.counts.variants.items():
            label = f" {variant}"  # which no key and no fallback has
            if tally.requests != (before := saved.get(label, {})).get("requests", 0):
                now, saved[label] = time.time(), key_usage(tally).model_dump()
                added = {name: n - before.get(name, 0) for name, n in saved[label].items()}
                row = RowKey(day_of(now).isoformat(), service.namespace, service.name, variant)
                self._writer.pending.add(VARIANTS, row, added | {"since": now})
