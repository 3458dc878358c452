"""What given models get for their task and the machine, and `--dry-run`."""

import json
import os
from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.machine.builds import installed_build
from noctaya_cli.main import app
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.planner.engines import installed_engine
from noctaya_cli.planner.families import choose_families
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target
from noctaya_cli.validation import validate
from noctaya_cli.weights.contents import read_contents
from noctaya_core.engine.description import Build
from noctaya_core.manifests.loading import load_manifests
from noctaya_model_hub import Hub
from noctaya_service.weights.listing import ModelListing
from typer.testing import CliRunner

from ..gguf_files import gguf_bytes
from .conftest import GGUF, Host
from .test_choices import SERVICE

GIB = 1 << 30
SHAPE = {"block_count": 28, "embedding_length": 1024, "attention.head_count": 16}


def gguf(architecture: str, template: str = "", **values: Any) -> bytes:
    metadata = {f"{architecture}.{key}": value for key, value in (SHAPE | values).items()}
    chat = {"tokenizer.chat_template": template} if template else {}
    return gguf_bytes({"general.architecture": architecture, **metadata, **chat}, {"token_embd.weight": 32})


CHAT = gguf("llama", "{{ messages }}", context_length=131_072, **{"attention.head_count_kv": 2})
EMBEDDER = gguf("bert", context_length=8192, pooling_type=2)
RERANKER = gguf("bert", context_length=8192, pooling_type=4)
PROJECTOR = gguf_bytes({"general.architecture": "clip"})


def checkpoint(host: Host, name: str, gibibytes: float, **changes: Any) -> str:
    config = {
        "architectures": ["Qwen3ForCausalLM"],
        "model_type": "qwen3",
        "torch_dtype": "bfloat16",
        "num_hidden_layers": 36,
        "num_attention_heads": 32,
        "num_key_value_heads": 8,
        "hidden_size": 4096,
        "max_position_embeddings": 40_960,
    }
    host.write(f"{name}/config.json", json.dumps(config | changes).encode())
    os.truncate(host.write(f"{name}/model.safetensors", b""), int(gibibytes * GIB))
    return name


def cards(host: Host, *mebibytes: int, capability: str = "8.9") -> None:
    """An nvidia-smi that answers any query."""
    answers = "; ".join(
        f"echo $fields | sed -E 's/index/{index}/; s/uuid/GPU-{index}/; s/name/Card {size}/; "
        f"s/memory.(total|free)/{size}/g; s/compute_cap/{capability}/; "
        "s/[a-z]+[._][a-z_.]+/[N\\/A]/g; s/,/, /g'"
        for index, size in enumerate(mebibytes)
    )
    query = (
        'for word; do case $word in --query-gpu=*) fields=${word#*=};; esac; done; [ -n "$fields" ] || exit'
    )
    host.install("nvidia-smi", script=f"PATH=/usr/bin:/bin; {query}; {answers}")


def line(plan: ServicePlan) -> str:
    return " ".join(plan.container.command_line(port=1))


@pytest.mark.parametrize(
    ("files", "architecture", "families"),
    [
        ("config.json model.safetensors", "Qwen3ForCausalLM", "vllm sglang tgi"),
        ("config.json pytorch_model.bin", "GPT2LMHeadModel", "vllm sglang tgi"),
        ("config.json model.safetensors", "BertModel", "tei vllm sglang"),
        ("config.json model.safetensors modules.json", "Qwen3ForCausalLM", "tei vllm sglang"),
        ("config.json model.safetensors a.gguf", "Qwen3ForCausalLM", "vllm sglang tgi llamacpp ollama"),
        ("config.json model.safetensors", "MadeUpForPainting", "vllm sglang tgi tei"),
        ("config.json onnx/model.onnx", "BertModel", "tei"),
        ("params.json consolidated.safetensors", "", "vllm"),
        ("config.json a.gguf mmproj-f16.gguf", "", "llamacpp ollama"),
        ("a-00001-of-00002.gguf a-00002-of-00002.gguf", "", "llamacpp"),
    ],
)
def test_engines_in_the_order_of_preference(host: Host, files: str, architecture: str, families: str) -> None:
    for name in files.split():
        text = "[]" if name == "modules.json" else json.dumps({"architectures": [architecture]})
        host.write(f"m/{name}", GGUF if name.endswith(".gguf") else text.encode())
    spec = ModelSpec(uri="m", name="m", contents=read_contents(host.folder / "m"))
    engines = tuple(installed_engine(family, Build(), Pool(name=""), ()) for family in PROGRAMS)
    assert list(choose_families(spec, Target(is_machine=True, engines=engines))) == families.split()


