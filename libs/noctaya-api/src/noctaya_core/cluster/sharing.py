"""How a runtime shares its accelerator on a cluster, and what `resources.fraction` then means. Pure."""

import math
from collections.abc import Iterator
from typing import Final

from noctaya_api.quantity import canonical_quantity
from noctaya_api.structural import Path
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.cluster.cards import GPU_MEMORY, PLUGIN_BY_METHOD

CLAIM_NAME: Final = "accelerator"
"""Of the claim in an engine's Pod, and of the claim's request."""
_MAX_CLAIMED_DEVICES: Final = 32
_MIB: Final = 1 << 20
_MAX_MEMORY: Final = 1 << 50
"""HAMi and Volcano keep MiB in 32 bits."""
_FRACTION: Final = ("spec", "resources", "fraction")
_ACCELERATORS: Final = ("spec", "resources", "accelerators")


def fraction_bytes(service: LLMService) -> int:
    """`resources.fraction.memory`, rounded up to whole MiB; 0 without it."""
    fraction = service.spec.resources.fraction
    return math.ceil(fraction.memory.amount / _MIB) * _MIB if fraction and fraction.memory is not None else 0


def memory_unit(runtime: InferenceRuntime) -> int:
    """The bytes in one unit of the memory that a runtime's Pods ask of HAMi or Volcano."""
    sharing = runtime.spec.accelerator.sharing
    return _MIB * (sharing.memory_factor or 1) if sharing else _MIB


def fraction_limits(service: LLMService, runtime: InferenceRuntime) -> dict[str, str]:
    """The container's limits that ask for the fraction: memory and, of HAMi or Volcano, a percentage."""
    fraction, method = service.spec.resources.fraction, runtime.spec.accelerator.method
    if method is SharingMethod.EXTENDED_RESOURCE:
        size = fraction_bytes(service)
        return {GPU_MEMORY: canonical_quantity(f"{size // _MIB}Mi")} if size else {}
    plugin = PLUGIN_BY_METHOD.get(method)
    if fraction is None or plugin is None:
        return {}
    units = math.ceil(fraction_bytes(service) / memory_unit(runtime))
    amounts = ((plugin.memory, units), (plugin.cores, fraction.cores))
    return {name: canonical_quantity(str(amount)) for name, amount in amounts if amount}


def fraction_problems(service: LLMService) -> Iterator[tuple[Path, str]]:
    """The fields of a fraction that are wrong on any runtime, each with the remedy."""
    if (fraction := service.spec.resources.fraction) is None:
        return
    if fraction.memory is None:
        yield (
            _FRACTION,
            "needs memory, such as {memory: 8Gi}; without a fraction, accelerators are taken whole",
        )
    elif not _MIB <= fraction.memory.amount <= _MAX_MEMORY:
        fault = "less than 1Mi" if fraction.memory.amount < _MIB else "more than 1Pi"
        if str(fraction.memory).isdecimal():
            fault += ", because a number without a unit is bytes"
        yield (*_FRACTION, "memory"), f"{fraction.memory} is {fault}; write a size such as 8Gi"
    if fraction.cores is not None and not 1 <= fraction.cores <= 100:
        yield (*_FRACTION, "cores"), "is a percentage of the accelerator; write 1 to 100, or remove it"


def sharing_problems(service: LLMService, runtime: InferenceRuntime) -> Iterator[tuple[Path, str]]:
    """The service's resources that a cluster can't give it on this runtime, each with the remedy."""
    resources, device = service.spec.resources, runtime.spec.accelerator
    if device.device_class_name and resources.accelerators > _MAX_CLAIMED_DEVICES:
        yield _ACCELERATORS, f"a claim holds at most {_MAX_CLAIMED_DEVICES} devices"
    if device.method is SharingMethod.EXTENDED_RESOURCE:
        yield from _shared_card_problems(service, runtime)
    if resources.fraction is None:
        return
    yield from fraction_problems(service)
    if resources.fraction.cores is not None and device.method not in PLUGIN_BY_METHOD:
        yield (*_FRACTION, "cores"), "only HAMi and Volcano divide an accelerator's cores; remove it"
    if runtime.spec.vendor is Vendor.CPU:
        size, limit = resources.fraction.memory, resources.memory
        if size is not None and limit is not None and size.amount > limit.amount:
            yield (*_FRACTION, "memory"), f"{size} is more than resources.memory ({limit}); raise that"
    elif not resources.accelerators and device.method is not SharingMethod.EXTENDED_RESOURCE:
        # With standby the Pod template names a shared claim, and the supervisors keep the sizes.
        if service.spec.scaling.standby is None or device.method in PLUGIN_BY_METHOD:
            yield _FRACTION, "is a part of each accelerator, and resources.accelerators is 0; set that to 1"
    elif device.method is None and not device.time_sliced:
        ways = "method to HAMi, Volcano or ExtendedResource, or accelerator.sharing.timeSliced"
        if device.device_class_name:
            ways = "method to DRA"
        elif runtime.spec.vendor is not Vendor.NVIDIA:
            ways = "method to ExtendedResource, or accelerator.sharing.timeSliced"
        yield (
            _FRACTION,
            f"InferenceRuntime {runtime.name} does not share its accelerator; remove the fraction, or, if "
            f"the cluster shares it, set the runtime's accelerator.sharing.{ways}",
        )


def _shared_card_problems(service: LLMService, runtime: InferenceRuntime) -> Iterator[tuple[Path, str]]:
    resources = service.spec.resources
    if resources.fraction is None:
        yield (
            _FRACTION,
            f"is required, because InferenceRuntime {runtime.name} shares a card by {GPU_MEMORY}; "
            "set it to what the model takes, such as {memory: 8Gi}",
        )
    if resources.accelerators != 1:
        yield (
            _ACCELERATORS,
            f"is {resources.accelerators}, but a replica on InferenceRuntime {runtime.name} takes exactly "
            "one share of one card; set it to 1",
        )


def sharing_warnings(service: LLMService, runtime: InferenceRuntime) -> Iterator[str]:
    """Where a cluster accepts a fraction and may not do what its author expects."""
    resources, device = service.spec.resources, runtime.spec.accelerator
    if resources.fraction is None or runtime.spec.vendor is Vendor.CPU:
        return
    if service.spec.scaling.standby is not None:
        if runtime.spec.vendor is not Vendor.NVIDIA and not (device.sharing and device.sharing.device_memory):
            yield (
                "the device's memory is unknown, so one model is awake at a time whatever its fraction; "
                "set the runtime's accelerator.sharing.deviceMemory"
            )
    elif device.time_sliced:
        yield (
            "on a time-sliced device nothing keeps the sum of the fractions within its memory; "
            "use the sharing method ExtendedResource, set scaling.standby, or see that all of its models "
            "fit together"
        )
    elif device.method is SharingMethod.DRA and resources.accelerators > 1:
        yield (
            f"the scheduler may take all {resources.accelerators} fractions from one device if they fit; "
            "remove the fraction to get whole devices"
        )
