"""What `deploy` chooses for a model on a cluster, and what it says when nothing fits."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.model_source import parse_model_source
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy.steps import explanation
from noctaya_cli.deploy.target import without_cluster
from noctaya_cli.errors import OptionError
from noctaya_cli.nodes.offers import read_nodes
from noctaya_cli.planner import planning
from noctaya_cli.planner.manifests import storage_class
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target, image_engine
from noctaya_cli.text.notes import Level
from noctaya_cli.text.yaml_text import yaml_text
from noctaya_cli.validation import validate
from noctaya_cli.weights.contents import Contents
from noctaya_service.weights.listing import ModelListing

from . import samples
from .samples import GIB, Object, checkpoint, gguf, gpu_node, node, runtime

LARGE = checkpoint(samples.LLAMA_70B, samples.LLAMA_70B_BYTES)
A100 = ("NVIDIA-A100-SXM4-80GB", 81_920)


@dataclass
class Made:
    """A planned model as `deploy` shows it."""

    service: Object
    new_objects: tuple[Object, ...]
    summary: list[str]
    notes: tuple[str, ...]
    warnings: tuple[str, ...]


def plan(listing: ModelListing, *objects: Object, inventory: Target | None = None, **options: Any) -> Made:
    """The plan on a cluster with these nodes and runtimes."""
    uri = "hf://org/model"
    contents = Contents(label=uri, source=parse_model_source(uri), directory=Path(), listing=listing)
    spec = ModelSpec(uri=uri, name="model", has_templates=True, contents=contents, **options)
    inventory = inventory or Target(
        pools=read_nodes(each for each in objects if "kind" not in each),
        engines=tuple(
            image_engine(InferenceRuntime.model_validate(each)) for each in objects if "kind" in each
        ),
        storage_classes={"standard": True},
    )
    result = planning.plan([spec], inventory)
    if result.failures:
        raise OptionError(result.failures["model"])
    model = result.models["model"]
    # The hub's names have tests of their own.
    words = model.manifest["spec"]["runtime"].get("argsOverride", [])
    if "org/model" in words:
        del words[words.index("org/model") - 2 : words.index("org/model") + 1]
    notes, warnings = (
        tuple(each.text for each in model.notes if each.level is level)
        for level in (Level.NOTE, Level.WARNING)
    )
    new = (model.new_runtime,) if model.new_runtime else ()
    return Made(model.manifest, new, list(explanation(model)), notes, warnings)


def refusal(listing: ModelListing, *objects: Object, **options: Any) -> str:
    with pytest.raises(OptionError) as caught:
        plan(listing, *objects, **options)
    return str(caught.value)


def args(made: Made) -> str:
    """The service's arguments, without those for tool calls."""
    words = made.service["spec"]["runtime"].get("argsOverride", ())
    usual = "(--enable-auto-tool-choice|--tool-call-parser [a-z0-9]+|--scheduling-policy priority) ?"
    return re.sub(usual, "", " ".join(words)).strip()


def runtime_name(made: Made) -> str:
    return str(made.service["spec"]["runtime"]["name"])


def test_qwen3_8b_on_a_24_gb_card_gets_the_context_that_fits() -> None:
    made = plan(checkpoint(), node(), gpu_node())
    (new,) = made.new_objects
    assert new["spec"]["accelerator"]["nodeSelector"] == {"nvidia.com/gpu.product": "NVIDIA-A10"}
    assert (runtime_name(made), args(made)) == ("vllm-nvidia-a10", "--max-model-len auto")
    assert made.service["spec"]["resources"] == {"accelerators": 1, "cpu": "1", "memory": "23Gi"}
    cache = {"size": "21Gi", "prewarm": True, "kernels": True, "readAhead": True, "replaceStranded": True}
    assert made.service["spec"]["cache"] == cache
    assert "about 33,792 of the model's 40,960 tokens" in "\n".join(made.summary)
    assert made.notes == made.warnings == ()


