"""The settings that `deploy` gives models of each kind."""

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy import lookup
from noctaya_service.weights.listing import ModelListing

from ..fit.models import EMBEDDER_LISTING, HYBRID_CONFIG, MIXTURE_LISTING
from . import samples
from .conftest import Deploy
from .samples import GIB, checkpoint, gguf, gpu_node, node, runtime
from .store import NODES, SERVICE, Store
from .test_planning import A100, amd_node, args, plan, refusal, runtime_name

WHISPER = checkpoint({"architectures": ["WhisperForConditionalGeneration"], "model_type": "whisper"}, GIB)
ENCODER = checkpoint(
    samples.config(
        24,
        16,
        16,
        1024,
        512,
        architectures=["XLMRobertaForSequenceClassification"],
        model_type="xlm-roberta",
        id2label={"0": "LABEL_0"},
    ),
    GIB,
)


def ram(listing: ModelListing, **options: Any) -> int:
    made = plan(listing, gpu_node(ram="128Gi"), **options)
    return int(made.service["spec"]["resources"]["memory"].removesuffix("Gi"))


def test_a_chat_model_takes_tools() -> None:
    made = plan(checkpoint(), gpu_node())
    assert made.service["spec"]["runtime"]["argsOverride"] == [
        "--max-model-len",
        "auto",
        *samples.TOOLS,
        *samples.POLICY,
    ]
    assert "with tools (hermes)" in "\n".join(made.summary)


def test_an_embedder_reads_its_whole_context_and_states_its_task() -> None:
    made = plan(EMBEDDER_LISTING, node())
    assert "--embeddings --batch-size 8192 --ubatch-size 8192 --ctx-size 8192" in args(made)
    assert made.service["spec"]["model"]["task"] == "embed"


def test_no_task_is_stated_where_a_flag_or_a_wrapper_may_serve_another() -> None:
    wrapper = runtime("wrapper", Family.LLAMACPP, command=["a-wrapper"])
    for made in (
        plan(EMBEDDER_LISTING, node(), engine_args=("--reranking",)),
        plan(EMBEDDER_LISTING, node(), wrapper, runtime="wrapper"),
    ):
        assert "task" not in made.service["spec"]["model"]


def test_the_engine_is_one_for_the_task() -> None:
    assert runtime_name(plan(ENCODER, node())) == "tei-cpu"
    others = runtime("sglang", Family.SGLANG), runtime("tgi", Family.TGI)
    assert runtime_name(plan(WHISPER, gpu_node(), *others)) == "vllm-nvidia-a10"
    assert "tgi can't load" in refusal(WHISPER, gpu_node(), engine=Family.TGI)


@pytest.mark.parametrize(
    ("listing", "is_amd", "image", "is_warned"),
    [
        (WHISPER, False, "", False),
        (WHISPER, False, "vllm/vllm-openai:v0.28.0", True),
        (WHISPER, True, "", True),
        (WHISPER, True, "example.com/vllm-with-audio:1", False),
        (checkpoint(), True, "", False),
    ],
)
def test_a_speech_model_is_warned_of_an_image_that_reads_no_audio(
    listing: ModelListing, is_amd: bool, image: str, is_warned: bool
) -> None:
    machine = amd_node(**{"amd.com/gpu.vram": "192G"}) if is_amd else gpu_node()
    made = plan(listing, machine, engine=Family.VLLM, image=image)
    assert any("can't read audio" in each for each in made.warnings) == is_warned


def test_a_hybrid_gets_as_many_sequences_as_fit() -> None:
    assert "--max-num-seqs 17" in args(plan(checkpoint(HYBRID_CONFIG, 52 * GIB), gpu_node(*A100)))


def test_the_pods_memory_holds_what_stays_on_the_host() -> None:
    assert ram(MIXTURE_LISTING, engine_args=("--cpu-moe",)) >= 56
    assert ram(MIXTURE_LISTING) >= math.ceil(59 - 22.5 + 4)
    assert ram(MIXTURE_LISTING, engine=Family.LLAMACPP, accelerator_memory=80 * GIB) >= math.ceil(
        59 - 22.5 + 4
    )
    assert ram(gguf(40 * GIB), engine=Family.OLLAMA) >= 26
    assert ram(checkpoint(size=40 * GIB), engine_args=("--cpu-offload-gb=30",)) >= 34
    assert "and the host have" in refusal(MIXTURE_LISTING, gpu_node(ram="32Gi"))


def test_a_card_that_holds_the_model_is_preferred_to_spilling() -> None:
    assert (
        runtime_name(plan(MIXTURE_LISTING, gpu_node(), gpu_node(*A100))) == "llamacpp-nvidia-a100-sxm4-80gb"
    )


