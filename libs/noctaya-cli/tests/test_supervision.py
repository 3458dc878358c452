"""What a run gives a supervisor, and what it keeps of the gateway's wakes."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.gateway_activations import ListedActivation, ListedSwap
from noctaya_api.messages.standby import ENV_DEVICE, Call, EngineSettings
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_status import RECENT_ACTIVATIONS, ActivationRecord
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.local.directory.machine import Machine
from noctaya_cli.local.journal.events import Event, EventKind
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.ports import PortPool
from noctaya_cli.local.plan.service_plan import ContainerPlan, StandbyPlan
from noctaya_cli.local.report.status import record_of
from noctaya_cli.local.scaling.supervision import Supervision
from noctaya_cli.text.sizes import GIB
from noctaya_core.activation_timeline import phases
from noctaya_core.standby.engines import DEVICES
from noctaya_kit.simulation.fakes import FakeMachine

SERVICE = {
    "metadata": {"name": "a"},
    "spec": {"model": {"source": {"uri": "hf://org/a"}}, "runtime": {"name": "r"}},
}
ENGINE = ContainerPlan(command=("vllm",), arguments=("--port", "8000"))


def supervision(directory: Path, vendor: Vendor, **fields: Any) -> Supervision:
    settings = EngineSettings(port=8000, sleep=Call(path="/"), wake=Call(path="/"), device=DEVICES[vendor])
    plan = StandbyPlan(
        settings=settings,
        service=LLMService.model_validate(SERVICE),
        family=Family.VLLM,
        vendor=vendor,
        **fields,
    )
    host = FakeMachine().host()
    machine = Machine(
        spawn=host.spawn,
        attempt=host.attempt,
        environment={},
        ports=PortPool(),
        directory=directory,
        gateway_program=Path(),
        gateway_overrides={},
    )
    return Supervision(plan, machine, failed=lambda error: pytest.fail(str(error)))


@pytest.mark.parametrize(
    ("vendor", "device", "environment", "name"),
    [
        (Vendor.CPU, 0, {}, None),
        (Vendor.CPU, 1, {}, "cpu-1"),
        (Vendor.NVIDIA, 1, {"CUDA_VISIBLE_DEVICES": "3"}, None),
        (Vendor.AMD, 1, {"HIP_VISIBLE_DEVICES": "3"}, "amd-3"),
    ],
)
def test_a_supervisor_gets_its_device_its_engines_port_and_literal_paths(
    tmp_path: Path, vendor: Vendor, device: int, environment: dict[str, str], name: str | None
) -> None:
    (directory := tmp_path / "$(PORT)").mkdir()
    plan = supervision(directory, vendor)(
        ENGINE, port=7, devices=frozenset({device}), environment=environment
    )
    assert plan.process_environment(port=7, base={}).get(ENV_DEVICE) == name
    words = plan.command_line(port=7)
    assert words[-4:] == ["--", "vllm", "--port", "7"]
    assert json.loads(words[words.index("--engine") + 1])["port"] == 7
    assert Path(words[words.index("--policy") + 1]).parent == directory


def test_host_memory_is_estimated_from_the_largest_format_unless_it_is_stated(tmp_path: Path) -> None:
    for name, size in {"1.safetensors": 30, "2.safetensors": 30, "model.bin": 50}.items():
        (tmp_path / name).write_bytes(bytes(size))
    assert supervision(tmp_path, Vendor.CPU, weights=tmp_path).host_memory() == 2 * GIB + 60
    assert supervision(tmp_path, Vendor.NVIDIA, weights=tmp_path).host_memory() == 5 * GIB
    assert supervision(tmp_path, Vendor.NVIDIA, weights=tmp_path, memory=9).host_memory() == 9


def wakes(count: int) -> Iterator[ListedActivation]:
    swap = ListedSwap(other_sleep_seconds=1, wake_seconds=2)
    for number in range(1, count + 1):
        at = datetime.fromtimestamp(100 * number, UTC)
        yield ListedActivation(
            id=f"{number:032x}", requested=at, ready=at + timedelta(seconds=4), resident=True, swap=swap
        )


def test_each_wake_is_recorded_once_and_none_pushes_out_the_cold_start() -> None:
    recorder = TimelineRecorder()
    recorder(Event(EventKind.ACTIVATED, "a", 1.0, 1.0))
    listed = list(wakes(RECENT_ACTIVATIONS + 3))
    for _ in range(2):
        recorder.follow("a", reversed(listed), epoch=0.0)
    last, (*former, cold) = recorder.last("a"), recorder.former("a")
    assert last is not None
    assert dict(phases(ActivationRecord.model_validate(record_of(last)))) == {
        "device_wait": 1,
        "other_sleep": 1,
        "wake": 2,
        "total": 4,
    }
    assert [each.listed for each in (last, *former)] == listed[::-1][:RECENT_ACTIVATIONS]
    assert (cold.resident, cold.ended) == (False, 100)
