"""`noctaya run` for `preloaded`, with a gateway that is a fork too.

The processes are those of a real run: the gateway lies below the real guard, which is a child of the run.
Only the guard's `exec` is replaced. A gateway that starts again is a new Python.
"""

import importlib
import os
import signal
import socket
import sys
import traceback
from collections.abc import Mapping, Sequence
from typing import Any, NoReturn

import psutil
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_cli import __main__ as noctaya
from noctaya_cli.local.gateway import launcher
from noctaya_cli.local.replicas.child import ORPHAN_GRACE, StartedGuard
from noctaya_cli.local.replicas.guard import Guard
from noctaya_core.manifests.loading import _schema
from noctaya_gateway import app as gateway

from .cli_limits import lift_limits

IMPORTED_LATER = (
    "noctaya_cli.main",
    "noctaya_cli.local.start.preparation",
    "noctaya_cli.local.session",
    "httpcore",
    "anyio._backends._asyncio",
    *gateway.IMPORTED_FOR_A_RUN,
)

# The fork server does once what each run and each gateway would do at its start.
for _module in IMPORTED_LATER:
    importlib.import_module(_module)
for _kind in (InferenceRuntime, LLMService):
    _schema(_kind)
lift_limits()


def main() -> None:
    """Run the command."""
    vars(launcher)["start_guard"] = _fork_guard
    noctaya.main()


def _fork_guard(command: Sequence[str], *, env: Mapping[str, str], stdin: int, **_: int) -> StartedGuard:
    """Stand in for `start_guard`. The run has no threads yet, so it can fork safely."""
    ours, theirs = socket.socketpair()
    if (pid := os.fork()) == 0:
        ours.close()
        _become_guard(command, env, stdin=stdin, control=theirs.fileno())
    theirs.close()
    process: Any = psutil.Process(pid)  # has the methods of Popen that the run calls
    return StartedGuard(command[0], process, ours)


def _become_guard(command: Sequence[str], env: Mapping[str, str], *, stdin: int, control: int) -> NoReturn:
    try:
        os.setsid()
        os.environ.clear()
        os.environ.update(env)
        os.dup2(stdin, 0)
        vars(os)["execvp"] = _become_gateway
        Guard(control, grace=ORPHAN_GRACE).run(list(command))
    finally:
        os._exit(0)


def _become_gateway(_program: str, command: Sequence[str]) -> NoReturn:
    """Close the descriptors and set the signals as the start of a new Python would, and run the gateway."""
    code = 1
    try:
        os.closerange(3, os.sysconf("SC_OPEN_MAX"))
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGPIPE, signal.SIG_IGN)
        gateway.main(command[1:])
    except SystemExit as ended:
        code = ended.code if isinstance(ended.code, int) else 1
    except BaseException:  # noqa: BLE001 - as Python does at its top level
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code)