@pytest.mark.parametrize("program", ["llama-server", "ollama"])
def test_the_ggufs_beside_a_checkpoint_are_named_to_their_engine(host: Host, program: str) -> None:
    host.install(program)
    host.write("m/config.json", b"{}")
    host.write("m/model.safetensors", b"weights")
    host.write("m/a-F16.gguf", CHAT[:30])
    assert "a-F16.gguf can't be read" in host.refusal("m")
    host.write("m/a-Q8_0.gguf", CHAT)
    assert "several GGUF files: a-F16.gguf, a-Q8_0.gguf" in host.refusal("m")


def test_an_engine_that_cannot_do_the_task_is_used_only_if_asked_for(host: Host) -> None:
    host.write("rank.gguf", RERANKER)
    host.install("ollama")
    assert "needs llama-server to rerank" in host.refusal("rank.gguf")
    assert "warning: ollama is not known to rerank" in "\n".join(
        map(str, host.plans("rank.gguf", engine="ollama")[0].notes)
    )


@pytest.mark.parametrize("flags", [[], ["--embeddings", "--reranking"], ["--rerank", "--pooling", "rank"]])
def test_each_model_gets_only_the_flags_of_its_own_task(host: Host, flags: list[str]) -> None:
    models = {"a.gguf": CHAT, "b.gguf": EMBEDDER, "c.gguf": RERANKER}
    for name, content in models.items():
        host.write(name, content)
    host.install("llama-server")
    words = (*models, "--", *flags, "--threads", "2")
    chat, embedder, reranker = map(line, host.plans(*words))
    assert ("--embed" in chat, "rank" in chat) == (False, False)
    assert ("--embed" in embedder, "rank" in embedder) == (True, False)
    assert "--rerank" in reranker
    assert all(each.endswith("--threads 2") for each in (chat, embedder, reranker))
    assert "--ubatch-size 8192" in embedder
    tasks = [each.service.spec.model.task for each in host.options(*words).models]
    assert tasks == ["generate", "embed", "rerank"]


def test_a_language_model_embeds_if_the_user_says_so(host: Host) -> None:
    host.write("a.gguf", CHAT)
    host.install("llama-server")
    assert "--embeddings" in host.command("a.gguf", "--", "--embeddings")
    for words, env in ((["--", "--embeddings"], {}), ([], {"LLAMA_ARG_EMBEDDINGS": "1"})):
        assert host.options("a.gguf", *words, env=env).models[0].service.spec.model.task is None


def test_the_context_suits_an_agent_unless_the_user_or_the_memory_says_otherwise(host: Host) -> None:
    host.write("a.gguf", CHAT)
    host.install("llama-server", "ollama", "vllm")
    roomy = {"NOCTAYA_HOST_MEMORY": "16Gi"}
    assert f"--ctx-size {4 * 32_768} --parallel 4" in line(host.plans("a.gguf", env=roomy)[0])
    assert "PARAMETER num_ctx 32768" in host.command("a.gguf", engine="ollama", env=roomy)
    assert "--ctx-size" not in host.command("a.gguf", env={"LLAMA_ARG_CTX_SIZE": "512"})
    cards(host, 24_564)
    (plan,) = host.plans(checkpoint(host, "big", 18))
    assert any(note.startswith("context: ") and "since 32,768 need" in note for note in map(str, plan.notes))


