"""P7: slow readers, large bodies, and clients that leave in every phase of a request."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final

from noctaya_kit import eventually

from ..finding import Finding
from ..lab import Lab, Peer
from ..peers import start_gateway
from ..request import CHAT, request_head, stream_request

MB: Final = 2**20
LARGE: Final = 100 * MB
UPLOAD: Final = 200 * MB
PIECE: Final = b"u" * 65536
SLOW_READERS: Final = 4
TOKENS: Final = 10_000
"""Of an answer: with large ones more than the 100 MB that anybody reads."""
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def measure(lab: Lab) -> Finding:
    """Peak memory of the gateway, and the time until the stub sees that a client has left."""
    backend = lab.start_stub()
    lab.control(backend, tokenSize=len(PIECE))
    gateway = start_gateway(lab, backend)
    await read_large(gateway, MB)
    finding = Finding("P7", "Slow, large and leaving clients", ("case", "figure"))
    growth = {
        f"{SLOW_READERS} slow readers of a large reply, MB each": await slow_readers(lab, gateway),
        "100 MB of a reply read at full speed, MB": await grown(gateway, read_large(gateway, LARGE)),
        "200 MB upload, MB": await grown(gateway, upload(gateway)),
    }
    finding.rows += [(f"RSS growth, {case}", f"{size:.1f}") for case, size in growth.items()]
    worst = max(growth.values())
    finding.at_most("RSS growth <= 2 MB a stream", worst, 2, f"{worst:.1f} MB at most")
    phases: dict[str, tuple[dict[str, Any], Callable[[Peer], Awaitable[Connection]]]] = {
        "before the first byte": ({"tokenDelay": "1h"}, ask),
        "between two chunks": ({"tokenDelay": "50ms", "tokenSize": 0}, ask),
        "with a large reply unread": ({"tokenDelay": "0s", "tokenSize": len(PIECE)}, ask),
        "in the middle of an upload": ({}, begin_upload),
    }
    slowest = 0.0
    for phase, (behaviour, begin) in phases.items():
        lab.control(backend, **behaviour)
        took = max([await leave(lab, gateway, backend, begin) for _ in range(lab.pick(quick=3, full=10))])
        finding.rows.append((f"backend sees the close, {phase}, ms", f"{took:.1f}"))
        slowest = max(slowest, took)
    finding.at_most("backend sees the close within 100 ms", slowest, 100, f"{slowest:.1f} ms at most")
    lab.control(backend, healthy=False)
    await eventually(lambda: not lab.is_warm(gateway), what="a cold gateway")
    freed = max([await leave_held(lab, gateway) for _ in range(lab.pick(quick=3, full=10))])
    finding.rows.append(("slot free after a held client left, ms", f"{freed:.1f}"))
    finding.at_most("a held client's slot is free within 100 ms", freed, 100, f"{freed:.1f} ms")
    return finding


async def ask(gateway: Peer) -> Connection:
    """Send a request for a stream without end."""
    reader, writer = await asyncio.open_connection("127.0.0.1", gateway.port)
    writer.write(stream_request(TOKENS))
    return reader, writer


async def begin_upload(gateway: Peer) -> Connection:
    """Send the first megabytes of a large request."""
    reader, writer = await asyncio.open_connection("127.0.0.1", gateway.port)
    writer.write(request_head(CHAT, UPLOAD))
    for _ in range(64):
        writer.write(PIECE)
        await writer.drain()
    return reader, writer


async def read_large(gateway: Peer, size: int, *, pause: float = 0.0) -> None:
    """Read so many bytes of an answer, with a pause after each piece."""
    reader, writer = await ask(gateway)
    try:
        while size > 0:
            piece = await reader.read(len(PIECE))
            if not piece:
                raise RuntimeError(f"the answer ended {size} bytes too early")
            size -= len(piece)
            await asyncio.sleep(pause)
    finally:
        writer.transport.abort()


async def upload(gateway: Peer) -> None:
    """Send a large request; the stub answers it only if it is whole."""
    reader, writer = await asyncio.open_connection("127.0.0.1", gateway.port)
    begin, end = b'{"content": "', b'"}'
    writer.write(request_head(CHAT, UPLOAD + len(begin) + len(end)) + begin)
    try:
        for _ in range(UPLOAD // len(PIECE)):
            writer.write(PIECE)
            await writer.drain()
        writer.write(end)
        answer = await reader.readline()
    finally:
        writer.transport.abort()
    if b" 200 " not in answer:
        raise RuntimeError(f"an upload was answered with {answer!r}")


async def grown(gateway: Peer, doing: Awaitable[object]) -> float:
    """Megabytes by which the gateway's peak exceeds its memory before."""
    gateway.forget_peak()
    before = gateway.megabytes()
    await doing
    return gateway.peak_megabytes() - before


async def slow_readers(lab: Lab, gateway: Peer) -> float:
    """Megabytes a client while several read about a megabyte a second of an answer that is there at once."""
    size = lab.pick(quick=2, full=5) * MB
    readers = asyncio.gather(*(read_large(gateway, size, pause=1 / 16) for _ in range(SLOW_READERS)))
    return await grown(gateway, readers) / SLOW_READERS


async def leave(
    lab: Lab, gateway: Peer, backend: Peer, begin: Callable[[Peer], Awaitable[Connection]]
) -> float:
    """Milliseconds from leaving in the middle of a request until the stub sees it."""
    _, writer = await begin(gateway)
    await asyncio.sleep(0.2)
    left = time.monotonic()
    writer.transport.abort()

    def seen_at() -> float:
        at = float(lab.control(backend)["leftAt"])
        return at if at > left else 0.0

    return (await eventually(seen_at, what="the stub sees a client leave") - left) * 1000


async def leave_held(lab: Lab, gateway: Peer) -> float:
    """Milliseconds until the place of a held client that left is free."""
    _, writer = await ask(gateway)
    await eventually(lambda: lab.pending(gateway) == 1, what="a held request")
    left = time.monotonic()
    writer.transport.abort()
    await eventually(lambda: lab.pending(gateway) == 0, what="a free place", every=0.001)
    return (time.monotonic() - left) * 1000
