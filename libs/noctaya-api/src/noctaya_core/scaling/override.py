"""What overrides the demand of a service: its annotation `keep`, or else a window of its schedules."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.keep import Keep, time_text
from noctaya_api.v1alpha1.llmservice_schedule import ScheduleStatus

from noctaya_core.scaling.schedules import Agenda, Window, agenda_at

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


def override_at(windows: Sequence[Window], keep: Keep | None, now: datetime) -> Override:
    """The override of a service with these schedules and this annotation, which may have expired."""
    agenda = agenda_at(windows, now)
    if keep is None or not keep.holds(now):
        return Override(agenda=agenda)
    if keep.asleep and keep.until is not None and keep.until - now <= HORIZON:
        return Override(keep=keep, agenda=agenda, after_keep=agenda_at(windows, keep.until))
    return Override(keep=keep, agenda=agenda)
