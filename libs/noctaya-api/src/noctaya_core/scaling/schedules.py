"""Which window of `scaling.schedules` holds at a given time. Shared by the operator and `noctaya`.

Where windows overlap, an asleep window wins, and then the highest `min`.
"""

from __future__ import annotations

import difflib
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cache
from importlib.resources import files
from itertools import islice
from typing import Final
from zoneinfo import ZoneInfo

from noctaya_api.keep import KeepState, time_text
from noctaya_api.v1alpha1.llmservice_schedule import Schedule, ScheduleStatus, WindowStatus

from noctaya_core.scaling.cron import CronError, CronLine, parse_cron

_LOOKAHEAD: Final = 200
"""Starts and ends that are searched for the next change. Windows can cover each other for ever."""
_CHECKED_WINDOWS: Final = 400
"""More than a year of a daily schedule."""


class ScheduleError(ValueError):
    """A field of the schedule at `index` is invalid."""

    def __init__(self, index: int, field: str, message: str) -> None:
        super().__init__(f"scaling.schedules[{index}].{field}: {message}")
        self.index = index
        self.field = field
        self.message = message


@dataclass(frozen=True, kw_only=True)
class Window:
    """A parsed schedule."""

    name: str
    replicas: int
    """Replicas that run at least; 0 for an asleep window."""
    start: CronLine
    end: CronLine
    zone: ZoneInfo

    @property
    def asleep(self) -> bool:
        """Whether no replica may run in it."""
        return self.replicas == 0

    def irregularity(self, now: datetime) -> str:
        """A warning about the next place where starts and ends don't alternate; empty if there is none."""
        start = self.start.next(now.timestamp(), self.zone)
        for _ in range(_CHECKED_WINDOWS):
            end, next_start = self.end.next(start, self.zone), self.start.next(start, self.zone)
            if next_start <= end:
                return f"no end lies between the starts at {self._local(start)} and {self._local(next_start)}"
            if (next_end := self.end.next(end, self.zone)) <= next_start:
                return f"no start lies between the ends at {self._local(end)} and {self._local(next_end)}"
            start = next_start
        return ""

    def _local(self, moment: float) -> str:
        return f"{datetime.fromtimestamp(moment, self.zone):%a %Y-%m-%d %H:%M %Z}"


@dataclass(frozen=True, kw_only=True)
class Agenda:
    """What the schedules of a service ask for at one moment."""

    current: Window | None = None
    until: datetime | None = None
    """When the effect of `current` ends; None if no end is in sight."""
    next: Window | None = None
    next_start: datetime | None = None
    expires: datetime | None = None
    """The next start or end of any window; None without schedules."""

    @property
    def asleep(self) -> bool:
        """Whether no replica may run."""
        return self.current is not None and self.current.asleep

    @property
    def minimum(self) -> int:
        """Replicas that run at least."""
        return self.current.replicas if self.current is not None else 0

    @property
    def message(self) -> str:
        """A sentence for clients and Events."""
        if self.current is None:
            return "no schedule holds"
        count = f"at least {self.minimum} replica{'s' if self.minimum > 1 else ''}"
        end = f" until {time_text(self.until)}" if self.until is not None else ""
        return f"the schedule {self.current.name} keeps {'the service asleep' if self.asleep else count}{end}"

    def sleeps_beyond(self, now: datetime, seconds: float) -> bool:
        """Whether a request that may wait for `seconds` would time out before the sleep ends."""
        return self.asleep and (self.until is None or self.until - now > timedelta(seconds=seconds))

    def status(self, *, overridden: bool = False) -> ScheduleStatus | None:
        """The value of `status.schedule`; None without schedules."""
        if self.expires is None:
            return None
        return ScheduleStatus(
            current=_window_status(self.current),
            until=time_text(self.until) if self.until else None,
            overridden=overridden or None,
            next=_window_status(self.next),
            next_start=time_text(self.next_start) if self.next_start else None,
        )


def parse_schedules(schedules: Sequence[Schedule]) -> tuple[Window, ...]:
    """The windows of a service. Raises ScheduleError."""
    return tuple(parse_schedule(schedule, index) for index, schedule in enumerate(schedules))


