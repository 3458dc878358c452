"""`noctaya deploy` on integrated GPUs, Intel's cards and render nodes."""

import pytest
from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy import lookup
from noctaya_cli.planner import engines

from . import samples
from .conftest import Deploy
from .samples import GIB, Object
from .store import NODES, RUNTIMES, Store, specs

DRA, INTEL = "/apis/resource.k8s.io/v1", {"gpu.intel.com/i915": "4"}
WEIGHTS = 12 * GIB
VULKAN = "ghcr.io/ggml-org/llama.cpp:server-vulkan-v1.0.0-b12359-b1b770d"


@pytest.fixture
def chat(deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> Deploy:
    monkeypatch.setattr(lookup, "inspect_model", lambda _uri, **_: samples.gguf(WEIGHTS))
    return lambda *words: deploy("--yes", *words, uri="hf://org/chat")


def offer(api: Store, resources: Object, labels: Object | None = None, ram: str = "64Gi") -> None:
    api.collections[NODES] = [samples.node("one", ram=ram, labels=labels, resources=resources)]


def publish(api: Store, driver: str, attributes: Object, memory: str) -> None:
    typed = {name: {"string": value} for name, value in attributes.items()}
    device = {"name": "gpu-0", "attributes": typed, "capacity": {"memory": {"value": memory}}}
    pool = {"name": "one", "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": driver, "nodeName": "one", "pool": pool, "devices": [device]}
    selectors = [{"cel": {"expression": f"device.driver == '{driver}'"}}]
    api.collections[f"{DRA}/resourceslices"] = [{"metadata": {"name": "one"}, "spec": spec}]
    api.collections[f"{DRA}/deviceclasses"] = [
        {"metadata": {"name": driver}, "spec": {"selectors": selectors}}
    ]


def runtime(api: Store, service: str = "chat") -> Object:
    name = specs(api)[service]["runtime"]["name"]
    return next(each["spec"] for each in api.collections[RUNTIMES] if each["metadata"]["name"] == name)


def build(api: Store, service: str = "chat") -> str:
    return runtime(api, service)["container"]["image"].partition(":")[2].partition("-v1")[0]


def has_ram_for_the_card(api: Store) -> bool:
    """Tells whether the Pod requests RAM for the weights and for the cache of its whole context."""
    spec = specs(api)["chat"]
    words = spec["runtime"]["argsOverride"]
    cache = int(words[words.index("--ctx-size") + 1]) * 144 * 1024
    return parse_quantity(spec["resources"]["memory"]) > WEIGHTS + cache


def test_an_intel_gpu_is_used_only_if_it_is_asked_for(api: Store, chat: Deploy) -> None:
    offer(api, INTEL)
    chat("--name=asked", "--accelerator-memory=24Gi")
    assert build(api, "asked") == "server-vulkan"
    assert "to run the model there, give its memory with --accelerator-memory" in chat().output
    assert build(api) == "server"


def test_an_integrated_gpu_takes_one_share_and_the_nodes_ram(api: Store, chat: Deploy) -> None:
    offer(api, INTEL)
    chat("--accelerator-memory=14Gi")
    assert specs(api)["chat"]["resources"]["accelerators"] == 1
    assert has_ram_for_the_card(api)


def test_an_integrated_gpu_has_no_more_than_the_nodes_ram(api: Store, chat: Deploy) -> None:
    offer(api, INTEL, ram="8Gi")
    assert "does not fit" in chat("--accelerator-memory=24Gi").stderr


@pytest.mark.parametrize(
    ("resources", "labels", "options", "expected"),
    [
        ({"amd.com/gpu": "1"}, {"amd.com/gpu.vram": "24G"}, [], "server-rocm"),
        ({"amd.com/gpu": "1"}, {}, ["--accelerator-memory=24G"], "server-rocm"),
        ({"amd.com/gpu": "1"}, {"amd.com/gpu.vram": "24G"}, [f"--image={VULKAN}"], "server-vulkan"),
        ({"gpu.intel.com/i915": "1", "noctaya.io/gpu-memory": "22Gi"}, {}, [], "server-vulkan"),
    ],
)
def test_a_card_of_amd_or_intel_gets_the_image_that_the_manual_names(
    api: Store, chat: Deploy, *, resources: Object, labels: Object, options: list[str], expected: str
) -> None:
    offer(api, resources, labels)
    chat(*options)
    assert build(api) == expected
    assert runtime(api)["accelerator"]["resourceName"] in resources


def test_a_declared_intel_card_is_used_unasked_and_needs_little_ram(api: Store, chat: Deploy) -> None:
    offer(api, {"gpu.intel.com/xe": "99", "noctaya.io/gpu-memory": "22Gi"}, ram="16Gi")
    chat()
    assert build(api) == "server-vulkan"
    assert runtime(api)["accelerator"]["sharing"] == {"method": "ExtendedResource"}
    assert parse_quantity(specs(api)["chat"]["resources"]["memory"]) < WEIGHTS


@pytest.mark.parametrize("more", [{}, {"noctaya.io/gpu-memory": "22Gi"}, {"noctaya.io/gpu-memory": "0"}])
def test_a_service_on_cpus_stays_there_until_its_owner_moves_it(
    api: Store, chat: Deploy, more: Object
) -> None:
    offer(api, {})
    chat()
    offer(api, INTEL | more)
    result = chat("--accelerator-memory=24Gi", "--context-length=8k")
    assert result.exit_code == 0
    assert "give --accelerators 1" in result.output
    assert build(api) == "server"
    offer(api, INTEL)
    chat("--keep", "--accelerators=1")
    assert build(api) == "server-vulkan"


def test_intel_ranks_behind_other_vendors(api: Store, chat: Deploy) -> None:
    offer(api, INTEL)
    chat("--name=first", "--accelerator-memory=24Gi")
    offer(api, INTEL | {"nvidia.com/gpu": "1"})
    chat("--accelerator-memory=24Gi")
    assert build(api) == "server-cuda"
    chat("--name=first", "--accelerator-memory=24Gi", "--context-length=8k")
    assert build(api, "first") == "server-vulkan"


def test_a_dra_driver_is_seen_beside_another_vendors_plugin(api: Store, chat: Deploy) -> None:
    offer(api, INTEL)
    publish(api, "gpu.nvidia.com", {"productName": "NVIDIA L4"}, "23Gi")
    chat()
    assert runtime(api)["accelerator"]["deviceClassName"] == "gpu.nvidia.com"


@pytest.mark.parametrize(
    ("device_id", "memory", "image", "is_integrated"),
    [
        ("0x1586", "65Gi", "server-vulkan", True),
        ("0x15bf", "512Mi", "server-vulkan", True),
        ("0x1586", "96Gi", "server-vulkan", False),  # set aside by the firmware, and so not in the node's RAM
        ("0x74a0", "64Gi", "server-rocm", True),
    ],
)
@pytest.mark.parametrize("way", ["DRA", "plugin"])
def test_amds_gpus_are_known_by_their_device_ids(
    api: Store, chat: Deploy, way: str, *, device_id: str, memory: str, image: str, is_integrated: bool
) -> None:
    if way == "DRA":
        offer(api, {})
        publish(api, "gpu.amd.com", {"productName": "", "deviceID": device_id}, memory)
    else:
        vram = f"{max(1, int(parse_quantity(memory)) // GIB)}G"
        offer(api, {"amd.com/gpu": "1"}, {"amd.com/gpu.device-id": device_id[2:], "amd.com/gpu.vram": vram})
    chat()
    assert build(api) == image
    assert has_ram_for_the_card(api) == is_integrated


def test_a_card_of_amd_stays_on_rocm(api: Store, chat: Deploy) -> None:
    offer(api, {"amd.com/gpu": "1"}, {"amd.com/gpu.device-id": "744c", "amd.com/gpu.vram": "24G"}, ram="8Gi")
    assert chat().exit_code == 0
    assert build(api) == "server-rocm"


def test_a_gb10_is_not_limited_to_a_slice(api: Store, chat: Deploy) -> None:
    labels = {"nvidia.com/gpu.product": "NVIDIA-GB10-SHARED", "nvidia.com/gpu.replicas": "16"}
    offer(api, {"nvidia.com/gpu": "16"}, labels, ram="120Gi")
    assert chat().exit_code == 0
    assert build(api) == "server-cuda13"
    assert has_ram_for_the_card(api)


def test_gaudi_gets_no_vulkan_and_an_image_wins(api: Store, chat: Deploy) -> None:
    offer(api, {"habana.ai/gaudi": "8"})
    chat("--name=gaudi", "--accelerator-memory=96Gi")
    assert build(api, "gaudi") == "server"
    offer(api, INTEL)
    chat("--accelerator-memory=24Gi", "--image=example.com/llama.cpp:sycl")
    assert (build(api), runtime(api)["vendor"]) == ("sycl", "intel")


@pytest.mark.parametrize(("vendor", "is_integrated"), [("intel", True), ("amd", True), ("nvidia", False)])
def test_a_render_node_needs_a_runtime(api: Store, chat: Deploy, vendor: str, is_integrated: bool) -> None:
    offer(api, {"example.com/dri": "10"})
    manifest = samples.runtime("own", Family.LLAMACPP)
    manifest["spec"] |= {"vendor": vendor, "accelerator": {"resourceName": "example.com/dri"}}
    api.collections[RUNTIMES] = [manifest]
    chat("--runtime=own", "--accelerator-memory=24Gi")
    assert has_ram_for_the_card(api) == is_integrated


def test_a_service_on_two_cards_of_intel_keeps_them(api: Store, chat: Deploy) -> None:
    offer(api, {"gpu.intel.com/xe": "2"}, ram="8Gi")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(engines, "with_render_node", lambda pool, _resource: pool)  # as before 0.13
        chat("--accelerator-memory=12Gi")
    before = {name: specs(api)["chat"][name] for name in ("runtime", "resources")}
    assert before["resources"]["accelerators"] == 2
    for more in ({}, {"noctaya.io/gpu-memory": "11Gi"}):
        offer(api, {"gpu.intel.com/xe": "2", **more}, ram="8Gi")
        assert chat("--keep", f"--sleep-after={len(more) + 2}h").exit_code == 0
        assert before.items() <= specs(api)["chat"].items()


def test_a_service_on_cpus_stays_off_a_second_vendors_gpu(api: Store, chat: Deploy) -> None:
    offer(api, INTEL)
    chat()
    publish(api, "gpu.nvidia.com", {"productName": "NVIDIA L4"}, "23Gi")
    chat("--sleep-after=3h")
    assert build(api) == "server"


def test_a_new_model_does_not_inherit_an_image_without_code_for_its_gpu(api: Store, chat: Deploy) -> None:
    offer(api, {"amd.com/gpu": "1"}, {"amd.com/gpu.vram": "24G"})
    chat("--name=first")
    offer(api, {"amd.com/gpu": "1"}, {"amd.com/gpu.vram": "24G", "amd.com/gpu.device-id": "15bf"})
    chat()
    chat("--name=first", "--sleep-after=3h")
    assert (build(api), build(api, "first")) == ("server-vulkan", "server-rocm")


def test_memory_that_the_firmware_may_have_set_aside_counts_in_full(api: Store, chat: Deploy) -> None:
    offer(api, {"amd.com/gpu": "1"}, {"amd.com/gpu.vram": "16G", "amd.com/gpu.device-id": "1586"}, ram="15Gi")
    assert "may not fit" not in chat("--context-length=16k").output


def test_two_shares_that_were_asked_for_stay_in_the_nodes_ram(api: Store, chat: Deploy) -> None:
    offer(api, INTEL)
    chat("--accelerators=2", "--accelerator-memory=12Gi", "--context-length=8k")
    chat("--keep", "--context-length=40000")
    assert has_ram_for_the_card(api)


def test_a_model_that_fills_a_small_node_leaves_a_little_to_others(api: Store, chat: Deploy) -> None:
    offer(api, INTEL, ram="14Gi")
    chat("--accelerator-memory=14Gi")
    assert 13 * GIB < parse_quantity(specs(api)["chat"]["resources"]["memory"]) < 14 * GIB
