"""The devices of a cluster's nodes, and what a new runtime needs to reach them."""

from dataclasses import replace
from typing import Any

import pytest
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.nodes.offers import read_nodes
from noctaya_cli.planner.access import taint_advice
from noctaya_cli.planner.engines import find_engines
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Target, image_engine
from noctaya_core.engine.description import Device

from ..deploy.samples import GIB, Object, gpu_node, node, runtime

GPU, INSTANCE, GB = "nvidia.com/gpu", "node.kubernetes.io/instance-type", 10**9
REQUEST = ModelSpec(uri="hf://org/model", name="model")


def device(labels: Object, resource: str = GPU) -> Device:
    (found,) = read_nodes([node(labels=labels, resources={resource: "1"})])
    return found.accelerators[resource].device()


def inventory(*objects: Object, classes: tuple[str, ...] | None = None) -> Target:
    return Target(
        pools=read_nodes(each for each in objects if "kind" not in each),
        engines=tuple(
            image_engine(InferenceRuntime.model_validate(each)) for each in objects if "kind" in each
        ),
        runtime_classes=None if classes is None else frozenset(classes),
    )


def offers(*objects: Object, classes: tuple[str, ...] | None = None, **options: Any) -> list[Engine]:
    """Those on accelerators, the existing runtimes first."""
    found = find_engines(replace(REQUEST, **options), inventory(*objects, classes=classes), [Family.VLLM])
    return [offer for offer in found if offer.resource]


def tolerated(offer: Engine) -> list[str | None]:
    return [each.key for each in offer.runtime.spec.accelerator.tolerations]


def class_of(offer: Engine) -> str | None:
    assert offer.manifest is not None
    name: str | None = offer.manifest["spec"].get("podTemplate", {}).get("spec", {}).get("runtimeClassName")
    return name


def on(version: str, **status: Any) -> Object:
    made = gpu_node()
    made["status"] |= {"nodeInfo": {"kubeletVersion": version}, **status}
    return made


@pytest.mark.parametrize("driver", ["cuda.driver-version", "cuda.driver"])
def test_gpu_feature_discovery_describes_the_card(driver: str) -> None:
    labels = {"gpu.product": "New", "gpu.memory": "32768", "gpu.compute.major": "7", "gpu.compute.minor": "0"}
    labels |= {f"{driver}.major": "535", f"{driver}.minor": "104"}
    assert device({f"nvidia.com/{name}": value for name, value in labels.items()}) == Device(
        vendor=Vendor.NVIDIA, product="New", memory=32 * GIB, capability=(7, 0), driver=(535, 104)
    )


@pytest.mark.parametrize(
    ("labels", "memory", "capability"),
    [
        ({"cloud.google.com/gke-accelerator": "nvidia-tesla-a100"}, 40 * GB, (8, 0)),
        ({"cloud.google.com/gke-accelerator": "nvidia-a100-80gb"}, 80 * GB, (8, 0)),
        ({"cloud.google.com/gke-accelerator": "nvidia-tesla-v100"}, 16 * GB, (7, 0)),
        ({"cloud.google.com/gke-accelerator": "nvidia-rtx-pro-6000"}, 96 * GB, (12, 0)),
        ({INSTANCE: "g5.2xlarge"}, 24 * GB, (8, 6)),
        ({INSTANCE: "g6f.2xlarge"}, 6 * GB, (8, 9)),
        ({INSTANCE: "p4de.24xlarge", "k8s.amazonaws.com/accelerator": "nvidia-a100"}, 80 * GB, (8, 0)),
        ({INSTANCE: "p4de.24xlarge", f"{GPU}.product": "A100-SXM4-80GB-MIG-1g.10gb"}, 10 * GB, (8, 0)),
        ({INSTANCE: "Standard_NC24ads_A100_v4", "karpenter.azure.com/sku-gpu-name": "A100"}, 80 * GB, (8, 0)),
        ({INSTANCE: "Standard_NV12ads_A10_v5"}, 8 * GB, (8, 6)),
        ({INSTANCE: "Standard_NC40ads_H100_v5"}, 94 * GB, (9, 0)),
        (
            {"eks.amazonaws.com/instance-gpu-name": "t4", "eks.amazonaws.com/instance-gpu-memory": "16384"},
            16 * GIB,
            (7, 5),
        ),
        ({f"{GPU}.product": "NVIDIA-GH200-480GB"}, 96 * GB, (9, 0)),
        ({INSTANCE: "k3s", f"{GPU}.compute.major": "x"}, 0, ()),
    ],
)
def test_a_clouds_labels_name_the_product(labels: Object, memory: int, capability: tuple[int, ...]) -> None:
    found = device(labels)
    assert (found.memory, found.capability) == (memory, capability)


