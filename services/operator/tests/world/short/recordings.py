"""The files that hold a summary of each single story, as lines of the form `title: text`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

from world.search.record import Broken, Record
from world.short.outcomes import differences, outcome_of
from world.short.writes import writes_of

_LIKE = "like "
_WITHOUT = "without "


@dataclass
class Recording:
    file: Path
    summarize: Callable[[Record], list[str]]
    abridges: bool = False
    """Whether a story lists only how it differs from the most similar one above it."""

    @cached_property
    def stories(self) -> dict[str, list[str]]:
        stories: dict[str, list[str]] = {}
        for block in self.file.read_text().strip().split("\n\n"):
            name, *lines = block.split("\n  ")
            if lines and lines[0].startswith(_LIKE):
                lines = _completed(lines[1:], stories[lines[0].removeprefix(_LIKE)])
            stories[name] = lines
        return stories

    def compare(self, name: str, record: Record) -> Iterable[Broken]:
        if name not in self.stories:
            return [Broken("the story is not recorded", None, "", self.file.name)]
        return differences(self.summarize(record), self.stories[name])

    def accept(self, name: str, record: Record) -> None:
        self.stories[name] = self.summarize(record)

    def store(self, names: Iterable[str]) -> None:
        """Write these stories in this order, and drop all others."""
        above: dict[str, set[str]] = {}
        blocks = []
        for name in filter(self.stories.__contains__, names):
            lines = self.stories[name]
            shown = _abridged(set(lines), above) if self.abridges and above else lines
            blocks.append("\n  ".join([name, *shown]))
            above[name] = set(lines)
        self.file.write_text("\n\n".join(blocks) + "\n")


def _abridged(lines: set[str], above: dict[str, set[str]]) -> list[str]:
    model = min(above, key=lambda name: len(lines - above[name]) + len(above[name] - lines) / 10)
    titles = set(map(_title, lines))
    in_use = {part for title in titles for part in _beginnings(title)}
    missing = {
        next(part for part in _beginnings(title) if part not in in_use)
        for title in set(map(_title, above[model])) - titles
    }
    return [_LIKE + model, *sorted(lines - above[model]), *(_WITHOUT + part for part in sorted(missing))]


def _completed(lines: list[str], model: list[str]) -> list[str]:
    own = [line for line in lines if not line.startswith(_WITHOUT)]
    gone = {line.removeprefix(_WITHOUT) for line in lines if line.startswith(_WITHOUT)}
    gone.update(map(_title, own))
    return sorted(own + [line for line in model if gone.isdisjoint(_beginnings(_title(line)))])


@cache
def _beginnings(title: str) -> list[str]:
    """Turn `Job chat a.b` into `Job *`, `Job chat *`, `Job chat a.*` and itself."""
    return [*(f"{title[: found.end()]}*" for found in re.finditer(r"[ .]", title)), title]


def _title(line: str) -> str:
    return line.partition(": ")[0]


RECORDINGS = (
    Recording(Path(__file__).with_name("outcomes.txt"), outcome_of),
    Recording(Path(__file__).with_name("writes.txt"), writes_of, abridges=True),
)
