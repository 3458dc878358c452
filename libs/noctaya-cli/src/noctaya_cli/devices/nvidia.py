"""NVIDIA's GPUs and MIG slices, from nvidia-smi.

A card's id is its number in nvidia-smi, whatever the user's CUDA_VISIBLE_DEVICES calls the card.
"""

import contextlib
import re
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Device

from noctaya_cli.devices.host import HostMemory
from noctaya_cli.devices.products import find_product, memory_by_name, parse_version
from noctaya_cli.devices.tools import Tools, number, printable
from noctaya_cli.devices.visibility import (
    BUS_ORDER,
    ORDER_VARIABLE,
    VARIABLES,
    are_alike,
    largest_first,
    unlisted,
    visible_names,
)

BOARD_NAME: Final = Path("/proc/device-tree/model")
_FIELDS: Final = ("index", "memory.total", "memory.free", "uuid", "driver_version")
_NEWER_FIELDS: Final = ("mig.mode.current", "compute_cap")
"""An old driver refuses the whole query for a field that it doesn't know. The newest is last."""
_VARIABLE: Final = VARIABLES[Vendor.NVIDIA]
_SLICE: Final = re.compile(r"\s+MIG (\S{1,30}) +Device +\d+: \(UUID: (MIG-[\w/-]{1,80})\)", re.ASCII)
_CUDA_UUIDS: Final = """
import ctypes, uuid
cuda, device, found = ctypes.CDLL("libcuda.so.1"), ctypes.c_int(), ctypes.create_string_buffer(16)
index, failed = 0, cuda.cuInit(0)
while not (failed or cuda.cuDeviceGet(ctypes.byref(device), index) or cuda.cuDeviceGetUuid(found, device)):
    print(f"GPU-{uuid.UUID(bytes=found.raw)}")
    index += 1
"""
"""Prints the cards that CUDA shows to a process. It creates no context, so it takes no GPU memory."""

_Row = Mapping[str, str]


def find_nvidia(tools: Tools, host: HostMemory, notes: list[str]) -> list[Device] | None:
    """The visible devices; None if the machine has none. Adds to `notes` what is uncertain."""
    rows = _query(tools) or _jetson()
    if not rows:
        return None
    cards = [_card(row, host) for row in rows]
    mask = tools.environment.get(_VARIABLE)
    sliced = {row["index"] for row in rows if row.get("mig.mode.current") == "Enabled"}
    slices = _slices(tools.output("nvidia-smi -L"), cards) if sliced or "MIG-" in (mask or "") else {}
    if mask is None:
        if empty := sorted(sliced - slices.keys()):
            notes.append(f"GPU {', '.join(empty)} is in MIG mode, and nvidia-smi -L lists no slice of it")
        whole = [card for card in cards if card.id not in sliced]
        return largest_first([*whole, *(each for found in slices.values() for each in found)])
    # By its own name, a card in MIG mode gives a process its first slice.
    cards = [replace(slices[card.id][0], id=card.id) if card.id in slices else card for card in cards]
    by_uuid = {row.get("uuid", ""): card for row, card in zip(rows, cards, strict=True)}
    by_uuid |= {each.id: each for found in slices.values() for each in found}
    names = visible_names(mask)
    in_bus_order = tools.environment.get(ORDER_VARIABLE) == BUS_ORDER
    if any(map(str.isdecimal, names)) and not in_bus_order and not are_alike(cards):
        # CUDA numbers the card first that it takes for the fastest, by a rule that is not published.
        asked = tools.output_of([sys.executable, "-I", "-S", "-c", _CUDA_UUIDS]).split()
        if asked and by_uuid.keys() >= {*asked}:
            names = asked
        else:
            by_size = sorted(cards, key=lambda card: (card.memory, card.capability), reverse=True)
            numbers = {str(index): card.id for index, card in enumerate(by_size)}
            names = [numbers.get(name, name) for name in names]
            notes.append(
                f"the GPUs differ and CUDA can't be asked for their order, so {_VARIABLE} is taken to count "
                f"from the largest; set {ORDER_VARIABLE}={BUS_ORDER} to use the numbers of nvidia-smi"
            )
    found = (_named(name, cards, by_uuid) for name in names)
    return list({device.id: device for device in found if device is not None}.values())


