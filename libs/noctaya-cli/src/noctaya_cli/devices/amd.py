"""AMD's GPUs, from amd-smi or its predecessor rocm-smi, or from the kernel.

The tools' text is read, because the layout of their JSON differs between releases.
"""

import contextlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Device

from noctaya_cli.devices.host import HostMemory
from noctaya_cli.devices.products import find_product, memory_by_name, parse_version
from noctaya_cli.devices.tools import Tools, number, printable
from noctaya_cli.devices.visibility import (
    ROCR_VARIABLE,
    VARIABLES,
    largest_first,
    numbered,
    select,
    visible_names,
)

_ROUNDING: Final = 4 << 20
DRM: Final = Path("/sys/class/drm")


@dataclass(frozen=True, kw_only=True)
class _Tool:
    listing: str
    details: tuple[str, ...]
    heading: str
    """The pattern of a card's number at the start of a line."""
    unit: int
    keys: Mapping[str, str]
    """Our name for each key in the output, which is in lower case."""


_TOOLS: Final = (
    _Tool(
        listing="amd-smi list",
        details=("amd-smi static --asic --driver", "amd-smi metric --mem-usage"),
        heading=r"^GPU: *(\d{1,4})\b",
        unit=1 << 20,
        keys={
            "node_id": "node",
            "market_name": "name",
            "target_graphics_version": "gfx",
            "version": "driver",
            "driver_version": "driver",
            "total_vram": "vram",
            "used_vram": "used vram",
            "total_gtt": "gtt",
            "used_gtt": "used gtt",
        },
    ),
    _Tool(
        listing="rocm-smi --showid",
        details=("rocm-smi --showproductname --showdriverversion", "rocm-smi --showmeminfo vram gtt"),
        heading=r"^GPU\[(\d{1,4})\]\s*:",
        unit=1,
        keys={
            "node id": "node",
            "device name": "name",
            "card series": "name",
            "gfx version": "gfx",
            "driver version": "driver",
            "vram total memory (b)": "vram",
            "vram total used memory (b)": "used vram",
            "gtt total memory (b)": "gtt",
            "gtt total used memory (b)": "used gtt",
        },
    ),
)


def find_amd(tools: Tools, host: HostMemory) -> list[Device] | None:
    """The visible devices; None if the machine has none."""
    cards = next(filter(None, (_cards(tool, tools, host) for tool in _TOOLS)), None)
    if cards is None:
        return None
    environment = tools.environment
    if ROCR_VARIABLE in environment:  # HIP numbers what this one leaves
        cards = numbered(select(cards, visible_names(environment[ROCR_VARIABLE])))
    for variable in (
        VARIABLES[Vendor.AMD],
        VARIABLES[Vendor.NVIDIA],
    ):  # HIP reads the first
        if variable in environment:
            return select(cards, visible_names(environment[variable]))
    return largest_first(cards)


def kernel_cards() -> list[Device]:
    """List the cards with memory of their own under the kernel's names, such as `card1`. Needs no tool."""
    cards = []
    # The driver has this file only for cards that are not integrated.
    for sign in sorted(DRM.glob("card*/device/mem_busy_percent")):
        with contextlib.suppress(OSError, ValueError):
            memory, used = (
                int(sign.with_name(f"mem_info_vram_{each}").read_text()) for each in ("total", "used")
            )
            name, free = sign.parent.parent.name, max(1, memory - used)
            cards.append(
                Device(vendor=Vendor.AMD, id=name, product="AMD GPU", memory=memory, free_memory=free)
            )
    return largest_first(cards)


def is_integrated_by_kernel(memory: int) -> bool | None:
    """Tell whether the GPU that Vulkan lists with this memory is integrated; None if that is unclear."""
    kinds = set()
    for file in DRM.glob("card*/device/mem_info_vram_total"):
        with contextlib.suppress(OSError, ValueError):
            is_integrated = not file.with_name("mem_busy_percent").exists()
            # An integrated GPU is listed with the RAM that it may map.
            mapped = int(file.with_name("mem_info_gtt_total").read_text()) if is_integrated else 0
            if abs(int(file.read_text()) + mapped - memory) <= _ROUNDING:
                kinds.add(is_integrated)
    return kinds.pop() if len(kinds) == 1 else None


def _cards(tool: _Tool, tools: Tools, host: HostMemory) -> list[Device]:
    """The cards in HIP's order, which is that of the kernel's nodes and not always the tool's."""
    listed = tools.output(tool.listing)
    numbers = tools.devices_in(listed, tool.heading, command=tool.listing)
    if not numbers:
        return []
    facts: dict[str, dict[str, str]] = {}
    for text in (listed, *map(tools.output, tool.details)):
        card = ""  # what comes before the first card holds for all
        for line in text.splitlines():
            heading = re.match(tool.heading, line)
            card = heading[1] if heading else card
            key, _, value = line[heading.end() if heading else 0 :].partition(":")
            if (name := tool.keys.get(key.strip().lower())) and value.strip() not in {"", "N/A"}:
                facts.setdefault(card, {})[name] = printable(value)
    rows = [facts.get("", {}) | facts.get(each, {}) for each in numbers]
    if all(row.get("node", "").isdecimal() for row in rows):
        rows.sort(key=lambda row: number(row["node"]))
    return numbered([_card(row, tool.unit, host) for row in rows])


def _card(row: Mapping[str, str], unit: int, host: HostMemory) -> Device:
    name, gfx = row.get("name", ""), row.get("gfx", "")
    product = find_product(f"{name} {gfx}")
    # Besides what the firmware sets aside, an integrated GPU can map the host's RAM (GTT). ROCm uses the
    # larger of the two.
    mapped = product.shares_host_memory and number(row.get("gtt", "")) > number(row.get("vram", ""))
    pool = "gtt" if mapped else "vram"
    memory = number(row.get(pool, "")) * unit
    free = max(1, memory - number(row[f"used {pool}"]) * unit) if memory and f"used {pool}" in row else 0
    if mapped:
        memory, free = min(memory, host.total), min(free, host.free)
    return Device(
        vendor=Vendor.AMD,
        product=name,
        memory=memory or memory_by_name(name),
        free_memory=free,
        shares_host_memory=product.shares_host_memory,
        # Some releases print a part of the target in decimal, as in gfx9010 for gfx90a.
        gfx=product.gfx or (gfx if re.fullmatch("gfx[0-9a-f]{3,4}", gfx) else ""),
        driver=parse_version(row.get("driver", "")),
    )
