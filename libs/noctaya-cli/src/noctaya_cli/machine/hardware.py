"""The accelerators and the memory of this machine, as the vendors' tools and the environment report them."""

import glob
import os
import platform
import shutil
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build, Device

from noctaya_cli.devices.amd import find_amd, kernel_cards
from noctaya_cli.devices.host import HostMemory, host_memory
from noctaya_cli.devices.nvidia import find_nvidia
from noctaya_cli.devices.tools import WSL_PROGRAMS, Tools
from noctaya_cli.devices.visibility import (
    BUS_ORDER,
    ORDER_VARIABLE,
    ROCR_VARIABLE,
    VARIABLES,
    is_engines_name,
    largest_first,
    numbered,
    select,
    visible_names,
)
from noctaya_cli.machine.answers import program_files
from noctaya_cli.machine.builds import find_command, installed_build, usable_cards
from noctaya_cli.models.engines import GGUF_FAMILIES

APPLE_SILICON: Final = "Apple silicon"
_LISTINGS: Final = {
    # Columns: NPU, chip, logical ID, name. A card's controller has no logical ID.
    Vendor.ASCEND: ("npu-smi info -m", r"^[ \t]*\d+[ \t]+\d+[ \t]+(\d+)\s"),
    Vendor.INTEL: ("xpu-smi discovery --json", r'"device_id": *(\d+)'),
}
"""Tools whose devices are only counted, each with the pattern of a device's number."""
_MASKS: Final = (*VARIABLES.values(), ROCR_VARIABLE)
_NAMES: Final = {
    Vendor.NVIDIA: ("NVIDIA GPU", "nvidia-smi"),
    Vendor.AMD: ("AMD GPU", "amd-smi"),
    Vendor.ASCEND: ("Ascend NPU", "npu-smi"),
    Vendor.INTEL: ("Intel GPU", "xpu-smi"),
}
"""What each vendor's device and tool are called."""
DEVICE_FILES: Final = ("/dev/dri/renderD*", "/dev/nvidia*", "/dev/kfd", "/dev/dxg", "/dev/davinci*")


@dataclass(frozen=True, slots=True, kw_only=True)
class Hardware:
    """What engines can run on. Without accelerators the machine's own memory counts as one."""

    vendor: Vendor = Vendor.CPU
    count: int = 1
    memory: int = 0
    """Bytes of the smallest accelerator, or of the machine; 0 if unknown."""
    description: str = "the CPU"
    devices: Mapping[Vendor, tuple[str, ...]] = field(default_factory=dict)
    """The visible accelerators of each vendor whose tool found any, as its variable names them."""
    cards: tuple[Device, ...] = ()
    """The `count` accelerators, in the order of `devices`: the mask's, or else the largest first.

    Empty on CPUs. Apple silicon is one device of the vendor `cpu`, with the memory that Metal may use.
    """
    host_memory: int = 0
    notes: tuple[str, ...] = ()
    """Sentences for the user on tools that failed."""


def detect_hardware(
    environment: Mapping[str, str],
    *,
    standby: bool = False,
    asks_engine: bool = True,
    own_builds: Callable[[], Iterable[Build]] = tuple,
) -> Hardware:
    """Find the visible accelerators of the first vendor that has any. Raises OptionError.

    In a run with `standby`, engines number NVIDIA's cards as nvidia-smi does.
    With `asks_engine`, the engines' cards count where no vendor's tool finds any: Vulkan needs no tool.
    `own_builds` yields the builds of llama.cpp that models name, which are asked last.
    """
    if standby:
        environment = {**environment, ORDER_VARIABLE: BUS_ORDER}
    host, tools, notes = host_memory(environment), Tools(environment), list[str]()
    found = {
        Vendor.NVIDIA: find_nvidia(tools, host, notes),
        Vendor.AMD: find_amd(tools, host),
        **{vendor: _counted_only(vendor, tools) for vendor in _LISTINGS},
    }
    is_apple_silicon = (platform.system(), platform.machine()) == ("Darwin", "arm64")
    if asks_engine and not is_apple_silicon and all(cards is None for cards in found.values()):
        found |= (
            _listed_cards(installed_build(Family.LLAMACPP, environment))
            or _ollamas_cards(environment)
            or next(filter(None, map(_listed_cards, own_builds())), {})
        )
    notes += _tool_notes(tools, found)
    visible = {vendor: cards for vendor, cards in found.items() if cards is not None}
    limits = [len(visible_names(environment[name])) for name in _MASKS if name in environment]
    cards = next(filter(None, (each[: min([len(each), *limits])] for each in visible.values())), [])
    if cards:
        vendor, memory = cards[0].vendor, min(card.memory for card in cards)
        description = _counted(vendor, len(cards))
    elif is_apple_silicon:
        vendor, memory, description = Vendor.CPU, host.total, APPLE_SILICON
        build = installed_build(Family.LLAMACPP, environment) if asks_engine else Build()
        cards = [_apple_silicon(host, build)]
    else:
        vendor, memory, description = Vendor.CPU, host.total, "the CPU"
    return Hardware(
        vendor=vendor,
        count=len(cards) or 1,
        memory=memory,
        description=description,
        devices={owner: tuple(card.id for card in each) for owner, each in visible.items()},
        cards=tuple(cards),
        host_memory=host.total,
        notes=tuple(notes),
    )


