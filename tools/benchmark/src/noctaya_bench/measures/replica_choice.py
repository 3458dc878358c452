"""B4 and B5: how soon the first token comes when two routers choose among four replicas with caches."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from ..busy import traffic
from ..busy.clients import Timing, play
from ..busy.engine.profiles import Profile
from ..busy.routers import cached_share, start_engines, start_noctaya, start_smg
from ..figures import percentile, written
from ..lab import Lab

REPLICAS: Final = 4
SPEED: Final = 5
"""The simulated clock runs so many times as fast as the real one."""
TRACE_SPEED: Final = 0.8
"""At its full speed, Mooncake's trace is too much for four replicas."""
WARM_UP: Final = 1 / 6
"""The share of the requests that only fills the caches."""
ENGINE: Final = Profile(
    slots=256, step_tokens=8192, kv_tokens=300_000, step_ms=15 / SPEED, prompt_ms=1000 / 16_000 / SPEED
)


async def trace(lab: Lab) -> None:
    assert lab.trace
    questions = slowed(traffic.read_trace(lab.trace), lab.pick(quick=180, full=720))
    await _compare(lab, questions)


def slowed(questions: Sequence[traffic.Question], seconds: float) -> list[traffic.Question]:
    """Take the first `seconds` of a trace, at TRACE_SPEED."""
    first = questions[0].at
    return [replace(it, at=(it.at - first) / TRACE_SPEED) for it in questions if it.at - first < seconds]


async def shared_prompts(lab: Lab) -> None:
    await _compare(lab, list(traffic.shared_prompts(lab.pick(quick=75, full=240))))


def waits_of(timings: Sequence[Timing]) -> list[float]:
    """Convert the waits after the warm-up to the engines' simulated seconds."""
    return [timing.wait * SPEED for timing in timings[int(len(timings) * WARM_UP) :]]


async def _compare(lab: Lab, questions: Sequence[traffic.Question]) -> None:
    contenders = [
        start_noctaya(lab, ENGINE, start_engines(lab, ENGINE, REPLICAS), gateways=2),
        start_smg(lab, start_engines(lab, ENGINE, REPLICAS), routers=2, speed=SPEED),
    ]
    results = await asyncio.gather(*(play(each.ports, questions, SPEED) for each in contenders))
    failed = [sum(not timing.whole for timing in timings) for timings in results]
    lab.finding.columns = ("router", "first token, p50", "p90", "p99", "tokens from the cache", "failed")
    for contender, timings, failures in zip(contenders, results, failed, strict=True):
        waits = [f"{written(percentile(waits_of(timings), share))} s" for share in (50, 90, 99)]
        cached = f"{written(100 * cached_share(lab, contender.replicas))} %"
        lab.finding.rows.append((contender.name, *waits, cached, str(failures)))
    ours, theirs = (percentile(waits_of(timings), 90) for timings in results)
    lab.at_most("p90 <= 1 x SMG's", ours / theirs, 1, "x", f"{len(questions):,} requests")
    lab.expect_none("nothing is refused", failed[0], "failed")
    lab.expect_none("SMG answers everything, so that the ratio means something", failed[1], "failed")
