"""The sums of requests and tokens in `status.usage.traffic`, for the operator and its readers. Pure.

The sums are stored with each gateway's last reading, so adding a reading again changes nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from hashlib import sha256
from typing import Any, Final

from noctaya_api.keep import time_text
from noctaya_api.messages.gateway_usage import GatewayUsage, KeyUsage, ServiceUsage
from noctaya_api.v1alpha1.llmservice_usage import (
    TRAFFIC_GATEWAYS,
    GatewayTraffic,
    TrafficCounts,
    TrafficStatus,
)

from noctaya_service.usage.ledger import CLOCK_JUMP

ABSENT_GATEWAYS: Final = 8
"""Readings kept of gateways that are no longer asked. A service may move back to one that still runs."""
_LARGEST: Final = 2**53
"""Sums stop here, so that no gateway's answer can make the status invalid."""
_ZERO: Final = TrafficCounts()


@dataclass(frozen=True, kw_only=True)
class TrafficReading:
    """One gateway process's counters for one service."""

    id: str
    """Changes whenever the counters begin at 0 again."""
    since: datetime
    """When they did, by the reader's clock."""
    counts: KeyUsage


def reading_of(page: GatewayUsage, entry: ServiceUsage, now: datetime) -> TrafficReading:
    """The reading in an entry of a page that was fetched at `now`. Raises OverflowError for absurd times."""
    name = sha256(f"{page.gateway} {entry.since.isoformat()}".encode()).hexdigest()[:12]
    return TrafficReading(id=name, since=now - (page.now - entry.since), counts=entry.total)


def creation_time(service: Mapping[str, Any]) -> datetime:
    """When an LLMService was created; long ago if it does not say."""
    return datetime.fromisoformat(service["metadata"].get("creationTimestamp") or "1970-01-01T00:00:00Z")


def is_inherited(stored: TrafficStatus | None, reading: TrafficReading, created: datetime) -> bool:
    """Whether this is the first reading of counters that began under a deleted service of the same name."""
    return reading.since < created - CLOCK_JUMP and reading.id not in _marks(stored)


def sums(stored: TrafficStatus | None, readings: Iterable[TrafficReading], created: datetime) -> KeyUsage:
    """The stored sums of a service that was `created` then, plus what the readings have beyond them."""
    total, marks = KeyUsage(**vars(stored.total if stored else _ZERO)), _marks(stored)
    for reading in readings:
        if not is_inherited(stored, reading, created):
            mark = marks.get(reading.id, _ZERO)
            added = {name: max(0, count - getattr(mark, name)) for name, count in _bounded(reading.counts)}
            total += KeyUsage(**added | {"longest_wait_seconds": _new_longest_wait(reading.counts, mark)})
    return total


def unrecorded(
    stored: TrafficStatus | None, readings: Iterable[TrafficReading], created: datetime
) -> list[TrafficReading]:
    """The readings that would change the status. Gateways for which it has no room are left out."""
    marks = _marks(stored)
    fitting = sorted(readings, key=lambda reading: reading.id not in marks)[:TRAFFIC_GATEWAYS]
    return [
        reading
        for reading in fitting
        # All counters move only when a request ends.
        if min(reading.counts.requests, _LARGEST) > marks.get(reading.id, _ZERO).requests
        or is_inherited(stored, reading, created)
    ]


def record_traffic(
    stored: TrafficStatus | None, readings: Sequence[TrafficReading], created: datetime, *, complete: bool
) -> TrafficStatus | None:
    """The status with these readings; `complete` if every gateway of the service has given one."""
    if not (new := unrecorded(stored, readings, created)):
        return stored
    marks = _marks(stored) | {reading.id: _bounded(reading.counts) for reading in new}
    present = [reading.id for reading in readings if reading.id in marks]
    absent = [name for name in marks if name not in present][: ABSENT_GATEWAYS if complete else None]
    return TrafficStatus(
        since=stored.since if stored else time_text(max(created, min(each.since for each in readings))),
        total=_bounded(sums(stored, new, created)),
        gateways=[
            GatewayTraffic(id=name, counted=marks[name]) for name in (present + absent)[:TRAFFIC_GATEWAYS]
        ],
    )


def _marks(stored: TrafficStatus | None) -> dict[str, TrafficCounts]:
    return {gateway.id: gateway.counted for gateway in stored.gateways} if stored else {}


def _new_longest_wait(counts: KeyUsage, mark: TrafficCounts) -> float:
    return counts.longest_wait_seconds if counts.longest_wait_seconds > mark.longest_wait_seconds else 0.0


def _bounded(counts: KeyUsage) -> TrafficCounts:
    return TrafficCounts(**{name: round(min(count, _LARGEST), 3) for name, count in counts})
