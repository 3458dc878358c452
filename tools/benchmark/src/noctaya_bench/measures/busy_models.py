"""B1 to B3: a chat beside a batch job, a batch job alone, and a backlog that new replicas can take."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from typing import Final

from ..busy import traffic
from ..busy.clients import BatchResult, Timing, play, run_batch
from ..busy.engine.profiles import Profile
from ..busy.routers import (
    Contender,
    smg_priorities,
    start_engines,
    start_noctaya,
    start_smg,
    straight,
    total_of,
)
from ..figures import percentile, written
from ..finding import Headline
from ..lab import Lab, Peer

BATCHING: Final = Profile(slots=64, step_ms=13, token_ms=0.06, prompt_ms=1000 / 12_000 - 0.06)
WITH_PRIORITIES: Final = replace(BATCHING, has_priorities=True)
EMBEDDER: Final = Profile(family="llamacpp", slots=1, step_ms=5)
ONE_SLOT: Final = Profile(family="llamacpp", slots=1, step_ms=50)
REPLICAS: Final = 2
CONNECTIONS: Final = 384
CHAT_BEFORE: Final = 2.0
"""Seconds that the chat has been asking when the batch begins."""
LEAST_THROUGHPUT: Final = 0.97


@dataclass(frozen=True, slots=True)
class Teams:
    batch: BatchResult
    chats: Sequence[Timing]

    def wait(self, share: float) -> float:
        return percentile([chat.wait for chat in self.chats], share)

    @property
    def failed(self) -> int:
        return self.batch.failed + sum(not chat.whole for chat in self.chats)


def _batch(lab: Lab) -> list[traffic.Question]:
    return traffic.batch(lab.pick(quick=384, full=1000), 770, 256)


async def two_teams(lab: Lab) -> None:
    tuning = smg_priorities(lab, replicas=REPLICAS, for_batch=42)
    plain = start_noctaya(lab, BATCHING, start_engines(lab, BATCHING, REPLICAS), gateways=2)
    contenders = [
        start_noctaya(lab, WITH_PRIORITIES, start_engines(lab, WITH_PRIORITIES, REPLICAS), gateways=2),
        replace(plain, name="Noctaya, vLLM without priorities"),
        start_smg(lab, start_engines(lab, BATCHING, REPLICAS), routers=2),
        start_smg(lab, start_engines(lab, BATCHING, REPLICAS), routers=2, tuning=tuning),
        straight(start_engines(lab, BATCHING, REPLICAS)),
    ]
    results = await asyncio.gather(*(_share(each, _batch(lab)) for each in contenders))
    ours, without, smg, tuned, engines = results
    lab.finding.columns = ("router", "chat's first token, p50", "p99", "longest", "the batch", "failed")
    for contender, result in zip(contenders, results, strict=True):
        seconds = (*map(result.wait, (50, 99, 100)), result.batch.seconds)
        lab.finding.rows.append((contender.name, *(f"{written(it)} s" for it in seconds), str(result.failed)))
    peers = f"SMG {written(smg.wait(99))} s, tuned by hand {written(tuned.wait(99))} s"
    headline = Headline("a chat's first token beside a batch job, p99, simulated engines", peers)
    lab.at_most("the chat's p99 <= 0.5 s", ours.wait(99), 0.5, "s", headline=headline)
    lab.at_most("the chat's p99 without priorities <= 0.5 s", without.wait(99), 0.5, "s")
    longer = max(ours.batch.seconds, without.batch.seconds) / engines.batch.seconds
    lab.at_most("the batch's time <= 1.15 x that straight at the engines", longer, 1.15, "x")
    lab.expect_none("nothing is refused", ours.failed + without.failed, "failed")


async def _share(contender: Contender, batch: Sequence[traffic.Question]) -> Teams:
    async def start_later() -> BatchResult:
        await asyncio.sleep(CHAT_BEFORE)
        return await run_batch(contender.ports, batch, CONNECTIONS)

    begins_at = time.monotonic() + CHAT_BEFORE
    job = asyncio.create_task(start_later())
    chats = await play(contender.ports, takewhile(lambda _: not job.done(), traffic.chats()))
    return Teams(await job, [chat for chat in chats if chat.asked_at >= begins_at])


async def batch_alone(lab: Lab) -> None:
    for_chats = _ways(lab, BATCHING)
    chats = await asyncio.gather(*(run_batch(each.ports, _batch(lab), CONNECTIONS) for each in for_chats))
    texts = traffic.batch(lab.pick(quick=400, full=1600), 30, 0)
    # One after the other, since so many small requests take a good part of a core.
    embeddings = [await run_batch(each.ports, texts, 64) for each in _ways(lab, EMBEDDER)]
    report_throughput(lab, [each.name for each in for_chats], {"chats": chats, "embeddings": embeddings})


def _ways(lab: Lab, engine: Profile) -> list[Contender]:
    def noctaya(name: str, gateways: int, used: int) -> Contender:
        started = start_noctaya(lab, engine, start_engines(lab, engine, REPLICAS), gateways=gateways)
        return replace(started, name=f"Noctaya, {name}", ports=started.ports[:used])

    return [
        straight(start_engines(lab, engine, REPLICAS)),
        noctaya("one gateway", 1, 1),
        noctaya("two gateways", 2, 2),
        noctaya("one of two gateways", 2, 1),
        replace(start_smg(lab, start_engines(lab, engine, REPLICAS), routers=1), name="SMG, one router"),
        replace(start_smg(lab, start_engines(lab, engine, REPLICAS), routers=2), name="SMG, two routers"),
    ]


def report_throughput(lab: Lab, names: Sequence[str], kinds: Mapping[str, Sequence[BatchResult]]) -> None:
    """Record each way's throughput as a share of the first's, and judge the lowest of Noctaya's."""
    shares = {kind: [runs[0].seconds / run.seconds for run in runs] for kind, runs in kinds.items()}
    failed = [sum(run.failed for run in runs) for runs in zip(*kinds.values(), strict=True)]
    lab.finding.columns = ("router", *kinds, "failed")
    for row, name in enumerate(names):
        lab.finding.rows.append((name, *(f"{each[row]:.2f} x" for each in shares.values()), str(failed[row])))
    ours = [row for row, name in enumerate(names) if name.startswith("Noctaya")]
    for kind, each in shares.items():
        lowest = min(each[row] for row in ours)
        target = f"the lowest throughput of {kind} >= {LEAST_THROUGHPUT} x"
        lab.finding.at_most(target, LEAST_THROUGHPUT, lowest, f"{written(lowest)} x")
    lab.expect_none("nothing is refused", sum(failed[row] for row in ours), "failed")


