"""Nothing stays of programs that were forked for tests, however these end."""

from __future__ import annotations

import subprocess
import sys

import psutil
from noctaya_kit import until

STARTS_A_SLEEPER = """
import multiprocessing, os, sys
from noctaya_kit import preloaded
if __name__ == "__main__":
    preloaded.preload("asyncio")
    process, _ = preloaded.start("signal:pause", dict(os.environ))
    print(process.pid, flush=True)
    sys.stdin.read()
"""


def test_what_was_forked_dies_with_a_test_process_that_is_killed() -> None:
    parent = subprocess.Popen(
        [sys.executable, "-c", STARTS_A_SLEEPER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    with parent:
        assert parent.stdout is not None
        sleeper = psutil.Process(int(parent.stdout.readline()))
        family = [sleeper, *psutil.Process(parent.pid).children(recursive=True)]
        assert len(family) >= 2, "the sleeper and the server of forks"
        parent.kill()
    until(lambda: not any(map(lives, family)), what="all have ended")


def lives(process: psutil.Process) -> bool:
    """Whoever has the orphans now need not have asked for their exit codes yet."""
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
