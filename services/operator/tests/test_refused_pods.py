"""The status knows what admission will refuse, and a dry run alone fails no request."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

import pytest
from cluster import EPOCH, NAMESPACE, Cluster, running, waiting
from noctaya_api import names
from noctaya_operator.kinds import LLM_GATEWAYS
from noctaya_operator.kube.objects import Object, annotations_of, deleting, uid_of
from noctaya_operator.kube.resources import (
    ADMISSION_POLICIES,
    DEPLOYMENTS,
    JOBS,
    LIMIT_RANGES,
    NAMESPACES,
    PODS,
    RESOURCE_QUOTAS,
    Resource,
)
from rooms import HAMI_FULL
from samples import IMAGES
from shared import raw_gateway

pytestmark = pytest.mark.looptime

POLICY = "ValidatingAdmissionPolicy 'team' with binding 'team' denied request: unknown registry"
WEBHOOK = 'admission webhook "policy" denied the request: only controllers may create Pods'
KYVERNO = 'admission webhook "validate.kyverno.svc-fail" denied the request: resource Pod/team/{} was blocked'
LIMIT = "maximum memory usage per Container is 1Gi, but limit is 2Gi"
QUOTA = "exceeded quota: team, requested: cpu=2,pods=1, used: cpu=1,pods=3, limited: cpu={},pods=3"
DENIED = ("True", "AdmissionDenied")


def refuse(cluster: Cluster, cause: str, workload: str = "chat") -> None:
    def judge(verb: str, resource: Resource, obj: Object) -> str | None:
        name = obj["metadata"].get("name")
        return f'pods "{name}" is forbidden: {cause}' if name == f"{workload}-trial" else None

    cluster.server.admission.append(judge)


async def put_rule(cluster: Cluster, kind: Resource = ADMISSION_POLICIES, **fields: Object) -> None:
    metadata = {"name": "team", "namespace": NAMESPACE} if kind.namespaced else {"name": "team"}
    cluster.server.put({"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, **fields})
    await cluster.settle(3)


def trials(cluster: Cluster) -> int:
    return sum(request.pod_trial for request in cluster.server.requests)


def failure_notice(cluster: Cluster) -> str:
    return annotations_of(cluster.the(PODS, "chat-gateway-x")).get(names.ANNOTATION_ACTIVATION_FAILURE, "")


def failed_create(cause: str) -> list[Object]:
    return [{"type": "ReplicaFailure", "status": "True", "message": cause}]


@pytest.mark.parametrize(
    ("kind", "cause", "reason"),
    [
        (NAMESPACES, 'violates PodSecurity "restricted:latest": runAsNonRoot != true', "PodSecurityDenied"),
        (RESOURCE_QUOTAS, "failed quota: team: must specify limits.cpu for: serving", "QuotaExceeded"),
        (RESOURCE_QUOTAS, QUOTA.format("1500m"), "QuotaExceeded"),
        (LIMIT_RANGES, LIMIT, "AdmissionDenied"),
        (ADMISSION_POLICIES, POLICY, "AdmissionDenied"),
    ],
)
async def test_a_rule_shows_and_goes_while_the_model_sleeps(kind: Resource, cause: str, reason: str) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.gateway_pod()
        refuse(cluster, cause)
        await put_rule(cluster, kind)
        assert cluster.condition("Ready") == ("False", reason)
        await cluster.settle(170)
        cluster.forget_requests()
        await cluster.settle(120)
        assert not trials(cluster)
        await cluster.restart()
        assert not cluster.writes()
        assert not failure_notice(cluster)
        cluster.server.admission.clear()
        await put_rule(cluster, kind, spec={"lifted": True})
        assert cluster.condition("Ready") == ("True", "ScaledToZero")


@pytest.mark.parametrize(
    ("part", "suffix"), [("download", "prewarm"), ("gateway", "gateway"), ("scaler", "scaler")]
)
async def test_each_pod_is_checked_before_the_first_status(part: str, suffix: str) -> None:
    async with Cluster(gateways=2) as cluster:
        refuse(cluster, LIMIT, f"chat-{suffix}")
        await cluster.service(cache={"prewarm": True})
        assert cluster.message("Degraded") == f"the {part}'s Pod would be refused: {LIMIT}"
        written = [each.body for each in cluster.writes() if each.subresource and each.name == "chat"]
        assert written[-1]["status"]["refusedInDryRun"]
        assert {body["status"]["phase"] for body in written} == {"Degraded"}


async def test_a_refused_llmgateway_shows_on_itself_and_its_services() -> None:
    async with Cluster() as cluster:
        name = raw_gateway()["metadata"]["name"]
        refuse(cluster, LIMIT, names.shared_scaler_name(name))
        cluster.server.put(raw_gateway())
        await cluster.service()
        assert cluster.the(LLM_GATEWAYS, name)["status"]["conditions"][0]["reason"] == "AdmissionDenied"
        assert cluster.condition("Degraded") == DENIED


@pytest.mark.parametrize(
    "cause",
    [
        QUOTA.format(2),
        HAMI_FULL,
        f"{HAMI_FULL} for device NVIDIA",
        'User "operator" cannot create resource "pods"',
        POLICY,
    ],
)
async def test_a_full_quota_a_missing_right_and_a_policy_about_users_are_no_refusals(cause: str) -> None:
    async with Cluster() as cluster:
        await put_rule(cluster, spec={"validations": [{"expression": "request.userInfo.username == 'x'"}]})
        await put_rule(cluster, RESOURCE_QUOTAS)
        refuse(cluster, cause)
        await cluster.idle_service()
        assert trials(cluster)
        assert cluster.condition("Degraded") == ("False", "Inactive")
        await cluster.settle(60)
        cluster.forget_requests()
        await put_rule(cluster, RESOURCE_QUOTAS, status={"used": {"pods": "1"}})
        await cluster.settle(1000)
        assert not trials(cluster)


async def test_a_webhooks_refusal_leaves_the_service_ready_and_a_real_pod_disproves_it() -> None:
    async with Cluster() as cluster:
        refuse(cluster, WEBHOOK)
        await cluster.idle_service()
        assert cluster.condition("Degraded") == DENIED
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        assert cluster.condition("Stalled") == ("", "")
        await cluster.pod(running(ready=True))
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.settle(60)
        assert cluster.condition("Degraded") == ("False", "Inactive")


async def test_real_pods_disprove_a_webhook_that_names_each_pod() -> None:
    async with Cluster() as cluster:
        for name in ("chat", "second", "sleeper"):
            refuse(cluster, KYVERNO.format(f"{name}-trial"), name)
            await cluster.idle_service(name=name)
        await cluster.settle(20)
        for name in ("chat", "second"):
            await cluster.pod(running(ready=True), name=f"{name}-abc", service=name)
        await cluster.settle(20)
        for name in ("chat", "second", "sleeper"):
            assert cluster.condition("Degraded", name=name)[0] == "False"
        await cluster.restart()
        for name in ("chat", "second"):
            assert cluster.condition("Degraded", name=name)[0] == "False"


async def test_a_rule_warns_beside_an_older_pod_until_a_new_pod_passes_it() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1, ready=1)
        await cluster.pod(running(ready=True))
        refuse(cluster, POLICY)
        await put_rule(cluster)
        assert cluster.condition("Degraded") == DENIED
        assert cluster.condition("Ready") == ("True", "Available")
        await cluster.pod(running(ready=True), name="chat-new")
        assert cluster.condition("Degraded") == ("False", "Healthy")


@pytest.mark.parametrize("real", ['Internal error occurred: failed calling webhook "mesh"', HAMI_FULL])
async def test_a_forecast_fails_no_request_when_the_real_pod_meets_something_else(real: str) -> None:
    async with Cluster() as cluster:
        refuse(cluster, WEBHOOK)
        await cluster.idle_service()
        await cluster.gateway_pod()
        await cluster.settle(70)
        await cluster.scale(1, conditions=failed_create(real))
        assert not failure_notice(cluster)
        assert real in cluster.message("Degraded")


async def test_a_forecast_does_not_hide_a_failed_start() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1)
        await cluster.pod(waiting("ImagePullBackOff"))
        await cluster.scale(0)
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        refuse(cluster, WEBHOOK)
        await put_rule(cluster)
        assert cluster.condition("Degraded") == ("True", "ImagePullFailed")


async def test_a_policy_about_owners_is_no_refusal_even_while_a_quota_is_full() -> None:
    async with Cluster() as cluster:
        expression = "object.metadata.ownerReferences[0].kind in ['ReplicaSet', 'Job']"
        await put_rule(cluster, spec={"validations": [{"expression": expression}]})
        refuse(cluster, POLICY)
        await cluster.idle_service()
        assert cluster.condition("Ready") == ("True", "ScaledToZero")
        await cluster.scale(1, conditions=failed_create(QUOTA.format(2)))
        assert cluster.condition("Degraded") != DENIED


async def test_a_failure_after_a_foreseen_refusal_gets_its_minute() -> None:
    async with Cluster() as cluster:
        refuse(cluster, WEBHOOK)
        await cluster.idle_service()
        await cluster.gateway_pod()
        await cluster.settle(70)
        await cluster.scale(1)
        await cluster.pod(waiting("ImagePullBackOff"))
        assert not failure_notice(cluster)
        await cluster.settle(70)
        assert failure_notice(cluster)


async def test_a_webhook_is_asked_less_often_with_more_workloads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("noctaya_operator.apply.admission.LONG_PAUSE", timedelta(seconds=10))
    async with Cluster() as cluster:
        refuse(cluster, WEBHOOK)
        await cluster.idle_service()
        await cluster.settle(170)
        cluster.forget_requests()
        await cluster.settle(180)
        assert trials(cluster) == 1


async def test_requests_fail_at_once_when_the_real_pod_is_refused_too() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.gateway_pod()
        refuse(cluster, WEBHOOK)
        await cluster.scale(1, conditions=failed_create(WEBHOOK))
        assert failure_notice(cluster) == f"the engine's Pod is refused: {WEBHOOK}"


async def test_a_refused_gateway_shows_without_a_dry_run_until_its_template_changes() -> None:
    async with Cluster() as cluster:
        await cluster.service()
        cluster.server.set_status(
            DEPLOYMENTS, NAMESPACE, "chat-gateway", {"conditions": failed_create(POLICY)}
        )
        await cluster.settle()
        assert cluster.message("Degraded") == f"the gateway's Pod is refused: {POLICY}"
        await cluster.change(commonMetadata={"labels": {"team": "search"}})
        assert cluster.condition("Degraded") == ("False", "Progressing")


async def test_a_refused_download_fails_requests_and_is_replaced_for_another_image() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        await cluster.gateway_pod()
        job = cluster.the(JOBS, "chat-prewarm")
        event = {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": "refused", "namespace": NAMESPACE},
            "regarding": {"kind": "Job", "name": "chat-prewarm", "uid": uid_of(job)},
            "reason": "FailedCreate",
            "note": f"Error creating: {POLICY}",
        }
        cluster.server.put(event)
        cluster.clock_error = datetime.fromisoformat(job["metadata"]["creationTimestamp"]) - EPOCH
        await cluster.restart()
        assert failure_notice(cluster) == f"the download's Pod is refused: {POLICY}"
        await cluster.restart(images=replace(IMAGES, prewarm="mirror.example/agent:1"))
        assert deleting(cluster.the(JOBS, "chat-prewarm"))
        assert not failure_notice(cluster)


async def test_a_job_whose_image_admission_rewrote_stays_and_the_status_names_the_image() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache={"prewarm": True})
        job, image = cluster.the(JOBS, "chat-prewarm"), "mirror.example/agent:1"
        job["spec"]["template"]["spec"]["containers"][0]["image"] = image
        cluster.server.put(job)
        await cluster.prewarm_pod(waiting("ImagePullBackOff", container="prewarm", image=image))
        assert not deleting(cluster.the(JOBS, "chat-prewarm"))
        assert image in cluster.message("Ready")
