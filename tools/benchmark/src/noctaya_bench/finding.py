"""The results of a measure, and their Markdown."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

MISSED: Final = ", **missed**"
"""Marks a result in the terminal. A page shows the figure and its target, and leaves the verdict out."""


class Headline(NamedTuple):
    """How the summary table names a result, and the figures of the peers beside it."""

    what: str
    peers: str = "-"


@dataclass
class Finding:
    columns: tuple[str, ...] = ()
    rows: list[tuple[str, ...]] = field(default_factory=list)
    results: list[str] = field(default_factory=list)
    summary: list[tuple[str, str, str, str]] = field(default_factory=list)
    """Rows of the summary table: what, result, peers, target."""
    unlisted: set[str] = field(default_factory=set)
    """Results that the terminal shows, and the measure's section of a page does not."""
    missed: bool = False

    def at_most(self, target: str, value: float, limit: float, measured: str, *, listed: bool = True) -> None:
        self.missed |= value > limit
        self.results.append(f"- {target}: {measured}{MISSED if value > limit else ''}")
        if not listed:
            self.unlisted.add(self.results[-1])

    def note(self, what: str, measured: str, *, listed: bool = True) -> None:
        """Add a result that has no target."""
        self.results.append(f"- {what}: {measured}")
        if not listed:
            self.unlisted.add(self.results[-1])

    def markdown(self, *, with_table: bool = True, for_page: bool = False) -> str:
        table = [*table_lines(self.columns, self.rows), ""] if with_table and self.rows else []
        results = self.results
        if for_page:
            results = [each.removesuffix(MISSED) for each in results if each not in self.unlisted]
        return "\n".join([*table, *results, ""])


def table_lines(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    return [f"| {' | '.join(row)} |" for row in (columns, ["---"] * len(columns), *rows)]
