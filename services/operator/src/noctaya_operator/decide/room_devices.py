"""The devices of dynamic resource allocation as pools.

A device that one claim takes whole is a pool of one. A consumable device has a pool for each capacity, and
the counters that partitions of a device draw from are pools too.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice
from typing import Final

from noctaya_api._shared.cluster.dra import Device, SelectorError, amounts
from noctaya_api.turns import Place

from noctaya_operator.decide.placement import tolerated
from noctaya_operator.decide.room_claims import Allocation, DeviceRequest
from noctaya_operator.decide.room_pods import describe
from noctaya_operator.decide.room_shares import MAX_COMBINATIONS, choices

MAX_DEVICES: Final = 32
"""The most that Kubernetes allocates to one claim."""


class NoDevicesError(Exception):
    """No turn would give a Pod its devices. The message says why, for its status."""


@dataclass(frozen=True)
class DevicePools:
    """All devices by id, the selectors of each class, and what other workloads have been given."""

    devices: Mapping[str, Device] = field(default_factory=dict)
    classes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    foreign: Sequence[Allocation] = ()

    @cached_property
    def capacity(self) -> dict[Place, int]:
        """How much of each pool there is for all our replicas together."""
        sizes: dict[Place, int] = {}
        for device in self.devices.values():
            sizes |= _pools(device, device.capacity) | _counters(device, device.counter_sets)
        taken = self.taken_by(self.foreign)
        return {place: max(0, size - taken[place]) for place, size in sizes.items()}

    @cached_property
    def nodes(self) -> frozenset[str]:
        """The nodes that have devices."""
        return frozenset(device.node for device in self.devices.values())

    def taken_by(self, allocations: Iterable[Allocation]) -> Counter[Place]:
        """What allocations take of the devices that are still published."""
        total = Counter[Place]()
        for name, consumed in allocations:
            if device := self.devices.get(name):
                total.update(_pools(device, device.unqualified(dict(consumed or device.capacity))))
        return total

    def ways(
        self, requests: Sequence[DeviceRequest], nodes: Iterable[str]
    ) -> dict[str, list[Counter[Place]]]:
        """By node, the ways to meet all requests if our replicas stopped. Raises NoDevicesError for none."""
        found = {node: [Counter[Place]()] for node in nodes}
        for request in requests:
            suitable = [device for device in self._selected(request) if device.node in found]
            needs = defaultdict[str, list[dict[Place, int]]](list)
            for device in suitable:
                if (consumed := device.consumption(dict(request.capacity))) is not None:
                    need = {} if request.admin else _pools(device, consumed)
                    needs[device.node] += [need] if self._fits(need) else []
            before, found = found, {}
            for node, each in needs.items() if request.number <= MAX_DEVICES else ():
                sums = (way + Counter(more) for more in choices(each, request.number) for way in before[node])
                if ways := list(islice(filter(self._fits, sums), max(MAX_COMBINATIONS, len(each)))):
                    found[node] = ways
            if not found:
                raise NoDevicesError(self._shortage(request, suitable))
        return found

    def _fits(self, needs: Mapping[Place, int]) -> bool:
        return all(amount <= self.capacity.get(place, 0) for place, amount in needs.items())

    def _selected(self, request: DeviceRequest) -> list[Device]:
        name, tolerations = request.device_class, json.loads(request.tolerations)
        if name not in self.classes:
            raise NoDevicesError(f"the DeviceClass {name} does not exist")
        try:
            found = [
                each for each in self.devices.values() if each.passes(self.classes[name] + request.selectors)
            ]
        except SelectorError as error:
            raise NoDevicesError(f"turns can't evaluate {error} for devices of {name}") from error
        # A shared partition draws its counters once for all of its claims, which pools can't express.
        known = [each for each in found if each.node and not (each.consumable and _drawn(each))]
        if found and not known:
            raise NoDevicesError(
                f"the devices of {name} belong to no single node or are shared partitions, "
                "which turns can't check"
            )
        return [each for each in known if all(tolerated(taint, tolerations) for taint in each.taints)]

    def _shortage(self, request: DeviceRequest, suitable: Sequence[Device]) -> str:
        if not suitable:
            return f"no suitable node has an untainted device of {request.device_class}"
        wanted = f"{request.number} device{'s' if request.number > 1 else ''} of {request.device_class}"
        if request.capacity:
            parts = (f"{describe(name, size, round_up=True)} of {name}" for name, size in request.capacity)
            wanted += f" with {' and '.join(parts)}"
        if all(device.consumption(dict(request.capacity)) is None for device in suitable):
            return f"it needs {wanted}, which is more than any device has or its request policy allows"
        return f"it needs {wanted}, and no suitable node has that beside the claims of other workloads"


def _pools(device: Device, consumed: Mapping[str, int]) -> dict[Place, int]:
    own = consumed if device.consumable else {"device": 1}
    return {(name, device.id): amount for name, amount in own.items()} | _drawn(device)


def _drawn(device: Device) -> dict[Place, int]:
    entries = device.entry.get("consumesCounters") or ()
    return _counters(device, {each["counterSet"]: each["counters"] for each in entries})


def _counters(device: Device, sets: Mapping[str, Mapping[str, object]]) -> dict[Place, int]:
    return {
        (counter, f"counters {device.driver}/{device.pool}/{name}"): amount
        for name, counters in sets.items()
        for counter, amount in amounts(counters).items()
    }
