"""`noctaya check` on one machine: a real run, with the stub on a fake GPU."""

import asyncio
import json
import os
import signal
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import httpx
import pytest
from noctaya_cli.check import keeping, machine
from noctaya_cli.check.report import Report
from noctaya_cli.commands import check_standby
from noctaya_cli.errors import ClusterError
from noctaya_cli.local.directory.runs import read_runs
from noctaya_cli.main import app
from noctaya_kit import Child, eventually
from noctaya_model_stub import Device
from typer.testing import CliRunner, Result

from .running import MESSAGES, Run, ask
from .test_check_standby_run import device, models  # noqa: F401 - fixtures
from .test_run_control import noctaya, shown
from .test_run_standby import manifests

# ruff: noqa: F811 - the fixtures are imported
pytestmark = pytest.mark.slow
NO_CUDA = "ggml_cuda_init: failed to initialize CUDA: unknown error"


@pytest.fixture(autouse=True)
def _no_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "no-cluster"))


async def check(*words: str) -> Result:
    return await asyncio.to_thread(CliRunner().invoke, app, ["check", *words])


def steps_of(result: Result) -> dict[str, Any]:
    assert result.stdout, result.output
    return {each["step"]: each for each in json.loads(result.stdout)["steps"]}


async def serve(run: Run, device: Device, *options: str) -> None:
    device.set_capacity(24576)
    device.set_size("one", 6144)
    sized = "  resources: {fraction: {memory: 6Gi}}\n  scaling:"
    run.manifests = manifests(run, one="max: 1").replace("  scaling:", sized)
    await run.start(*options)


def before_engine(run: Run, line: str) -> None:
    """Let the engine's program run a line of shell before it serves."""
    program = run.directory / "bin/vllm"
    program.write_text(program.read_text().replace("exec ", f'[ "$1" != serve ] || {line}\nexec ', 1))


async def test_a_model_with_a_key_passes_and_is_kept_asleep_again(run: Run, device: Device) -> None:
    (keys := run.directory / "keys").write_text("the-key-of-the-test\n")
    await serve(run, device, "--api-key-file", str(keys))
    await noctaya("sleep", "one")
    refused = await check("one")
    assert (refused.exit_code, "add --yes" in refused.stderr, device.events("start")) == (1, True, [])

    result = await check("one", "--yes", "--api-key", "the-key-of-the-test", "-o", "json")
    steps = steps_of(result)
    assert steps.pop("room")["result"] == "not checked"
    assert ({each["result"] for each in steps.values()}, result.exit_code) == ({"passed"}, 0), result.stdout
    assert steps["memory"]["text"] == "the engine takes 6.0 GiB on its card, and 6.0 GiB were planned"
    assert "the-key-of-the-test" not in result.output
    assert (len(device.events("start")), device.residents()) == (2, [])
    assert shown("one")["keep"]["state"] == "Asleep"


async def test_the_cpu_fails_and_another_programs_memory_does_not(
    run: Run, device: Device, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "FREE_TIMEOUT", 1)
    before_engine(run, f"{{ echo '{NO_CUDA}'; echo 3072 > {device.folder}/elsewhere-0; }}")
    await serve(run, device)
    result = await check("one", "-o", "json")
    steps = steps_of(result)
    assert [name for name, each in steps.items() if each["result"] == "failed"] == ["accelerator"]
    assert "RunsOnCpu" in steps["accelerator"]["text"]
    assert "driver" in steps["accelerator"]["remedy"]
    assert "its stop freed 6.0 GiB" in steps["memory free"]["text"]
    assert (result.exit_code, device.residents()) == (1, [])


@pytest.mark.release
def test_a_tool_that_fails_after_the_stop_proves_no_leak(monkeypatch: pytest.MonkeyPatch) -> None:
    readings = [Mock(free={0: 20 << 30})]
    monkeypatch.setattr(machine, "FREE_TIMEOUT", 0)
    monkeypatch.setattr(machine.Machine, "_read", lambda *_: readings.pop() if readings else Mock(free={}))
    service = SimpleNamespace(name="one", vendor="nvidia", replicas=[])
    site = machine.Machine(Mock(state=lambda: Mock(services=[service])), "one", Report())
    site.before_start()
    with pytest.raises(ClusterError, match="the free memory could not be read after"):
        site.freed()