@pytest.mark.parametrize("image", ["vllm/vllm-openai:v0.11.0", "example.com/vllm:latest"])
def test_only_a_vllm_known_to_have_auto_gets_it(image: str) -> None:
    for made in (
        plan(checkpoint(), gpu_node(), image=image),
        plan(checkpoint(), gpu_node(), runtime("old", image=image)),
    ):
        assert args(made) == "--max-model-len 17408"
        assert "auto" not in yaml_text(list(made.new_objects))


@pytest.mark.parametrize(
    ("listing", "family"),
    [(checkpoint(), each) for each in (Family.VLLM, Family.SGLANG, Family.TGI)]
    + [(gguf(), each) for each in (Family.LLAMACPP, Family.OLLAMA)],
)
def test_the_manifests_for_each_engine_pass_validation(
    listing: ModelListing, family: Family, tmp_path: Path
) -> None:
    made = plan(listing, gpu_node(), engine=family, context_length=8192, gateway="models")
    (file := tmp_path / "model.yaml").write_text(yaml_text([*made.new_objects, made.service]))
    report = validate([file])
    assert report.problems == ()
    assert not [line for line in report.summary if "warning" in line or "note:" in line]
    assert str(4 * 8192 if family is Family.LLAMACPP else 8192) in args(made)


def test_a_runtime_that_fits_is_used_and_the_smallest_ample_card_wins() -> None:
    small, large = runtime("small"), runtime("large")
    small["spec"]["accelerator"]["nodeSelector"] = {"nvidia.com/gpu.product": "NVIDIA-A10"}
    large["spec"]["accelerator"]["nodeSelector"] = {"nvidia.com/gpu.product": A100[0]}
    cluster = (gpu_node(), gpu_node(*A100), small, large)
    assert (runtime_name(plan(checkpoint(), *cluster)), plan(checkpoint(), *cluster).new_objects) == (
        "small",
        (),
    )
    assert runtime_name(plan(checkpoint(), *cluster, context_length=40_960)) == "large"


def test_a_runtime_that_may_land_on_too_small_a_card_is_not_used() -> None:
    made = plan(checkpoint(), gpu_node("Tesla-T4", 15_360), gpu_node(), runtime("anywhere"))
    assert runtime_name(made) == "vllm-nvidia-a10"


@pytest.mark.parametrize(
    "unusable",
    [
        runtime("llamacpp-cpu", Family.LLAMACPP, command=["a-wrapper"]),
        runtime("llamacpp-cpu", Family.LLAMACPP, command=["sh", "-c", "llama-server"]),
        runtime("llamacpp-cpu", Family.LLAMACPP, args=("--model", "/its/own.gguf")),
        runtime("llamacpp-cpu", Family.LLAMACPP) | {"spec": runtime("")["spec"]},
    ],
)
def test_a_runtime_that_would_not_serve_the_model_keeps_its_name(unusable: Object) -> None:
    made = plan(gguf(), node(), unusable)
    assert runtime_name(made).startswith("llamacpp-cpu-")


def test_a_large_model_is_split_over_the_fewest_accelerators() -> None:
    made = plan(LARGE, gpu_node(*A100, 8, ram="1Ti"))
    assert made.service["spec"]["resources"]["accelerators"] == 2
    assert args(made) == "--max-model-len auto --tensor-parallel-size 2"
    assert "--tensor-parallel-size 4" in args(plan(LARGE, gpu_node(*A100, 8), context_length=131_072))
    assert "--accelerators 2" in refusal(LARGE, gpu_node(*A100, 8), accelerators=1)
    assert "the most is 8" in refusal(LARGE, gpu_node(*A100, 8), accelerators=16)


def test_accelerators_must_divide_the_attention_heads() -> None:
    odd = checkpoint(samples.config(28, 28, 4, 3584, 32_768), 100 * GIB)
    assert "does not fit" in refusal(odd, gpu_node(count=8))
    assert "28 attention heads" in refusal(odd, gpu_node(count=8), accelerators=8)


