"""O8: a rollout keeps the old replica where there is room for both, and completes where there is none."""

from __future__ import annotations

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS, PVCS
from rollouts import BAD, NEW, OLD, Backend, serving
from rooms import HAMI_FULL

pytestmark = pytest.mark.looptime

REPLACE = {"maxSurge": 0, "maxUnavailable": 1}


async def image(cluster: Cluster, name: str) -> None:
    await cluster.change_runtime(container={"image": name})


async def completes(cluster: Cluster, backend: Backend, replicas: int = 1) -> None:
    for done in range(1, replicas + 1):
        await cluster.until(lambda done=done: backend.ready().count(NEW) >= done)
    await cluster.until(lambda: len(backend.pods) == replicas)
    await cluster.settle()
    assert cluster.condition("Degraded") == ("False", "Healthy")


def deployment_writes(cluster: Cluster) -> int:
    return sum(request.resource == DEPLOYMENTS and "spec" in request.body for request in cluster.writes())


@pytest.mark.parametrize("cache", ["NodeLocalPVC", "HostPath"])
async def test_a_bad_image_leaves_the_old_replica_serving_and_so_does_its_repair(cache: str) -> None:
    async with serving("aa", spec={"cache": {"strategy": cache}}, one_node=True) as (cluster, backend):
        await image(cluster, BAD)
        await cluster.settle(120)
        assert backend.ready() == [OLD]
        assert cluster.condition("Ready") == ("True", "Available")
        assert cluster.condition("Degraded") == ("True", "ImagePullFailed")
        assert BAD in cluster.message("Degraded")
        cluster.forget_requests()
        await cluster.restart()
        await cluster.settle(120)
        assert cluster.writes() == []
        # The repaired Pod has to wait a minute for the accelerator of the bad one.
        await image(cluster, NEW)
        await completes(cluster, backend)
        assert (backend.fewest_ready, deployment_writes(cluster)) == (1, 1)


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"pending": {"reason": "Unschedulable", "message": "pod group is not ready"}},
        {"pending": {"reason": "SchedulingGated"}},
        {"pending": None},
        {"slots": "aa", "quota": 1},
        {"slots": "aa", "quota": 1, "quota_message": HAMI_FULL},
        {"slots": "ab", "one_node": True},
    ],
    ids=["accelerator", "gang", "gate", "silent-scheduler", "quota", "hami-quota", "volume"],
)
async def test_without_room_the_old_replica_goes_first(options: Object) -> None:
    async with serving(**{"slots": "a", **options}) as (cluster, backend):
        await image(cluster, NEW)
        await cluster.settle(10)
        assert backend.ready() == [OLD], "the new Pod gets its chance"
        assert "turn" not in cluster.status(), "a surge Pod starts no turn"
        await cluster.settle(20)
        assert backend.ready() == []
        await completes(cluster, backend)
        assert deployment_writes(cluster) == 3, "the template, the fallback, and its end"
        cluster.forget_requests()
        await cluster.settle(120)
        assert cluster.writes() == []


async def test_the_next_rollout_surges_again_also_if_the_operator_did_not_start_it() -> None:
    async with serving("a") as (cluster, backend):
        await image(cluster, NEW)
        await completes(cluster, backend)
        backend.slots, backend.fewest_ready = ["a", "a"], 1
        (before,) = backend.pods
        restart = {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}}}
        await cluster.user.patch_merge(DEPLOYMENTS, NAMESPACE, "chat", {"spec": {"template": restart}})
        await cluster.until(lambda: before not in backend.pods)
        assert backend.fewest_ready == 1


@pytest.mark.parametrize(("slots", "fewest", "writes"), [("aaaa", 3, 1), ("aaa", 2, 3)])
async def test_several_replicas_roll_one_at_a_time(slots: str, fewest: int, writes: int) -> None:
    async with serving(slots, replicas=3) as (cluster, backend):
        await image(cluster, NEW)
        await cluster.settle(40)
        await cluster.restart()
        await completes(cluster, backend, 3)
        assert (backend.fewest_ready, deployment_writes(cluster)) == (fewest, writes)


async def test_a_bad_image_without_room_costs_one_replica_until_its_repair() -> None:
    async with serving("aa", replicas=2) as (cluster, backend):
        await image(cluster, BAD)
        await cluster.settle(200)
        assert backend.ready() == [OLD]
        await image(cluster, NEW)
        await completes(cluster, backend, 2)
        assert backend.fewest_ready == 1


async def test_a_replica_that_does_not_serve_is_replaced_without_a_wait() -> None:
    async with serving("a") as (cluster, backend):
        await image(cluster, BAD)
        await cluster.until(lambda: cluster.condition("Degraded") == ("True", "ImagePullFailed"))
        (bad,) = backend.pods
        await image(cluster, NEW)
        await cluster.settle(2)
        assert bad.gone is not None
        await completes(cluster, backend)


@pytest.mark.parametrize(("mode", "fewest"), [("ReadWriteOnce", 0), ("ReadOnlyMany", 1)])
async def test_a_claim_of_the_user_is_judged_by_its_access_mode(mode: str, fewest: int) -> None:
    spec = {"uri": "pvc://models/chat", "cache": {"strategy": "None"}}
    # The volume stands in for a slow pull too: the kubelet reports no address during either.
    async with serving("ab", spec=spec, one_node=True) as (cluster, backend):
        metadata = {"name": "models", "namespace": NAMESPACE}
        claim = {"apiVersion": "v1", "kind": PVCS.kind, "metadata": metadata, "spec": {"accessModes": [mode]}}
        cluster.server.put(claim)
        await image(cluster, NEW)
        await cluster.settle(60)
        backend.one_node = False
        await completes(cluster, backend)
        assert backend.fewest_ready == fewest


@pytest.mark.parametrize(
    ("refusal", "reason"),
    [
        ("the image is not signed", "AdmissionDenied"),
        ("exceeded quota: team, requested: cpu=8, used: cpu=1, limited: cpu=4", "QuotaExceeded"),
    ],
)
async def test_a_pod_that_admission_refuses_is_reported_while_the_old_one_serves(
    refusal: str, reason: str
) -> None:
    async with serving("a") as (cluster, backend):
        backend.refusal = refusal
        await image(cluster, NEW)
        await cluster.settle(60)
        assert backend.ready() == [OLD]
        assert cluster.condition("Degraded") == ("True", reason)


async def test_an_upgrade_changes_the_strategy_and_no_pod() -> None:
    async with serving("a") as (cluster, backend):
        await cluster.stop()
        former = {"spec": {"strategy": {"rollingUpdate": REPLACE}}}
        await cluster.user.patch_merge(DEPLOYMENTS, NAMESPACE, "chat", former)
        pods = list(backend.pods)
        await cluster.restart()
        await cluster.settle(60)
        assert cluster.the_deployment()["spec"]["strategy"]["rollingUpdate"] != REPLACE
        assert (backend.pods, backend.fewest_ready) == (pods, 1)
