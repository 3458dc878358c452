"""The usage of the services of one place as plain data, and its JSON form. None always means unknown."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from typing import Any, Final, NamedTuple

from noctaya_api.messages.gateway_usage import KeyUsage
from noctaya_service.usage.ledger import STATES
from pydantic.alias_generators import to_camel

NO_ENGINE: Final = "none"
"""The unit of a remote model's hours, which are all 0."""
_OF_VARIANTS: Final = (
    *("since", "allSince", "partial", "requests"),
    *("inputTokens", "outputTokens", "estimatedInputTokens", "estimatedOutputTokens"),
)


@dataclass(frozen=True, kw_only=True)
class Hours:
    """What `status.usage` says of the time from `since` to the report's `now`."""

    since: datetime
    unit: str
    """`accelerator`, `replica` for a service without a counted one, or NO_ENGINE."""
    by_state: Mapping[str, float]
    """Hours in each of `STATES`."""
    saved: float
    """Hours that keeping the service on would have taken more."""
    starts: int
    wakes: int
    accelerator_waits: int
    accelerator_wait_seconds: float

    @property
    def held(self) -> float:
        """Hours in all states."""
        return sum(self.by_state.values())

    def __add__(self, other: Hours) -> Hours:
        """The hours of two services with one unit."""
        return Hours(
            since=min(self.since, other.since),
            unit=self.unit,
            by_state={state: self.by_state[state] + other.by_state[state] for state in STATES},
            saved=self.saved + other.saved,
            starts=self.starts + other.starts,
            wakes=self.wakes + other.wakes,
            accelerator_waits=self.accelerator_waits + other.accelerator_waits,
            accelerator_wait_seconds=self.accelerator_wait_seconds + other.accelerator_wait_seconds,
        )


@dataclass(frozen=True, kw_only=True)
class Traffic:
    """What gateway replicas have counted, each from its own start to the report's `now`."""

    since: datetime
    """When the first of them began to count."""
    all_since: datetime
    """When the last of them began."""
    partial: bool = False
    """Whether a replica could not be read, so that the numbers are lower bounds."""
    counts: KeyUsage = field(default_factory=KeyUsage)

    def __add__(self, other: Traffic) -> Traffic:
        """The traffic of both."""
        return Traffic(
            since=min(self.since, other.since),
            all_since=max(self.all_since, other.all_since),
            partial=self.partial or other.partial,
            counts=self.counts + other.counts,
        )


@dataclass(frozen=True, kw_only=True)
class ServiceRow:
    """The usage of one service."""

    namespace: str
    name: str
    hours: Hours | None
    traffic: Traffic | None
    keys: Mapping[str, Traffic] = field(default_factory=dict)
    """By key name; the empty name stands for requests without a key."""
    variants: Mapping[str, Traffic] = field(default_factory=dict)
    """The part of `traffic` that was for each variant. Only its requests and tokens are kept."""


@dataclass(frozen=True, kw_only=True)
class KeyRow:
    """The usage of one key name at all services of a namespace."""

    namespace: str
    name: str
    services: tuple[str, ...]
    traffic: Traffic


class FallbackRow(NamedTuple):
    """What a fallback has answered in place of a model, for one reason; a part of its own row."""

    day: str
    """Empty for the whole period."""
    namespace: str
    model: str
    fallback: str
    reason: str
    requests: int
    input_tokens: int
    """With estimates, like `output_tokens`."""
    output_tokens: int


@dataclass(frozen=True, kw_only=True)
class Span:
    """A time in which a service held an accelerator in one state, or waited for one."""

    namespace: str
    service: str
    state: str
    """`waiting`, `starting`, `awake` or `standby`."""
    start: datetime
    end: datetime | None
    """None while it goes on."""
    accelerators: float = 0.0
    """How many it held; a share counts as its part."""


@dataclass(frozen=True, kw_only=True)
class Timeline:
    """The recent spans of one accelerator, the oldest first. `node` and `device` are empty where unknown."""

    node: str
    device: str
    spans: tuple[Span, ...]


