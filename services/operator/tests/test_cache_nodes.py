"""Caches on nodes that come and go: where a download runs, and what follows when its node has left."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import Any

import pytest
import rooms
from cluster import NAMESPACE, SECONDS, Cluster, pod, running
from noctaya_api import names
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object, deleting, uid_of
from noctaya_operator.kube.pods import devices_of
from noctaya_operator.kube.resources import JOBS, NODES, PERSISTENT_VOLUMES, PODS, PVCS, Resource
from noctaya_operator.room.pods import placement_of
from samples import pod_of

pytestmark = pytest.mark.looptime

JOB, CLAIM = "chat-prewarm", "chat-cache"
HOSTNAME, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
UNPLACED: Object = {
    "phase": "Pending",
    "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}],
}


def put_node(
    cluster: Cluster,
    name: str,
    *,
    gpus: int = 0,
    memory: str = "64Gi",
    ready: str = "True",
    labels: Object | None = None,
    annotations: Object | None = None,
    **spec: Any,
) -> None:
    created = cluster.now().strftime(SECONDS)
    cluster.server.put(
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {
                "name": name,
                "labels": {HOSTNAME: name} | (labels or {}),
                "annotations": annotations or {},
                "creationTimestamp": created,
            },
            "spec": spec,
            "status": {
                "allocatable": {"cpu": "8", "memory": memory, "nvidia.com/gpu": str(gpus)},
                "conditions": [{"type": "Ready", "status": ready}],
            },
        }
    )


def put_hami_node(cluster: Cluster, name: str, cards: int, *, mib: int = 23028, health: str = "true") -> None:
    records = "".join(f"GPU-{index},10,{mib},100,NVIDIA,0,{health}:" for index in range(cards))
    put_node(cluster, name, gpus=10 * cards, annotations={"hami.io/node-nvidia-register": records})


def put_claim(cluster: Cluster, claim: Object) -> None:
    """Store the claim as a new one, dated by the test's clock."""
    claim["metadata"]["creationTimestamp"] = cluster.now().strftime(SECONDS)
    cluster.server.remove(PVCS, NAMESPACE, CLAIM)
    cluster.server.put(claim)


def named_nodes(cluster: Cluster) -> list[str]:
    affinity = pod_of(cluster.the(JOBS, JOB)).get("affinity", {}).get("nodeAffinity", {})
    terms = affinity.get("requiredDuringSchedulingIgnoredDuringExecution", {}).get("nodeSelectorTerms", ())
    return [name for term in terms for name in term["matchFields"][0]["values"]]


def reserved(cluster: Cluster) -> Object:
    spec = pod_of(cluster.the(JOBS, JOB))
    first = next((each for each in spec.get("initContainers", ()) if each["name"] == "reserve"), {})
    return {**first.get("resources", {}).get("limits", {}), **devices_of(spec)}


def paused(cluster: Cluster) -> bool:
    annotations = cluster.the(SCALED_OBJECTS, "chat")["metadata"].get("annotations", {})
    return "autoscaling.keda.sh/paused-replicas" in annotations


async def collect(cluster: Cluster, resource: Resource, name: str) -> None:
    """Finish a deletion that the operator has begun, as the garbage collector does."""
    assert deleting(cluster.the(resource, name))
    if resource == JOBS and cluster.found(PODS, f"{JOB}-x"):
        cluster.server.remove(PODS, NAMESPACE, f"{JOB}-x")
    cluster.server.remove(resource, NAMESPACE, name)
    await cluster.settle()


async def finish_download(cluster: Cluster) -> None:
    await cluster.prewarm_pod({"phase": "Succeeded"}, node="gpu")
    now = cluster.now().strftime(SECONDS)
    done = {"conditions": [{"type": "Complete", "status": "True"}], "startTime": now, "completionTime": now}
    cluster.server.set_status(JOBS, NAMESPACE, JOB, done)
    await cluster.settle()


