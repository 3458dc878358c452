"""Real llama-server and Ollama accept every argument that their families produce."""

import itertools
import os
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import IO, cast

import gguf
import httpx
import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build, CacheKind, Choice, Device, Format, Layers, Model
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.settings import CommandLine
from noctaya_parts import ensure
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, ensure_model

pytestmark = pytest.mark.xdist_group("others")
LLAMACPP, OLLAMA = FAMILIES[Family.LLAMACPP], FAMILIES[Family.OLLAMA]
MODEL = Model(
    format=Format.GGUF,
    model_file=GGUF,
    sees_images=True,
    projector_file="mmproj.gguf",
    adapter_files=("adapter.gguf",),
)
WINDOWS = (Layers(kind=CacheKind.WINDOW, count=1),)


def launches(traits: EngineTraits, versions: Sequence[tuple[int, ...]]) -> set[tuple[str, ...]]:
    """The arguments for each kind of model, device, version and command line."""
    models = [
        replace(MODEL, task=task, is_encoder=is_encoder, name=name, layers=WINDOWS)
        for task, is_encoder, name in itertools.product(traits.ranks[Format.GGUF], (True, False), ("", "bge"))
    ]
    choices = [
        Choice(
            devices=devices,
            context=512,
            context_is_minimum=True,
            max_sequences=2,
            build=Build(version=version),
        )
        for devices, version in itertools.product(((), (Device(vendor=Vendor.NVIDIA),)), versions)
    ]
    cards = (Device(vendor=Vendor.NVIDIA),) * 2
    choices.append(Choice(devices=cards, context=512, is_bounded=True, margin=1 << 27))
    cases = itertools.product(models, choices, (CommandLine(), CommandLine(["--parallel", "2"])))
    return {traits.launch(*case, "./{}".format).args for case in cases}


