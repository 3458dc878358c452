"""A bad edit costs a service neither its claim nor the weights in it."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object, annotations_of, deleting, owner_reference
from noctaya_operator.kube.resources import JOBS, PVCS
from samples import DIGEST, pod_of

pytestmark = pytest.mark.looptime

CHECK = "chat-check"
SMALLER = {"size": "10Gi"}


def model(uri: str) -> Object:
    return {"source": {"uri": uri}}


@asynccontextmanager
async def filled(*, prewarm: bool = True, strategy: str = "NodeLocalPVC") -> AsyncIterator[Cluster]:
    async with Cluster() as cluster:
        cache = {"prewarm": prewarm, "strategy": strategy, "replace": True}
        await cluster.idle_service(model=model("hf://org/good"), cache=cache)
        cluster.server.set_status(PVCS, NAMESPACE, "chat-cache", {"phase": "Bound"})
        if prewarm:
            await cluster.job_is("Complete")
        await cluster.settle()
        yield cluster


async def check_ends(cluster: Cluster, *, failure: str = "") -> None:
    job = cluster.the(JOBS, CHECK)
    if failure:
        ended = {"exitCode": 11, "message": json.dumps({"code": 11, "message": failure})}
        status = {
            "phase": "Failed",
            "containerStatuses": [{"name": "prewarm", "state": {"terminated": ended}}],
        }
        pod = {"apiVersion": "v1", "kind": "Pod", **job["spec"]["template"], "status": status}
        identity = {"name": f"{CHECK}-x", "namespace": NAMESPACE, "ownerReferences": [owner_reference(job)]}
        cluster.server.put(pod | {"metadata": pod["metadata"] | identity})
    condition = {"type": "Failed" if failure else "Complete", "status": "True"}
    cluster.server.set_status(JOBS, NAMESPACE, CHECK, {"conditions": [condition]})
    await cluster.settle()


def has_weights(cluster: Cluster) -> bool:
    claim = cluster.the(PVCS, "chat-cache")
    return not deleting(claim) and claim["status"]["phase"] == "Bound"


def is_held(cluster: Cluster) -> bool:
    return "autoscaling.keda.sh/paused-replicas" in annotations_of(cluster.the(SCALED_OBJECTS, "chat"))


@pytest.mark.parametrize(
    ("uri", "prewarm", "strategy"),
    [
        ("hf://org/typo", True, "NodeLocalPVC"),
        ("modelscope://org/typo", False, "NodeLocalPVC"),
        ("s3://bucket/typo", True, "SharedPVC"),
        (f"oci://registry.test/typo@sha256:{DIGEST}", True, "NodeLocalPVC"),
    ],
)
async def test_the_former_model_still_wakes_after_a_failed_check(
    uri: str, prewarm: bool, strategy: str
) -> None:
    async with filled(prewarm=prewarm, strategy=strategy) as cluster:
        engine = pod_of(cluster.the_deployment())
        await cluster.change(model=model(uri), cache=SMALLER)
        assert has_weights(cluster)
        assert cluster.status()["phase"] == "Prewarming"
        args = pod_of(cluster.the(JOBS, CHECK))["containers"][0]["args"]
        assert args[:5] == ["resolve", "--source", uri, "--room", "10Gi"]

        await check_ends(cluster, failure="there is no such model")
        assert cluster.condition("Degraded") == ("True", "Cache")
        assert "there is no such model" in cluster.message("Degraded")
        assert not is_held(cluster)
        await cluster.scale(1, ready=1)
        await cluster.scale(0)
        assert pod_of(cluster.the_deployment()) == engine
        assert not is_held(cluster)

        await cluster.change(model=model("hf://org/good"), cache={"size": "50Gi"})
        assert cluster.status()["phase"] == "ScaledToZero"
        assert has_weights(cluster)
        assert not cluster.found(JOBS, CHECK)


async def test_a_corrected_source_is_checked_anew_and_then_gets_its_claim() -> None:
    async with filled() as cluster:
        await cluster.change(model=model("hf://org/typo"), cache=SMALLER)
        await check_ends(cluster, failure="there is no such model")
        await cluster.change(model=model("hf://org/next"))
        await cluster.restart()
        assert has_weights(cluster)
        await check_ends(cluster)
        assert not has_weights(cluster)
        assert not cluster.found(JOBS, CHECK)


async def test_the_check_of_one_source_does_not_count_for_the_next() -> None:
    async with filled() as cluster:
        await cluster.scale(1)
        await cluster.change(cache=SMALLER)
        assert not is_held(cluster)
        await check_ends(cluster)
        await cluster.change(model=model("hf://org/typo"))
        await cluster.scale(0)
        assert has_weights(cluster)


@pytest.mark.parametrize("prewarm", [True, False])
async def test_a_serving_model_does_not_depend_on_its_source_until_it_sleeps(prewarm: bool) -> None:
    async with filled(prewarm=prewarm) as cluster:
        await cluster.scale(1, ready=1)
        await cluster.change(cache=SMALLER, runtime={"argsOverride": ["--new-flag"]})
        assert "--new-flag" in pod_of(cluster.the_deployment())["containers"][0]["args"]
        assert not cluster.found(JOBS, CHECK)

        await cluster.scale(0)
        assert has_weights(cluster)
        await check_ends(cluster)
        assert not has_weights(cluster)


async def test_a_foreign_job_with_the_name_of_the_check_proves_nothing() -> None:
    async with filled() as cluster:
        metadata = {"name": CHECK, "namespace": NAMESPACE}
        cluster.server.put(cluster.the(JOBS, "chat-prewarm") | {"metadata": metadata})
        await cluster.change(cache=SMALLER)
        await cluster.settle(30)
        assert has_weights(cluster)
        assert CHECK in cluster.message("Degraded")


async def test_a_mistyped_storage_class_deletes_nothing() -> None:
    async with filled() as cluster:
        await cluster.change(cache={"storageClassName": "typo"})
        assert has_weights(cluster)
        assert "there is no StorageClass typo" in cluster.message("Degraded")


async def test_the_previous_manifest_stops_a_download_that_would_delete_its_weights() -> None:
    async with filled() as cluster:
        await cluster.change(model=model("hf://org/next"))
        cluster.server.remove(JOBS, NAMESPACE, "chat-prewarm")
        await cluster.settle()
        await cluster.change(model=model("hf://org/good"), cache={"replace": False})
        assert deleting(cluster.the(JOBS, "chat-prewarm"))
