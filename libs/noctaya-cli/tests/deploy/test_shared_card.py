"""`noctaya deploy` on a card whose node declares how much of its memory models may use."""

import pytest
from noctaya_api.quantity import parse_quantity
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import lookup
from noctaya_cli.planner import requests

from . import samples
from .conftest import Deploy
from .samples import GIB, Object
from .store import NODES, OWN_SERVICES, RUNTIMES, Store, specs
from .test_rented_guide import ROOT

MEMORY, MIB = "noctaya.io/gpu-memory", 23_034
EMBEDDER = {
    **samples.QWEN3_GGUF,
    "qwen3.pooling_type": 3,
    "qwen3.block_count": 4,
    "qwen3.context_length": 2048,
}
FILE = "models:\n  one: hf://org/large\n  two: hf://org/large\n  embed: hf://org/embed\n"


@pytest.fixture(autouse=True)
def hub(deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    listings = {
        "small": samples.gguf(GIB),
        "large": samples.gguf(13 * GIB),
        "huge": samples.gguf(30 * GIB),
        "embed": samples.gguf(GIB // 2, gguf=EMBEDDER),
    }
    monkeypatch.setattr(
        lookup, "inspect_model", lambda uri, **_: listings.get(uri.split("/")[-1], samples.checkpoint())
    )


def sliced(api: Store, declared: str | None = "20Gi", *, has_labels: bool = True, **labels: str) -> Object:
    """Gives the cluster an L4 in four time slices."""
    node = samples.gpu_node("L4", MIB, 4, labels={"nvidia.com/gpu.replicas": "4", **labels})
    if not has_labels:
        node["metadata"]["labels"] = labels
    if declared is not None:
        node["status"]["allocatable"][MEMORY] = declared
    api.collections[NODES] = [node]
    return node


def method_of(api: Store, service: str) -> str | None:
    name = specs(api)[service]["runtime"]["name"]
    (runtime,) = (each for each in api.collections[RUNTIMES] if each["metadata"]["name"] == name)
    return runtime["spec"].get("accelerator", {}).get("sharing", {}).get("method")


def size(spec: Object) -> int:
    return int(parse_quantity(spec["resources"]["fraction"]["memory"]))


def flag(spec: Object, name: str) -> float:
    words = spec["runtime"]["argsOverride"]
    return float(words[words.index(name) + 1])


@pytest.mark.parametrize("has_labels", [True, False])
def test_a_model_larger_than_a_slice_gets_one_share_and_its_size(
    api: Store, deploy: Deploy, has_labels: bool
) -> None:
    sliced(api, has_labels=has_labels)
    result = deploy(uri="hf://org/large")
    spec = specs(api)["large"]
    assert method_of(api, "large") == "ExtendedResource"
    assert spec["resources"]["accelerators"] == 1
    assert 13 * GIB < size(spec) <= 20 * GIB
    assert flag(spec, "--ctx-size") == 32_768
    assert MEMORY not in result.output.partition("\nShare")[2]
    api.writes.clear()
    deploy(uri="hf://org/large")
    assert api.writes == []


def test_a_lone_model_leaves_room_for_later_ones(api: Store, deploy: Deploy) -> None:
    sliced(api)
    deploy(uri="hf://org/small")
    assert size(specs(api)["small"]) < 8 * GIB


def test_large_models_take_turns_beside_a_small_one(api: Store, apply: Deploy) -> None:
    sliced(api)
    assert "one fits beside embed\n" in apply(FILE).stdout
    one, two, embed = (size(specs(api)[name]) for name in ("one", "two", "embed"))
    assert max(one, two) + embed <= 20 * GIB < one + two
    api.writes.clear()
    apply(FILE)
    assert api.writes == []


def test_the_guide_shows_what_deploy_prints(api: Store, apply: Deploy) -> None:
    guide = (ROOT / "docs/guides/share-a-gpu.md").read_text(encoding="utf-8")
    shown = guide.partition("$ noctaya deploy ~/models.yaml\n")[2].partition("```")[0].splitlines()
    sliced(api)
    printed = apply(FILE.replace("one", "chat").replace("two", "coder")).stdout.splitlines()
    assert shown
    assert set(shown) <= set(printed)


def test_a_shorter_context_keeps_a_model_on_the_card(api: Store, deploy: Deploy) -> None:
    sliced(api, "15Gi")
    assert "host memory" not in deploy(uri="hf://org/large").output
    assert 4096 <= flag(specs(api)["large"], "--ctx-size") < 16_384
    assert size(specs(api)["large"]) <= 15 * GIB


@pytest.mark.parametrize("text", ["huge: hf://org/huge", "huge: hf://org/huge\n  embed: hf://org/embed"])
def test_a_model_that_spills_leaves_the_rest_of_the_card_free(api: Store, apply: Deploy, text: str) -> None:
    sliced(api, "12Gi")
    apply(f"models:\n  {text}")
    spec = specs(api)["huge"]
    assert size(spec) <= 12 * GIB
    assert flag(spec, "--fit-target") >= MIB - (size(spec) >> 20)


def test_spilling_on_an_unlabelled_card_needs_its_total(api: Store, deploy: Deploy) -> None:
    sliced(api, "12Gi", has_labels=False)
    assert "may exceed its part" in deploy("--dry-run", uri="hf://org/huge").stderr
    assert "may exceed" not in deploy("--accelerator-memory=24Gi", uri="hf://org/huge").output
    assert flag(specs(api)["huge"], "--fit-target") >= 12 << 10


def test_vllm_is_limited_by_a_part_of_the_whole_card(api: Store, deploy: Deploy) -> None:
    sliced(api, has_labels=False)
    refusal = deploy("--name=chat")
    assert refusal.exit_code != 0
    assert "vLLM's limit is a part of that" in refusal.stderr
    assert "--accelerator-memory" in refusal.stderr
    deploy("--name=chat", "--accelerator-memory=40Gi")
    spec = specs(api)["chat"]
    assert samples.QWEN3_8B_BYTES + flag(spec, "--kv-cache-memory-bytes") < size(spec) <= 20 * GIB
    assert size(spec) - GIB < flag(spec, "--gpu-memory-utilization") * 40 * GIB < size(spec)


def test_no_model_takes_a_second_share(api: Store, deploy: Deploy) -> None:
    sliced(api, has_labels=False)
    assert "counts as one card" in deploy("--accelerators=2", uri="hf://org/large").stderr
    assert OWN_SERVICES not in api.collections


@pytest.mark.parametrize(
    ("declared", "cause"),
    [("0", "offers 0 of noctaya.io/gpu-memory"), ("20000", "bytes, since it has no unit")],
)
def test_a_useless_declaration_is_named(api: Store, deploy: Deploy, declared: str, cause: str) -> None:
    node = sliced(api, declared)
    refusal = deploy(uri="hf://org/small")
    assert cause in refusal.stderr
    assert "patch node l4 --subresource=status" in refusal.stderr
    assert OWN_SERVICES not in api.collections
    api.collections[NODES] = [node, samples.gpu_node()]
    assert cause in deploy(uri="hf://org/small").output
    assert "fraction" not in specs(api)["small"]["resources"]


def test_older_crds_are_named(api: Store, deploy: Deploy) -> None:
    sliced(api)
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}}
    assert "too old for the sharing method ExtendedResource" in deploy(uri="hf://org/small").stderr
    assert OWN_SERVICES not in api.collections


