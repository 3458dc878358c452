"""P2, P8: what a chunk of an event stream costs, passed on and translated for Ollama's API."""

from __future__ import annotations

import asyncio
from statistics import median

from noctaya_kit import eventually

from ..figures import Round, paired_ratio, written
from ..finding import Headline
from ..lab import Lab, Peer
from ..peers import NO_SLOWER, start_baseline, start_gateway, start_nginx
from ..streams import OllamaStream, Stream, count_cut, open_streams


async def cost(lab: Lab) -> None:
    backend = lab.start_stub("vllm")  # whose streams the gateway asks for usage, and restores
    gateway, nginx = start_gateway(lab, backend), start_nginx(lab, backend)
    baseline = [start_baseline(lab, backend)] if lab.baseline else []
    results: dict[Peer, list[Round]] = {peer: [] for peer in (nginx, *baseline, gateway)}
    translated = []
    for _ in range(lab.pick(quick=2, full=4)):
        for peer, rounds in results.items():
            rounds.append(await load(lab, peer, backend, count=64, interval=0.02))
        translated.append(await load(lab, gateway, backend, count=64, interval=0.02, kind=OllamaStream))
    ours = results[gateway]
    headline = Headline("CPU for a chunk of a stream", "nginx")
    ratio = paired_ratio(ours, results[nginx], "cpu")
    lab.at_most("CPU a chunk <= 1.35 x nginx", ratio, 1.35, "x", headline=headline)
    for peer in baseline:
        ratio = paired_ratio(ours, results[peer], "cpu")
        lab.at_most(f"CPU a chunk <= {NO_SLOWER} x {peer.name}", ratio, NO_SLOWER, "x", listed=False)
    passed_on = f"a chunk that is passed on: {microseconds(ours)}"
    headline = Headline("CPU for a chunk that is translated for Ollama's API", passed_on)
    ratio, note = paired_ratio(translated, ours, "cpu"), microseconds(translated)
    lab.at_most("CPU a translated chunk <= 5 x a chunk passed on", ratio, 5, "x", note, headline=headline)
    lab.expect_none("no stream cut", sum(result["cut"] for result in ours), "cut")
    lab.expect_none("no translated stream cut", sum(result["cut"] for result in translated), "cut")
    lab.expect_tokens(gateway)


async def growth(lab: Lab) -> None:
    backend = lab.start_stub()
    gateway = start_gateway(lab, backend)
    few, many = [], []
    for _ in range(lab.pick(quick=2, full=3)):
        few.append(await load(lab, gateway, backend, count=64, interval=0.02))
        many.append(await load(lab, gateway, backend, count=1024, interval=0.32))
    lab.at_most("CPU a chunk grows < 20%", (paired_ratio(many, few, "cpu") - 1) * 100, 20, "%")
    lab.expect_none("no stream cut", sum(result["cut"] for result in few + many), "cut")


def microseconds(rounds: list[Round]) -> str:
    return f"{written(median(result['cpu'] for result in rounds) * 1e6)} µs"


async def load(
    lab: Lab, proxy: Peer, backend: Peer, *, count: int, interval: float, kind: type[Stream] = Stream
) -> Round:
    """Measure a window in which no stream begins or ends, with a token every `interval` seconds in each."""
    window, spare = lab.pick(quick=2, full=3), 8
    length = round((window + spare) / interval)
    # A translated request loses its query, which would give the stub the length.
    lab.control(backend, tokenDelay=f"{interval * 1000:g}ms", tokenCount=length)
    async with open_streams(proxy.port, count, length, over=interval, kind=kind) as streams:
        await eventually(lambda: all(stream.tokens or stream.ended for stream in streams), what="tokens")
        tokens, cpu = sum(stream.tokens for stream in streams), proxy.cpu_seconds()
        await asyncio.sleep(window)
        tokens, cpu = sum(stream.tokens for stream in streams) - tokens, proxy.cpu_seconds() - cpu
        lab.control(backend, tokenDelay="0s")  # the rest comes at once
        return {"cpu": cpu / max(1, tokens), "cut": await count_cut(streams)}