def test_llama_server_keeps_its_saved_prompts_unless_the_ram_is_short(host: Host) -> None:
    host.write("a.gguf", CHAT)
    host.install("llama-server")
    assert "--cache-ram" not in host.command("a.gguf", env={"NOCTAYA_HOST_MEMORY": "32Gi"})
    short = line(host.plans("a.gguf", env={"NOCTAYA_HOST_MEMORY": "8Gi"})[0])
    assert 2048 < int(short.partition("--cache-ram ")[2].split()[0]) < 4096


def test_ollama_does_not_fill_a_card_that_models_share(host: Host) -> None:
    host.write("a.gguf", CHAT)
    host.write("b.gguf", CHAT)
    host.install("ollama")
    cards(host, 24_564)
    for count, context in ((1, 131_072), (2, 32_768)):
        assert f"num_ctx {context}" in line(host.plans("a.gguf", "b.gguf", accelerators=count)[0])


def test_a_language_model_that_vllm_converts_is_not_held_to_chat(host: Host) -> None:
    host.install("vllm")
    (model,) = host.options(checkpoint(host, "a", 0.1), "--", "--convert", "classify").models
    assert model.service.spec.model.task is None


def test_what_cannot_work_is_refused_with_its_sizes(host: Host) -> None:
    host.install("vllm", "llama-server")
    cards(host, 24_564)
    refusal = host.refusal(checkpoint(host, "huge", 131))
    assert ("131.0 GiB" in refusal, "what would work" in refusal) == (True, True)
    assert any(
        note.startswith("warning: ")
        for note in map(str, host.plans(checkpoint(host, "close", 21.5))[0].notes)
    )
    cards(host, 32_768, capability="7.0")
    host.write("lib/python3.12/site-packages/vllm-0.35.0.dist-info/METADATA", b"")
    # An installed engine may be built for this card.
    assert any(
        "capability 7.0" in note for note in map(str, host.plans(checkpoint(host, "small", 2))[0].notes)
    )
    host.write("cut.gguf", CHAT[:60])
    assert "cut.gguf can't be read" in host.refusal("cut.gguf")


