"""`python -m noctaya_test_runner.keeper COMMAND...` runs a command, and fails if it leaves processes behind.

On Linux the keeper adopts the command's orphans. It kills them when the command or the keeper's parent ends.
"""

import ctypes
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress

import psutil

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
LEFTOVER_SECONDS = float(os.environ.get("NOCTAYA_TEST_LEFTOVER_SECONDS") or 30)
"""For processes that end a moment after their parent, such as git's maintenance or a fork server."""


def keep(command: list[str]) -> int:
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
    signal.signal(signal.SIGTERM, _interrupt_once)
    signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C is for the command, which would inherit SIG_IGN
    try:  # a signal may come before Popen returns, when the command already runs
        return _wait_for(subprocess.Popen(command))
    finally:
        while left := _descendants():
            for orphan in left:
                with suppress(psutil.NoSuchProcess):
                    orphan.kill()


def _wait_for(process: subprocess.Popen[bytes]) -> int:
    try:
        while process.returncode is None:
            pid, status = os.wait()  # also reaps orphans: a test that looks for them must find no zombie
            if pid == process.pid:
                process.returncode = os.waitstatus_to_exitcode(status)
        return _report_leftovers(process.returncode)
    except KeyboardInterrupt:
        process.send_signal(signal.SIGINT)
        with suppress(subprocess.TimeoutExpired):
            process.wait(60)  # fixtures stop what they started
        return 130


def _report_leftovers(code: int) -> int:
    deadline = time.monotonic() + LEFTOVER_SECONDS
    while (left := _descendants()) and time.monotonic() < deadline:
        time.sleep(0.05)
    for orphan in left:
        with suppress(psutil.NoSuchProcess):
            print(f"left behind: {orphan.pid} {' '.join(orphan.cmdline())[:200]}", file=sys.stderr)
    return code or (1 if left else 0)


def _interrupt_once(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise KeyboardInterrupt


def _descendants() -> list[psutil.Process]:
    """Those that are left after a short wait, which also reaps zombies."""
    psutil.wait_procs(psutil.Process().children(recursive=True), timeout=0.1)
    return psutil.Process().children(recursive=True)


if __name__ == "__main__":
    sys.exit(keep(sys.argv[1:]))
