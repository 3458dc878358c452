"""`noctaya add --from-ollama`."""

import asyncio
import os
from pathlib import Path
from unittest.mock import Mock

import httpx
import pytest
from noctaya_cli.control.file.following import runs_of
from noctaya_cli.models.file import editing, splicing
from noctaya_cli.models.file.reading import default_path, read_models_file
from noctaya_cli.models.on_disk import ollama_store
from noctaya_kit import eventually

from .conftest import GGUF, Host
from .test_file_commands import STUB, machine, noctaya, serving  # noqa: F401 - `machine` is a fixture
from .test_on_disk import pull

LIBRARY = "registry.ollama.ai/library"
LONG = "hf.co/unsloth/Qwen3-Coder-30B-A3B-Instruct-1M-GGUF"
"""Two tags of it differ only beyond the length of a service's name."""


def store(host: Host, path: str, **blobs: bytes) -> Path:
    return pull(host, path, "OLLAMA_MODELS", **blobs)


def sources() -> dict[str, str]:
    return {entry.name: entry.source for entry in read_models_file(default_path()).entries}


def test_all_models_get_their_own_names_in_one_write(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    for path in (f"{LIBRARY}/llama3.2/latest", f"{LIBRARY}/llama3.2/3b", f"{LONG}/Q4_K_M"):
        store(host, path)
    store(host, "registry.ollama.ai/me/pirate/latest", model=GGUF + b"p", system=b"Arr.")
    writes, write = list[Path](), editing.replace_file
    monkeypatch.setattr(editing, "replace_file", lambda path, text: (writes.append(path), write(path, text)))
    said = noctaya("add --from-ollama")
    names = ("llama3.2", "llama3.2:3b", f"{LONG}:Q4_K_M", "me/pirate")
    assert (sources(), len(writes)) == ({name: f"ollama://{name}" for name in names}, 1)
    assert "4 models were added to" in said
    assert "Its system prompt is ignored on llama-server." in said.partition("me/pirate")[2]
    assert said.count(f"It has the same weights as {LONG}:Q4_K_M") == 2


def test_more_models_need_no_more_passes_over_the_file_or_the_store(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(5):
        store(host, f"{LIBRARY}/Model{number}/latest")
    host.write(str(default_path()), b'{\n  "models": {\n    "a": "../../a.gguf"\n  }\n}\n')
    monkeypatch.setattr(splicing, "_changed", edits := Mock(wraps=splicing._changed))
    monkeypatch.setattr(ollama_store, "stored_manifests", lists := Mock(wraps=ollama_store.stored_manifests))
    assert "5 models were added" in noctaya("add --from-ollama")
    assert (edits.call_count, [len(each.args) for each in lists.call_args_list].count(1)) == (2, 1)
    assert default_path().read_text().splitlines()[3:5] == [
        f'    "Model{number}": "ollama://Model{number}",' for number in (0, 1)
    ]


def test_a_repeat_adds_only_new_models_and_names_the_losses_again(host: Host) -> None:
    store(host, f"{LIBRARY}/old/latest", system=b"Arr.")
    text = "models:\n  chat: ollama://library/Old:latest  # mine\n"
    host.write(str(default_path()), text.encode())
    said = noctaya("add --from-ollama --context 8k")
    assert "Its system prompt is ignored" in said
    assert "no model was added" in said
    assert default_path().read_text() == text
    store(host, f"{LIBRARY}/new/1b")
    assert "; 1 model was there already" in noctaya("add --from-ollama --context 8k")
    assert default_path().read_text() == f"{text}  new:1b:\n    source: ollama://new:1b\n    context: 8k\n"


def test_a_model_that_cannot_be_added_stops_no_other(host: Host) -> None:
    for name in ("a-b/latest", "a/b", "alias/latest", "chat/latest", "far/latest", "good/latest"):
        store(host, f"{LIBRARY}/{name}")
    store(host, f"{LIBRARY}/broken/latest").write_text("{")
    cloud = store(host, f"{LIBRARY}/big/cloud")
    cloud.write_text(cloud.read_text().partition('"layers"')[0] + '"layers": null}')
    gone = store(host, f"{LIBRARY}/gone/latest", model=GGUF + b"g")
    ollama_store.read_stored(gone).files("model")[0].unlink()
    huge = store(host, f"{LIBRARY}/huge/latest", model=GGUF + b"h")
    os.truncate(ollama_store.read_stored(huge).files("model")[0], 1 << 42)
    text = b"models: {chat: ../../a.gguf, far: {url: 'https://example.com/v1'}}\naliases: {alias: chat}"
    host.write(str(default_path()), text)
    said = noctaya("add --from-ollama")
    lines = [line.removeprefix("left out: ollama://") for line in said.splitlines()]
    for name, reason in {
        "a-b": "too like a:b",
        "alias": "taken by an alias",
        "chat": "`noctaya add ollama://chat --name NAME`",
        "far": "taken by another model",
        "broken": "is damaged",
        "big:cloud": "cloud",
        "gone": "is missing",
        "huge": "does not fit",
    }.items():
        assert any(line.startswith(name) and reason in line for line in lines), said
    assert list(sources()) == ["chat", "a:b", "good"]
    assert "; 8 models were left out" in said


def test_nothing_is_written_without_a_usable_model(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "OLLAMA_MODELS must name the folder" in noctaya("add --from-ollama", code=1)
    monkeypatch.delenv("OLLAMA_MODELS")
    monkeypatch.setattr(ollama_store, "SERVICE_STORES", (str(host.folder / "service"),))
    assert "/.ollama/models) has no models; if `ollama list`" in noctaya("add --from-ollama", code=1)
    pull(host, store="service")
    assert "left out: ollama://llama3:8b" in noctaya("add --from-ollama --engine ollama", code=1)
    assert "takes no SOURCE" in noctaya("add a.gguf --from-ollama", code=2)
    assert "--sleep-after: expected" in noctaya("add --from-ollama --sleep-after soon", code=1)
    assert not default_path().exists()


def test_a_closed_store_of_the_service_is_named(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("OLLAMA_MODELS")
    monkeypatch.setattr(ollama_store, "SERVICE_STORES", (str(host.folder / "service"),))
    monkeypatch.setattr(ollama_store, "_is_closed", lambda path: path.name == "service")  # root reads all
    assert "membership in the group ollama" in noctaya("add --from-ollama", code=1)
    pull(host, store="HOME/.ollama/models")
    assert f"warning: you may not read {host.folder}/service" in noctaya("add --from-ollama")


async def test_a_run_lists_the_models_as_ollama_did_when_the_command_ends(host: Host) -> None:
    host.install("llama-server", script=STUB)
    for tag in ("Q4_K_M", "Q8_0"):
        store(host, f"{LONG}/{tag}")
    store(host, "registry.ollama.ai/01ai/yi/latest")
    noctaya("add a.gguf")
    with serving():
        await eventually(lambda: any(run.state.url for run in runs_of(default_path())))
        url = (await asyncio.to_thread(noctaya, "add --from-ollama")).partition("they are served at ")[2]
        async with httpx.AsyncClient(trust_env=False, timeout=60) as client:
            listed = (await client.get(f"{url.strip().removesuffix('/v1')}/api/tags")).json()["models"]
    names = {"a:latest", "01ai/yi:latest", f"{LONG}:Q4_K_M", f"{LONG}:Q8_0"}
    assert {model["name"] for model in listed} == names
