"""The accelerators in the list that llama.cpp prints. Pure."""

import re
from typing import Final

from noctaya_api._shared.engine.description import Device
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.models.devices.products import find_product
from noctaya_cli.models.devices.tools import printable

_HEADING: Final = "Available devices:"
_ROW: Final = re.compile(r" +(\w{1,30}): (.{1,200}) \((\d{1,9}) MiB, (\d{1,20}) MiB free\)\s*")
_UNIFIED: Final = re.compile(r"^ggml_vulkan: (\d{1,3}) = .{1,300}? \| uma: ([01])", re.MULTILINE)
"""In the log that many builds print before the list."""
_NO_ACCELERATOR: Final = re.compile(r"(?:BLAS|CPU|RPC|AMX)\w*:|.*(?:llvmpipe|SwiftShader)")
_VENDORS: Final = {
    Vendor.NVIDIA: re.compile(r"CUDA\d|NVIDIA|GeForce|Quadro|Tesla"),
    Vendor.AMD: re.compile(r"ROCm\d|AMD|Radeon"),
    Vendor.INTEL: re.compile(r"SYCL\d|Intel"),
    Vendor.ASCEND: re.compile(r"CANN\d"),
}
_INTEGRATED: Final = re.compile(
    r"Intel(?!.*\b(?:[AB]\d{2,3}M?|Max|Flex)\b)"
    r"|Radeon(?:\(TM\))? (?:Vega \d+ )?Graphics(?! \(RADV (?:NAVI|VEGA|GFX12))"
)
"""Integrated GPUs that the table of products lacks, since their names state no model."""


def listed_devices(text: str) -> tuple[Device, ...] | None:
    """Read the output of `--list-devices`; None if it is no such list.

    A device of any other maker, such as Apple, has the vendor `cpu`.
    """
    log, heading, rows = text.partition(_HEADING)
    lines = [
        line for line in rows.splitlines() if line.startswith(" ") and line.strip() not in {"", "(none)"}
    ]
    found = [_ROW.fullmatch(line) for line in lines if not _NO_ACCELERATOR.match(line.strip())]
    # A row in another form must not pass for the lack of a GPU.
    if not heading or (found and not any(found)):
        return None
    unified = {f"Vulkan{index}": value == "1" for index, value in _UNIFIED.findall(log + rows)}
    return tuple(_device(row, unified) for row in found if row)


def _device(row: re.Match[str], unified: dict[str, bool]) -> Device:
    name, description, memory = row[1], printable(row[2]), int(row[3]) << 20
    product = find_product(description)
    is_integrated = product.shares_host_memory or _INTEGRATED.search(description) is not None
    return Device(
        vendor=next((each for each, sign in _VENDORS.items() if sign.search(row[0])), Vendor.CPU),
        id=name,
        product=description,
        memory=memory,
        free_memory=max(1, min(memory, int(row[4]) << 20)),
        shares_host_memory=unified.get(name, is_integrated),
    )
