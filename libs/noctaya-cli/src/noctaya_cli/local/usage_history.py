"""Saves a run's hours and starts to the usage file. Its gateway saves requests and tokens there itself."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api._shared.usage.database import FILE_NAME, Rates, RowKey, day_of
from noctaya_api._shared.usage.writer import UsageWriter
from noctaya_api.v1alpha1.llmservice_usage import SpanState, UsageStatus

from noctaya_cli.local.events import RUN, EventKind, EventLog

RETRY_INTERVAL: Final = 1.0


class UsageHistory:
    """Turns the changes of ledgers into rows by day."""

    def __init__(self, writer: UsageWriter) -> None:
        self._writer = writer
        self._changed = asyncio.Event()

    def add(self, service: tuple[str, str], before: UsageStatus, after: UsageStatus) -> None:
        """Add the time between two successive states of a ledger."""
        rates, end = _rates(before), datetime.fromisoformat(after.as_of).timestamp()
        old, new = (
            each.replica_seconds if rates.unit == "replica" else each.accelerator_seconds
            for each in (before, after)
        )
        at_end = {
            "since": end,
            "serving": new.serving - old.serving,
            "idle": old.serving - new.serving,  # the rates count all time awake as idle
            "starts": after.starts - before.starts,
            "wakes": after.wakes - before.wakes,
            "waits": after.waits - before.waits,
        }
        for day, numbers in (*rates.by_day(end), (day_of(end).isoformat(), at_end)):
            self._writer.pending.add("time", RowKey(day, *service, rates.unit), numbers)

    def set_rates(self, service: tuple[str, str], usage: UsageStatus | None) -> None:
        """Save the rates from which readers compute the time after `usage`; None ends that time."""
        self._writer.pending.rates[service] = None if usage is None else _rates(usage)
        self._changed.set()

    async def run(self) -> None:
        """Write after each change until cancelled."""
        while True:
            await (asyncio.sleep(RETRY_INTERVAL) if self._writer.failing else self._changed.wait())
            self._changed.clear()
            await self._writer.flush()


@asynccontextmanager
async def usage_history(directory: Path, events: EventLog) -> AsyncIterator[UsageHistory]:
    """The history of the run in `directory`, written in the background and at the end."""

    def warn(text: str) -> None:
        events.emit(EventKind.WARNING, {"text": text}, service=RUN)

    writer = UsageWriter(directory.parent / FILE_NAME, run=directory.name, warn=warn)
    history = UsageHistory(writer)
    writing = asyncio.create_task(history.run())
    try:
        yield history
    finally:
        writing.cancel()
        await asyncio.wait({writing})
        await writer.flush()


def usage_settings(directory: Path) -> dict[str, str]:
    """The gateway's variables. With the run's name it records the end of a run that was killed."""
    return {names.ENV_USAGE_DATABASE: str(directory.parent / FILE_NAME), names.ENV_GATEWAY_ID: directory.name}


def _rates(usage: UsageStatus) -> Rates:
    counted = any(vars(usage.accelerators).values())
    waits = any(span.until is None and span.state is SpanState.WAITING for span in usage.history)
    return Rates(
        unit="accelerator" if counted else "replica",
        since=datetime.fromisoformat(usage.as_of).timestamp(),
        per_second={**vars(usage.accelerators if counted else usage.replicas), "wait_seconds": float(waits)},
    )
