"""The gateway that imports its code while the run plans."""

import asyncio
import os
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import psutil
import pytest
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.gateway import launcher as launching
from noctaya_cli.local.gateway.launcher import GatewayLauncher
from noctaya_kit import until
from noctaya_kit.preloaded import ForkedChild

from .conftest import is_alive
from .running import FORKED_RUN, Run


@pytest.fixture
def planning(run: Run) -> list[psutil.Process]:
    """The guard and the gateway of a run that waits for its manifests from a pipe."""
    pipe = run.directory / "pipe.yaml"
    os.mkfifo(pipe)
    env = {"XDG_STATE_HOME": str(run.directory)}
    run.process = ForkedChild(
        FORKED_RUN, ["run", str(pipe), "--port=0"], log=run.directory / "output", env=env
    )
    until(lambda: len(run.below()) == 2)
    return run.below()


@pytest.fixture
def launcher() -> Iterator[GatewayLauncher]:
    with closing(GatewayLauncher()) as made:
        yield made


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_it_has_no_port_and_ends_with_a_run_that_still_plans(
    run: Run, planning: list[psutil.Process], number: signal.Signals
) -> None:
    gateway = planning[-1]
    until(lambda: gateway.status() == psutil.STATUS_SLEEPING)
    assert not gateway.net_connections("inet")
    assert run.process is not None
    run.process.signal(number)
    until(lambda: not any(is_alive(each.pid) for each in planning))


def test_a_bad_file_leaves_neither_a_process_nor_a_folder(run: Run, planning: list[psutil.Process]) -> None:
    (run.directory / "pipe.yaml").write_text("kind: LLMService\n")
    assert run.process is not None
    assert run.process.wait(60) == 1
    assert run.output.startswith(f"error: {run.directory / 'pipe.yaml'}")
    assert not any(is_alive(each.pid) for each in planning)
    assert not list(run.directory.glob("noctaya/run-*"))


@pytest.mark.parametrize(("early", "limit"), [("exit 2", 3600), ("exec sleep 3600", 0.01)])
async def test_an_ordinary_start_replaces_one_that_fails_or_hangs(
    launcher: GatewayLauncher, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, early: str, limit: float
) -> None:
    program = tmp_path / "gateway"
    program.write_text(f'#!/bin/sh\nif [ -n "$1" ]; then {early}; fi\necho "$CAUSE"\nexit 3\n')
    program.chmod(0o755)
    monkeypatch.setattr(launching, "find_gateway", lambda: program)
    monkeypatch.setattr(launching, "IMPORT_TIMEOUT", limit)
    before = set(psutil.Process().children())
    launcher.start_early({"PATH": os.defpath})
    (guard,) = set(psutil.Process().children()) - before
    child = await launcher.spawn([str(program)], env={"CAUSE": "a library is missing"}, log=tmp_path / "log")
    assert await child.wait() == Exit(code=3)
    assert (tmp_path / "log").read_text() == "a library is missing\n"
    assert not guard.is_running()


@pytest.mark.slow
async def test_its_imports_are_done_before_it_gets_its_settings(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONPROFILEIMPORTTIME", "1")
    run.new_interpreter = True
    run.add("chat")
    await run.start()
    log = run.file.with_name("gateway.log").read_text()  # it begins when the settings arrive
    late = {line.split()[-1] for line in log.splitlines() if line.startswith("import time:")}
    assert '"listening"' in log
    assert 0 < len(late) < 20, late
    assert not [name for name in late if name.startswith("noctaya")]
    assert await asyncio.to_thread(run.end, signal.SIGTERM) == 0
