"""The accelerators of this machine: which replica has which."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.devices.nvidia import card_uuids
from noctaya_cli.devices.visibility import (
    BUS_ORDER,
    NO_DEVICE,
    ORDER_VARIABLE,
    PROJECTOR_VARIABLE,
    VARIABLES,
    is_engines_name,
    visible_names,
)

_LLAMACPP_DEVICES: Final = FAMILIES[Family.LLAMACPP].devices_option.variable
_TAKES_UUIDS: Final = re.compile(r"\b(?:llama-server|o?llama serve)\b")
"""The engines that leave CUDA_VISIBLE_DEVICES to CUDA. SGLang and older vLLM crash on a UUID in it."""


class TooFewVisible(Exception):
    """The environment hides accelerators that are to be used."""


class Accelerators:
    """Hands out accelerators until they are given back: each to one replica, or to several that share.

    Args:
        count: how many there are.
        environment: a variable of `VARIABLES` in it names the ones to use. Raises TooFewVisible when they are
            fewer than `count`, unless the vendor has `devices`.
        devices: those that each vendor's tool found. If they are fewer than `count`, replicas share them.
    """

    def __init__(
        self,
        count: int,
        *,
        environment: Mapping[str, str],
        devices: Mapping[Vendor, Sequence[str]] = MappingProxyType({}),
    ) -> None:
        self.count = count
        self._free = set(range(count))
        self._sharers = Counter[int]()
        self._names: dict[str, list[str]] = {}
        # The ids of NVIDIA's cards are the numbers of nvidia-smi, which CUDA may give to other cards.
        cards = devices.get(Vendor.NVIDIA, ())
        self._in_bus_order = len(cards) > 1 or bool(cards and VARIABLES[Vendor.NVIDIA] in environment)
        self._uuids = card_uuids(environment) if self._in_bus_order else {}
        for vendor, variable in VARIABLES.items():
            if vendor in devices:
                self._names[variable] = list(devices[vendor]) or [NO_DEVICE]
            elif variable in environment:
                names = visible_names(environment[variable])
                if not names and count == 1:
                    names = [environment[variable]]  # all are hidden: engines take turns on the CPU
                if len(names) < count:
                    raise TooFewVisible(
                        f"--accelerators {count}: {variable}={environment[variable]} names {len(names)}"
                    )
                self._names[variable] = names

    @property
    def free(self) -> int:
        """Count the accelerators that no replica has."""
        return len(self._free)

    def grow_to(self, found: Accelerators) -> None:
        """Take the number and the names of a later reading. What replicas have stays theirs."""
        self._free |= set(range(self.count, found.count))
        self.count = max(self.count, found.count)
        self._names, self._uuids, self._in_bus_order = found._names, found._uuids, found._in_bus_order

    def take(
        self, amount: int, *, devices: frozenset[int] = frozenset(), shared: bool = False
    ) -> frozenset[int]:
        """These `devices`, or any that are free. With `shared`, also those that others share."""
        taken = devices or frozenset(sorted(self._free)[:amount])
        usable = self._free | self._sharers.keys() if shared else self._free
        assert len(taken & usable) == amount, "more accelerators are taken than are free"
        self._free -= taken
        if shared:
            self._sharers.update(taken)
        return taken

    def give_back(self, taken: frozenset[int]) -> None:
        """Those that no replica is left on are free again."""
        self._sharers -= Counter(taken)
        self._free |= taken - self._sharers.keys()

    def name(self, index: int, vendor: str) -> str:
        """What the machine calls an accelerator: its index, or its entry in the vendor's variable."""
        named = visible_names("".join(self.environment(frozenset({index}), vendor).values()))
        return named[0] if named else str(index)

    def uuid(self, index: int, vendor: str) -> str:
        """Return an accelerator's UUID, or its name if the UUID is unknown."""
        name = self.name(index, vendor)
        return self._uuids.get(name, name) if vendor == Vendor.NVIDIA else name

    def among(self, cards: Collection[str], vendor: str) -> frozenset[int]:
        """The accelerators that stand for these cards; empty if all do, or none."""
        found = frozenset(index for index in range(self.count) if cards and self.name(index, vendor) in cards)
        return found if len(found) < self.count else frozenset()

    def numbering(self, vendor: str) -> dict[str, str]:
        """The variables that make an engine number the cards as their tool does."""
        return {ORDER_VARIABLE: BUS_ORDER} if self._in_bus_order and vendor == Vendor.NVIDIA else {}

    def environment(self, taken: frozenset[int], vendor: str, *, by_uuid: bool = False) -> dict[str, str]:
        """Build the variable that gives an engine its accelerators; empty for a vendor without any."""
        variable = VARIABLES.get(Vendor(vendor))
        if variable is None:
            return {}
        names = self._names.get(variable) or [str(index) for index in range(self.count)]
        if by_uuid and vendor == Vendor.NVIDIA and self._uuids.keys() >= {*names}:
            names = [self._uuids[name] for name in names]
        own = dict.fromkeys(index % len(names) for index in sorted(taken))
        # Where devices are shared, two of a replica's may be the same one; it then gets another.
        chosen = list(own | dict.fromkeys(range(len(names))))[: len(taken)]
        return {variable: ",".join(names[index] for index in chosen)}


@dataclass(frozen=True, slots=True, kw_only=True)
class Share:
    """What each replica of one service takes."""

    accelerators: Accelerators
    amount: int
    vendor: str
    resident: bool = False
    has_size: bool = False
    device_names: Mapping[str, str] = field(default_factory=dict)
    """llama.cpp's own name for each card that it does not get by the vendor's variable."""

    def take(
        self, devices: frozenset[int] = frozenset(), *, own: Collection[str] = (), words: Sequence[str] = ()
    ) -> tuple[frozenset[int], dict[str, str]]:
        """Take the accelerators of one replica, and return them with the variables for its engine.

        `words` start the engine, and its manifest sets the variables `own`.
        """
        taken = self.accelerators.take(self.amount, devices=devices, shared=self.resident or self.has_size)
        by_uuid = _TAKES_UUIDS.search(" ".join(words)) is not None
        variables = self.accelerators.environment(taken, self.vendor, by_uuid=by_uuid)
        cards = dict.fromkeys(self.accelerators.name(index, self.vendor) for index in sorted(taken))
        if names := [self.device_names[card] for card in cards if card in self.device_names]:
            return taken, {_LLAMACPP_DEVICES: ",".join(names), PROJECTOR_VARIABLE: names[0]}
        if any(map(is_engines_name, cards)):  # such a name would hide every card from the vendor's driver
            return taken, {}
        if not variables.keys().isdisjoint(own):  # a manifest's numbers keep their meaning
            return taken, variables
        return taken, variables | self.accelerators.numbering(self.vendor)
