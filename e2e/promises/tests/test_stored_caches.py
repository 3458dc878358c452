"""Caches of weights as releases left them: with a whole model, and with one whose agent was killed."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from noctaya_api.messages.adapters import ENV_ORDER, AdapterReport
from noctaya_model_hub import Hub, running_hub

CACHE = Path(__file__).parents[1] / "stored/cache.tar.xz"
REPLICA_CACHE = CACHE.parent / "3134a243/replica-cache.tar.xz"
ADAPTERS = CACHE.parent / "1cb7b655/adapters.tar.xz"
AGENT = Path(sys.executable).with_name("noctaya-prewarm")
FILES = {
    "config.json": b'{"model_type": "test"}\n',
    "model.safetensors": b"0123456789abcdef" * 163_840,
    "tokenizer/vocab.txt": b"a\nb\n",
}
HERE_ALREADY = 1_048_576
"""Bytes of the interrupted download that its journal vouches for."""


@pytest.fixture
def models(tmp_path: Path, cache: Path) -> Path:
    with tarfile.open(cache) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has none
        archive.extractall(tmp_path)
    marker = tmp_path / "cache/models/hf-0123456789abcdef/.noctaya-ready"
    # In Pods the cache always lies at /cache, and the marker says so.
    marker.write_text(marker.read_text().replace('"/cache/', f'"{tmp_path}/cache/'))
    return tmp_path / "cache/models"


async def download(target: Path, endpoint: str) -> None:
    """Run the agent as a Job does."""
    environment = {
        "PATH": os.environ["PATH"],
        "NOCTAYA_PREWARM_ENDPOINT": endpoint,
        "NOCTAYA_PREWARM_LEASE": "1s",
        "NOCTAYA_PREWARM_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_PREWARM_TERMINATION_LOG": str(target.parent / "termination"),
    }
    agent = await asyncio.create_subprocess_exec(
        AGENT, "download", "--source", "hf://org/model@main", "--target", target,
        env=environment, stderr=asyncio.subprocess.PIPE,
    )  # fmt: skip
    try:
        _, log = await agent.communicate()
    finally:
        if agent.returncode is None:
            agent.kill()
    assert agent.returncode == 0, log.decode()


def assert_whole(target: Path) -> None:
    assert {name: (target / name).read_bytes() for name in FILES} == FILES
    assert json.loads((target / ".noctaya-ready").read_text())["source"] == "hf://org/model@main"


@pytest.mark.parametrize("cache", [CACHE, REPLICA_CACHE])
async def test_a_finished_model_is_used_without_asking_its_hub(models: Path) -> None:
    await download(models / "hf-0123456789abcdef", "http://localhost:1")
    assert_whole(models / "hf-0123456789abcdef")


@pytest.mark.parametrize("cache", [CACHE])
async def test_an_interrupted_download_goes_on_where_it_was(models: Path) -> None:
    hub = Hub()
    hub.create("org/model", FILES)
    async with running_hub(hub) as served:
        await download(models / "hf-fedcba9876543210", served.url)
    assert_whole(models / "hf-fedcba9876543210")
    sent = sum(request.sent for request in hub.requests.of("cdn"))
    assert sent == len(FILES["model.safetensors"]) - HERE_ALREADY


def test_an_adapter_is_used_without_asking_its_hub(tmp_path: Path) -> None:
    subprocess.run(["tar", "-xf", ADAPTERS, "-C", tmp_path], check=True)
    wanted = {"name": "sql", "source": {"uri": "hf://org/sql-lora"}, "digest": "eb6f304526ed"}
    environment = {
        ENV_ORDER: json.dumps({"engine": "vllm", "baseName": "served", "adapters": [wanted]}),
        "NOCTAYA_PREWARM_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_PREWARM_TERMINATION_LOG": str(tmp_path / "termination"),
    }
    options = [f"--root={tmp_path}/adapters", f"--report={tmp_path}/report", "--offline"]
    subprocess.run([AGENT, "adapters", *options], env=environment, check=True)
    (result,) = AdapterReport.read((tmp_path / "report").read_text()).results
    assert (result.folder, result.cause) == ("sql-eb6f304526ed", None)
