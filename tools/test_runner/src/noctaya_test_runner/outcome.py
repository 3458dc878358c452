"""The results of steps, and their table."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .plan import Step

LISTED_FAILURES = 10
LISTED_SLOW_TESTS = 25


@dataclass(frozen=True)
class Outcome:
    step: Step
    code: int
    seconds: float
    passed: int = 0
    failed: Sequence[tuple[str, Sequence[str]]] = ()
    """Each failed test with a few lines on the cause, since a CI service may show only the end of a log."""
    skipped: Sequence[str] = ()
    durations: Sequence[tuple[str, float]] = ()
    """Each test with its seconds. A fixture that tests share counts for the first test that uses it."""
    cpu_seconds: float = 0

    def rows(self) -> Iterator[str]:
        count = f"{self.passed} tests" if self.passed or self.failed else ""
        yield _row(self.step.name, "FAILED" if self.code else "passed", self.seconds, self.cpu_seconds, count)
        for test, cause in self.failed[:LISTED_FAILURES]:
            yield f"    {test}"
            yield from (f"      {line}" for line in cause)
        again = self.step.command
        if len(self.failed) > LISTED_FAILURES:
            yield f"    and {len(self.failed) - LISTED_FAILURES} more"
        elif self.failed:
            names = sorted({test.partition("[")[0].rpartition("::")[2] for test, _ in self.failed})
            again = f"./dev {self.step.name} -k '{' or '.join(names)}'"
        if self.code:
            yield f"    again: {again}"
        yield from (f"    left out: {times} × {reason}" for reason, times in Counter(self.skipped).items())


def table(outcomes: Sequence[Outcome], seconds: float) -> str:
    total = _row("total", "", seconds, sum(outcome.cpu_seconds for outcome in outcomes))
    return "\n".join([*(row for outcome in outcomes for row in outcome.rows()), total])


def slowest_tests(outcomes: Sequence[Outcome], limit: int | None = LISTED_SLOW_TESTS) -> str:
    """List the tests of all steps with their seconds, the slowest first."""
    tests = [(seconds, each.step.name, test) for each in outcomes for test, seconds in each.durations]
    slowest = sorted(tests, reverse=True)[:limit]
    return "".join(f"  {seconds:7.2f} s  {step:<16} {test}\n" for seconds, step, test in slowest)


def closing_line(outcomes: Sequence[Outcome]) -> str:
    """The counts of all steps. A step that failed without a failed test counts as one failure."""
    passed = sum(outcome.passed for outcome in outcomes)
    failed = sum(len(outcome.failed) or 1 for outcome in outcomes if outcome.code)
    skipped = sum(len(outcome.skipped) for outcome in outcomes)
    return f"{passed} passed, {failed} failed, {skipped} skipped"


def _row(name: str, result: str, seconds: float, cpu_seconds: float, count: str = "") -> str:
    times = f"{_minutes(seconds)} min  {_minutes(cpu_seconds)} of CPU"
    return f"  {name:<22} {result:<8} {times}  {count}".rstrip()


def _minutes(seconds: float) -> str:
    return f"{int(seconds) // 60:3}:{int(seconds) % 60:02}"
