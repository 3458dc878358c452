"""The verdicts of a check, and how they are shown. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, Final

from noctaya_cli.check.privacy import Privacy
from noctaya_cli.text.terminal import folded


class Step(StrEnum):
    """The steps of a check, in their order."""

    START = "start"
    ACCELERATOR = "accelerator"
    BURST = "burst"
    MEMORY = "memory"
    ROOM = "room"
    SLEEP = "sleep"
    FREED = "memory free"
    NODE = "node"
    RESTART = "second start"
    STANDBY = "standby"
    RESTORE = "as before"


class Result(StrEnum):
    """What became of a step."""

    PASSED = "passed"
    FAILED = "failed"
    NOT_CHECKED = "not checked"


_SIGNS: Final = {Result.PASSED: "✔", Result.FAILED: "✖", Result.NOT_CHECKED: "-"}
_INDENT: Final = " " * 16


@dataclass(frozen=True)
class Verdict:
    """`text` is what was seen, the cause of a failure, or the reason why nothing could be seen."""

    result: Result
    text: str
    remedy: str = ""
    seconds: float | None = None
    public: Verdict | None = None
    """What a public report shows instead."""

    def published(self, text: str, remedy: str = "") -> Verdict:
        """Add the wording for a public report, which a verdict needs if it quotes an error, log or name."""
        return replace(self, public=replace(self, text=text, remedy=remedy))


def passed(text: str, seconds: float | None = None) -> Verdict:
    """Say what was seen to work."""
    return Verdict(Result.PASSED, text, seconds=seconds)


def failed(cause: str, remedy: str) -> Verdict:
    """Say what went wrong, and what to do."""
    return Verdict(Result.FAILED, cause, remedy)


def not_checked(reason: str) -> Verdict:
    """Say why a step could not be judged."""
    return Verdict(Result.NOT_CHECKED, reason)


@dataclass(kw_only=True)
class Report:
    """Filled while the check goes on."""

    facts: dict[str, str] = field(default_factory=dict)
    """Versions, cards and flags."""
    verdicts: dict[Step, Verdict] = field(default_factory=dict)
    privacy: Privacy = field(default_factory=Privacy)
    swaps: list[str] = field(default_factory=list)
    """The lines of the standby check's own report, without its problems."""

    def count(self, result: Result) -> int:
        """Count the steps with this result."""
        return sum(each.result is result for each in self.verdicts.values())

    @property
    def steps(self) -> list[tuple[Step, Verdict]]:
        """The verdicts in the order of the steps."""
        return [(step, self.verdicts[step]) for step in Step if step in self.verdicts]

    @property
    def public(self) -> Report:
        """The report with only Noctaya's own words and known fields."""
        return replace(self, verdicts={step: each.public or each for step, each in self.steps})

    @property
    def summary(self) -> str:
        """How many steps have each result."""
        return ", ".join(f"{self.count(result)} {result}" for result in Result)


def draw_text(report: Report, *, width: int | None) -> Iterator[str]:
    """Draw the report for its user, who may see names but no secrets."""
    yield from _lines(report, width)
    yield from ("", report.summary)


def draw_markdown(report: Report) -> list[str]:
    """Draw the report for the public. In a fenced block no text becomes a link, a mention or markup."""
    lines = list(_lines(report.public, width=100))
    fence = "`" * max([3, *(len(run) + 1 for line in lines for run in re.findall("`+", line))])
    return [f"### noctaya check: {report.summary}", "", f"{fence}text", *lines, fence]


def json_of(report: Report) -> dict[str, Any]:
    """Describe the report for programs, without names of users and hosts, since people share such files."""
    clean = report.privacy.without_secrets
    return {
        "passed": not report.count(Result.FAILED),
        "facts": {name: clean(text) for name, text in report.facts.items()},
        "steps": [
            {
                "step": str(step),
                "result": str(verdict.result),
                "text": clean(verdict.text),
                "remedy": clean(verdict.remedy) or None,
                "seconds": verdict.seconds and round(verdict.seconds, 3),
            }
            for step, verdict in report.public.steps
        ],
    }


def _lines(report: Report, width: int | None) -> Iterator[str]:
    clean = report.privacy.without_secrets
    for name, text in report.facts.items():
        yield from folded(clean(text), width=width, first=f"  {name:<14}", rest=_INDENT)
    yield ""
    for step, verdict in report.steps:
        text = f"{verdict.result}: {clean(verdict.text)}"
        yield from folded(text, width=width, first=f"{_SIGNS[verdict.result]} {step:<14}", rest=_INDENT)
        yield from folded(clean(verdict.remedy), width=width, first=_INDENT, rest=_INDENT)
    if report.swaps:
        yield ""
        yield from map(clean, report.swaps)
