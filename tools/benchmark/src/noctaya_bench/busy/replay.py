"""Plays a workload, and judges Noctaya's outcome against that of the engine alone."""

from __future__ import annotations

import asyncio
import json
import math
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from itertools import count, islice
from random import Random
from typing import Final

from ..figures import percentile
from ..finding import Finding
from ..request import send
from .clients import Connection, Timing
from .traffic import Question, question
from .workloads import WARM_UP, Group, Row

SECONDS: Final = 16.0
OVERTIME: Final = 6.0
"""Seconds that the load goes on for light requests that still wait. A longer wait is cut there."""
LEAST_THROUGHPUT: Final = 0.95
LEAST_FOR_HALF_THE_WAIT: Final = 0.87
LATE_CHAT_SECONDS: Final = 1.0
MOST_NOISE: Final = 0.15
"""Above this share the gateway is starved too, and a miss means little."""


@dataclass(frozen=True, slots=True)
class Outcome:
    throughput: float
    waits: Sequence[float]
    """Seconds until the first tokens of the light clients."""
    failed: int = 0
    noise: float = 0.0

    def wait(self, share: float) -> float:
        return percentile(self.waits, share) if self.waits else 0.0


class _Load:
    """The clients of a workload. They ask the same questions in each run."""

    def __init__(self, groups: Sequence[Group], ports: Sequence[int]) -> None:
        self.light: list[Timing] = []
        self.failed = 0
        self._ports = ports
        self.tasks = [
            asyncio.create_task(self._work(group, worker, Random(f"0 {index} {worker}")))
            for index, group in enumerate(groups)
            for worker in range(group.workers)
        ]

    async def _work(self, group: Group, worker: int, chance: Random) -> None:
        await asyncio.sleep(group.start + chance.uniform(0, group.pause))
        with closing(Connection(self._ports[worker % len(self._ports)], group.team(worker))) as connection:
            for turn in islice(count(), group.requests):
                asked = group.shape.draw(chance, worker)
                if group.every:
                    extra = Connection(self._ports[turn % len(self._ports)], group.team(worker))
                    self.tasks.append(asyncio.create_task(self._ask_and_close(group, extra, asked)))
                else:
                    await self._ask(group, connection, asked)
                await asyncio.sleep((group.every or group.pause) * chance.uniform(0.5, 1.5))

    async def _ask_and_close(self, group: Group, connection: Connection, asked: Question) -> None:
        with closing(connection):
            await self._ask(group, connection, asked)

    async def _ask(self, group: Group, connection: Connection, asked: Question) -> None:
        timing = Timing(time.monotonic())
        if group.is_light:
            self.light.append(timing)
        await connection.ask(asked, timing)
        if not timing.whole:
            self.failed += 1
            await asyncio.sleep(1)


async def greet(row: Row, port: int) -> None:
    """Wait for a first answer. It uses a key of the workload, so that it adds no client."""
    with closing(Connection(port, row.groups[0].team(0))) as connection:
        if not (await connection.ask(question("hello", 2, 1))).whole:
            raise RuntimeError(f"{row}: the first request has failed")


async def replay(row: Row, ports: Sequence[int], engines: Sequence[int]) -> Outcome:
    """Play a workload at `ports`, and read the work done from the ports of the `engines`."""
    load = _Load(row.groups, ports)
    begins_at = time.monotonic() + WARM_UP
    try:
        await asyncio.sleep(WARM_UP)
        before = await _read_counts(engines)
        await asyncio.sleep(SECONDS)
        spent = await _read_counts(engines) - before
        light = [timing for timing in load.light if timing.asked_at >= begins_at]
        for _ in range(round(OVERTIME / 0.1)):
            if all(timing.first_token_at < math.inf for timing in light):
                break
            await asyncio.sleep(0.1)
        waits = [min(each.first_token_at, time.monotonic()) - each.asked_at - each.noise for each in light]
    finally:
        for task in load.tasks:
            task.cancel()
        ends = await asyncio.gather(*load.tasks, return_exceptions=True)
    failed = load.failed + sum(isinstance(end, Exception) for end in ends)
    noise = spent["noise"] / (spent["seconds"] + spent["noise"])
    return Outcome(spent["work"] / spent["seconds"], waits, failed, noise)


async def _read_counts(engines: Sequence[int]) -> Counter[str]:
    total = Counter[str]()
    for port in engines:
        async with send(port, b"GET /counts HTTP/1.0\r\n\r\n") as (reader, _):
            total.update(json.loads((await reader.read()).partition(b"\r\n\r\n")[2]))
    return total


def missed_goals(ours: Outcome, alone: Outcome, longest_wait: float = math.inf) -> list[str]:
    halves_the_wait = bool(ours.waits) and ours.wait(99) <= alone.wait(99) / 2
    least = LEAST_FOR_HALF_THE_WAIT if halves_the_wait else LEAST_THROUGHPUT
    holds = {
        "throughput": ours.throughput >= least * alone.throughput,
        "p50": ours.wait(50) <= 1.2 * alone.wait(50) + 0.05,
        # The p99 is about the worst of 20 to 300 requests, so chance moves it further.
        "p99": ours.wait(99) <= min(1.3 * alone.wait(99) + 0.15, longest_wait),
        "failed requests": not ours.failed and not alone.failed,
    }
    return [goal for goal, is_met in holds.items() if not is_met]


def report(finding: Finding, outcomes: Mapping[Row, Sequence[Outcome]]) -> None:
    """Record each row's outcomes: at the engine alone, and through Noctaya for each of its profiles."""
    waits_columns = "first token, p50 / p99: engine alone", "Noctaya", "with priorities"
    finding.columns = ("workload", "throughput", "with priorities", *waits_columns, "noise")
    misses = []
    for row, (alone, *through) in outcomes.items():
        noise = max(each.noise for each in (alone, *through))
        absent = ["-"] if len(through) == 1 else []
        shares = [f"{each.throughput / alone.throughput:.2f} x" for each in through]
        waits = [_written_waits(each) for each in (alone, *through)]
        finding.rows.append((f"`{row}`", *shares, *absent, *waits, *absent, f"{100 * noise:.0f} %"))
        for profile, ours in zip(row.profiles, through, strict=True):
            must_overtake = row.workload == "late-chat" and profile.has_priorities
            if goals := missed_goals(ours, alone, LATE_CHAT_SECONDS if must_overtake else math.inf):
                name = f"`{row}` with priorities" if profile.has_priorities else f"`{row}`"
                doubt = "; too noisy to tell" if noise > MOST_NOISE else ""
                misses.append(f"{name} ({', '.join(goals)}{doubt})")
    finding.at_most("rows that miss a goal", len(misses), 0, ", ".join(misses) or "none")


def _written_waits(outcome: Outcome) -> str:
    return f"{outcome.wait(50):.2f} / {outcome.wait(99):.2f} s" if outcome.waits else "-"
