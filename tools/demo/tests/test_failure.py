"""A failed demo says why, and keeps its logs."""

import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from noctaya_demo import cluster
from noctaya_demo.failure import describe, explained
from noctaya_small_models import weights

QUICKSTART = Path(__file__).parents[3] / "examples/quickstart"
CAUSE = "libgomp.so.1: cannot open shared object file"


def test_the_last_words_of_a_crashed_engine_are_shown_and_kept(tmp_path: Path) -> None:
    model = tmp_path / "noctaya/models" / weights.folder_of(weights.MODEL) / "model.gguf"
    model.parent.mkdir(parents=True)
    model.touch()
    engine = tmp_path / "engine"
    engine.write_text(f"#!/bin/sh\necho {CAUSE} >&2\nexit 127\n")
    engine.chmod(0o755)
    runtime = tmp_path / "runtime.yaml"
    runtime.write_text((QUICKSTART / "runtime.yaml").read_text().replace(weights.MODEL_SERVER, str(engine)))
    folders = dict.fromkeys(("TMPDIR", "XDG_CACHE_HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME"), str(tmp_path))
    command = [sys.executable, "-m", "noctaya_demo", "--manifests", runtime, QUICKSTART / "service.yaml"]

    demo = subprocess.run(command, env=os.environ | folders, capture_output=True, text=True, check=False)

    assert demo.returncode == 1
    assert CAUSE in demo.stderr
    (log,) = tmp_path.glob("noctaya-failed-demo-*/run.log")
    assert f"The logs are in {log.parent}" in demo.stderr
    assert CAUSE in log.read_text()


def test_a_failed_cleanup_does_not_hide_the_cause(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_twice() -> None:
        with ExitStack() as undo, explained(lambda folder: CAUSE):
            undo.callback((tmp_path / "missing").unlink)
            raise AssertionError("the answer is empty")

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with pytest.raises(FileNotFoundError) as raised:
        fail_twice()

    assert describe(raised.value).startswith(f"the answer is empty\n\n{CAUSE}")


def test_the_loaders_account_is_created_before_its_pod() -> None:
    *earlier, pod = yaml.safe_load_all(cluster.LOADER)
    accounts = [each["metadata"]["name"] for each in earlier if each["kind"] == "ServiceAccount"]
    assert pod["spec"].get("serviceAccountName", "default") in accounts
