"""P10: the aggregate scaler under 64 gateways whose total demand comes and goes fifty times a second."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Iterable
from typing import Final

import httpx
from noctaya_kit import free_ports
from noctaya_kit.keda import Keda

from ..figures import percentile
from ..finding import Finding
from ..lab import Lab, command
from ..request import API_KEY

GATEWAYS: Final = 64
BEAT_SECONDS: Final = 2.0
TRANSITIONS_A_SECOND: Final = 50
READS_A_SECOND: Final = 10
Moment = tuple[float, bool]
"""When, and whether there was demand."""


async def measure(lab: Lab) -> Finding:
    """All gateways report 0 but one, which comes and goes; KEDA has to hear of each change."""
    http, grpc = free_ports(2)
    env = {
        "NOCTAYA_AGGREGATOR_LISTEN_ADDR": f"127.0.0.1:{http}",
        "NOCTAYA_SCALER_LISTEN_ADDR": f"127.0.0.1:{grpc}",
        "NOCTAYA_DEMAND_AUTH_TOKEN_FILE": lab.secret_file(),
        "NOCTAYA_EXPECTED_GATEWAY_MEMBERS": str(GATEWAYS),
    }
    scaler = lab.start("aggregate scaler", [command("noctaya-aggregate-scaler")], port=http, env=env)
    seconds = lab.pick(quick=8, full=20)
    reads: list[float] = []
    limits = httpx.Limits(max_keepalive_connections=GATEWAYS)
    headers = {"Authorization": f"Bearer {API_KEY}"}
    async with (
        httpx.AsyncClient(base_url=scaler.url, headers=headers, limits=limits, trust_env=False) as client,
        Keda(f"127.0.0.1:{grpc}") as keda,
    ):
        numbers = itertools.count(1)

        async def report(member: int, demand: int) -> None:
            body = {"memberID": f"gateway-{member}", "sequence": next(numbers), "demand": demand}
            (await client.post("/v1/demand", json=body)).raise_for_status()

        async def beat(member: int) -> None:
            while True:
                await report(member, 0)
                await asyncio.sleep(BEAT_SECONDS)

        async def read() -> None:
            while True:
                begun = time.monotonic()
                await keda.metrics()
                reads.append((time.monotonic() - begun) * 1000)
                await asyncio.sleep(1 / READS_A_SECOND)

        async with asyncio.TaskGroup() as group:
            await report(0, 0)
            tasks = []
            for member in range(1, GATEWAYS):
                tasks.append(group.create_task(beat(member)))
                await asyncio.sleep(BEAT_SECONDS / GATEWAYS)
            keda.watch()
            tasks.append(group.create_task(read()))
            await asyncio.sleep(1)
            changes: list[Moment] = []
            used, due = scaler.cpu_seconds(), time.monotonic()
            for number in range(seconds * TRANSITIONS_A_SECOND):
                changes.append((time.monotonic(), number % 2 == 0))
                await report(0, int(number % 2 == 0))
                due += 1 / TRANSITIONS_A_SECOND
                await asyncio.sleep(max(0.0, due - time.monotonic()))
            used = scaler.cpu_seconds() - used
            await asyncio.sleep(0.2)
            for task in tasks:
                task.cancel()
    pushes = heard(changes, keda.seen)
    columns = ("CPU % of a core", "RSS MB", "GetMetrics p50 ms", "p99 ms", "push p50 ms", "p99 ms", "missed")
    title = f"Aggregate scaler: {GATEWAYS} gateways, {TRANSITIONS_A_SECOND} transitions/s"
    finding = Finding("P10", title, columns)
    cpu = used / seconds * 100
    times = [f"{percentile(each, share):.1f}" for each in (reads, pushes) for share in (50, 99)]
    missed = f"{len(changes) - len(pushes)} of {len(changes)}"
    finding.rows.append((f"{cpu:.1f}", f"{scaler.megabytes():.0f}", *times, missed))
    finding.at_most("CPU < 5 % of a core", cpu, 5, f"{cpu:.1f} %")
    finding.at_most("GetMetrics p99 < 10 ms", percentile(reads, 99), 10, f"{times[1]} ms")
    finding.at_most("transition to push p99 < 20 ms", percentile(pushes, 99), 20, f"{times[3]} ms")
    return finding


def heard(changes: Iterable[Moment], pushes: Iterable[Moment]) -> list[float]:
    """Milliseconds from each change until KEDA was told; one that the next of its kind overtook is left out.

    A push that repeats the last one belongs to no change.
    """
    moments = sorted(
        [(at, active, False) for at, active in changes] + [(at, active, True) for at, active in pushes]
    )
    waiting: dict[bool, float] = {}
    took = []
    for at, active, is_push in moments:
        if not is_push:
            waiting[active] = at
        elif active in waiting:
            took.append((at - waiting.pop(active)) * 1000)
    return took