def test_a_size_above_the_declaration_is_named(api: Store, apply: Deploy) -> None:
    sliced(api)
    refusal = apply("models: {small: {source: hf://org/small, memory: 21Gi}}", code=1)
    assert "the noctaya.io/gpu-memory of node l4 has 20.0 GiB" in refusal.output
    apply("models: {large: hf://org/large}")
    sliced(api, "10Gi")
    assert "is more than the 10.0 GiB" in apply("models: {large: hf://org/large}").output


def test_a_declaration_above_the_card_is_named(api: Store, deploy: Deploy) -> None:
    sliced(api, "40Gi")
    assert "but its card has 22.5 GiB" in deploy(uri="hf://org/huge").output
    assert size(specs(api)["huge"]) <= MIB << 20


def test_the_node_with_the_most_memory_decides(api: Store, deploy: Deploy) -> None:
    small, large = sliced(api, "4Gi"), sliced(api)
    small["metadata"]["name"] = "a"
    api.collections[NODES] = [small, large]
    assert "host memory" not in deploy(uri="hf://org/large").output


def test_a_service_on_a_slice_stays_there_until_its_owner_moves_it(api: Store, deploy: Deploy) -> None:
    sliced(api, None)
    deploy(uri="hf://org/small")
    sliced(api)
    api.writes.clear()
    assert "To have it counted" in deploy(uri="hf://org/small").output
    assert api.writes == []
    assert "by models/small" in deploy(uri="hf://org/large").output
    for edit in ("--sleep-after=1h", "--context-length=8k"):
        assert deploy("--keep", edit, uri="hf://org/small").exit_code == 0
        assert method_of(api, "small") is None
        assert "fraction" not in specs(api)["small"]["resources"]
    deploy("--keep", f"--runtime={specs(api)['large']['runtime']['name']}", uri="hf://org/small")
    assert method_of(api, "small") == "ExtendedResource"
    assert size(specs(api)["small"]) < 4 * GIB


def test_a_counted_service_is_not_moved_to_a_slice(api: Store, deploy: Deploy) -> None:
    sliced(api)
    deploy(uri="hf://org/small")
    sliced(api, None)
    api.writes.clear()
    assert "none of its nodes offers" in deploy("--context-length=8k", uri="hf://org/small").stderr
    assert [path for _, path in api.writes if path.startswith(OWN_SERVICES)] == []


def test_standby_and_pools_that_scale_keep_their_slices(api: Store, deploy: Deploy) -> None:
    sliced(api, **{"karpenter.sh/nodepool": "gpu"})
    deploy(uri="hf://org/small")
    assert method_of(api, "small") is None
    sliced(api, "22Gi")
    assert deploy("--name=chat", "--standby=8h", "--context-length=4k").exit_code == 0
    assert method_of(api, "chat") is None