def accelerator_signs(environment: Mapping[str, str]) -> tuple[object, ...] | None:
    """List what must change before a machine without accelerators can have any.

    Empty if the kernel offers no device, and None if there is a vendor's tool, which alone can tell.
    """
    path = environment.get("PATH", "")
    tools = (*(tool for _, tool in _NAMES.values()), "rocm-smi")
    if any(shutil.which(tool, path=os.pathsep.join((path, WSL_PROGRAMS))) for tool in tools):
        return None
    files = sorted(file for pattern in DEVICE_FILES for file in glob.glob(pattern))  # noqa: PTH207
    if not files:
        return ()
    programs = (each for family in GGUF_FAMILIES for each in find_command(family, path)[:1])
    return (
        *((file, os.access(file, os.W_OK)) for file in files),
        *(program_files(Path(each)) for each in programs),
    )


def describe_shortage(vendor: Vendor, devices: tuple[str, ...] | None, *, asked: int, used: int) -> str:
    """What a run does about `--accelerators` beyond the vendor's `devices`; empty if there are enough.

    `devices` is None if no tool found any. `used` is the number that the run works with.
    """
    (label, tool), variable = _NAMES[vendor], VARIABLES[vendor]
    if devices is None:
        if asked <= 1:
            return ""
        return (
            f"--accelerators {asked} can't be checked, as {tool} is missing or finds nothing: engines get "
            f"the first {asked} devices in {variable}, whether they exist or not"
        )
    if not devices:
        return f"no {label} is visible, so engines get none; check {variable}"
    if asked <= len(devices):
        return ""
    it = "it" if len(devices) == 1 else "them"
    found = f"--accelerators {asked}, but this run has only {_counted(vendor, len(devices))}"
    if used < asked:
        return f"{found}: models take turns on {it}, as each engine claims most of the memory"
    return (
        f"{found}: up to {asked} models share {it}, and must fit into the memory together. "
        f"With --accelerators {len(devices)} they take turns"
    )


def _counted_only(vendor: Vendor, tools: Tools) -> list[Device] | None:
    command, pattern = _LISTINGS[vendor]
    numbers = tools.devices_in(tools.output(command), pattern, command=command)
    cards = numbered([Device(vendor=vendor)] * len(numbers))
    if not cards or (mask := tools.environment.get(VARIABLES[vendor])) is None:
        return cards or None
    if vendor is Vendor.INTEL:  # the mask may name tiles, which the tool does not list
        return [Device(vendor=vendor, id=name) for name in visible_names(mask)]
    return select(cards, visible_names(mask))


def _listed_cards(build: Build) -> dict[Vendor, list[Device]]:
    """Choose the engine's best card and its like. A card may be listed once for each back end."""
    listed = largest_first(build.devices or ())
    cards = [each for each in listed if each.vendor is not Vendor.CPU and is_engines_name(each.id)]
    if not cards:
        return {}
    best = min(cards, key=lambda each: (each.shares_host_memory, each.is_vulkan))
    kind = attrgetter("vendor", "shares_host_memory", "is_vulkan")
    return {best.vendor: [each for each in cards if kind(each) == kind(best)]}


def _ollamas_cards(environment: Mapping[str, str]) -> dict[Vendor, list[Device]]:
    """Take AMD's cards from the kernel if Ollama can use them, since Ollama lists no devices."""
    if not (cards := kernel_cards()) or not (build := installed_build(Family.OLLAMA, environment)).version:
        return {}
    return {Vendor.AMD: cards} if usable_cards(Family.OLLAMA, build, cards) else {}


def _tool_notes(tools: Tools, found: Mapping[Vendor, list[Device] | None]) -> list[str]:
    """Notes on failed tools. A leftover tool of another vendor gets none beside accelerators that work."""
    if not any(found.values()):
        return [f"{tool} {problem}, so its devices are not used" for tool, problem in tools.problems.items()]
    owners = {tool: vendor for vendor, (_, tool) in _NAMES.items()} | {"rocm-smi": Vendor.AMD}
    return [
        f"{tool} {problem}"
        for tool, problem in tools.problems.items()
        if tool in tools.hung or any(not card.memory for card in found[owners[tool]] or ())
    ]


def _apple_silicon(host: HostMemory, build: Build) -> Device:
    """Take Metal's limit from the engine's list, or else assume the default of older versions of macOS."""
    assumed = host.total * 3 // 4 if host.total > 32 << 30 else host.total * 2 // 3
    listed = (each.memory for each in build.devices or () if each.id.startswith(("MTL", "Metal")))
    memory = min(host.total, next(listed, 0) or assumed)
    return Device(vendor=Vendor.CPU, product=APPLE_SILICON, memory=memory, shares_host_memory=True)


def _counted(vendor: Vendor, count: int) -> str:
    return f"{count} {_NAMES[vendor][0]}{'s' if count > 1 else ''}"
