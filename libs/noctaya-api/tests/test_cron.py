"""Cron lines name the same times as in KEDA's cron trigger."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from noctaya_core.scaling.cron import CronError, parse_cron

BERLIN = "Europe/Berlin"
# 2027-01-01 is a Friday. The expected times agree with robfig/cron 3.0.1, which KEDA uses.
TIMES = [
    ("0 8 * * MON-Fri", BERLIN, "2027-01-01T08:00+01:00", "2027-01-04T08:00+01:00"),
    ("0 8 ? * 0", "Asia/Kolkata", "2027-01-01T00:00Z", "2027-01-03T02:30Z"),
    (" 5/20  08,9 * * * ", "UTC", "2027-01-01T08:25Z", "2027-01-01T08:45Z"),
    ("0 0 1 feb-dec/5 *", "UTC", "2027-02-01T00:00Z", "2027-07-01T00:00Z"),
    ("0 0 29 2 *", "UTC", "2028-03-01T00:00Z", "2032-02-29T00:00Z"),
    # With two restricted day fields, either is enough.
    ("0 0 13 * 1", "UTC", "2027-01-01T00:00Z", "2027-01-04T00:00Z"),
    ("0 0 */2 * 1", "UTC", "2027-01-01T00:00Z", "2027-01-03T00:00Z"),
    ("0 0 1-31 * 1", "UTC", "2027-01-01T00:00Z", "2027-01-02T00:00Z"),
    ("0 0 2,*/1 * 1", "UTC", "2027-01-01T00:00Z", "2027-01-04T00:00Z"),
    ("0 0 30 2 1", "UTC", "2027-01-01T00:00Z", "2027-02-01T00:00Z"),
    # Daylight saving
    ("0 8 * * *", BERLIN, "2027-03-27T08:00+01:00", "2027-03-28T08:00+02:00"),
    ("30 2 * * *", BERLIN, "2027-03-27T02:30+01:00", "2027-03-29T02:30+02:00"),
    ("30 2 * * *", BERLIN, "2027-10-31T02:30+02:00", "2027-10-31T02:30+01:00"),
    ("10,50 2 * * *", BERLIN, "2027-10-31T02:10+02:00", "2027-10-31T02:50+02:00"),
    ("0 0 * * *", "America/Santiago", "2024-09-07T12:00-04:00", "2024-09-09T00:00-03:00"),
]


@pytest.mark.parametrize(("text", "zone", "after", "expected"), TIMES)
def test_the_next_time_of_a_line(text: str, zone: str, after: str, expected: str) -> None:
    line, place = parse_cron(text), ZoneInfo(zone)
    moment, following = (datetime.fromisoformat(time).timestamp() for time in (after, expected))
    assert line.next(moment, place) == following
    assert line.last(following, place) == following
    assert line.last(following - 1, place) <= moment


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("@daily", "5 fields"),
        ("CRON_TZ=UTC 0 8 * * *", "not 6"),
        ("60 8 * * *", "minute '60' must be 0 to 59"),
        ("0 24 * * *", "hour '24' must be 0 to 23"),
        ("0 8 * * 7", "day of week '7' must be 0 to 6 or sun to sat"),
        ("0 8 L * *", "day of month 'L' must be 1 to 31"),
        ("0 8 * * 1#2", "not of the form"),
        ("0 8, * * *", "not of the form"),
        ("0 \N{FULLWIDTH DIGIT EIGHT} * * *", "not of the form"),
        ("0 22-6 * * *", "write two ranges: 22-23,0-6"),
        ("*/0 8 * * *", "step of 0"),
        ("0 8 30 feb *", "month feb has no day 30"),
    ],
)
def test_an_invalid_line_is_refused_with_the_cause(text: str, message: str) -> None:
    with pytest.raises(CronError, match=message):
        parse_cron(text)
