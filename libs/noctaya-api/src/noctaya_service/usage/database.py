"""The tables of the usage file, and transactions on it. Times are Unix seconds, and days are local dates."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from datetime import date, datetime, time, timedelta
from pathlib import Path
from typing import Final, NamedTuple

FILE_NAME: Final = "usage.sqlite"
VERSION: Final = 1
LOCK_TIMEOUT: Final = 2.0
FALLBACKS: Final = "fallbacks"
"""The table of the part of `traffic` that a service answered as a fallback. Older files lack it."""
BUSY_WAITS: Final = "busy_waits"
"""Further columns of `traffic`. They have their own table, because older releases insert whole rows."""
VARIANTS: Final = "variants"
"""The table of the part of `traffic` that was for a service's variants. Older files lack it."""
COLUMNS: Final = {
    "traffic": (
        "since", "requests", "input_tokens", "output_tokens", "estimated_input_tokens",
        "estimated_output_tokens", "answers_without_usage", "waited", "wait_seconds", "longest_wait_seconds",
    ),
    "time": (
        "since", "starting", "serving", "idle", "standby", "saved", "starts", "wakes", "waits",
        "wait_seconds",
    ),
    FALLBACKS: ("since", "requests", "input_tokens", "output_tokens"),
    VARIANTS: (
        "since", "requests", "input_tokens", "output_tokens", "estimated_input_tokens",
        "estimated_output_tokens",
    ),
    BUSY_WAITS: ("since", "busy_waited", "busy_wait_seconds"),
}  # fmt: skip
"""The numbers of each table of sums."""
EXTREMES: Final = {"since": "min", "longest_wait_seconds": "max"}
"""The SQL function of each column that is not a sum."""
RATES: Final = ("starting", "idle", "standby", "saved", "wait_seconds")
"""The columns of `time` that grow while nothing happens."""

_TABLES: Final = {
    table: f"TABLE {table} (day TEXT, namespace TEXT, service TEXT, label TEXT, "
    f"{', '.join(f'{name} NUMERIC NOT NULL' for name in columns)}, "
    "PRIMARY KEY (day, namespace, service, label)) WITHOUT ROWID"
    for table, columns in COLUMNS.items()
}
_SCHEMA: Final = (
    *(f"CREATE {definition}" for definition in _TABLES.values()),
    # The time since a service's last change. `until` is when its run was last known to be alive.
    f"CREATE TABLE rates (run, namespace, service, until, unit, since, {', '.join(RATES)}, "
    "PRIMARY KEY (run, namespace, service)) WITHOUT ROWID",
    "CREATE TABLE unnamed_keys (fingerprint TEXT PRIMARY KEY, label TEXT UNIQUE)",
    f"PRAGMA user_version = {VERSION}",
)

Numbers = dict[str, float]


class StoreError(Exception):
    """The usage file can't be read or written. The message names the file and the cause."""


class RowKey(NamedTuple):
    """The primary key of a row of sums."""

    day: str
    namespace: str
    service: str
    label: str
    """A key's name in `traffic`; `accelerator` or `replica`, the unit, in `time`; in `fallbacks` the
    model that was asked for, a blank, and the reason; in `variants` the variant's name."""


class Rates(NamedTuple):
    """What each second after `since` adds to a service's row of `time`."""

    unit: str
    since: float
    per_second: Mapping[str, float]

    def by_day(self, until: float) -> Iterator[tuple[str, Numbers]]:
        """Each day up to `until`, at least one, with the amounts that fall on it."""
        start, until = self.since, max(self.since, until)
        while True:
            day = day_of(start)
            end = min(until, midnight(day + timedelta(days=1)))
            amounts = {name: rate * (end - start) for name, rate in self.per_second.items()}
            yield day.isoformat(), {"since": start, **amounts}
            if not start < end < until:
                return
            start = end


def day_of(moment: float) -> date:
    """The local date at a Unix time."""
    return datetime.fromtimestamp(moment).astimezone().date()


def midnight(day: date) -> float:
    """The Unix time at which a local date begins."""
    return datetime.combine(day, time.min).timestamp()


def accumulate(sums: Numbers, more: Mapping[str, float]) -> None:
    """Add the numbers of one row to those of another."""
    for name, value in more.items():
        combine = {"min": min, "max": max}.get(EXTREMES.get(name, ""))
        sums[name] = combine(sums.get(name, value), value) if combine else sums.get(name, 0) + value


@contextmanager
def transaction(path: Path, *, write: bool) -> Iterator[sqlite3.Connection]:
    """One transaction; the file is created if need be, and never repaired or replaced. Raises StoreError.

    Each has its own connection, so that a user can move a damaged file away while runs go on.
    """
    try:
        with suppress(FileExistsError):
            os.close(os.open(path, os.O_CREAT | os.O_EXCL, 0o600))
        with closing(sqlite3.connect(path, timeout=LOCK_TIMEOUT, isolation_level=None)) as database:
            # A reader makes the tables of a new file too, and SQLite waits for a lock only at the beginning.
            database.execute("BEGIN IMMEDIATE" if write or not path.stat().st_size else "BEGIN")
            (version,) = database.execute("PRAGMA user_version").fetchone()
            if version > VERSION:
                raise StoreError(f"{path} is from a newer release of Noctaya; upgrade, or move it away")
            if version < VERSION:
                if database.execute("SELECT 1 FROM sqlite_master").fetchone():
                    raise StoreError(f"{path} is another program's database; move it away")
                for statement in _SCHEMA:
                    database.execute(statement)
            present = {name for (name,) in database.execute("SELECT name FROM sqlite_master")}
            for table in {FALLBACKS, BUSY_WAITS, VARIANTS} - present:
                # The version stays, so that older releases can go on with the file. A reader changes nothing.
                database.execute(f"CREATE {'' if write else 'TEMP '}{_TABLES[table]}")
            yield database
            database.commit()
    except sqlite3.OperationalError as error:
        raise StoreError(f"{path}: {error}") from error
    except (sqlite3.Error, ValueError, TypeError, OverflowError) as error:
        raise StoreError(f"{path} is damaged ({error}); move it away to begin a new one") from error
    except OSError as error:
        raise StoreError(f"{path}: {error.strerror or error}") from error
