"""The file in a run's directory from which other commands on this machine read its state."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from noctaya_cli.local.directory.machine import ControlFile
from noctaya_cli.local.directory.runs import FILE, RunState, born
from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.report.status import ServiceStatus

INTERVAL: Final = 0.25
"""Seconds between two looks for something new to write, while things change."""
SERVICES_PER_SECOND: Final = 400
"""The most that are described anew. At a start, each of them changes several times within seconds."""


class RunFile:
    """Keeps the file of one run up to date. `fields` gives those of `RunState` that concern the whole run."""

    def __init__(
        self,
        directory: Path,
        *,
        statuses: Callable[[], Sequence[ServiceStatus]],
        fields: Callable[[], Mapping[str, Any]],
    ) -> None:
        self._file = ControlFile(directory / FILE, failed=lambda error: None)
        self._statuses = statuses
        self._fields = fields
        self._dumps: dict[str, tuple[ServiceStatus, dict[str, Any]]] = {}
        self._renewed = 0
        """How many of them the last look has made."""

    async def run(self, changes: Changes) -> None:
        """Write what is new until cancelled."""
        written, pid = None, os.getpid()
        began = born(pid)
        while True:
            state = RunState(pid=pid, born=began, services=(), **self._fields())
            document = state.model_dump() | {"services": self._services()}
            if document != written:
                # A model's path may have bytes that are not UTF-8.
                text = json.dumps(document, ensure_ascii=False).encode(errors="replace").decode()
                self._file.tell(text + "\n")
                written = document
            self._file.retry()
            if not self._file.is_written:
                changes.note()
            await changes.wait(at_least=max(INTERVAL, self._renewed / SERVICES_PER_SECOND))

    def _services(self) -> list[dict[str, Any]]:
        """Dump each service. A service that rests has the same snapshot, which is dumped only once."""
        before, self._dumps = self._dumps, {}
        self._renewed = 0
        for status in self._statuses():
            known = before.get(status.plan.name)
            if known is None or known[0] is not status:
                known = status, status.published.model_dump()
                self._renewed += 1
            self._dumps[status.plan.name] = known
        return [dump for _, dump in self._dumps.values()]
