"""The results of a measure, and their Markdown."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class Finding:
    columns: tuple[str, ...] = ()
    rows: list[tuple[str, ...]] = field(default_factory=list)
    results: list[str] = field(default_factory=list)
    missed: bool = False

    def at_most(self, target: str, value: float, limit: float, measured: str) -> None:
        self.missed |= value > limit
        self.results.append(f"- {target}: {measured}{', **missed**' if value > limit else ''}")

    def markdown(self, conditions: str, *, with_table: bool = True) -> str:
        rows = (self.columns, ["---"] * len(self.columns), *self.rows)
        table = [*(f"| {' | '.join(row)} |" for row in rows), ""] if with_table and self.rows else []
        return "\n".join([*table, *self.results, "", f"*{conditions}*", ""])

    def write(self, document: Path, measure: str, conditions: str) -> None:
        text = document.read_text()
        section = find_section(text, measure)
        results = self.markdown(conditions, with_table=bool(section[1]))
        document.write_text(text[: section.start(2)] + results + text[section.end(2) :])


def find_section(text: str, measure: str) -> re.Match[str]:
    """The place of a measure's results: from `<!-- P1 -->` or `<!-- P1 table -->` to `<!-- /P1 -->`."""
    found = re.search(rf"<!-- {measure}( table)? -->\n(.*?)<!-- /{measure} -->", text, re.DOTALL)
    if found is None:
        raise ValueError(f"the document has no <!-- {measure} --> and <!-- /{measure} -->")
    return found
