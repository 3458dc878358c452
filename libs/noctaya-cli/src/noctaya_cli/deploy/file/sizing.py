"""The sizes of a file's models on accelerators that are shared by memory. Pure; sizes are bytes.

The scheduler chooses the devices, so models are sized for as few as the widest of them needs.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import combinations
from typing import Final

from noctaya_api.v1alpha1.task import Task

from noctaya_cli.deploy.placement import Placement
from noctaya_cli.deploy.planning import Plan
from noctaya_cli.deploy.sharing import HOST_SLACK, why_whole, with_size
from noctaya_cli.deploy.standby import SLEEPER_BYTES
from noctaya_cli.models.bounds import bounded, size_of, usual_context
from noctaya_cli.models.estimate import HOST_SHARE
from noctaya_cli.models.fit import Fit
from noctaya_cli.models.packing import Demand, fill, pack
from noctaya_cli.models.size import Capacity, Memory, Size
from noctaya_cli.models.together import Member, size_together
from noctaya_cli.text.sizes import MIB

_UNKNOWN_RAM: Final = 1 << 50
_MOST_LINES: Final = 50
"""Models for which the summary says beside which others they fit."""
_REMEDY: Final = (
    "to share one by memory, a runtime needs accelerator.sharing.method (HAMi, Volcano's vGPU with a memory "
    "factor of 1, or DRA with consumable capacity), or time-slicing with `standby`"
)
Sizes = Mapping[str, Size | None]
"""By service; None for whole devices."""


@dataclass(frozen=True)
class Sizing:
    """The models that get a new size, and what to tell the user."""

    placements: dict[str, Placement] = field(default_factory=dict)
    lines: list[str] = field(default_factory=list)


def size_models(alone: Mapping[str, Placement], deployed: Sizes) -> Sizing:
    """Sizes models that were placed alone. Those in `deployed` keep their size unless it is in the way."""
    groups: defaultdict[tuple[str, str], dict[str, Placement]] = defaultdict(dict)
    result = Sizing()
    for name, each in alone.items():
        if each.unshared:
            groups[each.node.name, each.offer.resource][name] = each
    for placements in groups.values():
        if len(placements) > 1 and placements.keys() - deployed.keys():
            group = _Group(placements)
            sized = group.resized({name: deployed[name] for name in placements if name in deployed})
            result.placements.update(sized)
            result.lines.extend(group.lines({**_sizes(placements), **deployed, **_sizes(sized)}))
    return result


def unshared_notes(plans: Mapping[str, Plan]) -> Iterator[str]:
    """For a file with several models: those that can't share their accelerator, and what would let them."""
    if whole := [
        name for name, each in plans.items() if each.placement.count and not each.placement.unshared
    ]:
        yield f"note: {', '.join(whole)} can't share by memory here, so each takes a whole device or slice"
        yield f"  {_REMEDY}"


