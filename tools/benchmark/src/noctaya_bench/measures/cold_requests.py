"""P4, P5, P9: a gateway at rest, and requests that find the model asleep."""

from __future__ import annotations

import asyncio
import random
import time
from typing import Final

from noctaya_kit import eventually

from ..figures import percentile, written
from ..finding import Headline
from ..lab import Lab
from ..peers import start_gateway
from ..request import BODY_BYTES
from ..streams import count_cut, open_streams

STREAMS: Final = 5000


def start_memory(lab: Lab) -> None:
    gateway = start_gateway(lab, lab.start_stub())
    time.sleep(2)
    headline = Headline("Memory for a sleeping model with its own gateway (default)")
    lab.figure(headline, gateway.megabytes(), "MB")
    anonymous = gateway.process.memory_info().rss - gateway.process.memory_info().shared
    total = f"{written(anonymous * 1000 / 2**30)} GB"
    lab.finding.note("1,000 times its memory without mapped files, which a node's gateways share", total)


async def held_streams(lab: Lab) -> None:
    backend = lab.start_stub()
    lab.control(backend, healthy=False)
    gateway = start_gateway(lab, backend, NOCTAYA_RELEASE_RATE="0", NOCTAYA_HEARTBEAT_INTERVAL="10s")
    empty = gateway.megabytes()
    async with open_streams(gateway.port, STREAMS, tokens=1) as streams:
        await eventually(lambda: lab.pending(gateway) >= STREAMS, what="all held", every=0.05)
        await asyncio.sleep(10)  # a whole heartbeat period
        kilobytes = (gateway.megabytes() - empty) * 1024 / STREAMS - BODY_BYTES / 1024
        headline = Headline("Memory for a request that waits")
        lab.figure(headline, kilobytes, "KB")
        ready_at = time.monotonic()
        lab.control(backend, healthy=True)
        lab.expect_none("none lost", await count_cut(streams), "lost")
        lab.finding.note("all are released in", f"{written(lab.control(backend)['askedAt'] - ready_at)} s")


async def wake_latency(lab: Lab) -> None:
    backend = lab.start_stub()
    # These settings only make the gateway cold sooner. While it holds a request, it probes as by default.
    settings = {"NOCTAYA_PROBE_FALL": "1", "NOCTAYA_PROBE_INTERVAL": "100ms", "NOCTAYA_READY_GRACE": "0s"}
    gateway = start_gateway(lab, backend, **settings)
    times = []
    for _ in range(lab.pick(quick=40, full=100)):
        lab.control(backend, healthy=False)
        await eventually(lambda: not lab.is_warm(gateway), what="a cold gateway")
        async with open_streams(gateway.port, 1, tokens=1) as streams:
            await eventually(lambda: lab.pending(gateway) == 1, what="a held request")
            await asyncio.sleep(random.uniform(0.1, 0.2))  # out of step with the gateway's probes
            ready_at = time.monotonic()
            lab.control(backend, healthy=True)
            assert not await count_cut(streams), "a held stream was lost"
            times.append((streams[0].first_token_at - ready_at) * 1000)
    lab.at_most("p50 <= 50 ms", percentile(times, 50), 50, "ms")
    lab.at_most("p99 <= 150 ms", percentile(times, 99), 150, "ms")