@pytest.mark.release
async def test_another_clients_answer_is_not_ended(
    run: Run, client: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(keeping, "IDLE_TIMEOUT", 0)
    run.add("one", idle="1h")
    (url,) = await run.start()
    body = {"model": "one", "messages": MESSAGES, "stream": True, "max_tokens": 9999, "ignore_eos": True}
    async with client.stream("POST", f"{url}/chat/completions", json=body):
        await eventually(lambda: shown("one")["state"] == "awake")
        steps = steps_of(await check("one", "--yes", "-o", "json"))
    assert (steps["sleep"]["result"], run.events("replica_stopping")) == ("not checked", [])
    assert "other clients" in steps["sleep"]["text"]


@pytest.mark.parametrize(
    "number",
    [
        signal.SIGTERM,
        *(pytest.param(each, marks=pytest.mark.release) for each in (signal.SIGINT, signal.SIGHUP)),
    ],
)
@pytest.mark.parametrize(
    "found", ["pinned", *(pytest.param(each, marks=pytest.mark.release) for each in ("awake", "asleep"))]
)
@pytest.mark.release
async def test_a_check_that_is_ended_leaves_the_model_as_it_was(
    run: Run, device: Device, client: httpx.AsyncClient, number: signal.Signals, found: str
) -> None:
    await serve(run, device)
    was_up = found != "asleep"
    if found == "pinned":
        await noctaya("pin", "one", "--wait")
    elif found == "awake":
        await ask(client, run.events("service_started")[0]["url"], "one")
    device.hold("one", "start")
    command = [sys.executable, "-m", "noctaya_cli", "check", "one", "--yes"]
    before = signal.signal(number, signal.SIG_DFL)  # under nohup, the check would inherit SIG_IGN
    child = Child("check", command, log=run.directory / "check", env=dict(os.environ))
    signal.signal(number, before)
    try:
        await eventually(lambda: device.events("start")[was_up:] or not child.running)
        child.signal(number)
        assert await asyncio.to_thread(child.wait, 60) == 128 + number
    finally:
        child.stop()
    keep = shown("one")["keep"]
    assert bool(keep) is (found == "pinned")
    device.release("one", "start")
    await eventually(lambda: shown("one")["state"] == ("awake" if was_up else "asleep"))


@pytest.mark.release
async def test_a_model_of_the_models_file_gets_a_run_of_its_own(
    device: Device, models: list[str], tmp_path: Path
) -> None:
    (file := tmp_path / "noctaya/models.yaml").parent.mkdir(exist_ok=True)
    remote = "{url: 'http://127.0.0.1:9/v1', model: big}"
    file.write_text(f"models: {{chat: {models[0]}, far: {remote}}}")
    result = await check("chat", "-o", "markdown")
    assert result.exit_code == 0, result.output
    assert "✔ second start" in result.stdout
    assert str(tmp_path) not in result.stdout
    assert (device.residents(), [run.live for run in read_runs()]) == ([], [False])
    assert "far is a remote model, so it has no engine to check" in (await check("far")).stderr


@pytest.mark.release
async def test_two_sources_are_also_swapped(
    device: Device, models: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(check_standby, "_SLEEP_AFTER", "--sleep-after=5s")
    result = await check(*models, "--standby", "-o", "json")
    assert (steps_of(result)["standby"]["result"], result.exit_code) == ("passed", 0), result.stdout


@pytest.mark.release
async def test_a_killed_check_leaves_the_model_kept_asleep(run: Run, device: Device) -> None:
    await serve(run, device)
    await noctaya("sleep", "one")
    device.hold("one", "start")
    command = [sys.executable, "-m", "noctaya_cli", "check", "one", "--yes"]
    child = Child("check", command, log=run.directory / "check", env=dict(os.environ))
    try:
        await eventually(lambda: device.events("start") and not shown("one")["keep"])
        child.signal(signal.SIGKILL)
        await eventually(lambda: shown("one")["keep"])
    finally:
        child.stop()
        device.release("one", "start")


@pytest.mark.release
async def test_a_failed_start_is_published_with_flags_and_without_paths(run: Run, device: Device) -> None:
    before_engine(run, "{ echo 'error: invalid magic in /home/a b/acme x/m'; exit 3; }")
    await serve(run, device)
    result = await check("one", "-o", "json")
    facts = json.loads(result.stdout)["facts"]
    assert ("vllm" in facts["engine"], "--port" in facts["flags"]) == (True, True), facts
    assert "exit code 3; BrokenWeights" in steps_of(result)["start"]["text"]
    assert "acme" not in result.stdout
