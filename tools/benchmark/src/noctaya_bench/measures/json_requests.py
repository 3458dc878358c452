"""P1, P3, P6, P11: small JSON requests, sent by wrk."""

from __future__ import annotations

import json
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from statistics import median

from noctaya_kit import until

from ..figures import Round, paired_ratio, written
from ..finding import Headline
from ..lab import Lab, Peer
from ..peers import (
    NO_SLOWER,
    baseline_routes,
    start_baseline,
    start_gateway,
    start_go,
    start_litellm,
    start_nginx,
    start_routed,
)
from ..request import API_KEY, CHAT, chat_body


def cost(lab: Lab) -> None:
    backend = start_nginx(lab)
    limits: dict[Peer, float | None] = {start_nginx(lab, backend): None}
    if lab.baseline:
        limits[start_baseline(lab, backend)] = NO_SLOWER
    compare(lab, start_gateway(lab, backend), limits, "one service")


def routed_cost(lab: Lab) -> None:
    backend = start_nginx(lab)
    plain, limits = start_gateway(lab, backend), {start_nginx(lab, backend): 2.3}
    if baseline_routes(lab):
        limits[start_baseline(lab, backend, routed=True)] = NO_SLOWER
    else:
        limits[start_baseline(lab, backend) if lab.baseline else plain] = 1.15
    others = plain, start_go(lab, backend), start_litellm(lab, backend)
    compare(lab, start_routed(lab, backend), limits, "routed by `model`", *others)


def compare(lab: Lab, ours: Peer, limits: Mapping[Peer, float | None], condition: str, *others: Peer) -> None:
    """The first of `limits` makes the headline. The `others` have no target, so they get fewer rounds."""
    results = alternate(lab, [ours, *limits], connections=32, rounds=lab.pick(quick=4, full=13))
    others_only = [peer for peer in others if peer not in limits]
    results |= alternate(lab, others_only, connections=32, rounds=lab.pick(quick=1, full=3))
    lab.finding.columns = ("proxy", "CPU µs a request", "requests/s")
    for peer, rounds in results.items():
        medians = (median(result[figure] for result in rounds) for figure in ("cpu_us", "rate"))
        lab.finding.rows.append((peer.name, *map(written, medians)))
    (_, cpu, rate), *rest = lab.finding.rows
    peers = "; ".join(
        f"{name}: {cost} µs" for name, cost, _ in rest if not name.startswith(("baseline", "gateway"))
    )
    for number, (peer, limit) in enumerate(limits.items()):
        ratio = paired_ratio(results[ours], results[peer], "cpu_us")
        headline = None if number else Headline(f"CPU for a JSON request, {condition}", peers)
        target, note = f"CPU a request <= {limit} x {peer.name}", f"{cpu} µs, {rate} requests/s"
        if limit is not None:
            lab.at_most(target, ratio, limit, "x", note, headline=headline, listed=False)
        elif headline:
            lab.figure(headline, ratio, "x", note)
    errors = sum(result["errors"] for rounds in results.values() for result in rounds)
    lab.expect_none("no error", errors, "errors")
    lab.expect_tokens(ours)


def latency(lab: Lab) -> None:
    backend = start_nginx(lab)
    gateway = start_gateway(lab, backend)
    results = alternate(lab, [backend, gateway], connections=1, rounds=lab.pick(quick=3, full=7))
    added = median(ours["p50_ms"] - direct["p50_ms"] for direct, ours in zip(*results.values(), strict=True))
    headline = Headline("Time added to a warm request")
    lab.at_most("p50 grows by <= 0.2 ms", added, 0.2, "ms", headline=headline)


def endurance(lab: Lab) -> None:
    backend = start_nginx(lab)
    gateway, nginx = start_gateway(lab, backend), start_nginx(lab, backend)
    ours, theirs, sizes = [], [], []
    for _ in range(3):
        ours.append(load(lab, gateway, connections=256, seconds=lab.pick(quick=5, full=10)))
        theirs.append(load(lab, nginx, connections=256, seconds=lab.pick(quick=2, full=4)))
        time.sleep(0.5)
        sizes.append(gateway.megabytes())
    lab.expect_none("no error", sum(result["errors"] for result in ours), "errors")
    lab.finding.note("memory after the first and the last round", f"{sizes[0]:.0f} and {sizes[-1]:.0f} MB")
    lab.at_most("p99 <= 3 x nginx", paired_ratio(ours, theirs, "p99_ms"), 3, "x")


def alternate(lab: Lab, peers: list[Peer], *, connections: int, rounds: int) -> dict[Peer, list[Round]]:
    """Warm the peers up, then load them in turn. Short rounds limit the effect of a disturbance."""
    results: dict[Peer, list[Round]] = {peer: [] for peer in peers}
    for peer in results:
        load(lab, peer, connections, seconds=1)
    for peer in list(results) * rounds:
        results[peer].append(load(lab, peer, connections, seconds=1))
    return results


def load(lab: Lab, peer: Peer, connections: int, seconds: int, body: bytes = b"") -> Round:
    body = body or chat_body(stream=False)
    script = Path(__file__).parents[1] / "chat.lua"
    wrk = [lab.program("wrk", "-v"), "-t1", f"-c{connections}", f"-d{seconds}s", "--timeout=10s"]
    before = peer.cpu_seconds()
    output = subprocess.check_output([*wrk, "-s", script, peer.url + CHAT, API_KEY, body])
    cpu = peer.cpu_seconds() - before
    # A slow proxy still works on abandoned requests, which would disturb the next one's round.
    until(lambda: peer.process.cpu_percent(0.05) < 50, what=f"an idle {peer.name}")
    result = json.loads(output.splitlines()[-1])
    count = result["requests"]
    return {"cpu_us": cpu / max(1, count) * 1e6, "rate": count / result["seconds"], **result}
