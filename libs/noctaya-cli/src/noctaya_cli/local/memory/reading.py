"""One look at the memory of the accelerators and of the host. It blocks, so it belongs in a thread."""

import contextlib
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import psutil
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Device

from noctaya_cli.devices.amd import find_amd
from noctaya_cli.devices.host import HostMemory, host_memory
from noctaya_cli.devices.nvidia import find_nvidia
from noctaya_cli.devices.tools import Tools
from noctaya_cli.devices.visibility import VARIABLES

_NVIDIA_PROCESSES: Final = (
    "nvidia-smi --query-compute-apps=pid,gpu_uuid,used_memory --format=csv,noheader,nounits"
)
_NVIDIA_ROW: Final = re.compile(r"^(\d{1,10}), *(\S+), *(\d{1,9})\s*$", re.MULTILINE)
_AMD_LINE: Final = re.compile(
    r"^ *(GPU|PID|GTT_MEM|VRAM_MEM): *(\d{1,15}(?:\.\d{1,9})?) *([KMG]?)", re.MULTILINE
)
_SHARES: Final = re.compile(r"^(Pss|Pss_File): +(\d+) kB", re.MULTILINE)

_Allocation = tuple[int, str, int]
"""A process, a card and bytes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """The bytes of an engine with all of its processes."""

    cards: tuple[int, ...] = ()
    """On each accelerator; empty if the vendor's tool does not list them."""
    host: int = 0
    """In the host's memory, with mapped files. A shared page counts in part."""
    private: int | None = None
    """The same without mapped files, which the system counts as free; None if it can't tell them apart."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The memory at one moment."""

    free: Mapping[int, int] = field(default_factory=dict)
    """Bytes of each accelerator that has memory of its own and reports it, by its index."""
    host: HostMemory | None = None
    engines: Mapping[int, Usage] = field(default_factory=dict)
    """By the pid of each engine's first process."""
    others: int = 0
    """Bytes on the accelerators that are listed for other processes; 0 in a reading without engines."""


class Reader:
    """Reads this machine. `name` gives the id of each of `count` accelerators by its index."""

    def __init__(
        self, environment: Mapping[str, str], vendor: Vendor, *, count: int, name: Callable[[int], str]
    ) -> None:
        if vendor is Vendor.NVIDIA:  # a mask changes no id, and reading it may take another process
            environment = {key: value for key, value in environment.items() if key != VARIABLES[vendor]}
        self._tools = Tools(environment)
        self._vendor = vendor
        self._ids = [name(index) for index in range(count)]

    def read(self, pids: Collection[int]) -> Reading:
        """The memory now, with that of these processes and their descendants."""
        self._tools.hung.clear()
        host = host_memory(self._tools.environment)
        cards = self._cards(host)
        is_integrated = bool(cards) and all(card.shares_host_memory for card in cards.values())
        allocations = list(self._allocations(is_integrated=is_integrated)) if pids else []
        engines = {pid: _usage(pid, allocations) for pid in pids}
        others = sum(size for _, _, size in allocations) - sum(sum(each.cards) for each in engines.values())
        free = {
            index: card.free_memory
            for index, card in cards.items()
            if card.free_memory and not card.shares_host_memory
        }
        return Reading(free=free, host=host, engines=engines, others=others)

    def close(self) -> None:
        """End a tool that still runs."""
        self._tools.close()

    def _cards(self, host: HostMemory) -> dict[int, Device]:
        cards = None
        if self._vendor is Vendor.NVIDIA:
            cards = find_nvidia(self._tools, host, [])
        elif self._vendor is Vendor.AMD:
            cards = find_amd(self._tools, host)
        by_id = {card.id: card for card in cards or ()}
        return {index: by_id[name] for index, name in enumerate(self._ids) if name in by_id}

    def _allocations(self, *, is_integrated: bool) -> Iterator[_Allocation]:
        if self._vendor is Vendor.NVIDIA:
            for pid, card, mebibytes in _NVIDIA_ROW.findall(self._tools.output(_NVIDIA_PROCESSES)):
                yield int(pid), card, int(mebibytes) << 20
        elif self._vendor is Vendor.AMD:
            yield from amd_allocations(self._tools.output("amd-smi process"), with_gtt=is_integrated)


def amd_allocations(listing: str, *, with_gtt: bool = False) -> Iterator[_Allocation]:
    """List the processes in the output of `amd-smi process`, whose GB are taken for the larger GiB.

    GTT is RAM that a GPU maps: an integrated GPU keeps the weights there, and a card only its overflow.
    """
    pools = {"VRAM_MEM", "GTT_MEM"} if with_gtt else {"VRAM_MEM"}
    last: defaultdict[str, str] = defaultdict(str)
    for key, value, unit in _AMD_LINE.findall(listing):
        last[key] = value
        if key in pools and (pid := last["PID"]).isdecimal():
            yield int(pid), last["GPU"], int(float(value) * 1024 ** " KMG".index(unit or " "))
        if key == "VRAM_MEM":  # the last of a process's figures
            last["PID"] = ""


def _usage(pid: int, allocations: Collection[_Allocation]) -> Usage:
    try:
        tree = [first := psutil.Process(pid), *first.children(recursive=True)]
    except psutil.Error:
        return Usage()
    pids, cards = {process.pid for process in tree}, Counter[str]()
    for owner, card, size in allocations:
        cards[card] += size if owner in pids else 0
    parts = [_host_bytes(process) for process in tree]
    private = [part for _, part in parts if part is not None]
    return Usage(
        cards=tuple((+cards).values()),
        host=sum(whole for whole, _ in parts),
        private=sum(private) if len(private) == len(parts) else None,
    )


def _host_bytes(process: psutil.Process) -> tuple[int, int | None]:
    """With and without mapped files. Only Linux divides shared pages and names the files' part."""
    with contextlib.suppress(OSError, KeyError):
        shares = dict(_SHARES.findall(Path(f"/proc/{process.pid}/smaps_rollup").read_text()))
        return int(shares["Pss"]) << 10, (int(shares["Pss"]) - int(shares["Pss_File"])) << 10
    try:
        return process.memory_info().rss, None
    except psutil.Error:
        return 0, 0