@asynccontextmanager
async def cached(
    *, key: str = HOSTNAME, bound: bool = True, accelerators: int = 1, **cache: Any
) -> AsyncIterator[Cluster]:
    """Yield a sleeping service whose volume needs the value `gpu` of the label `key`."""
    async with Cluster() as cluster:
        put_node(cluster, "small")
        put_node(cluster, "gpu", gpus=accelerators)
        await cluster.idle_service(
            cache={"prewarm": True, "replaceStranded": True} | cache, resources={"accelerators": accelerators}
        )
        term = {"matchExpressions": [{"key": key, "operator": "In", "values": ["gpu"]}]}
        spec = {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"}, "spec": spec}
        cluster.server.put(volume)
        if claim := cluster.found(PVCS, CLAIM):
            claim["spec"] |= {"volumeName": "v"} if bound else {}
            claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"] = "gpu"
            put_claim(cluster, claim)
        if cluster.found(JOBS, JOB):
            await finish_download(cluster)
        yield cluster


async def wake(cluster: Cluster) -> None:
    await cluster.scale(1)
    await cluster.pod(UNPLACED)


async def back_to_zero(cluster: Cluster) -> None:
    cluster.server.remove(PODS, NAMESPACE, "chat-abc")
    await cluster.scale(0)


@pytest.mark.parametrize("strategy", ["NodeLocalPVC", "HostPath"])
async def test_a_download_runs_only_on_nodes_that_could_run_the_engine(strategy: str) -> None:
    async with Cluster() as cluster:
        put_node(cluster, "no-gpu")
        put_node(cluster, "one-gpu", gpus=1)
        put_node(cluster, "little-memory", gpus=2, memory="8Gi")
        put_node(cluster, "tainted", gpus=2, taints=[{"key": "other", "effect": "NoSchedule"}])
        put_node(cluster, "right", gpus=2)
        resources = {"accelerators": 2, "memory": "32Gi"}
        await cluster.idle_service(cache={"prewarm": True, "strategy": strategy}, resources=resources)
        assert (named_nodes(cluster), reserved(cluster)) == (["right"], {})


async def test_a_download_counts_cards_and_not_their_slots() -> None:
    async with Cluster() as cluster:
        put_hami_node(cluster, "one-card", 1)
        put_hami_node(cluster, "small-cards", 4, mib=15360)
        put_hami_node(cluster, "broken-cards", 4, health="false")
        put_hami_node(cluster, "right", 4)
        await cluster.change_runtime(accelerator={"sharing": {"method": "HAMi"}})
        resources = {"accelerators": 2, "fraction": {"memory": "20Gi"}}
        await cluster.idle_service(cache={"prewarm": True}, resources=resources)
        assert named_nodes(cluster) == ["right"]


@pytest.mark.parametrize("strategy", ["NodeLocalPVC", "HostPath"])
@pytest.mark.parametrize(
    ("cards", "health", "is_named"),
    [(0, "true", False), (1, "true", True), (2, "true", False), (2, "false", False)],
)
async def test_a_cache_on_a_node_with_too_few_cards_is_named_and_kept(
    strategy: str, cards: int, health: str, is_named: bool
) -> None:
    async with cached(strategy=strategy, accelerators=2) as cluster:
        cluster.server.remove(NODES, "", "small")
        put_hami_node(cluster, "gpu", cards, health=health)
        put_hami_node(cluster, "large", 4)
        await cluster.scale(1)
        waiting = rooms.engine("chat-abc", {"nvidia.com/gpu": "2"})
        waiting["metadata"]["creationTimestamp"] = cluster.now().strftime(SECONDS)
        cluster.server.put(waiting)
        await cluster.settle(30)
        said = cluster.status()["podWait"]["message"]
        assert ("on node gpu, which is too small for the engine; to use node large" in said) == is_named
        assert not deleting(cluster.the(JOBS, JOB))


async def test_karpenter_can_add_a_node_for_a_download_if_its_nodes_are_full() -> None:
    async with Cluster() as cluster:
        kind = "node.kubernetes.io/instance-type"
        for name, gpus in (("m7i.large", 0), ("g6.xlarge", 1)):
            put_node(cluster, name, gpus=gpus, labels={"karpenter.sh/nodepool": "any", kind: name})
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.restart()
        await cluster.prewarm_pod(UNPLACED, node="")
        await cluster.settle(30)
        job = cluster.the(JOBS, JOB)
        (required,) = pod_of(job)["affinity"]["nodeAffinity"].values()
        wanted = {"key": kind, "operator": "In", "values": ["g6.xlarge"]}
        assert required["nodeSelectorTerms"] == [{"matchExpressions": [wanted]}]
        assert (reserved(cluster), deleting(job)) == ({}, False)


async def test_a_download_asks_an_empty_pool_for_the_engines_node() -> None:
    async with Cluster() as cluster:
        put_node(cluster, "small")
        await cluster.idle_service(cache={"prewarm": True}, resources={"accelerators": 2, "memory": "32Gi"})
        assert (named_nodes(cluster), reserved(cluster)) == ([], {"memory": "32Gi", "nvidia.com/gpu": "2"})
        await cluster.prewarm_pod(UNPLACED, node="")
        cluster.forget_requests()
        await cluster.settle(60)
        put_node(cluster, "gpu", gpus=2)
        assert not cluster.writes()
        await cluster.prewarm_pod(running(container="prewarm"), node="gpu")
        await cluster.restart()
        assert not deleting(cluster.the(JOBS, JOB))


async def test_a_download_with_devices_is_no_replica_for_turns() -> None:
    async with Cluster() as cluster:
        put_node(cluster, "small")
        await cluster.idle_service(cache={"prewarm": True})
        assert reserved(cluster) == {"nvidia.com/gpu": "1"}
        assert placement_of(cluster.the(JOBS, JOB)["spec"]["template"]) == {}


async def test_a_waiting_download_whose_init_container_has_the_devices_stays() -> None:
    async with Cluster() as cluster:
        put_node(cluster, "small")
        await cluster.idle_service(cache={"prewarm": True}, resources={"memory": "32Gi"})
        job = cluster.the(JOBS, JOB)
        of_release_0_7 = "6a097674b17d67e289326c333e6d2231"
        assert job["metadata"]["annotations"][names.ANNOTATION_POD_HASH] != of_release_0_7
        job["metadata"]["annotations"][names.ANNOTATION_POD_HASH] = of_release_0_7
        cluster.server.put(job)
        await cluster.prewarm_pod(UNPLACED, node="")
        await cluster.settle(30)
        assert not deleting(cluster.the(JOBS, JOB))


async def test_a_waiting_download_follows_the_nodes() -> None:
    async with Cluster() as cluster:
        put_node(cluster, "small")
        put_node(cluster, "gpu", gpus=1)
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.prewarm_pod({"phase": "Failed"}, name="evicted", node="gpu")
        await cluster.prewarm_pod(UNPLACED, node="")
        cluster.server.remove(NODES, "", "gpu")
        await cluster.settle(20)
        await collect(cluster, JOBS, JOB)
        assert (named_nodes(cluster), reserved(cluster)["nvidia.com/gpu"]) == ([], "1")


@pytest.mark.parametrize(("strategy", "forbidden"), [("SharedPVC", False), ("NodeLocalPVC", True)])
async def test_a_shared_cache_or_a_missing_right_leaves_the_download_free(
    strategy: str, *, forbidden: bool
) -> None:
    async with Cluster() as cluster:
        put_node(cluster, "small")
        if forbidden:
            cluster.server.faults.fail(status=403, reason="Forbidden", resource=NODES, times=math.inf)
        await cluster.idle_service(cache={"prewarm": True, "strategy": strategy})
        assert (named_nodes(cluster), reserved(cluster)) == ([], {})


async def test_a_job_without_a_site_stays_when_the_operator_can_choose_one() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.prewarm_pod(running(container="prewarm"), node="gpu")
        put_node(cluster, "gpu", gpus=1)
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()


async def test_a_start_that_replaces_its_cache_is_one_success() -> None:
    async with cached() as cluster:
        cluster.server.remove(NODES, "", "gpu")
        put_node(cluster, "new", gpus=1)
        await wake(cluster)
        await cluster.settle(15)
        await back_to_zero(cluster)
        await collect(cluster, JOBS, JOB)
        await collect(cluster, PVCS, CLAIM)
        put_claim(cluster, cluster.the(PVCS, CLAIM))
        await cluster.settle(600)
        active = [{"type": kind, "status": "True"} for kind in ("Ready", "Active")]
        cluster.server.set_status(SCALED_OBJECTS, NAMESPACE, "chat", {"conditions": active})
        await finish_download(cluster)
        await cluster.scale(1, ready=1)
        status = cluster.status()
        assert (status["lastActivation"]["outcome"], status.get("recentActivations", [])) == ("Succeeded", [])
        await cluster.scale(0)
        reasons = [reason for _, reason, _ in cluster.events()]
        assert reasons == ["CacheReplaced", "Repairing", "Activated", "Repaired"]


@pytest.mark.parametrize(
    "given", [{}, {"key": "topology.topolvm.io/node"}, {"key": "openebs.io/nodeid"}, {"bound": False}]
)
async def test_a_stranded_cache_is_replaced_on_demand(given: Object) -> None:
    async with cached(**given) as cluster:
        old = uid_of(cluster.the(PVCS, CLAIM))
        cluster.server.remove(NODES, "", "gpu")
        cluster.forget_requests()
        await cluster.restart()
        await cluster.settle(600)
        assert [each for each in cluster.writes() if each.resource in {JOBS, PVCS}] == []

        await wake(cluster)
        assert paused(cluster)
        await back_to_zero(cluster)
        await collect(cluster, JOBS, JOB)
        await cluster.restart()
        assert cluster.found(JOBS, JOB) is None
        await collect(cluster, PVCS, CLAIM)
        assert uid_of(cluster.the(PVCS, CLAIM)) != old
        assert reserved(cluster)["nvidia.com/gpu"] == "1"
        await finish_download(cluster)
        assert (paused(cluster), cluster.condition("Degraded")[0]) == (False, "False")
        events = [event for event in cluster.events() if "TakeTurns" not in event]
        assert events == [("Normal", "CacheReplaced", "ReplaceCache"), ("Normal", "Repairing", "Repair")]


async def test_the_cache_of_an_engine_that_downloads_is_replaced_too() -> None:
    async with cached(prewarm=False) as cluster:
        cluster.server.remove(NODES, "", "gpu")
        await wake(cluster)
        await collect(cluster, PVCS, CLAIM)
        assert (cluster.the(PVCS, CLAIM)["spec"].get("volumeName"), paused(cluster)) == (None, False)


async def test_without_the_field_the_status_names_the_cause_and_the_field() -> None:
    async with cached(replaceStranded=False, replace=True) as cluster:
        cluster.server.remove(NODES, "", "gpu")
        await wake(cluster)
        assert cluster.condition("Degraded") == ("True", "CacheStranded")
        assert cluster.message("Degraded") == (
            "the claim chat-cache is tied to node gpu, which has left the cluster; set cache.replaceStranded "
            "to download the weights again"
        )
        await back_to_zero(cluster)
        assert cluster.condition("Degraded") == ("True", "CacheStranded")
        assert not deleting(cluster.the(PVCS, CLAIM))


@pytest.mark.parametrize("case", ["reboot", "cordon", "empty zone", "no nodes", "no volumes", "back"])
async def test_a_cache_that_a_node_may_reach_is_kept(case: str) -> None:
    async with cached(key=ZONE if case == "empty zone" else HOSTNAME) as cluster:
        cluster.server.remove(NODES, "", "gpu")
        if case == "reboot":
            put_node(cluster, "gpu", ready="Unknown")
        elif case == "cordon":
            put_node(cluster, "gpu", gpus=1, unschedulable=True)
        elif case.startswith("no "):
            resource = NODES if case == "no nodes" else PERSISTENT_VOLUMES
            cluster.server.faults.fail(status=403, reason="Forbidden", resource=resource, times=math.inf)
        await cluster.scale(1)
        if case == "back":
            # The download of another service leaves the operator with a list that lacks the node.
            await cluster.service(name="other", cache={"prewarm": True})
            put_node(cluster, "gpu", gpus=1)
        await cluster.pod(UNPLACED)
        await cluster.settle(60)
        assert not deleting(cluster.the(PVCS, CLAIM))
        assert not deleting(cluster.the(JOBS, JOB))


@pytest.mark.parametrize("strategy", ["NodeLocalPVC", "HostPath"])
@pytest.mark.parametrize("case", ["no GPU", "plugin down", "labelled", "new", "checked"])
async def test_weights_that_an_earlier_release_put_on_a_node_without_a_gpu_move(
    strategy: str, case: str
) -> None:
    async with cached(strategy=strategy) as cluster:
        job = cluster.the(JOBS, JOB)
        node = next(each for each in cluster.server.all(NODES, "") if each["metadata"]["name"] == "gpu")
        if case != "checked":
            del job["metadata"]["annotations"]["serving.noctaya.io/download-nodes"]
            cluster.server.put(job)
        node["status"]["allocatable"] = {"cpu": "8"} | (
            {"nvidia.com/gpu": "0"} if case == "plugin down" else {}
        )
        node["metadata"]["labels"] |= {"nvidia.com/gpu.present": "true"} if case == "labelled" else {}
        joined = cluster.now() - timedelta(minutes=1 if case == "new" else 20)
        node["metadata"]["creationTimestamp"] = joined.strftime(SECONDS)
        cluster.server.remove(NODES, "", "gpu")
        cluster.server.put(node)
        put_node(cluster, "right", gpus=1)
        await cluster.settle(20)
        assert not deleting(cluster.the(JOBS, JOB)), "the model sleeps"
        await wake(cluster)
        if case != "no GPU":
            assert not any(map(deleting, (cluster.the(JOBS, JOB), *cluster.server.all(PVCS, NAMESPACE))))
            return
        await back_to_zero(cluster)
        await collect(cluster, JOBS, JOB)
        if strategy == "NodeLocalPVC":
            await collect(cluster, PVCS, CLAIM)
        assert named_nodes(cluster) == ["right"]


async def test_a_finished_pod_does_not_keep_a_claim_that_is_being_replaced() -> None:
    async with cached(replace=True) as cluster:
        await cluster.user.delete(PVCS, NAMESPACE, CLAIM, propagation="Foreground")
        await cluster.settle()
        assert deleting(cluster.the(JOBS, JOB))


async def test_a_claim_that_a_provisioner_has_deleted_is_filled_on_demand() -> None:
    async with cached() as cluster:
        put_claim(cluster, cluster.the(PVCS, CLAIM))
        await cluster.settle(60)
        assert (deleting(cluster.the(JOBS, JOB)), paused(cluster)) == (False, False)
        await cluster.scale(1)
        assert (deleting(cluster.the(JOBS, JOB)), paused(cluster)) == (True, True)


@pytest.mark.parametrize("strategy", ["NodeLocalPVC", "HostPath"])
@pytest.mark.parametrize("replaced", [True, False])
async def test_a_new_node_with_the_old_name_gets_the_weights(strategy: str, *, replaced: bool) -> None:
    async with cached(strategy=strategy, replaceStranded=False) as cluster:
        if replaced:
            cluster.server.remove(NODES, "", "gpu")
            put_node(cluster, "gpu", gpus=1)
        await cluster.scale(1)
        state = {"running": {"startedAt": (cluster.now() + timedelta(seconds=1)).strftime(SECONDS)}}
        replica = pod({"initContainerStatuses": [{"name": "wait-for-prewarm", "state": state}]})
        replica["spec"]["nodeName"] = "gpu"
        cluster.server.put(replica)
        await cluster.settle()
        assert not deleting(cluster.the(JOBS, JOB))
        await cluster.settle(10)
        assert deleting(cluster.the(JOBS, JOB)) is replaced


async def test_a_replica_that_downloads_for_itself_on_a_new_node_has_lost_no_weights() -> None:
    async with cached(strategy="PerReplica", replaceStranded=False) as cluster:
        put_node(cluster, "new", gpus=1)
        await cluster.scale(1)
        state = {"running": {"startedAt": cluster.now().strftime(SECONDS)}}
        labels = cluster.the_deployment()["spec"]["template"]["metadata"]["labels"]
        replica = pod(
            {"initContainerStatuses": [{"name": "wait-for-prewarm", "state": state}]}, labels=labels
        )
        replica["spec"]["nodeName"] = "new"
        cluster.server.put(replica)
        await cluster.settle(30)
        assert not deleting(cluster.the(JOBS, JOB))


@pytest.mark.parametrize(
    ("lost_pods", "condition", "again"),
    [(5, "DisruptionTarget", True), (5, "Ready", False), (1, "DisruptionTarget", False)],
)
async def test_evictions_are_no_failed_download(lost_pods: int, condition: str, *, again: bool) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.prewarm_pod({"phase": "Failed", "conditions": [{"type": condition, "status": "True"}]})
        engine = pod_of(cluster.the_deployment())
        failure = {"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded"}
        cluster.server.set_status(JOBS, NAMESPACE, JOB, {"failed": lost_pods, "conditions": [failure]})
        cluster.forget_requests()
        await cluster.settle()
        assert deleting(cluster.the(JOBS, JOB)) is again
        assert (pod_of(cluster.the_deployment()) == engine) is again
        assert (cluster.events() == []) is again
