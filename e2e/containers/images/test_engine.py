"""Podman as root: whoever used it is killed, and nothing runs on or stays mounted."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from noctaya_engine import Built, Engine
from noctaya_kit import until

USER = """
import sys
from pathlib import Path
from noctaya_engine.engine import limits, opened
folder, tar, reference = sys.argv[1:]
with opened(Path(folder), report=print) as engine:
    engine("load", "--input", tar)
    engine("run", "--detach", "--network=none", *limits(), reference)
    print("running", flush=True)
    sys.stdin.read()
"""


def test_a_killed_run_leaves_no_container_and_no_mount(
    bare_engine: Engine, built: dict[str, Built], tmp_path: Path
) -> None:
    if not bare_engine.enter:
        pytest.skip("is about podman as root; here containers are run by the machine's own engine")
    stub = built["model-stub"]
    command = [sys.executable, "-c", USER, str(tmp_path / "engine"), str(stub.tar), stub.reference]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as user:
        assert user.stdout is not None
        assert any(line == "running\n" for line in user.stdout)
        below = psutil.Process(user.pid).children(recursive=True)
        assert any("noctaya-model-stub" in " ".join(process.cmdline()) for process in below)
        user.kill()
    until(lambda: not any(process.is_running() for process in below), what="its processes are gone")
    assert str(tmp_path) not in Path("/proc/self/mounts").read_text()