@contextmanager
def serving(command: Sequence[object], env: Mapping[str, str], *, address: str) -> Iterator[httpx.Client]:
    """A client of a server that prints the loopback address which it chose after `address`."""
    with subprocess.Popen(
        list(map(str, command)), env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as server:
        try:
            lines = cast("IO[str]", server.stdout)
            found = next(filter(None, (re.search(rf"{address}(127\.0\.0\.1:\d+)", line) for line in lines)))
            with httpx.Client(base_url=f"http://{found[1]}", timeout=120, trust_env=False) as client:
                yield client
        finally:
            server.terminate()
            server.communicate()


def test_llama_server_parses_every_flag() -> None:
    def parses(*args: str) -> bool:
        command = [str(ensure("llama-server")["llama-server"]), *args, "--version"]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    words = [word for args in sorted(launches(LLAMACPP, [(), (7000,)])) for word in args]
    assert {"--fit-ctx", "--parallel", "--jinja", "--reranking", "--mmproj", "cls", "last"} <= set(words)
    assert {"--fit-target", "--tensor-split", "--ctx-checkpoints", "--lora", "--n-gpu-layers"} <= set(words)
    assert parses(*words)
    assert parses("--device", "none")
    assert not parses(*words, "--pooling", "median")


@pytest.mark.parametrize(
    ("part", "choice", "tokens"),
    [
        ("llama-server", Choice(context=1024, shares_context=True), 1024),
        ("oldest-llama-server", Choice(context=256, build=Build(version=(5649,))), 256),
    ],
)
def test_four_slots_get_the_planned_context_from_the_cache_of_one(
    part: str, choice: Choice, tokens: int
) -> None:
    folder, own = ensure_model(MODELS[MAIN]), ["--parallel", "4", "--threads", "1", "--no-warmup"]
    model = Model(format=Format.GGUF, model_file=GGUF)
    args = LLAMACPP.launch(model, choice, CommandLine(own), f"{folder}/{{}}".format).args
    assert args[args.index("--ctx-size") + 1] == "1024"
    (program,) = ensure(part).values()
    command = [program, *args, *own, "--host", "127.0.0.1", "--port", "0"]
    with serving(command, os.environ, address="server is listening on http://") as client:
        properties = client.get("/props").json()
    assert (properties["total_slots"], properties["default_generation_settings"]["n_ctx"]) == (4, tokens)


def test_spare_slots_give_two_choices_and_keep_conversations_that_exceed_the_context_together() -> None:
    def ask(word: str, **fields: int) -> httpx.Response:
        body = {"messages": [{"role": "system", "content": f"{word} " * 150}], "max_tokens": 1, **fields}
        return client.post("/v1/chat/completions", json=body).raise_for_status()

    folder, own = ensure_model(MODELS[MAIN]), ["--threads", "1", "--no-warmup", "--cache-ram", "64"]
    layers = (Layers(kind=CacheKind.FULL, count=30),)
    model = Model(format=Format.GGUF, model_file=GGUF, layers=layers)
    args = LLAMACPP.launch(model, Choice(context=256), CommandLine(own), f"{folder}/{{}}".format).args
    command = [ensure("llama-server")["llama-server"], *args, *own, "--host", "127.0.0.1", "--port", "0"]
    with serving(command, os.environ, address="server is listening on http://") as client:
        ask("cat")
        ask("dog")
        assert ask("cat").json()["timings"]["cache_n"] > 150
        assert len(ask("cat", n=2).json()["choices"]) == 2


def test_a_decoder_embeds_an_input_longer_than_a_pass_and_each_slot_has_the_context() -> None:
    folder, own = (
        ensure_model(MODELS[MAIN]),
        ["--parallel", "4", "-ub", "32", "--threads", "1", "--no-warmup"],
    )
    model = Model(format=Format.GGUF, task=Task.EMBED, model_file=GGUF)
    args = LLAMACPP.launch(model, Choice(context=512), CommandLine(own), f"{folder}/{{}}".format).args
    command = [ensure("llama-server")["llama-server"], *args, *own, "--host", "127.0.0.1", "--port", "0"]
    with serving(command, os.environ, address="server is listening on http://") as client:
        assert client.get("/props").json()["default_generation_settings"]["n_ctx"] == 512
        answer = client.post("/v1/embeddings", json={"input": " a" * 40}).raise_for_status().json()
    assert answer["usage"]["prompt_tokens"] == 40
    assert any(answer["data"][0]["embedding"])


def write_projector(path: Path) -> None:
    """The header by which Ollama tells a projector from a model."""
    writer = gguf.GGUFWriter(path, "clip")
    writer.add_type("mmproj")
    writer.add_uint32("clip.vision.block_count", 1)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def test_ollama_imports_every_line_of_the_modelfile(tmp_path: Path) -> None:
    program = ensure("ollama")["ollama"]
    write_projector(tmp_path / MODEL.projector_file)
    env = {"HOME": str(tmp_path), "OLLAMA_HOST": "127.0.0.1:0", "OLLAMA_NO_CLOUD": "1"}
    lines = sorted({line for args in launches(OLLAMA, [(0, 24), (0, 40)]) for line in args})
    with serving([program, "serve"], env, address="Listening on ") as client:

        def ollama(*args: str) -> subprocess.CompletedProcess[str]:
            variables = env | {"OLLAMA_HOST": str(client.base_url)}
            return subprocess.run(
                [program, *args], env=variables, cwd=tmp_path, capture_output=True, text=True, check=False
            )

        def imports(*more: str) -> bool:
            (tmp_path / "Modelfile").write_text("\n".join([f"FROM {ensure_model(EMBEDDER) / GGUF}", *more]))
            return ollama("create", "m").returncode == 0

        assert not imports("PARAMETER num_context 512")
        assert imports(*lines)
        shown = client.post("/api/show", json={"model": "m"}).json()
        assert OLLAMA.printed_version
        assert OLLAMA.printed_version.search(ollama("--version").stdout)
    assert "vision" in shown["capabilities"]
    assert sorted(shown["parameters"].split()) == ["512", "512", "num_batch", "num_ctx"]
