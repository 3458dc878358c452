"""An entry of `scaling.schedules`, and what the status says about schedules."""

from __future__ import annotations

import re
from typing import Annotated, ClassVar, Final

from pydantic import Field

from noctaya_api.keep import KeepState
from noctaya_api.v1alpha1.base import KubeModel, Rule
from noctaya_api.v1alpha1.scalars import Bool, Int32, Timestamp

MAX_SCHEDULES: Final = 16
_FIVE_FIELDS: Final = "^ *[!-~]+( +[!-~]+){4} *$"

CronText = Annotated[str, Field(max_length=128)]


def _five_fields(name: str) -> Rule:
    return Rule(
        cel=f"self.{name}.matches('{_FIVE_FIELDS}')",
        holds=lambda schedule: re.fullmatch(_FIVE_FIELDS, getattr(schedule, name)) is not None,
        message=f"{name} must be a cron line of five fields with spaces between them (minute, hour, day of "
        "month, month, day of week), such as 0 8 * * mon-fri",
    )


class Schedule(KubeModel):
    """A recurring window in which the service keeps replicas, or stays at zero."""

    rules: ClassVar = (
        _five_fields("start"),
        _five_fields("end"),
        Rule(
            cel="has(self.min) != (has(self.asleep) && self.asleep)",
            holds=lambda schedule: (schedule.min is not None) != schedule.asleep,
            message="a schedule needs either min or asleep: true",
        ),
    )

    name: Annotated[str, Field(max_length=63, pattern=r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")] = Field(
        description="Name of the schedule in the status and in errors for clients."
    )
    start: CronText = Field(description="Cron line that opens the window, as in KEDA's cron trigger.")
    end: CronText = Field(description="Cron line that closes the window.")
    time_zone: Annotated[str, Field(min_length=1, max_length=64)] = Field(
        description="IANA time zone of both lines, such as Europe/Berlin or UTC."
    )
    min: Annotated[Int32, Field(ge=1)] | None = Field(
        default=None, description="Replicas that run in the window even without demand."
    )
    asleep: Bool = Field(
        default=False, description="Whether the service stays at zero in the window and refuses requests."
    )


class WindowStatus(KubeModel):
    """What the window of a schedule asks for."""

    name: str = Field(description="Name of the schedule.")
    state: KeepState = Field(description="Awake: replicas run without demand. Asleep: none runs.")
    replicas: Int32 = Field(description="Minimum number of replicas in the window.")


class ScheduleStatus(KubeModel):
    """Which window holds now, and which comes next."""

    current: WindowStatus | None = Field(
        default=None, description="The window that is open now; absent between windows."
    )
    until: Timestamp | None = Field(
        default=None,
        description="When the open window's effect ends. Adjoining windows with the same effect count as "
        "one.",
    )
    overridden: Bool | None = Field(
        default=None,
        description="True while the keep annotation, as set by noctaya wake, pin or sleep, overrides the "
        "window.",
    )
    next: WindowStatus | None = Field(default=None, description="The window that opens next.")
    next_start: Timestamp | None = Field(default=None, description="When the next window takes effect.")
