"""A conversation that a release saved goes on after an upgrade, on a real llama-server."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from noctaya_engine import released
from noctaya_engine_contract.conversations import LONG, ROUNDING, begin, go_on, running, saving

pytestmark = pytest.mark.xdist_group("others")

STORED = Path(__file__).parents[1] / "promises/stored"


def write_released_command(home: Path, commit: str) -> Path:
    """Write a script that runs the release's `noctaya` and gateway with today's libraries."""
    source = released.source(commit)
    packages = [*source.glob("libs/*/src"), *source.glob("services/*/src")]
    path = os.pathsep.join(map(str, packages))
    command = shlex.join(["env", f"PYTHONPATH={path}", sys.executable, "-m", "noctaya_cli"])
    script = home / "released-noctaya"
    script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    script.chmod(0o755)
    return script


@pytest.mark.parametrize(
    "commit",
    [
        pytest.param("7b2340cf", marks=pytest.mark.release),
        pytest.param("dd57bbe9", marks=pytest.mark.release),
        "1cb7b655",
        "37efa8a7",
    ],
)
def test_a_run_finds_and_restores_the_stored_conversation(tmp_path: Path, commit: str) -> None:
    # With -m, the files get the present time. They would otherwise have expired.
    subprocess.run(["tar", "-xmf", STORED / commit / "conversations.tar.xz", "-C", tmp_path], check=True)
    (stored,) = tmp_path.glob(".cache/noctaya/prompt-cache/prompts-chat/*")
    models = {"chat": saving(tmp_path / "model.gguf", concurrency=1)}

    # The folder's name depends on the inodes of weights and engine, so the release must name it anew.
    with running(tmp_path, models, noctaya=write_released_command(tmp_path, commit)) as desk:
        desk.ask("chat", begin("too short to be saved", 10))
        folder = desk.last_folder()
    stored.replace(folder)

    with running(tmp_path, models) as desk:
        assert "the prompt cache of chat" in desk.command("cache")
        messages = go_on(begin("stored"))
        restored = desk.ask("chat", messages)
        read_again = desk.ask("chat", messages, cache_prompt=False)
    assert restored.reused >= LONG
    assert restored.distance(read_again) < ROUNDING
