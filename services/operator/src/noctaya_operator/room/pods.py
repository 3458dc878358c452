"""What a Pod asks of a node and of a ResourceQuota, computed from the full Pod as Kubernetes does.

Amounts are whole numbers: millicores for CPU, and otherwise the resource's own unit.
"""

from __future__ import annotations

import math
import re
import sys
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from noctaya_api import names
from noctaya_api.quantity import parse_quantity
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_core.cluster.queues import VOLCANO

from noctaya_operator.kube.objects import Object, annotations_of, labels_of, metadata_of
from noctaya_operator.kube.pods import containers_of, devices_of

Amounts = Mapping[str, int]

CPU: Final = "cpu"
MEMORY: Final = "memory"
STORAGE: Final = "ephemeral-storage"
POD_COUNT: Final = "pods"
COMPUTE: Final = (CPU, MEMORY, STORAGE)
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
DEFAULT_SCHEDULER: Final = "default-scheduler"
HAMI_SCHEDULER: Final = "hami-scheduler"
FOREIGN: Final = "foreign"
"""The field that marks the pruned spec of another workload's waiting Pod."""
MAX_CLAIMS: Final = 16
"""Volume and resource claims of such a Pod. Each takes a read, and all turns share one rate of reads."""
_KNOWN_SCHEDULERS: Final = frozenset({DEFAULT_SCHEDULER, HAMI_SCHEDULER, VOLCANO})
"""Schedulers for which turns can tell whether room is all that a Pod waits for."""

_ACCELERATOR: Final = re.compile(r"gpu|npu|tpu|/mig-|ascend|gaudi|neuron|accelerator", re.IGNORECASE)
_SHARE: Final = re.compile(r"mem|core")


@lru_cache(maxsize=1024)
def amount_of(resource: str, quantity: str) -> int:
    """A quantity as a whole number, rounded up; 0 if it is no quantity."""
    try:
        return math.ceil(parse_quantity(quantity) * (1000 if resource == CPU else 1))
    except ValueError:
        return 0


def amounts_of(quantities: Mapping[str, Any] | None) -> dict[str, int]:
    """A list of resources in whole numbers."""
    return {sys.intern(name): amount_of(name, str(value)) for name, value in (quantities or {}).items()}


