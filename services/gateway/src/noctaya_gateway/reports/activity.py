"""The document of `/noctaya/activity`, from which turns are decided."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from noctaya_api._shared.turns.gateways import Activity, ActivityReport

from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.services.service import Service

SERVICES_PER_STEP: Final = 50
"""Services whose notices are read between two checks of the time slice."""


class _Listings:
    """Directory listings, each made once: far cheaper than opening a thousand files that are not there."""

    def __init__(self) -> None:
        self._names: dict[str, frozenset[str] | None] = {}

    def may_exist(self, path: Path | None) -> bool:
        """False if `path` is known not to exist."""
        if path is None:
            return False
        directory, slash, name = str(path).rpartition("/")
        if (directory := directory + slash) not in self._names:
            try:
                self._names[directory] = frozenset(os.listdir(directory or "."))  # noqa: PTH208  paths are slow
            except OSError:
                self._names[directory] = None
        names = self._names[directory]
        return names is None or name in names


async def report_activity(services: Sequence[Service]) -> bytes:
    """The report on those of `services` that are in use, after each has acted on its current notice."""
    time_slice, found = TimeSlice(), {}
    listings = _Listings() if len(services) > SERVICES_PER_STEP else None
    for index, service in enumerate(services, 1):
        if listings is None or service.turn.notice or listings.may_exist(service.prewarming.path):
            service.turn.look()
        if (activity := activity_of(service)) is not None:
            found[service.key if service.namespace else ""] = activity
        if index % SERVICES_PER_STEP == 0:
            await time_slice.pause()
    return ActivityReport(services=found).model_dump_json(by_alias=True, exclude_none=True).encode()


def activity_of(service: Service) -> Activity | None:
    """The requests of a service; None if it has none, no ready or resident replica and no turn notice."""
    admission, activation = service.admission, service.activation
    retry_expected = activation.awaits_retry
    busy = admission.demand > 0 or retry_expected
    standby = service.standby is not None and service.standby.is_dormant
    if not (busy or standby or service.balancer.ready or service.balancer.withheld or service.turn.notice):
        return None
    return Activity(
        running=admission.demand - len(service.line) + admission.polls,
        waiting=len(service.line),
        retry_expected=retry_expected,
        idle_seconds=None if busy else admission.idle_seconds,
        drained=service.turn.drained,
        standby=standby,
        busy_seconds=round(service.balancer.busy_seconds, 3),
    )
