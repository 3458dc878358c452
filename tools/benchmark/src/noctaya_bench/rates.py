"""Recorded traffic as requests a second in equal windows: its file, its scale, and its random arrivals."""

from __future__ import annotations

import codecs
import csv
import io
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Final

from .weeks import DAY

USUAL_PEAK: Final = 8.0
"""Requests a second at a column's 99th percentile."""
HIGHEST: Final = 16.0
LONGEST_DAYS: Final = 31


@dataclass(frozen=True)
class Rates:
    """One model's traffic."""

    name: str
    window: float
    """In seconds."""
    values: Sequence[float]
    """The requests a second in each window."""

    @property
    def seconds(self) -> float:
        return self.window * len(self.values)

    def arrivals(self, seed: int) -> Iterator[float]:
        """Draw the times of the requests, which are independent of each other."""
        chance = Random(f"{self.name} {seed}").random
        for index, rate in enumerate(self.values):
            moment, end = index * self.window, (index + 1) * self.window
            while rate and (moment := moment - math.log(1 - chance()) / rate) < end:
                yield moment


def read_rates(path: Path) -> list[Rates]:
    """Read a table with the second at which each window begins, and a column for each model. Scale these.

    Raises OSError, and ValueError with the place of a mistake.
    """
    try:
        names, rows = _read_table(path.read_bytes())
        window = _window(rows)
        columns = list(zip(*rows.values(), strict=True))
        return [_scaled(name, window, values) for name, values in zip(names[1:], columns[1:], strict=True)]
    except (ValueError, csv.Error) as error:
        raise ValueError(f"{path}: {error}") from error


def _read_table(content: bytes) -> tuple[list[str], dict[int, list[float]]]:
    """Return the columns' names, and the numbers of each line by its number."""
    is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    text = content.decode("utf-16" if is_wide else "utf-8-sig", errors="replace")  # only names have letters
    header = text.lstrip().partition("\n")[0]
    reader = csv.reader(
        io.StringIO(text, newline=""), delimiter=max(",;\t", key=header.count), skipinitialspace=True
    )
    lines = ([cell.strip() for cell in cells] for cells in reader)
    names = _without_empty_end(next(filter(any, lines), []))
    if len(names) < 2 or names[0].startswith("{") or names[0].replace(".", "").isdecimal():
        raise ValueError("expected a CSV table whose first line names the columns, like `second,chat,coder`")
    rows = {}
    for cells in map(_without_empty_end, filter(any, lines)):
        line = reader.line_num
        if len(cells) != len(names):
            raise ValueError(f"line {line} has {len(cells)} values, but there are {len(names)} columns")
        rows[line] = [_number(cell, line, name) for name, cell in zip(names, cells, strict=True)]
    return names, rows


def _without_empty_end(cells: list[str]) -> list[str]:
    while cells and not cells[-1]:
        cells.pop()
    return cells


def _number(cell: str, line: int, column: str) -> float:
    try:
        number = float(cell.replace(",", "."))
    except ValueError:
        number = math.nan
    if not 0 <= number < math.inf:
        raise ValueError(f"line {line}, column {column}: expected a number from 0 up, not {cell[:40]!r}")
    return number


def _window(rows: dict[int, list[float]]) -> float:
    """Find the length of a window, and check that all windows have that length."""
    begins = [row[0] for row in rows.values()]
    if len(begins) < 2:
        raise ValueError("at least two windows are needed to tell their length")
    window = begins[1] - begins[0]
    for index, line in enumerate(rows):
        if index and (window <= 0 or abs(begins[index] - begins[0] - index * window) > window / 100):
            raise ValueError(f"line {line}: the first column must count seconds upwards, in equal steps")
    if (days := window * len(begins) / DAY) > LONGEST_DAYS:
        raise ValueError(
            f"it covers {days:.0f} days, but at most {LONGEST_DAYS} are played; is it in seconds?"
        )
    return window


def _scaled(name: str, window: float, values: Sequence[float]) -> Rates:
    peak = sorted(values)[math.ceil(0.99 * len(values)) - 1]
    if not peak:
        raise ValueError(f"column {name} is idle in 99 % of its windows, so it can't be scaled; remove it")
    return Rates(name, window, [min(value / peak * USUAL_PEAK, HIGHEST) for value in values])
