"""P1, P3, P6, P11: small JSON requests."""

from __future__ import annotations

import time
from functools import partial
from statistics import median
from typing import Final

from ..finding import Finding
from ..lab import Lab
from ..peers import BASELINE, DIRECT, GATEWAY, GO, LITELLM, NGINX, ROUTED, start_backend, start_peers
from ..rounds import Rounds, alternate, json_round

FLAT_MB: Final = 2.0
"""What "flat" means: a page or two of an allocator, not a leak."""


def cost(lab: Lab) -> Finding:
    """P1: CPU a request at 32 connections."""
    return _compare(lab, Finding("P1", "JSON, one service"), GATEWAY, {NGINX: 2.2}, (GO,))


def routed_cost(lab: Lab) -> Finding:
    """P11: the same for a request that is routed by its model."""
    limits = {BASELINE if lab.baseline else GATEWAY: 1.15, NGINX: 2.3}
    return _compare(lab, Finding("P11", "JSON, routed by model"), ROUTED, limits, (GATEWAY, GO, LITELLM))


def _compare(
    lab: Lab, finding: Finding, ours: str, limits: dict[str, float], others: tuple[str, ...]
) -> Finding:
    peers = start_peers(lab, start_backend(lab), dict.fromkeys((ours, *limits, *others)))
    once = partial(json_round, lab, connections=32)
    alternate(peers, partial(once, seconds=1), rounds=1)
    results = alternate(peers, partial(once, seconds=2), rounds=lab.pick(quick=3, full=7))
    finding.columns = ("proxy", "CPU µs a request", "requests/s")
    finding.rows = [(name, rounds.text("cpu_us"), rounds.text("rate")) for name, rounds in results.items()]
    for peer, limit in limits.items():
        ratio = results[ours].ratio(results[peer])
        finding.at_most(f"CPU a request <= {limit} x {peer}", ratio, limit, f"{ratio:.2f} x")
    errors = sum(rounds.total("errors") for rounds in results.values())
    finding.at_most("no error", errors, 0, f"{errors} errors")
    return finding


def latency(lab: Lab) -> Finding:
    """P3: what a proxy adds to one request at a time; medians of the differences round by round."""
    backend = start_backend(lab)
    peers = {DIRECT: backend, **start_peers(lab, backend)}
    once = partial(json_round, lab, connections=1)
    alternate(peers, partial(once, seconds=1), rounds=1)
    results = alternate(
        peers, partial(once, seconds=lab.pick(quick=1, full=2)), rounds=lab.pick(quick=3, full=5)
    )
    columns = ("proxy", "p50 ms", "p99 ms", "added p50 ms", "added p99 ms", "CPU us a request")
    finding = Finding("P3", "Latency at 1 connection", columns)
    added = 0.0
    for name, rounds in results.items():
        pairs = list(zip(rounds, results[DIRECT], strict=True))
        p50 = median(one["p50_ms"] - other["p50_ms"] for one, other in pairs)
        p99 = median(one["p99_ms"] - other["p99_ms"] for one, other in pairs)
        more = ("-", "-", "-") if name == DIRECT else (f"{p50:.3f}", f"{p99:.2f}", rounds.text("cpu_us"))
        finding.rows.append((name, f"{rounds.median('p50_ms'):.3f}", f"{rounds.median('p99_ms'):.2f}", *more))
        added = p50 if name == GATEWAY else added
    finding.at_most("p50 grows by <= 0.2 ms", added, 0.2, f"{added:.3f} ms")
    return finding


def endurance(lab: Lab) -> Finding:
    """P6: 256 connections for a minute; memory is compared after the first and after the last round."""
    peers = start_peers(lab, start_backend(lab), (GATEWAY, NGINX))
    seconds = {GATEWAY: lab.pick(quick=7, full=20), NGINX: lab.pick(quick=3, full=7)}
    results = {name: Rounds() for name in peers}
    sizes = []
    for _ in range(3):
        for name, peer in peers.items():
            results[name].append(json_round(lab, peer, connections=256, seconds=seconds[name]))
        time.sleep(0.5)
        sizes.append(peers[GATEWAY].megabytes())
    columns = ("proxy", "requests", "errors", "requests/s", "p50 ms", "p99 ms", "CPU us a request")
    finding = Finding("P6", f"256 connections, {3 * seconds[GATEWAY]} s", columns)
    for name, rounds in results.items():
        counts = f"{rounds.total('requests'):,}", str(rounds.total("errors"))
        times = f"{rounds.median('p50_ms'):.1f}", f"{rounds.median('p99_ms'):.1f}"
        finding.rows.append((name, *counts, rounds.text("rate"), *times, rounds.text("cpu_us")))
    errors = results[GATEWAY].total("errors")
    finding.at_most("no error", errors, 0, f"{errors} errors")
    growth = sizes[-1] - sizes[0]
    grown = f"{growth:+.1f} MB ({sizes[0]:.0f} to {sizes[-1]:.0f} MB)"
    finding.at_most(f"RSS flat (<= {FLAT_MB:g} MB)", growth, FLAT_MB, grown)
    tail = results[GATEWAY].ratio(results[NGINX], "p99_ms")
    finding.at_most("p99 <= 3 x nginx", tail, 3, f"{tail:.2f} x")
    return finding
