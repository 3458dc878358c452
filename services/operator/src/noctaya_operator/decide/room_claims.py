"""ResourceClaims: the devices that they ask for and have been given, and what quotas count of them."""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import dataclass
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api._shared.cluster import dra

from noctaya_operator.kube.objects import Key, Object, key_of, labels_of, metadata_of

CLAIM_COUNT: Final = "count/resourceclaims.resource.k8s.io"
CLASS_QUOTA: Final = ".deviceclass.resource.k8s.io/devices"
MAX_SELECTORS: Final = 1000
"""Characters in a claim's selectors. Kubernetes allows megabytes, and each device is tested with them."""
_UNDERSTOOD: Final = frozenset(
    {"deviceClassName", "selectors", "allocationMode", "count", "adminAccess", "tolerations", "capacity"}
)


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
