"""Adds one process's increments to the usage file. Each stays in memory until its transaction commits."""

from __future__ import annotations

import asyncio
import hashlib
import sqlite3
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from noctaya_service.usage.database import (
    COLUMNS,
    EXTREMES,
    RATES,
    Numbers,
    Rates,
    RowKey,
    StoreError,
    accumulate,
    transaction,
)


@dataclass
class Batch:
    """Changes that are not written yet."""

    sums: dict[tuple[str, RowKey, bytes], Numbers] = field(default_factory=dict)
    rates: dict[tuple[str, str], Rates | None] = field(default_factory=dict)
    """By namespace and name; None for a service that has ended."""

    def add(self, table: str, row: RowKey, numbers: Mapping[str, float], digest: bytes = b"") -> None:
        """Add to a row. `digest` identifies a key without a name, whose `key-N` differs among runs."""
        accumulate(self.sums.setdefault((table, row, digest), {}), numbers)


class UsageWriter:
    """Writes `pending` in a thread. `warn` gets each distinct failure once."""

    def __init__(self, path: Path, *, run: str, warn: Callable[[str], None]) -> None:
        self.pending = Batch()
        self.failing = False
        self._path = path
        self._run = run
        self._warn = warn
        self._reported: set[str] = set()
        self._lock = asyncio.Lock()

    async def flush(self, *, last: bool = False) -> None:
        """Write what is pending, even if cancelled. The `last` call always records the run's end."""
        await asyncio.shield(self._flush(last))

    async def _flush(self, last: bool) -> None:
        async with self._lock:
            if not (self.pending.sums or self.pending.rates or last):
                return
            batch, self.pending = self.pending, Batch()
            try:
                await asyncio.to_thread(write_batch, self._path, self._run, batch)
                self.failing = False
            except StoreError as error:
                for (table, row, digest), numbers in self.pending.sums.items():
                    batch.add(table, row, numbers, digest)
                batch.rates |= self.pending.rates
                self.pending, self.failing = batch, True
                if str(error) not in self._reported:
                    self._reported.add(str(error))
                    self._warn(f"usage is kept only in memory until it can be saved: {error}")


def write_batch(path: Path, run: str, batch: Batch) -> None:
    """Write all of a batch or nothing. Raises StoreError."""
    upserts = {table: _upsert(table) for table in COLUMNS}
    with transaction(path, write=True) as database:
        for (table, row, digest), numbers in batch.sums.items():
            label = _lasting_label(database, row.label, digest) if digest else row.label
            values = (float(numbers.get(name, 0)) for name in COLUMNS[table])
            database.execute(upserts[table], (*row._replace(label=label), *values))
        for service, rates in batch.rates.items():
            database.execute("DELETE FROM rates WHERE (run, namespace, service) = (?, ?, ?)", (run, *service))
            if rates is not None:
                database.execute(
                    "INSERT INTO rates VALUES (?, ?, ?, 0, ?, ?, ?, ?, ?, ?, ?)",
                    (run, *service, rates.unit, rates.since, *(rates.per_second[name] for name in RATES)),
                )
        database.execute("UPDATE rates SET until = ? WHERE run = ?", (time.time(), run))


def _upsert(table: str) -> str:
    updates = ", ".join(
        f"{name} = {EXTREMES[name]}({name}, excluded.{name})"
        if name in EXTREMES
        else f"{name} = {name} + excluded.{name}"
        for name in COLUMNS[table]
    )
    return (
        f"INSERT INTO {table} VALUES (?, ?, ?, ?{', ?' * len(COLUMNS[table])}) "  # noqa: S608 - constants
        f"ON CONFLICT (day, namespace, service, label) DO UPDATE SET {updates}"
    )


def _lasting_label(database: sqlite3.Connection, name: str, digest: bytes) -> str:
    """The `key-N` that a key had at its first use, or `key-N (2)` if another key had that before."""
    fingerprint = hashlib.sha256(b"usage" + digest).hexdigest()[:12]
    query, count = "SELECT label FROM unnamed_keys WHERE fingerprint = ?", 0
    while (found := database.execute(query, (fingerprint,)).fetchone()) is None:
        count += 1
        label = name if count == 1 else f"{name} ({count})"
        database.execute("INSERT OR IGNORE INTO unnamed_keys VALUES (?, ?)", (fingerprint, label))
    return str(found[0])
