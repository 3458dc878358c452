"""Replicas that stop serving without a failed container: a lost node, a cut network, a frozen engine."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any

import pytest
from cluster import NAMESPACE, SECONDS, Cluster, pod, running, waiting
from noctaya_api import names
from noctaya_api.gateway_services import (
    FailingReplica,
    ListedReplica,
    ListedService,
    ServiceList,
    ServiceState,
    UnresponsiveReplica,
)
from noctaya_api.messages.gateway_usage import GatewayUsage, ServiceUsage
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import NODES, PODS, PVCS
from noctaya_operator.plan.turns import FIRST_TO_STOP, deletion_cost

pytestmark = pytest.mark.looptime

GATEWAY, ENGINE = "10.0.0.5", "10.0.0.7"
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}
UNPLACED = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
NODE_LOST = ("True", "NodeLost")


def put_node(cluster: Cluster, name: str, *, lost: bool = False, gpus: int = 1, tainted: bool = True) -> None:
    taint = UNREACHABLE | {"timeAdded": cluster.now().strftime(SECONDS)}
    ready = {"type": "Ready", "status": "Unknown" if lost else "True"}
    cluster.server.put(
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "zone": "a"}},
            "spec": {"taints": [taint] if lost and tainted else []},
            "status": {"allocatable": {"nvidia.com/gpu": str(gpus)}, "conditions": [ready]},
        }
    )


async def put_replica(
    cluster: Cluster, status: Object, *, node: str = "node-1", name: str = "chat-abc", **metadata: Any
) -> None:
    status = {"phase": "Running", "podIP": ENGINE} | status
    known = cluster.found(PODS, name)
    created = known["metadata"]["creationTimestamp"] if known else cluster.now().strftime(SECONDS)
    made = pod(status, name=name, creationTimestamp=created, **metadata)
    made["spec"]["nodeName"] = node
    cluster.server.put(made)
    await cluster.settle(1)


def unready(cluster: Cluster, *, containers_ready: bool) -> Object:
    """A loaded engine that the control plane has marked unready, or else its kubelet."""
    conditions = [
        {"type": "Ready", "status": "False", "lastTransitionTime": cluster.now().strftime(SECONDS)},
        {"type": "ContainersReady", "status": str(containers_ready)},
    ]
    return running(ready=containers_ready, started=True) | {"conditions": conditions}


async def lose_node(cluster: Cluster, *, tainted: bool = True, **metadata: Any) -> None:
    """What Kubernetes does 50 s after the last report of node-1."""
    put_node(cluster, "node-1", lost=True, tainted=tainted)
    await put_replica(cluster, unready(cluster, containers_ready=True), **metadata)
    await cluster.scale(1)


def gateway_reports(
    cluster: Cluster, *, failing: str = "", failing_replicas: Sequence[FailingReplica] = (), **fields: Any
) -> None:
    """From now on; its times keep growing, as those of a real gateway do."""
    begun, url = cluster.now(), f"http://{GATEWAY}:{names.GATEWAY_PORT}"

    def services() -> bytes:
        seconds = int((cluster.now() - begun).total_seconds())
        replica = UnresponsiveReplica(address=f"{ENGINE}:8000", seconds=seconds, reason=failing)
        values = {"ready_endpoints": int(not failing), "unresponsive": (replica,) if failing else ()}
        values |= {name: seconds if value is ... else value for name, value in fields.items()}
        entry = ListedService(
            namespace=NAMESPACE,
            name="chat",
            state=ServiceState.READY,
            failing=tuple(failing_replicas),
            **values,
        )
        return ServiceList(services=(entry,)).to_json()

    usage = (ServiceUsage(namespace="", name="chat", since=begun),)
    cluster.progress[url + names.PATH_SERVICES] = services
    cluster.progress[url + names.PATH_USAGE] = lambda: GatewayUsage(
        gateway=url, started=begun, now=cluster.now(), services=usage
    ).to_json()


@asynccontextmanager
async def serving(
    *, spare_gpus: int = 1, tolerations: Sequence[Object] = (), **spec: Any
) -> AsyncIterator[Cluster]:
    """A service with a ready replica on node-1."""
    async with Cluster() as cluster:
        put_node(cluster, "node-1")
        put_node(cluster, "node-2", gpus=spare_gpus)
        await cluster.change_runtime(accelerator={"tolerations": list(tolerations)})
        await cluster.idle_service(**spec)
        await cluster.gateway_pod(address=GATEWAY)
        gateway_reports(cluster)
        await put_replica(cluster, running(ready=True, started=True))
        await cluster.scale(1, ready=1)
        await cluster.settle(120)
        assert cluster.condition("Degraded") == ("False", "Healthy")
        yield cluster


def refusal(cluster: Cluster) -> str:
    """Why the gateway is to refuse held requests."""
    annotations = cluster.the(PODS, "chat-gateway-x")["metadata"].get("annotations") or {}
    return str(annotations.get(names.ANNOTATION_ACTIVATION_FAILURE, ""))


def bind_cache(cluster: Cluster, label: str, value: str) -> None:
    term = {"matchExpressions": [{"key": label, "operator": "In", "values": [value]}]}
    spec = {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    cluster.server.put(
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"}, "spec": spec}
    )
    claim = cluster.the(PVCS, "chat-cache")
    claim["spec"]["volumeName"] = "v"
    claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"] = "node-1"
    cluster.server.put(claim)


async def assert_at_rest(cluster: Cluster) -> None:
    await cluster.settle(70)
    cluster.forget_requests()
    await cluster.restart()
    await cluster.settle(600)
    assert cluster.writes() == []


async def test_o16_a_replica_leaves_a_lost_node_without_a_change_of_its_template() -> None:
    async with serving() as cluster:
        bind_cache(cluster, "zone", "a")
        template = cluster.the_deployment()["spec"]["template"]
        await lose_node(cluster, finalizers=["kubelet/absent"])
        assert (cluster.condition("Degraded"), cluster.condition("Ready")[0]) == (NODE_LOST, "False")
        assert "node node-1 is not ready" in cluster.message("Degraded")
        await cluster.settle(26)
        assert cluster.the(PODS, "chat-abc")["metadata"].get("deletionTimestamp")

        await put_replica(cluster, waiting("ContainerCreating"), node="node-2", name="chat-new")
        await cluster.settle(200)
        assert "node node-1 is not ready, so the replica is replaced" in cluster.message("Degraded")
        assert refusal(cluster) == "", "requests wait for the new replica"
        await put_replica(cluster, running(ready=True, started=True), node="node-2", name="chat-new")
        await cluster.scale(1, ready=1)
        assert cluster.condition("Degraded") == ("False", "Healthy")
        assert cluster.the_deployment()["spec"]["template"] == template
        await cluster.settle(70)
        cluster.forget_requests()
        await cluster.settle(300)
        verbs = {request.verb for request in cluster.server.requests}
        assert verbs <= {"watch"}, "the Pod that stays terminating costs nothing"


async def test_a_replica_that_is_still_loading_leaves_too() -> None:
    async with serving() as cluster:
        await put_replica(cluster, running())
        await cluster.scale(1)
        put_node(cluster, "node-1", lost=True)
        await cluster.settle(41)
        assert cluster.found(PODS, "chat-abc") is None


async def test_a_kubelet_that_is_away_for_a_minute_costs_no_replica() -> None:
    async with serving() as cluster:
        await lose_node(cluster)
        await cluster.settle(13)
        put_node(cluster, "node-1")
        await cluster.settle(120)
        assert cluster.found(PODS, "chat-abc")
        assert cluster.condition("Degraded")[0] == "False"


async def test_a_node_that_kubernetes_does_not_taint_keeps_its_replica() -> None:
    async with serving() as cluster:
        await lose_node(cluster, tainted=False)
        await cluster.settle(200)
        assert cluster.found(PODS, "chat-abc")
        assert cluster.condition("Degraded") == NODE_LOST


@pytest.mark.slow
@pytest.mark.parametrize(
    ("given", "why"),
    [
        ({"spare_gpus": 0}, "no other node suits the replica"),
        ({"scaling": {"max": 2}}, "the weights are tied to that node"),
        ({"tolerations": [UNREACHABLE | {"operator": "Exists"}]}, "the replica's tolerations keep it there"),
    ],
)
async def test_a_replica_that_can_not_move_stays_and_requests_are_refused(given: Object, why: str) -> None:
    async with serving(**given) as cluster:
        await lose_node(cluster)
        await cluster.settle(45)
        assert refusal(cluster) == ""
        await cluster.settle(15)
        assert refusal(cluster) == cluster.message("Degraded") == f"node node-1 is not ready, and {why}"
        await assert_at_rest(cluster)


async def test_a_cache_on_the_lost_node_keeps_the_service_degraded_until_the_node_is_back() -> None:
    async with serving() as cluster:
        bind_cache(cluster, "kubernetes.io/hostname", "node-1")
        await lose_node(cluster)
        await cluster.settle(60)
        assert cluster.found(PODS, "chat-abc")
        assert refusal(cluster) == "node node-1 is not ready, and the weights are tied to that node"
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.scale(0)
        assert (cluster.condition("Degraded"), cluster.condition("Ready")[0]) == (NODE_LOST, "False")
        put_node(cluster, "node-1")
        await cluster.settle(15)
        assert (cluster.condition("Ready"), refusal(cluster)) == (("True", "ScaledToZero"), "")


async def test_a_start_names_the_lost_node_whose_directory_has_the_weights() -> None:
    async with Cluster() as cluster:
        put_node(cluster, "node-1", lost=True)
        await cluster.idle_service(cache={"strategy": "HostPath", "prewarm": True})
        await cluster.prewarm_pod({"phase": "Succeeded"}, node="node-1")
        await cluster.job_is("Complete", at=cluster.now())
        await cluster.scale(1)
        await cluster.pod(UNPLACED)
        assert (
            cluster.message("Degraded") == "node node-1 is not ready, and the weights are tied to that node"
        )


async def test_without_the_right_to_read_nodes_the_pod_shows_the_loss() -> None:
    async with serving() as cluster:
        cluster.server.faults.fail(status=403, reason="Forbidden", resource=NODES, times=math.inf)
        await lose_node(cluster)
        assert cluster.condition("Degraded") == NODE_LOST
        assert "node-1" in cluster.message("Degraded")


async def test_o16_gateways_that_can_not_reach_a_ready_engine_say_so() -> None:
    async with serving() as cluster:
        gateway_reports(cluster, failing="no connection")
        await cluster.settle(9)
        assert cluster.condition("Degraded")[0] == "False", "a hiccup"
        await cluster.settle(7)
        assert cluster.condition("Ready") == ("False", "EngineUnreachable")
        assert cluster.message("Degraded") == "gateways can't reach the engine in Pod chat-abc on node node-1"
        await assert_at_rest(cluster)
        gateway_reports(cluster)
        await cluster.settle(6)
        assert (cluster.condition("Ready"), cluster.condition("Degraded")[0]) == (
            ("True", "Available"),
            "False",
        )


async def test_an_engine_that_gateways_could_not_reach_stays_degraded_at_zero() -> None:
    async with serving() as cluster:
        gateway_reports(cluster, failing="no connection")
        await cluster.settle(20)
        await cluster.scale(0, ready=1)
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.scale(0)
        assert cluster.condition("Ready") == ("False", "EngineUnreachable")


async def test_a_frozen_engine_is_not_called_loading() -> None:
    async with serving() as cluster:
        gateway_reports(cluster, failing="no answer")
        await cluster.settle(16)
        assert cluster.condition("Ready") == ("False", "EngineUnresponsive")
        cluster.progress.clear()
        await put_replica(cluster, unready(cluster, containers_ready=False))
        await cluster.scale(1)
        await cluster.settle(30)
        assert cluster.condition("Degraded") == ("True", "EngineUnresponsive"), (
            "the kubelet's probe is enough"
        )
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.scale(0)
        assert cluster.condition("Ready") == ("True", "ScaledToZero"), "the next engine is another one"


@pytest.mark.parametrize("sign", [{}, {"ready_endpoints": 0, "progress_seconds": 3}])
async def test_an_engine_that_is_too_busy_for_the_kubelets_probe_is_not_called_frozen(sign: Object) -> None:
    async with serving() as cluster:
        gateway_reports(cluster, **sign)
        await cluster.settle(6)
        await put_replica(cluster, unready(cluster, containers_ready=False))
        await cluster.scale(1)
        await cluster.settle(60)
        assert cluster.condition("Degraded")[0] == "False"


async def test_o16_an_engine_that_answers_only_with_errors_is_degraded_and_left_alone() -> None:
    def errors(count: int, seconds: int) -> list[FailingReplica]:
        return [FailingReplica(address=f"{ENGINE}:8000", errors=count, seconds=seconds, status=500)]

    async with serving() as cluster:
        for too_few in (errors(2, 60), errors(50, 9)):
            gateway_reports(cluster, failing_replicas=too_few)
            await cluster.settle(6)
            assert cluster.condition("Degraded")[0] == "False"
        gateway_reports(cluster, failing_replicas=errors(3, 10))
        await cluster.settle(6)
        assert cluster.condition("Degraded") == ("True", "RequestsFailing")
        await assert_at_rest(cluster)
        await cluster.settle(120)
        assert cluster.condition("Ready") == ("False", "RequestsFailing")
        assert cluster.condition("Stalled") == ("", "")
        gateway_reports(cluster)
        await cluster.settle(6)
        assert (cluster.condition("Ready")[0], cluster.condition("Degraded")[0]) == ("True", "False")
        gateway_reports(cluster, failing_replicas=errors(3, 10))
        await cluster.settle(70)
        await cluster.scale(0, ready=1)
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.scale(0)
        assert cluster.condition("Ready") == ("True", "ScaledToZero")


async def test_a_stream_that_is_silent_for_a_minute_is_shown() -> None:
    async with serving() as cluster:
        gateway_reports(cluster, silent_seconds=...)
        await cluster.settle(55)
        assert cluster.condition("Degraded")[0] == "False"
        await cluster.settle(12)
        assert cluster.condition("Degraded") == ("True", "StreamSilent")
        await assert_at_rest(cluster)
        assert (cluster.condition("Ready")[0], cluster.condition("Stalled")) == ("True", ("", ""))


async def test_a_request_without_output_is_shown_after_minutes_unless_others_get_some() -> None:
    async with serving() as cluster:
        for harmless in ({"unanswered_seconds": 299}, {"unanswered_seconds": 900, "progress_seconds": 5}):
            gateway_reports(cluster, **harmless)
            await cluster.settle(6)
            assert cluster.condition("Degraded")[0] == "False"
        gateway_reports(cluster, unanswered_seconds=...)
        await cluster.settle(310)
        assert cluster.condition("Degraded") == ("True", "EngineSilent")
        await assert_at_rest(cluster)
        assert (cluster.condition("Ready")[0], cluster.condition("Stalled")) == ("True", ("", ""))


async def test_a_failing_replica_stops_first_and_is_replaced_only_while_another_answers() -> None:
    async def report(*hosts: str, seconds: int = 60, age: int = 0) -> list[str]:
        failing = [FailingReplica(address=f"{host}:8000", errors=9, seconds=seconds) for host in hosts]
        gateway_reports(cluster, failing_replicas=failing, answered_at=cluster.now().timestamp() - age)
        await cluster.settle(12)
        found = {name: cluster.found(PODS, name) for name in ("chat-abc", "chat-b", "chat-c")}
        return [name for name, each in found.items() if each and "deletionTimestamp" not in each["metadata"]]

    def cost() -> int:
        annotations = cluster.the(PODS, "chat-abc")["metadata"].get("annotations") or {}
        return int(annotations.get(names.ANNOTATION_POD_DELETION_COST, 0))

    async with serving(scaling={"max": 3}) as cluster:
        ready = running(ready=True, started=True)
        await put_replica(cluster, ready | {"podIP": "10.0.0.8"}, name="chat-b")
        await put_replica(cluster, running(ready=False, started=False) | {"podIP": "10.0.0.9"}, name="chat-c")
        await cluster.scale(3, ready=2)
        assert len(await report(ENGINE)) == 3  # a replica is still starting
        assert cost() < 0
        await report()
        assert cost() == 0
        await put_replica(cluster, ready | {"podIP": "10.0.0.9"}, name="chat-c")
        await cluster.scale(3, ready=3)
        assert len(await report(ENGINE, seconds=59)) == 3
        assert len(await report(ENGINE, age=100)) == 3
        assert len(await report(ENGINE, "10.0.0.8", "10.0.0.9")) == 3
        assert await report("10.0.0.8") == ["chat-abc", "chat-c"]
        assert cluster.status()["repair"]["replaced"]["pod"] == "chat-b"


async def test_the_replica_with_the_oldest_answer_costs_most_and_a_right_order_is_not_written_again() -> None:
    async def costs_after(seconds: Sequence[int]) -> list[int]:
        replicas = [
            ListedReplica(address=f"{host}:8000", requests=3, oldest_seconds=age)
            for host, age in zip(hosts.values(), seconds, strict=True)
        ]
        gateway_reports(cluster, replicas=replicas)
        cluster.forget_requests()
        await cluster.settle(6)
        return [deletion_cost(cluster.the(PODS, name)) for name in hosts]

    hosts = {"chat-abc": ENGINE, "chat-b": "10.0.0.8", "chat-c": "10.0.0.9"}
    async with serving(scaling={"max": 4}) as cluster:
        ready = running(ready=True, started=True)
        await put_replica(cluster, ready | {"podIP": hosts["chat-b"]}, name="chat-b")
        await put_replica(cluster, ready | {"podIP": hosts["chat-c"]}, name="chat-c")
        await cluster.scale(3, ready=3)
        await cluster.settle(12)
        assert await costs_after((1, 3, 0)) == [0, 0, 0]
        idle, long, longest = ordered = await costs_after((0, 5, 40))
        assert idle < long < longest
        for seconds in ((2, 9, 200), (0, 0, 300), (3, 0, 0), (0, 0, 0)):
            assert await costs_after(seconds) == ordered
            assert PODS not in [write.resource for write in cluster.writes()]
        first, *others = await costs_after((20, 0, 1))
        assert first > max(others)
        users = {names.ANNOTATION_POD_DELETION_COST: "-5"}
        await put_replica(cluster, ready | {"podIP": hosts["chat-b"]}, name="chat-b", annotations=users)
        assert await costs_after((0, 99, 9)) == [0, -5, first]


@pytest.mark.parametrize("former", ["-2147483647", "-2147483646"])
async def test_no_cost_makes_karpenter_take_the_node_for_empty(former: str) -> None:
    async with serving() as cluster:
        gateway_reports(cluster)
        patch = {"metadata": {"annotations": {names.ANNOTATION_POD_DELETION_COST: former}}}
        await cluster.user.patch_merge(PODS, NAMESPACE, "chat-abc", patch)
        await cluster.settle(12)
        assert deletion_cost(cluster.the(PODS, "chat-abc")) == 0
        failing = FailingReplica(address=f"{ENGINE}:8000", errors=9, seconds=60)
        gateway_reports(cluster, failing_replicas=[failing])
        await cluster.settle(12)
        assert -(2**27) < int(FIRST_TO_STOP) < deletion_cost(cluster.the(PODS, "chat-abc")) < 0


async def test_a_lone_replica_gets_no_cost() -> None:
    async with serving(scaling={"max": 3}) as cluster:
        gateway_reports(cluster, replicas=[ListedReplica(address=f"{ENGINE}:8000", oldest_seconds=50)])
        await cluster.settle(12)
        assert deletion_cost(cluster.the(PODS, "chat-abc")) == 0


@pytest.mark.parametrize(("least", "degraded"), [(0, "False"), (2, "True")])
async def test_a_quota_that_refuses_only_a_further_replica_is_no_failure(least: int, degraded: str) -> None:
    amounts = "requested: pods=1, used: pods=1, limited: pods=1"
    message = f'pods "chat-1" is forbidden: exceeded quota: small, {amounts}'
    quota = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "small", "namespace": NAMESPACE},
        "spec": {"hard": {"pods": "1"}},
    }
    refused = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message}
    async with serving(scaling={"min": least, "max": 2}) as cluster:
        await cluster.user.create(quota, field_manager="user")
        await cluster.scale(2, ready=1, conditions=[refused])
        assert (cluster.status()["phase"], cluster.condition("Degraded")[0]) == ("Ready", degraded)
