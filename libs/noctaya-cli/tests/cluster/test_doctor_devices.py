"""What `noctaya doctor` says of claimed and shared devices."""

import pytest
from noctaya_api import names
from noctaya_cli.cluster.access import SERVICES, Cluster
from noctaya_cli.doctor.report import examine

from . import objects
from .conftest import NOW
from .fake_api import FakeApi

DRA = "/apis/resource.k8s.io/v1"
CLAIMED = {"deviceClassName": "gpus", "sharing": {"method": "DRA"}}


def use(api: FakeApi, accelerator: dict, **more: object) -> None:
    container = {"image": "engine", "port": {"name": "http", "containerPort": 8000}}
    spec = {"family": "vllm", "vendor": "nvidia", "container": container, "accelerator": accelerator, **more}
    api.collections[f"{SERVICES}/inferenceruntimes"] = [{"metadata": {"name": "engine"}, "spec": spec}]
    api.collections[objects.ALL_SERVICES][0]["spec"] = {
        "model": {"source": {"uri": "hf://team/model"}},
        "runtime": {"name": "engine"},
        "resources": {"fraction": {"memory": "8Gi"}},
    }


def said(cluster: Cluster, area: str = "devices") -> str:
    return "\n".join(f"{each.what} ({each.level})" for each in examine(cluster, now=NOW) if each.area == area)


@pytest.mark.parametrize(
    ("name", "selector", "entry", "expected"),
    [
        ("gpus", "true", {}, "1 of 1 devices can be shared (good)"),
        ("other", "true", {}, "DeviceClass gpus does not exist (problem)"),
        ("gpus", "false", {}, "has no devices (warning)"),
        ("gpus", "a ? b : c", {}, "the selector 'a ? b : c' of DeviceClass gpus (warning)"),
        ("gpus", "true", {"allowMultipleAllocations": False}, "takes a whole one (warning)"),
        ("gpus", "true", {"capacity": {"memory": {"value": "4Gi"}}}, "8192Mi of memory (problem)"),
    ],
)
def test_a_class(
    api: FakeApi, cluster: Cluster, name: str, selector: str, entry: dict, expected: str
) -> None:
    use(api, CLAIMED)
    device = {"name": "a", "allowMultipleAllocations": True, "capacity": {"memory": {"value": "24Gi"}}}
    spec = {"driver": "d", "pool": {"name": "p"}, "nodeName": "one", "devices": [device | entry]}
    api.collections[f"{DRA}/resourceslices"] = [{"metadata": {}, "spec": spec}]
    spec = {"selectors": [{"cel": {"expression": selector}}]}
    api.collections[f"{DRA}/deviceclasses"] = [{"metadata": {"name": name}, "spec": spec}]
    assert said(cluster).endswith(expected)


def test_a_way_of_sharing_that_the_cluster_lacks(api: FakeApi, cluster: Cluster) -> None:
    use(api, CLAIMED)
    assert "has no dynamic resource allocation" in said(cluster)
    use(api, {"resourceName": "nvidia.com/gpu", "sharing": {"method": "HAMi"}})
    api.collections["/api/v1/nodes"] = [{"metadata": {"name": "one"}}]
    assert said(cluster).endswith("HAMi shares no node's GPUs (problem)")


def test_optional_rights_are_missed_only_where_they_are_needed(api: FakeApi, cluster: Cluster) -> None:
    api.allowed = lambda asked: asked["group"] != "resource.k8s.io" and asked["resource"] != "daemonsets"
    assert said(cluster, "rights").endswith("(good)")
    use(api, CLAIMED)
    assert "list resourceslices" in said(cluster, "rights")
    use(api, {"resourceName": "nvidia.com/gpu"}, keepImage=True)
    assert "create daemonsets in noctaya-system" in said(cluster, "rights")


@pytest.mark.parametrize(
    ("sizes", "asked", "expected"),
    [
        (["24Gi"], {}, "its claim asks for no memory, so the driver may share its device of gpus (warning)"),
        (["24Gi"], {"requests": {"memory": "24Gi"}}, "can be shared (good)"),
        (["24Gi", "80Gi"], {"requests": {"memory": "24Gi"}}, "that each want all of it (warning)"),
    ],
)
def test_a_whole_claim_on_devices_whose_default_is_no_memory(
    api: FakeApi, cluster: Cluster, sizes: list[str], asked: dict, expected: str
) -> None:
    use(api, CLAIMED)
    service = api.collections[objects.ALL_SERVICES][0]
    service["spec"]["resources"] = {}
    memories = ({"value": size, "requestPolicy": {"default": "0"}} for size in sizes)
    devices = [
        {"name": each["value"], "allowMultipleAllocations": True, "capacity": {"memory": each}}
        for each in memories
    ]
    spec = {"driver": "d", "pool": {"name": "p"}, "nodeName": "one", "devices": devices}
    api.collections[f"{DRA}/resourceslices"] = [{"metadata": {}, "spec": spec}]
    api.collections[f"{DRA}/deviceclasses"] = [{"metadata": {"name": "gpus"}, "spec": {}}]
    metadata = service["metadata"] | {"labels": {names.LABEL_MANAGED_BY: names.MANAGED_BY}}
    metadata["name"] += "-accelerator-0123456789"
    claim = {"devices": {"requests": [{"exactly": {"capacity": asked}}]}}
    api.collections[f"{DRA}/resourceclaimtemplates"] = [{"metadata": metadata, "spec": {"spec": claim}}]
    assert said(cluster).endswith(expected)


COUNTED = {"resourceName": "nvidia.com/gpu", "sharing": {"method": "ExtendedResource"}}
SLICED = {"resourceName": "nvidia.com/gpu", "sharing": {"timeSliced": True}}


@pytest.mark.parametrize(
    ("accelerator", "declared", "expected"),
    [
        (COUNTED, "20Gi", "gives models 20.0 GiB of its shared card (good)"),
        (COUNTED, "30Gi", "which has only 22.5 GiB (warning)"),
        (COUNTED, "4Gi", "8.0 GiB is more than the 4.0 GiB of noctaya.io/gpu-memory on node one (problem)"),
        (
            COUNTED,
            "0",
            "offers 0 of noctaya.io/gpu-memory, as after its kubelet has lost its state (problem)",
        ),
        (COUNTED, "20000", "which is bytes, since it has no unit (problem)"),
        (COUNTED, None, "which no node of the runtime engine offers (problem)"),
        (SLICED, "20Gi", "is used without a request for noctaya.io/gpu-memory by "),
    ],
)
def test_a_shared_card(
    api: FakeApi, cluster: Cluster, accelerator: dict, declared: str | None, expected: str
) -> None:
    use(api, accelerator)
    offered = {"nvidia.com/gpu": "4"} | ({"noctaya.io/gpu-memory": declared} if declared else {})
    metadata = {"name": "one", "labels": {"nvidia.com/gpu.memory": "23034"}}
    node = {"metadata": metadata, "spec": {"unschedulable": True}, "status": {"allocatable": offered}}
    api.collections["/api/v1/nodes"] = [node]
    assert expected in said(cluster).splitlines()[-1]
