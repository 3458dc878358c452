"""C1: the phases of cold starts on a cluster, with an engine that is ready at once."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager, closing, contextmanager
from functools import partial
from typing import Final

from noctaya_api import names
from noctaya_apiserver.follower import Follower
from noctaya_cluster import Cluster, ClusterError, choose_provider
from noctaya_kit import ApiClient, Object, beside, until
from noctaya_kit.keda import Keda
from noctaya_kit.kubernetes import conditions_of
from noctaya_scenarios.lab import open_lab
from noctaya_scenarios.scene import Scene

from ..figures import milliseconds, percentile
from ..finding import Headline
from ..lab import Lab, say

SERVICE: Final = "chat"
PLAIN: Final = "plain"
"""A Deployment with the service's Pod that nobody but the bench scales."""
KINDS: Final = {"deployments": "/apis/apps/v1", "pods": "/api/v1", "events": "/api/v1"}
PHASES: Final = (
    ("request to demand at KEDA", "ours", "requested", "demand"),
    ("demand to replica written", "KEDA", "demand", "written"),
    ("replica written to Pod scheduled", "Kubernetes", "written", "scheduled"),
    ("Pod scheduled to container started", "Kubernetes", "scheduled", "started"),
    ("container started to Ready", "Kubernetes", "started", "ready"),
    ("container started to address reported", "Kubernetes", "started", "address"),
    ("address reported to first byte", "all", "address", "first byte"),
)
KUBELET_PAUSE: Final = 1.0
"""Seconds between the kubelet's looks at its containers."""
REST: Final = 3.0
"""Seconds in which the kubelet finishes with the gateway's annotations of the last stop."""
Moments = dict[str, float]


def measure(lab: Lab) -> None:
    lab.finding.columns = ("phase", "whose", "p50 ms", "p90 ms", "max ms", "plain p50 ms")
    cluster = start_cluster(lab)
    for gateways in (1, 2):
        with (
            open_lab(cluster, gateways=gateways, report=say) as opened,
            opened.scene("bench") as scene,
        ):
            lab.versions["Kubernetes"] = scene.api.get("/version")["gitVersion"].removeprefix("v")
            deploy(scene)
            series(lab, scene, gateways)


def start_cluster(lab: Lab) -> Cluster:
    """A cluster that did not run before is stopped after the last measure that needs it."""
    cluster = choose_provider(report=say)
    try:
        cluster.status()
    except ClusterError:
        cluster.start()
        lab.shared.callback(cluster.stop)
    else:
        cluster.start()
    return cluster


