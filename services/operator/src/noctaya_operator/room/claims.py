"""Dynamic resource allocation in turns: claims, devices as pools, and which claims a turn can free.

A device that one claim takes whole is a pool of one. A consumable device has a pool for each capacity, and
the counters that partitions of a device draw from are pools too.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import WaitCause
from noctaya_core.cluster import dra
from noctaya_core.cluster.dra import Device, SelectorError, amounts
from noctaya_core.turns import Place

from noctaya_operator.kube.objects import Key, Object, key_of, labels_of, metadata_of
from noctaya_operator.room.placement import tolerated
from noctaya_operator.room.pods import describe
from noctaya_operator.room.quotas import Quota
from noctaya_operator.room.shares import MAX_COMBINATIONS, choices

CLAIM_COUNT: Final = "count/resourceclaims.resource.k8s.io"
CLASS_QUOTA: Final = ".deviceclass.resource.k8s.io/devices"
MAX_SELECTORS: Final = 1000
"""Characters in a claim's selectors. Kubernetes allows megabytes, and each device is tested with them."""
_UNDERSTOOD: Final = frozenset(
    {"deviceClassName", "selectors", "allocationMode", "count", "adminAccess", "tolerations", "capacity"}
)

MAX_DEVICES: Final = 32
"""The most that Kubernetes allocates to one claim."""

MAX_REQUESTS: Final = 4
"""Of one Pod. Each multiplies the combinations of devices to try."""


class DeviceRequest(NamedTuple):
    """A request for a number of devices of one class."""

    device_class: str
    number: int
    selectors: tuple[str, ...]
    capacity: tuple[tuple[str, int], ...]
    tolerations: str
    """As JSON."""
    admin: bool


class Allocation(NamedTuple):
    """A device that a claim has, by its id, and the capacities that it consumes; None for all of it."""

    device: str
    consumed: tuple[tuple[str, int], ...] | None


@dataclass(frozen=True, kw_only=True)
class Claim:
    """A ResourceClaim, or the one that a template would give."""

    key: Key
    owner: str
    """The name of the Pod that it was made for; empty for none."""
    ours: bool
    """Whether it was made for a replica, from its service's own template."""
    requests: tuple[DeviceRequest, ...]
    unchecked: str
    """A feature of it that turns can't evaluate; empty for none."""
    allocations: tuple[Allocation, ...] | None
    """None until it is allocated. Admin access takes nothing, and is left out."""
    node_selector: Object | None

    @property
    def charges(self) -> Counter[str]:
        """What ResourceQuotas count for it."""
        total = Counter({CLAIM_COUNT: 1})
        for request in self.requests:
            total[request.device_class + CLASS_QUOTA] += request.number
        return total


def claim_of(obj: Object) -> Claim:
    """The claim of a ResourceClaim or a ResourceClaimTemplate."""
    spec = obj["spec"].get("spec", obj["spec"]).get("devices") or {}
    unchecked, requests = ["constraints"] if spec.get("constraints") else [], []
    for entry in spec.get("requests") or ():
        unchecked += sorted(entry.keys() - {"name", "exactly"})
        for request in entry.get("firstAvailable") or [entry.get("exactly") or {}]:
            unchecked += sorted(request.keys() - _UNDERSTOOD)
            if request.get("allocationMode", "ExactCount") != "ExactCount":
                unchecked.append(f"allocationMode {request['allocationMode']}")
            requests.append(_request(request))
    if sum(len(text) for each in requests for text in each.selectors) > MAX_SELECTORS:
        unchecked.append(f"over {MAX_SELECTORS} characters of selectors")
        requests = [each._replace(selectors=()) for each in requests]
    allocation = (obj.get("status") or {}).get("allocation")
    results = ((allocation or {}).get("devices") or {}).get("results") or ()
    given = tuple(_allocation(result) for result in results if not result.get("adminAccess"))
    owners = metadata_of(obj).get("ownerReferences") or ()
    owner = next((each["name"] for each in owners if each.get("kind") == "Pod"), "")
    return Claim(
        key=key_of(obj),
        owner=owner,
        ours=bool(owner) and labels_of(obj).get(names.LABEL_MANAGED_BY) == names.MANAGED_BY,
        requests=tuple(requests),
        unchecked=f"a resource claim with {unchecked[0]}" if unchecked else "",
        allocations=None if allocation is None else given,
        node_selector=(allocation or {}).get("nodeSelector"),
    )


