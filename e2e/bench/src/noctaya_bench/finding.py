"""What a measure hands over - figures, and for each promise whether it was reached - and its Markdown."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Verdict:
    """One promise with what was measured; `reached` is None when it could not be measured."""

    promise: str
    measured: str
    reached: bool | None

    @property
    def word(self) -> str:
        return {None: "not measured", True: "reached", False: "MISSED"}[self.reached]


@dataclass(slots=True)
class Finding:
    measure: str
    title: str
    columns: tuple[str, ...] = ()
    rows: list[tuple[str, ...]] = field(default_factory=list)
    verdicts: list[Verdict] = field(default_factory=list)
    seconds: float = 0.0
    versions: dict[str, str] = field(default_factory=dict)

    def at_most(self, promise: str, value: float, limit: float, measured: str) -> None:
        self.verdicts.append(Verdict(promise, measured, value <= limit))


def not_measured(measure: str, error: Exception) -> Finding:
    reason = f"{type(error).__name__}: {error}".replace("|", "/").replace("\n", " ")
    return Finding(measure, "Not measured", ("why",), [(reason,)], [Verdict("measure", reason, None)])


def figures(finding: Finding) -> str:
    return f"### {finding.measure} {finding.title}\n\n{table(finding.columns, finding.rows)}"


def table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """A Markdown table; cells may not hold a pipe."""
    return "\n".join(f"| {' | '.join(line)} |" for line in (columns, ["---"] * len(columns), *rows))


def find_section(text: str, measure: str) -> re.Match[str]:
    """The place of a measure's results: from `<!-- P1 -->` or `<!-- P1 table -->` to `<!-- /P1 -->`."""
    found = re.search(rf"<!-- {measure}( table)? -->\n(.*?)<!-- /{measure} -->", text, re.DOTALL)
    if found is None:
        raise ValueError(f"the document has no <!-- {measure} --> and <!-- /{measure} -->")
    return found


def write(document: Path, finding: Finding, machine: str, *, quick: bool) -> None:
    """Replace the results of one measure, unless it failed."""
    if any(verdict.reached is None for verdict in finding.verdicts):
        return
    text = document.read_text()
    section = find_section(text, finding.measure)
    lines = [table(finding.columns, finding.rows), ""] if section[1] else []
    for verdict in finding.verdicts:
        mark = "" if verdict.reached else ", **missed**"
        lines.append(f"- {verdict.promise}: {verdict.measured}{mark}")
    lines += ["", f"*{conditions(finding, machine, quick=quick)}*", ""]
    document.write_text(text[: section.start(2)] + "\n".join(lines) + text[section.end(2) :])


def conditions(finding: Finding, machine: str, *, quick: bool) -> str:
    versions = "".join(f", {name} {version}" for name, version in finding.versions.items())
    return f"{datetime.now(UTC):%Y-%m-%d}, {'quick run, ' if quick else ''}{machine}{versions}"
