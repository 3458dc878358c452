"""The arguments that llama.cpp, Ollama, TEI and TGI get for a model, and what is read from the user's."""

import shlex
from dataclasses import replace
from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build, Choice, Device, Format, Launch, Model
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

LLAMACPP, OLLAMA, TGI = FAMILIES[Family.LLAMACPP], FAMILIES[Family.OLLAMA], FAMILIES[Family.TGI]
GPU = Device(vendor=Vendor.NVIDIA, memory=24 << 30)
CHAT = Model(
    format=Format.GGUF,
    task=Task.GENERATE,
    task_is_certain=True,
    model_file="m.gguf",
    chat_template="{% if tools %}{% endif %}<think>",
)
VISION = replace(CHAT, architecture="qwen35", sees_images=True, projector_file="mmproj.gguf")
EMBEDDER = replace(CHAT, task=Task.EMBED, is_encoder=True, pooling="cls", chat_template="")
RERANKER = replace(EMBEDDER, task=Task.RERANK, pooling="")
FITTED: dict[str, Any] = {"devices": (GPU,), "context_is_minimum": True}


def launch(family: str, model: Model, text: str = "", **choice: Any) -> Launch:
    """The launch beside the user's `text`, in which NAME=VALUE sets a variable."""
    words = shlex.split(text)
    env = dict(word.split("=") for word in words if word.partition("=")[0].replace("_", "").isupper())
    line = CommandLine([word for word in words if word.partition("=")[0] not in env], env)
    return FAMILIES[Family(family)].launch(model, Choice(**{"context": 8192} | choice), line, "/m/{}".format)


def llama_args(model: Model, text: str = "", **choice: Any) -> str:
    args = " ".join(launch("llamacpp", model, text, **choice).args)
    return args.removeprefix("--model /m/m.gguf").removesuffix("--cache-ram 512").strip()


@pytest.mark.parametrize(
    ("model", "text", "expected"),
    [
        (CHAT, "", ""),
        (CHAT, "--embeddings", ""),
        (VISION, "", "--mmproj /m/mmproj.gguf"),
        (VISION, "--no-mmproj", ""),
        (VISION, "LLAMA_ARG_MMPROJ=other", ""),
        (EMBEDDER, "", "--embeddings --batch-size 8192 --ubatch-size 8192"),
        (EMBEDDER, "--embedding -ub 1024", "--batch-size 1024"),
        (EMBEDDER, "LLAMA_ARG_BATCH=1 LLAMA_ARG_UBATCH=1", "--embeddings"),
        (replace(EMBEDDER, pooling=""), "-b 1 -ub 1", "--embeddings --pooling mean"),
        (replace(EMBEDDER, pooling=""), "-b 1 -ub 1 --pooling cls", "--embeddings"),
        (replace(EMBEDDER, is_encoder=False, pooling="last"), "-b 1", "--embeddings --ubatch-size 2048"),
        (RERANKER, "", "--reranking --batch-size 8192 --ubatch-size 8192"),
        (RERANKER, "--embeddings -b 1 -ub 1", "--reranking"),
        (replace(EMBEDDER, task_is_certain=False), "--rerank -b 1 -ub 1", ""),
    ],
)
def test_llamacpp_gets_the_flags_of_the_task_that_the_user_left_open(
    model: Model, text: str, expected: str
) -> None:
    slots = "" if model.is_encoder else "--parallel 1"
    assert llama_args(model, text) == f"{expected} --ctx-size 8192 {slots}".strip()


@pytest.mark.parametrize(
    ("text", "choice", "expected"),
    [
        ("", FITTED, "--fit-ctx 8192 --parallel 1"),
        (
            "",
            FITTED | {"build": Build(version=(7100,))},
            "--jinja --ctx-size 8192 --n-gpu-layers 999 --parallel 1",
        ),
        ("", FITTED | {"devices": (replace(GPU, shares_host_memory=True),)}, "--ctx-size 8192 --parallel 1"),
        ("--fit off", FITTED, "--ctx-size 8192 --parallel 1"),
        ("-fitc 100", FITTED, "--parallel 1"),
        ("-c 0", FITTED, "--parallel 1"),
        ("LLAMA_ARG_CTX_SIZE=100", {}, "--parallel 1"),
        ("-np 4", {}, "--ctx-size 32768"),
        ("LLAMA_ARG_N_PARALLEL=2", {}, "--ctx-size 16384"),
        ("-np 4 -kvu", {}, "--ctx-size 8192"),
        ("-np -1", {}, "--ctx-size 8192"),
        ("-np 4 -c 100", {}, ""),
    ],
)
def test_each_request_to_llamacpp_gets_the_context(text: str, choice: dict[str, Any], expected: str) -> None:
    assert llama_args(CHAT, text, **choice) == expected


def test_an_old_llamacpp_gets_no_flag_that_it_lacks() -> None:
    old = launch("llamacpp", CHAT, "-np 2", build=LLAMACPP.image_build("ghcr.io/x/llama.cpp:server-b4000"))
    assert old.args == ("--model", "/m/m.gguf", "--ctx-size", "16384")
    assert "too old for tool calls" in old.notes[0]


