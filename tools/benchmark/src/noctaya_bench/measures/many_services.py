"""P12, P13: many services behind one address, found by the `model` of a request."""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from itertools import pairwise
from statistics import median
from typing import Final

import psutil
from noctaya_kit import eventually

from ..finding import Headline
from ..lab import Lab, Peer
from ..peers import ANSWER, start_litellm, start_nginx, start_routed
from ..request import BODY_BYTES, CHAT, MODEL, chat_body, request_head, send

PICTURE: Final = (
    b'{"messages":[{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:image/png;base64,%b"}}]}],'
    % (b"A" * 10_000_000)
)
MODEL_FIELD: Final = b'"model":"%b"}' % MODEL.encode()


async def picture(lab: Lab) -> None:
    arrivals: list[float] = []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """An engine that notes when requests arrive."""
        with contextlib.suppress(asyncio.CancelledError, asyncio.IncompleteReadError, OSError):
            while line := await reader.readline():
                if line.startswith(b"POST"):
                    arrivals.append(time.monotonic())
                await read_message(reader)
                head = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
                writer.write(head % len(ANSWER) + ANSWER.encode())

    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        engine = Peer("engine", server.sockets[0].getsockname()[1], psutil.Process())
        gateway = start_routed(lab, engine, NOCTAYA_MAX_BUFFERED_BYTES=str(64 * 2**20))
        peers = gateway, start_nginx(lab, engine), start_litellm(lab, engine)
        await eventually(lambda: lab.is_warm(gateway), what="a warm gateway")
        delays: dict[Peer, list[float]] = {peer: [] for peer in peers}
        for peer in peers * lab.pick(quick=5, full=10):
            sent_at = await send_picture(peer)
            delays[peer].append((arrivals[-1] - sent_at) * 1000)
        others = ", ".join(f"{peer.name} {median(delays[peer]):.1f}" for peer in peers[1:])
        lab.at_most("first byte at the engine within 5 ms", median(delays[gateway]), 5, f"ms ({others})")
        # Those without room are refused, and cut while they send.
        burst = asyncio.gather(*(send_picture(gateway) for _ in range(16)), return_exceptions=True)
        lab.at_most("16 at once stay within a budget of 64 MB", await gateway.peak_growth(burst), 64, "MB")


async def send_picture(peer: Peer) -> float:
    """Waits for the answer; returns when `model` was sent."""
    head = request_head(CHAT, len(PICTURE) + len(MODEL_FIELD))
    async with send(peer.port, head + PICTURE) as (reader, writer):
        await asyncio.sleep(0.3)  # until the proxy has read all of it
        sent_at = time.monotonic()
        writer.write(MODEL_FIELD)
        await read_message(reader)
    return sent_at


async def read_message(reader: asyncio.StreamReader) -> None:
    """Read the rest of a request, or a successful response."""
    head = await reader.readuntil(b"\r\n\r\n")
    assert not re.match(rb"HTTP/1.1 [^2]", head), head
    if length := re.search(rb"content-length: (\d+)", head.lower()):
        await reader.readexactly(int(length[1]))


async def sleeping(lab: Lab) -> None:
    backend = start_nginx(lab)
    gateway, litellm = start_routed(lab, backend, sleeping=1000), start_litellm(lab, backend, further=1000)
    await asyncio.sleep(5)
    gateway.process.cpu_percent()
    theirs = litellm.process.cpu_percent(lab.pick(quick=5, full=10))
    headline = Headline("Memory of one gateway with 1,000 models", f"litellm: {litellm.megabytes():.0f} MB")
    lab.at_most("RSS <= 120 MB", gateway.megabytes(), 120, "MB", headline=headline)
    lab.finding.note("idle CPU", f"{gateway.process.cpu_percent():.2f} % of a core (litellm {theirs})")
    chat = request_head(CHAT, BODY_BYTES) + chat_body(stream=False)
    for page in ("/metrics", "/noctaya/services", "/v1/models"):
        get_page, delays = request_head(page, 0).replace(b"POST", b"GET", 1), []
        for _ in range(lab.pick(quick=1, full=3)):
            alone = await slowest(gateway, chat)
            disturbed, _page = await asyncio.gather(slowest(gateway, chat), slowest(gateway, get_page))
            delays.append(disturbed - alone)
        lab.at_most(f"{page} delays <= 10 ms", median(delays), 10, "ms")


async def slowest(gateway: Peer, request: bytes) -> float:
    """Repeat a request for a second; the milliseconds of the slowest."""
    async with send(gateway.port, b"") as (reader, writer):
        times = [time.monotonic()]
        while times[-1] < times[0] + 1:
            writer.write(request)
            await read_message(reader)
            times.append(time.monotonic())
    return max(end - begin for begin, end in pairwise(times)) * 1000
