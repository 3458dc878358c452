"""`cache.strategy: PerReplica`: the Pod, the pinned revision, the status, and the way there and back."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest
from cluster import NAMESPACE, SECONDS, Cluster, pod, running
from noctaya_api import names
from noctaya_operator.facts.replica_download import download_time
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import JOBS, PODS, PVCS, STORAGE_CLASSES
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.prewarm import has_download
from samples import DIGEST, IMAGES, OCI, backend, objects, plan, pod_of, runtime, service

pytestmark = pytest.mark.looptime

OWN: Object = {"cache": {"strategy": "PerReplica"}, "scaling": {"max": 3}}
FIRST, SECOND = "a" * 40, "b" * 40
URL = f"http://10.0.0.7:{names.REPLICA_DOWNLOAD_PORT}/progress"
NO_SPACE = {"code": 12, "reason": "NoSpace", "message": "the file system is full"}


def exited(report: Object) -> Object:
    return {"terminated": {"exitCode": report["code"], "message": json.dumps(report), "finishedAt": "x"}}


def downloading(failure: Object | None = None, *, runs: bool = True) -> Object:
    """Make the status of a replica that waits for its sidecar."""
    state = {"running": {}} if runs else {"waiting": {"reason": "CrashLoopBackOff"}}
    sidecar = {"name": "prewarm", "state": state, "lastState": exited(failure) if failure else {}}
    steps = [sidecar, {"name": "wait-for-prewarm", "state": {"running": {}}}]
    return {"phase": "Pending", "podIP": "10.0.0.7", "initContainerStatuses": steps}


async def job_reports(cluster: Cluster, revision: str) -> None:
    report = {"code": 0, "revision": revision, "digest": revision, "bytesTotal": 2**34}
    status = {"phase": "Succeeded", "containerStatuses": [{"name": "prewarm", "state": exited(report)}]}
    await cluster.prewarm_pod(status)
    done = {"conditions": [{"type": "Complete", "status": "True"}]}
    if not cluster.found(PVCS, "chat-cache"):  # its creation time is not the virtual clock's
        done |= {"completionTime": cluster.now().strftime(SECONDS)}
    cluster.server.set_status(JOBS, NAMESPACE, "chat-prewarm", done)
    await cluster.settle()


async def job_goes(cluster: Cluster) -> None:
    if cluster.found(PODS, "chat-prewarm-x"):
        cluster.server.remove(PODS, NAMESPACE, "chat-prewarm-x")
    cluster.server.remove(JOBS, NAMESPACE, "chat-prewarm")
    await cluster.settle()


async def pinned(cluster: Cluster, *, ready: int = 0, replicas: int = 1) -> None:
    await cluster.idle_service(**OWN)
    await cluster.gateway_pod()
    await job_reports(cluster, FIRST)
    if ready:
        await cluster.pod(running(ready=True, started=True), name="chat-first")
    await cluster.scale(replicas, ready=ready)


def template(cluster: Cluster) -> Object:
    return pod_of(cluster.the_deployment())


def is_held(cluster: Cluster) -> bool:
    return "paused-replicas" in str(cluster.the(SCALED_OBJECTS, "chat")["metadata"].get("annotations"))


def told(cluster: Cluster, annotation: str) -> str:
    return str(cluster.the(PODS, "chat-gateway-x")["metadata"].get("annotations", {}).get(annotation, ""))


def named(entries: list[Object]) -> dict[str, Object]:
    return {entry["name"]: entry for entry in entries}


@pytest.mark.parametrize("uri", ["hf://org/model", "modelscope://org/model", "s3://bucket/model", OCI])
def test_the_download_begins_before_the_engines_image_is_pulled_and_alone_has_the_secret(uri: str) -> None:
    source = {"source": {"uri": uri, "secretRef": {"name": "login"}}}
    planned = plan(service(model=source, **OWN))
    spec = pod_of(backend(planned))
    *_, sidecar, _, pull, wait = spec["initContainers"]
    (engine,) = spec["containers"]
    assert (sidecar["restartPolicy"], sidecar["args"][-1]) == ("Always", "--sidecar")
    assert [step for step in spec["initContainers"] if step["image"] == engine["image"]] == [pull]
    assert wait["args"][:3] == ["wait", "--marker", f"{engine['args'][0]}/{names.READY_MARKER}"]
    assert "nvidia.com/gpu" not in str(spec["initContainers"])
    secrets = {volume["name"] for volume in spec["volumes"] if "secret" in volume}
    assert secrets
    assert not secrets & named(engine["volumeMounts"] + pull["volumeMounts"]).keys()
    job = pod_of(objects(planned)["Job/chat-prewarm"])
    for each in (spec, job):
        containers = (*each.get("initContainers", ()), *each["containers"])
        mounted = {mount["name"] for container in containers for mount in container["volumeMounts"]}
        assert mounted == named(each["volumes"]).keys()
    assert engine["resources"]["requests"] == {"ephemeral-storage": "100Gi" if uri == OCI else "50Gi"}
    assert "affinity" not in spec
    assert "PersistentVolumeClaim/chat-cache" not in objects(planned)


def test_a_storage_class_takes_the_place_of_the_nodes_disk() -> None:
    cache = {"strategy": "PerReplica", "storageClassName": "fast", "size": "20Gi", "prewarmTimeout": "2h"}
    deployment = backend(plan(service(cache=cache)))
    spec = pod_of(deployment)
    claim = named(spec["volumes"])["model-cache"]["ephemeral"]["volumeClaimTemplate"]["spec"]
    assert (claim["storageClassName"], claim["resources"]) == ("fast", {"requests": {"storage": "20Gi"}})
    assert "ephemeral-storage" not in str(spec)
    assert spec["securityContext"]["fsGroup"] == 65532
    usual = backend(plan(service()))["spec"]["progressDeadlineSeconds"]
    assert deployment["spec"]["progressDeadlineSeconds"] == usual + 7200


def test_the_job_rents_no_accelerator_node_and_the_sidecar_reaches_the_hub_as_the_job_does() -> None:
    proxy = {"name": "HTTPS_PROXY", "value": "http://proxy"}
    patch = {"nodeSelector": {"pool": "gpu"}, "containers": [{"name": "serving", "env": [proxy]}]}
    patch["tolerations"] = [{"key": "pool", "operator": "Exists"}]
    on = runtime(
        accelerator={"nodeSelector": {"card": "l4"}, "tolerations": [{"key": "card", "operator": "Exists"}]}
    )
    made = objects(plan(service(podTemplate={"spec": patch}, **OWN), on=on))
    job = pod_of(made["Job/chat-prewarm"])
    assert not {"nodeSelector", "affinity", "tolerations"} & job.keys()
    assert proxy in job["containers"][0]["env"]
    assert proxy in pod_of(made["Deployment/chat"])["initContainers"][0]["env"]


def test_an_isolated_engine_shows_its_download_and_nothing_else() -> None:
    isolated = service(endpoint={"isolateEngine": True}, **OWN)
    _, progress = objects(plan(isolated))["NetworkPolicy/chat-backend"]["spec"]["ingress"]
    assert progress == {"ports": [{"port": names.REPLICA_DOWNLOAD_PORT, "protocol": "TCP"}]}
    on = runtime(container={"port": {"containerPort": names.REPLICA_DOWNLOAD_PORT}})
    with pytest.raises(PlanError, match="needs the port 8094"):
        plan(isolated, on=on)


def test_the_job_that_fills_a_claim_is_not_drawn_to_replicas_with_their_own_weights() -> None:
    job = pod_of(objects(plan(service(cache={"prewarm": True})))["Job/chat-prewarm"])
    (term,) = job["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    (unless,) = term["labelSelector"]["matchExpressions"]
    assert unless["operator"] == "DoesNotExist"
    assert unless["key"] in backend(plan(service(**OWN)))["spec"]["template"]["metadata"]["labels"]


async def test_no_replica_starts_before_the_pin_and_nothing_later_changes_the_pods() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(**OWN)
        assert is_held(cluster)
        await job_reports(cluster, FIRST)
        assert not is_held(cluster)
        assert f"--revision={FIRST}" in template(cluster)["initContainers"][0]["args"]
        assert cluster.status()["model"]["revision"] == FIRST
        await cluster.pod(running(ready=True, started=True))
        await cluster.scale(1, ready=1)
        before = template(cluster)
        await cluster.stop()
        await job_goes(cluster)
        await cluster.restart(images=replace(IMAGES, prewarm="example.com/prewarm:next"))
        assert f"--revision={FIRST}" in pod_of(cluster.the(JOBS, "chat-prewarm"))["containers"][0]["args"]
        assert (template(cluster), is_held(cluster)) == (before, False)
        await job_reports(cluster, FIRST)
        assert template(cluster) == before


async def test_the_running_replicas_keep_their_revision_when_status_and_job_are_lost() -> None:
    async with Cluster() as cluster:
        await pinned(cluster, ready=1)
        await cluster.stop()
        cluster.server.set_status(LLM_SERVICES, NAMESPACE, "chat", {})
        await job_goes(cluster)
        await cluster.restart()
        assert f"--revision={FIRST}" in pod_of(cluster.the(JOBS, "chat-prewarm"))["containers"][0]["args"]
        assert cluster.status()["model"]["revision"] == FIRST


async def test_undoing_a_wrong_uri_keeps_the_revision() -> None:
    async with Cluster() as cluster:
        await pinned(cluster, ready=1)
        right = cluster.status()["model"]["uri"]
        for uri in ("hf://org/typo", right):
            await cluster.change(model={"source": {"uri": uri}})
            await job_goes(cluster)
            args = pod_of(cluster.the(JOBS, "chat-prewarm"))["containers"][0]["args"]
            assert (f"--revision={FIRST}" in args) == (uri == right)


async def test_a_job_whose_pod_went_with_its_report_runs_again() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(**OWN)
        await cluster.job_is("Complete")
        assert "deletionTimestamp" in cluster.the(JOBS, "chat-prewarm")["metadata"]


async def test_a_tag_is_pinned_to_its_digest() -> None:
    async with Cluster() as cluster:
        source = {"uri": "oci://example.com/model:v1", "allowTags": True}
        await cluster.idle_service(model={"source": source}, **OWN)
        await job_reports(cluster, f"sha256:{DIGEST}")
        assert not is_held(cluster)
        assert "model:v1" not in str(template(cluster))
        assert f"model@sha256:{DIGEST}" in str(template(cluster))
        await cluster.scale(1)
        for state, failed in (({"waiting": {}}, "True"), ({"running": {}}, "False")):
            pull = {"name": "pull-oci-model", "state": state, "lastState": exited(NO_SPACE)}
            await cluster.pod({"initContainerStatuses": [pull, {"name": "prewarm"}]})
            assert cluster.condition("Degraded")[0] == failed


async def test_a_hub_that_cannot_be_reached_is_named_while_the_agent_retries() -> None:
    async with Cluster() as cluster:
        await pinned(cluster)
        cluster.progress[URL] = json.dumps({"bytesDone": 0, "message": "can't connect to hub:443"}).encode()
        await cluster.pod(downloading())
        assert "can't connect to hub:443" in cluster.message("Ready")


async def test_a_download_is_shown_and_stops_the_requests_timeouts() -> None:
    async with Cluster() as cluster:
        await pinned(cluster)
        cluster.progress[URL] = json.dumps({"bytesDone": 2**33, "bytesPerSecond": 5}).encode()
        await cluster.pod(downloading())
        assert (cluster.status()["phase"], cluster.status()["prewarm"]["state"]) == ("Loading", "Running")
        assert "downloads the weights: 8.0 GiB of 16.0 GiB" in cluster.message("Ready")
        first = json.loads(told(cluster, names.ANNOTATION_PREWARMING))
        assert (first["state"], first["queued"], first["download"]) == ("turn", True, True)
        await cluster.settle(130)
        assert json.loads(told(cluster, names.ANNOTATION_PREWARMING))["renewal"] > first["renewal"]
        await cluster.pod(running())
        prewarm = cluster.status()["prewarm"]
        assert (prewarm["state"], prewarm["bytesTotal"]) == ("Complete", 2**34)
        assert not told(cluster, names.ANNOTATION_PREWARMING)


@pytest.mark.parametrize("exits", [True, False], ids=["the Pod shows it", "the kubelet is busy with a pull"])
async def test_a_waiting_request_gets_the_cause_of_a_failed_download(exits: bool) -> None:
    async with Cluster() as cluster:
        await pinned(cluster)
        cluster.progress[URL] = b'{"bytesDone": 0}' if exits else json.dumps(NO_SPACE).encode()
        await cluster.pod(downloading(NO_SPACE, runs=False) if exits else downloading())
        await cluster.settle(30)
        await cluster.pod(downloading(NO_SPACE if exits else None))
        await cluster.settle(30)
        assert cluster.condition("Degraded") == ("True", "InitContainerFailed")
        assert cluster.status()["prewarm"]["reason"] == "NoSpace"
        assert "the file system is full" in told(cluster, names.ANNOTATION_ACTIVATION_FAILURE)
        cluster.progress[URL] = b'{"bytesPerSecond": 5}'
        await cluster.settle(10)
        assert cluster.condition("Degraded")[0] == "False"


@pytest.mark.parametrize("ready", [0, 1], ids=["the first downloads", "the first serves"])
async def test_a_failed_second_download_fails_no_request(ready: int) -> None:
    async with Cluster() as cluster:
        await pinned(cluster, ready=ready, replicas=2)
        if not ready:
            await cluster.pod(downloading(), name="chat-first")
        await cluster.pod(downloading(NO_SPACE, runs=False), name="chat-second")
        await cluster.settle(90)
        assert "chat-second: the file system is full" in cluster.message("Degraded")
        assert not told(cluster, names.ANNOTATION_ACTIVATION_FAILURE)
        assert not is_held(cluster)
        assert (cluster.status()["phase"] == "Ready") == bool(ready)


@pytest.mark.parametrize("ready", [0, 1])
async def test_a_lost_revision_is_pinned_again_unless_a_replica_serves(ready: int) -> None:
    async with Cluster() as cluster:
        await pinned(cluster, ready=ready, replicas=ready + 1)
        await cluster.pod(downloading({"code": 11, "reason": "RevisionGone", "message": "gone"}, runs=False))
        assert ("deletionTimestamp" in cluster.the(JOBS, "chat-prewarm")["metadata"]) != bool(ready)
        await job_goes(cluster)
        await job_reports(cluster, SECOND)
        assert f"--revision={SECOND}" in template(cluster)["initContainers"][0]["args"]
        assert "deletionTimestamp" not in cluster.the(JOBS, "chat-prewarm")["metadata"]


async def test_a_serving_model_changes_its_strategy_there_and_back() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await job_reports(cluster, FIRST)
        await cluster.pod(running(ready=True, started=True))
        await cluster.scale(1, ready=1)
        for strategy, volume in (("PerReplica", "emptyDir"), ("NodeLocalPVC", "persistentVolumeClaim")):
            before = template(cluster)
            await cluster.change(cache={"strategy": strategy})
            assert "deletionTimestamp" in cluster.the(JOBS, "chat-prewarm")["metadata"]
            await job_goes(cluster)
            assert (template(cluster), is_held(cluster)) == (before, False)
            assert cluster.condition("Degraded")[0] == "False"
            assert "no longer used" not in cluster.message("AutoscalingReady")
            await job_reports(cluster, FIRST)
            assert volume in named(template(cluster)["volumes"])["model-cache"]
            unused = "the claim chat-cache is no longer used" in cluster.message("AutoscalingReady")
            assert unused == (strategy == "PerReplica")
            assert cluster.found(PVCS, "chat-cache")


@pytest.mark.parametrize("retain", [False, True])
async def test_replace_deletes_the_former_claim_unless_it_is_retained(retain: bool) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"retain": retain})
        await cluster.pod(running(ready=True, started=True))
        await cluster.scale(1, ready=1)
        await cluster.change(cache={"strategy": "PerReplica", "replace": True})
        assert cluster.found(PVCS, "chat-cache")
        await job_reports(cluster, FIRST)
        assert bool(cluster.found(PVCS, "chat-cache")) == retain


async def test_a_sleeping_service_keeps_its_former_claim_until_a_replica_serves() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.change(cache={"strategy": "PerReplica", "replace": True})
        await job_reports(cluster, FIRST)
        assert cluster.found(PVCS, "chat-cache")
        await cluster.scale(1, ready=1)
        assert not cluster.found(PVCS, "chat-cache")


def test_a_turn_does_not_count_a_sound_download_as_a_slow_start() -> None:
    placed = {"conditions": [{"type": "PodScheduled", "lastTransitionTime": "1970-01-01T00:00:00Z"}]}
    waited = {"terminated": {"exitCode": 0, "finishedAt": "1970-01-01T00:10:00Z"}}
    done = {"initContainerStatuses": [{"name": "wait-for-prewarm", "state": waited}]}
    own = {names.LABEL_PER_REPLICA: "true"}
    pods = [pod(status | placed, labels=own) for status in (downloading(), downloading(NO_SPACE), done)]
    assert [download_time(each, 900) for each in (*pods, pod(done | placed))] == [900, 0, 600, 0]


def unschedulable(message: str) -> Object:
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return {"phase": "Pending", "conditions": [condition]}


@pytest.mark.parametrize("why", ["had volume node affinity conflict", "didn't match pod affinity rules"])
@pytest.mark.parametrize("ready", [0, 1])
async def test_a_second_replica_that_its_cache_keeps_from_a_node_names_the_strategy(
    why: str, ready: int
) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"max": 2})
        first = pod(running(ready=bool(ready)), name="chat-first")
        first["spec"]["nodeName"] = "node-1"
        cluster.server.put(first)
        await cluster.scale(2, ready=ready)
        await cluster.pod(unschedulable(f"1 Insufficient nvidia.com/gpu, 1 node(s) {why}."))
        await cluster.settle(60)
        advice = "chat-cache ties all replicas to node node-1; set cache.strategy to PerReplica or SharedPVC"
        assert cluster.status()["podWait"]["message"].count(advice) == 1
        assert ready or advice in cluster.message("Ready")
        assert "new cache" not in str(cluster.status())
        assert cluster.status()["desiredReplicas"] == 2


async def test_a_small_disk_and_a_missing_class_are_named() -> None:
    async with Cluster() as cluster:
        cluster.server.put(
            {"apiVersion": STORAGE_CLASSES.api_version, "kind": "StorageClass", "metadata": {"name": "slow"}}
        )
        await pinned(cluster)
        await cluster.pod(unschedulable("1 Insufficient ephemeral-storage."))
        assert "set cache.storageClassName" in cluster.message("Ready")
        await cluster.change(cache={"storageClassName": "fast"})
        assert cluster.condition("Degraded") == ("True", "StorageClassMissing")


@pytest.mark.parametrize("name", ["prewarm", "install-exit", "pull-engine-image"])
def test_a_template_cannot_replace_a_step_of_the_download(name: str) -> None:
    template = {"spec": {"initContainers": [{"name": name, "image": "example.com/mine:1"}]}}
    assert name in named(pod_of(backend(plan(service(**OWN))))["initContainers"])
    assert name in named(
        pod_of(objects(plan(service(podTemplate=template)))["Deployment/chat"])["initContainers"]
    )
    with pytest.raises(PlanError, match=rf"initContainers\[0\].name: .*{name} .*PerReplica"):
        plan(service(podTemplate=template, **OWN))


def test_a_users_sidecar_named_prewarm_is_no_download() -> None:
    sidecar = {"name": "prewarm", "image": "example.com/mine:1", "restartPolicy": "Always", "args": ["warm"]}
    made = objects(plan(service(podTemplate={"spec": {"initContainers": [sidecar]}})))
    assert not has_download(made["Deployment/chat"])
