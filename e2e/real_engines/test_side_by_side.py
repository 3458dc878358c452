"""The real vLLM and llama-server in one budget of host memory. It takes one start of vLLM."""

import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from noctaya_engine_contract.one_command import ask, serving
from noctaya_kit import json_lines
from noctaya_parts import ensure
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, NEIGHBOUR, ensure_model

NOCTAYA = Path(sys.executable).with_name("noctaya")
SIZES = {"./large": "5Gi", "./small.gguf": "2Gi", "./third.gguf": "2Gi"}
"""Stated, as estimates may change. A measurement can only raise a size, and these are over twice as much."""
BUDGET_GIB = 8
"""Holds any two of the models, and not all three."""
HOST_MEMORY = f"--host-memory={BUDGET_GIB}Gi"
pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]


def manifests_with_sizes(home: Path) -> str:
    """What a dry run prints for the models, with `SIZES` in place of its estimates."""
    folders = [str(path.parent) for path in ensure("vllm", "llama-server").values()]
    env = {"HOME": str(home), "PATH": ":".join((*folders, "/usr/bin:/bin"))}
    words = [str(NOCTAYA), "run", *SIZES, HOST_MEMORY, "--sleep-after=1h", "--dry-run"]
    printed, sizes = subprocess.check_output(words, cwd=home, env=env, text=True), iter(SIZES.values())
    manifests, count = re.subn(r"(fraction:\s+memory: )\S+", lambda found: found[1] + next(sizes), printed)
    assert count == len(SIZES), printed
    return manifests


def test_two_engines_stay_together_and_a_third_model_stops_one(tmp_path: Path) -> None:
    def services(kind: str) -> list[str]:
        return [event["service"] for event in json_lines(tmp_path / "events") if event["event"] == kind]

    def used_bytes() -> int:
        events = json_lines(tmp_path / "events")
        engines = [psutil.Process(event["pid"]) for event in events if event["event"] == "process_started"]
        family = (each for engine in engines for each in (engine, *engine.children(recursive=True)))
        return sum(each.memory_info().rss for each in family)

    (tmp_path / "large").mkdir()
    for file in ensure_model(MODELS[MAIN]).iterdir():
        (tmp_path / ("small.gguf" if file.name == GGUF else f"large/{file.name}")).symlink_to(file)
    (tmp_path / "third.gguf").symlink_to(ensure_model(MODELS[NEIGHBOUR]) / GGUF)
    (tmp_path / "all.yaml").write_text(manifests_with_sizes(tmp_path))
    volumes = (
        f"--volume=large={tmp_path / 'large'}",
        f"--volume=small={tmp_path}",
        f"--volume=third={tmp_path}",
    )
    with serving(NOCTAYA, tmp_path, "vllm llama-server", "all.yaml", *volumes, HOST_MEMORY) as client:
        for model in ("large", "small", "large", "small", "large"):
            assert "Paris" in ask(client, model)
        assert services("process_started") == ["large", "small"]
        assert used_bytes() < BUDGET_GIB << 30

        assert ask(client, "third").strip()
        assert "Paris" in ask(client, "large")
        assert services("replica_gone") == ["small"]
        assert services("process_started") == ["large", "small", "third"]
