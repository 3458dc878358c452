"""What Pod templates do to the operator's Deployments and Jobs."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from cluster import Cluster
from fake_apiserver.protocol import Refused
from noctaya_core.pod_template.refusals import template_problems
from noctaya_operator.defaults import parse_chart_template
from noctaya_operator.kube.objects import Object, deleting
from noctaya_operator.kube.resources import JOBS
from noctaya_operator.observe.pruning import keep_pod
from noctaya_operator.plan.error import PlanError
from noctaya_operator.room.requests import accelerators_of
from noctaya_operator.settings import load_settings
from samples import ALL_TEMPLATES, IMAGES, OCI, backend, objects, plan, pod_of, runtime, service

PREWARMED: Object = {"prewarm": True, "strategy": "SharedPVC"}
DEDICATED: Object = {"key": "dedicated", "operator": "Exists"}
NODES: Object = {
    "requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [DEDICATED]}]
    }
}


def template(**spec: Any) -> Object:
    return {"spec": spec}


@pytest.mark.parametrize("own", [{}, {"preferredDuringSchedulingIgnoredDuringExecution": []}])
def test_only_a_templates_node_preferences_replace_those_of_gateways(own: Object) -> None:
    given = parse_chart_template(json.dumps(template(affinity={"nodeAffinity": NODES | own})), "gateway")
    usual, merged = (
        pod_of(objects(plan(pod_templates=templates))["Deployment/chat-gateway"])["affinity"]["nodeAffinity"]
        for templates in (ALL_TEMPLATES, replace(ALL_TEMPLATES, gateway=given))
    )
    assert merged == usual | NODES | own


def test_the_prewarm_job_follows_placement_and_identity_without_devices_or_sidecars() -> None:
    token = {"name": "HF_TOKEN", "valueFrom": {"secretKeyRef": {"name": "hub", "key": "token"}}}
    given = template(
        serviceAccountName="reader",
        tolerations=[DEDICATED],
        affinity={"nodeAffinity": NODES, "podAntiAffinity": {}},
        securityContext={"fsGroup": 7, "runAsUser": 0},
        resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}],
        containers=[
            {"name": "serving", "env": [token, {"name": "OTHER"}]},
            {"name": "logs", "image": "logs"},
        ],
    )
    chart = parse_chart_template(
        '{"spec": {"serviceAccountName": "any", "tolerations": [{"key": "spot"}]}}', "prewarm"
    )
    planned = plan(
        service(cache={"prewarm": True}, podTemplate=given),
        pod_templates=replace(ALL_TEMPLATES, prewarm=chart),
    )
    job = pod_of(objects(planned)["Job/chat-prewarm"])
    assert job["serviceAccountName"] == "reader"
    assert [item["key"] for item in job["tolerations"]] == ["nvidia.com/gpu", "spot", "dedicated"]
    assert job["affinity"].keys() == {"podAffinity", "nodeAffinity"}
    assert job["affinity"]["nodeAffinity"].items() >= NODES.items()
    assert (job["securityContext"]["fsGroup"], job["securityContext"]["runAsUser"]) == (7, 65532)
    assert "resourceClaims" not in job
    (agent,) = job["containers"]
    assert agent["env"][-1] == token


@pytest.mark.parametrize(
    "removal", [None, {"$patch": "delete"}, {"$patch": "replace"}, {"nodeAffinity": None}]
)
def test_an_affinity_that_the_service_removes_is_removed_from_the_job_too(removal: Object | None) -> None:
    engine = runtime(podTemplate=template(affinity={"nodeAffinity": NODES}))
    found = objects(plan(service(cache=PREWARMED, podTemplate=template(affinity=removal)), on=engine))
    for name in ("Deployment/chat", "Job/chat-prewarm"):
        assert not pod_of(found[name]).get("affinity")


def test_adjusting_the_waiting_container_adds_none_where_nothing_waits() -> None:
    waiting = {"name": "wait-for-prewarm", "resources": {"limits": {"memory": "1Gi"}}}
    engine = runtime(podTemplate=template(initContainers=[waiting]))
    assert "initContainers" not in pod_of(backend(plan(on=engine)))
    (container,) = pod_of(backend(plan(service(cache=PREWARMED), on=engine)))["initContainers"]
    assert container["resources"]["limits"]["memory"] == "1Gi"


@pytest.mark.parametrize("uri", ["hf://org/model", OCI])
def test_every_label_and_every_volume_with_data_of_the_operator_is_protected(uri: str) -> None:
    key = {"name": "keys", "key": "key"}
    given = service(
        uri=uri,
        model={"source": {"secretRef": {"name": "login"}}},
        endpoint={"authentication": {"secretRef": key}, "engineKeyRef": key},
    )
    found = objects(plan(given, gateways=2, traces_headers_secret="traces"))
    for pod in (obj["spec"]["template"] for obj in found.values() if "template" in obj.get("spec", ())):
        labels = {name: "" for name in pod["metadata"]["labels"] if "istio" not in name}
        volumes = [volume for volume in pod["spec"]["volumes"] if "emptyDir" not in volume]
        attempt = {"metadata": {"labels": labels}, "spec": {"volumes": volumes}}
        problems = template_problems(attempt, container=pod["spec"]["containers"][0]["name"])
        assert len(problems) == len(labels) + len(volumes)


def test_the_grace_period_has_to_cover_the_drain() -> None:
    engine = runtime(lifecycle={"preStopDrain": True})
    needed = pod_of(backend(plan(on=engine)))["terminationGracePeriodSeconds"]
    plan(service(podTemplate=template(terminationGracePeriodSeconds=needed)), on=engine)
    with pytest.raises(
        PlanError, match=f"terminationGracePeriodSeconds: {needed - 1} is less than the {needed}"
    ):
        plan(service(podTemplate=template(terminationGracePeriodSeconds=needed - 1)), on=engine)


def test_a_rollout_does_not_surge_where_the_scheduler_would_give_two_pods_one_device() -> None:
    def surge(**spec: Any) -> object:
        given = service(podTemplate=template(**spec))
        return backend(plan(given))["spec"]["strategy"]["rollingUpdate"]["maxSurge"]

    assert surge(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "gpu"}]) == 1
    assert surge(resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}]) == 0
    assert surge(nodeName="one") == 0


@pytest.mark.parametrize(
    ("accelerator", "surge"),
    [
        ({}, 1),
        ({"resourceName": "nvidia.com/gpu.shared"}, 0),
        ({"sharing": {"timeSliced": True}}, 0),
        ({"resourceName": "nvidia.com/gpu.shared", "sharing": {"timeSliced": False}}, 1),
    ],
)
def test_a_rollout_does_not_surge_on_a_time_sliced_device(accelerator: Object, surge: int) -> None:
    rendered = backend(plan(on=runtime(accelerator=accelerator)))
    assert rendered["spec"]["strategy"]["rollingUpdate"]["maxSurge"] == surge


def test_turns_do_not_mistake_a_network_device_for_the_accelerator() -> None:
    containers = [
        {"name": "serving", "resources": {"limits": {"mellanox.com/rdma": 4}}},
        {"name": "logs", "image": "logs", "lifecycle": {"preStop": {"sleep": {"seconds": 1}}}},
    ]
    given = service(podTemplate=template(containers=containers, affinity={"nodeAffinity": NODES}))
    pod = keep_pod(backend(plan(given))["spec"]["template"])
    assert accelerators_of(pod) == ("nvidia.com/gpu", 1)
    assert pod["spec"]["affinity"] == {"nodeAffinity": NODES}


@pytest.mark.looptime
async def test_an_upgrade_restarts_no_engine_but_a_new_image_in_the_template_does() -> None:
    def with_init(image: str) -> Object:
        return template(initContainers=[{"name": "warm", "image": image}])

    async with Cluster() as cluster:
        await cluster.change_runtime(podTemplate=with_init("warm:1"))
        await cluster.idle_service(cache=PREWARMED)
        await cluster.job_is("Complete")
        await cluster.scale(1, ready=1)
        cluster.forget_requests()
        await cluster.restart(images=replace(IMAGES, prewarm="prewarm:2"))
        assert not [write for write in cluster.writes() if not write.subresource]
        await cluster.change_runtime(podTemplate=with_init("warm:2"))
        images = [item["image"] for item in pod_of(cluster.the_deployment())["initContainers"]]
        assert images == ["prewarm:2", "warm:2"]


@pytest.mark.looptime
@pytest.mark.parametrize(("node", "replaced"), [("", True), ("node-1", False)])
@pytest.mark.parametrize(
    "change",
    [{"podTemplate": template(tolerations=[DEDICATED])}, {"accelerator": {"tolerations": [DEDICATED]}}],
)
async def test_a_new_toleration_replaces_only_a_job_without_a_node(
    change: Object, node: str, replaced: bool
) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(cache=PREWARMED)
        await cluster.prewarm_pod({"phase": "Pending"}, node=node)
        assert not deleting(cluster.the(JOBS, "chat-prewarm"))
        await cluster.change_runtime(**change)
        assert deleting(cluster.the(JOBS, "chat-prewarm")) is replaced


@pytest.mark.parametrize(
    ("flag", "expected"),
    [
        ("--allowed-metadata-keys=team=ml", "must be keys such as"),
        ("--allow-pod-templates=some", "'none', 'runtimes' or 'all'"),
        ("--scaler-pod-template={", "not JSON"),
        ("--scaler-pod-template=[]", "podTemplates.scaler: must be an object"),
        (
            '--prewarm-pod-template={"spec": {"containers": [{"name": "a"}]}}',
            "would keep the Job from ending",
        ),
        ('--gateway-pod-template={"spec": {"containers": [{"name": "a"}]}}', "the main container is gateway"),
        ('--gateway-pod-template={"spec": {"terminationGracePeriodSeconds": 1}}', "use drainTimeout"),
    ],
)
def test_a_refused_template_of_the_chart_stops_the_start(
    flag: str, expected: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        load_settings([flag])
    assert expected in capsys.readouterr().err


@pytest.mark.looptime
async def test_a_service_goes_on_within_a_minute_after_a_policy_accepts_its_template() -> None:
    def policy(_verb: str, _resource: object, obj: Object) -> None:
        if obj["kind"] == "Deployment":
            raise Refused(422, "Invalid", "the policy forbids shared namespaces")

    async with Cluster() as cluster:
        await cluster.change_runtime(podTemplate=template(hostIPC=True))
        cluster.server.admission.append(policy)
        await cluster.service()
        await cluster.settle(600)
        assert cluster.condition("Degraded") == ("True", "PodTemplate")
        cluster.server.admission.clear()
        await cluster.settle(61)
        assert pod_of(cluster.the_deployment())["hostIPC"] is True
