"""The usage of all runs of this machine, past and present, from the usage file."""

from __future__ import annotations

import os
import sqlite3
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from typing import Final

from noctaya_api.messages.gateway_usage import KeyUsage
from noctaya_service.usage.database import (
    BUSY_WAITS,
    COLUMNS,
    EXTREMES,
    FALLBACKS,
    FILE_NAME,
    RATES,
    VARIANTS,
    Numbers,
    Rates,
    RowKey,
    StoreError,
    accumulate,
    transaction,
)
from noctaya_service.usage.ledger import STATES

from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError
from noctaya_cli.state import state_directory
from noctaya_cli.views.demand import MAX_COUNT
from noctaya_cli.views.usage.counting import gaps, key_rows
from noctaya_cli.views.usage.report import NO_ENGINE, FallbackRow, Hours, ServiceRow, Traffic, UsageReport

HERE: Final = "On this machine"


@dataclass(frozen=True, kw_only=True)
class Query:
    """The part of the usage file to report."""

    service: str | None = None
    since: date | None = None
    """The first day. With it, the report lists days."""
    days_by_service: bool = True
    """False sums each day's services in a row without a name, which is much faster."""


def machine_usage(runs: Sequence[LocalControl], query: Query) -> list[tuple[str, UsageReport]]:
    """Titles and reports: the saved usage if there is any, then that of each live run that saves none.

    Raises:
        ClusterError: the file can't be read, and no run can answer instead.
    """
    serving = _serving(runs, query)
    # Asked first, because a gateway then saves what it has counted.
    live = {each.run.directory.name: (run_title(each), each.usage(query.service)) for each in serving}
    reason = "its usage is not saved"
    try:
        saved, saving = read_saved(query, live, datetime.now(UTC))
    except StoreError as error:
        reason = f"the saved usage can't be read: {error}"
        if not live:
            raise ClusterError(reason) from error
        saved, saving = None, set()
    reports = [
        (title, replace(report, notes=(*report.notes, f"these numbers are of one whole run; {reason}")))
        for name, (title, report) in live.items()
        if name not in saving and (report.services or saved is None)
    ]
    if saved is None:
        return reports
    timelines = tuple(each for name in sorted(saving) for each in live[name][1].accelerators)
    return [(HERE, replace(saved, accelerators=timelines)), *reports]


def current_usage(runs: Sequence[LocalControl], query: Query) -> list[tuple[str, UsageReport]]:
    """Return the title and the report of each run that is going on, counted from that run's start."""
    return [(run_title(each), each.usage(query.service)) for each in _serving(runs, query)]


def _serving(runs: Sequence[LocalControl], query: Query) -> list[LocalControl]:
    return [each for each in runs if query.service is None or each.run.service(query.service)]


def run_title(run: LocalControl) -> str:
    """The heading of one run's own numbers."""
    return HERE + (f" (--run {run.target.run})" if run.target.run else "")


def read_saved(query: Query, live: Collection[str], now: datetime) -> tuple[UsageReport | None, set[str]]:
    """The report, None if no day has such a service; and the `live` runs in it. Raises StoreError."""
    path = state_directory() / FILE_NAME
    if not os.path.lexists(path):
        return None, set()
    with transaction(path, write=False) as database:
        known = "SELECT 1 FROM (SELECT service FROM rates UNION ALL SELECT service FROM time UNION ALL "
        known += "SELECT service FROM traffic) WHERE service = coalesce(?, service) LIMIT 1"
        if not database.execute(known, (query.service,)).fetchone():
            return None, set()
        saving = {run for (run,) in database.execute("SELECT run FROM rates") if run in live}
        recent = list(_time_since_last_change(database, query, live, now))
        whole = _sums(database, query, recent, without={"day"})
        merged = set() if query.days_by_service else {"namespace", "service"}
        daily = _sums(database, query, recent, without=merged) if query.since else {}
        fallbacks = tuple(_fallback_rows(database, query))
        database.commit()  # writers need not wait for the rest
        services = tuple(row for key in sorted(whole) for row in _rows(*key[1:], whole[key]))
        days = tuple((key[0], row) for key in sorted(daily) for row in _rows(*key[1:], daily[key]))
    keys, notes = key_rows(services), tuple(gaps(services))
    report = UsageReport(now=now, services=services, keys=keys, notes=notes, first_day=query.since, days=days)
    return replace(report, fallbacks=fallbacks), saving