def _request(request: Object) -> DeviceRequest:
    return DeviceRequest(
        device_class=request.get("deviceClassName", ""),
        number=request.get("count", 1),
        selectors=dra.selectors_of(request),
        capacity=tuple(dra.amounts((request.get("capacity") or {}).get("requests")).items()),
        tolerations=json.dumps(request.get("tolerations") or []),
        admin=bool(request.get("adminAccess")),
    )


def _allocation(result: Object) -> Allocation:
    consumed = tuple(dra.amounts(result.get("consumedCapacity")).items())
    return Allocation(f"{result['driver']}/{result['pool']}/{result['device']}", consumed or None)


def claim_keys(pod: Object) -> list[tuple[Key | None, Key | None]]:
    """For each resource claim of a pruned Pod: the claim, once it has a name, and its template, if any."""
    statuses = pod["status"].get("resourceClaimStatuses") or ()
    created = {each["name"]: each.get("resourceClaimName") for each in statuses}

    def key(name: str | None) -> Key | None:
        return Key(pod["metadata"]["namespace"], name) if name else None

    return [
        (
            key(entry.get("resourceClaimName") or created.get(entry["name"])),
            key(entry.get("resourceClaimTemplateName")),
        )
        for entry in pod["spec"].get("resourceClaims") or ()
    ]


def device_class_of(pod: Object) -> str:
    """The DeviceClass of a pruned replica's accelerators; empty if they are an extended resource."""
    return next((name for name in pod["spec"].get("devices") or () if "/" not in name), "")


def awaits_claim(pod: Object) -> bool:
    """Whether a claim for a replica's accelerators has yet to be created. A quota may be refusing it."""
    return bool(device_class_of(pod)) and any(claim is None for claim, _ in claim_keys(pod))


class NoDevicesError(Exception):
    """No turn would give a Pod its devices. The message says why, for its status."""

    def __init__(self, message: str, cause: WaitCause | None = None) -> None:
        super().__init__(message)
        self.cause = cause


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
                raise self._shortage(request, suitable)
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

    def _shortage(self, request: DeviceRequest, suitable: Sequence[Device]) -> NoDevicesError:
        if not suitable:
            return NoDevicesError(f"no suitable node has an untainted device of {request.device_class}")
        wanted = f"{request.number} device{'s' if request.number > 1 else ''} of {request.device_class}"
        if request.capacity:
            parts = (f"{describe(name, size, round_up=True)} of {name}" for name, size in request.capacity)
            wanted += f" with {' and '.join(parts)}"
        if all(device.consumption(dict(request.capacity)) is None for device in suitable):
            message = f"it needs {wanted}, which is more than any device has or its request policy allows"
            return NoDevicesError(message, WaitCause.TOO_LARGE)
        return NoDevicesError(
            f"it needs {wanted}, and no suitable node has that beside the claims of other workloads"
        )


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


@dataclass(frozen=True, kw_only=True)
class Wanted:
    """What the claims of a waiting Pod need."""

    requests: tuple[DeviceRequest, ...] = ()
    fixed: tuple[tuple[Place, int], ...] = ()
    """Needs that are the same on any node: of quotas, and of devices that it has been given."""
    node_selectors: tuple[Object, ...] = ()
    """Of the claims that are allocated."""
    obstacle: str = ""
    """Why no turn is known to help; empty if one may."""


