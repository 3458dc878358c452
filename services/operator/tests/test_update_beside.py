"""An update takes nothing from the revision that works, nor from its neighbours. The tests write the Pods."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

import pytest
from cluster import NAMESPACE, SECONDS, Cluster, pod, raw_runtime, running, waiting
from noctaya_api import names
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.objects import Object, deleting, owner_reference
from noctaya_operator.kube.resources import DEPLOYMENTS, EVENTS, JOBS, PODS
from noctaya_operator.render.backend import surges
from samples import STANDBY_RUNTIME, standby_spec
from shared import document, shared_gateway

pytestmark = [pytest.mark.looptime, pytest.mark.slow]

USUAL = "chat-prewarm"
SECOND = "chat-update"
PULL = "chat-image"
OLD = "example.com/engine:1"
NEW = "example.com/engine:2"
READY = running(ready=True, started=True) | {"phase": "Running", "podIP": "10.0.0.5"}
NO_NODE = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
TIME_SLICED = {"accelerator": {"resourceName": "nvidia.com/gpu.shared", "sharing": {"timeSliced": True}}}
PREWARMED = {"prewarm": True, "replace": True}


def update(cluster: Cluster) -> Object:
    return cluster.status()["update"]


def template(cluster: Cluster) -> Object:
    return cluster.the_deployment()["spec"]["template"]


def image(cluster: Cluster) -> str:
    return template(cluster)["spec"]["containers"][0]["image"]


def put_pod(cluster: Cluster, owner: Object, name: str, status: Object, node: str | None = "a") -> None:
    wanted = owner["spec"]["template"]
    created = cluster.now().strftime(SECONDS)
    made = pod(
        status,
        name=name,
        creationTimestamp=created,
        ownerReferences=[owner_reference(owner)],
        **wanted["metadata"],
    )
    cluster.server.put(made | {"spec": wanted["spec"] | {"nodeName": node}})


async def replica_is(cluster: Cluster, status: Object, node: str | None = "a") -> None:
    put_pod(cluster, cluster.the_deployment(), "chat-1", status, node)
    await cluster.scale(1, ready=int(status == READY))


async def job_pod_is(cluster: Cluster, job: str, status: Object, node: str = "a") -> None:
    put_pod(cluster, cluster.the(JOBS, job), f"{job}-x", status, node)
    await cluster.settle()


async def completes(cluster: Cluster, job: str, remark: str = "") -> None:
    report = {"code": 0, "revision": "a" * 40, "message": f"the model is complete and verified{remark}"}
    ended = {"terminated": {"exitCode": 0, "message": json.dumps(report)}}
    status = {"phase": "Succeeded", "containerStatuses": [{"name": "prewarm", "state": ended}]}
    put_pod(cluster, cluster.the(JOBS, job), f"{job}-x", status)
    cluster.server.set_status(JOBS, NAMESPACE, job, {"conditions": [{"type": "Complete", "status": "True"}]})
    await cluster.settle()


@asynccontextmanager
async def awake(of_runtime: Object | None = None, remark: str = "", **spec) -> AsyncIterator[Cluster]:
    async with Cluster(runtime=False) as cluster:
        cluster.server.put(raw_runtime(**of_runtime or {}))
        await cluster.idle_service(updatePolicy="Rollback", **spec)
        if cluster.found(JOBS, USUAL):
            await completes(cluster, USUAL, remark)
        await replica_is(cluster, READY)
        assert update(cluster)["state"] == "Verified"
        yield cluster


@asynccontextmanager
async def asleep(of_runtime: Object | None = None, **spec) -> AsyncIterator[Cluster]:
    async with awake(of_runtime, **spec) as cluster:
        cluster.server.remove(PODS, NAMESPACE, "chat-1")
        await cluster.scale(0)
        yield cluster


async def serves(cluster: Cluster) -> None:
    """Make a replica ready, and let the operator find out that no gateway probes it."""
    before = update(cluster)["lastGood"]["revision"]
    await replica_is(cluster, READY)
    await cluster.until(lambda: update(cluster)["lastGood"]["revision"] != before)
    await cluster.settle()


def args(*words: str) -> Object:
    return {"argsOverride": list(words)}


def secret(name: str) -> Object:
    return {"source": {"secretRef": {"name": name}}}


async def test_a_borrowed_name_yields_to_whoever_has_it():
    async with asleep(runtime=args("--served-model-name=old")) as cluster:
        await shared_gateway(cluster)
        await cluster.change(runtime=args("--served-model-name=new"))
        await replica_is(cluster, waiting("CrashLoopBackOff"))
        await cluster.settle(30)
        assert document(cluster)["aliases"] == ["new"]

        await cluster.service(name="candidate", runtime=args("--served-model-name=new:latest"))
        assert "aliases" not in document(cluster)

        cluster.server.remove(LLM_SERVICES, NAMESPACE, "candidate")
        await cluster.settle()
        assert document(cluster)["aliases"] == ["new"]

        await cluster.user.patch_merge(LLM_GATEWAYS, NAMESPACE, "models", {"spec": {"aliases": {"new": "x"}}})
        await cluster.settle()
        assert "aliases" not in document(cluster)


async def test_a_replica_keeps_its_secret_while_another_source_is_resolved():
    async with awake(uri="s3://bucket/old", model=secret("s3"), cache={"strategy": "PerReplica"}) as cluster:
        good = template(cluster)
        await cluster.change(model={"source": {"uri": "hf://org/new", "secretRef": None}})

        assert template(cluster) == good
        assert "secretRef" in update(cluster)["limitation"]


async def test_a_mistyped_secret_costs_neither_the_replica_nor_the_last_good_revision():
    async with awake(TIME_SLICED, model=secret("hub")) as cluster:
        good = template(cluster)
        remembered = update(cluster)["lastGood"]
        await cluster.change(model=secret("typo"))
        assert "typo" in json.dumps(cluster.the(JOBS, PULL)["spec"]["template"]["spec"]["volumes"])
        refusal = {
            "apiVersion": "events.k8s.io/v1",
            "kind": EVENTS.kind,
            "metadata": {"name": "mount", "namespace": NAMESPACE},
            "regarding": {"kind": "Pod", "name": f"{PULL}-x"},
            "eventTime": cluster.now().isoformat(),
            "reason": "FailedMount",
            "note": 'MountVolume.SetUp failed for volume "source" : secret "typo" not found',
        }
        cluster.server.put(refusal)
        await job_pod_is(cluster, PULL, waiting("PodInitializing", container="pause"))
        await cluster.until(lambda: update(cluster)["state"] == "Failed")
        await cluster.settle(60)

        assert 'secret "typo" not found' in update(cluster)["message"]
        assert update(cluster)["lastGood"] == remembered
        assert template(cluster) == good

        await cluster.change(model=secret("hub"))
        assert update(cluster)["state"] == "Verified"
        assert not cluster.found(JOBS, PULL)


async def test_another_secret_that_works_becomes_the_last_good_revision():
    async with asleep(model=secret("hub")) as cluster:
        await cluster.change(model=secret("next"))
        assert update(cluster)["state"] == "Untried"
        tried = template(cluster)
        await serves(cluster)

        assert update(cluster)["state"] == "Verified"
        assert template(cluster) == tried


@pytest.mark.parametrize(
    ("edit", "patch"),
    [
        ({"name": "no-such"}, {}),
        ({"name": "no-such"}, {"accelerator": {"nodeSelector": {"pool": "guests"}}}),
        (args("{{ .No.Such }}"), {}),
        ({"name": "crashing"}, {}),
    ],
    ids=["no runtime", "confined too", "refused", "failed on another runtime"],
)
async def test_a_patch_of_the_runtime_reaches_a_service_whose_spec_cannot_run(edit, patch):
    async with asleep() as cluster:
        cluster.server.put(raw_runtime(name="crashing"))
        await cluster.change(runtime=edit)
        if update(cluster)["state"] == "Untried":
            await replica_is(cluster, waiting("CrashLoopBackOff"))
        cause = update(cluster)["cause"]

        await cluster.change_runtime(container={"image": NEW}, **patch)
        await cluster.restart()
        assert image(cluster) == NEW
        assert cause in cluster.message("Stalled")

        await serves(cluster)
        assert update(cluster)["lastGood"]["image"] == NEW
        assert update(cluster)["state"] != "Verified"

        await cluster.change(runtime={"name": "engine", "argsOverride": None})
        assert update(cluster)["state"] == "Verified"


async def test_a_bad_patch_is_rolled_back_for_such_a_service_too():
    async with asleep() as cluster:
        await cluster.change(runtime={"name": "no-such"})
        await cluster.change_runtime(container={"image": NEW})
        await replica_is(cluster, waiting("CrashLoopBackOff"))

        assert update(cluster)["state"] == "RolledBack"
        assert image(cluster) == OLD


@pytest.mark.parametrize(
    ("most", "status", "node", "gives_way"),
    [(1, {}, "gpu", True), (1, {}, "cpu", False), (1, NO_NODE, None, False), (2, NO_NODE, None, True)],
    ids=["on another node", "on the same node", "free to get a node", "tied to the download's node"],
)
async def test_a_download_gives_its_disk_to_a_replica(most, status, node, gives_way):
    async with asleep(cache=PREWARMED, scaling={"max": most}) as cluster:
        await cluster.change(model={"source": {"uri": "hf://org/new"}})
        await job_pod_is(cluster, SECOND, running(container="prewarm"), "cpu")
        await replica_is(cluster, status, node)
        assert deleting(cluster.the(JOBS, SECOND)) == gives_way

        cluster.server.remove(PODS, NAMESPACE, f"{SECOND}-x")
        cluster.server.remove(JOBS, NAMESPACE, SECOND)
        await cluster.settle()
        assert bool(cluster.found(JOBS, SECOND)) == (most == 1)

        await replica_is(cluster, READY, "gpu")
        assert "podAffinity" in cluster.the(JOBS, SECOND)["spec"]["template"]["spec"]["affinity"]
        assert update(cluster)["state"] == "Downloading"


@pytest.mark.parametrize(
    ("old", "new", "remark"),
    [
        (args("{{ .Model.Path }}/a.gguf"), args("{{ .Model.Path }}/b.gguf"), ""),
        (args(), args("--load-format=mistral"), "; left out 9.0 GB of further copies of the weights"),
    ],
    ids=["another GGUF", "another format"],
)
async def test_the_old_file_answers_while_another_of_its_source_comes(old, new, remark):
    async with asleep(runtime=old, cache={"prewarm": True}, remark=remark) as cluster:
        good = template(cluster)
        cluster.forget_requests()
        await cluster.change(runtime=new)
        assert update(cluster)["state"] == "Downloading"
        assert template(cluster) == good
        assert names.ENV_PREWARM_IN_USE in json.dumps(cluster.the(JOBS, SECOND))

        await completes(cluster, SECOND)
        assert template(cluster) != good
        await serves(cluster)
        await completes(cluster, USUAL)
        assert deleting(cluster.the(JOBS, SECOND))
        assert not any(names.ANNOTATION_KEDA_PAUSED_REPLICAS in str(write.body) for write in cluster.writes())


async def test_a_download_that_took_every_file_is_not_repeated():
    async with asleep(cache={"prewarm": True}) as cluster:
        await cluster.change(runtime=args("--load-format=mistral"))

        assert update(cluster)["state"] == "Untried"
        assert cluster.names_of(JOBS) == [USUAL]


async def new_image(cluster: Cluster) -> None:
    """Change the image. If the Deployment surges, its new Pod finds no room."""
    await cluster.change_runtime(container={"image": NEW})
    if image(cluster) == NEW:
        put_pod(cluster, cluster.the_deployment(), "chat-2", NO_NODE, None)
        rolling = {"replicas": 2, "updatedReplicas": 1, "readyReplicas": 1}
        cluster.server.set_status(DEPLOYMENTS, NAMESPACE, "chat", rolling)


def has_stopped_the_replica(cluster: Cluster) -> bool:
    written = (each.body for each in cluster.writes() if each.resource == DEPLOYMENTS)
    return any(NEW in json.dumps(each) and not surges(each) for each in written)


@pytest.mark.parametrize(
    ("of_runtime", "spec"),
    [({}, {}), (TIME_SLICED, {}), (STANDBY_RUNTIME, standby_spec())],
    ids=["a full GPU", "time slices", "standby"],
)
@pytest.mark.parametrize("exists", [True, False])
async def test_the_image_comes_before_the_working_replica_stops(of_runtime, spec, exists):
    async with awake(of_runtime, **spec) as cluster:
        await new_image(cluster)
        assert cluster.the(JOBS, PULL)["spec"]["template"]["spec"]["nodeName"] == "a"
        await job_pod_is(cluster, PULL, waiting("PodInitializing", container="pause"))
        await cluster.settle(70)
        assert update(cluster)["state"] == "Trying"
        assert not has_stopped_the_replica(cluster)

        if exists:
            await completes(cluster, PULL)
        else:
            await job_pod_is(cluster, PULL, waiting("ErrImagePull", message="not found", container="pause"))
            assert f"{NEW} can't be pulled: it does not exist" in update(cluster)["message"]
            assert not cluster.found(JOBS, PULL)
        assert update(cluster)["state"] == ("Trying" if exists else "RolledBack")
        assert has_stopped_the_replica(cluster) == exists


async def test_a_pull_that_never_ends_is_tried_again_later():
    async with awake(TIME_SLICED) as cluster:
        await new_image(cluster)
        await job_pod_is(cluster, PULL, waiting("PodInitializing", container="pause"))
        cluster.clock_error += timedelta(hours=2)
        await cluster.until(lambda: "retryAt" in update(cluster))

        assert not has_stopped_the_replica(cluster)


@pytest.mark.parametrize("is_refused", [True, False], ids=["no Job", "no Pod"])
async def test_a_pull_that_cannot_run_holds_no_update_up(is_refused):
    async with awake(TIME_SLICED) as cluster:
        if is_refused:
            cluster.server.admission.append(
                lambda _verb, kind, _obj: "exceeded quota" if kind == JOBS else None
            )
        await new_image(cluster)
        await cluster.settle(35)

        assert image(cluster) == NEW