def test_the_declaration_is_about_the_card_beside_an_integrated_gpu(api: Store, deploy: Deploy) -> None:
    sliced(api, has_labels=False)["status"]["allocatable"]["gpu.intel.com/i915"] = "3"
    deploy(uri="hf://org/large")
    (runtime,) = api.collections[RUNTIMES]
    assert runtime["spec"]["accelerator"]["resourceName"] == "nvidia.com/gpu"


def test_a_renamed_resource_is_counted_too(api: Store, deploy: Deploy) -> None:
    offered = sliced(api)["status"]["allocatable"]
    offered["nvidia.com/gpu.shared"] = offered.pop("nvidia.com/gpu")
    offered["nvidia.com/gpu"] = "0"  # as a kubelet keeps the former name
    assert deploy(uri="hf://org/large").exit_code == 0
    assert method_of(api, "large") == "ExtendedResource"


def test_without_the_resource_deploy_says_how_to_declare_it(api: Store, deploy: Deploy) -> None:
    command = """--type=merge -p '{"status": {"capacity": {"noctaya.io/gpu-memory": "20Gi"}}}'"""
    sliced(api, None)
    assert command in deploy(uri="hf://org/large").stderr
    sliced(api, None, has_labels=False)
    said = deploy("--accelerator-memory=23Gi", uri="hf://org/huge").output
    assert "are separate cards" in said
    assert command in said
    api.collections[NODES] = [samples.gpu_node(count=2)]
    assert MEMORY not in deploy("--name=cards", uri="hf://org/huge").output


def test_the_declaration_stays_with_a_card_whose_plugin_is_down(api: Store, deploy: Deploy) -> None:
    offered = sliced(api, has_labels=False)["status"]["allocatable"]
    offered["gpu.intel.com/i915"] = "3"
    deploy(uri="hf://org/large")
    offered["nvidia.com/gpu"] = "0"
    assert "offers no nvidia.com/gpu now" in deploy("--sleep-after=3h", uri="hf://org/large").stderr
    assert "see its device plugin" in deploy(uri="hf://org/small").output
    assert specs(api)["small"]["resources"]["accelerators"] == 0


def test_a_node_without_a_declaration_leads_to_no_second_share(api: Store, deploy: Deploy) -> None:
    declaring = sliced(api, has_labels=False)
    api.collections[NODES] = [declaring, samples.node("other", resources={"nvidia.com/gpu": "1"})]
    deploy("--accelerator-memory=24Gi", uri="hf://org/huge")
    assert specs(api)["huge"]["resources"]["accelerators"] == 1


def test_an_engine_that_cannot_be_held_to_its_part_does_not_spill(api: Store, deploy: Deploy) -> None:
    sliced(api, "8Gi")
    assert "does not fit" in deploy("--engine=ollama", uri="hf://org/large").stderr
    assert "does not fit" in deploy("--", "--fit-target", "512", uri="hf://org/large").stderr
    assert deploy("--engine=ollama", uri="hf://org/small").exit_code == 0


def test_a_flag_that_overrules_the_limit_is_named(api: Store, deploy: Deploy) -> None:
    sliced(api)
    assert "with your --gpu-memory-utilization, the" in deploy("--", "--gpu-memory-utilization=0.95").output


def test_smaller_requests_alone_restart_no_engine(api: Store, deploy: Deploy, apply: Deploy) -> None:
    api.collections[NODES] = [samples.gpu_node()]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(requests, "_GGML_CORES", 4)
        deploy(uri="hf://org/small")
    apply("models: {small: hf://org/small}")
    assert specs(api)["small"]["resources"]["cpu"] == "4"
    api.collections[NODES][0]["status"]["allocatable"]["cpu"] = "2"
    apply("models: {small: {source: hf://org/small, acceleratorMemory: 23028Mi}}")
    assert specs(api)["small"]["resources"]["cpu"] == "500m"


def test_a_declaration_counts_before_the_kubelet_has_copied_it(api: Store, deploy: Deploy) -> None:
    sliced(api, None)["status"]["capacity"] = {MEMORY: "20Gi"}
    deploy(uri="hf://org/small")
    assert method_of(api, "small") == "ExtendedResource"


def test_a_model_is_not_counted_with_less_than_it_takes(api: Store, deploy: Deploy) -> None:
    sliced(api, "20Mi")
    assert "doesn't fit into the noctaya.io/gpu-memory of node l4" in deploy(uri="hf://org/small").stderr
    assert OWN_SERVICES not in api.collections


def test_partitions_with_their_own_memory_are_not_a_shared_card(api: Store, deploy: Deploy) -> None:
    offered = {"nvidia.com/mig-1g.5gb": "2", "nvidia.com/mig-3g.20gb": "1", MEMORY: "30Gi"}
    api.collections[NODES] = [samples.node(resources=offered)]
    deploy(uri="hf://org/large")
    assert "3g-20gb" in specs(api)["large"]["runtime"]["name"]
    assert method_of(api, "large") is None
