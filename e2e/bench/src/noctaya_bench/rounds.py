"""One bounded load on one proxy, and all proxies in turn, so that a noisy minute hits every one of them."""

from __future__ import annotations

import asyncio
import json
import subprocess
import time
from collections.abc import Callable, Mapping
from statistics import median
from typing import Final

import uvloop
from noctaya_kit import until

from .figures import paired_ratio, written
from .lab import Lab, Peer
from .request import API_KEY, CHAT, chat_body, stream_request
from .streams import Streams

SPARE_SECONDS: Final = 8.0
"""What streams could go on for after a window: they begin one after the other."""
WRK_SCRIPT: Final = """\
wrk.method = "POST"
wrk.path = "%s"
wrk.headers["Content-Type"] = "application/json"
wrk.headers["Authorization"] = "Bearer %s"
wrk.body = '%s'
done = function(summary, latency)
  local e = summary.errors
  io.write(string.format('\\n{"requests":%%d,"seconds":%%f,"errors":%%d,"p50_ms":%%f,"p99_ms":%%f}\\n',
    summary.requests, summary.duration / 1e6, e.connect + e.read + e.write + e.status + e.timeout,
    latency:percentile(50) / 1e3, latency:percentile(99) / 1e3))
end
"""


Round = dict[str, float]
"""Figures by name. `cpu_us` is the proxy's CPU time for one request or chunk, `rate` those per second."""


class Rounds(list[Round]):
    def values(self, figure: str) -> list[float]:
        return [figures[figure] for figures in self]

    def median(self, figure: str) -> float:
        return median(self.values(figure))

    def text(self, figure: str) -> str:
        return written(self.median(figure))

    def total(self, figure: str) -> int:
        return int(sum(self.values(figure)))

    def ratio(self, other: Rounds, figure: str = "cpu_us") -> float:
        return paired_ratio(self.values(figure), other.values(figure))


def json_round(lab: Lab, peer: Peer, *, connections: int, seconds: int) -> Round:
    """Load a proxy with wrk."""
    script = lab.folder / "chat.lua"
    script.write_text(WRK_SCRIPT % (CHAT, API_KEY, chat_body(stream=False).decode()))
    flags = ["-t1", f"-c{connections}", f"-d{seconds}s", "--timeout=10s", f"-s{script}"]
    argv = [lab.program("wrk", "-v"), *flags]
    used = peer.cpu_seconds()
    done = subprocess.run([*argv, peer.url], check=True, capture_output=True, text=True)
    used = peer.cpu_seconds() - used
    # A slow proxy still works on abandoned requests, which would disturb the next one's round.
    until(lambda: peer.process.cpu_percent(0.05) < 50, what=f"an idle {peer.name}")
    load = json.loads(done.stdout.splitlines()[-1])
    count = load["requests"]
    return {"cpu_us": used / max(1, count) * 1e6, "rate": count / load["seconds"], **load}


def stream_round(
    lab: Lab, peer: Peer, *, backend: Peer, streams: int, interval: float, seconds: float
) -> Round:
    """Measure a window in which no stream begins or ends, with a token every `interval` seconds in each."""

    async def run() -> Round:
        load = Streams(peer.port, stream_request(round((seconds + SPARE_SECONDS) / interval)))
        async with load:
            await load.open(streams, over=interval)
            await load.until(lambda stream: stream.first_token_at or stream.ended)
            tokens, used, begun = load.tokens, peer.cpu_seconds(), time.monotonic()
            await asyncio.sleep(seconds)
            tokens, used = load.tokens - tokens, peer.cpu_seconds() - used
            lasted = time.monotonic() - begun
            lab.control(backend, tokenDelay="0s")  # the rest comes at once
            await load.until(lambda stream: stream.ended)
        return {"cpu_us": used / max(1, tokens) * 1e6, "rate": tokens / lasted, "cut": load.cut}

    lab.control(backend, tokenDelay=f"{interval * 1000:g}ms")
    return uvloop.run(run())


def alternate(peers: Mapping[str, Peer], once: Callable[[Peer], Round], *, rounds: int) -> dict[str, Rounds]:
    """One round with each proxy, again and again."""
    results = {name: Rounds() for name in peers}
    for _ in range(rounds):
        for name, peer in peers.items():
            results[name].append(once(peer))
    return results
