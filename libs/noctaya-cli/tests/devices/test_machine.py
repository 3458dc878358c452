"""The cards and the memory of a machine, from stand-ins that print what the vendors' tools print."""

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import psutil
import pytest
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.devices import host, nvidia, tools
from noctaya_cli.devices.visibility import interchangeable
from noctaya_cli.errors import OptionError
from noctaya_cli.local.replicas.accelerators import Accelerators, Share
from noctaya_cli.machine.hardware import Hardware, detect_hardware
from noctaya_core.engine.description import Device

MIB, GIB = 1 << 20, 1 << 30
NVIDIA_SMI = """
import sys
if sys.argv[1] == "-L":
    sys.exit(print(LISTING))
fields = sys.argv[1].partition("=")[2].split(",")
for field in set(fields) & set(UNKNOWN):
    print(f'Field "{field}" is not a valid field to query.')
    sys.exit(2)
for index, card in enumerate(CARDS):
    known = {"index": index, "uuid": f"GPU-{index}abc-def", "driver_version": "580.65.06", **card}
    print(", ".join(str(known.get(field, "[N/A]")) for field in fields))
"""
RTX_4090 = {
    "name": "NVIDIA GeForce RTX 4090",
    "compute_cap": 8.9,
    "memory.total": 24564,
    "memory.free": 23540,
}
T400 = {"name": "NVIDIA T400 4GB", "compute_cap": 7.5, "memory.total": 4096, "memory.free": 3496}
SLICED = {"name": "NVIDIA H100 80GB HBM3", "compute_cap": 9.0, "mig.mode.current": "Enabled"}
SLICES = """GPU 0: NVIDIA H100 80GB HBM3 (UUID: GPU-0abc-def)
  MIG 1g.10gb     Device  0: (UUID: MIG-11-aa)
  MIG 3g.40gb     Device  1: (UUID: MIG-33-bb)"""


@dataclass
class Machine:
    """A PATH that has only what a test installs, and 64 GiB of RAM."""

    folder: Path

    def install(self, tool: str, script: str, interpreter: str = "/bin/sh") -> None:
        (self.folder / tool).write_text(f"#!{interpreter}\n{script}\n")
        (self.folder / tool).chmod(0o755)

    def nvidia(self, *cards: object, unknown: tuple[str, ...] = (), listing: str = "") -> None:
        values = f"CARDS, UNKNOWN, LISTING = {(cards, unknown, listing)!r}"
        self.install("nvidia-smi", values + NVIDIA_SMI, f"{sys.executable} -IS")

    def answers(self, tool: str, outputs: dict[str, str]) -> None:
        cases = "".join(f"'{words}') printf %s '{text}';;\n" for words, text in outputs.items())
        self.install(tool, f'case "$*" in\n{cases}*) exit 2;;\nesac')

    def detect(self, *, standby: bool = False, **variables: str) -> Hardware:
        environment = {"PATH": str(self.folder), "NOCTAYA_HOST_MEMORY": "64Gi", **variables}
        return detect_hardware(environment, standby=standby)

    def sizes(self, **variables: str) -> list[tuple[str, int]]:
        return [(card.id, card.memory >> 20) for card in self.detect(standby=False, **variables).cards]


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.setattr("platform.system", lambda: "Linux")
    monkeypatch.setattr(nvidia, "BOARD_NAME", tmp_path / "model")
    monkeypatch.setattr(tools, "WSL_PROGRAMS", str(tmp_path / "wsl"))
    return Machine(tmp_path)


def test_each_card_has_its_own_description_and_the_largest_comes_first(machine: Machine) -> None:
    machine.nvidia(T400, RTX_4090)
    found = machine.detect()
    assert found.cards[0] == Device(
        vendor=Vendor.NVIDIA,
        id="1",
        product="NVIDIA GeForce RTX 4090",
        memory=24564 * MIB,
        free_memory=23540 * MIB,
        capability=(8, 9),
        driver=(580, 65, 6),
    )
    assert (found.cards[1].memory, found.devices, found.notes) == (4 * GIB, {Vendor.NVIDIA: ("1", "0")}, ())


RTX_3090 = {"name": "NVIDIA GeForce RTX 3090", "compute_cap": 8.6, "memory.total": 24576}
RTX_4070 = {"name": "NVIDIA GeForce RTX 4070", "compute_cap": 8.9, "memory.total": 12282}