@dataclass(frozen=True)
class Accounts:
    """Devices, the pools of quotas on claims, and what each Pod holds or wants of both."""

    pools: DevicePools = field(default_factory=DevicePools)
    quotas: Mapping[Place, int] = field(default_factory=dict)
    held: Mapping[Key, Mapping[Place, int]] = field(default_factory=dict)
    wanted: Mapping[Key, Wanted] = field(default_factory=dict)
    allocated: Mapping[Key, Sequence[Allocation]] = field(default_factory=dict)
    """The allocations behind `held`."""

    def beside(self, others: Iterable[Key]) -> Accounts:
        """The accounts, given Pods that are no replicas. Any Pod can use a service's template or labels."""
        taken = [each for key in sorted(others) for each in self.allocated.get(key, ())]
        return replace(self, pools=replace(self.pools, foreign=[*self.pools.foreign, *taken]))


@dataclass(frozen=True, kw_only=True)
class Claims:
    """The claims of a cluster, and the templates and quotas of those that are still to be created."""

    existing: Mapping[Key, Claim]
    templates: Mapping[Key, Claim]
    quotas: Mapping[str, Sequence[Quota]]
    replicas: Collection[Key]
    """Our Pods that have a node, or had one a moment ago."""
    unplaced: Collection[Key]
    """Our Pods without a node. Quotas count their claims, and no turn frees those."""

    def accounts(self, pools: DevicePools, waiting: Iterable[Object]) -> Accounts:
        """The accounts for these waiting Pods.

        The claim of a replica that is gone counts as free: Kubernetes is about to release it, and no
        other replica must stop meanwhile.
        """
        left = {
            _place(quota, name): amount
            for quotas in self.quotas.values()
            for quota in quotas
            for name, amount in quota.available.items()
            if name == CLAIM_COUNT or name.endswith(CLASS_QUOTA)
        }
        held, foreign = defaultdict[Key, Counter[Place]](Counter), list(pools.foreign)
        allocated = defaultdict[Key, list[Allocation]](list)
        for claim in self.existing.values():
            owner, charged = Key(claim.key.namespace, claim.owner), self._charged(claim)
            if self._ours(claim):
                held[owner] += pools.taken_by(claim.allocations or ()) + charged
                allocated[owner] += claim.allocations or ()
            else:
                foreign += claim.allocations or ()
            if not self._ours(claim) or owner in self.unplaced:
                left |= {place: max(0, left[place] - amount) for place, amount in charged.items()}
        wanted = {key_of(pod): self._wanted(pod, pools, left) for pod in waiting}
        return Accounts(replace(pools, foreign=foreign), left, dict(held), wanted, dict(allocated))

    def _ours(self, claim: Claim) -> bool:
        return claim.ours or Key(claim.key.namespace, claim.owner) in self.replicas

    def _charged(self, claim: Claim) -> Counter[Place]:
        return Counter(
            {
                _place(quota, name): amount
                for quota in self.quotas.get(claim.key.namespace, ())
                for name, amount in claim.charges.items()
                if name in quota.available and not quota.scopes
            }
        )

    def _wanted(self, pod: Object, pools: DevicePools, left: Mapping[Place, int]) -> Wanted:
        requests, fixed, selectors = list[DeviceRequest](), Counter[Place](), list[Object]()
        for key, template in claim_keys(pod):
            claim = self.existing.get(key) if key else None
            if claim is None and template and (claim := self.templates.get(template)):
                fixed += self._charged(claim)
            if claim is None:
                return Wanted(obstacle=f"its resource claim {key or template} is missing or can't be read")
            if claim.allocations is not None:
                selectors += filter(None, [claim.node_selector])
                fixed += pools.taken_by(claim.allocations if self._ours(claim) else ())
            elif claim.unchecked:
                return Wanted(obstacle=f"it has {claim.unchecked}, which turns can't check")
            else:
                requests += claim.requests
        if len(requests) > MAX_REQUESTS:
            return Wanted(
                obstacle=f"it has over {MAX_REQUESTS} requests for devices, which turns can't check"
            )
        for (name, where), amount in fixed.items():
            if amount > (most := left.get((name, where), amount)):
                return Wanted(obstacle=f"it needs {amount} of {name}, and the {where} has {most} for models")
        return Wanted(requests=tuple(requests), fixed=tuple(fixed.items()), node_selectors=tuple(selectors))


def _place(quota: Quota, name: str) -> Place:
    return name, f"ResourceQuota {quota.namespace}/{quota.name}"
