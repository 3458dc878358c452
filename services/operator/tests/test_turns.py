"""Services take turns on accelerators: what is written when one waits, and when it has its node."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_api import names
from noctaya_operator import referee
from noctaya_operator.decide.contenders import accelerators_of, contender_of
from noctaya_operator.decide.cooldown import giving_cooldown
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import NODES, PODS
from noctaya_operator.render.backend import on_node
from prometheus_client import generate_latest

pytestmark = pytest.mark.looptime

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
LACKING = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."


async def replica(
    cluster: Cluster,
    service: str,
    *,
    node: str = "",
    ready_for: float = 0,
    lacks: str = LACKING,
    drains: bool = True,
    **spec: Any,
) -> None:
    """A Pod that takes one accelerator: on a node and ready for some seconds, or without a node."""
    since = (cluster.now() - timedelta(seconds=ready_for)).isoformat()
    scheduled: Object = {"type": "PodScheduled", "status": "True", "lastTransitionTime": since}
    conditions = [scheduled]
    if node:
        conditions.append({"type": "Ready", "status": "True", "lastTransitionTime": since})
    else:
        scheduled |= {"status": "False", "reason": "Unschedulable", "message": lacks}
    cluster.server.put(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": f"{service}-abc",
                "namespace": NAMESPACE,
                "labels": {
                    "app.kubernetes.io/managed-by": "noctaya",
                    "serving.noctaya.io/llmservice": service,
                    "serving.noctaya.io/runtime": "engine",
                },
                "creationTimestamp": since,
            },
            "spec": {
                **spec,
                "nodeName": node or None,
                "containers": [
                    {
                        "name": "serving",
                        "resources": {"limits": {"nvidia.com/gpu": "1"}},
                        "lifecycle": {"preStop": {"sleep": {"seconds": 2}}} if drains else {},
                    }
                ],
            },
            "status": {"phase": "Running" if node else "Pending", "conditions": conditions},
        }
    )
    await cluster.settle()


def node(
    cluster: Cluster, name: str, *, accelerators: int = 1, labels: Object | None = None, **spec: Any
) -> None:
    """A node with accelerators."""
    allocatable = {"cpu": "8", "nvidia.com/gpu": "1"}
    metadata = {"name": name, "labels": labels or {}}
    cluster.server.put(
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": metadata,
            "spec": spec,
            "status": {"allocatable": allocatable},
        }
    )


async def demand(cluster: Cluster, service: str, *, active: bool) -> None:
    """What KEDA says of a service."""
    condition = {"type": "Active", "status": str(active)}
    cluster.server.set_status(
        SCALED_OBJECTS, NAMESPACE, service, {"conditions": [{"type": "Ready", "status": "True"}, condition]}
    )
    await cluster.settle()


async def two_services(cluster: Cluster, *, busy: bool = False, drains: bool = True, **scaling: Any) -> None:
    """`first` serves, `second` waits."""
    node(cluster, "one")
    await cluster.idle_service(name="first", scaling=scaling)
    await cluster.idle_service(name="second")
    await demand(cluster, "first", active=busy)
    await replica(cluster, "first", node="one", ready_for=100, drains=drains)
    await demand(cluster, "second", active=True)
    await replica(cluster, "second")


def claim(name: str, *, volume: str) -> Object:
    """One that has its volume."""
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": name,
            "namespace": NAMESPACE,
            "labels": {"app.kubernetes.io/managed-by": "noctaya"},
        },
        "spec": {"volumeName": volume},
    }


def scaled_object(cluster: Cluster, name: str) -> tuple[int, bool]:
    """Its cooldown, and whether it gives its accelerators."""
    found = cluster.the(SCALED_OBJECTS, name)
    return found["spec"]["cooldownPeriod"], names.ANNOTATION_TURN in found["metadata"].get("annotations", {})


def annotations(cluster: Cluster, name: str) -> Object:
    """Those of its ScaledObject."""
    found: Object = cluster.the(SCALED_OBJECTS, name)["metadata"].get("annotations", {})
    return found


async def test_a_window_keeps_the_accelerator_until_it_ends_and_the_next_one_ends_the_turn() -> None:
    schedule = {"name": "batch", "start": "0,20 8 * * *", "end": "10,30 8 * * *", "timeZone": "UTC", "min": 1}
    async with Cluster() as cluster:
        await two_services(cluster, busy=True, schedules=[schedule])
        await cluster.settle(480)
        assert not annotations(cluster, "first")
        assert "kept awake" in cluster.status("second")["turn"]["message"]
        await cluster.settle(180)
        assert names.ANNOTATION_TURN in annotations(cluster, "first")
        await cluster.settle(600)
        assert not annotations(cluster, "first")


async def test_an_idle_service_gives_its_accelerator_and_may_start_again() -> None:
    async with Cluster() as cluster:
        await two_services(cluster)
        assert annotations(cluster, "first")[names.ANNOTATION_KEDA_PAUSED_REPLICAS] == "0"
        assert not annotations(cluster, "second")

        giving, waiting = cluster.status("first")["turn"], cluster.status("second")["turn"]
        assert (giving["state"], giving["services"]) == ("Giving", ["team/second"])
        assert (waiting["state"], waiting["services"]) == ("Waiting", ["team/first"])
        reasons = [reason for _, reason, _ in cluster.events()]
        assert {"GivesAccelerator", "WaitsForAccelerator"} <= set(reasons)
        assert cluster.condition("AutoscalingReady", "first")[0] == "True"
        metrics = generate_latest(cluster.registry).decode()
        assert 'noctaya_operator_turns_total{llmservice="first",namespace="team"} 1.0' in metrics
        assert (
            'noctaya_operator_waiting_for_accelerators{llmservice="second",namespace="team"} 1.0' in metrics
        )

        cluster.server.remove(PODS, NAMESPACE, "first-abc")
        await cluster.settle()
        assert annotations(cluster, "first"), "it would take the accelerator back"
        await replica(cluster, "second", node="one")
        after = annotations(cluster, "first")
        assert names.ANNOTATION_KEDA_PAUSED_REPLICAS not in after
        assert names.ANNOTATION_KEDA_PAUSED_SCALE_OUT in after, "its last request would start it again"
        await cluster.settle(31)
        assert not annotations(cluster, "first")
        assert "turn" not in cluster.status("first")
        assert "turn" not in cluster.status("second")


async def test_one_that_would_cut_its_answers_ends_when_keda_finds_it_idle() -> None:
    async with Cluster() as cluster:
        await two_services(cluster, drains=False)
        assert scaled_object(cluster, "first") == (3, True)
        assert scaled_object(cluster, "second") == (300, False)
        assert annotations(cluster, "first")[names.ANNOTATION_KEDA_PAUSED_SCALE_OUT] == "true"

        cluster.server.remove(PODS, NAMESPACE, "first-abc")
        await replica(cluster, "second", node="one")
        assert "turn" not in cluster.status("first")
        assert scaled_object(cluster, "first") == (3, True), "its last request would start it again"
        await cluster.settle(30)
        assert scaled_object(cluster, "first") == (300, False)


async def test_a_turn_outlives_the_operator() -> None:
    async with Cluster() as cluster:
        await two_services(cluster)
        await cluster.stop()
        cluster.forget_requests()
        cluster.start()
        await cluster.settle(20)
        assert not cluster.writes()
        await cluster.stop()
        cluster.server.remove(PODS, NAMESPACE, "first-abc")
        await replica(cluster, "second", node="one")
        await demand(cluster, "first", active=True)
        cluster.start()
        await cluster.settle()
        assert scaled_object(cluster, "first") == (300, False)


async def test_nothing_is_written_while_a_service_waits_in_vain() -> None:
    async with Cluster() as cluster:
        await two_services(cluster, turns=False)
        assert scaled_object(cluster, "first") == (300, False)
        assert "take no turns" in cluster.status("second")["turn"]["message"]
        cluster.forget_requests()
        await cluster.settle(600)
        assert not cluster.writes()


async def test_only_what_has_changed_is_read_anew(monkeypatch: pytest.MonkeyPatch) -> None:
    """With a thousand services each change of one would cost as much as all of them."""
    read: list[str] = []

    def counted(service: Object, *sources: Any, **facts: Any) -> Any:
        read.append(service["metadata"]["name"])
        return contender_of(service, *sources, **facts)

    monkeypatch.setattr(referee, "contender_of", counted)
    async with Cluster() as cluster:
        await two_services(cluster, turns=False)
        read.clear()
        await cluster.settle(600)
        assert not read
        await demand(cluster, "first", active=True)
        assert set(read) == {"first"}


async def test_a_busy_service_is_drained_for_one_that_has_waited_too_long() -> None:
    async with Cluster() as cluster:
        await two_services(cluster, busy=True)
        paused = names.ANNOTATION_KEDA_PAUSED_REPLICAS
        assert paused not in annotations(cluster, "first")
        await cluster.settle(60)
        assert annotations(cluster, "first")[paused] == "0"
        assert "finishes its answers" in cluster.status("first")["turn"]["message"]


async def test_a_wait_for_something_else_concerns_nobody() -> None:
    async with Cluster() as cluster:
        await two_services(cluster)
        await replica(cluster, "second", lacks="0/1 nodes are available: 1 Insufficient memory.")
        assert scaled_object(cluster, "first") == (300, False)
        assert "turn" not in cluster.status("second")


ELSEWHERE: list[Object] = [
    {"nodeSelector": {"nvidia.com/gpu.product": "NVIDIA-A100"}},
    {"affinity": on_node("two")},
    {"tolerations": []},
]


@pytest.mark.parametrize(
    ("asked", "hidden"),
    [
        *((asked, hidden) for asked in ELSEWHERE for hidden in (False, True)),
        # With hidden nodes the operator can't know where a volume is.
        ({"volumes": [{"name": "cache", "persistentVolumeClaim": {"claimName": "weights"}}]}, False),
    ],
)
async def test_nobody_gives_up_where_it_does_not_help(asked: Object, hidden: bool) -> None:
    taint = {"key": "reserved", "effect": "NoSchedule"}
    tolerated = {"key": "reserved", "operator": "Exists"}
    async with Cluster() as cluster:
        node(cluster, "one", taints=[taint])
        if hidden:
            cluster.server.faults.fail(resource=NODES, status=403, reason="Forbidden", times=99)
        volume = {"nodeAffinity": {"required": on_node("two")["nodeAffinity"][REQUIRED]}}
        cluster.server.put(
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "there"}, "spec": volume}
        )
        await cluster.idle_service(name="first")
        await cluster.idle_service(name="second")
        cluster.server.put(claim("weights", volume="there"))
        await demand(cluster, "first", active=False)
        await replica(cluster, "first", node="one", ready_for=100, tolerations=[tolerated])
        await replica(cluster, "second", **{"tolerations": [tolerated], **asked})
        assert scaled_object(cluster, "first") == (300, False)
        message = cluster.status("second")["turn"]["message"]
        assert "no suitable node" in message
        assert ("may not read nodes" in message) is hidden


async def test_a_node_is_asked_for_whoever_runs_there() -> None:
    """What runs on it asks for no label, but the node has the one that the other wants."""
    async with Cluster() as cluster:
        await two_services(cluster)
        node(cluster, "one", labels={"disk": "fast"})
        await replica(cluster, "second", nodeSelector={"disk": "fast"})
        await cluster.settle(40)
        assert scaled_object(cluster, "first")[1]


def test_devices_beside_the_accelerators_do_not_count() -> None:
    pod: Object = {"spec": {"nodeName": "one", "devices": {"rdma/hca": "1", "nvidia.com/gpu": "2"}}}
    assert accelerators_of(pod) == ("nvidia.com/gpu", 2)


async def test_without_turns_nobody_is_concerned() -> None:
    async with Cluster(turns=False) as cluster:
        await two_services(cluster)
        assert scaled_object(cluster, "first") == (300, False)
        assert "turn" not in cluster.status("second")


def test_a_service_that_was_in_use_a_moment_ago_outlasts_a_look_that_takes_it_for_idle() -> None:
    now = datetime(2026, 11, 30, 8, 0, 10, tzinfo=UTC)

    def written(cooldown: int, last_active: str, *, gives: bool = True) -> Object:
        annotations = {names.ANNOTATION_TURN: "{}"} if gives else {}
        return {
            "metadata": {"annotations": annotations},
            "spec": {"cooldownPeriod": cooldown},
            "status": {"lastActiveTime": last_active},
        }

    def cooldown(scaled_object: Object, *, drains: bool = False) -> int:
        return giving_cooldown(scaled_object, now, drains=drains)

    assert cooldown(written(300, "2026-11-30T07:00:10Z", gives=False)) == 3603
    assert cooldown(written(300, "2026-11-30T07:00:10Z", gives=False), drains=True) == 3601
    assert cooldown(written(8, "2026-11-30T07:59:55Z")) == 8, "no write while time goes by"
    assert cooldown(written(3603, "2026-11-30T08:00:09Z")) == 4, "it was asked again"


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
async def test_a_giver_stays_away_while_its_finished_pod_is_still_listed(phase: str) -> None:
    async with Cluster() as cluster:
        await two_services(cluster)
        cluster.server.set_status(PODS, NAMESPACE, "first-abc", {"phase": phase})
        await cluster.settle()
        await replica(cluster, "second", node="one")
        assert names.ANNOTATION_KEDA_PAUSED_SCALE_OUT in annotations(cluster, "first")
        await cluster.settle(60)
        assert annotations(cluster, "first") == {}
