"""Guarded children: exits are reported, and nothing survives whoever dies."""

import asyncio
import os
import signal
import subprocess
import sys
import textwrap
import threading
from pathlib import Path
from typing import Any

import pytest
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.replicas.child import CommandFailed, GuardedChild, spawn_guarded, start_guard
from noctaya_kit import eventually, until

from .conftest import MODEL, is_alive


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "child.log"


def said(log: Path) -> str:
    return log.read_text()


def serves(log: Path) -> bool:
    """Whether the model is there: then it has its worker, and heeds or ignores signals."""
    return log.exists() and "on port" in said(log)


async def spawn(code: str, environment: dict[str, str], log: Path) -> GuardedChild:
    return await spawn_guarded([sys.executable, "-c", textwrap.dedent(code)], env=environment, log=log)


async def test_the_exit_code_is_reported(environment: dict[str, str], log: Path) -> None:
    child = await spawn("import sys; print('said'); sys.exit(7)", environment, log)
    assert await child.wait() == Exit(code=7)
    assert said(log) == "said\n"


async def test_a_signal_is_reported_by_name(environment: dict[str, str], log: Path) -> None:
    child = await spawn("import os; os.kill(os.getpid(), 6)", environment, log)
    ended = await child.wait()
    assert ended == Exit(signal=signal.SIGABRT)
    assert str(ended) == "killed by SIGABRT"


async def test_a_command_that_does_not_exist_is_an_error(environment: dict[str, str], log: Path) -> None:
    with pytest.raises(CommandFailed, match="no-such-program: No such file"):
        await spawn_guarded(["no-such-program"], env=environment, log=log)


@pytest.mark.parametrize("text", [b"#!/bin/sh\r\ntrue\r\n", b"#!/gone/python\n", b"true\n"])
async def test_a_script_that_can_not_start_is_told_to_check_its_first_line(
    environment: dict[str, str], log: Path, tmp_path: Path, text: bytes
) -> None:
    script = tmp_path / "serve"
    script.write_bytes(text)
    script.chmod(0o755)
    with pytest.raises(CommandFailed, match="must begin with #!"):
        await spawn_guarded([str(script)], env=environment, log=log)


async def test_the_child_gets_exactly_the_given_environment(log: Path) -> None:
    child = await spawn("import os; print(sorted(os.environ))", {"ONLY": "this"}, log)
    await child.wait()
    assert "ONLY" in said(log)
    assert "HOME" not in said(log)


async def test_terminate_reaches_the_main_process_only_and_kill_everything(
    environment: dict[str, str], log: Path, tmp_path: Path
) -> None:
    pid_file = tmp_path / "pid"
    command = [*MODEL, "--stub-ignore-sigterm", "true", "--stub-worker", str(pid_file)]
    child = await spawn_guarded(command, env=environment, log=log)
    await eventually(lambda: serves(log))
    worker = int(pid_file.read_text())
    child.terminate()
    await asyncio.sleep(0.2)
    assert is_alive(child.pid)
    child.kill()
    assert await child.wait() == Exit(signal=signal.SIGKILL)
    assert not is_alive(worker)


async def test_what_the_child_leaves_running_is_killed_when_it_ends(
    environment: dict[str, str], log: Path, tmp_path: Path
) -> None:
    pid_file = tmp_path / "pid"
    child = await spawn_guarded([*MODEL, "--stub-worker", str(pid_file)], env=environment, log=log)
    await eventually(lambda: serves(log))
    child.terminate()
    await child.wait()
    assert not is_alive(int(pid_file.read_text()))


async def test_orders_to_a_child_that_is_gone_have_no_effect(environment: dict[str, str], log: Path) -> None:
    child = await spawn("pass", environment, log)
    await child.wait()
    child.terminate()
    child.kill()
    assert await child.wait() == Exit(code=0)


async def test_a_killed_guard_takes_the_child_with_it(environment: dict[str, str], log: Path) -> None:
    child = await spawn_guarded(MODEL, env=environment, log=log)
    os.kill(child.guard_pid, signal.SIGKILL)
    assert await child.wait() == Exit(signal=signal.SIGKILL)
    await eventually(lambda: not is_alive(child.pid))


