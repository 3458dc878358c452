"""P1, P3, P6, P11: small JSON requests, sent by wrk."""

from __future__ import annotations

import json
import subprocess
import time
from pathlib import Path
from statistics import median

from noctaya_kit import until

from ..figures import Round, paired_ratio, written
from ..lab import Lab, Peer
from ..peers import start_baseline, start_gateway, start_go, start_litellm, start_nginx, start_routed
from ..request import API_KEY, CHAT, chat_body


def cost(lab: Lab) -> None:
    backend = start_nginx(lab)
    compare(lab, start_gateway(lab, backend), {start_nginx(lab, backend): 2.2})


def routed_cost(lab: Lab) -> None:
    backend = start_nginx(lab)
    plain = start_gateway(lab, backend)
    limits = {start_baseline(lab, backend) if lab.baseline else plain: 1.15, start_nginx(lab, backend): 2.3}
    others = plain, start_go(lab, backend), start_litellm(lab, backend)
    compare(lab, start_routed(lab, backend), limits, *others)


def compare(lab: Lab, ours: Peer, limits: dict[Peer, float], *others: Peer) -> None:
    results = alternate(lab, [ours, *limits, *others], connections=32, rounds=lab.pick(quick=3, full=7))
    lab.finding.columns = ("proxy", "CPU µs a request", "requests/s")
    for peer, rounds in results.items():
        medians = (median(result[figure] for result in rounds) for figure in ("cpu_us", "rate"))
        lab.finding.rows.append((peer.name, *map(written, medians)))
    for peer, limit in limits.items():
        ratio = paired_ratio(results[ours], results[peer], "cpu_us")
        lab.at_most(f"CPU a request <= {limit} x {peer.name}", ratio, limit, "x")
    errors = sum(result["errors"] for rounds in results.values() for result in rounds)
    lab.at_most("no error", errors, 0, "errors")


def latency(lab: Lab) -> None:
    backend = start_nginx(lab)
    gateway = start_gateway(lab, backend)
    results = alternate(lab, [backend, gateway], connections=1, rounds=lab.pick(quick=3, full=5))
    added = median(ours["p50_ms"] - direct["p50_ms"] for direct, ours in zip(*results.values(), strict=True))
    lab.at_most("p50 grows by <= 0.2 ms", added, 0.2, "ms")


def endurance(lab: Lab) -> None:
    backend = start_nginx(lab)
    gateway, nginx = start_gateway(lab, backend), start_nginx(lab, backend)
    ours, theirs, sizes = [], [], []
    for _ in range(3):
        ours.append(load(lab, gateway, connections=256, seconds=lab.pick(quick=7, full=20)))
        theirs.append(load(lab, nginx, connections=256, seconds=lab.pick(quick=3, full=7)))
        time.sleep(0.5)
        sizes.append(gateway.megabytes())
    lab.at_most("no error", sum(result["errors"] for result in ours), 0, "errors")
    lab.at_most("RSS flat (<= 2 MB)", sizes[-1] - sizes[0], 2, f"MB ({sizes[0]:.0f} to {sizes[-1]:.0f} MB)")
    lab.at_most("p99 <= 3 x nginx", paired_ratio(ours, theirs, "p99_ms"), 3, "x")


def alternate(lab: Lab, peers: list[Peer], *, connections: int, rounds: int) -> dict[Peer, list[Round]]:
    """Warm the peers up, then load them in turn."""
    results: dict[Peer, list[Round]] = {peer: [] for peer in peers}
    for peer in results:
        load(lab, peer, connections, seconds=1)
    for peer in list(results) * rounds:
        results[peer].append(load(lab, peer, connections, seconds=2))
    return results


def load(lab: Lab, peer: Peer, connections: int, seconds: int) -> Round:
    script = Path(__file__).parents[1] / "chat.lua"
    wrk = [lab.program("wrk", "-v"), "-t1", f"-c{connections}", f"-d{seconds}s", "--timeout=10s"]
    before = peer.cpu_seconds()
    output = subprocess.check_output([*wrk, "-s", script, peer.url + CHAT, API_KEY, chat_body(stream=False)])
    cpu = peer.cpu_seconds() - before
    # A slow proxy still works on abandoned requests, which would disturb the next one's round.
    until(lambda: peer.process.cpu_percent(0.05) < 50, what=f"an idle {peer.name}")
    result = json.loads(output.splitlines()[-1])
    count = result["requests"]
    return {"cpu_us": cpu / max(1, count) * 1e6, "rate": count / result["seconds"], **result}