class _Group:
    """Models on the same kind of accelerator."""

    def __init__(self, placements: Mapping[str, Placement]) -> None:
        self._placements = placements
        first = next(iter(placements.values()))
        self._device = device = first.node.accelerators[first.offer.resource]
        usable = (first.unshared or first).device_memory
        memory = Memory(total=max(device.memory, usable), foreign=max(0, device.memory - usable))
        self._capacity = Capacity(
            devices=(memory,) * max(each.count for each in placements.values()),
            host=Memory(total=int(first.node.memory * HOST_SHARE) or _UNKNOWN_RAM),
            shares_host_memory=device.shares_host_memory,
        )
        self._helpers = [
            name for name, each in placements.items() if each.model.task in {Task.EMBED, Task.RERANK}
        ]
        self._fits = {
            name: each.unshared.result
            for name, each in placements.items()
            if each.unshared and isinstance(each.unshared.result, Fit) and not (each.size or why_whole(each))
        }

    def resized(self, deployed: Sizes) -> dict[str, Placement]:
        """The new models with their sizes, and the deployed ones that are in their way."""
        stated = _sizes(self._placements)
        known = {**stated, **deployed}
        added = self._sized([name for name in self._fits if name not in deployed], known)
        if not deployed or self._fit_together(list(known), known | _sizes(added)):
            return added
        sized = {name: each for name, each in self._placements.items() if each.size}
        sized |= self._sized(list(self._fits), stated)
        sizes = known | _sizes(sized)
        wanted = defaultdict[str, list[Sequence[str]]](list)
        for names in self._companies():
            for name in names if self._fit_together(names, sizes) else ():
                wanted[name].append(names)
        for name in sorted(
            deployed.keys() & sized.keys(), key=lambda each: (each not in self._helpers, each)
        ):
            kept = sizes | {name: deployed[name]}
            if all(self._fit_together(names, kept) for names in wanted[name]):
                sizes = kept
                del sized[name]
        return sized

    def lines(self, sizes: Sizes) -> Iterator[str]:
        """Which models run at the same time."""
        names, device = list(self._placements), self._device
        where = f"{len(self._capacity.devices)} x {device.product or device.resource}"
        if self._fit_together(names, sizes):
            yield f"{', '.join(names)} fit together on {where}"
            return
        yield f"not all fit on {where} and its node at once; where no other is free, idle ones make room:"
        candidates = list(dict.fromkeys((*self._helpers, *names)))
        described = candidates[len(self._helpers) :] or names
        for name in described[:_MOST_LINES]:
            company = fill(name, candidates, partial(self._fit_together, sizes=sizes))
            reason = why_whole(self._placements[name])
            alone = f"runs alone{f', as {reason}' if reason else ''}"
            yield f"  {name} {f'fits beside {beside}' if (beside := ', '.join(company[1:])) else alone}"
        if len(described) > _MOST_LINES:
            yield f"  and {len(described) - _MOST_LINES} more"

    def _sized(self, names: Sequence[str], sizes: Sizes) -> dict[str, Placement]:
        fits, capacity = [self._fits[name] for name in names], self._capacity
        chosen = set(names)
        fixed = [self._demand(name, sizes) for name in self._placements if name not in chosen]
        hosts = [size_of(bounded(each, usual_context(each))).host for each in fits]
        spare = capacity.host.total - sum(hosts) - sum(each.size.host for each in fixed if each.size)
        # Half of the spare RAM is left to caches of prompts, and to models that are added later.
        slack = min(HOST_SLACK, max(0, spare) // (2 * len(names) or 1) // MIB * MIB)
        members = [
            Member(
                fit=fit,
                cards=tuple(range(len(capacity.devices))),
                asleep=max(host + slack, self._placements[name].standby_memory),
                remains=SLEEPER_BYTES * min(self._placements[name].sleepers, len(self._placements) - 1),
                leaves_room=True,
            )
            for name, fit, host in zip(names, fits, hosts, strict=True)
        ]
        sized = {}
        for _ in range(2):
            sized = {
                name: (with_size(self._placements[name], each.fit, each.size), each.size)
                for name, each in zip(names, size_together(members, fixed, capacity), strict=True)
                if each.size
            }
            # A DRA driver may round sizes up; the second round leaves room for that.
            added = [placed.size.device - size.device for placed, size in sized.values() if placed.size]
            if not any(added):
                break
            at_once = sum(sorted(added)[-len(self._helpers) - 2 :])
            devices = tuple(replace(each, foreign=each.foreign + at_once) for each in capacity.devices)
            capacity = replace(capacity, devices=devices)
        return {name: placed for name, (placed, _) in sized.items()}

    def _companies(self) -> Iterator[Sequence[str]]:
        """The sets of models for which it matters whether they fit together."""
        yield list(self._placements)
        yield from combinations(self._placements, 2)
        yield from ([name, *self._helpers] for name in self._placements if name not in self._helpers)

    def _fit_together(self, names: Sequence[str], sizes: Sizes) -> bool:
        demands = [self._demand(name, sizes) for name in names]
        slots = self._device.slots * len(self._capacity.devices)
        return not 0 < slots < sum(each.count for each in demands) and bool(pack(demands, self._capacity))

    def _demand(self, name: str, sizes: Sizes) -> Demand:
        return Demand(size=sizes[name], count=self._placements[name].count)


def _sizes(placements: Mapping[str, Placement]) -> dict[str, Size | None]:
    return {name: each.size for name, each in placements.items()}
