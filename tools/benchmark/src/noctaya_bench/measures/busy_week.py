"""S9: node hours and the own model's share in a recorded week, simulated on rented nodes."""

from __future__ import annotations

from statistics import fmean
from typing import Final

from ..busy_week import ideal_hours, planned, play
from ..finding import Headline
from ..lab import Lab, say
from ..rates import read_rates

ALWAYS_ON: Final = "four replicas always on"
JUDGED: Final = "`maxReplicas: 8`"
POLICIES: Final = {
    ALWAYS_ON: planned(least=4, most=4),
    "at most one replica": planned(most=1),
    JUDGED: planned(most=8),
}
COLUMNS: Final = (
    "node hours",
    "of the ideal",
    "of always on",
    "from the own model",
    "longest wait",
    "unused starts",
)


def measure(lab: Lab) -> None:
    assert lab.trace is not None
    models = read_rates(lab.trace)
    models = models[: lab.pick(quick=2, full=len(models))]
    played = {}
    for name, policy in POLICIES.items():
        say(f"  {name}")
        played[name] = [play(rates, policy) for rates in models]
    ideal = fmean(map(ideal_hours, models))
    always_on = fmean(each.node_hours for each in played[ALWAYS_ON])
    lab.finding.columns = ("policy", *COLUMNS)
    for name, outcomes in played.items():
        hours = fmean(each.node_hours for each in outcomes)
        shares = [each.own_percent for each in outcomes]
        wait = max(each.longest_wait for each in outcomes)
        lab.finding.rows.append(
            (
                name,
                f"{hours:.0f} h",
                f"{hours / ideal:.2f} x",
                f"{hours / always_on:.2f} x",
                f"{fmean(shares):.1f} % ({min(shares):.1f} to {max(shares):.1f})",
                f"{wait:.1f} s",
                f"{sum(each.unused_starts for each in outcomes)} of {sum(each.starts for each in outcomes)}",
            )
        )
        if name == JUDGED:
            headline = Headline("Simulated node hours of a busy week", f"the ideal: {ideal:.0f} h")
            lab.at_most("node hours <= 1.35 x the ideal", hours / ideal, 1.35, "x", headline=headline)
            lab.at_most("answers from the fallback <= 10 %", 100 - fmean(shares), 10, "%")
            lab.at_most("longest wait <= 3 s", wait, 3, "s")