def parse_schedule(schedule: Schedule, index: int) -> Window:
    """The window of the schedule at `index` of its list. Raises ScheduleError."""
    start, end = _line(schedule.start, index, "start"), _line(schedule.end, index, "end")
    if start == end:
        raise ScheduleError(index, "end", f"{schedule.end!r} names the same times as start")
    if schedule.time_zone not in _zone_names():
        raise ScheduleError(index, "timeZone", _unknown_zone(schedule.time_zone))
    zone = _zone(schedule.time_zone)
    return Window(name=schedule.name, replicas=schedule.min or 0, start=start, end=end, zone=zone)


def agenda_at(windows: Sequence[Window], now: datetime) -> Agenda:
    """The window that holds at `now`, and the one after it."""
    if not windows:
        return Agenda()
    timeline = _timeline(windows, now.timestamp())
    _, current = next(timeline)
    expires = until = None
    for moment, window in islice(timeline, _LOOKAHEAD):
        expires = expires or moment
        if current is not None and until is None:
            if window is not None and window.replicas == current.replicas:
                continue
            until = moment
        if window is not None:
            return Agenda(current=current, until=until, next=window, next_start=moment, expires=expires)
    return Agenda(current=current, until=until, expires=expires)


def _timeline(windows: Sequence[Window], moment: float) -> Iterator[tuple[datetime, Window | None]]:
    """The window that holds at `moment`, and at every later start or end."""
    ranked = sorted(windows, key=lambda window: (not window.asleep, -window.replicas))
    is_open, boundaries = [False] * len(ranked), [moment] * len(ranked)
    while moment < math.inf:
        for index, window in enumerate(ranked):
            if boundaries[index] == moment:
                is_open[index], boundaries[index] = _state(window, moment)
        yield datetime.fromtimestamp(moment, UTC), ranked[is_open.index(True)] if any(is_open) else None
        moment = min(boundaries)


def _state(window: Window, moment: float) -> tuple[bool, float]:
    """Whether a window is open, and its next start or end."""
    start, end = window.start.next(moment, window.zone), window.end.next(moment, window.zone)
    is_open = end <= start  # the rule of KEDA's cron trigger
    if is_open and window.asleep:
        # By that rule alone, a weekly start that daylight saving skips would stop the service for a week.
        is_open = window.start.last(moment, window.zone) >= window.end.last(moment, window.zone)
    return is_open, min(start, end)


def _window_status(window: Window | None) -> WindowStatus | None:
    if window is None:
        return None
    state = KeepState.ASLEEP if window.asleep else KeepState.AWAKE
    return WindowStatus(name=window.name, state=state, replicas=window.replicas)


def _line(text: str, index: int, field: str) -> CronLine:
    try:
        return parse_cron(text)
    except CronError as error:
        raise ScheduleError(index, field, f"{text!r}: {error}") from error


# Zones come from the package tzdata: the images have no /usr/share/zoneinfo, and a workstation's copy accepts
# names that KEDA refuses, such as localtime.


@cache
def _zone_names() -> frozenset[str]:
    return frozenset(files("tzdata").joinpath("zones").read_text(encoding="utf-8").split())


@cache
def _zone(name: str) -> ZoneInfo:
    with files("tzdata").joinpath(f"zoneinfo/{name}").open("rb") as file:
        return ZoneInfo.from_file(file, key=name)


def _unknown_zone(name: str) -> str:
    # No hint for offsets: the sign of Etc/GMT+1 is the opposite of what people expect.
    places = sorted(zone for zone in _zone_names() if "/" in zone and not zone.startswith("Etc/"))
    by_city = {zone.rpartition("/")[2].lower(): zone for zone in places}
    similar = difflib.get_close_matches(name.rpartition("/")[2].lower(), by_city, n=1, cutoff=0.8)
    hint = f"did you mean {by_city[similar[0]]}?" if similar else "use a name such as Europe/Berlin or UTC"
    return f"{name!r} is not an IANA time zone; {hint}"
