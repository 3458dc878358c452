"""A real run of a models file, on the stub."""

import json
import os
import signal
import sys

import httpx
import pytest
from noctaya_kit import eventually
from noctaya_model_hub import Effect, Hub, Match, Pattern

from ..running import Run, ask
from .conftest import TRANSFORMERS, Host
from .test_settings import CHAT

KEY = "sk-0123456789abcdef"


@pytest.mark.slow
async def test_a_run_waits_for_models_and_leaves_out_a_missing_one(
    run: Run, client: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = Host(run.directory)
    stub = f'exec "{sys.executable}" -m noctaya_model_stub --host 127.0.0.1 --port $PORT --stub-token-count 1'
    # Like llama-server, the stub lists its model under the name that follows --alias.
    alias = 'for word; do [ "$last" = --alias ] && name=$word; last=$word; done'
    host.install(
        "llama-server", script=f'{alias}\n[ "$1" = --version ] || {stub} --served-model-name "$name"'
    )
    host.write("chat.gguf", CHAT)
    monkeypatch.setenv("PATH", host.path, prepend=os.pathsep)
    run.manifests = "models:"
    await run.start("--host-memory", "64Gi")
    url = (await eventually(lambda: run.events("address")))[0]["url"]

    models = "models: {chat: {source: chat.gguf, preload: true}, gone: gone.gguf}\naliases: {'g*': chat}\n"
    await run.edit(models)
    await eventually(lambda: run.events("preloaded"))
    assert (await ask(client, url, "gpt")).is_success
    refused = await ask(client, url, "gone")
    assert refused.status_code == 503 and "left out" in refused.text

    await run.edit(models + "keys: keys.txt")
    assert (await ask(client, url, "chat")).is_error
    keys = host.write("keys.txt", KEY.encode())

    async def key_works() -> bool:
        return (await ask(client, url, "chat", authorization=f"Bearer {KEY}")).is_success

    await eventually(key_works)
    assert (await ask(client, url, "chat")).status_code == 401
    await eventually(lambda: json.loads(run.file.read_text())["key_file"] == str(keys))
    assert list(json.loads(run.file.read_text())["left_out"]) == ["gone"]
    assert len(run.events("replica_starting")) == 1

    await run.edit("models: {通义: chat.gguf, 千问: gone.gguf}")
    bearer = f"Bearer {KEY}"
    assert (await ask(client, url, "通义")).status_code == 401, (
        "the run keeps the keys that the file has lost"
    )
    assert (await ask(client, url, "通义", authorization=bearer)).json()["model"] == "通义"
    assert (await ask(client, url, "千问", authorization=bearer)).status_code == 503
    listed = await client.get(f"{url}/models", headers={"authorization": bearer})
    all_names = {each["id"] for each in listed.json()["data"]}
    assert all_names > {"通义", "千问"}

    await run.edit("listNames: written\nmodels: {通义: chat.gguf, 千问: gone.gguf}")
    listed = await client.get(f"{url}/models", headers={"authorization": bearer})
    assert {each["id"] for each in listed.json()["data"]} == {"通义", "千问"}
    written = await eventually(lambda: json.loads(run.file.read_text())["written_names"])
    assert set(written.values()) == {"通义", "千问"}
    statuses = [(await ask(client, url, name, authorization=bearer)).status_code for name in all_names]
    assert sorted(statuses) == [200, 200, 503, 503]
    assert run.end(signal.SIGTERM) == 0


@pytest.mark.slow
async def test_a_failed_download_of_the_only_model_is_tried_again(
    run: Run, hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    (host := Host(run.directory)).install("vllm")
    monkeypatch.setenv("PATH", host.path, prepend=os.pathsep)
    monkeypatch.setenv("NOCTAYA_PREWARM_RETRY_LIMIT", "2s")
    hub.create("org/big", {**TRANSFORMERS, "model.safetensors": Pattern(size=8 << 20)})
    hub.faults.add(Match(route="cdn", path="*.safetensors"), Effect(status=404))
    run.manifests = "models:"
    await run.start("--host-memory", "64Gi")
    await eventually(lambda: run.events("address"))
    await run.edit("models: {big: hf://org/big}")
    await eventually(lambda: run.events("download_failed"))
    hub.faults.clear()
    await eventually(lambda: run.events("download_finished"))
