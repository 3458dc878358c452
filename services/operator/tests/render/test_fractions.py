"""What a Pod asks for with `resources.fraction`, by the way that its runtime shares."""

import json

import pytest
from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_core.cluster.sharing import sharing_warnings
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.error import PlanError
from samples import backend, engine, objects, plan, pod_of, runtime, service, standby_spec

GIB = 1 << 30
VLLM = {"command": ["vllm", "serve"]}
CLASS = {"resourceName": None, "deviceClassName": "gpu.nvidia.com"}
HAMI = runtime(container=VLLM, accelerator={"sharing": {"method": "HAMi"}})
VOLCANO = runtime(accelerator={"resourceName": "volcano.sh/vgpu-number", "sharing": {"method": "Volcano"}})
DRA = runtime(container=VLLM, accelerator=CLASS | {"sharing": {"method": "DRA"}})
SLICED = runtime(container=VLLM, accelerator={"sharing": {"timeSliced": True}})
CARD = runtime(
    container=VLLM,
    accelerator={"resourceName": "nvidia.com/gpu.shared", "sharing": {"method": "ExtendedResource"}},
)
CPU = runtime(container=VLLM, vendor="cpu")
SIZE: Object = {"fraction": {"memory": "6Gi"}}
CORES: Object = {"accelerators": 2, "fraction": {"memory": "1G", "cores": 30}}


def with_limit(name: str) -> Object:
    return {"spec": {"containers": [{"name": "serving", "resources": {"limits": {name: "1"}}}]}}


@pytest.mark.parametrize(
    ("on", "resources", "limits"),
    [
        (HAMI, {}, {"nvidia.com/gpu": "1"}),
        (HAMI, SIZE, {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "6144"}),
        (HAMI, CORES, {"nvidia.com/gpu": "2", "nvidia.com/gpumem": "954", "nvidia.com/gpucores": "30"}),
        (
            VOLCANO,
            CORES,
            {"volcano.sh/vgpu-number": "2", "volcano.sh/vgpu-memory": "954", "volcano.sh/vgpu-cores": "30"},
        ),
        (SLICED, SIZE, {"nvidia.com/gpu": "1"}),
        (CARD, SIZE, {"nvidia.com/gpu.shared": "1", "noctaya.io/gpu-memory": "6Gi"}),
        (
            CARD,
            {"fraction": {"memory": "1G"}},
            {"nvidia.com/gpu.shared": "1", "noctaya.io/gpu-memory": "954Mi"},
        ),
    ],
)
def test_limits_and_scheduler(on: InferenceRuntime, resources: Object, limits: Object) -> None:
    planned = plan(service(resources=resources), on=on)
    assert engine(planned)["resources"] == {"limits": limits}
    assert pod_of(backend(planned)).get("schedulerName") == ("volcano" if on is VOLCANO else None)


def test_a_memory_factor_divides_the_limit_and_rounds_it_up() -> None:
    sharing = {"method": "Volcano", "memoryFactor": 10}
    on = runtime(accelerator={"resourceName": "volcano.sh/vgpu-number", "sharing": sharing})
    limits = engine(plan(service(resources=SIZE), on=on))["resources"]["limits"]
    assert limits["volcano.sh/vgpu-memory"] == "615"


def test_on_cpus_a_fraction_is_the_memory_request() -> None:
    assert engine(plan(service(resources=SIZE), on=CPU))["resources"] == {"requests": {"memory": "6Gi"}}


@pytest.mark.parametrize(
    ("on", "spec", "remedy"),
    [
        (runtime(), {"resources": SIZE}, "sharing.method to HAMi"),
        (runtime(accelerator=CLASS), {"resources": SIZE}, "sharing.method to DRA"),
        (DRA, {"resources": CORES}, "only HAMi and Volcano"),
        (DRA, {"resources": {"accelerators": 33}}, "at most 32"),
        (DRA, standby_spec(), "keepWarm"),
        (HAMI, standby_spec(resources=SIZE), "keepWarm"),
        (HAMI, {"resources": SIZE | {"accelerators": 0}}, "set that to 1"),
        (HAMI, {"resources": {"fraction": {"memory": "4Pi"}}}, "more than 1Pi"),
        (HAMI, {"resources": SIZE, "podTemplate": with_limit("nvidia.com/gpumem")}, "use resources.fraction"),
        (DRA, {"podTemplate": {"spec": {"resourceClaims": [{"name": "accelerator"}]}}}, "operator's claim"),
        (CARD, {}, "fraction: is required"),
        (CARD, {"resources": SIZE | {"accelerators": 0}}, "exactly one share"),
        (CARD, {"resources": SIZE | {"accelerators": 2}}, "exactly one share"),
        (CARD, {"resources": {"fraction": {"memory": 20000}}}, "a number without a unit is bytes"),
        (CARD, {"resources": {"fraction": {"memory": "1Gi", "cores": 30}}}, "only HAMi and Volcano"),
        (CARD, standby_spec(resources=SIZE), "keepWarm"),
        (
            CARD,
            {"resources": SIZE, "podTemplate": with_limit("noctaya.io/gpu-memory")},
            "use resources.fraction",
        ),
        (CPU, {"resources": SIZE | {"memory": "4Gi"}}, "more than resources.memory"),
    ],
)
def test_refusals(on: InferenceRuntime, spec: Object, remedy: str) -> None:
    with pytest.raises(PlanError, match=remedy):
        plan(service(**spec), on=on)


def test_only_the_engine_claims_devices_and_both_pods_tolerate_their_nodes() -> None:
    planned = plan(service(cache={"prewarm": True}, podTemplate=with_limit("rdma/hca")), on=DRA)
    replica, download = pod_of(backend(planned)), pod_of(objects(planned)["Job/chat-prewarm"])
    assert engine(planned)["resources"]["claims"] == [{"name": replica["resourceClaims"][0]["name"]}]
    assert "resourceClaims" not in download
    assert [each["key"] for pod in (replica, download) for each in pod["tolerations"]] == [
        "nvidia.com/gpu"
    ] * 2
    annotations = backend(planned)["spec"]["template"]["metadata"]["annotations"]
    assert annotations[names.ANNOTATION_ACCELERATOR] == "gpu.nvidia.com"


def test_supervisors_get_sizes() -> None:
    def sizes(on: InferenceRuntime, resources: Object) -> list[int]:
        files = objects(plan(service(**standby_spec(resources=resources)), on=on))["ConfigMap/chat-standby"]
        policy = json.loads(files["data"]["policy.json"])
        return [policy.get(name, 0) // GIB for name in ("size", "remains", "capacity")]

    stated = runtime(container=VLLM, accelerator={"sharing": {"timeSliced": True, "deviceMemory": "22Gi"}})
    assert sizes(stated, SIZE) == [6, 2, 22]
    assert sizes(stated, {}) == [0, 0, 0]
    assert sizes(SLICED, SIZE) == [6, 2, 0]
    assert sizes(CPU, SIZE)[2] > 100_000


def test_without_standby_nothing_keeps_the_sum_on_a_time_sliced_device() -> None:
    assert "nothing keeps the sum" in next(sharing_warnings(service(resources=SIZE), SLICED))
    assert not list(sharing_warnings(service(**standby_spec(resources=SIZE)), SLICED))
    assert not list(sharing_warnings(service(resources=SIZE), HAMI))
    assert not list(sharing_warnings(service(resources=SIZE), CARD))
