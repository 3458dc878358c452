"""The notice that asks gateways to prove a revision with a test request, and the report that they return.

The notice is a file beside a service's `RUNNING_REPLICAS_FILE`. No setting names it, because a gateway of an
earlier release would refuse a document with that setting. The report is part of `GET /noctaya/services`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from noctaya_api.v1alpha1.task import Task

FILE_SUFFIX: Final = "-probe"
"""Turns the name of the file of running replicas into that of the notice."""
BROKEN: Final = 0
"""Stands for the status of a response that did not come, or not to its end."""


class _Message(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, validate_by_name=True, frozen=True)


class Mode(StrEnum):
    """What a probe means for clients' requests."""

    PROVE = "prove"
    """A replica gets none unless it passes."""
    PROVE_OR_SERVE = "proveOrServe"
    """The same, but a replica that has failed gets them while no other is ready."""
    COMPARE = "compare"
    """A replica serves before and after its probe, whatever the outcome."""
    WATCH = "watch"
    """No probe is sent, and only a client's answer is reported."""


class Replica(_Message):
    """A replica of the revision in question."""

    id: str = Field(description="Tells it from others that have had its address, as a Pod's UID does.")
    host: str
    port: Annotated[int, Field(ge=1, le=65535)]
    ready: bool = Field(default=False, description="Whether the writer of the notice has found it ready.")


class ProbeNotice(_Message):
    """Which replicas of a service are to be probed, and which may serve meanwhile."""

    id: str = Field(default="", description="Names the question; another id voids all findings.")
    mode: Mode = Mode.WATCH
    model: str = Field(default="", description="The main name that this revision serves.")
    task: Task | None = None
    baseline: tuple[str, ...] = Field(
        default=(), description="The paths at which the last good revision is known to have answered."
    )
    hold_seconds: Annotated[float, Field(ge=0, allow_inf_nan=False)] = Field(
        default=0, description="How long a probe without an outcome may keep requests waiting."
    )
    replicas: tuple[Replica, ...] = ()
    proven: tuple[str, ...] = Field(default=(), description="Replicas that need no probe: host or host:port.")
    barred: dict[str, str] = Field(
        default_factory=dict, description="Replicas of a revision that was given up: host or host:port by id."
    )
    closed: dict[str, str] = Field(
        default_factory=dict,
        description="Replicas that get no new requests until they answer: a suspicion's id by host:port.",
    )

    def text(self) -> str:
        """The contents of the file."""
        return self.model_dump_json(by_alias=True, exclude_defaults=True)


class Outcome(StrEnum):
    """What has become of the probe of one replica."""

    PENDING = "pending"
    ANSWERED = "answered"
    REFUSED = "refused"
    FAILED = "failed"
    SKIPPED = "skipped"
    """The replica is ready, but has been busy or asleep whenever the probe was to be sent."""


class Finding(_Message):
    """What one gateway knows of one replica."""

    outcome: Outcome = Outcome.PENDING
    status: int | None = Field(default=None, description="The HTTP status behind the outcome, or BROKEN.")
    path: str = Field(default="", description="Where the probe got its answer.")
    missed: str = Field(
        default="", description="The path of the baseline, if only that has failed the probe."
    )


class ProbeReport(_Message):
    """A gateway's reply to the notice that it has."""

    id: str
    findings: dict[str, Finding] = Field(default_factory=dict, description="By the id of the replica.")