def _fallback_rows(database: sqlite3.Connection, query: Query) -> Iterator[FallbackRow]:
    """Yield the sums of the whole period, and those of each day if the report lists days."""
    for group in ("''", "day") if query.since else ("''",):
        for day, namespace, label, fallback, *counts in database.execute(
            f"SELECT {group}, namespace, label, service, "  # noqa: S608 - constants
            f"total(requests), total(input_tokens), total(output_tokens) FROM {FALLBACKS} "
            "WHERE day >= ? GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4",
            (str(query.since or ""),),
        ):
            model, _, reason = str(label).rpartition(" ")
            if query.service in {None, model, fallback}:
                yield FallbackRow(day, namespace, model, fallback, reason, *map(int, counts))


def _time_since_last_change(
    database: sqlite3.Connection, query: Query, live: Collection[str], now: datetime
) -> Iterator[tuple[RowKey, Numbers]]:
    """Rows of `time` that are saved only as rates: those of live runs, and of killed ones."""
    rows = database.execute("SELECT * FROM rates WHERE service = coalesce(?, service)", (query.service,))
    for run, namespace, service, until, unit, since, *per_second in rows:
        rates = Rates(unit, since, dict(zip(RATES, per_second, strict=True)))
        for day, numbers in rates.by_day(now.timestamp() if run in live else until):
            if day >= str(query.since or ""):
                yield RowKey(day, namespace, service, unit), numbers


_Tables = dict[str, dict[str, Numbers]]
"""Sums by table and label."""


def _sums(
    database: sqlite3.Connection, query: Query, recent: Sequence[tuple[RowKey, Numbers]], *, without: set[str]
) -> dict[tuple[str, str, str], _Tables]:
    """Sums by day, namespace and service, of which those in `without` are left empty."""
    found = defaultdict[tuple[str, str, str], _Tables](lambda: {table: {} for table in COLUMNS})
    groups = ", ".join("''" if name in without else name for name in RowKey._fields)
    for table, columns in COLUMNS.items():
        sums = ", ".join(f"{EXTREMES.get(name, 'total')}({name})" for name in columns)
        for day, namespace, service, label, *values in database.execute(
            f"SELECT {groups}, {sums} FROM {table} "  # noqa: S608 - constants
            "WHERE day >= ? AND service = coalesce(?, service) GROUP BY 1, 2, 3, 4",
            (str(query.since or ""), query.service),
        ):
            found[day, namespace, service][table][label] = dict(zip(columns, values, strict=True))
    for row, numbers in recent:
        day, namespace, service, unit = row._replace(**dict.fromkeys(without, ""))
        accumulate(found[day, namespace, service]["time"].setdefault(unit, {}), numbers)
    return found


def _rows(namespace: str, name: str, tables: _Tables) -> Iterator[ServiceRow]:
    """The row of a service, and a second without requests if it has hours in both units."""
    first = min(numbers["since"] for table in tables.values() for numbers in table.values())
    since = datetime.fromtimestamp(first, UTC)
    keys = {
        key: Traffic(since=since, all_since=since, counts=_counts(numbers | tables[BUSY_WAITS].get(key, {})))
        for key, numbers in sorted(tables["traffic"].items())
    }
    variants = {
        variant: Traffic(since=since, all_since=since, counts=_counts(numbers))
        for variant, numbers in sorted(tables[VARIANTS].items())
    }
    for unit, numbers in sorted(tables["time"].items()) or [(NO_ENGINE, {})]:
        traffic = sum(keys.values(), Traffic(since=since, all_since=since))
        hours = _hours(unit, defaultdict(float, numbers), since)
        yield ServiceRow(
            namespace=namespace, name=name, hours=hours, traffic=traffic, keys=keys, variants=variants
        )
        keys, variants = {}, {}


def _counts(numbers: Numbers) -> KeyUsage:
    return KeyUsage.model_validate({name: min(value, MAX_COUNT) for name, value in numbers.items()})


def _hours(unit: str, numbers: Numbers, since: datetime) -> Hours:
    return Hours(
        since=since,
        unit=unit,
        # Serving across midnight is taken from the idle time of the second day, which may have less.
        by_state={state: max(0.0, numbers[state]) / 3600 for state in STATES},
        saved=numbers["saved"] / 3600,
        starts=int(numbers["starts"]),
        wakes=int(numbers["wakes"]),
        accelerator_waits=int(numbers["waits"]),
        accelerator_wait_seconds=numbers["wait_seconds"],
    )
