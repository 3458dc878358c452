"""S5: the mean wait in three simulated days, side by side against whole devices."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from statistics import fmean
from typing import Final

from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.planner.target import START_SECONDS
from noctaya_kit.simulation.clock import virtual_time
from noctaya_kit.simulation.run import Simulation, simulation

from .. import days
from ..days import Day, Exchange
from ..figures import written
from ..finding import Headline
from ..lab import Lab, say

GB: Final = 10**9
HOUR: Final = 3600.0


def measure(lab: Lab) -> None:
    """The quick run leaves out the team's days, which take minutes."""
    played = [days.rag(), days.agent(), days.team(), days.team(gpus_of_largest=2)]
    lab.finding.columns = ("day", "whole devices, s", "side by side, s")
    for day in played[: lab.pick(quick=2, full=4)]:
        say(f"  {day.name}")
        whole, sized = mean_wait(day, sized=False), mean_wait(day, sized=True)
        lab.finding.rows.append((day.name, written(whole), written(sized)))
        headline = Headline(f"Simulated mean wait: {day.name}", f"whole devices: {written(whole)} s")
        lab.at_most(
            f"{day.name}: at most a tenth of the wait",
            sized / whole,
            0.1,
            "x",
            f"{written(sized)} s",
            headline=headline,
        )


@virtual_time
async def mean_wait(day: Day, *, sized: bool) -> float:
    """Seconds that an exchange takes beyond its answers, with default settings and `--sleep-after 1h`."""
    capacity = Capacity(
        devices=tuple(Memory(total=each * GB) for each in day.gpus), host=Memory(total=512 * GB)
    )
    async with simulation(len(day.gpus), capacity=capacity, within=48 * HOUR) as run:
        for name, model in day.models.items():
            size = Size(device=round(model.gigabytes * GB))
            run.add(
                name,
                load=model.start_seconds,
                actual=size,
                size=size if sized else None,
                accelerators=model.gpus,
                sleep_after=HOUR,
                start_limit=START_SECONDS,
            )
        waits = await asyncio.gather(*(_client(run, day, exchanges) for exchanges in day.clients))
    return fmean(wait for client in waits for wait in client)


async def _client(run: Simulation, day: Day, exchanges: Sequence[Exchange]) -> list[float]:
    waits = []
    for exchange in exchanges:
        await asyncio.sleep(exchange.pause)
        wait, asked = 0.0, set()
        for name, seconds in exchange.requests:
            # The first request of an exchange has no prefix that an engine could have kept.
            uncached = day.models[name].prefix_seconds if name in asked else 0.0
            wait += await run.models[name].ask(seconds, uncached=uncached) - seconds
            asked.add(name)
        waits.append(wait)
    return waits
