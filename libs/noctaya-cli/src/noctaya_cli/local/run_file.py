"""What a `noctaya run` tells other commands on this machine: a file in its directory."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from noctaya_cli.local.control_file import ControlFile
from noctaya_cli.local.display.sentences import describe
from noctaya_cli.local.events import EventKind
from noctaya_cli.local.runs import FILE, RecentEvent, RunningService, RunState, born
from noctaya_cli.local.service_object import object_of, timestamp
from noctaya_cli.local.status import ServiceStatus
from noctaya_cli.views.memory import DeviceMemory

INTERVAL: Final = 0.25
"""Seconds between two looks for something new to write."""
WARNINGS: Final = frozenset({EventKind.WARNING, EventKind.REPLICA_EXITED, EventKind.REPLICA_UNREADY})


class RunFile:
    """Keeps the file of one run up to date. `edits` gives the fields on its models file and its keys."""

    def __init__(
        self,
        directory: Path,
        *,
        url: Callable[[], str],
        statuses: Callable[[], Sequence[ServiceStatus]],
        stopping: Callable[[], bool] = lambda: False,
        operations: str = "",
        memory: Callable[[], tuple[DeviceMemory, ...]] = tuple,
        edits: Callable[[], Mapping[str, Any]] = dict,
    ) -> None:
        self._file = ControlFile(directory / FILE, failed=lambda error: None)
        self._url = url
        self._operations = operations
        self._stopping = stopping
        self._statuses = statuses
        self._memory = memory
        self._edits = edits
        self._dumps: dict[str, tuple[ServiceStatus, dict[str, Any]]] = {}

    async def run(self) -> None:
        """Write what is new until cancelled."""
        written, pid = None, os.getpid()
        began = born(pid)
        while True:
            state = RunState(
                pid=pid,
                born=began,
                url=self._url(),
                services=(),
                stopping=self._stopping(),
                operations=self._operations,
                memory=self._memory(),
                **self._edits(),
            )
            document = state.model_dump() | {"services": self._services()}
            if document != written:
                # A model's path may have bytes that are not UTF-8.
                text = json.dumps(document, ensure_ascii=False).encode(errors="replace").decode()
                self._file.tell(text + "\n")
                written = document
            self._file.retry()
            await asyncio.sleep(INTERVAL)

    def _services(self) -> list[dict[str, Any]]:
        """Dump each service. A service that rests has the same snapshot, which is dumped only once."""
        before, self._dumps = self._dumps, {}
        for status in self._statuses():
            known = before.get(status.name)
            if known is None or known[0] is not status:
                known = status, service_of(status).model_dump()
            self._dumps[status.name] = known
        return [dump for _, dump in self._dumps.values()]


def service_of(status: ServiceStatus) -> RunningService:
    """What others are told of a service."""
    return RunningService(
        namespace=status.namespace,
        name=status.name,
        url=status.url,
        object=object_of(status),
        demand=status.demand,
        pending=status.pending,
        held=status.held,
        needs=status.needs,
        routed=status.routed,
        unreadable_keys=status.unreadable_keys,
        malformed_keys=status.malformed_keys,
        planned_size=status.plan.turns.size if status.plan else None,
        measured_size=status.measured_size,
        vendor=status.plan.turns.vendor if status.plan else "",
        context=status.plan.context if status.plan else None,
        replicas=status.replica_names,
        events=tuple(
            RecentEvent(
                at=timestamp(event.wall),
                reason=event.kind.title().replace("_", ""),
                note=(describe(event) or "").removeprefix(f"{event.kind}: "),
                warning=event.kind in WARNINGS,
            )
            for event in status.events
        ),
    )
