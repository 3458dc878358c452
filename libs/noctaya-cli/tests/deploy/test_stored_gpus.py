"""Services that 0.12.0 deployed keep their devices and requests, although a new one would get others."""

import copy
from pathlib import Path

import pytest
from noctaya_cli.deploy import lookup

from .conftest import Deploy
from .samples import Object, checkpoint, gguf, gpu_node, node
from .store import NODES, OWN_SERVICES, RUNTIMES, Store
from .test_stored import STORED, hold_only

RELEASE = STORED.with_name("37efa8a7")
SLICE_LABELS = {
    "nvidia.com/gpu.count": "1",
    "nvidia.com/gpu.replicas": "2",
    "nvidia.com/gpu.sharing-strategy": "time-slicing",
}
CARDS = [gpu_node(count=4, ram="256Gi"), gpu_node("NVIDIA-L4", 23_034, count=4, ram="256Gi")]
INTEL = node("nuc", resources={"gpu.intel.com/i915": "10"})
SLICED = gpu_node("NVIDIA-L40S-SHARED", 46_068, count=2, labels=SLICE_LABELS)


def declaring(memory: str, machine: Object) -> Object:
    declared = copy.deepcopy(machine)
    declared["status"]["allocatable"]["noctaya.io/gpu-memory"] = memory
    return declared


CASES = {
    "vLLM on a card": ("deployed-singly.yaml", CARDS[0], "hf://org/a"),
    "llama.cpp on a card": ("deployed-singly.yaml", CARDS[0], "hf://org/b-GGUF"),
    "CPUs beside Intel": ("deployed-beside-intel.yaml", INTEL, "hf://org/b-GGUF --accelerator-memory=16Gi"),
    "CPUs beside a declared Arc": (
        "deployed-beside-intel.yaml",
        declaring("16Gi", INTEL),
        "hf://org/b-GGUF --accelerator-memory=16Gi",
    ),
    "llama.cpp on a slice": ("deployed-on-slices.yaml", SLICED, "hf://org/b-GGUF"),
    "llama.cpp on a declared card": ("deployed-on-slices.yaml", declaring("40Gi", SLICED), "hf://org/b-GGUF"),
    "vLLM on a declared card": ("deployed-on-slices.yaml", declaring("40Gi", SLICED), "hf://org/a"),
}
each_case = pytest.mark.parametrize(("file", "machine", "command"), CASES.values(), ids=CASES)


@pytest.fixture(autouse=True)
def hub(deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: gguf() if "GGUF" in uri else checkpoint())


def engines(api: Store) -> list[object]:
    """Collect what decides the engines' Pods."""
    specs = [service["spec"] for service in api.collections[OWN_SERVICES]]
    own = [(spec["runtime"], spec["resources"], spec["cache"]) for spec in specs]
    return copy.deepcopy([own, api.collections[RUNTIMES]])


def test_a_file_with_copies_and_a_list_of_gpus_changes_nothing(api: Store, deploy: Deploy) -> None:
    hold_only(api, RELEASE / "deployed.yaml")
    api.collections[NODES] = CARDS
    done = deploy("--prune", uri=str(RELEASE / "deployed-models.yaml"))
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "unchanged: chat, code, plain" in done.stdout


def test_a_new_idle_time_in_the_file_restarts_no_engine(api: Store, apply: Deploy, tmp_path: Path) -> None:
    hold_only(api, RELEASE / "deployed.yaml")
    api.collections[NODES] = CARDS
    before = engines(api)
    (tmp_path / "keys.txt").write_bytes((RELEASE / "keys.txt").read_bytes())
    apply("defaults: {sleepAfter: 3h}\n" + (RELEASE / "deployed-models.yaml").read_text())
    assert len(api.writes) == len(api.collections[OWN_SERVICES])
    assert engines(api) == before


@each_case
def test_the_same_command_changes_nothing(
    api: Store, deploy: Deploy, file: str, machine: Object, command: str
) -> None:
    hold_only(api, RELEASE / file)
    api.collections[NODES] = [machine]
    uri, *words = command.split()
    done = deploy(*words, uri=uri)
    assert (done.exit_code, api.writes) == (0, []), done.output
    assert "already deployed" in done.stdout


@each_case
def test_a_new_idle_time_restarts_no_engine(
    api: Store, deploy: Deploy, file: str, machine: Object, command: str
) -> None:
    hold_only(api, RELEASE / file)
    api.collections[NODES] = [machine]
    before = engines(api)
    uri, *words = command.split()
    done = deploy(*words, "--sleep-after=3h", uri=uri)
    assert (done.exit_code, len(api.writes)) == (0, 1), done.output
    assert engines(api) == before


@each_case
def test_a_new_context_keeps_the_device(
    api: Store, deploy: Deploy, file: str, machine: Object, command: str
) -> None:
    def devices() -> list[object]:
        runtimes = {each["metadata"]["name"]: each["spec"] for each in api.collections[RUNTIMES]}
        used = [runtimes[each["spec"]["runtime"]["name"]] for each in api.collections[OWN_SERVICES]]
        return copy.deepcopy([(spec["vendor"], spec.get("accelerator")) for spec in used])

    hold_only(api, RELEASE / file)
    api.collections[NODES] = [machine]
    before = devices()
    uri, *words = command.split()
    done = deploy(*words, "--context-length=4096", uri=uri)
    assert (done.exit_code, bool(api.writes)) == (0, True), done.output
    assert devices() == before
