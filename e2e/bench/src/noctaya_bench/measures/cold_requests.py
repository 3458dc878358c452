"""P4, P9: requests that find the model asleep."""

from __future__ import annotations

import asyncio
import random
import time
from typing import Final

import uvloop
from noctaya_kit import eventually

from ..figures import percentile
from ..finding import Finding
from ..lab import Lab, Peer
from ..peers import start_gateway
from ..request import BODY_BYTES, stream_request
from ..streams import Streams

STREAMS: Final = 5000
HEARTBEAT_SECONDS: Final = 10


async def held_streams(lab: Lab) -> Finding:
    """P4: memory after all are held, CPU over whole heartbeat periods, times from the moment of readiness."""
    backend = lab.start_stub()
    lab.control(backend, healthy=False)
    heartbeat = f"{HEARTBEAT_SECONDS}s"
    gateway = start_gateway(lab, backend, NOCTAYA_RELEASE_RATE="0", NOCTAYA_HEARTBEAT_INTERVAL=heartbeat)
    empty = gateway.megabytes()
    async with Streams(gateway.port, stream_request(tokens=1)) as load:
        await load.open(STREAMS)
        await eventually(lambda: lab.pending(gateway) >= STREAMS, what="all held", every=0.05)
        await asyncio.sleep(1)
        window = lab.pick(quick=HEARTBEAT_SECONDS, full=2 * HEARTBEAT_SECONDS)
        used = gateway.cpu_seconds()
        await asyncio.sleep(window)
        used = gateway.cpu_seconds() - used
        grown = (gateway.megabytes() - empty) * 1024
        ready_at = time.monotonic()
        lab.control(backend, healthy=True)
        await load.until(lambda stream: stream.ended)
        released = lab.control(backend)["askedAt"] - ready_at
        answered = max(stream.first_token_at for stream in load.all) - ready_at
    size, cpu = grown / STREAMS - BODY_BYTES / 1024, used / window * 100
    title = f"{STREAMS:,} held cold streams, heartbeat {HEARTBEAT_SECONDS} s, release not paced"
    finding = Finding("P4", title, ("KB a stream", "idle CPU %", "lost", "released s", "all answered s"))
    finding.rows.append((f"{size:.1f}", f"{cpu:.1f}", str(load.cut), f"{released:.2f}", f"{answered:.2f}"))
    finding.at_most("<= 12 KB a held stream", size, 12, f"{size:.1f} KB")
    finding.at_most("idle CPU < 3 % of a core", cpu, 3, f"{cpu:.1f} %")
    finding.at_most("none lost", load.cut, 0, f"{load.cut} lost")
    finding.at_most("released within 1 s", released, 1, f"{released:.2f} s")
    return finding


def wake_latency(lab: Lab) -> Finding:
    """P9: from the backend's readiness to the first byte at a client that is held.

    One failed probe makes the service cold, and warm probes are frequent. It shortens a cycle and nothing
    else: how often a gateway probes while a request is held is the default.
    """
    backend = lab.start_stub()
    gateway = start_gateway(
        lab, backend, NOCTAYA_PROBE_FALL="1", NOCTAYA_PROBE_INTERVAL="100ms", NOCTAYA_READY_GRACE="0s"
    )
    cycles = lab.pick(quick=40, full=120)
    times = uvloop.run(wake(lab, gateway, backend, cycles=cycles))
    columns = ("min ms", "p50 ms", "p90 ms", "p99 ms", "max ms")
    finding = Finding("P9", f"Ready to first byte, {cycles} cold cycles", columns)
    finding.rows.append(tuple(f"{percentile(times, share):.1f}" for share in (0, 50, 90, 99, 100)))
    for share, limit in ((50, 50), (99, 150)):
        value = percentile(times, share)
        finding.at_most(f"p{share} <= {limit} ms", value, limit, f"{value:.1f} ms")
    return finding


async def wake(lab: Lab, gateway: Peer, backend: Peer, *, cycles: int) -> list[float]:
    """Milliseconds of so many cold starts; the moment of readiness is random against the gateway's probes."""
    times = []
    for _ in range(cycles):
        lab.control(backend, healthy=False)
        await eventually(lambda: not lab.is_warm(gateway), what="a cold gateway")
        async with Streams(gateway.port, stream_request(tokens=1)) as load:
            await load.open(1)
            await eventually(lambda: lab.pending(gateway) == 1, what="a held request")
            await asyncio.sleep(random.uniform(0.1, 0.2))
            ready_at = time.monotonic()
            lab.control(backend, healthy=True)
            await load.until(lambda stream: stream.ended)
            if load.cut:
                raise RuntimeError("a held stream was lost")
            times.append((load.all[0].first_token_at - ready_at) * 1000)
    return times
