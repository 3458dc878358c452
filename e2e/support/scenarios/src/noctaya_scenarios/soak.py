"""Checks that memory, open files and latency stay flat under steady load. Ctrl-C prints partial results."""

import argparse
import os
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from statistics import median
from typing import Final

from noctaya_cluster import ClusterError, choose_provider

from noctaya_scenarios.chat import Client
from noctaya_scenarios.faults import kill_containers, kill_keda
from noctaya_scenarios.lab import Lab, is_up, open_lab
from noctaya_scenarios.processes import processes_of
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import CUT, UNREACHED, Traffic

MEMORY, FILES, LATENCY = "MiB", "open files", "ms"
ALLOWED_GROWTH: Final = {MEMORY: 8.0, FILES: 5.0, LATENCY: 5.0}
"""From the second quarter to the last; caches fill in the first. A leak of 1 MiB a minute is twice this."""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=30.0)
    parser.add_argument("--kill", action="store_true", help="mixed clients; kill each component and KEDA")
    parser.add_argument("--keep", action="store_true", help="leave the cluster up")
    parser.add_argument("--as-installed", action="store_true", help="use images and release as they are")
    options = parser.parse_args()
    if options.minutes < 2:
        parser.error("--minutes must be at least 2: a shorter run shows nothing")
    try:
        cluster = choose_provider()
    except ClusterError as error:
        parser.error(str(error))
    keep = options.keep or is_up(cluster)
    try:
        with open_lab(cluster, as_installed=options.as_installed) as lab, lab.scene("soak") as scene:
            return (soak_with_kills if options.kill else soak)(lab, scene, options.minutes * 60)
    finally:
        if not keep:
            cluster.stop()


def soak(lab: Lab, scene: Scene, seconds: float) -> int:
    client, cold = scene.deploy("warm"), scene.deploy("cold")
    assert client.ask().status == 200
    backend = Client(*lab.reach.pod(scene.pods("backend", "warm")[0], 8000))
    running = {name: processes_of(lab.reach, pod) for name, pod in components(lab, scene).items()}
    series: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    problems: list[str] = []
    start = time.monotonic()
    with Traffic(client, clients=2, streams=2) as traffic:
        try:
            while time.monotonic() < start + seconds:
                for name, processes in running.items():
                    series[name, MEMORY].append(sum(one.resident_bytes() for one in processes) / 2**20)
                    series[name, FILES].append(sum(one.open_files() for one in processes))
                added = client.ask(tokens=2).seconds - backend.ask(tokens=2).seconds
                series["added to an answer by the gateway", LATENCY].append(added * 1000)
                if scene.replicas("cold") == 0 and not cold.stream(tokens=2).result(WAKE_SECONDS).whole:
                    problems.append("a cold stream was incomplete")
                time.sleep(5)
        except KeyboardInterrupt:
            problems.append("interrupted")
        except ClusterError as error:
            problems.append(f"a component restarted: {error}")
    machine = f"{os.cpu_count()} processors, load {os.getloadavg()[2]:.1f}"
    print(f"{(time.monotonic() - start) / 60:.0f} minutes: {dict(traffic.outcomes)}; {machine}\n")
    problems += report_growth(series) + traffic.first_failures
    print("", *problems, sep="\n! ")
    return 1 if problems else 0


def components(lab: Lab, scene: Scene) -> dict[str, str]:
    leader = lab.await_operators()
    (standby,) = set(lab.operators()) - {leader}
    pods = {f"gateway {index}": pod for index, pod in enumerate(scene.ready_pods("gateway", "warm"), 1)}
    pods["aggregate scaler"] = scene.ready_pods("scaler", "warm")[0]
    return pods | {"operator that leads": leader, "operator that stands by": standby}


def report_growth(series: Mapping[tuple[str, str], Sequence[float]]) -> list[str]:
    """Print a table of the series. Returns what grew."""
    print("| What | Second quarter | Last quarter | |\n|---|---|---|---|")
    grown = []
    for (what, unit), values in series.items():
        quarter = max(1, len(values) // 4)
        early, late = median(values[quarter : 2 * quarter] or values), median(values[-quarter:])
        flat = late - early <= ALLOWED_GROWTH[unit]
        print(f"| {what} | {early:.1f} {unit} | {late:.1f} {unit} | {'flat' if flat else 'GROWS'} |")
        if not flat:
            grown.append(f"{what} grew from {early:.1f} to {late:.1f} {unit}")
    return grown


def soak_with_kills(lab: Lab, scene: Scene, seconds: float) -> int:
    """Every request must get an answer or an error response, except those of the killed gateway."""
    warm, cold = scene.deploy("warm", scaling={"scaleDownStabilization": "30s"}), scene.deploy("cold")
    assert warm.ask().status == 200
    kills: dict[str, Callable[[], None]] = {
        "aggregate scaler": lambda: kill_containers(lab.reach, scene.ready_pods("scaler", "warm")[0]),
        "operator": lambda: kill_containers(lab.reach, lab.await_operators()),
        "KEDA": lambda: kill_keda(lab.api),
        "gateway": lambda: kill_containers(lab.reach, scene.ready_pods("gateway", "warm")[0]),
    }
    busy = Traffic(warm, clients=3, streams=3, mixed=True)
    rare = Traffic(cold, clients=1, streams=1, mixed=True, pause=60)  # the model sleeps in each pause

    def unanswered() -> int:
        outcomes = busy.outcomes + rare.outcomes
        return outcomes[CUT] + outcomes[UNREACHED]

    with busy, rare:
        for victim, kill in kills.items():
            time.sleep(seconds / 5)
            before = unanswered()
            kill()
            print(f"{victim} killed; until then {before} requests without an answer", flush=True)
        time.sleep(10)  # until kube-proxy has removed the killed gateway
        excused = unanswered() - before
        time.sleep(seconds / 5)
    lost = unanswered() - excused
    for name, traffic in (("warm", busy), ("cold", rare)):
        print(f"{name}: {dict(traffic.outcomes)}", *traffic.first_failures, sep="\n  ")
    print(f"without an answer: {lost}, and {excused} when the gateway died")
    return 1 if lost else 0


if __name__ == "__main__":
    sys.exit(main())
