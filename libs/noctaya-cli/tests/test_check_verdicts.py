"""The verdicts of `noctaya check` on hardware that CI lacks. Scripts stand in for the vendors' tools.

Each fixture names the public report on GitHub that its figures are from. All other figures are made up.
"""

import os
import platform
from pathlib import Path
from unittest.mock import Mock

import psutil
import pytest
from noctaya_api.messages.model_description import ModelDescription
from noctaya_cli.check import machine
from noctaya_cli.check.report import Verdict
from noctaya_cli.check.steps import Check
from noctaya_cli.control.local import LocalControl
from noctaya_cli.views.hint import Target

from .cluster.objects import llm_service

PASSED, FAILED, UNKNOWN = "passed", "failed", "not checked"
FREE, HELD = 23040, 17715


def loaded(layers: str, device: str, mebibytes: float) -> str:
    return (
        f"load_tensors: offloaded {layers} layers to GPU\n"
        f"load_tensors: {device:>12} model buffer size = {mebibytes:8.2f} MiB\n"
    )


ON_CPU = loaded("0/33", "CPU_Mapped", 5459.93)  # ddh0/easy-llama#15
ON_CUDA = loaded("33/33", "CUDA0", 4156)


class Desk:
    """A machine whose engine is this process. Sizes are MiB."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.service = Mock(pids=[os.getpid()], family="", planned_size=None, replicas=[])
        self.service.name = "chat"
        self.arguments: list[str] = []

    def plan(self, vendor: str, *, weights: int, device: int, ram: int = 0) -> None:
        plan = ModelDescription(size=weights << 20, device_memory=device << 20, memory=(device + ram) << 20)
        self.service.configure_mock(vendor=vendor, description=plan.text())

    def tool(self, name: str, answers: dict[str, str]) -> None:
        cases = "".join(f"*{word}*) echo '{text}';;\n" for word, text in answers.items())
        (self.folder / name).write_text(f'#!/bin/sh\ncase "$1" in\n{cases}esac\n')
        (self.folder / name).chmod(0o755)

    def geforces(self, *used: int, engine: int = 0, other: int = 0) -> None:
        """Show 4090s with 22.5 GiB free for a model of 17.3 GiB and 33 layers: ollama/ollama#8923."""
        row = "{0}, 24564, {1}, GPU-{0}, 565.77, [N/A], 8.9, NVIDIA GeForce RTX 4090"
        cards = (row.format(index, FREE - each) for index, each in enumerate(used))
        processes = (f"{pid}, GPU-0, {size}" for pid, size in ((os.getpid(), engine), (0, other)) if size)
        self.tool("nvidia-smi", {"query-gpu": "\n".join(cards), "apps": "\n".join(processes)})
        self.plan("nvidia", weights=4437, device=HELD, ram=281)

    def radeon(self, name: str, *, gtt: str) -> None:
        """Show a Strix Halo's 512 MiB of VRAM and 124 GiB of GTT, with 63 GiB used: corecoding/Vitals#515."""
        pools = f"  GTT_MEM: {gtt}\n  CPU_MEM: 0.0 B\n  VRAM_MEM: 20.0 MB"
        answers = {
            "list": "GPU: 0",
            "static": f"GPU: 0\n MARKET_NAME: {name}",
            "metric": "GPU: 0\n TOTAL_VRAM: 512 MB\n USED_VRAM: 455 MB\n TOTAL_GTT: 126976 MB",
            "process": f"GPU: 0\n PID: {os.getpid()}\n MEMORY_USAGE:\n{pools}",
        }
        self.tool("amd-smi", answers)
        self.plan("amd", weights=60000, device=63 << 10)

    def check(self, log: str = "") -> Check:
        control = Mock(spec=LocalControl, target=Target(local=True))
        control.model = control.service = lambda _: llm_service()
        control.state.return_value = Mock(services=[self.service])
        control.logs.return_value = [("", line) for line in log.splitlines()]
        return Check(control, ["chat"], Mock(api_key=""), node_wait=0, progress=print)

    def verdicts(self, log: str) -> tuple[Verdict, Verdict]:
        check = self.check(log)
        return check._accelerator(), check._site.memory()

    def results(self, log: str) -> list[str]:
        return [each.result for each in self.verdicts(log)]


