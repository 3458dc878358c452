"""The stub under the name of an engine's program, with that program's arguments and variables."""

import os
import re
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from noctaya_model_stub import Settings
from noctaya_model_stub.options import parse_options, settings_of


def settings_for(monkeypatch: pytest.MonkeyPatch, command: str) -> Settings:
    monkeypatch.setattr(sys, "argv", command.split())
    return settings_of(parse_options())


def test_vllm_reads_weights_names_and_adapters(monkeypatch: pytest.MonkeyPatch) -> None:
    adapters = '--lora-modules a=/a {"name":"b","path":"/b"}'
    monkeypatch.setenv("VLLM_ENABLE_RESPONSES_API_STORE", "1")
    found = settings_for(
        monkeypatch, f"/bin/vllm serve /w --served_model_name m n {adapters} --max-model-len=9"
    )
    assert (found.family, found.weights, found.model, found.other_names) == ("vllm", "/w", "m", ("n",))
    assert (found.adapters, found.context_length, found.store) == ({"a": "/a", "b": "/b"}, 9, True)
    assert settings_for(monkeypatch, "stub /w --stub-family vllm").model == "/w"


def test_llamacpp_reads_weights_aliases_and_adapters(monkeypatch: pytest.MonkeyPatch) -> None:
    found = settings_for(monkeypatch, "llama-server -m /w.gguf -a m,n --lora /a,/b -c 9 --metrics --port 1")
    assert (found.family, found.weights, found.model, found.other_names) == (
        "llamacpp",
        "/w.gguf",
        "m",
        ("n",),
    )
    assert (list(found.adapters.values()), found.context_length, found.port) == (["/a", "/b"], 9, 1)


def test_ollama_serves_what_its_command_has_put_into_its_folder(tmp_path: Path) -> None:
    program = tmp_path / "ollama"
    program.symlink_to(Path(sys.executable).with_name("noctaya-model-stub"))
    (tmp_path / "w.gguf").touch()
    (tmp_path / "Modelfile").write_text("FROM w.gguf\n")
    env = {**os.environ, "OLLAMA_HOST": "127.0.0.1:0", "OLLAMA_MODELS": str(tmp_path / "models")}

    def run(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([program, *words], env=env, capture_output=True, text=True, check=False)

    with subprocess.Popen([program, "serve"], env=env, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr is not None
            env["OLLAMA_HOST"] = "127.0.0.1:" + re.findall(r"port (\d+)", server.stderr.readline())[0]
            assert run("show", "m").stderr == "Error: model 'm' not found\n"
            assert run("create", "m", "-f", str(tmp_path / "Modelfile")).returncode == 0
            assert "m:latest" in run("list").stdout
            body = {"model": "m", "prompt": "Hello", "stream": False, "options": {"num_predict": 1}}
            answer = httpx.post(f"http://{env['OLLAMA_HOST']}/api/generate", json=body, trust_env=False)
            assert answer.json()["response"] == f"{tmp_path}/w.gguf token0 "
            assert run("rm", "m").returncode == 0
            assert run("show", "m").returncode == 1
        finally:
            server.terminate()
    assert run("list").returncode == 1
