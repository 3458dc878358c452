"""A real run whose engine loses its card, or is replaced."""

import asyncio
import json
import os
import signal
import sys

import httpx
import pytest
from noctaya_cli.local.directory.runs import RunState
from noctaya_cli.main import app
from noctaya_cli.views.service_view import ServiceView
from noctaya_kit import eventually
from typer.testing import CliRunner

from ..running import Run, ask
from .conftest import Host
from .test_builds import FLAGS
from .test_settings import CHAT, cards

pytestmark = pytest.mark.slow
STUB = f'exec "{sys.executable}" -m noctaya_model_stub --host 127.0.0.1 --port $PORT --stub-token-count 1'
NO_CUDA = "ggml_cuda_init: failed to initialize CUDA: unknown error"


@pytest.fixture
def machine(run: Run, monkeypatch: pytest.MonkeyPatch) -> Host:
    host = Host(run.directory)
    host.write("chat.gguf", CHAT)
    monkeypatch.setenv("PATH", host.path, prepend=os.pathsep)
    monkeypatch.setenv("XDG_STATE_HOME", str(run.directory))
    monkeypatch.setenv("XDG_CACHE_HOME", str(run.directory))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(run.directory))
    monkeypatch.setenv("KUBECONFIG", str(run.directory / "no-cluster"))
    run.manifests = "models: {chat: chat.gguf}"
    return host


async def noctaya(*words: str) -> str:
    result = await asyncio.to_thread(CliRunner().invoke, app, words)
    assert result.exit_code == 0, result.output
    return result.output


async def start(run: Run) -> str:
    await run.start("--host-memory", "64Gi")
    return str((await eventually(lambda: run.events("address")))[0]["url"])


async def test_every_view_says_that_an_engine_has_lost_its_card(
    run: Run, machine: Host, client: httpx.AsyncClient
) -> None:
    said = machine.write("said", f"{NO_CUDA}\n".encode())
    machine.install("llama-server", script=f'[ "$1" = --version ] || {{ cat {said}; {STUB}; }}')
    cards(machine, 24_564)
    url = await start(run)
    assert (await ask(client, url, "chat")).is_success
    await eventually(lambda: view(run).problems and NO_CUDA in run.output)
    for command in (["ps"], ["list"], ["status"], ["explain", "chat"]):
        assert "runs on the CPU" in " ".join((await noctaya(*command)).split()), command
    assert "(unused" in await noctaya("explain", "chat")
    assert json.loads(await noctaya("ps", "-o", "json"))[0]["processor"] == "CPU"

    said.write_text("")
    await noctaya("stop", "chat")
    assert (await ask(client, url, "chat")).is_success
    await eventually(lambda: run.events("replica_ready")[1:] and view(run).ready)
    assert json.loads(await noctaya("ps", "-o", "json"))[0]["processor"].startswith("GPU")


async def test_explain_says_that_memory_left_one_context(run: Run, machine: Host) -> None:
    machine.install("llama-server")
    cards(machine, 2048)
    await start(run)
    await eventually(lambda: list(run.directory.glob("noctaya/run-*/status.json")))
    await eventually(lambda: json.loads(run.file.read_text())["services"])
    assert "long requests run one at a time" in " ".join((await noctaya("explain", "chat")).split())


def view(run: Run) -> ServiceView:
    return RunState.model_validate_json(run.file.read_text()).services[0].view


def install_build(machine: Host, number: int, flags: str) -> None:
    """Point the link llama-server at a build that refuses `--cache-ram` unless its help lists it."""
    refusal = "" if "--cache-ram" in flags else "*--cache-ram*) echo 'error: invalid argument'; exit 1;;"
    script = f"""#!/bin/sh
        case "$*" in
        --version) echo 'version: {number} (1a2b3c4)';;
        --help) echo '{flags}';;
        --list-devices) echo 'Available devices:';;
        {refusal}
        *) echo {number} "$*" >> {machine.folder}/starts; {STUB};;
        esac"""
    program = machine.write(f"{number}/llama-server", script.encode())
    program.chmod(0o755)
    link = machine.folder / "bin/llama-server"
    link.parent.mkdir(exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to(program)


async def test_a_start_and_a_restart_are_planned_for_the_program_behind_the_link(
    run: Run, machine: Host, client: httpx.AsyncClient
) -> None:
    old = FLAGS.replace("--cache-ram", "")
    install_build(machine, 9222, f"{old} --cache-ram")
    url = await start(run)
    install_build(machine, 5649, old)
    assert (await ask(client, url, "chat")).is_success
    await noctaya("stop", "chat")
    install_build(machine, 9222, f"{old} --cache-ram")
    assert (await ask(client, url, "chat")).is_success

    install_build(machine, 5649, old)
    os.kill(run.events("process_started")[-1]["pid"], signal.SIGKILL)
    await eventually(lambda: run.events("replica_exited"))
    assert (await ask(client, url, "chat")).is_success
    starts = (machine.folder / "starts").read_text().splitlines()
    assert [(line[:4], "--cache-ram" in line) for line in starts] == [
        ("5649", False),
        ("9222", True),
        ("5649", False),
    ]
    assert len(run.events("replica_exited")) == 1