async def backlog(lab: Lab) -> None:
    tuning = ["--max-concurrent-requests=4", "--policy=least_load"]
    contenders = [
        start_noctaya(lab, ONE_SLOT, start_engines(lab, ONE_SLOT, 1), gateways=1),
        start_smg(lab, start_engines(lab, ONE_SLOT, 1), routers=1),
        start_smg(lab, start_engines(lab, ONE_SLOT, 1), routers=1, tuning=tuning),
    ]
    later = [start_engines(lab, ONE_SLOT, 3) for _ in contenders]
    results = await asyncio.gather(*map(_work_off, contenders, later))
    lab.finding.columns = ("router", "all are answered after", "answered by the new replicas", "failed")
    for contender, added, result in zip(contenders, later, results, strict=True):
        taken = total_of(lab, added, "answers")
        lab.finding.rows.append(
            (contender.name, f"{written(result.seconds)} s", str(taken), str(result.failed))
        )
    lab.at_most("all are answered within 7 s", results[0].seconds, 7, "s")
    lab.expect_none("nothing is refused", results[0].failed, "failed")


async def _work_off(contender: Contender, added: Sequence[Peer]) -> BatchResult:
    job = asyncio.create_task(run_batch(contender.ports, traffic.batch(40, 30, 10), 40))
    await asyncio.sleep(1)
    await asyncio.to_thread(contender.add_replicas, added)
    return await job