def test_llamacpp_says_what_works_and_what_does_not() -> None:
    assert launch("llamacpp", VISION).features == ("tools", "reasoning", "images")
    plain = replace(VISION, chat_template="{{ messages }}", projector_file="")
    assert launch("llamacpp", plain).features == ()
    tools, images = launch("llamacpp", plain).notes
    assert "no tool calls" in tools
    assert "no images" in images
    assert launch("llamacpp", plain, "--chat-template-file t --mmproj p").notes == ()
    assert "zeros" in launch("llamacpp", EMBEDDER, "--reranking").notes[0]


@pytest.mark.parametrize(
    ("text", "on_host"),
    [
        ("", 0),
        ("--cpu-moe", 800),
        ("-ncmoe 5", 400),
        ("-ngl 4", 600),
        ("-ngl 4 --n-cpu-moe=8", 760),
        ("-ngl 99", 0),
        ("-ngl -1", 0),
        ("--device none", 1000),
        ("-ot .ffn_.*_exps.=CPU -ot output=CUDA0", 800),
        ("-ot blk.[0-3].ffn_.*_exps=CPU", 0),
    ],
)
def test_offloaded_weights_are_counted(text: str, on_host: int) -> None:
    model = replace(CHAT, weights=1000, expert_weights=800, layer_count=10)
    assert LLAMACPP.settings(CommandLine(text.split())).host_weights(model) == on_host


def test_ollama_gets_the_context_and_says_that_it_cuts_longer_inputs() -> None:
    chat = launch("ollama", CHAT)
    assert chat.args == ("PARAMETER num_ctx 8192",)
    assert "cuts an input above 8,192 tokens" in chat.notes[0]
    assert launch("ollama", EMBEDDER).args == ("PARAMETER num_ctx 8192", "PARAMETER num_batch 8192")
    assert launch("ollama", CHAT, "'parameter num_ctx 100'").args == ()
    assert launch("ollama", CHAT, "OLLAMA_CONTEXT_LENGTH=100").args == ()


def test_ollama_gets_a_projector_only_if_it_then_still_loads_the_model() -> None:
    new = launch("ollama", VISION, build=OLLAMA.image_build("ollama/ollama:0.40.4"))
    assert (new.args[-1], new.features) == ("FROM /m/mmproj.gguf", ("tools", "reasoning", "images"))
    assert (
        launch("ollama", replace(VISION, architecture="gemma3"), build=Build(version=(0, 24))).args
        == new.args
    )
    old = launch("ollama", VISION, build=Build(version=(0, 24)))
    odd = launch(
        "ollama", replace(VISION, projector_file="mmproj\nSYSTEM x.gguf"), build=Build(version=(0, 40))
    )
    for blind in (old, odd):
        assert blind.args == new.args[:-1]
        assert "reads no images" in blind.notes[-1]


def test_an_engine_is_ranked_only_for_what_it_serves() -> None:
    assert OLLAMA.rank(RERANKER) is None
    assert OLLAMA.rank(replace(CHAT, model_file="m-00001-of-00002.gguf")) is None

    def best(model_type: str) -> Family:
        model = Model(format=Format.TRANSFORMERS, task=Task.RERANK, model_type=model_type)
        return min(FAMILIES, key=lambda family: FAMILIES[family].rank(model) or 1000)

    assert (best("xlm-roberta"), best("qwen3")) == (Family.TEI, Family.VLLM)


def test_tei_takes_a_long_context_whole_or_says_that_it_cuts() -> None:
    long = Model(format=Format.TRANSFORMERS, task=Task.EMBED, max_context=32768)
    assert launch("tei", replace(long, max_context=8192), devices=(GPU,)) == Launch()
    assert launch("tei", long, devices=(GPU,)) == Launch(args=("--max-batch-tokens", "32768"))
    on_cpus = launch("tei", long)
    assert (on_cpus.args, on_cpus.env) == ((), {"AUTO_TRUNCATE": "true"})
    assert "16,384" in on_cpus.notes[0]


def test_tgi_gets_no_flag_twice_and_no_total_below_the_users_input() -> None:
    assert launch("tgi", CHAT, devices=(GPU, GPU)).args == ("--max-total-tokens", "8192", "--num-shard", "2")
    assert launch("tgi", CHAT, "--max-input-tokens 9000 NUM_SHARD=1", devices=(GPU, GPU)).args == ()


def test_tgi_runs_a_models_own_code_only_when_asked() -> None:
    model = Model(format=Format.TRANSFORMERS, needs_remote_code=True)
    assert "--trust-remote-code" in TGI.doubts(model, GPU, Build(), CommandLine())[0]
    assert TGI.doubts(model, GPU, Build(), CommandLine(["--trust-remote-code"])) == ()
    assert launch("tgi", model, context=0).args == ()