def test_accelerators_must_suit_the_kv_heads_too() -> None:
    phi_4 = checkpoint(samples.config(40, 40, 10, 5120, 16_384), 29_319_000_000)
    cards = gpu_node("Tesla-T4", 15_360, 8)
    assert "--tensor-parallel-size 2" in args(plan(phi_4, cards)), "vLLM splits 10 heads in neither 4 nor 8"
    assert "10 KV heads" in refusal(phi_4, cards, accelerators=4)
    assert "--tensor-parallel-size 5" in args(plan(phi_4, cards, accelerators=5))
    few = checkpoint(samples.config(28, 16, 2, 2048, 32_768), 40 * GIB)
    assert "--tensor-parallel-size 4" in args(plan(few, cards)), "two heads are copied"


@pytest.mark.parametrize("own", [("-tp", "2"), ("--pipeline-parallel-size=2",)])
def test_arguments_that_contradict_the_number_of_accelerators_are_refused(own: tuple[str, ...]) -> None:
    assert "arguments use 2" in refusal(checkpoint(), gpu_node(count=4), accelerators=4, engine_args=own)
    assert plan(checkpoint(), gpu_node(count=4), accelerators=2, engine_args=own)


def test_the_context_leaves_llamacpp_the_margin_below_which_it_moves_layers_to_cpus() -> None:
    assert "--ctx-size 27648" in args(plan(gguf(17 * GIB), gpu_node()))
    assert "--ctx-size 30000" in args(plan(gguf(17 * GIB), gpu_node(), context_length=30_000))


def test_a_startup_probe_that_may_end_the_load_is_pointed_out() -> None:
    cards = gpu_node(*A100, 8, ram="1Ti")
    assert plan(LARGE, cards).notes == ()
    (note,) = plan(LARGE, cards, runtime("vllm")).notes
    assert "vllm restarts an engine that loads for over 600 s" in note


def test_the_users_arguments_count_and_are_not_repeated() -> None:
    own = ("--max-model-len=32K", "--kv-cache-dtype", "fp8")
    assert args(plan(checkpoint(), gpu_node(), engine_args=own)) == " ".join(own)
    longest = ("--max-model-len=40K",)
    assert plan(checkpoint(), gpu_node(), engine_args=(*longest, *own[1:])).warnings == ()
    assert "33,792 tokens would fit" in plan(checkpoint(), gpu_node(), engine_args=longest).warnings[0]
    split = plan(checkpoint(), gpu_node(count=4), engine_args=("-tp", "4"))
    assert (split.service["spec"]["resources"]["accelerators"], args(split)) == (
        4,
        "--max-model-len auto -tp 4",
    )


def test_an_asked_context_wins_over_the_runtimes_and_loses_to_the_models_limit() -> None:
    fixed = runtime("fixed", args=("--max-model-len", "8192"))
    assert args(plan(checkpoint(), gpu_node(), fixed)) == ""
    assert args(plan(checkpoint(), gpu_node(), fixed, context_length=4096)) == "--max-model-len 4096"
    assert "limit of 40960" in refusal(checkpoint(), gpu_node(*A100), context_length=50_000)


def test_a_refusal_has_the_sizes_and_what_would_fit() -> None:
    said = refusal(checkpoint(), gpu_node("Tesla-T4", 15_360))
    assert "its weights take 15.3 GiB, and 1 x Tesla-T4 has 15.0 GiB" in said
    assert "by label nvidia.com/gpu.memory" in said
    assert "an 8-bit checkpoint" in said
    assert "1 x 19 GiB" in said
    assert "2 x Tesla-T4" in said
    assert plan(checkpoint(), gpu_node(mib=19 * 1024)).warnings == ()


