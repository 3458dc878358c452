"""Nothing of a command stays behind, however it ends."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from noctaya_kit import until

KEEPER = [sys.executable, "-m", "noctaya_test_runner.keeper"]
#: Starts a process that makes itself independent, notes its pid, then waits for it or ends at once.
COMMAND = """
import subprocess, sys, pathlib
child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)"], start_new_session=True)
draft = pathlib.Path(sys.argv[1] + ".draft")
draft.write_text(str(child.pid))
draft.rename(sys.argv[1])
if sys.argv[2] == "stay":
    child.wait()
"""
#: Leaves an orphan that ends at once, and waits until not even a zombie is there.
ORPHAN = """
import os, psutil, time
reader, writer = os.pipe()
if os.fork() == 0:
    if orphan := os.fork():
        os.write(writer, str(orphan).encode())
    os._exit(0)
os.wait()
orphan = int(os.read(reader, 20))
while psutil.pid_exists(orphan):
    time.sleep(0.01)
"""
pytestmark = pytest.mark.skipif(
    sys.platform != "linux", reason="needs Linux: only there orphans can be found"
)


def gone(pid: int) -> bool:
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def pid_in(file: Path) -> int:
    until(file.exists, what="the command has started its child")
    return int(file.read_text())


def test_what_a_command_leaves_behind_is_ended_and_makes_it_fail(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NOCTAYA_TEST_LEFTOVER_SECONDS", "0")
    file = tmp_path / "pid"
    ended = subprocess.run(
        [*KEEPER, sys.executable, "-c", COMMAND, str(file), "go"], capture_output=True, text=True, check=False
    )
    assert ended.returncode == 1
    assert f"left behind: {file.read_text()}" in ended.stderr
    assert gone(int(file.read_text()))


def test_a_command_that_cleans_up_keeps_its_exit_code() -> None:
    ended = subprocess.run([*KEEPER, sys.executable, "-c", "raise SystemExit(7)"], check=False)
    assert ended.returncode == 7


def test_an_orphan_that_has_ended_is_no_zombie_while_the_command_runs() -> None:
    ended = subprocess.run([*KEEPER, sys.executable, "-c", ORPHAN], check=False, timeout=60)
    assert ended.returncode == 0


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_who_starts_the_keeper_may_be_killed(tmp_path: Path, number: signal.Signals) -> None:
    file = tmp_path / "pid"
    command = [*KEEPER, sys.executable, "-c", COMMAND, str(file), "stay"]
    with subprocess.Popen(
        [sys.executable, "-c", f"import subprocess; subprocess.run({command!r})"]
    ) as starter:
        child = pid_in(file)
        (keeper,) = psutil.Process(starter.pid).children()
        os.kill(starter.pid, number)
    until(lambda: gone(child), what="the independent child has ended")
    until(lambda: gone(keeper.pid), what="the keeper has ended")
