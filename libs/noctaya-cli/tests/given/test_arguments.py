"""What the arguments of `noctaya run` mean, and the names and formats of models."""

import os
from contextlib import redirect_stdout
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_api.model_source import ModelSource
from noctaya_api.v1alpha1 import LLMService
from noctaya_cli.errors import OptionError
from noctaya_cli.local.given.arguments import locate_arguments
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.main import app
from noctaya_cli.models.naming import service_name
from typer.main import get_command
from typer.testing import CliRunner

from .conftest import Host


@pytest.mark.parametrize(
    ("model", "name"),
    [
        ("hf://HuggingFaceTB/SmolLM2-135M-Instruct", "smollm2-135m-instruct"),
        ("hf://Qwen/Qwen2.5-7B@refs/pr/3", "qwen2-5-7b"),
        ("hf://org/Qwen3-8B-GGUF:Q4_K_M@v2", "qwen3-8b-q4-k-m"),
        ("hf://org/repo/Q8_0/big-Q8_0-00001-of-00003.gguf", "big-q8-0"),
        ("hf://org/tiny-GGUF/model.gguf", "tiny"),
        ("s3://bucket/models/phi/", "phi"),
        ("./my-model.gguf", "my-model"),
        ("Mön Modèle (v2).GGUF", "mon-modele-v2"),
        ("/data/7B", "model-7b"),
        ("/data/模型.gguf", "model"),
    ],
)
def test_names(model: str, name: str) -> None:
    assert service_name(model) == name


@given(st.text())
def test_every_name_is_one_that_a_service_can_have(model: str) -> None:
    name = service_name(model)
    assert name[0].isalpha() and name[-1].isalnum() and name.isascii() and len(name) <= 48
    spec = {"model": {"source": {"uri": "hf://a/b"}}, "runtime": {"name": "r"}}
    LLMService.model_validate({"metadata": {"name": name}, "spec": spec})


@pytest.mark.parametrize(
    ("address", "uri"),
    [
        ("https://huggingface.co/Qwen/Qwen3-8B?library=vllm", "hf://Qwen/Qwen3-8B"),
        ("https://huggingface.co/org/a/tree/v2", "hf://org/a@v2"),
        ("https://huggingface.co/org/a/blob/main/config.json", "hf://org/a"),
        ("https://huggingface.co/org/a/resolve/v2/sub/a.gguf?download=true", "hf://org/a/sub/a.gguf@v2"),
        ("https://huggingface.co/org/a?show_file_info=a,%20b.gguf", "hf://org/a/a, b.gguf"),
        ("hf.co/org/a-GGUF:Q8_0", "hf://org/a-GGUF:Q8_0"),
        ("https://modelscope.cn/models/Qwen/Qwen3-8B", "modelscope://Qwen/Qwen3-8B"),
    ],
)
def test_a_pasted_address_is_its_model(address: str, uri: str) -> None:
    manifests, (model,) = locate_arguments([address, uri])
    assert isinstance(model.model, ModelSource)
    assert (manifests, model.label) == ([], uri)


def test_paths_are_models_by_their_content(host: Host) -> None:
    models = [host.write("a.gguf"), host.write("blobs/sha256-0a"), host.weights("tiny")]
    host.write("both/a.gguf")
    host.write("both/service.yaml", "apiVersion: serving.noctaya.io/v1alpha1".encode("utf-16"))
    os.mkfifo("pipe")  # opening it would block
    manifests = ["both", "absent.yaml", "dir/absent.yaml", "pipe", "-"]
    arguments = ["./a.gguf", "blobs/sha256-0a", "tiny/", *manifests]
    paths, found = locate_arguments(arguments)
    assert (paths, [each.model for each in found]) == (list(map(Path, manifests)), models)


