"""The document of `/noctaya/usage`."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from noctaya_api._shared.usage.gateway_usage import GatewayUsage, KeyUsage, ServiceUsage

from noctaya_gateway.keys.usage import Tally
from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.services.service import Service


async def report_usage(
    services: Sequence[Service], *, gateway: str, started: datetime, unused: bool
) -> bytes:
    """The document about `services`, serialized one at a time; without `unused`, only those with requests."""
    time_slice, listed = TimeSlice(), []
    for service in services:
        if unused or service.limits.tallies() or service.admission.pending or service.demand.activations:
            entry = _of_service(service, started)
            listed.append(entry.model_dump_json(by_alias=True, exclude_none=True).encode())
            await time_slice.pause()
    empty = GatewayUsage(gateway=gateway, started=started, now=datetime.now(UTC), services=()).to_json()
    return empty.removesuffix(b"]}") + b",".join(listed) + b"]}"


def _of_service(service: Service, started: datetime) -> ServiceUsage:
    admission, idle = service.admission, service.admission.idle_seconds
    tallies = service.limits.tallies()
    return ServiceUsage(
        namespace=service.namespace,
        name=service.name,
        since=max(started, datetime.fromtimestamp(service.models.created, UTC)),
        keys={name: key_usage(tally) for name, tally in tallies.items()},
        renamed={old: new for old, new in service.auth.renamed.items() if old in tallies} or None,
        active=admission.demand + admission.polls,
        idle_seconds=idle and round(idle, 3),
        busy_seconds=round(service.balancer.busy_seconds, 3),
    )


def key_usage(tally: Tally) -> KeyUsage:
    """A snapshot of a tally."""
    return KeyUsage(
        requests=tally.requests,
        input_tokens=tally.input,
        output_tokens=tally.output,
        estimated_input_tokens=tally.estimated_input,
        estimated_output_tokens=tally.estimated_output,
        answers_without_usage=tally.without_usage,
        waited=tally.waited,
        wait_seconds=round(tally.wait_seconds, 3),
        longest_wait_seconds=round(tally.longest_wait, 3),
    )
