"""The results of a measure, and their Markdown."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

MISSED: Final = ", **missed**"


class Headline(NamedTuple):
    """How the summary table names a result, and the set-up in which it holds."""

    what: str
    condition: str


@dataclass
class Finding:
    columns: tuple[str, ...] = ()
    rows: list[tuple[str, ...]] = field(default_factory=list)
    results: list[str] = field(default_factory=list)
    summary: list[tuple[str, str, str, str]] = field(default_factory=list)
    """Rows of the summary table: what, condition, result, target."""
    missed: bool = False

    def at_most(self, target: str, value: float, limit: float, measured: str) -> None:
        self.missed |= value > limit
        self.results.append(f"- {target}: {measured}{MISSED if value > limit else ''}")

    def note(self, what: str, measured: str) -> None:
        """Add a result that has no target."""
        self.results.append(f"- {what}: {measured}")

    def markdown(self, *, with_table: bool = True) -> str:
        table = [*table_lines(self.columns, self.rows), ""] if with_table and self.rows else []
        return "\n".join([*table, *self.results, ""])


def table_lines(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    return [f"| {' | '.join(row)} |" for row in (columns, ["---"] * len(columns), *rows)]