def card_uuids(environment: Mapping[str, str]) -> dict[str, str]:
    """Read the UUID of each card, by its id. A card in MIG mode is left out, as engines get its slices."""
    return {
        row["index"]: row["uuid"]
        for row in _query(Tools(environment))
        if row.get("uuid", "").startswith("GPU-") and row.get("mig.mode.current") != "Enabled"
    }


def is_slice(device: Device) -> bool:
    """Whether it is a MIG slice, of which an engine can use only one."""
    return device.id.startswith("MIG-") or re.search(r"\bMIG\b", device.product) is not None


def _query(tools: Tools) -> list[_Row]:
    for count in range(len(_NEWER_FIELDS), -1, -1):
        fields = (*_FIELDS, *_NEWER_FIELDS[:count], "name")  # last, as it may hold a comma
        command = f"nvidia-smi --query-gpu={','.join(fields)} --format=csv,noheader,nounits"
        if lines := tools.devices_in(tools.output(command), r"^\d{1,4},.*", command=command):
            values = (map(str.strip, line.split(",", len(fields) - 1)) for line in lines)
            return [dict(zip(fields, each, strict=False)) for each in values]
    return []


def _jetson() -> list[_Row]:
    """JetPack 5 and older have no nvidia-smi."""
    with contextlib.suppress(OSError):
        name = BOARD_NAME.read_text(errors="replace")
        if "NVIDIA" in name and find_product(name).shares_host_memory:
            return [{"index": "0", "name": name}]
    return []


def _card(row: _Row, host: HostMemory) -> Device:
    name = printable(row.get("name", "")).replace("[N/A]", "")
    product, memory = find_product(name), number(row.get("memory.total", "")) << 20
    # An integrated GPU that is not in the table yet has no memory to report.
    unreported = row.get("memory.total") in {"[N/A]", "[Not Supported]"} and name and not product.pattern
    shared = product.shares_host_memory or bool(unreported and row.get("mig.mode.current") != "Enabled")
    free = row.get("memory.free", "")
    # At least one byte, since zero stands for unknown.
    free_on_card = max(1, min(memory, number(free) << 20)) if free.isdecimal() else 0
    return Device(
        vendor=Vendor.NVIDIA,
        id=row["index"],
        product=name,
        memory=host.total if shared else memory or memory_by_name(name),
        free_memory=host.free if shared else free_on_card,
        shares_host_memory=shared,
        capability=parse_version(row.get("compute_cap", "")) or product.capability,
        driver=parse_version(row.get("driver_version", "")),
    )


def _slices(listing: str, cards: Sequence[Device]) -> dict[str, list[Device]]:
    """The slices in the output of `nvidia-smi -L`, by the id of their card."""
    known, card = {each.id: each for each in cards}, None
    slices: dict[str, list[Device]] = {}
    for line in listing.splitlines():
        if found := re.match(r"GPU (\d+):", line):
            card = known.get(found[1])
        elif card is not None and (found := _SLICE.match(line)):
            product, memory = f"{card.product} MIG {printable(found[1])}", memory_by_name(found[1])
            each = replace(card, id=found[2], product=product, memory=memory, free_memory=0)
            slices.setdefault(card.id, []).append(each)
    return slices


def _named(name: str, cards: Sequence[Device], by_uuid: Mapping[str, Device]) -> Device | None:
    """The device for an entry of the mask: a number, a UUID or the start of one."""
    if name.isdecimal():
        return next((card for card in cards if card.id == name), None)
    matches = [device for uuid, device in by_uuid.items() if uuid.lower().startswith(name.lower())]
    if len(matches) == 1:
        return matches[0]
    if name.startswith("MIG-"):  # listing slices takes a right that using one does not
        card = unlisted(cards, name)
        return replace(card, product=f"{card.product} MIG".strip(), memory=0, free_memory=0)
    return None if any(uuid.startswith("GPU-") for uuid in by_uuid) else unlisted(cards, name)
