"""Who holds how much of each device's memory, as data, as bars and for programs. Sizes are bytes. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import cycle
from typing import Any, Final

from noctaya_cli.text.sizes import size_text

RAM: Final = "RAM"
"""The name of the host's memory as a device."""
BAR_WIDTH: Final = 30
LEAST_BAR_WIDTH: Final = 10
MOST_HOLDERS: Final = 8
"""Of one device in a terminal; further ones share a line."""
AWAKE_SIGNS: Final = "#=%@"
"""Neighbours in a bar differ without colour. All signs are ASCII, for every locale."""
STANDBY_SIGN: Final = "z"
REST_SIGN: Final = "+"
FOREIGN_SIGN: Final = "o"
FREE_SIGN: Final = "."


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A service's part of a device."""

    service: str
    size: int
    is_measured: bool = False
    is_stated: bool = False
    on_standby: bool = False
    is_unused: bool = False
    """Whether the part is only reserved, since the engine runs on the CPU."""

    @property
    def origin(self) -> str:
        """Where the size comes from, in a word."""
        if self.is_unused:
            return "unused"
        return "measured" if self.is_measured else "stated" if self.is_stated else "estimated"


@dataclass(frozen=True, slots=True, kw_only=True)
class DeviceMemory:
    """An accelerator, or the host's memory."""

    name: str
    """Such as `GPU 0` or `RAM`."""
    total: int
    foreign: int = 0
    """What other programs use."""
    holders: tuple[Holder, ...] = ()


@dataclass(frozen=True, slots=True)
class _Part:
    sign: str
    size: int
    name: str
    remark: str = ""


def amount_text(holders: Sequence[Holder]) -> str:
    """Add up parts of devices. A `~` marks a sum that was not measured, and a dash stands for none."""
    if not holders:
        return "-"
    sign = "" if all(each.is_measured for each in holders) else "~"
    return sign + size_text(sum(each.size for each in holders))


def parts_by_service(devices: Sequence[DeviceMemory]) -> dict[str, dict[str, Holder]]:
    """Sort the parts that the bars show by their service, and then by the name of their device."""
    found: dict[str, dict[str, Holder]] = {}
    for device in devices:
        for holder in _holders(device.holders):
            found.setdefault(holder.service, {})[device.name] = holder
    return found


def draw_memory(devices: Sequence[DeviceMemory], *, width: int | None, brief: bool = False) -> Iterator[str]:
    """A bar for each device, and unless `brief` a line for each of its parts."""
    if not devices:
        return
    name_width = max(len(device.name) for device in devices)
    room = BAR_WIDTH if width is None else width - name_width - 4 - max(len(_free_text(d)) for d in devices)
    cells = max(LEAST_BAR_WIDTH, min(BAR_WIDTH, room))
    for device in devices:
        parts = _parts(device, most=None if width is None else MOST_HOLDERS)
        bar = f"{device.name:<{name_width}} [{_bar(parts, total=device.total, cells=cells)}]"
        if room >= LEAST_BAR_WIDTH:
            yield f"{bar} {_free_text(device)}"
        else:
            yield from (bar, f"  {_free_text(device)}")
        if not brief:
            yield from (line for part in parts for line in _part_lines(part, width))


def memory_json(devices: Sequence[DeviceMemory]) -> list[dict[str, Any]]:
    """The same for programs, in bytes."""
    return [
        {
            "name": device.name,
            "totalBytes": device.total,
            "otherProgramsBytes": device.foreign,
            "freeBytes": _free(device),
            "holders": [{"name": each.service, **amount_json(each)} for each in _holders(device.holders)],
        }
        for device in devices
    ]


def service_memory_json(devices: Sequence[dict[str, Any]], service: str) -> list[dict[str, Any]]:
    """The devices of `memory_json`, with only one service as their holder."""
    return [
        {**device, "holders": [each for each in device["holders"] if each["name"] == service]}
        for device in devices
    ]


def amount_json(holder: Holder) -> dict[str, Any]:
    """Describe a holder's part for programs."""
    return {"bytes": holder.size, "origin": holder.origin, "onStandby": holder.on_standby}


def _free(device: DeviceMemory) -> int:
    """Negative when more is held than there is."""
    return device.total - device.foreign - sum(each.size for each in device.holders)


def _free_text(device: DeviceMemory) -> str:
    free = _free(device)
    if not device.total:
        return "size unknown"
    if free < 0:
        return f"{size_text(-free)} OVER its {size_text(device.total)}"
    return f"{size_text(free) if free else 'nothing'} free of {size_text(device.total)}"


def _holders(holders: Sequence[Holder]) -> list[Holder]:
    """Replicas of one service are added up. Those that are awake come first, then the largest."""
    sizes = Counter[Holder]()
    for each in holders:
        sizes[replace(each, size=0)] += each.size
    merged = (replace(each, size=size) for each, size in sizes.items() if size)
    return sorted(merged, key=lambda each: (each.on_standby, -each.size, each.service))


def _parts(device: DeviceMemory, *, most: int | None) -> list[_Part]:
    holders, signs = _holders(device.holders), cycle(AWAKE_SIGNS)
    shown = len(holders) if most is None or len(holders) <= most else most - 1
    parts = [
        _Part(
            STANDBY_SIGN if each.on_standby else next(signs),
            each.size,
            each.service,
            ("on standby, " if each.on_standby else "") + each.origin,
        )
        for each in holders[:shown]
    ]
    if rest := holders[shown:]:
        parts.append(_Part(REST_SIGN, sum(each.size for each in rest), f"{len(rest)} more models"))
    if device.foreign:
        parts.append(_Part(FOREIGN_SIGN, device.foreign, "other programs"))
    return parts


def _bar(parts: Sequence[_Part], *, total: int, cells: int) -> str:
    """Each part ends at the cell nearest to its end, so that rounding errors don't add up."""
    scale = max(total, sum(part.size for part in parts), 1)
    bar, taken = "", 0
    for part in parts:
        taken += part.size
        bar = bar.ljust(max(1, round(cells * taken / scale)), part.sign)
    return bar.ljust(cells, FREE_SIGN)


def _part_lines(part: _Part, width: int | None) -> Iterator[str]:
    """A name is cut only where it is longer than a line."""
    line = f"  {part.sign} {size_text(part.size):>9}  {part.name}"
    remark = f" ({part.remark})" if part.remark else ""
    if width is None or len(line + remark) <= width:
        yield line + remark
        return
    yield line if len(line) <= width else f"{line[: width - 3]}..."
    if remark:
        yield f"   {remark}"