@pytest.mark.parametrize("mask", [None, "0,1", "1,0", "GPU-1a,GPU-0a"])
@pytest.mark.parametrize(
    ("command", "name"),
    [("llama-server", "GPU-1abc-def"), ("exec ollama serve", "GPU-1abc-def"), ("vllm serve", "1")],
)
def test_an_engine_gets_the_card_that_was_planned_whatever_order_cuda_prefers(
    machine: Machine, mask: str | None, command: str, name: str
) -> None:
    machine.nvidia(RTX_4070, RTX_3090)
    variables = {} if mask is None else {"CUDA_VISIBLE_DEVICES": mask}
    found = machine.detect(standby=False, **variables)
    pool = Accelerators(2, environment={"PATH": str(machine.folder), **variables}, devices=found.devices)
    large = pool.among([max(found.cards, key=lambda card: card.memory).id], "nvidia")
    _, given = Share(accelerators=pool, amount=1, vendor="nvidia").take(large, words=[command])
    assert given == {"CUDA_VISIBLE_DEVICES": name, "CUDA_DEVICE_ORDER": "PCI_BUS_ID"}
    assert pool.uuid(min(large), "nvidia") == "GPU-1abc-def"


def test_the_numbers_in_a_models_own_mask_keep_their_meaning() -> None:
    pool = Accelerators(2, environment={}, devices={Vendor.NVIDIA: ("1", "0")})
    _, given = Share(accelerators=pool, amount=1, vendor="nvidia").take(own=["CUDA_VISIBLE_DEVICES"])
    assert "CUDA_DEVICE_ORDER" not in given


def test_a_mask_names_cards_by_uuid_or_in_cudas_order(machine: Machine) -> None:
    machine.nvidia(T400, RTX_4090)
    assert machine.sizes(CUDA_VISIBLE_DEVICES="GPU-0a,GPU-1abc-def,GPU-7,GPU-0") == [
        ("0", 4096),
        ("1", 24564),
    ]
    assert machine.sizes(CUDA_VISIBLE_DEVICES="0", CUDA_DEVICE_ORDER="PCI_BUS_ID") == [("0", 4096)]
    assert machine.detect(CUDA_VISIBLE_DEVICES="0", standby=True).memory == 4 * GIB
    guessed = machine.detect(CUDA_VISIBLE_DEVICES="0")
    assert (guessed.cards[0].id, "CUDA_DEVICE_ORDER=PCI_BUS_ID" in guessed.notes[0]) == ("1", True)