def test_a_gguf_model_that_is_too_large_names_the_largest_quantisation_that_fits() -> None:
    shards = {f"m-Q4_0-0000{number}-of-00002.gguf": 12 * GIB for number in (1, 2)}
    others = samples.files(
        {"m-Q2_K.gguf": 12 * GIB, "m-Q3_K_M.gguf": 18 * GIB, "mmproj-F16.gguf": GIB, **shards}
    )
    assert "of 18.0 GiB: hf://org/model:Q3_K_M" in refusal(gguf(90 * GIB, left_out=others), gpu_node())
    assert "hf://org/model:Q3_K_M" in plan(gguf(40 * GIB, left_out=others), gpu_node()).warnings[-1]
    assert "--accelerators 0" in refusal(gguf(90 * GIB), gpu_node(), node(ram="128Gi"))


def test_gguf_runs_on_cpus_without_an_accelerator_and_with_cuda_on_one() -> None:
    made = plan(gguf(), node(resources={"example.com/fpga": "1"}))
    assert (
        args(made)
        == "--model {{ .Model.Path }}/model-Q4_K_M.gguf --ctx-size 32768 --parallel 4 --kv-unified "
        "--slot-prompt-similarity 0.000001 --cache-ram 4608"
    )
    assert made.service["spec"]["resources"] == {"accelerators": 0, "cpu": "4", "memory": "14848Mi"}
    assert "--ctx-size 31744" in args(plan(gguf(), node(ram="12Gi")))
    assert "a machine with 8 GiB" in refusal(gguf(), node(ram="4Gi"))
    assert (
        plan(gguf(), gpu_node())
        .new_objects[0]["spec"]["container"]["image"]
        .endswith(":server-cuda-v1.0.0-b12359-b1b770d")
    )


def test_a_checkpoint_without_accelerators_is_pointed_to_gguf() -> None:
    assert "GGUF" in refusal(checkpoint(), node(), gpu_node(unschedulable=True))


def test_a_publishers_file_name_is_not_expanded(tmp_path: Path) -> None:
    made = plan(gguf(name="{{ .Service.Name }}$(HF_TOKEN)\x1b.gguf"), node())
    (file := tmp_path / "model.yaml").write_text(text := yaml_text([*made.new_objects, made.service]))
    assert "\x1b" not in text
    assert "/{{ .Service.Name }}$$(HF_TOKEN)" in "\n".join(validate([file]).summary)


def test_unknown_memory_is_asked_for_and_not_guessed() -> None:
    bare = node("gpu", resources={"nvidia.com/gpu": "1"})
    assert "node gpu doesn't say" in refusal(checkpoint(), bare)
    assert "--accelerator-memory" in refusal(gguf(), bare)
    assert "by --accelerator-memory" in "\n".join(
        plan(checkpoint(), bare, accelerator_memory=24 * 10**9).summary
    )


def test_a_given_memory_goes_to_a_card_that_has_it() -> None:
    made = plan(checkpoint(), gpu_node("A-Small-One", 15_360), gpu_node(*A100), accelerator_memory=40 * GIB)
    assert runtime_name(made) == "vllm-nvidia-a100-sxm4-80gb"
    assert "--gpu-memory-utilization 0.450" in args(made)


def test_nodes_that_cannot_be_seen_are_described_by_options() -> None:
    hidden = without_cluster("u may not list nodes")
    assert "u may not list nodes\ngive each" in refusal(checkpoint(), inventory=hidden)
    assert "were not checked" in plan(checkpoint(), inventory=hidden, accelerator_memory=24 * GIB).notes[-1]
    assert runtime_name(plan(gguf(), inventory=hidden, accelerators=0)) == "llamacpp-cpu"
    assert (
        "no suitable node has nvidia.com/gpu"
        in plan(checkpoint(), node(), accelerator_memory=24 * GIB).notes[-1]
    )


