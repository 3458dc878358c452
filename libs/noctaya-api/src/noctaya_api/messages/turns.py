"""The turn notice that gateways receive, and the activity report that they return.

The notice travels in a service's `PREWARMING_FILE`. The report is the body of `GET /noctaya/activity`.
"""

from __future__ import annotations

import json
from typing import Annotated, Final, Literal

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from noctaya_api.turn_limits import RENEW_SECONDS

STALE_SECONDS: Final = 3 * RENEW_SECONDS
"""A notice that has not changed for this long holds no request and extends no timeout: its writer is gone."""

Count = Annotated[int, Field(ge=0)]


class _Message(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, validate_by_name=True, frozen=True)


class Drain(_Message):
    """The order to send no new requests to some replicas of a service."""

    id: str = Field(description="Names the turn; the gateway's report repeats it.")
    replicas: tuple[str, ...] = Field(
        default=(),
        description="Each a host, as in LEAVING_REPLICAS_FILE, or host:port; empty for all replicas.",
    )
    expired: bool = Field(default=False, description="Whether answers that still run there are to be ended.")
    stop: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="Whether this is a stop on request, which also ends a start that no client waits for.",
    )


class TurnNotice(_Message):
    """A service is yielding its accelerators, or is waiting for some or for a node."""

    state: Literal["turn"] = "turn"
    message: str = Field(description="For whom and why, in words that clients may see.")
    expected_at: AwareDatetime | None = Field(
        default=None, description="When the service is expected to answer again; absent if unknown."
    )
    queued: bool = Field(
        default=True,
        description="Whether the service will get a turn. Time in the queue does not count against "
        "activationTimeout.",
    )
    node: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="Whether the service waits for a node that is being added.",
    )
    download: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="Whether the service waits for the download in a replica's own Pod.",
    )
    update: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="Whether a new revision starts, and the last good one takes its place if it fails.",
    )
    drain: Drain | None = Field(default=None, description="Present while the service yields.")
    renewal: Count = Field(default=0, description="Changes once a minute, to show that the writer is alive.")

    def text(self) -> str:
        """The contents of the file."""
        return json.dumps(self.model_dump(mode="json", by_alias=True, exclude_none=True), ensure_ascii=False)


class Activity(_Message):
    """The requests of one service at one gateway."""

    running: Count = Field(default=0, description="Requests at a replica that keep the model awake.")
    waiting: Count = Field(default=0, description="Requests held until a replica takes them.")
    retry_expected: bool = Field(
        default=False, description="Whether a client got a Retry-After and may still come back."
    )
    idle_seconds: Annotated[float, Field(ge=0, allow_inf_nan=False)] | None = Field(
        default=None, description="Time since the last request ended; absent while busy, or if none came."
    )
    drained: str | None = Field(
        default=None,
        description="The id of the turn whose replicas get no new requests here and have no answer running.",
    )
    standby: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="Whether a replica is resident and its engine is not awake.",
    )
    busy_seconds: Annotated[float, Field(ge=0, allow_inf_nan=False)] | None = Field(
        default=None,
        description="Replica-seconds in which this gateway had a request running. A counter that begins at 0 "
        "when the gateway begins to serve the service; absent at gateways of earlier releases.",
    )

    @property
    def wanted(self) -> bool:
        """Whether a client waits for a replica."""
        return self.waiting > 0 or self.retry_expected

    @property
    def busy(self) -> bool:
        """Whether a request is running, waiting or expected."""
        return self.running > 0 or self.wanted


class ActivityReport(_Message):
    """The services of a gateway that have requests, a ready or resident replica, or a turn notice."""

    services: dict[str, Activity] = Field(
        description="By NAMESPACE/NAME. A gateway for a single service uses the empty name."
    )