def deploy(scene: Scene) -> None:
    # The model outlasts the plain start that follows; the first heartbeat comes later than any answer.
    scene.deploy(
        SERVICE,
        runtime=scene.runtime(drain=False, STUB_TOKEN_DELAY="0s"),
        scaling={"scaleDownStabilization": "5s"},
        endpoint={"coldStart": {"heartbeatInterval": "60s"}},
    )
    engine = scene.api.get(f"/apis/apps/v1/namespaces/{scene.namespace}/deployments/{SERVICE}")
    metadata, labels = {"name": PLAIN, "namespace": scene.namespace}, {names.LABEL_NAME: PLAIN}
    template = engine["spec"]["template"] | {"metadata": {"labels": labels}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    scene.api.create({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})


def series(lab: Lab, scene: Scene, gateways: int) -> None:
    starts, plain, others = [], [], []
    address = "{}:{}".format(*scene.scaler_address(SERVICE))
    with beside(scaler_stream(address, scene.namespace)) as keda, History().record(scene) as history:
        rounds = lab.pick(quick=3, full=12)
        for number in range(rounds):
            # With equal pauses, every start would meet the kubelet's next look at the same point.
            offset = KUBELET_PAUSE * number / rounds
            time.sleep(REST + offset)
            starts.append(cold_start(scene, history, keda))
            time.sleep(offset)
            plain.append(plain_start(scene, history))
            if lab.another:
                others.append(lab.another.cold_start(scene.api))
            scene.await_zero(SERVICE)
    for phase, whose, begin, end in PHASES if gateways == 1 else ():
        cells = milliseconds(durations(starts, begin, end), 50, 90, 100)
        cells += milliseconds(durations(plain, begin, end), 50)
        lab.finding.rows.append((phase, whose, *cells))
    which = "1 gateway" if gateways == 1 else f"{gateways} gateways"
    ours = percentile(durations(starts, "begin", "end"), 50)
    ninetieth, slowest = (percentile(durations(starts, "begin", "end"), rank) for rank in (90, 100))
    beside_it = f"plain Deployment: {percentile(durations(plain, 'begin', 'end'), 50):.2f} s"
    headline = Headline(f"Cold start on a cluster, no model to load, {which}", beside_it)
    note = f"p90 {ninetieth:.2f}, max {slowest:.2f}"
    lab.at_most(f"{which}: first byte within 1.2 s at the median", ours, 1.2, "s", note, headline=headline)
    if lab.another:
        theirs = percentile(others, 50)
        lab.at_most(f"{which}: half the time of {lab.another.url}", ours / theirs, 0.5, f"x {theirs:.2f} s")


def durations(starts: list[Moments], begin: str, end: str) -> list[float]:
    return [start[end] - start[begin] for start in starts if begin in start and end in start]


@asynccontextmanager
async def scaler_stream(address: str, namespace: str) -> AsyncIterator[Keda]:
    async with Keda(address, name=SERVICE, namespace=namespace) as keda:
        keda.watch()
        yield keda


def cold_start(scene: Scene, history: History, keda: Keda) -> Moments:
    answer = scene.client(SERVICE).stream(tokens=1).result(within=120.0)
    assert answer.whole, answer
    begin, end = answer.sent_at, answer.head_at
    pod = history.pod_start(SERVICE, begin)
    demand = until(lambda: [at for at, active in keda.seen if active and at > begin], what="demand")[0]
    say(f"  {end - begin:.3f} s")
    return {**pod, "requested": begin, "demand": demand, "first byte": end, "begin": begin, "end": end}


def plain_start(scene: Scene, history: History) -> Moments:
    """Scale up as `kubectl scale` does, and then back to zero."""
    scale = f"/apis/apps/v1/namespaces/{scene.namespace}/deployments/{PLAIN}/scale"
    begin = time.monotonic()
    scene.api.merge(scale, {"spec": {"replicas": 1}})
    pod = history.pod_start(PLAIN, begin)
    scene.api.merge(scale, {"spec": {"replicas": 0}})
    pods, selector = f"/api/v1/namespaces/{scene.namespace}/pods", f"{names.LABEL_NAME}={PLAIN}"
    until(lambda: not scene.api.items(pods, labelSelector=selector), what="no plain Pod")
    return {**pod, "demand": begin, "begin": begin, "end": pod["ready"]}


class History:
    """The changes in a namespace, timed on arrival, because Kubernetes' timestamps are whole seconds."""

    def __init__(self) -> None:
        self.changes: dict[str, list[tuple[float, Object]]] = {kind: [] for kind in KINDS}

    @contextmanager
    def record(self, scene: Scene) -> Iterator[History]:
        def note(kind: str, obj: Object) -> None:
            self.changes[kind].append((time.monotonic(), obj))

        with ExitStack() as stack:
            for kind, group in KINDS.items():
                api = stack.enter_context(closing(ApiClient(scene.api.server)))
                follower = Follower(api, f"{group}/namespaces/{scene.namespace}/{kind}", partial(note, kind))
                follower.start()
                stack.callback(follower.stop)
            yield self

    def first(self, kind: str, after: float, matches: Callable[[Object], object]) -> tuple[float, Object]:
        changes = self.changes[kind]
        return until(lambda: [(at, obj) for at, obj in changes if at > after and matches(obj)], what=kind)[0]

    def pod_start(self, app: str, after: float) -> Moments:
        def is_scheduled(obj: Object) -> object:
            return obj["metadata"]["labels"].get(names.LABEL_NAME) == app and obj["spec"].get("nodeName")

        scheduled, pod = self.first("pods", after, is_scheduled)
        name = pod["metadata"]["name"]
        steps: dict[str, Callable[[Object], object]] = {
            "deployments": lambda obj: obj["metadata"]["name"] == app and obj["spec"].get("replicas"),
            "events": lambda obj: obj.get("reason") == "Started" and obj["involvedObject"]["name"] == name,
            "pods": lambda obj: obj["metadata"]["name"] == name and conditions_of(obj).get("Ready") == "True",
        }
        written, started, ready = (self.first(kind, after, matches)[0] for kind, matches in steps.items())
        address, _ = self.first(
            "pods", after, lambda obj: obj["metadata"]["name"] == name and obj["status"].get("podIP")
        )
        return {
            "written": written,
            "scheduled": scheduled,
            "started": started,
            "address": address,
            "ready": ready,
        }