@pytest.mark.parametrize(
    ("resource", "labels", "memory", "count"),
    [
        ("nvidia.com/gpu", {"cloud.google.com/gke-accelerator": "nvidia-l4"}, 24 * 10**9, 4),
        ("nvidia.com/gpu", {"nvidia.com/gpu.product": "A100-SXM4-40GB-MIG-1g.5gb"}, 5 * 10**9, 1),
        ("nvidia.com/mig-3g.20gb", {"nvidia.com/gpu.memory": "40960"}, 20 * 10**9, 1),
        ("nvidia.com/mig-3g.20gb", {"nvidia.com/mig-3g.20gb.memory": "19968"}, 19_968 << 20, 1),
        ("nvidia.com/gpu.shared", {"nvidia.com/gpu.memory": "23028"}, 23_028 << 20, 1),
        ("amd.com/gpu", {"amd.com/gpu.vram": "192G"}, 192 * GIB, 4),
        ("nvidia.com/gpu", {"nvidia.com/gpu.memory": "lots", "nvidia.com/gpu.product": "X"}, 0, 4),
    ],
)
def test_the_memory_of_a_device_is_read_from_labels(
    resource: str, labels: Object, memory: int, count: int
) -> None:
    (found,) = read_nodes([node(labels=labels, resources={resource: "4"})])
    assert (found.accelerators[resource].memory, found.accelerators[resource].count) == (memory, count)


def test_a_time_sliced_card_gives_each_pod_its_share() -> None:
    sliced = gpu_node(count=4, labels={"nvidia.com/gpu.replicas": "4"})
    made = plan(checkpoint(samples.config(28, 12, 2, 1536, 32_768), 3 * GIB), sliced)
    assert "--gpu-memory-utilization 0.225" in args(made)
    assert made.new_objects[0]["spec"]["accelerator"]["sharing"] == {"timeSliced": True}
    assert "--accelerator-memory 23028Mi" in refusal(checkpoint(), sliced)


def test_the_shares_of_a_card_on_gke_are_not_taken_for_cards() -> None:
    labels = {
        "cloud.google.com/gke-accelerator": "nvidia-l4",
        "cloud.google.com/gke-max-shared-clients-per-gpu": "4",
    }
    assert "shared by 4 Pods" in refusal(checkpoint(), node(labels=labels, resources={"nvidia.com/gpu": "4"}))


def test_a_gpu_taint_is_tolerated_and_a_teams_taint_is_not() -> None:
    gpu, team = ({"key": key, "value": "x", "effect": "NoSchedule"} for key in ("nvidia.com/gpu", "team"))
    (new,) = plan(checkpoint(), gpu_node(taints=[gpu]), runtime("intolerant")).new_objects
    assert new["spec"]["accelerator"]["tolerations"] == [{"key": "nvidia.com/gpu", "operator": "Exists"}]
    assert "with the taints team" in refusal(checkpoint(), gpu_node(taints=[team]))


def test_a_named_runtime_or_engine_must_be_able_to_load_the_model() -> None:
    assert "there is vllm" in refusal(checkpoint(), gpu_node(), runtime("vllm"), runtime="vlm")
    assert "needs llamacpp or ollama" in refusal(gguf(), gpu_node(), runtime("vllm"), runtime="vllm")
    assert "vllm can't load" in refusal(gguf(), gpu_node(), engine=Family.VLLM)


@pytest.mark.parametrize(
    ("classes", "wanted", "chosen"),
    [({"a": False, "b": True}, "", ""), ({"a": False}, "", "a"), ({"a": False, "b": True}, "a", "a")],
)
def test_a_storage_class_is_named_only_if_needed(classes: dict[str, bool], wanted: str, chosen: str) -> None:
    request = ModelSpec(uri="", name="", storage_class=wanted)
    assert storage_class(request, Target(storage_classes=classes)) == chosen
    with pytest.raises(OptionError, match="--storage-class one of c, d"):
        storage_class(request, Target(storage_classes={"c": False, "d": False}))


