"""P2, P8: what a chunk of an event stream costs."""

from __future__ import annotations

from functools import partial

from ..finding import Finding
from ..lab import Lab
from ..peers import GATEWAY, GO, NGINX, start_peers
from ..rounds import Rounds, alternate, stream_round


def cost(lab: Lab) -> Finding:
    """P2: 64 streams with a chunk every 20 ms each, 50 tokens a second, what a fast model gives one user."""
    backend = lab.start_stub()
    peers = start_peers(lab, backend)
    once = partial(stream_round, lab, backend=backend, streams=64, interval=0.02)
    results = alternate(
        peers, partial(once, seconds=lab.pick(quick=2.0, full=3.0)), rounds=lab.pick(quick=2, full=4)
    )
    columns = ("proxy", "CPU us a chunk", "to nginx", "chunks/s", "streams cut")
    finding = Finding("P2", "SSE, 64 streams, a chunk every 20 ms each", columns)
    for name, rounds in results.items():
        rate = rounds.text("rate")
        to_nginx = f"{rounds.ratio(results[NGINX]):.2f}"
        finding.rows.append((name, rounds.text("cpu_us"), to_nginx, rate, str(rounds.total("cut"))))
    ratio = results[GATEWAY].ratio(results[NGINX])
    finding.at_most("CPU a chunk <= 1.4 x nginx", ratio, 1.4, f"{ratio:.2f} x")
    cut = results[GATEWAY].total("cut")
    finding.at_most("no stream cut", cut, 0, f"{cut} cut")
    return finding


def growth(lab: Lab) -> Finding:
    """P8: sixteen times as many streams with the same number of chunks a second."""
    backend = lab.start_stub()
    peers = start_peers(lab, backend, (NGINX, GATEWAY) if lab.quick else (NGINX, GATEWAY, GO))
    once = partial(stream_round, lab, backend=backend, seconds=lab.pick(quick=2.0, full=3.0))
    few = {name: Rounds() for name in peers}
    many = {name: Rounds() for name in peers}
    for _ in range(lab.pick(quick=2, full=3)):
        for name, peer in peers.items():
            few[name].append(once(peer, streams=64, interval=0.02))
            many[name].append(once(peer, streams=1024, interval=0.32))
    cut = {name: few[name].total("cut") + many[name].total("cut") for name in peers}
    columns = ("proxy", "CPU us a chunk, 64", "CPU us a chunk, 1,024", "growth", "streams cut")
    finding = Finding("P8", "From 64 to 1,024 streams", columns)
    for name in peers:
        grown = f"{many[name].ratio(few[name]) - 1:+.0%}"
        finding.rows.append(
            (name, few[name].text("cpu_us"), many[name].text("cpu_us"), grown, str(cut[name]))
        )
    ours = many[GATEWAY].ratio(few[GATEWAY]) - 1
    finding.at_most("CPU a chunk grows < 20%", ours, 0.2, f"{ours:+.0%}")
    finding.at_most("no stream cut", cut[GATEWAY], 0, f"{cut[GATEWAY]} cut")
    return finding
