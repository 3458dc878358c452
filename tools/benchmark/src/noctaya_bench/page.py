"""Writes results into a Markdown page: the main ones into a summary, the others into each measure's section.

Each section ends with a comment that names its run. The line under the summary is made from these comments,
so it stays true when only some measures are repeated.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from .finding import Finding, table_lines

SUMMARY: Final = "summary"
COLUMNS: Final = ("measure", "result", "beside", "target")
CONDITIONS: Final = re.compile(r"<!-- run: (.*) -->")


def find_section(text: str, measure: str) -> re.Match[str]:
    """The place of a measure's results: from `<!-- P1 -->` or `<!-- P1 table -->` to `<!-- /P1 -->`."""
    found = _section(text, measure)
    if found is None:
        raise ValueError(f"the document has no <!-- {measure} --> and <!-- /{measure} -->")
    return found


def write(document: Path, measure: str, finding: Finding, conditions: str, order: Iterable[str]) -> None:
    """Replace a measure's results, and its rows of the summary if the page has one.

    `conditions` is the date and machine, then the versions, separated by semicolons.
    `order` names all measures as the summary lists them.
    """
    text = document.read_text()
    section = find_section(text, measure)
    results = finding.markdown(with_table=bool(section[1]), for_page=True)
    text = _replaced(section, f"{results}\n<!-- run: {conditions} -->\n")
    if summary := _section(text, SUMMARY):
        new = [(f"{what}<!--{measure}-->", *rest) for what, *rest in finding.summary]
        rows = [row for name in order for row in (new if name == measure else _rows(summary[2], name))]
        text = _replaced(summary, "\n".join([*table_lines(COLUMNS, rows), "", *_runs(text)]))
    draft = document.with_name(f".{document.name}.new")  # an interrupted write must not cut the page
    draft.write_text(text)
    draft.replace(document)


def _section(text: str, name: str) -> re.Match[str] | None:
    return re.search(rf"<!-- {name}( table)? -->\n(.*?)<!-- /{name} -->", text, re.DOTALL)


def _replaced(section: re.Match[str], content: str) -> str:
    return section.string[: section.start(2)] + content + section.string[section.end(2) :]


def _rows(table: str, measure: str) -> list[tuple[str, ...]]:
    rows = (tuple(line[2:-2].split(" | ")) for line in table.splitlines() if line.startswith("| "))
    return [row for row in rows if row[0].endswith(f"<!--{measure}-->")]


def _runs(text: str) -> list[str]:
    """A paragraph for each machine, with the dates and versions of its runs."""
    runs: dict[str, tuple[set[str], set[str]]] = {}
    for conditions in CONDITIONS.findall(text):
        run, *used = conditions.split("; ")
        date, _, machine = run.partition(", ")
        dates, versions = runs.setdefault(machine, (set(), set()))
        dates.add(date)
        versions.update(each for each in used if not each.startswith("baseline "))
    lines = []
    for machine, (dates, versions) in runs.items():
        period = " to ".join(sorted({min(dates), max(dates)}))
        exact = [
            each
            for each in versions
            if not any(other.startswith((f"{each}.", f"{each} ")) for other in versions)
        ]
        lines += [f"*{', '.join([period, machine, *sorted(exact, key=str.lower)])}*", ""]
    return lines
