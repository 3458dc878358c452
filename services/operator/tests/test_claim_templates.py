"""The life of a service's ResourceClaimTemplates."""

import math
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster, pod, raw_runtime, running
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import (
    CLAIM_TEMPLATES,
    DEPLOYMENTS,
    DEVICE_CLASSES,
    PODS,
    RESOURCE_SLICES,
)
from samples import pod_of

pytestmark = pytest.mark.looptime

WHOLE = {"deviceClassName": "gpu.nvidia.com", "allocationMode": "ExactCount", "count": 1}
REFUSED = ("True", "DeviceClaim")


async def claiming_service(cluster: Cluster) -> None:
    runtime = raw_runtime(name="dra")
    runtime["spec"]["accelerator"] = {"deviceClassName": "gpu.nvidia.com", "sharing": {"method": "DRA"}}
    cluster.server.put(runtime)
    await cluster.idle_service(runtime={"name": "dra"}, resources={"fraction": {"memory": "6Gi"}})


def in_use(cluster: Cluster) -> str:
    return str(pod_of(cluster.the_deployment())["resourceClaims"][0]["resourceClaimTemplateName"])


def request_of(template: Object) -> Any:
    return template["spec"]["spec"]["devices"]["requests"][0]["exactly"]


async def test_a_template_is_made_restored_replaced_and_removed() -> None:
    async with Cluster() as cluster:
        await claiming_service(cluster)
        cluster.server.remove(CLAIM_TEMPLATES, NAMESPACE, in_use(cluster))
        await cluster.counted()
        template = cluster.the(CLAIM_TEMPLATES, in_use(cluster))
        assert request_of(template) == WHOLE | {"capacity": {"requests": {"memory": "6Gi"}}}
        assert template["metadata"]["ownerReferences"][0]["name"] == "chat"
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()

        await cluster.change(resources={"fraction": None})
        assert cluster.names_of(CLAIM_TEMPLATES) == [in_use(cluster)]
        assert request_of(cluster.the(CLAIM_TEMPLATES, in_use(cluster))) == WHOLE

        await cluster.stop()
        await cluster.change(runtime={"name": "engine"})
        await cluster.restart()
        assert not cluster.names_of(CLAIM_TEMPLATES)


async def test_a_new_label_reaches_later_claims() -> None:
    async with Cluster() as cluster:
        await claiming_service(cluster)
        name = in_use(cluster)
        await cluster.change(commonMetadata={"labels": {"team": "ml"}})
        assert cluster.the(CLAIM_TEMPLATES, name)["spec"]["metadata"]["labels"]["team"] == "ml"
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()


def publish(cluster: Cluster, mode: str) -> None:
    """A GPU as NVIDIA's driver publishes it with `--consumable-shares=MODE`."""
    limits = {"min": "1Mi" if mode == "memory" else "0", "max": "23028Mi", "step": "1Mi"}
    policy = {"default": "23028Mi" if mode == "memory" else "0", "validRange": limits}
    capacity = {"memory": {"value": "23028Mi", "requestPolicy": policy}}
    if mode.isdecimal():
        shares = {"default": "1", "validRange": {"min": "1", "max": mode, "step": "1"}}
        capacity["shares"] = {"value": mode, "requestPolicy": shares}
    device = {"name": "gpu-0", "allowMultipleAllocations": mode != "disabled", "capacity": capacity}
    pool = {"driver": "gpu.nvidia.com", "pool": {"name": "one"}, "nodeName": "one", "devices": [device]}
    for resource, spec in ((DEVICE_CLASSES, {}), (RESOURCE_SLICES, pool)):
        head = {"apiVersion": resource.api_version, "kind": resource.kind}
        cluster.server.put(head | {"metadata": {"name": "gpu.nvidia.com"}, "spec": spec})


