"""Our containers under a namespace's LimitRange."""

import pytest
from cluster import NAMESPACE, Cluster, running
from noctaya_api import names
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS, JOBS
from samples import pod_of

pytestmark = pytest.mark.looptime

RANGE = {
    "min": {"cpu": "50m", "memory": "200Mi"},
    "max": {"cpu": "500m", "memory": "512Mi"},
    "maxLimitRequestRatio": {"cpu": "3", "memory": "2"},
}
FITTED = {"requests": {"cpu": "167m", "memory": "256Mi"}, "limits": {"cpu": "500m", "memory": "512Mi"}}


async def limit(cluster: Cluster, fields: Object) -> None:
    metadata, spec = {"name": "team", "namespace": NAMESPACE}, {"limits": [{"type": "Container", **fields}]}
    cluster.server.put({"apiVersion": "v1", "kind": "LimitRange", "metadata": metadata, "spec": spec})
    await cluster.settle(10)


def amounts(workload: Object, kind: str = "containers") -> Object:
    return pod_of(workload)[kind][0]["resources"]


async def test_every_container_of_ours_is_fitted() -> None:
    async with Cluster() as cluster:
        await limit(cluster, RANGE)
        await cluster.idle_service(cache={"prewarm": True}, resources={"cpu": "4"})
        assert amounts(cluster.the(DEPLOYMENTS, "chat-gateway")) == FITTED
        assert amounts(job := cluster.the(JOBS, "chat-prewarm")) == FITTED
        assert "deletionTimestamp" not in job["metadata"]
        assert amounts(cluster.the_deployment(), "initContainers")["limits"] == {
            "cpu": "500m",
            "memory": "200Mi",
        }
        assert amounts(cluster.the_deployment())["requests"] == {"cpu": "4"}


async def test_an_llmgateway_follows_a_new_range() -> None:
    async with Cluster() as cluster:
        metadata = {"name": "models", "namespace": NAMESPACE}
        cluster.server.put(
            {"apiVersion": names.API_VERSION, "kind": "LLMGateway", "metadata": metadata, "spec": {}}
        )
        await cluster.settle()
        await limit(cluster, RANGE)
        assert amounts(cluster.the(DEPLOYMENTS, names.shared_gateway_name("models"))) == FITTED


@pytest.mark.parametrize("most", ["64Gi", "16Mi"])
async def test_a_wide_range_or_one_too_small_to_run_in_changes_nothing(most: str) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        before = amounts(cluster.the(DEPLOYMENTS, "chat-gateway"))
        await limit(cluster, {"max": {"memory": most}})
        assert amounts(cluster.the(DEPLOYMENTS, "chat-gateway")) == before


async def test_a_running_engine_is_fitted_only_when_it_sleeps() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.pod(running(ready=True, started=True))
        await cluster.scale(1, ready=1)
        before = pod_of(cluster.the_deployment())
        await limit(cluster, RANGE)
        assert pod_of(cluster.the_deployment()) == before
        await cluster.scale(0)
        assert amounts(cluster.the_deployment(), "initContainers")["limits"]["cpu"] == "500m"


@pytest.mark.parametrize(
    ("cause", "is_kept"),
    [("exceeded quota: gpus", True), ("maximum cpu usage per Container is 500m, but limit is 1", False)],
)
async def test_only_the_ranges_own_refusal_replaces_a_running_engine(cause: str, is_kept: bool) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        refusal = {"type": "ReplicaFailure", "status": "True", "message": cause}
        await cluster.scale(2, ready=1, conditions=[refusal])
        before = pod_of(cluster.the_deployment())
        await limit(cluster, RANGE)
        assert (pod_of(cluster.the_deployment()) == before) is is_kept