def test_a_refusal_names_a_quantisation_that_fits(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    listing = ModelListing(
        source="hf://org/a:Q8_0",
        revision="",
        files=[{"path": "a-Q8_0.gguf", "size": 30 * GIB}],
        left_out=[{"path": "a-Q6_K.gguf", "size": 22 * GIB}, {"path": "a-Q2_K.gguf", "size": 8 * GIB}],
        model_file="a-Q8_0.gguf",
    )
    monkeypatch.setattr("noctaya_cli.weights.contents.inspect_model", lambda *_, **__: listing)
    host.install("llama-server")
    refusal = host.refusal(listing.source, env={"NOCTAYA_HOST_MEMORY": "16Gi"})
    assert ("hf://org/a:Q2_K" in refusal, "from disk as needed" in refusal) == (True, True)


def test_a_model_gets_only_the_cards_that_it_needs_and_can_use(host: Host) -> None:
    host.install("vllm")
    cards(host, 4096, 24_564)
    (plan,) = host.plans(checkpoint(host, "a", 15))
    assert (plan.turns.accelerators, plan.turns.cards) == (1, {"1"})
    assert plan.notes[0].text.startswith("runs with vllm on Card 24564, for chat, tools")
    cards(host, *[24_564] * 8)
    host.write("a/params.json", b"{}")
    os.truncate(host.write("a/consolidated.safetensors", b""), 15 * GIB)
    assert [(each.turns.accelerators, each.turns.cards) for each in host.plans("a")] == [(1, set())]
    name = checkpoint(host, "b", 82, num_attention_heads=28, num_key_value_heads=4, hidden_size=3584)
    assert "--tensor-parallel-size 4" in line(host.plans(name)[0])


@pytest.mark.parametrize(
    ("beside", "used"),
    [
        (["mmproj-F32.gguf", "mmproj-F16.gguf", "eye-Q8_0.gguf"], "mmproj-F16.gguf"),
        (["mmproj-eye-f16.gguf", "mmproj-other-f16.gguf", "other.gguf"], "mmproj-eye-f16.gguf"),
        (["mmproj-F16.gguf", "other.gguf"], ""),
        (["mmproj-other-f16.gguf"], ""),
    ],
)
def test_a_file_gets_the_projector_beside_it_unless_that_may_be_anothers(
    host: Host, beside: list[str], used: str
) -> None:
    host.install("llama-server")
    for name in ("eye-Q4_0.gguf", *beside):
        host.write(name, PROJECTOR if "mmproj" in name else CHAT)
    (plan,) = host.plans("eye-Q4_0.gguf")
    assert f"--mmproj {host.folder / used}" in line(plan) if used else "--mmproj" not in line(plan)
    assert sum("reads no images" in note for note in map(str, plan.notes)) == (not used)


def test_the_version_of_a_python_engine_is_read_from_its_package(host: Host) -> None:
    host.install("vllm")
    assert installed_build(Family.VLLM, {"PATH": host.path}).version == ()
    host.write("lib/python3.12/site-packages/vllm-0.11.2+cpu.dist-info/METADATA", b"")
    assert installed_build(Family.VLLM, {"PATH": host.path}).version == (0, 11, 2)


def test_an_old_llama_server_gets_no_flag_that_it_lacks(host: Host) -> None:
    host.write("a.gguf", CHAT)
    cards(host, 4096)
    for build, has_flag in ((9222, True), (5000, False)):
        host.install("llama-server", script=f"echo 'version: {build} (1a2b3c4)' >&2")
        assert ("--fit-ctx" in host.command("a.gguf")) == has_flag
    # A build from a shallow clone has no number.
    for flags, has_flag in (("--cache-ram --fit-ctx", True), ("--jinja", False)):
        answer = (
            f"[ $1 = --help ] && echo '--ctx-size --parallel --host {flags}' || echo 'version: 1 (1a2b3c4)'"
        )
        host.install("llama-server", script=answer)
        command = host.command("a.gguf", env={"NOCTAYA_HOST_MEMORY": "8Gi"})
        assert ("--fit-ctx" in command, "--cache-ram" in command) == (has_flag, has_flag)


def test_a_dry_run_prints_manifests_that_run_the_same_and_downloads_nothing(
    host: Host, hub: Hub, weights_cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", host.path)
    host.install("llama-server", "vllm", "mine")
    host.write("chat.gguf", CHAT)
    host.write("other/embed.gguf", EMBEDDER)
    host.write("own.yaml", SERVICE.replace("VENDOR", "cpu").encode())
    words = ["own.yaml", "chat.gguf", "other/embed.gguf", "hf://org/Tiny"]
    result = CliRunner().invoke(app, ["run", *words, "--dry-run"])
    assert result.exit_code == 0, result.output
    assert not weights_cache.exists()
    assert "embed: " in result.stderr and "  runs with llama-server on " in result.stderr
    assert f"--volume embed={host.folder / 'other'}" in result.stderr
    printed = host.write("printed.yaml", result.stdout.encode())
    report = validate([printed])
    assert report.problems == ()
    assert "a cluster refuses" not in "\n".join(report.summary)
    assert len(load_manifests([printed]).runtimes) == 3
    assert "coldStart" not in result.stdout, "defaults stay unwritten"
    assert yaml.safe_load(result.stdout.split("---\n")[-1])["spec"]["model"]["task"] == "generate"
    volumes = {"chat": host.folder, "embed": host.folder / "other"}
    local = ["own.yaml", "chat.gguf", "other/embed.gguf"]
    assert list(map(line, host.plans("printed.yaml", volumes=volumes)))[:3] == list(
        map(line, host.plans(*local))
    )


def test_the_command_heeds_the_stated_host_memory(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", host.path)
    host.install("vllm")
    words = ["run", checkpoint(host, "huge", 131), "--dry-run"]
    monkeypatch.setenv("NOCTAYA_HOST_MEMORY", "64Gi")
    assert "does not fit" in CliRunner().invoke(app, words).stderr
    monkeypatch.setenv("NOCTAYA_HOST_MEMORY", "256Gi")
    assert CliRunner().invoke(app, words).exit_code == 0
