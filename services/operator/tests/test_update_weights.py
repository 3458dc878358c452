"""New weights come beside those that have served, and the previous manifest always applies."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster, pod, running, waiting
from noctaya_api import names
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object, annotations_of, deleting, owner_reference, uid_of
from noctaya_operator.kube.resources import JOBS, PODS, PVCS
from updates import CRASH, flags, state, template

pytestmark = pytest.mark.looptime

USUAL = "chat-prewarm"
SECOND = "chat-update"
RELEASE = pytest.mark.release


async def agent_is(cluster: Cluster, name: str, status: Object) -> None:
    labels = {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_LLMSERVICE: "chat"}
    made = pod(
        status, name=f"{name}-x", labels=labels, ownerReferences=[owner_reference(cluster.the(JOBS, name))]
    )
    made["spec"]["nodeName"] = "a"
    cluster.server.put(made)
    await cluster.settle(1)


def exited(code: int, message: str, container: str = "prewarm") -> Object:
    ended = {"exitCode": code, "message": message}
    statuses = [{"name": container, "state": {"terminated": ended}}]
    return {"phase": "Running" if code else "Succeeded", "containerStatuses": statuses}


def failed(code: int, reason: str) -> Object:
    return exited(code, json.dumps({"code": code, "reason": reason, "message": f"it says {reason}"}))


async def completes(cluster: Cluster, name: str, content: str = "b") -> None:
    report = {"code": 0, "digest": f"sha256:{content * 64}", "revision": content * 40}
    await agent_is(cluster, name, exited(0, json.dumps(report)))
    cluster.server.set_status(JOBS, NAMESPACE, name, {"conditions": [{"type": "Complete", "status": "True"}]})
    await cluster.settle()


async def replica_is(cluster: Cluster, status: Object, *, ready: int) -> None:
    made = pod(status, **template(cluster)["metadata"])
    cluster.server.put(made | {"spec": template(cluster)["spec"] | {"nodeName": "a"}})
    await cluster.scale(1, ready=ready)


async def serves(cluster: Cluster) -> None:
    await replica_is(cluster, running(ready=True), ready=1)


async def crashes(cluster: Cluster) -> None:
    await replica_is(cluster, waiting("CrashLoopBackOff"), ready=0)


async def sleeps(cluster: Cluster) -> None:
    cluster.server.remove(PODS, NAMESPACE, "chat-abc")
    await cluster.scale(0)


def bind(cluster: Cluster, capacity: str) -> None:
    status = {"phase": "Bound", "capacity": {"storage": capacity}}
    cluster.server.set_status(PVCS, NAMESPACE, "chat-cache", status)


def add_class(cluster: Cluster, name: str) -> None:
    kind = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
    cluster.server.put(kind | {"allowVolumeExpansion": name == "growing"})


async def collect_garbage(cluster: Cluster) -> None:
    """End deletions in the foreground, as Kubernetes does."""
    while True:
        for resource in (JOBS, PVCS):
            for going in filter(deleting, cluster.server.all(resource)):
                name = going["metadata"]["name"]
                if cluster.found(PODS, f"{name}-x"):
                    cluster.server.remove(PODS, NAMESPACE, f"{name}-x")
                cluster.server.remove(resource, NAMESPACE, name)
        await cluster.server.api.store.changed()


@asynccontextmanager
async def asleep(
    uri: str = "hf://org/old", *, policy: str = "Rollback", **cache: Any
) -> AsyncIterator[Cluster]:
    """Run a prewarmed service once, and let it sleep."""
    async with Cluster() as cluster, asyncio.TaskGroup() as group:
        add_class(cluster, "growing")
        add_class(cluster, "fixed")
        common = {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "spec": {"accessModes": ["ReadWriteMany"]},
        }
        cluster.server.put(common | {"metadata": {"name": "common", "namespace": NAMESPACE}})
        cluster.server.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
        source = {"uri": uri, "allowTags": True} if uri.startswith("oci") else {"uri": uri}
        await cluster.idle_service(
            updatePolicy=policy, model={"source": source}, cache={"prewarm": True, **cache}
        )
        if cluster.found(PVCS, "chat-cache"):
            bind(cluster, "50Gi")
        await completes(cluster, USUAL, "a")
        await serves(cluster)
        await sleeps(cluster)
        collector = group.create_task(collect_garbage(cluster))
        yield cluster
        collector.cancel()


async def edit(cluster: Cluster, uri: str = "hf://org/new", **cache: Any) -> None:
    await cluster.change(model={"source": {"uri": uri}}, cache={"replace": True, **cache})


def is_held(cluster: Cluster) -> bool:
    return names.ANNOTATION_KEDA_PAUSED_REPLICAS in annotations_of(cluster.the(SCALED_OBJECTS, "chat"))


def jobs(cluster: Cluster) -> dict[str, str]:
    """Map each download to its source."""
    found = {name: job for name in (USUAL, SECOND) if (job := cluster.found(JOBS, name))}
    return {name: annotations_of(job)[names.ANNOTATION_MODEL_SOURCE] for name, job in found.items()}


def job_pod(cluster: Cluster, name: str) -> Object:
    return cluster.the(JOBS, name)["spec"]["template"]["spec"]


def setting(cluster: Cluster, name: str, variable: str = names.ENV_PREWARM_KEEP_ONLY) -> str | None:
    variables = job_pod(cluster, name)["containers"][0].get("env", ())
    return next((each["value"] for each in variables if each["name"] == variable), None)


def weights_in_use(cluster: Cluster) -> str:
    return template(cluster)["spec"]["containers"][0]["args"][0]


def message(cluster: Cluster) -> str:
    return cluster.status()["update"]["message"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "cache", "deletes"),
    [
        ("hf://org/old", {}, True),
        ("oci://registry.example/model:old", {}, True),
        ("hf://org/old", {"strategy": "SharedPVC", "claimName": "common"}, False),
        pytest.param("s3://bucket/old", {"strategy": "SharedPVC"}, True, marks=RELEASE),
        pytest.param("modelscope://org/old", {"strategy": "HostPath"}, True, marks=RELEASE),
        pytest.param("hf://org/old", {"strategy": "PerReplica"}, False, marks=RELEASE),
        pytest.param("oci://registry.example/model:old", {"strategy": "PerReplica"}, False, marks=RELEASE),
    ],
)
async def test_old_weights_answer_until_the_new_ones_have_served(old: str, cache: Object, deletes: bool):
    new = old.replace("old", "new")
    async with asleep(old, **cache) as cluster:
        assert ("limitation" in cluster.status()["update"]) is not deletes
        good = template(cluster)
        cluster.forget_requests()
        await edit(cluster, new)
        await flags(cluster, CRASH)
        await cluster.restart()
        assert state(cluster) == "Downloading"
        assert template(cluster) == good
        assert setting(cluster, SECOND) == (weights_in_use(cluster) if deletes else None)
        assert setting(cluster, SECOND, names.ENV_PREWARM_PRUNE) is None

        await completes(cluster, SECOND)
        assert state(cluster) == "Untried"
        await crashes(cluster)
        await serves(cluster)
        assert state(cluster) == "RolledBack"
        assert template(cluster) == good
        assert jobs(cluster) == {USUAL: old, SECOND: new}

        await sleeps(cluster)
        await flags(cluster)
        await serves(cluster)
        await cluster.restart()
        verified = template(cluster)
        assert state(cluster) == "Verified"
        assert setting(cluster, USUAL) == (weights_in_use(cluster) if deletes else None)
        assert "initContainers" not in job_pod(cluster, USUAL)

        await sleeps(cluster)
        await completes(cluster, USUAL)
        assert jobs(cluster) == {USUAL: new}
        assert template(cluster) == verified != good
        assert not any(names.ANNOTATION_KEDA_PAUSED_REPLICAS in str(write.body) for write in cluster.writes())


@pytest.mark.slow
async def test_the_last_good_weights_outlast_a_series_of_bad_edits():
    no_login = "Error: basic credential not found\nPlease check whether the registry credential is correct"
    artifact = f"oci://registry.example/private@sha256:{'d' * 64}"
    no_tag = "Error response from registry: failed to resolve typo: registry.example/model:typo: not found"
    async with asleep() as cluster:
        good = template(cluster)
        proof = uid_of(cluster.the(JOBS, USUAL))
        for uri, status, words, is_retried in (
            ("hf://org/typo", failed(11, "NotFound"), "it says NotFound", False),
            ("hf://org/gated", failed(10, "NotAuthorised"), "it says NotAuthorised", True),
            (artifact, exited(1, no_login, "pull-oci-model"), "credential", True),
            ("hf://org/large", failed(12, "NoSpace"), "Raise cache.size, or set updatePolicy", True),
            (
                f"oci://registry.example/model@sha256:{'c' * 64}",
                exited(1, no_tag, "pull-oci-model"),
                no_tag,
                False,
            ),
        ):
            await edit(cluster, uri)
            await agent_is(cluster, SECOND, status)
            assert state(cluster) == "RolledBack"
            assert words in message(cluster)
            assert ("retryAt" in cluster.status()["update"]) is is_retried
            assert template(cluster) == good
            assert not is_held(cluster)

        await edit(cluster, "hf://org/old", replace=None)
        assert state(cluster) == "Verified"
        assert uid_of(cluster.the(JOBS, USUAL)) == proof
        assert list(jobs(cluster)) == [USUAL]


@pytest.mark.slow
async def test_an_outage_is_tried_again():
    async with asleep() as cluster:
        await edit(cluster)
        await agent_is(cluster, SECOND, failed(16, "NetworkFault"))
        assert state(cluster) == "Downloading"
        assert "it says NetworkFault" in message(cluster)

        cluster.server.set_status(
            JOBS, NAMESPACE, SECOND, {"conditions": [{"type": "Failed", "status": "True"}]}
        )
        await cluster.settle()
        assert state(cluster) == "RolledBack"
        await cluster.settle(900)
        await completes(cluster, SECOND)
        assert state(cluster) == "Untried"


async def test_the_status_shows_how_far_the_new_weights_are():
    async with asleep() as cluster:
        await edit(cluster)
        cluster.progress[f"http://10.0.0.7:{names.PREWARM_PORT}/progress"] = (
            b'{"bytesDone": 5, "bytesTotal": 9}'
        )
        await agent_is(
            cluster, SECOND, running(container="prewarm") | {"phase": "Running", "podIP": "10.0.0.7"}
        )
        await cluster.settle(10)
        assert "5 B of 9 B downloaded" in message(cluster)
        assert cluster.status()["prewarm"]["state"] == "Complete"


@pytest.mark.slow
async def test_a_claim_grows_with_the_edit_and_stays_after_the_undo():
    async with asleep(storageClassName="growing") as cluster:
        claim = uid_of(cluster.the(PVCS, "chat-cache"))
        await edit(cluster, size="90Gi")
        await agent_is(cluster, SECOND, failed(12, "NoSpace"))
        bind(cluster, "90Gi")
        await cluster.settle(10)
        assert state(cluster) == "Downloading"
        await completes(cluster, SECOND)

        await edit(cluster, "hf://org/old", size=None)
        assert cluster.condition("Degraded")[0] == "False"
        assert uid_of(cluster.the(PVCS, "chat-cache")) == claim
        assert cluster.the(PVCS, "chat-cache")["spec"]["resources"]["requests"]["storage"] == "90Gi"
        assert setting(cluster, SECOND) == weights_in_use(cluster)
        await completes(cluster, SECOND)
        assert jobs(cluster) == {USUAL: "hf://org/old"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("uri", "cache", "words"),
    [
        ("hf://org/new", {"replace": False}, "set cache.replace"),
        ("hf://org/new", {"size": "90Gi"}, "set updatePolicy to Replace"),
        ("hf://org/old", {"strategy": "SharedPVC"}, "set updatePolicy to Replace"),
        ("pvc://typo/model", {"strategy": "None", "prewarm": False}, "There is no PersistentVolumeClaim"),
    ],
)
async def test_an_edit_that_cannot_be_staged_touches_nothing(uri: str, cache: Object, words: str):
    async with asleep(storageClassName="fixed") as cluster:
        good = template(cluster)
        cluster.forget_requests()
        await edit(cluster, uri, **cache)
        assert state(cluster) == "RolledBack"
        assert words in message(cluster)
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        assert template(cluster) == good
        assert [write for write in cluster.writes() if write.verb == "delete"] == []


async def test_the_policy_replace_is_the_way_out_of_a_full_cache():
    async with asleep() as cluster:
        await edit(cluster)
        await agent_is(cluster, SECOND, failed(12, "NoSpace"))
        await cluster.change(updatePolicy="Replace")
        assert jobs(cluster) == {USUAL: "hf://org/new"}
        assert setting(cluster, USUAL, names.ENV_PREWARM_PRUNE) == "true"


@pytest.mark.parametrize(
    ("revision", "cache", "warns"),
    [
        ("", {}, True),
        ("@main", {"strategy": "None"}, True),
        ("@" + "a" * 40, {}, False),
        ("", {"prewarm": True}, False),
    ],
)
async def test_the_status_warns_if_the_engine_chooses_the_commit(revision: str, cache: dict, warns: bool):
    async with Cluster() as cluster:
        await cluster.idle_service(updatePolicy="Rollback")
        await cluster.change(model={"source": {"uri": f"hf://org/model{revision}"}}, cache=cache)
        assert ("newest commit" in cluster.status()["update"].get("limitation", "")) is warns


async def test_an_engine_that_fetched_for_itself_answers_during_the_first_prewarming():
    async with Cluster() as cluster:
        await cluster.idle_service(updatePolicy="Rollback")
        await serves(cluster)
        assert "set cache.prewarm" in cluster.status()["update"]["limitation"]
        await sleeps(cluster)
        await cluster.change(cache={"prewarm": True})
        assert state(cluster) == "Downloading"
        assert not is_held(cluster)
        await completes(cluster, USUAL)
        await serves(cluster)
        assert state(cluster) == "Verified"


@pytest.mark.slow
async def test_an_edit_during_the_clean_up_stops_it():
    async with asleep() as cluster:
        await edit(cluster)
        await completes(cluster, SECOND)
        await serves(cluster)
        await sleeps(cluster)

        await edit(cluster, "hf://org/old", replace=None)
        assert jobs(cluster) == {USUAL: "hf://org/old", SECOND: "hf://org/new"}
        assert setting(cluster, USUAL) == weights_in_use(cluster)
        await completes(cluster, USUAL)
        await serves(cluster)
        assert setting(cluster, SECOND) == weights_in_use(cluster)
        await completes(cluster, SECOND)
        assert jobs(cluster) == {USUAL: "hf://org/old"}


@pytest.mark.slow
async def test_without_a_policy_the_previous_manifest_applies_and_no_other():
    async with asleep(policy="Replace", storageClassName="growing") as cluster:
        before = template(cluster)
        claim = uid_of(cluster.the(PVCS, "chat-cache"))
        await edit(cluster, size="90Gi")
        await completes(cluster, USUAL)
        await edit(cluster, "hf://org/third", replace=None)
        assert "set cache.replace" in cluster.message("Degraded")

        await cluster.restart()
        await edit(cluster, "hf://org/old", replace=None, size=None)
        await completes(cluster, USUAL)
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        assert template(cluster) == before
        assert uid_of(cluster.the(PVCS, "chat-cache")) == claim

        await edit(cluster, replace=None)
        assert jobs(cluster) == {USUAL: "hf://org/old"}


@pytest.mark.slow
async def test_the_previous_manifest_brings_the_previous_kind_of_claim_back():
    async with asleep(policy="Replace", storageClassName="fixed") as cluster:
        for storage_class, replace in (("growing", True), ("fixed", None)):
            await edit(cluster, "hf://org/old", storageClassName=storage_class, replace=replace)
            await completes(cluster, "chat-check")
            assert cluster.the(PVCS, "chat-cache")["spec"]["storageClassName"] == storage_class
            bind(cluster, "50Gi")
            await completes(cluster, USUAL)
        assert cluster.condition("Ready") == ("True", "ScaledToZero")


@pytest.mark.slow
async def test_a_download_that_never_gets_a_pod_fails_the_revision():
    async with asleep() as cluster:
        await edit(cluster)
        cluster.server.set_status(JOBS, NAMESPACE, SECOND, {"startTime": cluster.now().isoformat()})
        await cluster.settle(590)
        assert state(cluster) == "Downloading"
        await cluster.settle(20)
        assert state(cluster) == "RolledBack"


@pytest.mark.slow
async def test_the_weights_stay_for_an_undo_when_there_is_no_rollback():
    async with asleep() as cluster:
        good = template(cluster)
        await flags(cluster, "--api-key=new")
        await edit(cluster)
        assert state(cluster) == "Untried"
        assert setting(cluster, SECOND, names.ENV_PREWARM_PRUNE) is None

        await edit(cluster, "hf://org/old", replace=None)
        await flags(cluster)
        assert template(cluster) == good
        assert not is_held(cluster)


async def test_a_foreign_job_with_the_second_name_is_named_and_left_alone():
    async with asleep() as cluster:
        metadata = {"name": SECOND, "namespace": NAMESPACE}
        foreign = cluster.server.put({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata})
        await edit(cluster)
        assert state(cluster) == "RolledBack"
        assert SECOND in message(cluster)
        assert cluster.the(JOBS, SECOND) == foreign


@pytest.mark.slow
async def test_a_rollback_finds_the_node_of_the_weights_after_their_pod_is_gone():
    async with asleep(strategy="HostPath") as cluster:
        await cluster.job_is("Complete", at=cluster.now())
        good = template(cluster)
        cluster.server.remove(PODS, NAMESPACE, f"{USUAL}-x")
        await flags(cluster, CRASH)
        await edit(cluster)
        assert job_pod(cluster, SECOND)["affinity"] == good["spec"]["affinity"]
        await completes(cluster, SECOND)
        await crashes(cluster)
        await serves(cluster)
        assert template(cluster) == good


@pytest.mark.slow
async def test_a_revision_that_served_despite_a_failed_prewarming_needs_no_new_job():
    async with asleep() as cluster:
        await cluster.job_is("Failed")
        former = cluster.the(JOBS, USUAL)
        await flags(cluster, CRASH)
        await edit(cluster)
        await completes(cluster, SECOND)
        await crashes(cluster)
        await serves(cluster)
        assert state(cluster) == "RolledBack"
        assert cluster.the(JOBS, USUAL) == former


async def test_network_policies_for_downloads_select_the_second_job_too():
    async with asleep() as cluster:
        await edit(cluster)
        usual = cluster.the(JOBS, USUAL)["spec"]["template"]["metadata"]["labels"]
        second = cluster.the(JOBS, SECOND)["spec"]["template"]["metadata"]["labels"]
        assert second["app.kubernetes.io/name"] == usual["app.kubernetes.io/name"]


@pytest.mark.slow
async def test_an_edit_repairs_a_service_whose_last_good_claim_is_gone():
    async with asleep(strategy="SharedPVC", claimName="common") as cluster:
        cluster.server.put(
            cluster.the(PVCS, "common") | {"metadata": {"name": "next", "namespace": NAMESPACE}}
        )
        cluster.server.remove(PVCS, NAMESPACE, "common")
        await edit(cluster, "hf://org/old", claimName="next")
        assert state(cluster) == "Untried"
        assert is_held(cluster)

        await completes(cluster, SECOND)
        await serves(cluster)
        assert state(cluster) == "Verified"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "cache"),
    [("oci://registry.example/model:old", {}), ("hf://org/old", {"strategy": "PerReplica"})],
    ids=["digest", "commit"],
)
async def test_a_rollback_knows_what_its_source_was_resolved_to(old: str, cache: Object):
    async with asleep(old, **cache) as cluster:
        good = template(cluster)
        cluster.server.remove(PODS, NAMESPACE, f"{USUAL}-x")
        await edit(cluster, old.replace("old", "new"))
        await flags(cluster, CRASH)
        await completes(cluster, SECOND)
        assert "b" * 40 in str(template(cluster))

        await crashes(cluster)
        await serves(cluster)
        assert template(cluster) == good