def test_amds_labels_and_memory_that_is_the_nodes() -> None:
    labels = {"product-name": "AMD_Instinct_MI300X_OAM", "vram": "192G", "driver-version": "6.16.6"}
    found = device({f"amd.com/gpu.{name}": value for name, value in labels.items()}, "amd.com/gpu")
    assert (found.vendor, found.memory, found.gfx, found.driver) == ("amd", 192 * GIB, "gfx942", (6, 16, 6))
    apu = device({"amd.com/gpu.product-name": "AMD_Radeon_8060S", "amd.com/gpu.vram": "1G"}, "amd.com/gpu")
    spark = device({f"{GPU}.product": "NVIDIA-GB10"})
    assert [(each.memory, each.shares_host_memory) for each in (apu, spark)] == [
        (32 * GIB, True),
        (64 * GIB, True),
    ]


def test_instance_types_select_nodes_only_where_products_differ() -> None:
    def nodes(*types: str) -> list[Object]:
        return [node(each, labels={INSTANCE: each}, resources={GPU: "1"}) for each in types]

    (one,) = offers(*nodes("g5.xlarge", "g5.4xlarge"))
    assert (len(one.pools), one.runtime.spec.accelerator.node_selector) == (2, {})
    assert {
        offer.runtime.name: [each.name for each in offer.pools]
        for offer in offers(*nodes("g5.xlarge", "g4dn.xlarge"))
    } == {"vllm-a10g-g5-xlarge": ["g5.xlarge"], "vllm-t4-g4dn-xlarge": ["g4dn.xlarge"]}


@pytest.mark.parametrize(
    ("worker", "classes", "chosen", "said"),
    [
        (on("v1.34.1+k3s1"), ("nvidia",), "nvidia", "--runtime-class none"),
        (on("v1.34.1+k3s1"), None, "nvidia", "podTemplates.allow=none"),
        (on("v1.34.1+rke2r1"), ("nvidia",), "nvidia", "on RKE2"),
        (on("v1.34.1+rke2r1"), None, None, "give --runtime-class nvidia"),
        (on("v1.27.1+k3s1"), (), None, "create the RuntimeClass nvidia"),
        (on("v1.34.1+k3s1", runtimeHandlers=[{"name": "runc"}]), ("nvidia",), None, ""),
        (on("v1.34.1"), ("nvidia",), None, ""),
    ],
)
def test_a_runtime_class_is_set_where_pods_need_it(
    worker: Object, classes: tuple[str, ...] | None, chosen: str | None, said: str
) -> None:
    (offer,) = offers(worker, classes=classes)
    assert class_of(offer) == chosen
    assert said in offer.notes[0].text if said else not offer.notes


def test_an_existing_runtime_stays_unless_an_option_asks_for_more() -> None:
    cluster = (on("v1.34.1+k3s1"), runtime("mine"))
    mine = offers(*cluster)[0]
    assert (mine.manifest, "give --runtime-class nvidia" in mine.notes[0].text) == (None, True)
    assert "spec.podTemplate.spec.runtimeClassName" in offers(*cluster, runtime="mine")[0].notes[0].text
    (new,) = offers(*cluster, runtime_class="nvidia")
    assert (class_of(new), new.notes) == ("nvidia", ())
    assert new.manifest is not None
    (again,) = offers(*cluster, new.manifest, runtime_class="nvidia")
    assert (again.runtime.name, again.manifest) == (new.runtime.name, None)
    assert class_of(offers(cluster[0], runtime_class="none")[0]) is None


@pytest.mark.parametrize(
    ("labels", "keys"), [({}, [GPU]), ({"kubernetes.azure.com/cluster": "c"}, [GPU, "sku"])]
)
def test_an_empty_pool_gets_the_usual_tolerations(labels: Object, keys: list[str]) -> None:
    (offer,) = offers(node(labels=labels), accelerator_memory=80 * GB)
    assert (tolerated(offer), "give --toleration KEY=VALUE" in offer.notes[0].text) == (keys, True)
    (offer,) = offers(node(labels=labels), runtime("mine"), accelerator_memory=80 * GB, toleration="pool=a")
    assert (tolerated(offer), offer.notes) == ([*keys, "pool"], ())


def test_a_reserved_node_is_used_with_the_option_that_the_advice_names() -> None:
    reserved = gpu_node(taints=[{"key": key, "value": "ml", "effect": "NoSchedule"} for key in (GPU, "team")])
    assert next(taint_advice(REQUEST, inventory(reserved))).endswith("give --toleration team=ml")
    assert not offers(reserved, toleration="team=web")
    assert tolerated(offers(reserved, toleration="team=ml")[0]) == [GPU, "team"]
    failing = gpu_node(taints=[{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}])
    assert not list(taint_advice(REQUEST, inventory(failing)))