def test_a_card_that_the_engine_cannot_use_is_refused_or_passed_over() -> None:
    old = gpu_node(
        "Tesla-V100",
        32_768,
        labels={"nvidia.com/gpu.compute.major": "7", "nvidia.com/gpu.compute.minor": "0"},
    )
    assert "compute capability 7.0" in refusal(checkpoint(), old)
    assert runtime_name(plan(checkpoint(), old, gpu_node(), runtime("anywhere"))) == "vllm-nvidia-a10"
    gemma = checkpoint(samples.config(34, 8, 4, 2560, 131_072, model_type="gemma3_text"), 8 * GIB)
    said = refusal(gemma, gpu_node("Tesla-T4", 15_360))
    assert "16.0 GiB as vLLM loads them on this device" in said
    assert "this model as GGUF" in said


def test_memory_shared_with_the_host_is_capped_and_requested() -> None:
    spark = node(
        ram="119Gi", labels={"nvidia.com/gpu.product": "NVIDIA-GB10"}, resources={"nvidia.com/gpu": "1"}
    )
    made = plan(checkpoint(), spark)
    assert args(made) == "--max-model-len 32768 --gpu-memory-utilization 0.310"
    assert made.service["spec"]["resources"]["memory"] == "41Gi"


def test_a_close_fit_is_deployed_with_a_warning(api: Store, deploy: Deploy) -> None:
    assert "\nwarning: it may not fit: it needs about 23.4 GiB" in deploy("--context-length=40960").stdout
    assert SERVICE in api.objects


def test_a_damaged_file_is_refused() -> None:
    assert "can't be read: it is HTML" in refusal(gguf(damaged={"model-Q4_K_M.gguf": "it is HTML"}), node())


def test_a_named_file_gets_its_projector_unless_it_is_downloaded_without(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    projector = samples.files({"mmproj-F16.gguf": GIB})
    alone = gguf(left_out=projector)
    both = gguf(files=(*alone.files, *projector), projector_file="mmproj-F16.gguf")

    def inspect(_uri: str, *, environment: Mapping[str, str], include: Sequence[str] = ()) -> ModelListing:
        return both if include else alone

    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: gguf())
    deploy()
    monkeypatch.setattr(lookup, "inspect_model", inspect)
    assert "it reads no images" in deploy("--context-length=8192").stdout
    assert "files" not in api.objects.pop(SERVICE)["spec"]["model"]["source"]
    for words in ((), ("--context-length=8192",)):
        deploy(*words)
        spec = api.objects[SERVICE]["spec"]
        assert spec["model"]["source"]["files"] == {"include": ["mmproj-F16.gguf"]}
        assert "{{ .Model.Path }}/mmproj-F16.gguf" in spec["runtime"]["argsOverride"]


def test_a_task_that_an_older_crd_drops_is_no_edit(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: EMBEDDER_LISTING)
    deploy()
    del api.objects[SERVICE]["spec"]["model"]["task"]
    assert "nothing was changed" in deploy().stdout
    assert "updated LLMService" in deploy("--context-length=1024").stdout


@pytest.mark.parametrize(
    ("options", "warns"),
    [
        ({}, True),
        ({"image": "vllm/vllm-openai:v0.11.0"}, True),
        ({"image": "vllm/vllm-openai:v0.10.2"}, False),
        ({"engine": Family.SGLANG}, False),
        ({"engine_args": ("--model-impl", "transformers")}, False),
    ],
)
def test_an_architecture_that_vllm_has_dropped_gets_a_warning(options: dict[str, Any], warns: bool) -> None:
    vision = checkpoint(samples.LLAMA_8B | {"architectures": ["MllamaForConditionalGeneration"]})
    said = "\n".join(plan(vision, gpu_node(*A100), **options).warnings)
    assert ("vLLM dropped MllamaForConditionalGeneration after 0.10.2" in said) is warns


@pytest.mark.parametrize("words", [(), ("--accelerators=0",), ("--accelerators=1",), ("--engine=sglang",)])
def test_the_remedy_for_safetensors_on_cpus_works(api: Store, deploy: Deploy, words: tuple[str, ...]) -> None:
    api.collections[NODES] = [node()]
    remedy = re.search(r"--engine vllm --image \S+ --accelerators 0", deploy(*words).output)
    assert remedy
    done = deploy(*remedy[0].split())
    assert done.exit_code == 0, done.output
    assert "vllm/vllm-openai-cpu:v" in done.output
