"""Models in Hugging Face's cache, through the real prewarm agent, and what `noctaya cache` does with them."""

import json
import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest
from huggingface_hub import snapshot_download
from noctaya_api.names import API_VERSION
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.local.weights.downloads import describe_location, fetch_weights, is_complete
from noctaya_cli.manifests.runtimes import runtime_manifest
from noctaya_cli.models.on_disk.hub_cache import find_hub_cache
from noctaya_model_hub import Hub

from .conftest import GGUF, Host
from .test_downloads import cache

_ASK_THE_LIBRARY = """
import importlib, json, os, sys
from huggingface_hub import constants
for environment in json.load(sys.stdin):
    os.environ.clear()
    os.environ.update(environment)
    importlib.reload(constants)
    print(json.dumps([constants.HF_HUB_CACHE, constants.HF_HUB_OFFLINE]))
"""


def fill(repository: str, folder: Path, *files: str) -> Path:
    endpoint, patterns = os.environ["HF_ENDPOINT"], list(files) or None
    return Path(snapshot_download(repository, cache_dir=folder, endpoint=endpoint, allow_patterns=patterns))


def test_the_environment_is_read_as_huggingface_hub_reads_it() -> None:
    cases = [
        {},
        {"XDG_CACHE_HOME": "/x", "HF_HUB_OFFLINE": "yes"},
        {"XDG_CACHE_HOME": "/x", "HF_HOME": "~/h", "HF_HUB_OFFLINE": "On"},
        {"HF_HOME": "/h", "HUGGINGFACE_HUB_CACHE": "/old", "TRANSFORMERS_OFFLINE": "true"},
        {"HUGGINGFACE_HUB_CACHE": "/old", "HF_HUB_CACHE": "$A/${A}/$B", "A": "/a", "HF_HUB_OFFLINE": "y"},
        {"HF_HUB_CACHE": "relative", "HF_HUB_OFFLINE": "0", "TRANSFORMERS_OFFLINE": "1"},
        {"HF_HUB_OFFLINE": "", "TRANSFORMERS_OFFLINE": "1"},
        {"HF_DATASETS_OFFLINE": "1"},
    ]
    cases = [{"HOME": "/home/user", **case} for case in cases]
    answers = subprocess.check_output(
        [sys.executable, "-c", _ASK_THE_LIBRARY], input=json.dumps(cases), text=True
    )
    expected = [(Path(path).resolve(), offline) for path, offline in map(json.loads, answers.splitlines())]
    assert [(found.directory, found.offline) for found in map(find_hub_cache, cases)] == expected


@pytest.mark.slow
async def test_a_given_model_starts_offline_and_cleaning_spares_its_files(
    host: Host, hub: Hub, monkeypatch: pytest.MonkeyPatch, weights_cache: Path
) -> None:
    host.install("llama-server")
    theirs = host.folder / "huggingface/hub"
    original = fill("org/Tiny-GGUF", theirs, "*Q8_0.gguf") / "tiny-Q8_0.gguf"
    hub.requests.clear()
    monkeypatch.setenv("TRANSFORMERS_OFFLINE", "yes")
    options = host.options("hf://org/Tiny-GGUF:Q8_0", "hf://org/Tiny")
    (reason,) = options.left_out.values()
    assert f"not in Hugging Face's cache in {theirs}, and offline mode is on" in reason
    (plan,) = host.plans("hf://org/Tiny-GGUF:Q8_0")
    assert plan.weights is not None and dict(plan.container.environment)["LLAMA_OFFLINE"] == "1"
    await fetch_weights(plan.weights, progress=lambda _: None)
    file = plan.weights.directory / "tiny-Q8_0.gguf"
    assert str(file) in plan.container.arguments and file.samefile(original)
    assert (is_complete(plan.weights), hub.requests) == (True, [])
    assert describe_location(plan.weights) == f"weights from Hugging Face's cache in {theirs}"

    (listed,) = json.loads(cache("-o", "json"))["models"]
    assert (listed["linkedBytes"], listed["complete"]) == (len(GGUF) + 1, True)
    plan.weights.directory.rename(weights_cache / f"hf-{'0' * 16}")  # this process holds the old name
    assert "deleted the links to" in cache("--clean")
    assert original.read_bytes() == GGUF + b"8"


@pytest.mark.slow
@pytest.mark.release
async def test_a_manifest_names_the_cache_and_its_offline_switch_forbids_no_download(
    host: Host, hub: Hub
) -> None:
    host.install("vllm")
    runtime = runtime_manifest(Family.VLLM)
    variables = {"BASE": str(host.folder), "HF_HUB_CACHE": "$(BASE)/elsewhere", "HF_HUB_OFFLINE": "1"}
    runtime["spec"]["container"]["env"] = [
        {"name": name, "value": value} for name, value in variables.items()
    ]
    spec = {
        "model": {"source": {"uri": "hf://org/Tiny"}},
        "runtime": {"name": runtime["metadata"]["name"]},
        "cache": {"prewarm": True},
    }
    service = {"apiVersion": API_VERSION, "kind": "LLMService", "metadata": {"name": "a"}, "spec": spec}
    host.write("m/service.json", json.dumps(service).encode())
    host.write("m/runtime.json", json.dumps(runtime).encode())
    (plan,) = host.plans("m")
    download = plan.weights
    assert download is not None
    snapshot = fill("org/Tiny", host.folder / "elsewhere")
    (snapshot / "tokenizer.json").write_text("{}")
    (tree,) = snapshot.parents[1].glob("trees/*")
    tree.unlink()  # without it, only the switch keeps the agent from asking the hub
    hub.requests.clear()
    await fetch_weights(download, progress=lambda _: None)
    assert (is_complete(download), hub.requests) == (True, [])

    (snapshot / "model.safetensors").resolve().unlink()
    assert not is_complete(download)
    await fetch_weights(download, progress=lambda _: None)
    assert describe_location(download) == f"weights from {download.directory}"


@pytest.mark.slow
def test_in_a_terminal_cleaning_lists_the_models_and_asks(weights_cache: Path) -> None:
    entries = [weights_cache / f"hf-{digit * 16}" for digit in "01"]
    for entry, source in zip(entries, ("hf://org/a", "hf://org/a (*.json)"), strict=True):
        entry.mkdir(parents=True)
        (entry / "file").write_bytes(os.urandom(1_000_000))
        Path(f"{entry}.source").write_text(source)

    def in_terminal(*words: str, answer: bytes) -> tuple[int, str]:
        ours, theirs = pty.openpty()
        try:
            os.write(ours, answer)
            command = [sys.executable, "-m", "noctaya_cli", "cache", *words]
            code = subprocess.run(command, stdin=theirs, stdout=theirs, stderr=theirs, check=False).returncode
            os.write(theirs, b"\0")
            shown = b""
            while not shown.endswith(b"\0"):
                shown += os.read(ours, 65536)
            return code, shown.decode()
        finally:
            os.close(ours)
            os.close(theirs)

    for words in (["--clean"], ["--remove", "hf://org/a"]):
        code, shown = in_terminal(*words, answer=b"\n")
        assert (code, all(entry.exists() for entry in entries)) == (1, True)
        assert "1.0 MB  hf://org/a (*.json)" in shown and "Delete these 2 models and free 2.0 MB?" in shown
    assert in_terminal("--clean", answer=b"y\n")[0] == 0
    assert not any(entry.exists() for entry in entries)
    entries[0].mkdir()
    assert (in_terminal("--clean", "--yes", answer=b"n\n")[0], entries[0].exists()) == (0, False)
