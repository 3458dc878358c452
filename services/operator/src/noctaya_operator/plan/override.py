"""What overrides the demand of a service now: its annotation `keep`, or else a window of its schedules.

Awake raises the autoscaler's minimum, asleep pauses the autoscaler at zero; replicas stay KEDA's. An
annotation that can't be read changes nothing: the service goes on by its demand and says so.
KEDA's cron trigger carries out the windows that keep replicas. It cannot hold a service at zero, so asleep
windows pause the autoscaler too.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.conditions import StepReason
from noctaya_api.keep import Keep, KeepError, keep_of, time_text
from noctaya_api.schedules import Agenda, ScheduleError, agenda_at, parse_schedules
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.llmservice_schedule import ScheduleStatus

from noctaya_operator.plan.error import PlanError

LONGEST_WAIT: Final = 3600.0
"""Seconds until the end of an override is looked at again: clocks are set, and a far end needs no timer."""
HORIZON: Final = timedelta(days=366)
"""Schedules are not consulted for a later end of a sleep, which may lie at the end of the calendar."""
SOON: Final = 0.05
"""Seconds added to a wait, so that it is over when it is looked at."""


@dataclass(frozen=True, kw_only=True)
class Override:
    """What holds now."""

    keep: Keep | None = None
    """None: schedules and demand decide."""
    invalid: str = ""
    """Why the annotation can't be read; empty when it can, or when there is none."""
    agenda: Agenda = field(default_factory=Agenda)
    """What the schedules ask for now."""
    after_keep: Agenda = field(default_factory=Agenda)
    """What they ask for when `keep` ends."""

    @property
    def asleep(self) -> bool:
        """Whether no replica may run."""
        return (self.keep or self.agenda).asleep

    @property
    def asleep_until(self) -> datetime | None:
        """When a sleeping service may start again; None if no end is known."""
        return self.after_keep.until if self.after_keep.asleep else (self.keep or self.agenda).until

    @property
    def asleep_message(self) -> str:
        """Why a sleeping service refuses requests."""
        if self.keep is None:
            return self.agenda.message
        end = f" until {time_text(self.asleep_until)}" if self.asleep_until is not None else ""
        return f"the service is put to sleep{end}"

    @property
    def schedule_status(self) -> ScheduleStatus | None:
        """The value of `status.schedule`."""
        overridden = self.agenda.current is not None and self.asleep != self.agenda.asleep
        return self.agenda.status(overridden=overridden)

    def wait(self, now: datetime) -> float | None:
        """Seconds after which it may be over; None when only a change ends it."""
        kept_until = self.keep.until if self.keep is not None else None
        ends = [end for end in (kept_until, self.agenda.expires) if end is not None]
        if not ends:
            return None
        return min(max(0.0, (min(ends) - now).total_seconds()) + SOON, LONGEST_WAIT)


NO_OVERRIDE: Final = Override()


def override_of(service: LLMService, *, now: datetime) -> Override:
    """What holds for a service at this moment. Raises PlanError for an invalid schedule."""
    try:
        windows = parse_schedules(service.spec.scaling.schedules)
    except ScheduleError as error:
        raise PlanError(StepReason.INVALID_SCHEDULE, str(error)) from error
    agenda = agenda_at(windows, now)
    try:
        keep = keep_of(service.metadata.annotations)
    except KeepError as error:
        return Override(invalid=str(error), agenda=agenda)
    if keep is None or not keep.holds(now):
        return Override(agenda=agenda)
    if keep.asleep and keep.until is not None and keep.until - now <= HORIZON:
        return Override(keep=keep, agenda=agenda, after_keep=agenda_at(windows, keep.until))
    return Override(keep=keep, agenda=agenda)
