"""The stub takes adapters as vLLM and llama.cpp do, with their traps."""

import json
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_kit import beside
from noctaya_model_stub import Settings, Stub
from noctaya_model_stub.families.vllm_resolver import Resolver
from noctaya_model_stub.options import parse_options, settings_of

TENSOR = "base_model.model.model.layers.0.self_attn.o_proj.lora_A.weight"


def write(folder: Path, tensor: str = TENSOR, **changes: object) -> None:
    folder.mkdir()
    config = {"peft_type": "LORA", "r": 8, "base_model_name_or_path": "/w", **changes}
    (folder / "adapter_config.json").write_text(json.dumps(config))
    header = json.dumps({tensor: {}}).encode()
    (folder / "adapter_model.safetensors").write_bytes(len(header).to_bytes(8, "little") + header)


@contextmanager
def started(monkeypatch: pytest.MonkeyPatch, line: str) -> Iterator[Callable[..., Any]]:
    """Yield a function that returns the weights of an answer, or the status of an error."""
    monkeypatch.setattr("sys.argv", f"{line} --port 0 --stub-token-delay 0s".split())
    settings = settings_of(parse_options())
    with beside(Stub(settings)) as stub, httpx.Client(base_url=stub.url, trust_env=False, timeout=60) as http:

        def ask(path: str = "/v1/chat/completions", **body: object) -> str | int:
            answer = http.post(path, json={"messages": [], **body})
            return answer.text.split(" token0")[0].split('"')[-1] if answer.is_success else answer.status_code

        yield ask


def test_vllm_loads_folders_on_demand(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("VLLM_ALLOW_RUNTIME_LORA_UPDATING", "1")
    monkeypatch.setenv("VLLM_LORA_RESOLVER_CACHE_DIR", str(tmp_path))
    with started(monkeypatch, "vllm serve /w --enable-lora") as ask:
        assert ask(model="sql") == 404
        write(tmp_path / "sql")
        write(tmp_path / "foreign", base_model_name_or_path="/other")
        write(tmp_path / "large", r=32)
        write(tmp_path / "dora", use_dora=True)
        write(tmp_path / "pooler", "base_model.model.bert.pooler.dense.lora_A.weight")
        write(tmp_path / "misnamed", TENSOR.replace("layers", "blocks"))
        answers = {folder.name: ask(model=folder.name) for folder in tmp_path.iterdir()}
    assert answers == {
        "sql": f"/w+{tmp_path}/sql",
        "foreign": 404,
        "large": 400,
        "dora": 400,
        "pooler": 400,
        "misnamed": "/w",
    }


def test_an_evicted_adapter_without_its_folder_ends_vllm(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    resolver = Resolver(Settings(weights="/w", resolver_folder=str(tmp_path)))
    write(tmp_path / "a")
    write(tmp_path / "b")
    codes: list[int] = []
    monkeypatch.setattr(os, "_exit", codes.append)
    resolver.weights("a")
    shutil.rmtree(tmp_path / "a")
    assert resolver.weights("a") == f"/w+{tmp_path}/a"
    resolver.weights("b")
    resolver.weights("a")
    assert codes == [1]


def test_llamacpp_applies_the_scales_of_its_start_or_of_a_request(monkeypatch: pytest.MonkeyPatch) -> None:
    line = "llama-server -m /w --lora /own --lora-scaled /a:0,/b:0 --lora-init-without-apply"
    chosen = [{"id": 2, "scale": 1}]
    with started(monkeypatch, line) as ask:
        assert ask() == ask(lora=[]) == "/w+/own"
        assert ask(lora=chosen) == "/w+/b"
        assert ask(lora=[{"id": 9, "scale": 1}]) == "/w"
        assert ask("/v1/messages", lora=chosen) == "/w+/own"