def test_a_runtime_whose_image_was_not_pinned_yet_is_kept() -> None:
    (older,) = plan(gguf(), node()).new_objects
    older["spec"]["container"]["image"] = "ghcr.io/ggml-org/llama.cpp:server"
    again = plan(gguf(), node(), older)
    assert (again.service, list(again.new_objects)) == (plan(gguf(), node()).service, [])


def amd_node(**labels: str) -> Object:
    return node("amd", ram="256Gi", labels=labels, resources={"amd.com/gpu": "1"})


@pytest.mark.parametrize(
    ("listing", "engine", "image"),
    [
        (checkpoint(), None, r"vllm/vllm-openai-rocm:v\d[\d.]+"),
        (gguf(), None, r"ghcr.io/ggml-org/llama.cpp:server-rocm-\S*b\d+\S*"),
        (gguf(), Family.OLLAMA, r"ollama/ollama:\d[\d.]+-rocm"),
    ],
)
def test_amd_nodes_get_a_pinned_rocm_image(listing: ModelListing, engine: Family | None, image: str) -> None:
    made = plan(listing, amd_node(**{"amd.com/gpu.vram": "192G"}), engine=engine)
    spec = made.new_objects[0]["spec"]
    assert re.fullmatch(image, spec["container"]["image"])
    assert (spec["vendor"], spec["accelerator"]["resourceName"]) == ("amd", "amd.com/gpu")
    assert made.service["spec"]["resources"]["accelerators"] == 1


def test_an_amd_node_of_unknown_memory_needs_the_option_or_leaves_gguf_on_cpus() -> None:
    assert "--accelerator-memory" in refusal(checkpoint(), amd_node())
    assert runtime_name(plan(gguf(), amd_node())) == "llamacpp-cpu"
    assert runtime_name(plan(gguf(), amd_node(), accelerator_memory=24 * GIB)) == "llamacpp-amd-gpu"


def test_a_file_means_the_same_on_a_cluster_as_on_one_machine() -> None:
    ranks = gguf(gguf={"general.architecture": "bert", "bert.pooling_type": 4, "bert.context_length": 512})
    made = plan(ranks, gpu_node(), from_file=True, engine_args=("--embeddings",))
    assert "--embeddings" not in args(made)
    assert "it does not get --embeddings, as its task is to rerank" in made.notes
    made = plan(gguf(), gpu_node(), from_file=True, context_length=8192, env={"LLAMA_ARG_CTX_SIZE": "2048"})
    assert "--ctx-size" not in args(made)
    assert made.warnings == ("context: 8192 is not used, as its args or env set one",)


def test_files_without_weights_are_refused_for_a_named_engine_too() -> None:
    listing = checkpoint()
    files = tuple(each for each in listing.files if each.path.endswith(".json"))
    with pytest.raises(OptionError, match="no GGUF file, and no config"):
        plan(listing.model_copy(update={"files": files}), engine=Family.VLLM)


def test_an_engine_on_cpus_that_cannot_end_its_drain_is_pointed_out() -> None:
    waiting = runtime("waiting", Family.LLAMACPP)
    waiting["spec"]["lifecycle"] = {"preStopDrain": True, "shell": False}
    assert any("no other model can use its RAM" in each for each in plan(gguf(), node(), waiting).notes)
    assert not any("to stop" in each for each in plan(gguf(), node()).notes)


def test_ollamas_concurrency_needs_a_runtime_of_its_own() -> None:
    def runtime(*objects: Object, **options: Any) -> Object:
        (new,) = plan(gguf(), node(), *objects, engine=Family.OLLAMA, **options).new_objects[:1]
        return new

    plain = runtime()
    parallel = runtime(plain, concurrency=2)
    assert {"name": "OLLAMA_NUM_PARALLEL", "value": "2"} in parallel["spec"]["container"]["env"]
    assert runtime(parallel)["spec"] == plain["spec"]
