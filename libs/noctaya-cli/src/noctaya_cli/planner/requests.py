"""The CPU and the memory that a placed model requests."""

import math
from dataclasses import replace
from typing import Final

from noctaya_api.quantity import canonical_quantity

from noctaya_cli.fit.estimate import HOST_SHARE
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.standby import resident_memory
from noctaya_cli.planner.target import Object
from noctaya_cli.text.sizes import GIB, MIB

_LARGEST_POD: Final = 0.95
"""Of a node's allocatable memory."""
_SHARED_CPU: Final = 0.6
"""Of a node's cores: what the Pods that fill its shared accelerators request together."""
_OFFLOAD_SLACK: Final = 4 * GIB
"""Engines move whole layers, and so more than the estimate."""


def machine_resources(spec: ModelSpec, placement: Placement) -> Object:
    """State what a run counts the model with. Without accelerators, the machine itself counts as one."""
    resources: Object = {"accelerators": placement.count or 1}
    if (size := placement.size) is not None:
        device, host = (canonical_quantity(f"{each // MIB}Mi") for each in (size.device, size.host))
        resources |= (
            {"fraction": {"memory": device}, "memory": host}
            if size.device
            else {"fraction": {"memory": host}}
        )
    elif spec.standby and placement.accelerator:
        resources["memory"] = str(resident_memory(placement.sleeping_weights, on_cpu=False))
    elif spec.standby:
        resources["memory"] = str(
            resident_memory(placement.model.weights, on_cpu=True) + placement.fit.choice.cache
        )
    return resources


def pod_resources(placement: Placement) -> Object:
    size, device, count = placement.size, placement.accelerator, placement.count
    if size is None or device is None:
        return {"accelerators": count, "cpu": _cpu(placement), "memory": _memory(placement)}
    # Pods on standby keep their cores while they hold none of the device.
    part = 1 if placement.sleepers else size.device / max(placement.fit.layout.memories)
    cores = min(4 * count, _SHARED_CPU * placement.pool.cpu * part * count / device.pods or 1)
    host = size.host + (size.device * count if device.shares_host_memory else 0)
    return {
        "accelerators": count,
        "cpu": canonical_quantity(f"{max(1, int(100 * cores)) * 10}m"),
        "memory": _mebibytes(host),
        "fraction": {"memory": _mebibytes(size.device)},
    }


def _mebibytes(size: int) -> str:
    return canonical_quantity(f"{math.ceil(size / MIB)}Mi")


def _cpu(placement: Placement) -> str:
    """A request, not a limit: at most a quarter of the node, so that the Pod finds room."""
    cores = min(4 * max(1, placement.count), placement.pool.cpu / 4 or 1)
    return canonical_quantity(max(1, math.floor(4 * cores)) / 4)


def _memory(placement: Placement) -> str:
    node, device, count = placement.pool.memory, placement.accelerator, placement.count
    fit, stated = placement.fit, placement.spec.memory
    prompts = fit.choice.spare_host_memory
    # A Pod that asks for all of a node's memory would never be scheduled.
    most = node * _LARGEST_POD if node else math.inf
    if device is None and stated:
        return _mebibytes(stated)
    if device is None:
        steps = math.ceil(min(fit.estimate.host.total + prompts, most) / (256 * MIB))
        return canonical_quantity(f"{steps * 256}Mi")
    # Weights pass through the page cache on their way to the device; with less room they only load slower.
    wanted = 4 * GIB + 4 * GIB * count + min(fit.layout.weights, 16 * GIB * count)
    # The node's other accelerators need their share of its RAM too.
    least, share = 12 * GIB * count, node * HOST_SHARE * count / device.pods
    limit = min(max(share, least), node * HOST_SHARE) if node else least
    held = held_on_host(placement)
    if prompts:
        held = max(held, fit.estimate.host.total + GIB) + prompts
    held = int(min(held, most))
    return (
        f"{max(1, int(min(wanted, limit) // GIB), math.ceil(held / GIB), placement.standby_memory // GIB)}Gi"
    )


def least_memory(placement: Placement) -> int | None:
    """Return the bytes of RAM without room for the page cache; None if the Pod has no such room."""
    if placement.accelerator is None or placement.size is not None:
        return None
    fit = placement.fit
    held = max(held_on_host(placement), fit.estimate.host.total + GIB) + fit.choice.spare_host_memory
    return math.ceil(max(held, placement.standby_memory) / GIB) * GIB


def held_on_host(placement: Placement) -> int:
    """Bytes of RAM for a model on accelerators that keeps a part there; 0 for any other."""
    fit, device = placement.fit, placement.accelerator
    layout, estimate = fit.layout, fit.estimate
    if layout.shares_host_memory:
        capped = int(fit.choice.memory_fraction * sum(layout.memories))
        return estimate.host.total + max(capped, estimate.main.total)
    if device and 0 < device.memory < placement.device_memory:
        # The engine spills by the memory that the device has, whatever --accelerator-memory says.
        real = tuple(replace(each, memory=device.memory) for each in layout.devices)
        estimate = replace(layout, devices=real).estimate(fit.context)
    return estimate.host.total + _OFFLOAD_SLACK if estimate.offloaded > layout.model.input_weights else 0
