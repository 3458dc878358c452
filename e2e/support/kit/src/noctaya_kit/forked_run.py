"""`noctaya run` for `preloaded`, with a gateway that is a fork too.

The processes are those of a real run: the gateway lies below the real guard, which is a child of the run.
Only the guard's `exec` is replaced. A gateway that starts again is a new Python.
"""

import asyncio
import importlib
import json
import os
import signal
import socket
import sys
import traceback
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NoReturn

import psutil
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_cli import __main__ as noctaya
from noctaya_cli.local import session
from noctaya_cli.local.plan.gateway_plan import PROGRAM
from noctaya_cli.local.replicas.child import ORPHAN_GRACE, GuardedChild, read_line, spawn_guarded
from noctaya_cli.local.replicas.guard import Guard
from noctaya_core.manifests.loading import _schema
from noctaya_gateway import app as gateway

from .cli_limits import lift_limits

IMPORTED_LATER = (
    *("noctaya_cli.main", "noctaya_cli.local.preparation", "httpcore", "anyio._backends._asyncio"),
    *("noctaya_gateway.routing.router", "noctaya_gateway.documents.folder", "pydantic.v1", "uvloop"),
    *("noctaya_gateway.lifecycle", "noctaya_service.externalscaler.server"),
)

# The fork server does once what each run and each gateway would do at its start.
for _module in IMPORTED_LATER:
    importlib.import_module(_module)
for _kind in (InferenceRuntime, LLMService):
    _schema(_kind)
lift_limits()


def main() -> None:
    """Run the command. The guard is forked first, since a process with threads can't fork safely."""
    ours, theirs = socket.socketpair()
    if (pid := os.fork()) == 0:
        ours.close()
        _become_guard(theirs)
    theirs.close()
    unused: list[Any] = [psutil.Process(pid)]  # has the methods of Popen that GuardedChild calls

    async def spawn(command: Sequence[str], *, env: Mapping[str, str], log: Path) -> GuardedChild:
        if not unused or Path(command[0]).name != PROGRAM:
            return await spawn_guarded(command, env=env, log=log)
        guard = unused.pop()
        reader, writer = await asyncio.open_connection(sock=ours)
        writer.write(json.dumps([dict(env), str(log)]).encode() + b"\n")
        child = int((await read_line(reader)).removeprefix("pid "))
        return GuardedChild(child, reader=reader, writer=writer, guard=guard)

    vars(session)["spawn_guarded"] = spawn
    noctaya.main()


def _become_guard(control: socket.socket) -> NoReturn:
    """Wait until the run starts its gateway, and guard that. A run that ends before ends this process."""
    try:
        os.setsid()
        with control.makefile("rb") as orders:
            line = orders.readline()
        if line:
            environment, log = json.loads(line)
            os.environ.clear()
            os.environ.update(environment)
            output = os.open(log, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o666)
            os.dup2(output, 1)
            os.dup2(output, 2)
            vars(os)["execvp"] = _become_gateway
            Guard(control.fileno(), grace=ORPHAN_GRACE).run([PROGRAM])
    finally:
        os._exit(0)


def _become_gateway(*_command: object) -> NoReturn:
    """Close the descriptors and set the signals as the start of a new Python would, and run the gateway."""
    code = 1
    try:
        os.closerange(3, os.sysconf("SC_OPEN_MAX"))
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGPIPE, signal.SIG_IGN)
        gateway.main([])
    except SystemExit as ended:
        code = ended.code if isinstance(ended.code, int) else 1
    except BaseException:  # noqa: BLE001 - as Python does at its top level
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code)
