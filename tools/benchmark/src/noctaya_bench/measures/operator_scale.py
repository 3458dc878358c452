"""O1: the operator with 1,000 services: convergence, rest, a changed runtime, foreign Pods, a restart.

O2: 300 services created at once.

Requests are counted by the API server's audit log, so no claim rests on the operator's own word.
"""

from __future__ import annotations

import itertools
import os
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Final

import psutil
from noctaya_apiserver import ControlPlane, Request
from noctaya_apiserver.follower import Follower
from noctaya_apiserver.noctaya import OPERATOR, REPOSITORY, SYSTEM, noctaya_plane
from noctaya_apiserver.operator_process import OperatorProcess, metric_in
from noctaya_apiserver.world import API, World, condition_of, stand_ins
from noctaya_kit import Object, load_objects, until
from noctaya_parts.versions import KUBERNETES

from ..figures import percentile
from ..finding import Finding
from ..lab import Lab, Peer, describe_python, say
from ..peers import PACKAGE_PATH
from . import foreign_pods

NAMESPACES: Final = 10
BURST: Final = 300
CHANGED, OTHER = RUNTIMES = ("engine-changed", "engine-other")
NEW_IMAGE: Final = "example.com/vllm:2"
PATIENCE: Final = 1500.0
QUIET_SECONDS: Final = 3.0
"""An operator is idle when it reconciled nothing for so long and nothing waits."""
SPEC: Final = {
    "resources": {"accelerators": 1, "cpu": "8", "memory": "32Gi"},
    "scaling": {"max": 1, "target": 10},
    "cache": {"size": "30Gi"},
}
COLUMNS: Final = ("stage", "seconds", "writes", "reads", "watches", "CPU s", "RSS MB", "notes")


class Watched:
    """An operator that just started, and what it does from one `stage` to the next."""

    def __init__(self, lab: Lab, plane: ControlPlane, finding: Finding) -> None:
        self._plane, self._finding = plane, finding
        flags = "--leader-elect", f"--leader-election-namespace={SYSTEM}"
        self.operator = OperatorProcess(plane.kubeconfig(OPERATOR), lab.folder, *flags)
        self.operator.launcher = ["env", f"PYTHONPATH={PACKAGE_PATH}", lab.python]
        lab.versions["Python"] = describe_python(lab.python)
        self._read = len(plane.requests())
        self.operator.start()
        lab.stack.callback(self.operator.kill)
        self.process = Peer("operator", 0, psutil.Process(self.operator.child.pid))
        self._cpu = 0.0

    def stage(
        self, name: str, seconds: float, note: Callable[[dict[str, Counter[str]]], str]
    ) -> dict[str, Counter[str]]:
        """End a stage that took so long; what was asked of the API server in it."""
        requests, cpu = self._plane.requests(), self.process.cpu_seconds()
        asked = by_kind(requests[self._read :])
        counts = (f"{asked[kind].total():,}" for kind in ("writes", "reads", "watches"))
        took = f"{cpu - self._cpu:.1f}", f"{self.process.megabytes():.0f}"
        self._finding.rows.append((name, f"{seconds:.1f}", *counts, *took, note(asked)))
        self._read, self._cpu = len(requests), cpu
        return asked

    def idle_since(self, *, after: int = 0) -> float:
        """Wait until it has nothing to do after so many reconciles; the moment since which it had none."""
        done, since = -1.0, time.monotonic()

        def quiet() -> bool:
            nonlocal done, since
            # Scrapes count towards the CPU time that is measured, so there are few.
            metric, before = partial(metric_in, self.operator.metrics()), done
            done = metric("controller_runtime_reconcile_total")
            busy = metric("workqueue_depth")
            busy += metric("controller_runtime_active_workers")
            if busy or done != before or done < after:
                since = time.monotonic()
            return time.monotonic() - since > QUIET_SECONDS

        until(quiet, within=PATIENCE, what="an idle operator", every=1.0)
        return since


def measure(lab: Lab) -> None:
    """All stages on one control plane."""
    count = lab.pick(quick=200, full=1000)
    finding = lab.finding
    plane, watched, services = prepare(lab, finding, count)
    converge(plane, watched, finding, services[1:])
    rest(watched, finding, seconds=lab.pick(quick=20, full=30))
    change_runtime(plane, watched, finding, services)
    rest_among_foreign_pods(lab, plane, watched, services[0], count=5 * count)
    peak = watched.process.peak_megabytes()
    watched.operator.stop()
    again = restart(lab, plane, finding, count)
    lab.at_most("RSS <= 250 MB at its highest", max(peak, again), 250, "MB")


