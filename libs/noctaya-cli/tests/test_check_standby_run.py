"""`noctaya check-standby` with a run of its own: real gateway and supervisors, the stub on a fake GPU."""

import asyncio
import json
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import httpx
import psutil
import pytest
from noctaya_cli.commands import check_standby
from noctaya_cli.local.directory.runs import read_runs
from noctaya_cli.main import app
from noctaya_cli.text.sizes import GIB
from noctaya_kit import Child, eventually, until
from noctaya_model_stub import Device
from typer.testing import CliRunner

from .conftest import is_alive
from .running import Run
from .test_run_standby import STANDBY, answers, manifests

pytestmark = pytest.mark.slow


@pytest.fixture
def device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Device]:
    fake, programs = Device(tmp_path / "device"), tmp_path / "bin"
    programs.mkdir()
    fake.folder.mkdir(exist_ok=True)
    fake.write_nvidia_smi(programs)
    (programs / "vllm").write_text(f'#!/bin/sh\nexec "{sys.executable}" -m noctaya_model_stub "$@"\n')
    (programs / "vllm").chmod(0o755)
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    monkeypatch.setenv("PATH", str(programs), prepend=os.pathsep)
    for name, value in {"FAMILY": "vllm", "GPU": "true", "DEVICE_DIR": str(fake.folder)}.items():
        monkeypatch.setenv(f"STUB_{name}", value)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("NOCTAYA_HOST_MEMORY", "64Gi")
    yield fake
    assert fake.violations() == []


@pytest.fixture
def models(tmp_path: Path) -> list[str]:
    for name in ("one", "two"):
        (folder := tmp_path / name).mkdir()
        (folder / "config.json").write_text('{"architectures": ["LlamaForCausalLM"]}')
        (folder / "model.safetensors").touch()
    return [str(tmp_path / "one"), str(tmp_path / "two")]


def test_two_models_swap_and_the_run_ends(
    device: Device, models: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(check_standby, "_SLEEP_AFTER", "--sleep-after=5s")
    result = CliRunner().invoke(app, ["check-standby", *models, "--swaps", "2", "-o", "json"])
    assert result.exit_code == 0, result.output
    report = json.loads(result.stdout)
    assert [(step["model"], step["kind"], step["agrees"]) for step in report["steps"]] == [
        ("one", "full start", None),
        ("two", "full start", None),
        ("one", "wake", True),
        ("two", "wake", True),
    ]
    memory = report["memoryBytes"]
    assert (report["device"], memory["standby"] < min(memory["awake"].values())) == (device.id, True)
    assert [event.model for event in device.events("start")] == ["one", "two"]
    assert (device.residents(), [run.live for run in read_runs()]) == ([], [False])


@pytest.mark.release
async def test_residents_that_fit_together_swap_only_during_the_check(
    device: Device, run: Run, client: httpx.AsyncClient
) -> None:
    device.set_capacity(24576)
    device.set_size("one", 9216, remains=512)
    device.set_size("two", 6144, remains=512)
    sized = "  resources: {fraction: {memory: 6Gi}}\n  scaling:"
    run.manifests = manifests(run, one=STANDBY, two=STANDBY).replace("  scaling:", sized)
    await run.start()
    words = ["check-standby", "one", "two", "--local", "--swaps=2", "--quick", "-o", "json"]
    result = await asyncio.to_thread(CliRunner().invoke, app, words)
    assert result.exit_code == 0, result.output
    report = json.loads(result.stdout)
    assert [step["kind"] for step in report["steps"]] == ["full start"] * 2 + ["wake"] * 2
    sizes = [(each["estimatedBytes"], each["measuredBytes"]) for each in report["sizes"]]
    assert sizes == [(6 * GIB, 9 * GIB), (2 * GIB, GIB // 2), (6 * GIB, 6 * GIB), (2 * GIB, GIB // 2)]

    async with asyncio.timeout(120):  # until the supervisors have their sizes again
        while sorted(device.awake()) != ["one", "two"]:
            await answers(client, run.events("address")[0]["url"], "one", "two")

    def shown_awake() -> list[str]:
        holders = read_runs()[0].state.memory[0].holders
        return [each.service for each in holders if not each.on_standby]

    await eventually(lambda: shown_awake() == ["one", "two"])


@pytest.mark.parametrize("number", [pytest.param(signal.SIGINT, marks=pytest.mark.release), signal.SIGKILL])
def test_nothing_outlives_a_check_that_is_ended_during_a_start(
    device: Device, models: list[str], tmp_path: Path, number: signal.Signals
) -> None:
    device.hold("one", "start")
    command = [sys.executable, "-m", "noctaya_cli", "check-standby", *models]
    check = Child("check-standby", command, log=tmp_path / "output", env={"TMPDIR": str(tmp_path)})
    try:
        until(lambda: device.events("start") or not check.running)
        family = [process.pid for process in psutil.Process(check.pid).children(recursive=True)]
        assert family
        check.signal(number)
        code = check.wait(60)
    finally:
        check.stop()
    if number is signal.SIGKILL:
        until(lambda: not any(map(is_alive, family)))
    else:
        assert (code, list(filter(is_alive, family))) == (130, [])


@pytest.mark.release
def test_a_check_that_is_ended_before_its_run_serves_prints_no_traceback(tmp_path: Path) -> None:
    files = [tmp_path / "a.yaml", tmp_path / "b.yaml"]
    for file in files:
        os.mkfifo(file)  # the run waits for its content
    writers: list[int] = []

    def is_read() -> bool:
        with suppress(OSError):
            writers.append(os.open(files[0], os.O_WRONLY | os.O_NONBLOCK))
        return bool(writers)

    command = [sys.executable, "-m", "noctaya_cli", "check-standby", *map(str, files)]
    check = Child("check-standby", command, log=tmp_path / "output", env={"XDG_STATE_HOME": str(tmp_path)})
    try:
        until(is_read)
        check.signal(signal.SIGTERM)
        assert (check.wait(90), (tmp_path / "output").read_text()) == (143, "")
    finally:
        check.stop()
        for writer in writers:
            os.close(writer)


def test_what_the_run_refuses_is_the_error(tmp_path: Path) -> None:
    files = [tmp_path / "a.yaml", tmp_path / "b.yaml"]
    for file in files:
        file.write_text("kind: [")
    result = CliRunner().invoke(app, ["check-standby", *map(str, files)])
    assert (result.exit_code, result.stderr.startswith(f"error: {files[0]}:1")) == (1, True), result.output
