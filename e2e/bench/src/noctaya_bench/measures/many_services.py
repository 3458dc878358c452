"""P12, P13: many services behind one address, found by the `model` of a request."""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from statistics import median
from typing import Final

import psutil
import uvloop
from noctaya_kit import eventually

from ..finding import Finding
from ..lab import Lab, Peer
from ..peers import ANSWER, LITELLM, NGINX, ROUTED, start_backend, start_litellm, start_peers, start_routed
from ..request import CHAT, MODEL, chat_body, request_head

MB: Final = 2**20
PICTURE: Final = (
    b'{"messages":[{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:image/png;base64,%b"}}]}],'
    % (b"A" * 10_000_000)
)
DECIDES: Final = b'"model":"%b"}' % MODEL.encode()
BUDGET_MB: Final = 64
AT_ONCE: Final = 16
"""Pictures that need more than the budget."""
SLEEPING: Final = 1000
SETTLE_SECONDS: Final = 5.0
PAGES: Final = ("/metrics", "/noctaya/services", "/v1/models")


async def picture(lab: Lab) -> Finding:
    """P12: a picture of 10 MB with its model last."""
    arrivals: list[float] = []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """An engine that notes when requests arrive."""
        with contextlib.suppress(asyncio.CancelledError, asyncio.IncompleteReadError, OSError):
            while line := await reader.readline():
                if line.startswith(b"POST"):
                    arrivals.append(time.monotonic())
                await _rest(reader)
                head = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
                writer.write(head % len(ANSWER) + ANSWER.encode())

    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        engine = Peer("engine", server.sockets[0].getsockname()[1], psutil.Process())
        routed = start_routed(lab, engine, NOCTAYA_MAX_BUFFERED_BYTES=str(BUDGET_MB * MB))
        peers = {ROUTED: routed, **start_peers(lab, engine, (NGINX, LITELLM))}
        await eventually(lambda: lab.is_warm(routed), what="a warm gateway")
        delays: dict[str, list[float]] = {name: [] for name in peers}
        for _ in range(lab.pick(quick=5, full=10)):
            for name, peer in peers.items():
                decided = await _send_picture(peer)
                delays[name].append((arrivals[-1] - decided) * 1e3)
        routed.forget_peak()
        before = routed.megabytes()
        # Those without room are refused, and cut while they send.
        await asyncio.gather(*(_send_picture(routed) for _ in range(AT_ONCE)), return_exceptions=True)
        growth = routed.peak_megabytes() - before
    columns = ("proxy", "first byte at the engine ms", "longest ms")
    finding = Finding("P12", "10 MB picture, model last", columns)
    finding.rows = [(name, f"{median(found):.1f}", f"{max(found):.1f}") for name, found in delays.items()]
    typical = median(delays[ROUTED])
    others = ", ".join(f"{name} {median(delays[name]):.1f}" for name in (NGINX, LITELLM))
    finding.at_most("first byte at the engine within 5 ms", typical, 5, f"{typical:.1f} ms ({others})")
    promise = f"{AT_ONCE} at once stay within a budget of {BUDGET_MB} MB"
    finding.at_most(promise, growth, BUDGET_MB, f"{growth:.0f} MB")
    return finding


async def _send_picture(peer: Peer) -> float:
    """When the bytes were sent that say which model it is for; returns after the answer."""
    reader, writer = await asyncio.open_connection("127.0.0.1", peer.port)
    writer.write(request_head(CHAT, len(PICTURE) + len(DECIDES)) + PICTURE)
    await writer.drain()
    await asyncio.sleep(0.3)  # until the proxy has read all of it
    decided = time.monotonic()
    writer.write(DECIDES)
    await _rest(reader)
    writer.close()
    return decided


async def _rest(reader: asyncio.StreamReader) -> None:
    """Read the rest of a request, or a successful response."""
    head = await reader.readuntil(b"\r\n\r\n")
    assert not re.match(rb"HTTP/1.1 [^2]", head), head
    if length := re.search(rb"content-length: (\d+)", head.lower()):
        await reader.readexactly(int(length[1]))


def sleeping(lab: Lab) -> Finding:
    """P13: a thousand sleeping services, and how long others wait while they are listed."""
    backend = start_backend(lab)
    gateway = start_routed(lab, backend, sleeping=SLEEPING)
    peers = (gateway, start_litellm(lab, backend, further=SLEEPING))
    time.sleep(SETTLE_SECONDS)
    for peer in peers:
        peer.process.cpu_percent()
    time.sleep(lab.pick(quick=10, full=20))
    idle, size = [peer.process.cpu_percent() for peer in peers], [peer.megabytes() for peer in peers]
    finding = Finding("P13", f"{SLEEPING:,} sleeping services", ("proxy", "RSS MB", "idle CPU %"))
    finding.rows = [(peer.name, f"{size[at]:.0f}", f"{idle[at]:.1f}") for at, peer in enumerate(peers)]
    finding.at_most("RSS <= 120 MB", size[0], 120, f"{size[0]:.0f} MB ({LITELLM} {size[1]:.0f})")
    finding.at_most("idle CPU < 2 % of a core", idle[0], 2, f"{idle[0]:.1f} % ({LITELLM} {idle[1]:.1f})")
    for page in PAGES:
        delay = uvloop.run(_delay(gateway, page, rounds=lab.pick(quick=3, full=5)))
        finding.at_most(f"{page} delays no request by more than 10 ms", delay, 10, f"{delay:.1f} ms")
    return finding


async def _delay(gateway: Peer, page: str, *, rounds: int) -> float:
    """Milliseconds by which the longest request of a second is longer while a page is read."""
    body = chat_body(stream=False)
    ask = request_head(CHAT, len(body)) + body
    read = request_head(page, 0).replace(b"POST", b"GET", 1)
    added = []
    for _ in range(rounds):
        quiet = await _longest(gateway, ask)
        reading = asyncio.create_task(_longest(gateway, read))
        added.append(await _longest(gateway, ask) - quiet)
        await reading
    return median(added) * 1e3


async def _longest(gateway: Peer, request: bytes) -> float:
    """Seconds that the longest of the requests took that one client sends in a second."""
    reader, writer = await asyncio.open_connection("127.0.0.1", gateway.port)
    longest, now = 0.0, time.monotonic()
    ends = now + 1.0
    while now < ends:
        writer.write(request)
        await _rest(reader)
        before, now = now, time.monotonic()
        longest = max(longest, now - before)
    writer.close()
    return longest
