"""S8: node hours, waits and the fallback's share in simulated weeks on a rented node."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean
from typing import Final

from .. import weeks
from ..finding import Headline
from ..lab import Lab, say
from ..rented_week import Outcome, play
from ..weeks import Policy

ALWAYS_ON: Final = Policy(None)
JUDGED: Final = Policy(30, fallback=True, requests_to_wake=3)
"""The policy that the office's targets are for."""
POLICIES: Final = (
    ALWAYS_ON,
    Policy(10),
    Policy(30),
    Policy(10, fallback=True),
    Policy(30, fallback=True),
    Policy(10, fallback=True, requests_to_wake=3),
    JUDGED,
)
COLUMNS: Final = ("node hours", "mean wait", "longest wait", "from the fallback", "unused starts")


def measure(lab: Lab) -> None:
    seeds = weeks.SEEDS[: lab.pick(quick=1, full=len(weeks.SEEDS))]
    lab.finding.columns = ("traffic", "policy", *COLUMNS)
    for traffic in (weeks.office, weeks.sparse):
        played = {}
        for policy in POLICIES:
            say(f"  {traffic.__name__}, {policy.name}")
            played[policy] = [play(traffic(seed), policy) for seed in seeds]
            lab.finding.rows.append((traffic.__name__, policy.name, *cells(played[policy])))
        if traffic is weeks.office:
            judge(lab, played[JUDGED], played[ALWAYS_ON])


def cells(outcomes: Sequence[Outcome]) -> tuple[str, ...]:
    """Write the figures of one policy's weeks, in the order of `COLUMNS`."""
    unused, starts = sum(each.unused_starts for each in outcomes), sum(each.starts for each in outcomes)
    return (
        _spread([each.node_hours for each in outcomes], "h"),
        _spread([fmean(each.waits) for each in outcomes], "s"),
        f"{max(max(each.waits) for each in outcomes):.0f} s",
        _spread([_fallback_percent(each) for each in outcomes], "%"),
        f"{unused} of {starts}",
    )


def judge(lab: Lab, outcomes: Sequence[Outcome], always_on: Sequence[Outcome]) -> None:
    """Hold the mean of the weeks, and the longest wait of all, against the office's targets."""
    hours, all_hours = (fmean(each.node_hours for each in played) for played in (outcomes, always_on))
    headline = Headline("Simulated node hours of an office's week", f"always on: {all_hours:.0f} h")
    lab.at_most("node hours <= 0.3 x always on", hours / all_hours, 0.3, "x", headline=headline)
    lab.at_most("longest wait <= 1 s", round(max(max(each.waits) for each in outcomes), 3), 1, "s")
    lab.at_most("answers from the fallback <= 15 %", fmean(map(_fallback_percent, outcomes)), 15, "%")


def _fallback_percent(outcome: Outcome) -> float:
    return 100 * outcome.from_fallback / len(outcome.waits)


def _spread(values: Sequence[float], unit: str) -> str:
    """Write the mean, and the range if the values differ."""
    mean, least, most = (f"{value:.1f}" for value in (fmean(values), min(values), max(values)))
    return f"{mean.removesuffix('.0')} {unit}" if least == most else f"{mean} {unit} ({least} to {most})"