def describe(resource: str, amount: int, *, round_up: bool = False) -> str:
    """An amount as users write it, such as `62.5Gi`, `0.5` or `2`."""
    if resource.endswith(CPU):
        return f"{amount / 1000:g}"
    is_bytes = resource.rpartition(".")[2] in {MEMORY, STORAGE} or "hugepages-" in resource
    if is_bytes or resource.endswith(GPU_MEMORY):
        unit, size = ("Gi", 2**30) if amount >= 2**30 else ("Mi", 2**20)
        tenths = -(-amount * 10 // size) if round_up else amount * 10 // size
        return f"{tenths / 10:g}{unit}"
    return str(amount)


def requests_of(spec: Mapping[str, Any]) -> dict[str, int]:
    """What a Pod takes of its node, without zeros."""
    total = _total(spec, "requests")
    total.update(amounts_of(spec.get("overhead")))
    return dict(+total)


def limits_of(spec: Mapping[str, Any]) -> dict[str, int]:
    """The limits of a Pod that a ResourceQuota counts."""
    total = _total(spec, "limits")
    overhead = amounts_of(spec.get("overhead"))
    return {name: total[name] + overhead.get(name, 0) for name in COMPUTE if total[name]}


def _total(spec: Mapping[str, Any], field: str) -> Counter[str]:
    """The larger of what runs together and what any init container needs, unless the Pod states its own."""
    sidecars, starting = Counter[str](), Counter[str]()
    for container in spec.get("initContainers") or ():
        during = sidecars + _of_container(container, field)
        starting |= during
        if container.get("restartPolicy") == "Always":
            sidecars = during
    total = starting | sum((_of_container(each, field) for each in spec.get("containers") or ()), sidecars)
    own = spec.get("resources") or {}
    # In a template, the API server has not yet taken missing requests from the limits.
    implied = {name: amount for name, amount in amounts_of(own.get("limits")).items() if name not in total}
    return Counter({**total, **implied, **amounts_of(own.get(field))})


def _of_container(container: Mapping[str, Any], field: str) -> Counter[str]:
    resources = container.get("resources") or {}
    return Counter(amounts_of({**(resources.get("limits") or {}), **(resources.get(field) or {})}))


def scopes_of(spec: Mapping[str, Any]) -> tuple[str, ...]:
    """Which of the quota scopes Terminating, BestEffort and CrossNamespacePodAffinity a Pod is in."""
    parts = (spec, *containers_of(spec))
    stated = (
        amounts_of((part.get("resources") or {}).get(field))
        for part in parts
        for field in ("requests", "limits")
    )
    found = {
        "Terminating": spec.get("activeDeadlineSeconds") is not None,
        "BestEffort": not any(amounts.get(CPU) or amounts.get(MEMORY) for amounts in stated),
        "CrossNamespacePodAffinity": any(
            term.get("namespaces") or term.get("namespaceSelector") is not None for term in _pod_terms(spec)
        ),
    }
    return tuple(scope for scope, holds in found.items() if holds)


def _pod_terms(spec: Mapping[str, Any]) -> Iterable[Mapping[str, Any]]:
    for kind in ("podAffinity", "podAntiAffinity"):
        affinity = (spec.get("affinity") or {}).get(kind) or {}
        yield from affinity.get(REQUIRED) or ()
        for weighted in affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
            yield weighted.get("podAffinityTerm") or {}


def charges_of(spec: Mapping[str, Any]) -> Object:
    """The fields of a pruned Pod's spec that ResourceQuotas look at."""
    found = {
        "requests": requests_of(spec),
        "limits": limits_of(spec),
        "scopes": scopes_of(spec),
        "priorityClassName": spec.get("priorityClassName"),
    }
    return {name: value for name, value in found.items() if value}


def accelerator_limit(pod: Object) -> dict[str, str]:
    """The limit that a full Pod has from its runtime, without devices that others added; empty for none.

    A runtime's DeviceClass stands in as a resource without a slash. Only the claim has the real count.
    """
    spec, named = pod.get("spec"), annotations_of(pod).get(names.ANNOTATION_ACCELERATOR)
    if named and "/" not in named and isinstance(spec, dict) and spec.get("resourceClaims"):
        return {named: "1"}
    devices = devices_of(spec) if isinstance(spec, dict) else {}
    if not devices:
        return {}
    created = {named} - {""} if named is not None else _devices_at_creation(pod)
    if created is not None and not created:
        return {}
    # A webhook may also replace the resource with another.
    name = likeliest_accelerator(devices.keys() & (created or ()) or devices)
    return {name: devices[name]}


def likeliest_accelerator(resources: Iterable[str]) -> str:
    """The first resource by name, preferring those named like an accelerator and not like a part of one."""

    def rank(name: str) -> tuple[bool, bool, bool, str]:
        return name == GPU_MEMORY, _ACCELERATOR.search(name) is None, bool(_SHARE.search(name)), name

    return min(resources, key=rank)


def _devices_at_creation(pod: Object) -> set[str] | None:
    """The devices in the template that a Pod was made from; None if the Pod doesn't tell.

    The API server records the creator's fields before admission, so what a webhook adds has no manager.
    """
    entries = (entry.get("fieldsV1") or {} for entry in metadata_of(pod).get("managedFields") or ())
    containers = [
        container
        for fields in entries
        for container in ((fields.get("f:spec") or {}).get("f:containers") or {}).values()
    ]
    limits = ((container.get("f:resources") or {}).get("f:limits") or {} for container in containers)
    found = {field.removeprefix("f:") for fields in limits for field in fields if "/" in field}
    return found if containers else None


def is_replica(pod: Object) -> bool:
    """Whether a full Pod is an engine of ours, which is followed in the watch cache."""
    return _is_of_a_service(pod) and names.LABEL_RUNTIME in labels_of(pod)


def _is_of_a_service(pod: Object) -> bool:
    labels = labels_of(pod)
    return labels.get(names.LABEL_MANAGED_BY) == names.MANAGED_BY and names.LABEL_LLMSERVICE in labels


def is_own_download(pod: Object) -> bool:
    """Tell whether a Pod belongs to a Job of ours, whose claim and siblings turns can check."""
    return _is_of_a_service(pod) and not is_replica(pod)


def placement_of(pod: Object) -> Object:
    """The fields of a pruned Pod's spec that decide where it fits; empty for a gateway or a download."""
    devices = accelerator_limit(pod)
    if not is_replica(pod) and (not devices or _is_download(pod)):
        return {}
    spec = pod.get("spec") or {}
    beside = spec.get("resourceClaims") and all("/" in name for name in devices)
    return _placement(spec, devices, "a resource claim" if beside else _unchecked(spec))


def _is_download(pod: Object) -> bool:
    return any(container.get("name") == names.CONTAINER_PREWARM for container in pod["spec"]["containers"])


def foreign_placement(pod: Object) -> Object:
    """The same for a waiting Pod of another workload, whatever it asks for."""
    spec = pod["spec"]
    affinity = spec.get("affinity") or {}
    volumes = sum("persistentVolumeClaim" in volume for volume in spec.get("volumes") or ())
    has_terms = any((affinity.get(kind) or {}).get(REQUIRED) for kind in ("podAffinity", "podAntiAffinity"))
    doubts = {
        "its many claims": volumes + len(spec.get("resourceClaims") or ()) > MAX_CLAIMS,
        "a scheduling gate": spec.get("schedulingGates"),
        "its scheduler": spec.get("schedulerName", DEFAULT_SCHEDULER) not in _KNOWN_SCHEDULERS,
        "its group of Pods": spec.get("workloadRef") or spec.get("schedulingGroup"),
        "a preemption": (pod.get("status") or {}).get("nominatedNodeName"),
        "an ephemeral volume": any("ephemeral" in volume for volume in spec.get("volumes") or ()),
        "an affinity to other Pods": has_terms and not is_own_download(pod),
    }
    devices = {name: str(amount) for name, amount in requests_of(spec).items() if "/" in name}
    if unchecked := next(filter(doubts.get, doubts), _unchecked(spec)):
        spec = spec | {"volumes": (), "resourceClaims": ()}  # it gets no turn, so they need not be read
    return _placement(spec, devices, unchecked) | {FOREIGN: True}


def _placement(spec: Mapping[str, Any], devices: Mapping[str, str], unchecked: str) -> Object:
    claims = (entry.get("persistentVolumeClaim") for entry in spec.get("volumes") or ())
    scheduler = spec.get("schedulerName")
    optional = {
        **{name: spec.get(name) for name in ("nodeSelector", "tolerations", "affinity", "schedulingGates")},
        "schedulerName": scheduler if scheduler != DEFAULT_SCHEDULER else None,
        "unchecked": unchecked,
        "resourceClaims": spec.get("resourceClaims"),
    }
    return {
        "devices": devices,
        "claims": [str(claim["claimName"]) for claim in claims if claim],
        **charges_of(spec),
        **{name: value for name, value in optional.items() if value},
    }


def _unchecked(spec: Mapping[str, Any]) -> str:
    """A requirement of the Pod that turns don't evaluate; empty for none."""
    spread = spec.get("topologySpreadConstraints") or ()
    ports = (port for container in spec.get("containers") or () for port in container.get("ports") or ())
    if any(constraint.get("whenUnsatisfiable") == "DoNotSchedule" for constraint in spread):
        return "a topology spread constraint"
    return "a host port" if any(port.get("hostPort") for port in ports) else ""
