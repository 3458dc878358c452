"""`noctaya run` in Python processes that lack what macOS lacks. The kernel is still Linux."""

import os
import signal
from pathlib import Path

import httpx
import psutil
import pytest

from .running import Run, ask

pytestmark = pytest.mark.slow
AS_ON_MACOS = """
import os, resource, select, socket, sys
import asyncio, psutil, urllib.request  # as darwin they would load modules that only a Mac has
import sysconfig; sysconfig.get_config_vars()

if "noctaya_model_stub" not in sys.orig_argv:
    sys.platform = "darwin"
    psutil.virtual_memory = lambda memory=psutil.virtual_memory(): memory  # a Mac's needs no /proc
    socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
    for module, names in {
        socket: "TCP_KEEPIDLE TCP_INFO TCP_USER_TIMEOUT TCP_QUICKACK TCP_CORK SO_PEERCRED",
        os: "sched_getaffinity O_PATH O_TMPFILE pidfd_open memfd_create pipe2 eventfd fdatasync",
        select: "epoll",
        resource: "prlimit",
    }.items():
        for name in names.split():
            vars(module).pop(name, None)

    def hide_proc(event, arguments):
        if event in ("open", "os.listdir") and str(arguments[0]).startswith(("/proc", "/sys")):
            raise FileNotFoundError(arguments[0])

    sys.addaudithook(hide_proc)
    if "noctaya_cli" in sys.orig_argv:
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
"""


async def test_a_run_wakes_a_model_and_ends(
    run: Run, client: httpx.AsyncClient, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (site := tmp_path / "site").mkdir()
    (site / "sitecustomize.py").write_text(AS_ON_MACOS)
    monkeypatch.setenv("PYTHONPATH", str(site), prepend=os.pathsep)
    run.new_interpreter = True
    run.add("one")
    (url,) = await run.start("--accelerators", "1")
    assert (await ask(client, url)).status_code == 200
    assert '"born":""' in run.file.read_text().replace(" ", ""), "the simulation is not in force"
    assert all(process.rlimit(psutil.RLIMIT_NOFILE)[0] > 256 for process in run.below())
    assert run.end(signal.SIGTERM) == 0