@pytest.fixture
def desk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Desk:
    desk = Desk(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(psutil.Process, "cmdline", lambda _: ["llama-server", *desk.arguments])
    monkeypatch.setattr(machine, "FREE_TIMEOUT", 0)
    monkeypatch.setattr(machine.Machine, "_survivors", lambda _: [])
    return desk


@pytest.mark.parametrize(
    ("log", "listed", "expected"),
    [
        pytest.param(ON_CUDA, HELD, [PASSED, PASSED], id="healthy"),
        pytest.param(ON_CUDA + loaded("0/5", "CPU", 300), HELD, [PASSED, PASSED], id="draft on the CPU"),
        pytest.param("", HELD, [PASSED, PASSED], id="silent"),
        pytest.param(ON_CUDA, 0, [PASSED, UNKNOWN], id="unlisted"),
        pytest.param("", 0, [UNKNOWN, UNKNOWN], id="silent and unlisted"),
        pytest.param(ON_CPU, 0, [FAILED, UNKNOWN], id="on the CPU"),
        pytest.param("", 390, [FAILED, FAILED], id="silent on the CPU"),
        pytest.param(loaded("1/33", "CUDA0", 411), 1200, [FAILED, FAILED], id="one layer"),
    ],
)
def test_a_4090_on_a_desktop(desk: Desk, log: str, listed: int, expected: list[str]) -> None:
    desk.geforces(listed, engine=listed)
    assert desk.results(log) == expected


@pytest.mark.parametrize(("listed", "expected"), [(20, FAILED), (120, PASSED)])
def test_a_small_model_need_not_use_its_reserve(desk: Desk, listed: int, expected: str) -> None:
    desk.geforces(listed, engine=listed)
    desk.plan("nvidia", weights=30, device=928)
    assert desk.results("") == [expected, expected]


def test_layers_may_stay_in_ram_by_the_plan_or_by_a_flag(desk: Desk) -> None:
    log = loaded("33/81", "CUDA0", 16514.70)
    desk.geforces(HELD, engine=HELD)
    assert "only 33 of 81 layers" in desk.verdicts(log)[0].text
    desk.arguments = ["-ngl", "33"]
    assert desk.results(log) == [PASSED, PASSED]
    desk.arguments = []
    desk.plan("nvidia", weights=40000, device=HELD, ram=23500)
    assert desk.results(log) == [PASSED, PASSED]


@pytest.mark.parametrize(
    ("listed", "after", "other", "expected"),
    [
        pytest.param(HELD, (0, 300), 0, PASSED, id="a program on the other card"),
        pytest.param(HELD, (300, 0), 0, PASSED, id="a browser on the same card"),
        pytest.param(HELD, (9000, 0), 9000, UNKNOWN, id="a program takes the card"),
        pytest.param(0, (0, 300), 0, UNKNOWN, id="unlisted"),
        pytest.param(HELD, (9000, 0), 0, FAILED, id="a leak"),
    ],
)
def test_only_the_engines_memory_must_come_back(
    desk: Desk, listed: int, after: tuple[int, int], other: int, expected: str
) -> None:
    desk.geforces(0, 0)
    site = desk.check()._site
    site.before_start()
    desk.geforces(HELD, 0, engine=listed)
    site.engine()
    desk.geforces(*after, other=other)
    assert site.freed().result == expected


@pytest.mark.parametrize(
    ("log", "gtt", "expected"),
    [
        ("", "63.0 GB", [PASSED, PASSED]),
        # The kernel may not count HIP's memory as GTT: ROCm/legacy-rocm-build#5444.
        (loaded("37/37", "ROCm0", 60000), "2.0 MB", [PASSED, UNKNOWN]),
        ("", "2.0 MB", [UNKNOWN, UNKNOWN]),
        (ON_CPU, "2.0 MB", [FAILED, UNKNOWN]),
    ],
)
def test_a_strix_halo(desk: Desk, log: str, gtt: str, expected: list[str]) -> None:
    desk.radeon("AMD Radeon 8060S Graphics", gtt=gtt)
    assert desk.results(log) == expected


def test_what_a_card_has_in_gtt_is_not_on_the_card(desk: Desk) -> None:
    desk.radeon("AMD Radeon RX 7900 XTX", gtt="63.0 GB")
    assert desk.results("") == [FAILED, FAILED]


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        (loaded("81/81", "Metal", 24200.12), PASSED),  # an M1 Max: LostRuins/koboldcpp#744
        (loaded("1/81", "Metal", 300), FAILED),
        (ON_CPU, FAILED),
        ("", UNKNOWN),
    ],
)
def test_a_mac(desk: Desk, monkeypatch: pytest.MonkeyPatch, log: str, expected: str) -> None:
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setattr(platform, "machine", lambda: "arm64")
    desk.plan("cpu", weights=24282, device=29322, ram=82)
    accelerator, memory = desk.verdicts(log)
    assert (accelerator.result, memory.result) == (expected, UNKNOWN)
    assert "planned for the CPU" not in accelerator.text
