"""Cron lines in the dialect of KEDA's cron trigger, and the times that they name.

The status must agree with what KEDA does, and cron dialects differ. In this one Sunday is 0 and never 7,
ranges don't wrap, `5/10` runs to the end of the field, and `*/2` restricts a day field. A time that daylight
saving skips does not occur, and a time that it repeats occurs twice.
"""

from __future__ import annotations

import calendar
import math
import re
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, tzinfo
from functools import lru_cache
from typing import Final, NamedTuple

_SEARCHED_DAYS: Final = 8 * 366
"""The longest time between two leap days."""
_LEAP_YEAR: Final = 2000
_TERM: Final = re.compile(
    r"(?:[*?]|(?P<low>\w{1,9})(?:-(?P<high>\w{1,9}))?)(?:/(?P<step>\d{1,9}))?", re.ASCII
)


class CronError(ValueError):
    """A cron line is invalid; the message names the field."""


class _Field(NamedTuple):
    title: str
    low: int
    high: int
    names: str = ""


_FIELDS: Final = (
    _Field("minute", 0, 59),
    _Field("hour", 0, 23),
    _Field("day of month", 1, 31),
    _Field("month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"),
    _Field("day of week", 0, 6, "sun mon tue wed thu fri sat"),
)


@dataclass(frozen=True, kw_only=True)
class CronLine:
    """A parsed line. Its methods take and return Unix times."""

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    either_day: bool
    """Both day fields are restricted, so a date has to match only one of them."""

    def next(self, moment: float, zone: tzinfo) -> float:
        """The first time after `moment`."""
        for times in self._times_by_day(moment, zone, direction=1):
            if (index := bisect_right(times, moment)) < len(times):
                return times[index]
        return math.inf

    def last(self, moment: float, zone: tzinfo) -> float:
        """The latest time that is not after `moment`."""
        for times in self._times_by_day(moment, zone, direction=-1):
            if index := bisect_right(times, moment):
                return times[index - 1]
        return -math.inf

    def _times_by_day(self, moment: float, zone: tzinfo, *, direction: int) -> Iterator[list[float]]:
        day, step = datetime.fromtimestamp(moment, zone).date(), timedelta(days=direction)
        combine = any if self.either_day else all
        for _ in range(_SEARCHED_DAYS):
            if day.month in self.months and combine(
                (day.day in self.days, day.isoweekday() % 7 in self.weekdays)
            ):
                yield _times_on(day, self.hours, self.minutes, zone)
            day += step


def parse_cron(text: str) -> CronLine:
    """Parse the five fields of a line. Raises CronError."""
    words = text.split()
    if len(words) != len(_FIELDS):
        titles = ", ".join(field.title for field in _FIELDS)
        raise CronError(f"a cron line has 5 fields ({titles}), not {len(words)}")
    minutes, hours, days, months, weekdays = map(_values, words, _FIELDS)
    either_day = _restricts(words[2]) and _restricts(words[4])
    if not either_day and all(min(days) > calendar.monthrange(_LEAP_YEAR, month)[1] for month in months):
        raise CronError(f"month {words[3]} has no day {min(days)}")
    return CronLine(
        minutes=minutes, hours=hours, days=days, months=months, weekdays=weekdays, either_day=either_day
    )


def _restricts(word: str) -> bool:
    return not any(re.fullmatch(r"[*?](/0*1)?", term) for term in word.split(","))


def _values(word: str, field: _Field) -> frozenset[int]:
    return frozenset(value for term in word.split(",") for value in _range(term, field))


def _range(term: str, field: _Field) -> range:
    match = _TERM.fullmatch(term)
    if match is None:
        raise CronError(f"{field.title} {term!r} is not of the form *, 5, 1-5 or */2")
    low = _number(match["low"], field) if match["low"] else field.low
    high = _number(match["high"], field) if match["high"] else field.high
    if term == match["low"]:
        high = low
    if low > high:
        raise CronError(
            f"{field.title} {term!r} runs backwards; write two ranges: {low}-{field.high},{field.low}-{high}"
        )
    if not (step := int(match["step"] or 1)):
        raise CronError(f"{field.title} {term!r} has a step of 0")
    return range(low, high + 1, step)


def _number(text: str, field: _Field) -> int:
    names = field.names.split()
    if text.lower() in names:
        return field.low + names.index(text.lower())
    if text.isdecimal() and field.low <= int(text) <= field.high:
        return int(text)
    by_name = f" or {names[0]} to {names[-1]}" if names else ""
    raise CronError(f"{field.title} {text!r} must be {field.low} to {field.high}{by_name}")


@lru_cache(maxsize=256)
def _times_on(day: date, hours: frozenset[int], minutes: frozenset[int], zone: tzinfo) -> list[float]:
    times: set[float] = set()
    for hour in hours:
        for minute in minutes:
            local = datetime.combine(day, time(hour, minute), zone)
            first, second = local.timestamp(), local.replace(fold=1).timestamp()
            if first <= second:  # reversed for a time that the clock skips (PEP 495)
                times.update((first, second))
    return sorted(times)