def measure_burst(lab: Lab) -> None:
    """The time until 300 new services have converged, and the operator's CPU time until it is idle."""
    finding = lab.finding
    plane, watched, services = prepare(lab, finding, BURST)
    pids = {"operator": watched.operator.child.pid, **plane.pids, "clients and stand-ins": os.getpid()}
    processes = [Peer(name, 0, psutil.Process(pid)) for name, pid in pids.items()]
    before = {process.name: process.cpu_seconds() for process in processes}
    seconds = converge(plane, watched, finding, services[1:])
    used = {process.name: process.cpu_seconds() - before[process.name] for process in processes}
    shares = ", ".join(f"{name} {cpu:.1f}" for name, cpu in used.items())
    finding.note(f"{BURST} services converge in", f"{seconds:.1f} s (CPU seconds: {shares})")


def prepare(lab: Lab, finding: Finding, count: int) -> tuple[ControlPlane, Watched, list[Object]]:
    """A control plane, an idle operator, and `count + 1` services, of which the first exists."""
    plane = noctaya_plane(lab.folder / "plane", report=say)
    plane.env = {"GOGC": "200"}  # so many services need all cores, and much memory
    lab.stack.enter_context(plane)
    lab.stack.enter_context(stand_ins(plane))
    services = population(plane, count + 1)
    watched = Watched(lab, plane, finding)
    create(plane, services[:1])  # Kubernetes' own controllers have started when this one is there
    watched.idle_since()
    watched.stage("start", 0, lambda _: "")
    finding.columns, finding.rows = COLUMNS, []
    lab.versions["Kubernetes"] = KUBERNETES
    return plane, watched, services


