"""The oldest supported and the pinned release of each engine accept what Noctaya gives them."""

import itertools
import re
from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.machine import answers
from noctaya_cli.machine.builds import installed_build, version_text
from noctaya_cli.manifests.runtimes import installed_runtime, runtime_manifest
from noctaya_core.engine._adapter_flags import adapter_launch
from noctaya_core.engine.adapters import EngineAdapters
from noctaya_core.engine.description import Build, Choice, Device, Format, Model
from noctaya_core.engine.families import FAMILIES, _chat_formats
from noctaya_core.engine.settings import CommandLine
from noctaya_engine_contract.expectations import check_vectors
from noctaya_engine_contract.one_command import ask, serving
from noctaya_engine_contract.releases import read_names
from noctaya_kit import WAIT_SECONDS
from noctaya_parts import ensure, package_source
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, ensure_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]
CHAT = Model(format=Format.TRANSFORMERS, architecture="Qwen3ForCausalLM", model_type="qwen3")
KINDS = [
    CHAT,
    replace(CHAT, chat_template="<think>{% set enable_thinking = enable_thinking | default(false) %}"),
    replace(CHAT, response_template={"start_anchor": "<s>", "fields": {"thinking": {}, "tool_calls": {}}}),
    replace(CHAT, format=Format.MISTRAL),
    replace(CHAT, task=Task.EMBED),
    replace(CHAT, task=Task.EMBED, architecture="BertModel", model_type="bert", is_encoder=True),
    replace(CHAT, task=Task.RERANK),
]
CARDS = (Device(vendor=Vendor.NVIDIA),) * 2
CHOICES = [
    Choice(cache=200 << 20, context=9000, is_bounded=True),
    Choice(devices=CARDS, context=9000, context_is_minimum=True, memory_fraction=0.5, max_sequences=7),
    Choice(devices=CARDS, cache=1 << 30, cache_tokens=9000),
]


def source_of(family: Family, age: str) -> tuple[Path, Build]:
    """Return the sources of a family's oldest supported or pinned release, and its build."""
    traits = FAMILIES[family]
    image = runtime_manifest(family)["spec"]["container"]["image"]
    version = traits.oldest_version if age == "oldest" else traits.version_of(image)
    if (family, age) != (Family.VLLM, "pinned"):
        return package_source(family, version_text(version)), Build(version=version)
    # The other tests have installed this release, behind a script.
    program = ensure("vllm")["vllm"]
    build = installed_build(family, {"PATH": str(program.parent)})
    assert build.version[:2] == version
    return next(program.parents[1].glob("lib/python*/site-packages/vllm")), build


@pytest.mark.parametrize(
    ("family", "age"),
    [
        (Family.SGLANG, "oldest"),
        (Family.SGLANG, "pinned"),
        pytest.param(Family.VLLM, "oldest", marks=pytest.mark.release),  # its wheel has 438 MB
        (Family.VLLM, "pinned"),
    ],
)
def test_a_release_lists_every_flag_and_parser_that_it_gets(
    family: Family, age: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder, build = source_of(family, age)
    traits, names = FAMILIES[family], read_names(folder)

    def launch(model: Model, choice: Choice) -> tuple[str, ...]:
        return traits.launch(model, replace(choice, build=build), CommandLine(), str).args

    assert traits.sleep
    words = [*installed_runtime(family, build)["spec"]["container"]["args"], traits.sleep.memory_flag]
    words += [*traits.sleep.device_flags, *traits.sleep.guard]
    words += (word for case in itertools.product(KINDS, CHOICES) for word in launch(*case))
    adapters = EngineAdapters(directory="/adapters", rank=16)
    words += adapter_launch(family, adapters, CommandLine(["-dp", "2"]), build.version).args
    monkeypatch.setattr(_chat_formats, "thinks", lambda *_: True)
    for row in _chat_formats.FORMATS:
        monkeypatch.setattr(_chat_formats, "chat_format", lambda _model, row=row: row)
        args = launch(CHAT, CHOICES[0])
        wanted = getattr(row, family)
        # No parser that the release has is kept from it.
        assert wanted.tools not in names.tools or ("--tool-call-parser", wanted.tools) in itertools.pairwise(
            args
        )
        assert wanted.reasoning not in names.reasoning or "--reasoning-parser" in args
        words += args
    pairs = set(itertools.pairwise(words))
    assert {word for word in words if re.match("--[a-z]", word)} - names.flags == set()
    assert {name for flag, name in pairs if flag == "--tool-call-parser"} - names.tools == set()
    assert {name for flag, name in pairs if flag == "--reasoning-parser"} - names.reasoning == set()
    assert ("auto" in words) == ((family, age) == (Family.VLLM, "pinned"))


def test_real_llama_server_tells_its_flags_and_devices(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = ensure("llama-server")["llama-server"]
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(answers, "TIMEOUT", WAIT_SECONDS)  # a busy machine starts the program late
    monkeypatch.setattr(answers, "_remembered", {})  # other tests of this process ask the same program
    build = installed_build(Family.LLAMACPP, {"PATH": str(program.parent), "LLAMA_ARG_CTX_SIZE": "no number"})
    assert build.version >= FAMILIES[Family.LLAMACPP].oldest_version
    assert {"--fit-ctx", "--cache-ram", "--device"} <= build.flags
    assert build.devices is not None
    assert len(list(tmp_path.glob("noctaya/engines/*"))) == 2


@pytest.mark.release  # the old llama.cpp brings 700 MB of libraries
@pytest.mark.parametrize("program", ["oldest-llama-server", "oldest-ollama"])
def test_the_oldest_build_answers_with_default_settings(noctaya: Path, tmp_path: Path, program: str) -> None:
    for name, model in (("chat", MODELS[MAIN]), ("embed", EMBEDDER)):
        (tmp_path / f"{name}.gguf").symlink_to(ensure_model(model) / GGUF)
    with serving(noctaya, tmp_path, program, "./chat.gguf", "./embed.gguf") as client:
        assert "Paris" in ask(client, "chat")
        check_vectors(client, "embed")
    assert "is older than" not in (tmp_path / "log").read_text()