@pytest.mark.parametrize(
    ("mode", "requests"),
    [
        ("disabled", None),
        ("memory", None),
        ("unlimited", {"memory": "23028Mi"}),
        ("4", {"memory": "23028Mi", "shares": "4"}),
    ],
)
async def test_only_a_new_template_asks_for_all_of_a_device_that_would_be_shared(
    mode: str, requests: dict[str, str] | None
) -> None:
    async with Cluster() as cluster:
        await claiming_service(cluster)
        await cluster.change(resources={"fraction": None})
        name = in_use(cluster)
        await cluster.counted()
        publish(cluster, mode)
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()

        cluster.server.remove(CLAIM_TEMPLATES, NAMESPACE, name)
        await cluster.settle()
        assert in_use(cluster) == name
        expected = WHOLE | ({"capacity": {"requests": requests}} if requests else {})
        assert request_of(cluster.the(CLAIM_TEMPLATES, name)) == expected


async def test_a_former_template_stays_while_a_replica_has_it() -> None:
    async with Cluster() as cluster:
        await claiming_service(cluster)
        replica = pod(running(ready=True), runtime="dra") | {"spec": pod_of(cluster.the_deployment())}
        cluster.server.put(replica)
        await cluster.scale(1, ready=1)
        await cluster.change(resources={"fraction": {"memory": "8Gi"}})
        assert len(cluster.names_of(CLAIM_TEMPLATES)) == 2
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.settle()
        assert cluster.names_of(CLAIM_TEMPLATES) == [in_use(cluster)]


async def test_a_foreign_template_of_that_name_is_left_alone() -> None:
    async with Cluster() as cluster:
        await claiming_service(cluster)
        name = in_use(cluster)
        foreign = cluster.the(CLAIM_TEMPLATES, name) | {"metadata": {"name": name, "namespace": NAMESPACE}}
        cluster.server.remove(CLAIM_TEMPLATES, NAMESPACE, name)
        cluster.server.put(foreign)
        await cluster.settle()
        assert cluster.condition("Degraded") == ("True", "NameConflict")
        await cluster.change(runtime={"name": "engine"})
        assert cluster.names_of(CLAIM_TEMPLATES) == [name]


@pytest.mark.parametrize("lacking", ["Kubernetes 1.34", "rights"])
async def test_only_a_service_that_claims_needs_dra(lacking: str) -> None:
    async with Cluster() as cluster:
        if lacking == "rights":
            cluster.server.faults.fail(
                status=403, reason="Forbidden", times=math.inf, resource=CLAIM_TEMPLATES
            )
        else:
            cluster.server.withdraw(CLAIM_TEMPLATES)
        await cluster.idle_service(name="plain")
        assert not [each for each in cluster.server.requests if each.resource.group == CLAIM_TEMPLATES.group]
        await claiming_service(cluster)
        assert cluster.condition("Degraded") == REFUSED
        assert lacking in cluster.message("Degraded")
        assert cluster.condition("Degraded", "plain")[0] == "False"

        cluster.server.faults.clear()
        cluster.server.serve(CLAIM_TEMPLATES)
        await cluster.settle(61)
        assert cluster.names_of(CLAIM_TEMPLATES) == [in_use(cluster)]


async def test_a_dropped_fraction_takes_no_whole_device(monkeypatch: pytest.MonkeyPatch) -> None:
    create = KubeClient.create

    async def without_gate(client: KubeClient, obj: Object, **options: Any) -> Object:
        stored = await create(client, obj, **options)
        if obj["kind"] == CLAIM_TEMPLATES.kind:
            del request_of(stored)["capacity"]
        return stored

    monkeypatch.setattr(KubeClient, "create", without_gate)
    async with Cluster() as cluster:
        await claiming_service(cluster)
        assert cluster.condition("Degraded") == REFUSED
        assert "DRAConsumableCapacity" in cluster.message("Degraded")
        assert not cluster.names_of(CLAIM_TEMPLATES)
        assert cluster.found(DEPLOYMENTS, "chat") is None
