"""Writes results into a Markdown page: a section for each measure, and a summary of all of them.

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
COLUMNS: Final = ("measure", "condition", "result", "target")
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
    results = finding.markdown(with_table=bool(section[1]))
    text = _replaced(section, f"{results}\n<!-- run: {conditions} -->\n")
    if summary := _section(text, SUMMARY):
        new = [(f"{what} ({measure})", *rest) for what, *rest in finding.summary]
        measures = list(order)
        rows = [row for name in measures for row in (new if name == measure else _rows(summary[2], name))]
        text = _replaced(summary, "\n".join([*table_lines(COLUMNS, rows), "", *_runs(text, measures)]))
    draft = document.with_name(f".{document.name}.new")  # an interrupted write must not cut the page
    draft.write_text(text)
    draft.replace(document)


def _section(text: str, name: str) -> re.Match[str] | None:
    return re.search(rf"<!-- {name}( table)? -->\n(.*?)<!-- /{name} -->", text, re.DOTALL)


def _replaced(section: re.Match[str], content: str) -> str:
    return section.string[: section.start(2)] + content + section.string[section.end(2) :]


def _rows(table: str, measure: str) -> list[tuple[str, ...]]:
    rows = (tuple(line[2:-2].split(" | ")) for line in table.splitlines() if line.startswith("| "))
    return [row for row in rows if row[0].endswith(f" ({measure})")]


def _runs(text: str, measures: Iterable[str]) -> list[str]:
    """A paragraph for each date and machine, with its versions. Several name their measures."""
    runs: dict[str, dict[str, list[str]]] = {}
    for name in measures:
        if (section := _section(text, name)) and (found := CONDITIONS.search(section[2])):
            run, *versions = found[1].split("; ")
            runs.setdefault(run, {})[name] = versions
    lines = []
    for run, measured in runs.items():
        which = f"{', '.join(measured)}: " if len(runs) > 1 else ""
        versions = sorted({version for each in measured.values() for version in each}, key=str.lower)
        lines += [f"*{which}{', '.join([run, *versions])}*", ""]
    return lines
