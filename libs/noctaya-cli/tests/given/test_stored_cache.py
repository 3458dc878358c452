"""Models that `noctaya run` of commit 5886975e downloaded start without their hub."""

import json
import os
import tarfile
from pathlib import Path

import pytest
from noctaya_cli.local.weights.downloads import is_complete
from noctaya_cli.weights.weights_cache import cache_directory, list_entries

from .conftest import GGUF, Host

STORED = Path(__file__).parents[4] / "e2e/promises/stored/local-cache.tar.xz"
MODELS = ("hf://org/Tiny", "hf://org/Tiny-GGUF:Q8_0")


@pytest.fixture(autouse=True)
def stored_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with tarfile.open(STORED) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has none
        archive.extractall(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("HF_HOME", str(tmp_path / "huggingface"))
    monkeypatch.setenv("HF_ENDPOINT", "http://127.0.0.1:1")
    for marker in cache_directory().glob("*/.noctaya-ready"):
        for file in json.loads(marker.read_text())["files"]:  # the archive has only whole seconds
            os.utime(marker.parent / file["path"], ns=(file["mtimeNs"], file["mtimeNs"]))


@pytest.mark.parametrize("offline", ["0", "1"])
def test_its_models_need_no_download(host: Host, monkeypatch: pytest.MonkeyPatch, offline: str) -> None:
    monkeypatch.setenv("HF_HUB_OFFLINE", offline)
    host.install("vllm", "llama-server")
    plans = host.plans(*MODELS, env={"HF_HUB_OFFLINE": offline, "HF_ENDPOINT": "http://127.0.0.1:1"})
    assert all(plan.weights and is_complete(plan.weights) for plan in plans)
    words = [word for plan in plans for word in plan.container.command_line(port=1)]
    folder, file = (Path(word) for word in words if word.startswith(str(cache_directory())))
    assert (folder / "model.safetensors").read_text() == "weights"
    assert file.read_bytes() == GGUF + b"8"


def test_its_models_are_listed() -> None:
    entries = list_entries(cache_directory())
    assert [(entry.source, entry.complete) for entry in entries] == [(model, True) for model in MODELS]