@dataclass(frozen=True, kw_only=True)
class UsageReport:
    """Everything that `noctaya usage` shows."""

    now: datetime
    services: tuple[ServiceRow, ...]
    keys: tuple[KeyRow, ...] = ()
    accelerators: tuple[Timeline, ...] = ()
    notes: tuple[str, ...] = ()
    """What could not be read, and what the numbers therefore lack."""
    first_day: date | None = None
    """The local date before which usage is left out."""
    days: tuple[tuple[str, ServiceRow], ...] = ()
    """With `first_day`, the rows of each date, the oldest first."""
    fallbacks: tuple[FallbackRow, ...] = ()


def merged(reports: Sequence[UsageReport]) -> UsageReport:
    """The rows of several runs, one after the other."""
    return UsageReport(
        now=max(each.now for each in reports),
        services=tuple(row for each in reports for row in each.services),
        keys=tuple(row for each in reports for row in each.keys),
        accelerators=tuple(row for each in reports for row in each.accelerators),
        notes=tuple(note for each in reports for note in each.notes),
        days=tuple(row for each in reports for row in each.days),
        fallbacks=tuple(row for each in reports for row in each.fallbacks),
    )


def json_of(report: UsageReport) -> dict[str, Any]:
    """The report for programs."""
    return {
        "now": time_text(report.now),
        "services": list(map(_service, report.services)),
        "days": [{"day": day, **_service(row)} for day, row in report.days],
        "keys": [
            {
                "namespace": row.namespace,
                "name": row.name,
                "services": list(row.services),
                "traffic": traffic_json(row.traffic),
            }
            for row in report.keys
        ],
        "fallbacks": [
            {to_camel(name): value for name, value in row._asdict().items()} | {"day": row.day or None}
            for row in report.fallbacks
        ],
        "accelerators": [
            {"node": each.node or None, "device": each.device or None, "spans": list(map(_span, each.spans))}
            for each in report.accelerators
        ],
        "notes": list(report.notes),
    }


def hours_json(hours: Hours) -> dict[str, Any]:
    """One group of hours with its period."""
    return {
        "since": time_text(hours.since),
        "unit": hours.unit,
        **{state: round(hours.by_state[state], 6) for state in STATES},
        "held": round(hours.held, 6),
        "saved": round(hours.saved, 6),
        "starts": hours.starts,
        "wakes": hours.wakes,
        "acceleratorWaits": hours.accelerator_waits,
        "acceleratorWaitSeconds": round(hours.accelerator_wait_seconds, 3),
    }


def traffic_json(traffic: Traffic) -> dict[str, Any]:
    """One group of the gateways' counts with its period."""
    return {
        "since": time_text(traffic.since),
        "allSince": time_text(traffic.all_since),
        "partial": traffic.partial,
        "requests": traffic.counts.requests,
        "inputTokens": traffic.counts.input_tokens,
        "outputTokens": traffic.counts.output_tokens,
        "estimatedInputTokens": traffic.counts.estimated_input_tokens,
        "estimatedOutputTokens": traffic.counts.estimated_output_tokens,
        "answersWithoutUsage": traffic.counts.answers_without_usage,
        "waited": traffic.counts.waited,
        "waitSeconds": round(traffic.counts.wait_seconds, 3),
        "longestWaitSeconds": round(traffic.counts.longest_wait_seconds, 3),
        "busyWaited": traffic.counts.busy_waited,
        "busyWaitSeconds": round(traffic.counts.busy_wait_seconds, 3),
    }


def time_text(moment: datetime) -> str:
    """RFC 3339 in UTC, with milliseconds."""
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def variant_json(traffic: Traffic) -> dict[str, Any]:
    """The counts that are kept for a variant."""
    return {name: value for name, value in traffic_json(traffic).items() if name in _OF_VARIANTS}


def _service(row: ServiceRow) -> dict[str, Any]:
    variants = [{"name": name, "traffic": variant_json(each)} for name, each in row.variants.items()]
    return {
        "namespace": row.namespace,
        "name": row.name,
        "hours": row.hours and hours_json(row.hours),
        "traffic": row.traffic and traffic_json(row.traffic),
        "keys": [{"name": name, "traffic": traffic_json(each)} for name, each in row.keys.items()],
        **({"variants": variants} if variants else {}),
    }


def _span(span: Span) -> dict[str, Any]:
    return {
        "namespace": span.namespace,
        "service": span.service,
        "state": span.state,
        "from": time_text(span.start),
        "until": span.end and time_text(span.end),
        "accelerators": span.accelerators,
    }
