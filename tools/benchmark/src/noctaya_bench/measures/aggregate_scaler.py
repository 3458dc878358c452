"""P10: the aggregate scaler under 64 gateways whose total demand comes and goes fifty times a second."""

from __future__ import annotations

import asyncio
import itertools
import time
from typing import Final

import httpx
from noctaya_kit import free_ports
from noctaya_kit.keda import Keda

from ..figures import percentile
from ..lab import Lab, command
from ..request import API_KEY

GATEWAYS: Final = 64
BEAT_SECONDS: Final = 2.0
TRANSITIONS_A_SECOND: Final = 50
READS_A_SECOND: Final = 10
Moment = tuple[float, bool]
"""When, and whether there was demand."""


async def measure(lab: Lab) -> None:
    """All gateways report 0 but one, which comes and goes; KEDA has to hear of each change."""
    http, grpc = free_ports(2)
    env = {
        "NOCTAYA_AGGREGATOR_LISTEN_ADDR": f"127.0.0.1:{http}",
        "NOCTAYA_SCALER_LISTEN_ADDR": f"127.0.0.1:{grpc}",
        "NOCTAYA_DEMAND_AUTH_TOKEN_FILE": str(lab.key_file),
        "NOCTAYA_EXPECTED_GATEWAY_MEMBERS": str(GATEWAYS),
    }
    scaler = lab.start("aggregate scaler", [command("noctaya-aggregate-scaler")], http, **env)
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
            scaler.process.cpu_percent()
            due = time.monotonic()
            for number in range(lab.pick(quick=5, full=12) * TRANSITIONS_A_SECOND):
                changes.append((time.monotonic(), number % 2 == 0))
                await report(0, int(number % 2 == 0))
                due += 1 / TRANSITIONS_A_SECOND
                await asyncio.sleep(max(0.0, due - time.monotonic()))
            lab.finding.note("CPU", f"{scaler.process.cpu_percent():.1f} % of a core")
            await asyncio.sleep(0.2)
            for task in tasks:
                task.cancel()
    lab.at_most("GetMetrics p99 < 10 ms", percentile(reads, 99), 10, "ms")
    delays = push_delays(changes, keda.seen)
    note = f"({len(delays)} of {len(changes)} pushed)"
    lab.at_most("transition to push p99 < 20 ms", percentile(delays, 99), 20, f"ms {note}")


def push_delays(changes: list[Moment], pushes: list[Moment]) -> list[float]:
    """Milliseconds from the newest change of its kind to each push. Repeated pushes don't count."""
    delays: dict[float, float] = {}
    for pushed_at, pushed in pushes:
        if earlier := [at for at, active in changes if active == pushed and at <= pushed_at]:
            delays.setdefault(earlier[-1], (pushed_at - earlier[-1]) * 1000)
    return list(delays.values())