PARENT = """
import asyncio, os, sys
from pathlib import Path
import noctaya_cli.local.replicas.child as child_module
child_module.ORPHAN_GRACE = 0.5

async def main():
    child = await child_module.spawn_guarded(sys.argv[2:], env=dict(os.environ), log=Path(sys.argv[1]))
    print(child.pid, child.guard_pid, flush=True)
    await child.wait()

asyncio.run(main())
"""


@pytest.mark.parametrize("stubborn", [[], ["--stub-ignore-sigterm", "true"]], ids=["obedient", "stubborn"])
def test_no_process_survives_a_killed_parent(log: Path, tmp_path: Path, stubborn: list[str]) -> None:
    pid_file = tmp_path / "pid"
    model = [*MODEL, "--stub-worker", str(pid_file), *stubborn]
    with subprocess.Popen(
        [sys.executable, "-c", PARENT, str(log), *model], stdout=subprocess.PIPE, text=True
    ) as parent:
        assert parent.stdout is not None
        pids = [int(word) for word in parent.stdout.readline().split()]
        until(lambda: serves(log))
        pids.append(int(pid_file.read_text()))
        assert all(map(is_alive, pids))
        parent.kill()
    until(lambda: not any(map(is_alive, pids)))


async def test_a_kill_is_carried_out_by_a_guard_that_was_suspended_with_its_child(
    environment: dict[str, str], log: Path
) -> None:
    child = await spawn("import signal; signal.pause()", environment, log)
    for pid in (child.guard_pid, child.pid):
        os.kill(pid, signal.SIGSTOP)
    child.kill()
    try:
        async with asyncio.timeout(30):
            assert await child.wait() == Exit(signal=signal.SIGKILL)
    finally:
        if is_alive(child.guard_pid):
            os.kill(child.guard_pid, signal.SIGCONT)


@pytest.mark.parametrize(
    ("words", "order"),
    [
        ("run --rm image", "rm --force --volumes"),
        ("container run image", "kill"),
        ("--context x -D run image", "--context x -D kill"),
        ("--root=/a container run image", "--root=/a kill"),
    ],
)
async def test_a_container_is_killed_before_the_exit_is_reported(
    environment: dict[str, str], log: Path, words: str, order: str
) -> None:
    docker = log.with_name("docker")
    docker.write_text("""#!/bin/sh
        for word; do
            case $word in --cidfile=*) printf c0ffee > "${word#*=}"; echo on port; exec sleep 600;; esac
        done
        echo "$@" > "$0.order"
    """)
    docker.chmod(0o755)
    child = await spawn_guarded([str(docker), *words.split()], env=environment, log=log)
    await eventually(lambda: serves(log))
    child.kill()
    assert await child.wait() == Exit(signal=signal.SIGKILL)
    assert said(docker.with_suffix(".order")) == f"{order} c0ffee\n"


@pytest.mark.parametrize("value", ["\ud83d", "\0"], ids=["surrogate", "null"])
async def test_text_that_no_program_can_take_is_a_failed_command(tmp_path: Path, value: str) -> None:
    with pytest.raises(CommandFailed, match="can't be passed"):
        await spawn_guarded(["true"], env={"NAME": value}, log=tmp_path / "log")


async def test_a_cancelled_start_leaves_no_process(log: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    guards = []
    cancelled = threading.Event()

    def start_slowly(command: list[str], **options: Any) -> object:
        guards.append(start_guard(command, **options))
        cancelled.wait(60)
        return guards[0]

    monkeypatch.setattr("noctaya_cli.local.replicas.child.start_guard", start_slowly)
    command = ["sh", "-c", "echo $$; exec sleep 300"]
    starting = asyncio.create_task(spawn_guarded(command, env={"PATH": os.defpath}, log=log))
    await eventually(lambda: log.exists() and said(log))
    starting.cancel()
    cancelled.set()
    with pytest.raises(asyncio.CancelledError):
        await starting
    await asyncio.to_thread(guards[0].process.wait, 60)
    assert not is_alive(int(said(log)))
