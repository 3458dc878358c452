"""A table for a terminal: columns as wide as they need, the last one cut to what is left. Pure."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Final

GAP: Final = "  "


def draw_table(
    header: Sequence[str],
    rows: Sequence[Sequence[str]],
    *,
    width: int | None,
    spare: Sequence[str] = (),
    right: Sequence[str] = (),
) -> Iterator[str]:
    """Lines of a table.

    Args:
        header: titles of the columns.
        rows: cells, as many a row as there are titles.
        width: columns of the terminal; None when the output is no terminal and nothing is cut.
        spare: titles of columns to leave out where the terminal is too narrow, the first one first.
        right: titles of columns that are aligned to the right.
    """
    kept = list(range(len(header)))
    widths = _widths(header, rows)
    for title in spare:
        if width is None or sum(widths[at] for at in kept) + len(GAP) * (len(kept) - 1) <= width:
            break
        kept = [at for at in kept if header[at] != title]
    for row in (header, *rows):
        cells = [_padded(row[at], widths[at], is_right=header[at] in right) for at in kept]
        line = GAP.join(cells).rstrip()
        yield line if width is None or _columns(line) <= width else _cut(line, max(1, width - 1)) + "…"


def fitting_groups(
    header: Sequence[str], rows: Sequence[Sequence[str]], *, width: int | None
) -> list[list[int]]:
    """The indexes of all columns in groups that fit into `width`; each group begins with the first column."""
    widths = _widths(header, rows)
    groups = [[0]]
    for at in range(1, len(header)):
        needed = sum(widths[each] + len(GAP) for each in groups[-1]) + widths[at]
        if width is not None and needed > width and len(groups[-1]) > 1:
            groups.append([0])
        groups[-1].append(at)
    return groups


def _columns(text: str) -> int:
    """Count a text's columns on the screen, of which a Chinese character takes two.

    Rich can count them too, but importing it would slow down `status`.
    """
    if text.isascii():
        return len(text)
    spacing = (each for each in text if not unicodedata.combining(each))
    return sum(2 if unicodedata.east_asian_width(each) in "WF" else 1 for each in spacing)


def _cut(line: str, width: int) -> str:
    return line[: sum(end <= width for end in accumulate(map(_columns, line)))]


def _padded(cell: str, width: int, *, is_right: bool) -> str:
    blanks = " " * (width - _columns(cell))
    return blanks + cell if is_right else cell + blanks


def _widths(header: Sequence[str], rows: Sequence[Sequence[str]]) -> list[int]:
    return [max(len(title), *(_columns(row[at]) for row in rows), 0) for at, title in enumerate(header)]
