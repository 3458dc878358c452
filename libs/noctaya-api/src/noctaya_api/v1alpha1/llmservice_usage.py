"""`status.usage` of an LLMService: the time for which it held accelerators, its history, and its traffic."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final

from pydantic import Field

from noctaya_api.v1alpha1.base import LIST_TYPE, KubeModel
from noctaya_api.v1alpha1.scalars import Int64, Timestamp

HISTORY_SPANS: Final = 40
"""Spans in the history: a dozen starts or more, in some 5 KB of an object."""
COUNTED_GATEWAYS: Final = 32
"""Gateways whose readings the status remembers."""
TRAFFIC_GATEWAYS: Final = 2 * COUNTED_GATEWAYS
"""The same for requests and tokens, with room for the old and the new Pods of a rollout."""

_Amount = Annotated[float, Field(ge=0, allow_inf_nan=False)]
_Count = Annotated[Int64, Field(ge=0)]


def _empty(value: object) -> bool:
    return not (any(vars(value).values()) if isinstance(value, KubeModel) else value)


class UsageAmounts(KubeModel):
    """An amount for each state of a replica, and the saving. Zeros are absent."""

    starting: _Amount = Field(
        default_factory=float,
        exclude_if=_empty,
        description="Placed and not ready: pulling, loading or waking.",
    )
    serving: _Amount = Field(
        default_factory=float, exclude_if=_empty, description="Awake with a request running."
    )
    idle: _Amount = Field(
        default_factory=float, exclude_if=_empty, description="Awake or stopping, without a request."
    )
    standby: _Amount = Field(
        default_factory=float,
        exclude_if=_empty,
        description="On standby: the engine runs, but its weights are in host memory.",
    )
    saved: _Amount = Field(
        default_factory=float,
        exclude_if=_empty,
        description="The further time that the service would have held if it had always been on.",
    )

    @property
    def held(self) -> float:
        """The sum of the four states."""
        return self.starting + self.serving + self.idle + self.standby


class SpanState(StrEnum):
    """What replicas did during a span."""

    WAITING = "Waiting"
    STARTING = "Starting"
    AWAKE = "Awake"
    STANDBY = "Standby"


class UsageSpan(KubeModel):
    """A time in which replicas held accelerators in one state and place, or waited for some."""

    start: Timestamp = Field(alias="from", description="When it began.")
    until: Timestamp | None = Field(default=None, description="When it ended; absent while it lasts.")
    state: SpanState = Field(description="Awake covers serving, idle and stopping.")
    node: str | None = Field(default=None, description="Node of the replicas, if they have one.")
    device: str | None = Field(default=None, description="Id of the accelerator where it is known, or cpu.")
    accelerators: _Amount = Field(
        default_factory=float, exclude_if=_empty, description="Accelerators held; a share counts as its part."
    )


class CountedGateway(KubeModel):
    """How much of one gateway's busy time is counted already."""

    id: str = Field(description="Identifies the gateway's process.")
    busy_seconds: _Amount = Field(description="Its counter for this service.")


class TrafficCounts(KubeModel):
    """Requests and tokens of all keys together. Zeros are absent."""

    requests: _Count = Field(default_factory=int, exclude_if=_empty, description="Ended requests.")
    input_tokens: _Count = Field(default_factory=int, exclude_if=_empty, description="Tokens of prompts.")
    output_tokens: _Count = Field(default_factory=int, exclude_if=_empty, description="Tokens of answers.")
    estimated_input_tokens: _Count = Field(
        default_factory=int,
        exclude_if=_empty,
        description="Estimated input tokens that the engine did not report.",
    )
    estimated_output_tokens: _Count = Field(
        default_factory=int,
        exclude_if=_empty,
        description="Estimated output tokens that the engine did not report.",
    )
    answers_without_usage: _Count = Field(
        default_factory=int, exclude_if=_empty, description="Answers without final numbers."
    )
    waited: _Count = Field(
        default_factory=int,
        exclude_if=_empty,
        description="Requests that waited for a start or at a busy model.",
    )
    wait_seconds: _Amount = Field(
        default_factory=float, exclude_if=_empty, description="The sum of their waits."
    )
    longest_wait_seconds: _Amount = Field(
        default_factory=float, exclude_if=_empty, description="The longest wait."
    )
    busy_waited: _Count = Field(
        default_factory=int, exclude_if=_empty, description="The part of `waited` that needed no start."
    )
    busy_wait_seconds: _Amount = Field(
        default_factory=float, exclude_if=_empty, description="The part of `waitSeconds` at a busy model."
    )


class GatewayTraffic(KubeModel):
    """How much of one gateway's traffic is counted already."""

    id: str = Field(description="Identifies the gateway's process.")
    counted: TrafficCounts = Field(description="Its counters for this service.")


class TrafficStatus(KubeModel):
    """The requests and tokens of the service at all its gateways, also those that have ended."""

    since: Timestamp = Field(description="When counting began.")
    total: TrafficCounts = Field(description="The sums.")
    gateways: Annotated[list[GatewayTraffic], Field(max_length=TRAFFIC_GATEWAYS)] = Field(
        description="Each gateway's counters when they were last read. What a gateway has counted since "
        "is not in the sums yet.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )


class UsageStatus(KubeModel):
    """What the service has held up to `asOf`. The totals at a later time are the seconds here, plus the
    rates times the seconds since `asOf`."""

    since: Timestamp = Field(description="When counting began.")
    as_of: Timestamp = Field(description="The time up to which the seconds are counted.")
    accelerator_seconds: UsageAmounts = Field(
        default_factory=UsageAmounts,
        exclude_if=_empty,
        description="Accelerator-seconds; a share of a device counts as its part.",
    )
    accelerators: UsageAmounts = Field(
        default_factory=UsageAmounts,
        exclude_if=_empty,
        description="How much each of acceleratorSeconds grows per second after asOf. Awake replicas "
        "count as idle here.",
    )
    replica_seconds: UsageAmounts = Field(
        default_factory=UsageAmounts, exclude_if=_empty, description="Replica-seconds, also on CPUs."
    )
    replicas: UsageAmounts = Field(
        default_factory=UsageAmounts,
        exclude_if=_empty,
        description="How much each of replicaSeconds grows per second after asOf.",
    )
    share: _Amount | None = Field(
        default=None,
        description="The fraction of a device that one unit of the accelerator resource stands for, as "
        "last seen on a node.",
    )
    starts: _Count = Field(default_factory=int, exclude_if=_empty, description="Cold starts that succeeded.")
    wakes: _Count = Field(
        default_factory=int, exclude_if=_empty, description="Wakes from standby that succeeded."
    )
    waits: _Count = Field(
        default_factory=int, exclude_if=_empty, description="Times that the service waited for accelerators."
    )
    wait_seconds: _Amount = Field(
        default_factory=float,
        exclude_if=_empty,
        description="Total time that the service waited for accelerators.",
    )
    history: Annotated[list[UsageSpan], Field(max_length=HISTORY_SPANS)] = Field(
        default_factory=list,
        exclude_if=_empty,
        description="The latest periods in which the service held or waited for accelerators, oldest first.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
    gateways: Annotated[list[CountedGateway], Field(max_length=COUNTED_GATEWAYS)] = Field(
        default_factory=list,
        exclude_if=_empty,
        description="The gateways' counters at asOf. A restarted operator continues counting from them.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
    traffic: TrafficStatus | None = Field(
        default=None, description="Requests and tokens; absent before the first request."
    )