def population(plane: ControlPlane, count: int) -> list[Object]:
    """Make runtimes and namespaces; services over all of them, half on each runtime in each namespace."""
    api = plane.client()
    (runtime,) = load_objects(REPOSITORY / "examples" / "nvidia" / "a10" / "runtime.yaml")
    for name in RUNTIMES:
        api.create({**runtime, "metadata": {"name": name}})
    worlds = [World(api, f"team-{number}") for number in range(NAMESPACES)]
    for world in worlds:
        api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": world.namespace}})
    return [
        worlds[number % NAMESPACES].service(
            f"model-{number:04d}", runtime={"name": RUNTIMES[number // NAMESPACES % 2]}, **SPEC
        )
        for number in range(count)
    ]


def create(plane: ControlPlane, services: list[Object]) -> float:
    """Make services as fast as a few clients can; seconds until all of them have converged."""
    names = {service["metadata"]["name"] for service in services}
    with arrivals(plane, f"/apis/{API}/llmservices", converged) as there, ThreadPoolExecutor(8) as pool:
        begun = time.monotonic()
        list(pool.map(plane.client().create, services))
        until(lambda: names <= there, within=PATIENCE, what=f"{len(names)} services converged")
        return time.monotonic() - begun


def converge(plane: ControlPlane, watched: Watched, finding: Finding, services: list[Object]) -> float:
    """All services appear at once; seconds until they have converged."""
    passes = -watched.operator.metric("controller_runtime_reconcile_total")
    count, seconds = len(services), create(plane, services)
    watched.idle_since()
    passes += watched.operator.metric("controller_runtime_reconcile_total")

    def note(asked: dict[str, Counter[str]]) -> str:
        kinds = (
            f"{asked[kind].total() / count:.2f} {kind} ({most(asked[kind], count)})"
            for kind in ("writes", "reads")
        )
        return f"a service: {passes / count:.1f} passes; {'; '.join(kinds)}"

    writes = watched.stage("first convergence", seconds, note)["writes"].total() / count
    finding.at_most("first convergence takes <= 12 writes a service", writes, 12, f"{writes:.2f}")
    return seconds


def rest(watched: Watched, finding: Finding, *, seconds: int) -> None:
    """Nothing happens."""
    time.sleep(seconds)
    asked = watched.stage(
        "steady state", seconds, lambda asked: f"{asked['lease'].total()} requests for the Lease"
    )
    written = asked["writes"].total()
    rate = (written + asked["reads"].total() + asked["lease"].total()) / seconds
    finding.at_most("steady state writes nothing but the Lease", written, 0, f"{written} writes")
    finding.at_most(
        "steady state asks < 1 request/s besides watches, the Lease included", rate, 1, f"{rate:.2f}"
    )


def rest_among_foreign_pods(
    lab: Lab, plane: ControlPlane, watched: Watched, warm: Object, *, count: int
) -> None:
    """One service is kept warm, and none of the other workloads' Pods could use its room."""
    begun, seconds = time.monotonic(), lab.pick(quick=20, full=60)
    foreign_pods.keep_warm(plane.client(), warm)
    foreign_pods.create_pods(plane.client(), count, within=PATIENCE)
    watched.stage(f"{count:,} foreign Pods appear", watched.idle_since() - begun, lambda _: "")
    time.sleep(seconds)
    name = f"steady state with {count:,} foreign Pods"
    asked = watched.stage(name, seconds, lambda asked: most(asked["writes"] + asked["reads"], 1))
    written = asked["writes"].total()
    lab.finding.at_most(f"{name} writes nothing but the Lease", written, 0, f"{written} writes")


def change_runtime(plane: ControlPlane, watched: Watched, finding: Finding, services: list[Object]) -> None:
    """One runtime gets another image; meanwhile a service on another runtime is changed again and again."""
    users = {each["metadata"]["name"] for each in services if each["spec"]["runtime"]["name"] == CHANGED}
    unrelated = next(each["metadata"] for each in services if each["spec"]["runtime"]["name"] == OTHER)
    world, targets = World(plane.client(), unrelated["namespace"]), itertools.count(11)

    def change() -> float:
        """Seconds from the answer to a change until its effect can be read."""
        target = next(targets)
        world.change(unrelated["name"], scaling={"target": target})
        begun = time.monotonic()

        def has_it() -> bool:
            (trigger,) = world.await_object("keda.sh/v1alpha1/scaledobjects", unrelated["name"])["spec"][
                "triggers"
            ]
            return int(trigger["metadata"]["targetValue"]) == target

        until(has_it, what="the changed ScaledObject", every=0.002)
        return time.monotonic() - begun

    alone = [change() for _ in range(20)]
    watched.idle_since()
    watched.stage("an unrelated service changed 20 times", sum(alone), lambda _: latencies(alone))
    meanwhile: list[float] = []
    with arrivals(plane, "/apis/apps/v1/deployments", has_new_image) as there:
        begun = time.monotonic()
        path = f"/apis/{API}/inferenceruntimes/{CHANGED}"
        plane.client().merge(path, {"spec": {"container": {"image": NEW_IMAGE}}})
        while not users <= there and time.monotonic() < begun + PATIENCE:
            meanwhile.append(change())
            time.sleep(0.1)
        seconds = time.monotonic() - begun
    watched.idle_since()
    waited = f"the unrelated one meanwhile: {latencies(meanwhile)}"
    watched.stage(
        f"runtime of {len(users)} services changed",
        seconds,
        lambda asked: f"a service: {most(asked['writes'], len(users))}; {waited}",
    )
    finding.note(
        f"an unrelated change waits, while the runtime of {len(users)} services changes",
        f"{max(meanwhile):.2f} s at most in {len(meanwhile)} changes",
    )


def restart(lab: Lab, plane: ControlPlane, finding: Finding, count: int) -> float:
    """A new process finds everything in order; its highest memory in MB."""
    begun = time.monotonic()
    watched = Watched(lab, plane, finding)
    seconds = watched.idle_since(after=count) - begun

    def note(asked: dict[str, Counter[str]]) -> str:
        return f"until every service was looked at; reads: {most(asked['reads'], count)} a service"

    written = watched.stage("restart", seconds, note)["writes"].total()
    finding.at_most("a restarted operator writes nothing but the Lease", written, 0, f"{written} writes")
    return watched.process.peak_megabytes()


@contextmanager
def arrivals(plane: ControlPlane, path: str, holds: Callable[[Object], bool]) -> Iterator[set[str]]:
    """Names of the objects of which this holds, or has held."""
    there: set[str] = set()

    def seen(obj: Object) -> None:
        if holds(obj):
            there.add(obj["metadata"]["name"])

    follower = Follower(plane.client(), path, seen)
    follower.start()
    try:
        yield there
    finally:
        follower.stop()


def converged(service: Object) -> bool:
    """Everything is made, the scaler answers, KEDA is attached, nobody asks for anything."""
    status = service.get("status") or {}
    current = status.get("observedGeneration") == service["metadata"]["generation"]
    attached = condition_of(status, "AutoscalingReady")[0] == "True"
    return current and attached and status.get("phase") == "ScaledToZero"


def has_new_image(deployment: Object) -> bool:
    """Whether a backend has been given the new image."""
    return any(each["image"] == NEW_IMAGE for each in deployment["spec"]["template"]["spec"]["containers"])


def by_kind(requests: Iterable[Request]) -> dict[str, Counter[str]]:
    """What the operator asked for: writes, reads, watches, and what keeps its Lease."""
    asked: dict[str, Counter[str]] = defaultdict(Counter)
    for request in requests:
        if request.user == OPERATOR:
            kind = "writes" if request.writes else "watches" if request.verb == "watch" else "reads"
            what = "/".join(filter(None, (request.resource, request.subresource)))
            asked["lease" if what == "leases" else kind][f"{request.verb} {what}"] += 1
    return asked


def most(counts: Counter[str], services: int) -> str:
    """Counts a service, largest first, without what is next to nothing."""
    shown = [
        f"{what} {count / services:.2f}" for what, count in counts.most_common() if count >= services / 100
    ]
    return ", ".join(shown) or "none"


def latencies(seconds: list[float]) -> str:
    """Median and maximum in milliseconds."""
    return f"p50 {percentile(seconds, 50) * 1000:.0f} ms, max {max(seconds) * 1000:.0f} ms"
