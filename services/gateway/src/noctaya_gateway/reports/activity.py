"""The document of `/noctaya/activity`, from which turns are decided."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from noctaya_api.turns._gateways import Activity, ActivityReport

from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.services.service import Service

SERVICES_PER_STEP: Final = 50
"""Services whose notices are read between two checks of the time slice."""


async def report_activity(services: Sequence[Service]) -> bytes:
    """The report on those of `services` that are in use, after each has acted on its current notice."""
    time_slice, found = TimeSlice(), {}
    for index, service in enumerate(services, 1):
        service.turn.look()
        if (activity := activity_of(service)) is not None:
            found[service.key if service.namespace else ""] = activity
        if index % SERVICES_PER_STEP == 0:
            await time_slice.pause()
    return ActivityReport(services=found).model_dump_json(by_alias=True, exclude_none=True).encode()


def activity_of(service: Service) -> Activity | None:
    """The requests of a service; None if it has none, no ready replica and no turn notice."""
    admission, retry_expected = service.admission, service.activation.retry_expected
    busy = admission.demand > 0 or retry_expected
    if not (busy or service.balancer.ready or service.balancer.withheld or service.turn.notice):
        return None
    return Activity(
        running=admission.demand - len(service.line),
        waiting=len(service.line),
        retry_expected=retry_expected,
        idle_seconds=None if busy else admission.idle_seconds,
        drained=service.turn.drained,
    )
