"""Which window holds, until when, and which comes next."""

import os
import subprocess
import sys
from datetime import datetime

import pytest
from noctaya_api.v1alpha1.llmservice_schedule import Schedule
from noctaya_core.scaling.schedules import ScheduleError, Window, agenda_at, parse_schedule


def window(name: str, start: str, end: str, replicas: int = 0, zone: str = "Europe/Berlin") -> Window:
    effect = {"min": replicas} if replicas else {"asleep": True}
    fields = {"name": name, "start": start, "end": end, "timeZone": zone, **effect}
    return parse_schedule(Schedule.model_validate(fields), 0)


def january(day_and_time: str) -> datetime:
    """A time in Berlin. The 4th is a Monday."""
    return datetime.fromisoformat(f"2027-01-{day_and_time}+01:00")


OFFICE = window("office", "0 8 * * 1-5", "0 18 * * 1-5", 1)
PEAK = window("peak", "0 10 * * 1", "0 12 * * 1", 3)
REPAIRS = window("repairs", "0 11 * * 1", "30 11 * * 1")
NIGHTS = window("nights", "0 22 * * *", "0 6 * * *")
WEEKEND = window("weekend", "0 0 * * sat", "0 0 * * mon")
WEEK = (OFFICE, PEAK, REPAIRS, NIGHTS, WEEKEND)


@pytest.mark.parametrize(
    ("now", "current", "until", "following", "start"),
    [
        ("04 07:59:59", None, None, OFFICE, "04 08:00"),
        ("04 08:00", OFFICE, "04 10:00", PEAK, "04 10:00"),
        ("04 10:00", PEAK, "04 11:00", REPAIRS, "04 11:00"),
        ("04 11:00", REPAIRS, "04 11:30", PEAK, "04 11:30"),
        ("04 17:59:59", OFFICE, "04 18:00", NIGHTS, "04 22:00"),
        ("04 18:00", None, None, NIGHTS, "04 22:00"),
        ("05 01:00", NIGHTS, "05 06:00", OFFICE, "05 08:00"),
        ("08 23:00", NIGHTS, "11 06:00", OFFICE, "11 08:00"),
        ("09 12:00", WEEKEND, "11 06:00", OFFICE, "11 08:00"),
    ],
)
def test_a_week_of_overlapping_windows(
    now: str, current: Window | None, until: str | None, following: Window, start: str
) -> None:
    agenda = agenda_at(WEEK, january(now))
    assert (agenda.current, agenda.until) == (current, until and january(until))
    assert (agenda.next, agenda.next_start) == (following, january(start))


def test_windows_that_cover_the_whole_day_have_no_end() -> None:
    agenda = agenda_at([NIGHTS, window("days", "0 6 * * *", "0 22 * * *")], january("04 12:00"))
    assert agenda.message == "the schedule days keeps the service asleep"
    assert agenda.expires == january("04 22:00")
    assert agenda.sleeps_beyond(january("04 12:00"), 10**6)


def test_a_night_ends_by_the_local_clock_when_daylight_saving_begins() -> None:
    agenda = agenda_at([NIGHTS], datetime.fromisoformat("2027-03-27T21:00Z"))
    assert agenda.message == "the schedule nights keeps the service asleep until 2027-03-28T04:00:00Z"


def test_a_skipped_start_keeps_replicas_as_keda_does_and_never_stops_a_service() -> None:
    wednesday_before = datetime.fromisoformat("2027-03-24T12:00Z")
    assert agenda_at([window("batch", "0 2 * * 0", "0 4 * * 0", 2)], wednesday_before).minimum == 2
    agenda = agenda_at([window("repairs", "0 2 * * 0", "0 4 * * 0")], wednesday_before)
    assert (agenda.current, agenda.next_start) == (None, datetime.fromisoformat("2027-04-04T00:00Z"))


@pytest.mark.parametrize(
    ("start", "end", "warning"),
    [
        ("0 22 * * *", "0 6 * * *", ""),
        ("0 8 * * 1-5", "0 18 * * *", "no start lies between the ends at Fri 2027-01-08 18:00 CET"),
        ("0 22 * * *", "0 6 * * 1-5", "no end lies between the starts at Fri 2027-01-08 22:00 CET"),
        ("0 2 * * *", "0 4 * * *", "no start lies between the ends at Sat 2027-03-27 04:00 CET"),
    ],
)
def test_starts_and_ends_that_do_not_alternate_are_found(start: str, end: str, warning: str) -> None:
    assert window("any", start, end).irregularity(january("04 00:00")).partition(" and ")[0] == warning


@pytest.mark.parametrize(
    ("zone", "hint"),
    [
        ("europe/berlin", "did you mean Europe/Berlin"),
        ("New York", "did you mean America/New_York"),
        *((zone, "use a name such as") for zone in ("GMT+1", "localtime", "Local", "Europe", "../zones")),
    ],
)
def test_an_unknown_zone_is_refused(zone: str, hint: str) -> None:
    with pytest.raises(ScheduleError, match=rf"schedules\[0\].timeZone: .* IANA time zone; {hint}"):
        window("any", "0 8 * * *", "0 9 * * *", zone=zone)


def test_an_end_that_equals_the_start_is_refused_in_any_spelling() -> None:
    with pytest.raises(ScheduleError, match="same times as start"):
        window("any", "0 8 * * 1", "0 08 ? * mon")


def test_zones_are_known_without_the_zone_files_of_the_system() -> None:
    code = (
        "from noctaya_core.scaling.schedules import Schedule, parse_schedule\n"
        "schedule = Schedule(name='a', start='0 8 * * *', end='0 9 * * *', min=1, time_zone='Asia/Kolkata')\n"
        "window = parse_schedule(schedule, 0)\n"
        "print(window.start.next(0, window.zone) / 3600)"
    )
    output = subprocess.check_output([sys.executable, "-c", code], env={**os.environ, "PYTHONTZPATH": ""})
    assert float(output) == 2.5