@pytest.mark.parametrize(
    ("argument", "advice"),
    [
        ("Qwen/Qwen2.5-0.5B", "write hf://Qwen/Qwen2.5-0.5B"),
        ("org/a-GGUF:Q8_0", "write hf://org/a-GGUF:Q8_0"),
        ("llama3:8b", "hf://ORG/NAME-GGUF:Q4_K_M"),
        ("llama3.2", "write ollama://llama3.2 after `ollama pull llama3.2`"),
        ("https://ollama.com/library/gemma3:4b", "write ollama://gemma3:4b after"),
        ("Modelfile", "`ollama create NAME -f Modelfile`"),
        ("ggml-base.en.bin", "For speech, install vLLM and write hf://openai/whisper"),
        ("alone.safetensors", "give its whole repository as hf://ORG/NAME"),
        ("coder", "`noctaya chat coder` in another terminal"),
        ("absent.gguf", "there is no such file"),
        ("pgae.gguf", "did you mean page.gguf?"),
        ("hf:/org/a-GGUF", "did you mean hf://org/a-GGUF?"),
        ("page.gguf", "is not a GGUF file"),
        ("tiny/model.safetensors", "give its folder, tiny/"),
        ("pvc://models/a", "give the path of the weights"),
        ("https://example.com/a.gguf", "unsupported scheme"),
        ("https://[", "model URI"),
        ("https://hf-mirror.com/org/a", "write hf://org/a, and name the mirror in HF_ENDPOINT"),
    ],
)
def test_what_is_neither_gets_advice(
    host: Host, argument: str, advice: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(host.folder))
    host.write("noctaya/models.yaml", b"models: {coder: a.gguf}")
    host.write("Modelfile", b"FROM llama3.2")
    host.write("ggml-base.en.bin", b"lmgg" + bytes(44))
    host.write("alone.safetensors", bytes(8))
    host.write("page.gguf", b"<html>")
    host.weights("tiny")
    with pytest.raises(OptionError) as caught:
        locate_arguments([argument])
    assert advice in str(caught.value)


def test_only_words_after_a_model_and_two_dashes_go_to_the_engine(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    runs: list[RunOptions] = []
    monkeypatch.setattr("noctaya_cli.local.session.run_session", lambda options, _: runs.append(options))
    monkeypatch.setenv("PATH", host.path)
    host.install("llama-server")
    host.write("a.gguf")
    for words in ("a.gguf --port 1 -- --threads 2 --help -- b.gguf", "--port 1 -- -odd.yaml"):
        assert CliRunner().invoke(app, ["run", *words.split()]).exit_code == 0
    passed = runs[0].models[0].service.spec.runtime.args_override
    assert (runs[0].port, passed[-5:]) == (1, ["--threads", "2", "--help", "--", "b.gguf"])
    assert runs[1].files == [Path("-odd.yaml")]


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        ("run a.gguf -- --port 9", "put --port before --"),
        ("run a.gguf -- --port=9", "put --port before --"),
        ("run a.gguf --ctx-size 400", "engine go after --"),
        ("run a.gguf --parallel 4", "--concurrency"),
        ("add a.gguf --ttl 5m", "--sleep-after"),
        ("validate a.gguf", "is a model"),
        ("validate bad.yaml", "note: runtimes, arguments and aliases are checked once"),
    ],
)
def test_a_misplaced_word_gets_advice(
    host: Host, monkeypatch: pytest.MonkeyPatch, words: str, advice: str
) -> None:
    monkeypatch.setattr("noctaya_cli.local.session.run_session", lambda *_: None)
    monkeypatch.setenv("PATH", host.path)
    host.install("llama-server")
    host.write("a.gguf")
    host.write("bad.yaml", b"kind: LLMService")
    result = CliRunner().invoke(app, words.split())
    assert result.exit_code and advice in result.output


def test_a_run_that_lost_its_log_leaves_nothing_to_flush(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("noctaya_cli.local.session.run_session", print)
    monkeypatch.setenv("PATH", host.path)
    host.install("llama-server")
    host.write("a.gguf")
    with Path("/dev/full").open("w", buffering=2**20, encoding="utf-8") as full, redirect_stdout(full):
        assert get_command(app).main(["run", "a.gguf"], standalone_mode=False) is None
        full.flush()  # as Python does at its exit, where an error gives the exit code 120


def test_a_dangling_link_is_named_as_one(tmp_path: Path) -> None:
    (link := tmp_path / "a.gguf").symlink_to("gone.gguf")
    with pytest.raises(OptionError, match=r"is a link to gone\.gguf, which does not exist"):
        locate_arguments([str(link)])


@pytest.mark.parametrize(
    "part", ["tree/main/4bit", "blob/main/onnx/model.onnx", "blob/main/lora.safetensors"]
)
def test_a_part_of_an_address_that_no_uri_can_say_is_refused(host: Host, part: str) -> None:
    assert f"names {part.partition('main/')[2]}" in host.refusal(f"https://huggingface.co/org/a/{part}")
