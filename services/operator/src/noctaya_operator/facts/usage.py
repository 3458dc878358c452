"""What the gateways and nodes say about a service's use of accelerators, and which of it the ledger lacks."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.gateway_services import ListedService
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_service.usage.ledger import WRITE_INTERVAL
from noctaya_service.usage.traffic import TrafficReading, is_inherited, unrecorded

from noctaya_operator.kube.objects import Object, annotations_of, key_of
from noctaya_operator.kube.pods import node_of
from noctaya_operator.render.standby import has_standby_label
from noctaya_operator.room.shared_card import requested_memory
from noctaya_operator.room.shares import shares_of
from noctaya_operator.watched import engines

LEDGER_INTERVAL: Final = timedelta(seconds=WRITE_INTERVAL)
SHARED_SUFFIX: Final = ".shared"


@dataclass(frozen=True, kw_only=True)
class BusyReading(TrafficReading):
    """A reading with the replica-seconds in which the gateway had a request of the service."""

    busy_seconds: float
    last_request: datetime | None


@dataclass(frozen=True, kw_only=True)
class UsageFacts:
    """The facts for the ledger of accelerator time. The defaults describe a service that has none yet."""

    remembered: UsageStatus | None = None
    """The ledger of the last pass, for a CRD that has no field for it."""
    now: datetime | None = None
    """The ledger's time, which does not jump with the wall clock."""
    jumped_to: datetime | None = None
    """The wall clock's time, if it has jumped away from the ledger's."""
    nodes: Mapping[str, Object] = field(default_factory=dict)
    """Those of the service's accelerators, as far as they can be read."""
    claimed: Mapping[str, Sequence[tuple[str, float | None]]] = field(default_factory=dict)
    """By Pod name: the devices of its claim, each with the part that it has, as far as they can be read."""
    neighbours: Mapping[str, int] = field(default_factory=dict)
    """The number of engines in each `sharing_group` of the service's Pods."""
    time_sliced: frozenset[str] = frozenset()
    """The runtimes of its Pods that declare their resource to be time-sliced."""
    readings: Sequence[BusyReading] = ()
    health: Sequence[ListedService] | None = None
    """What the same gateways say about the health of running replicas."""
    has_all_gateways: bool = False
    """Whether `health` has each gateway that may have a request at a replica."""
    all_answered: bool = False
    """Whether there is a reading of every gateway."""
    final: frozenset[str] = frozenset()
    """The ids of the readings that no other will follow: the gateway has ended, or the service sleeps."""
    last_round: bool = False
    """Whether the readings were taken after the last replica had gone or fallen asleep."""
    quiet_until: datetime | None = None
    """Up to when metrics may have shown the awake replicas as idle."""

    resumed: bool = False
    """Whether the ledger is an earlier operator's, so that Pods may have come and gone unseen."""
    watched_until: datetime | None = None
    """When the lease of that operator ended, if it had one."""
    awaits_gateways: bool = False
    """Whether the ledger stays as it is until the gateways have been asked about that time."""
    activations: Sequence[ListedActivation] = ()
    """What they list of that time."""


def has_traffic(usage: UsageStatus, readings: Iterable[BusyReading]) -> bool:
    """Whether requests have added busy time that the ledger lacks. Health checks alone are no traffic."""
    counted, recent = counted_seconds(usage), datetime.fromisoformat(usage.as_of) - LEDGER_INTERVAL
    return any(
        reading.busy_seconds > counted.get(reading.id, 0.0)
        and reading.last_request is not None
        and reading.last_request > recent
        for reading in readings
    )


def write_due(usage: UsageStatus, now: datetime) -> bool:
    """Whether the ledger is old enough to be written for busy time alone."""
    return now >= datetime.fromisoformat(usage.as_of) + LEDGER_INTERVAL


def counts_due(
    usage: UsageStatus,
    readings: Iterable[BusyReading],
    *,
    final: Container[str],
    created: datetime,
    now: datetime,
) -> bool:
    """Whether to write the ledger for requests and tokens alone. `final` is as in `UsageFacts`."""
    return any(
        write_due(usage, now) or reading.id in final or is_inherited(usage.traffic, reading, created)
        for reading in unrecorded(usage.traffic, readings, created)
    )


def placed(pods: Sequence[Object]) -> list[Object]:
    """Those of the engines' Pods that have a node."""
    return [pod for pod in engines(pods) if node_of([pod])]


def sharing_group(pod: Object) -> str:
    """A name that a cached Pod has in common with all that may share its device; empty if it shares none."""
    if not placed([pod]):
        return ""
    spec = pod["spec"]
    if resource := next(iter(spec.get("devices") or ()), ""):
        has_fraction = shares_of(annotations_of(pod)) or requested_memory(pod)
        shared = resource.endswith(SHARED_SUFFIX) or has_standby_label(pod) or has_fraction
        return f"{resource} on {node_of([pod])}" if shared else ""
    claim = next(filter(None, (entry.get("resourceClaimName") for entry in resource_claims(pod))), "")
    return claim and f"claim {key_of(pod).namespace}/{claim}"


def resource_claims(pod: Object) -> list[Object]:
    """List the claims for devices of a Pod or a template."""
    return list((pod.get("spec") or {}).get("resourceClaims") or ())


def counted_seconds(usage: UsageStatus) -> dict[str, float]:
    """Map each gateway to its busy seconds that the ledger has."""
    return {gateway.id: gateway.busy_seconds for gateway in usage.gateways}
