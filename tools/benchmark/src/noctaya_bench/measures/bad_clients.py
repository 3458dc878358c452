"""P7: slow readers, large bodies, and clients that leave in every phase of a request."""

from __future__ import annotations

import asyncio
import time
from typing import Final

from noctaya_kit import eventually

from ..lab import Lab, Peer
from ..peers import start_gateway
from ..request import CHAT, request_head, send, stream_request

MB: Final = 2**20
UPLOAD: Final = 200 * MB
PIECE: Final = 65536
LONG_STREAM: Final = stream_request(tokens=10_000)
PHASES: Final[dict[str, tuple[dict[str, object], bytes]]] = {
    "before the first byte": ({"tokenDelay": "1h"}, LONG_STREAM),
    "between two chunks": ({"tokenDelay": "50ms", "tokenSize": 0}, LONG_STREAM),
    "with a large reply unread": ({"tokenDelay": "0s", "tokenSize": PIECE}, LONG_STREAM),
    "in the middle of an upload": ({}, request_head(CHAT, UPLOAD) + b"u" * 4 * MB),
}
"""When a client leaves: how the stub behaves, and what the client has sent."""


async def measure(lab: Lab) -> None:
    backend, tries = lab.start_stub(), range(lab.pick(quick=3, full=10))
    lab.control(backend, tokenSize=PIECE)
    gateway = start_gateway(lab, backend)
    await download(gateway, MB)
    slow_readers = [download(gateway, lab.pick(quick=2, full=5) * MB, pause=1 / 16) for _ in range(4)]
    growth, case = max(
        (await gateway.peak_growth(asyncio.gather(*slow_readers)) / len(slow_readers), "slow reader"),
        (await gateway.peak_growth(download(gateway, 100 * MB)), "fast reader"),
        (await gateway.peak_growth(upload(gateway)), "upload"),
    )
    lab.at_most("RSS growth <= 2 MB a stream", growth, 2, f"MB at most ({case})")
    delays = []
    for phase, (behaviour, request) in PHASES.items():
        lab.control(backend, **behaviour)
        delays += [(await leave(lab, gateway, backend, request), phase) for _ in tries]
    delay, phase = max(delays)
    lab.at_most("backend sees the close within 100 ms", delay, 100, f"ms at most ({phase})")
    lab.control(backend, healthy=False)
    await eventually(lambda: not lab.is_warm(gateway), what="a cold gateway")
    delay = max([await leave_held(lab, gateway) for _ in tries])
    lab.at_most("a held client's slot is free within 100 ms", delay, 100, "ms")


async def download(gateway: Peer, size: int, *, pause: float = 0.0) -> None:
    async with send(gateway.port, LONG_STREAM) as (reader, _):
        for _piece in range(size // PIECE):
            await reader.readexactly(PIECE)
            await asyncio.sleep(pause)


async def upload(gateway: Peer) -> None:
    body = b'{"content": "%b"}' % (b"u" * UPLOAD)
    async with send(gateway.port, request_head(CHAT, len(body)) + body) as (reader, _):
        status = await reader.readline()
    assert b" 200 " in status, f"an upload was answered with {status!r}"


async def leave(lab: Lab, gateway: Peer, backend: Peer, request: bytes) -> float:
    """Milliseconds from leaving in the middle of a request until the stub sees it."""
    async with send(gateway.port, request):
        await asyncio.sleep(0.2)
        left = time.monotonic()
    await eventually(lambda: lab.control(backend)["leftAt"] > left, what="the stub sees a client leave")
    return (float(lab.control(backend)["leftAt"]) - left) * 1000


async def leave_held(lab: Lab, gateway: Peer) -> float:
    """Milliseconds until the slot of a held client that left is free."""
    async with send(gateway.port, LONG_STREAM):
        await eventually(lambda: lab.pending(gateway) == 1, what="a held request")
        left = time.monotonic()
    await eventually(lambda: lab.pending(gateway) == 0, what="a free slot", every=0.001)
    return (time.monotonic() - left) * 1000