LIBCUDA = """
#include <string.h>
static int ready;
int cuInit(unsigned flags) { ready = 1; return 0; }
int cuDeviceGet(int *device, int ordinal) { *device = 7; return !ready ? 3 : ordinal ? 101 : 0; }
int cuDeviceGetUuid(char *uuid, int device) { memset(uuid, 0x11, 16); return device == 7 ? 0 : 101; }
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux" or not shutil.which("cc"), reason="needs Linux and a C compiler")
def test_cuda_is_asked_which_card_a_number_means(machine: Machine) -> None:
    library = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", str(machine.folder / "libcuda.so.1")]
    subprocess.run(library, input=LIBCUDA, text=True, check=True)
    machine.nvidia(RTX_3090, RTX_4070 | {"uuid": "GPU-11111111-1111-1111-1111-111111111111"})
    libraries = f"{machine.folder}:{os.environ.get('LD_LIBRARY_PATH', '')}"
    found = machine.detect(CUDA_VISIBLE_DEVICES="0", LD_LIBRARY_PATH=libraries)
    assert ([(card.id, card.memory >> 20) for card in found.cards], found.notes) == ([("1", 12282)], ())


@pytest.mark.parametrize("unknown", [("compute_cap",), ("compute_cap", "mig.mode.current")])
def test_an_old_driver_is_asked_for_less(machine: Machine, unknown: tuple[str, ...]) -> None:
    card = {"name": "Tesla V100-SXM2-32GB", "memory.total": 32510, "driver_version": "440.33.01"}
    machine.nvidia(card, unknown=unknown)
    found = machine.detect()
    (v100,) = found.cards
    assert (v100.capability, v100.driver, v100.free_memory, found.notes) == ((7, 0), (440, 33, 1), 0, ())


def test_a_full_card_is_not_taken_for_one_whose_use_is_unknown(machine: Machine) -> None:
    machine.nvidia(RTX_4090 | {"memory.free": 0})
    assert 0 < machine.detect().cards[0].free_memory < MIB


def test_mig_slices_count_with_their_own_memory(machine: Machine) -> None:
    machine.nvidia(SLICED, listing=SLICES)
    large, small = 40 * 10**9 >> 20, 10**10 >> 20
    assert machine.sizes() == [("MIG-33-bb", large), ("MIG-11-aa", small)]
    assert machine.sizes(CUDA_VISIBLE_DEVICES="MIG-11-aa,MIG-x") == [("MIG-11-aa", small), ("MIG-x", 0)]
    (first,) = machine.detect(CUDA_VISIBLE_DEVICES="0").cards
    assert (first.memory, nvidia.is_slice(first), first.shares_host_memory) == (10**10, True, False)
    machine.nvidia(SLICED)
    assert "lists no slice" in machine.detect().notes[0]


@pytest.mark.parametrize(
    ("name", "shared"),
    [("NVIDIA GB10", True), ("Orin (nvgpu)", True), ("NVIDIA Unheard-of", True), ("NVIDIA L4", False)],
)
def test_a_gpu_without_memory_of_its_own_has_the_hosts(machine: Machine, name: str, *, shared: bool) -> None:
    machine.nvidia({"name": name})
    (card,) = machine.detect().cards
    assert (card.shares_host_memory, card.memory) == (shared, 64 * GIB if shared else 24 * 10**9)


def test_a_jetson_without_the_tool_and_wsl_without_its_path(machine: Machine) -> None:
    (machine.folder / "model").write_text("NVIDIA Jetson AGX Orin Developer Kit\0")
    (card,) = machine.detect().cards
    assert (card.capability, card.shares_host_memory) == ((8, 7), True)
    (machine.folder / "wsl").mkdir()
    Machine(machine.folder / "wsl").nvidia(RTX_4090)
    assert machine.sizes() == [("0", 24564)]


@pytest.mark.parametrize(("ram", "usable"), [("24Gi", 16), ("64Gi", 48)])
def test_apple_silicon_may_use_a_part_of_the_memory(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, ram: str, usable: int
) -> None:
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    monkeypatch.setattr("platform.machine", lambda: "arm64")
    (card,) = machine.detect(NOCTAYA_HOST_MEMORY=ram).cards
    assert (card.memory, card.shares_host_memory) == (usable * GIB, True)


def amd_smi(*cards: tuple[str, str, int, int, int]) -> dict[str, str]:
    """The outputs for cards of a name, a target, a node, and MiB of VRAM and GTT. 100 of each are used."""
    texts = ["", "", ""]
    for index, (name, gfx, node, vram, gtt) in enumerate(cards):
        texts[0] += f"GPU: {index}\n    BDF: 0000:0{index}:00.0\n    NODE_ID: {node}\n\n"
        texts[1] += (
            f"GPU: {index}\n    ASIC:\n        MARKET_NAME: {name}\n        TARGET_GRAPHICS_VERSION: {gfx}\n"
            "    DRIVER:\n        NAME: amdgpu\n        VERSION: 6.12.12\n\n"
        )
        texts[2] += (
            f"GPU: {index}\n    MEM_USAGE:\n        TOTAL_VRAM: {vram} MB\n        USED_VRAM: 100 MB\n"
            f"        TOTAL_VISIBLE_VRAM: 256 MB\n        TOTAL_GTT: {gtt} MB\n        USED_GTT: 100 MB\n\n"
        )
    return dict(zip(("list", "static --asic --driver", "metric --mem-usage"), texts, strict=True))


def rocm_smi(*cards: tuple[str, str, int, int, int]) -> dict[str, str]:
    """The same for rocm-smi."""
    title = "===== ROCm System Management Interface =====\n"
    texts = [title, f"{title}Driver version: 6.12.12\n", title]
    for index, (name, gfx, node, vram, gtt) in enumerate(cards):
        start = f"GPU[{index}]\t\t:"
        texts[0] += f"{start} Device Name: \t\tN/A\n{start} Device ID: \t\t0x744c\n"
        texts[1] += (
            f"{start} Card Series: \t\t{name}\n{start} Node ID: \t\t{node}\n{start} GFX Version: \t\t{gfx}\n"
        )
        for pool, size in (("VRAM", vram), ("GTT", gtt)):
            texts[2] += f"{start} {pool} Total Memory (B): {size * MIB}\n"
            texts[2] += f"{start} {pool} Total Used Memory (B): {100 * MIB}\n"
    words = ("--showid", "--showproductname --showdriverversion", "--showmeminfo vram gtt")
    return dict(zip(words, texts, strict=True))


@pytest.mark.parametrize("tool", ["amd-smi", "rocm-smi"])
def test_amds_cards_are_numbered_as_hip_does_and_an_apu_has_its_larger_pool(
    machine: Machine, tool: str
) -> None:
    outputs = amd_smi if tool == "amd-smi" else rocm_smi
    integrated = ("AMD Radeon Graphics", "gfx1036", 1, 512, 32_000)
    machine.answers(tool, outputs(("Radeon RX 7800 XT", "gfx1101", 2, 16_368, 32_000), integrated))
    card, apu = machine.detect().cards
    assert card == Device(
        vendor=Vendor.AMD,
        id="1",
        product="Radeon RX 7800 XT",
        memory=16_368 * MIB,
        free_memory=16_268 * MIB,
        gfx="gfx1101",
        driver=(6, 12, 12),
    )
    assert (apu.id, apu.memory, apu.shares_host_memory) == ("0", 32_000 * MIB, True)
    assert machine.sizes(ROCR_VISIBLE_DEVICES="1") == [("0", 16_368)]
    assert (
        machine.sizes(CUDA_VISIBLE_DEVICES="1") == machine.sizes(HIP_VISIBLE_DEVICES="1") == [("1", 16_368)]
    )
    for vram, gtt, usable in ((98_304, 15_862, 98_304), (512, 126_976, 65_536)):
        machine.answers(tool, outputs(("AMD Radeon Graphics", "gfx1151", 1, vram, gtt)))
        assert machine.sizes() == [("0", usable)]


@pytest.mark.parametrize(
    ("script", "said"),
    [
        (
            "printf 'Failed to initialize NVML\\033[2J'; exit 18",
            "exit code 18 (Failed to initialize NVML[2J)",
        ),
        ("printf '\\377\\376 ?,,,'", "lists no device"),
        (f"echo 0, 1; {sys.executable} -ISc 'import signal; signal.pause()'", "gave no answer"),
    ],
)
def test_a_broken_tool_costs_a_note(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, script: str, said: str
) -> None:
    if "pause" in script:
        monkeypatch.setattr(tools, "TIMEOUT", 0.1)
    machine.install("nvidia-smi", script)
    found = machine.detect()
    (note,) = found.notes
    assert (found.vendor, said in note) == (Vendor.CPU, True)


def test_nonsense_in_a_row_is_unknown_and_a_leftover_tool_gets_no_note(machine: Machine) -> None:
    machine.nvidia({"memory.total": "9" * 5000, "memory.free": "²", "compute_cap": "x", "name": "a, b"})
    machine.install("rocm-smi", "exit 1")
    found = machine.detect()
    assert (found.cards[0].memory, found.cards[0].capability, found.cards[0].product) == (0, (), "a, b")
    assert found.notes == ()


def test_host_memory_is_the_stated_one_or_within_the_cgroups_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host, "memory_limit", lambda: None)
    assert host.host_memory({}).total == psutil.virtual_memory().total
    monkeypatch.setattr(host, "memory_limit", lambda: 100 * MIB)
    assert host.host_memory({"NOCTAYA_HOST_MEMORY": ""}).total == 100 * MIB
    monkeypatch.setenv("NOCTAYA_HOST_MEMORY", "100GB")
    assert host.host_memory(os.environ).total == 100 * 10**9


@pytest.mark.parametrize("value", ["lots", "32", "-4Gi", "1e99"])
def test_a_bad_host_memory_is_named(value: str) -> None:
    with pytest.raises(OptionError, match=f"NOCTAYA_HOST_MEMORY='{value}': expected a size with a unit"):
        host.host_memory({"NOCTAYA_HOST_MEMORY": value})


def test_a_model_may_use_other_cards_only_if_they_are_as_good() -> None:
    large = Device(vendor=Vendor.NVIDIA, id="0", product="large", memory=24 * GIB, capability=(8, 9))
    desktop, busy = replace(large, id="1", free_memory=23 * GIB), replace(large, id="2", free_memory=GIB)
    small = replace(large, id="3", product="small", memory=4 * GIB, capability=(7, 5))
    old = replace(large, id="4", product="old", capability=(6, 1))
    cards = [large, desktop, busy, small, old]
    assert interchangeable([large], cards) == {"0", "1"}
    assert interchangeable([small], cards) == {"0", "1", "3"}
    assert interchangeable([large, small], cards) == {"0", "3"}
    assert not interchangeable([large], [large, desktop])
