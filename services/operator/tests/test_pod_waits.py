"""A Pod without a node has its true cause in the status and in the notice for its clients."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from itertools import count
from typing import Any

import pytest
import rooms
from cluster import EPOCH, NAMESPACE, SECONDS, Cluster, running, waiting
from noctaya_api import names
from noctaya_operator.facts.autoscaler_events import SeenEvent, current_sign, signs_of
from noctaya_operator.facts.pod_wait import SENTENCES
from noctaya_operator.kinds import SCALED_OBJECTS, WORKLOADS
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.resources import EVENTS, NODES, PODS, Resource
from rooms import GPU
from updates import NEW, OLD, serving
from world import simulated

pytestmark = pytest.mark.looptime

POD = "chat-abc"
CARD = {"karpenter.k8s.aws/instance-gpu-name": "l4"}
NOMINATED = "Nominated", "Pod should schedule on: nodeclaim/l4-x7k2p"
TRIGGERED = "TriggeredScaleUp", "pod triggered scale-up: [{l4 0->1 (max: 2)}]"
OUT_OF_STOCK = (
    "FailedScaleUp",
    "Node scale up in zones a associated with this pod failed: GCE out of resources.",
)
OTHER_POOL = "incompatible requirements, key karpenter.sh/nodepool, In [l4] not in In [general]"
OVERDUE = [{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]
_numbers = count()


def karpenter(*parts: str) -> tuple[str, str]:
    return "FailedScheduling", f"Failed to schedule pod, {'; '.join(parts)}"


def not_triggered(why: str) -> tuple[str, str]:
    return "NotTriggerScaleUp", f"pod didn't trigger scale-up: {why}"


AT_LIMIT = karpenter(OTHER_POOL, "all available instance types exceed limits for nodepool (NodePool=l4)")


def ago(cluster: Cluster, seconds: float = 0) -> str:
    return (cluster.now() - timedelta(seconds=seconds)).strftime(SECONDS)


def put_event(cluster: Cluster, reason: str, note: str, *, name: str = POD, kind: str = "Pod") -> None:
    cluster.server.put(
        {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": f"event-{next(_numbers)}", "namespace": NAMESPACE},
            "regarding": {"kind": kind, "name": name, "namespace": NAMESPACE},
            "type": "Normal",
            "action": "",
            "reason": reason,
            "note": note,
            "deprecatedFirstTimestamp": ago(cluster),
            "deprecatedLastTimestamp": ago(cluster),
        }
    )


def put_node(cluster: Cluster, allocatable: Object, *, age: float = 86400, labels: Object = CARD) -> None:
    metadata = {"name": "one", "labels": labels, "creationTimestamp": ago(cluster, age)}
    status = {"allocatable": allocatable, "conditions": [{"type": "Ready", "status": "True"}]}
    cluster.server.put({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})


def put_pod(cluster: Cluster, name: str = POD, *, status: Object | None = None, **more: Any) -> None:
    pod = rooms.engine(name, {GPU: "1", "memory": "32Gi"}, **more)
    known = cluster.found(PODS, name)
    pod["metadata"]["creationTimestamp"] = known["metadata"]["creationTimestamp"] if known else ago(cluster)
    cluster.server.put(pod | {"status": status or pod["status"]})


def place(cluster: Cluster) -> None:
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": ago(cluster)}
    put_pod(cluster, node="one", status={"phase": "Pending", "conditions": [scheduled]})


async def demand(cluster: Cluster, *, active: bool) -> None:
    conditions = [{"type": "Ready", "status": "True"}, {"type": "Active", "status": str(active)}]
    cluster.server.set_status(SCALED_OBJECTS, NAMESPACE, "chat", {"conditions": conditions})
    await cluster.scale(int(active))


@asynccontextmanager
async def asked(**spec: Any) -> AsyncIterator[Cluster]:
    async with Cluster() as cluster:
        await cluster.idle_service(**spec)
        await cluster.gateway_pod()
        await demand(cluster, active=True)
        yield cluster


def cause(cluster: Cluster) -> str | None:
    return cluster.status().get("podWait", {}).get("cause")


def notice(cluster: Cluster) -> Object:
    annotations = annotations_of(cluster.the(PODS, "chat-gateway-x"))
    return json.loads(annotations.get(names.ANNOTATION_PREWARMING, "{}"))


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ([NOMINATED], "NodeComing"),
        ([TRIGGERED], "NodeComing"),
        ([AT_LIMIT, NOMINATED], "NodeComing"),
        ([NOMINATED, ("FailedScheduling", rooms.LACKING)], "NodeComing"),
        ([("Nominated", "Pod should schedule on: node/fixed")], "Unschedulable"),
        (
            [karpenter("incompatible volume requirements; no instance type had enough resources")],
            "NoMatchingPool",
        ),
        ([karpenter("node selector term with matchFields is not supported")], "Unschedulable"),
        ([AT_LIMIT], "NodeLimitReached"),
        ([NOMINATED, AT_LIMIT], "NodeLimitReached"),
        ([not_triggered("1 Insufficient cpu, 1 max node group size reached")], "NodeLimitReached"),
        ([TRIGGERED, OUT_OF_STOCK], "NodeLaunchFailed"),
        ([not_triggered("1 in backoff after failed scale-up")], "NodeLaunchFailed"),
        ([karpenter("no instance type has the required offering, requirements=l4")], "NodeLaunchFailed"),
        ([NOMINATED, karpenter(OTHER_POOL)], "NodeLaunchFailed"),
        ([karpenter(OTHER_POOL)], "NoMatchingPool"),
        ([karpenter(OTHER_POOL, "no instance type has enough resources, requirements=l4")], "TooLarge"),
    ],
)
async def test_the_newest_event_of_an_autoscaler_is_the_cause(
    events: list[tuple[str, str]], expected: str
) -> None:
    async with asked() as cluster:
        put_pod(cluster)
        for event in events:
            put_event(cluster, *event)
            await cluster.settle(5)
        coming = expected == "NodeComing"
        assert cause(cluster) == expected
        assert cluster.condition("Ready") == ("True", "WaitingForNode" if coming else "SchedulingDelayed")
        assert (notice(cluster)["queued"], "node" in notice(cluster)) == (coming, coming)
        assert "l4" not in notice(cluster)["message"]
        assert not coming or "turn" not in cluster.status()


@pytest.mark.parametrize(
    ("allocatable", "node", "event", "expected"),
    [
        ({GPU: "1"}, {}, None, "AcceleratorsInUse"),
        ({GPU: "1"}, {}, karpenter(OTHER_POOL), "AcceleratorsInUse"),
        ({GPU: "1"}, {}, AT_LIMIT, "NodeLimitReached"),
        ({GPU: "1", "memory": "16Gi"}, {}, None, "TooLarge"),
        ({}, {"age": 60}, None, "NodeComing"),
        ({}, {"age": 60}, AT_LIMIT, "NodeLimitReached"),
        ({}, {}, None, "DevicePluginDown"),
        ({GPU: "0"}, {"labels": {}}, None, "DevicePluginDown"),
        ({}, {}, (NOMINATED[0], f"{NOMINATED[1]}, node/one"), "DevicePluginDown"),
        ({GPU: "0", "nvidia.com/mig-1g.5gb": "7"}, {}, None, "Unschedulable"),
        ({}, {"age": 60, "labels": {}}, None, "Unschedulable"),
    ],
)
async def test_the_nodes_show_the_other_causes(
    allocatable: Object, node: Object, event: tuple[str, str] | None, expected: str
) -> None:
    async with asked() as cluster:
        put_node(cluster, allocatable, **node)
        put_pod(cluster)
        if event:
            put_event(cluster, *event)
        await cluster.settle(5)
        assert cause(cluster) == expected


@pytest.mark.parametrize(
    ("event", "repeats", "minutes"), [(NOMINATED, False, 5), (TRIGGERED, False, 15), (NOMINATED, True, 30)]
)
def test_the_promise_of_a_node_expires(event: tuple[str, str], repeats: bool, minutes: int) -> None:
    end = EPOCH + timedelta(minutes=minutes)
    signs = list(signs_of([SeenEvent(*event, EPOCH, end if repeats else EPOCH)]))
    assert current_sign(signs, end - timedelta(seconds=1)).cause == "NodeComing"
    assert current_sign(signs, end).cause == "NodeLaunchFailed"


def test_a_refusal_is_quoted_without_the_pools_that_do_not_suit_the_pod() -> None:
    (sign,) = signs_of([SeenEvent(*AT_LIMIT, EPOCH, EPOCH)])
    assert sign.detail == "Karpenter: all available instance types exceed limits for nodepool (NodePool=l4)"


@pytest.mark.parametrize("event", [NOMINATED, TRIGGERED, None])
async def test_a_pod_is_said_to_fit_no_node_only_after_an_autoscaler_could_answer(
    event: tuple[str, str] | None,
) -> None:
    async with asked() as cluster:
        put_node(cluster, {}, labels={})
        put_pod(cluster)
        await cluster.settle(8)
        if event:
            put_event(cluster, *event)
        await cluster.settle(20)
        assert any(reason == "WaitsForAccelerator" for _, reason, _ in cluster.events()) == (event is None)


async def test_the_notice_of_a_coming_node_is_renewed_so_that_gateways_keep_believing_it() -> None:
    async with asked() as cluster:
        put_pod(cluster)
        put_event(cluster, *NOMINATED)
        await cluster.settle()
        first = notice(cluster)["renewal"]
        await cluster.settle(85)
        assert notice(cluster)["renewal"] == first + 1


@pytest.mark.parametrize(
    ("event", "then"), [(TRIGGERED, "starts"), (TRIGGERED, "fails"), (TRIGGERED, "hangs"), (None, "starts")]
)
async def test_the_clock_stays_stopped_while_a_new_node_pulls_the_image(
    event: tuple[str, str] | None, then: str
) -> None:
    async with asked() as cluster:
        put_pod(cluster)
        if event:
            put_event(cluster, *event)
        await cluster.settle()
        place(cluster)
        await cluster.settle(1)
        first = notice(cluster)
        assert first.get("queued", False) == bool(event), "a fixed node keeps its image for the next start"
        if then == "hangs":
            cluster.clock_error += timedelta(seconds=400)
            await cluster.settle(25)
            assert notice(cluster)["renewal"] > first["renewal"]
            cluster.clock_error += timedelta(seconds=200)
            await cluster.settle(25)
        else:
            status = running() if then == "starts" else waiting("ImagePullBackOff")
            placed = cluster.the(PODS, POD)["status"]["conditions"]
            put_pod(cluster, node="one", status=status | {"conditions": placed})
            await cluster.settle(1)
        assert notice(cluster) == {}


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ([], "NoMatchingPool"),
        (["no instance type has enough resources, requirements=l4"], "TooLarge"),
        (["node limits have been exhausted for nodepool (NodePool=l4)"], "NodeLimitReached"),
    ],
)
async def test_the_limit_of_a_pool_that_the_pod_does_not_select_is_no_cause(
    parts: list[str], expected: str
) -> None:
    async with asked() as cluster:
        put_pod(cluster, nodeSelector={"karpenter.sh/nodepool": "l4"})
        other = "all available instance types exceed limits for nodepool (NodePool=general)"
        put_event(cluster, *karpenter(other, *parts))
        await cluster.settle()
        assert cause(cluster) == expected
        assert "general" not in cluster.status()["podWait"]["message"]


async def test_the_failure_that_clients_get_names_no_pool() -> None:
    async with asked() as cluster:
        put_pod(cluster)
        put_event(cluster, *AT_LIMIT)
        await cluster.scale(1, conditions=OVERDUE)
        await cluster.settle(70)
        failure = annotations_of(cluster.the(PODS, "chat-gateway-x"))[names.ANNOTATION_ACTIVATION_FAILURE]
        assert failure.endswith("because a node pool is at its limit")
        assert "NodePool=l4" in cluster.message("Degraded")


async def test_kueue_stops_the_clock_only_while_a_client_waits() -> None:
    async with asked() as cluster:
        await cluster.gateway_pod(address="10.0.0.9")
        await cluster.settle()
        put_pod(cluster, status={"phase": "Pending"}, schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])
        await cluster.settle()
        (url,) = {url for url in cluster.asked if url.endswith(names.PATH_ACTIVITY)}
        for clients in (1, 0, 1):
            cluster.progress[url] = json.dumps({"services": {"": {"waiting": clients}}}).encode()
            await cluster.settle(30)
            assert (cause(cluster), notice(cluster)["queued"]) == ("AwaitingAdmission", bool(clients))


@pytest.mark.parametrize(("resource", "expected"), [(NODES, "NodeComing"), (EVENTS, "AcceleratorsInUse")])
async def test_a_missing_right_costs_only_its_own_facts(resource: Resource, expected: str) -> None:
    async with asked() as cluster:
        cluster.server.faults.fail(status=403, reason="Forbidden", resource=resource, verb="list", times=100)
        put_node(cluster, {GPU: "1"})
        put_pod(cluster)
        put_event(cluster, *NOMINATED)
        await cluster.settle()
        assert cause(cluster) == expected


async def test_a_wait_costs_few_reads_and_no_writes_also_when_events_are_reworded() -> None:
    async with asked() as cluster:
        put_pod(cluster)
        put_event(cluster, *not_triggered("1 max node group size reached, 2 Insufficient cpu"))
        await cluster.settle(100)
        put_event(cluster, *not_triggered("2 Insufficient cpu, 1 max node group size reached"))
        cluster.forget_requests()
        await cluster.settle(100)
        assert [each for each in cluster.writes() if each.resource != EVENTS] == []
        assert sum(each.resource == EVENTS for each in cluster.server.requests) <= 6
        cluster.server.remove(PODS, NAMESPACE, POD)
        await demand(cluster, active=False)
        cluster.forget_requests()
        await cluster.settle(100)
        assert (cause(cluster), notice(cluster)) == (None, {})
        assert not any(each.resource in {EVENTS, NODES} for each in cluster.server.requests)


@pytest.mark.parametrize("operator_runs", [True, False])
async def test_the_wait_for_a_node_is_a_phase_of_its_own(operator_runs: bool) -> None:
    async with asked() as cluster:
        if not operator_runs:
            await cluster.stop()
        put_pod(cluster)
        await cluster.settle(3)
        put_event(cluster, *TRIGGERED)
        await cluster.settle(120)
        place(cluster)
        await cluster.restart()
        assert cluster.status()["lastActivation"]["durations"]["node"] == "2m0s"
        assert cause(cluster) is None
        assert "pulls the engine's image" in notice(cluster)["message"]


async def test_the_time_of_a_node_does_not_count_against_the_progress_deadline() -> None:
    async with asked() as cluster:
        put_pod(cluster)
        put_event(cluster, *TRIGGERED)
        cluster.clock_error += timedelta(seconds=800)
        await cluster.scale(1, conditions=OVERDUE)
        assert cluster.condition("Ready") == ("True", "WaitingForNode")
        place(cluster)
        await cluster.settle()
        assert cluster.condition("Degraded") == ("False", "Progressing")
        cluster.clock_error += timedelta(seconds=cluster.the_deployment()["spec"]["progressDeadlineSeconds"])
        await cluster.settle(15)
        assert cluster.condition("Degraded") == ("True", "ProgressDeadlineExceeded")


@pytest.mark.parametrize(
    ("event", "placed", "failed"),
    [(TRIGGERED, False, False), (TRIGGERED, True, False), (AT_LIMIT, False, True)],
)
async def test_only_a_node_that_is_not_coming_fails_the_start(
    event: tuple[str, str], placed: bool, failed: bool
) -> None:
    async with asked(scaling={"activationTimeout": "1m"}) as cluster:
        put_pod(cluster)
        put_event(cluster, *event)
        await cluster.settle(200)
        if placed:
            place(cluster)
        await demand(cluster, active=False)
        cluster.server.remove(PODS, NAMESPACE, POD)
        await cluster.settle()
        message = cluster.status().get("failedStart", {}).get("message", "")
        assert message.startswith("no replica got a node: no node can be added") if failed else not message
        assert "activationTimeout" not in message


@pytest.mark.parametrize(
    ("why", "expected"),
    [
        (f"insufficient unused quota for {GPU} in flavor l4, 1 more needed", "AwaitingAdmission"),
        (f"insufficient quota for {GPU} in flavor l4, request (1) > maximum capacity (0)", "ResourceQuota"),
        ("resource memory unavailable in ClusterQueue", "ResourceQuota"),
        ("flavor l4 doesn't match node affinity", "ResourceQuota"),
        ("flavor l4 doesn't match node affinity, insufficient unused quota for cpu", "AwaitingAdmission"),
    ],
)
async def test_events_stand_in_for_a_workload_that_may_not_be_read(why: str, expected: str) -> None:
    async with asked() as cluster:
        cluster.server.faults.fail(status=403, reason="Forbidden", resource=WORKLOADS, verb="list", times=100)
        put_pod(cluster, status={"phase": "Pending"}, schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])
        put_event(cluster, "CreatedWorkload", f"Created Workload: {NAMESPACE}/pod-chat-abc-1a2b3")
        put_event(cluster, "Pending", why, name="pod-chat-abc-1a2b3", kind="Workload")
        await cluster.settle(5)
        assert (cause(cluster), notice(cluster)["queued"]) == (expected, expected == "AwaitingAdmission")
        assert why in cluster.message("Ready")
        assert "l4" not in notice(cluster)["message"]


@pytest.mark.parametrize(
    ("reason", "why", "expected"),
    [
        ("Inadmissible", "LocalQueue secret doesn't exist", "QueueUnusable"),
        ("Inadmissible", "ClusterQueue secret is inactive", "AwaitingAdmission"),
        ("Inadmissible", "LocalQueue secret is stopped", "AwaitingAdmission"),
        ("Pending", "ClusterQueue secret is inactive", "AwaitingAdmission"),
        ("Misconfigured", "LocalQueue secret doesn't exist", "QueueUnusable"),
        ("Suspended", "ClusterQueue secret is inactive", "AwaitingAdmission"),
        ("Pending", "untolerated taint in flavor a, topology b doesn't allow to fit", "AwaitingAdmission"),
        ("Pending", "untolerated taint in flavor a, topology b allows to fit only 1", "AwaitingAdmission"),
        ("Pending", "untolerated taint in flavor a. Pending the preemption of 1", "AwaitingAdmission"),
        ("Pending", "flavor secret, request (2) > maximum capacity (1)", "ResourceQuota"),
        ("ExceedsMaxQuota", "insufficient quota in flavor secret", "ResourceQuota"),
        ("NoMatchingFlavor", "flavor secret does not provide resource memory", "ResourceQuota"),
        ("Pending", "insufficient unused quota in flavor secret", "AwaitingAdmission"),
        ("WaitingForQuota", "untolerated taint in flavor secret", "AwaitingAdmission"),
        ("OfANewerRelease", "secret", "AwaitingAdmission"),
    ],
)
async def test_a_request_fails_soon_only_if_kueue_will_never_admit_the_pod(
    reason: str, why: str, expected: str
) -> None:
    async with asked() as cluster:
        put_pod(cluster, status={"phase": "Pending"}, schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])
        labels = {"kueue.x-k8s.io/job-uid": cluster.the(PODS, POD)["metadata"]["uid"]}
        condition = {"type": "QuotaReserved", "status": "False", "reason": reason, "message": why}
        cluster.server.put(
            {
                "apiVersion": "kueue.x-k8s.io/v1beta2",
                "kind": "Workload",
                "metadata": {"name": "pod-chat-abc-1a2b3", "namespace": NAMESPACE, "labels": labels},
                "status": {"conditions": [condition]},
            }
        )
        await cluster.settle(5)
        assert cause(cluster) == expected
        assert why in cluster.message("Ready")
        await cluster.settle(65)
        failure = annotations_of(cluster.the(PODS, "chat-gateway-x")).get(names.ANNOTATION_ACTIVATION_FAILURE)
        if expected == "AwaitingAdmission":
            assert (failure, notice(cluster)["queued"]) == (None, True)
        else:
            assert cluster.condition("Degraded") == ("True", "QueueRefused")
            assert failure == SENTENCES[expected]


async def test_rejected_pods_are_a_failure_until_a_later_pod_is_accepted() -> None:
    rejected = {"phase": "Failed", "reason": "UnexpectedAdmissionError", "message": "no healthy devices"}
    async with asked() as cluster:
        put_pod(cluster, "chat-1", node="one", status=rejected)
        await cluster.settle()
        assert cause(cluster) is None, "a reboot rejects one Pod"
        put_pod(cluster, "chat-2", node="one", status=rejected)
        await cluster.settle()
        assert (cause(cluster), cluster.condition("Degraded")) == (
            "RejectedByKubelet",
            ("True", "PodRejected"),
        )
        assert "kubelet rejects" in notice(cluster)["message"]
        put_pod(cluster, "chat-3", node="one", status=running())
        await cluster.settle()
        assert (cause(cluster), cluster.condition("Ready")[1]) == (None, "ModelLoading")


async def test_a_download_has_its_cause_too() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.gateway_pod()
        put_event(cluster, *NOMINATED, name="chat-prewarm-x")
        await cluster.prewarm_pod(rooms.engine(POD)["status"], node="")
        assert (cause(cluster), cluster.status()["podWait"]["download"]) == ("NodeComing", True)
        assert "nodeclaim/l4-x7k2p" in cluster.message("Ready")
        assert notice(cluster)["message"] == "the download of the model waits for room: a node is being added"
        assert (notice(cluster)["queued"], notice(cluster)["node"]) == (True, True)


async def test_requests_are_refused_while_no_node_comes_for_a_download() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.gateway_pod()
        await cluster.prewarm_pod(rooms.engine(POD)["status"], node="")
        download = cluster.the(PODS, "chat-prewarm-x")
        download["metadata"]["creationTimestamp"] = ago(cluster)
        cluster.server.remove(PODS, NAMESPACE, "chat-prewarm-x")
        cluster.server.put(download)
        await cluster.settle(60)
        assert "state" not in notice(cluster)
        await cluster.settle(150)
        message = "the download of the model gets no node: no node has room for the Pod"
        assert notice(cluster) == {"state": names.NOTICE_FAILED, "message": message}
        assert message in annotations_of(cluster.the(PODS, "chat-gateway-x")).values()
        put_event(cluster, *NOMINATED, name="chat-prewarm-x")
        await cluster.settle(30)
        assert notice(cluster)["node"]
        assert message not in annotations_of(cluster.the(PODS, "chat-gateway-x")).values()


@simulated
async def test_a_rollout_keeps_the_old_replica_while_a_node_comes_for_the_new_one() -> None:
    async with serving("a") as world:
        await world.change_runtime(container={"image": NEW})
        put_event(world, *NOMINATED, name=world.replicas()[-1].name)
        await world.settle(60)
        assert world.ready() == [OLD]


@pytest.mark.parametrize(
    ("resource", "needs_tag"),
    [("ephemeral-storage", True), (f"{GPU}.shared", True), (GPU, False), ("memory", False)],
)
async def test_the_tag_for_an_empty_group_on_aws_is_named(resource: str, needs_tag: bool) -> None:
    async with asked() as cluster:
        put_pod(cluster)
        put_event(cluster, *not_triggered(f"1 Insufficient {resource}"))
        await cluster.settle(5)
        tag = f"k8s.io/cluster-autoscaler/node-template/resources/{resource}"
        assert (tag in cluster.message("Ready")) == needs_tag
