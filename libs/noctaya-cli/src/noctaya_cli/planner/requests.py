"""The CPU and the memory that a placed model requests. Pure; sizes are bytes.

A Pod may use more cores than it requests, but it is killed at its request for memory. So a model that is
wholly on accelerators requests little CPU, and less memory only if its engine's use of RAM is known.
"""

import math
from dataclasses import replace
from typing import Final

from noctaya_api.quantity import canonical_quantity
from noctaya_core.cluster.autopilot import is_autopilot_node
from noctaya_core.engine.memory import DEFAULT_PROMPT_CACHE
from noctaya_core.engine.settings import CommandLine, Option

from noctaya_cli.fit.estimate import HOST_SHARE, Estimate
from noctaya_cli.planner.namespace_rules import lets_cpu_burst
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.standby import resident_memory
from noctaya_cli.planner.target import Object, Target
from noctaya_cli.text.sizes import GIB, MIB

_CORES: Final = 4
"""For each accelerator of an engine that computes on CPUs too, or can't exceed its request."""
_GGML_CORES: Final = 0.5
"""One thread feeds all accelerators. Other engines have a busy process for each."""
_SHARED_CPU: Final = 0.6
"""Of a node's cores: what the Pods that fill its shared accelerators request together."""
_LARGEST_POD: Final = 0.95
"""Of a node's allocatable memory."""
_OFFLOAD_SLACK: Final = 4 * GIB
"""Engines move whole layers, and so more than the estimate."""
_DRIVER_MEMORY: Final = GIB
"""RAM for the driver's libraries and its pinned buffers, for each accelerator."""
_PROMPT_CACHE: Final = Option("--cache-ram", "-cram", variable="LLAMA_ARG_CACHE_RAM")
_CHECKPOINTS: Final = Option(
    "--ctx-checkpoints", "-ctxcp", "--swa-checkpoints", variable="LLAMA_ARG_CTX_CHECKPOINTS"
)
_DEFAULT_CHECKPOINTS: Final = 32
"""For each slot of llama-server."""
_TENSOR_PLACES: Final = Option("--override-tensor", "-ot", variable="LLAMA_ARG_OVERRIDE_TENSOR")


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


def pod_resources(placement: Placement, target: Target) -> Object:
    """Make the `resources` of a service on a cluster."""
    resources: Object = {"accelerators": placement.count, "cpu": _cpu(placement, target)}
    if placement.accelerator is None:
        return resources | {"memory": _memory_on_cpus(placement)}
    if placement.size is None:
        return resources | {"memory": _memory_for_whole_devices(placement)}
    host = placement.size.host
    if _has_known_memory(placement):
        host = min(host, _ggml_memory(placement))
    if placement.accelerator.shares_host_memory:
        host += placement.size.device * placement.count
    return resources | {"memory": _mebibytes(host), "fraction": {"memory": _mebibytes(placement.size.device)}}


def _cpu(placement: Placement, target: Target) -> str:
    cores = working_cores(placement)
    if _is_wholly_on_devices(placement):
        feeding = min(cores, _GGML_CORES if placement.fit.layout.use.uses_ggml else placement.count)
        # Autopilot makes a node for the request, and may hold the Pod to it.
        is_autopilot = any(is_autopilot_node(pool.name) for pool in target.pools)
        if not is_autopilot and lets_cpu_burst(target, request=feeding, up_to=cores):
            cores = feeding
    return canonical_quantity(f"{round(1000 * cores)}m")


def working_cores(placement: Placement) -> float:
    """Count the cores of an engine that may compute on them, so that its Pod still finds room."""
    size, device, count = placement.size, placement.accelerator, placement.count
    if size is None or device is None:
        cores = min(_CORES * max(1, count), placement.pool.cpu / 4 or 1)
        return max(1, math.floor(4 * cores)) / 4
    # Pods on standby keep their cores while they hold none of the device.
    part = 1 if placement.sleepers else size.device / max(placement.fit.layout.memories)
    cores = min(_CORES * count, _SHARED_CPU * placement.pool.cpu * part * count / device.pods or 1)
    return max(1, int(100 * cores)) / 100


def _is_wholly_on_devices(placement: Placement) -> bool:
    """Tell whether no layer is known or likely to run on CPUs."""
    fit, layout = placement.fit, placement.fit.layout
    if placement.accelerator is None or fit.is_tight or not placement.engine.takes_flags:
        return False
    # The estimate can't follow these.
    if not layout.model.weights or layout.settings.has_unknown_room or placement.line.has(_TENSOR_PLACES):
        return False
    return _real_estimate(placement).offloaded <= layout.model.input_weights


def _has_known_memory(placement: Placement) -> bool:
    """Other engines compile kernels, or keep a tokenizer for each of the node's cores."""
    return placement.fit.layout.use.uses_ggml and _is_wholly_on_devices(placement)


def _memory_on_cpus(placement: Placement) -> str:
    if placement.spec.memory:
        return _mebibytes(placement.spec.memory)
    needed = placement.fit.estimate.host.total + placement.fit.choice.spare_host_memory
    steps = math.ceil(_within_node(needed, placement) / (256 * MIB))
    return _mebibytes(steps * 256 * MIB)


def _memory_for_whole_devices(placement: Placement) -> str:
    fit = placement.fit
    roomy, held = _roomy_memory(placement), held_on_host(placement)
    if prompts := fit.choice.spare_host_memory:
        held = max(held, fit.estimate.host.total + _DRIVER_MEMORY) + prompts
    memory = max(roomy, _within_node(held, placement))
    if _has_known_memory(placement):
        on_devices = fit.estimate.main.total if fit.layout.shares_host_memory else 0
        needed = min(_ggml_memory(placement) + on_devices, max(roomy + on_devices, held))
        memory = _within_node(needed, placement)
    whole = max(1, math.ceil(memory / GIB)) * GIB
    return _mebibytes(max(_within_node(whole, placement), placement.standby_memory // GIB * GIB))


def _roomy_memory(placement: Placement) -> int:
    """Compute the RAM with which any engine can compile and read ahead, in whole GiB."""
    node, device, count = placement.pool.memory, placement.accelerator, placement.count
    assert device is not None
    wanted = 4 * GIB + 4 * GIB * count + _page_cache(placement)
    # The node's other accelerators need their share of its RAM too.
    least, share = 12 * GIB * count, node * HOST_SHARE * count / device.pods
    limit = min(max(share, least), node * HOST_SHARE) if node else least
    return int(min(wanted, limit) // GIB) * GIB


def _page_cache(placement: Placement) -> int:
    """Weights pass through the page cache to the device; with less room they only load slower."""
    return min(placement.fit.layout.weights, 16 * GIB * placement.count)


def _ggml_memory(placement: Placement) -> int:
    """Compute the RAM that llama-server can take beside its devices' memory, with its whole command line."""
    fit, use, launch = placement.fit, placement.fit.layout.use, placement.launch()
    # Only a new runtime gets the launch's variables.
    variables = {**launch.env, **placement.line.env} if placement.engine.manifest else placement.line.env
    line = CommandLine((*launch.args, *placement.line.words), variables)
    slots = line.number(placement.traits.sizing.max_sequences)
    checkpoints = line.number(_CHECKPOINTS) if line.has(_CHECKPOINTS) else _DEFAULT_CHECKPOINTS
    layout = replace(fit.layout, use=replace(use, checkpoints=checkpoints * max(use.slots, slots)))
    memory = layout.estimate(fit.context).host.total - use.prompt_cache
    # An embedder saves only the prompts of idle slots.
    if not (placement.is_helper and slots == 1):
        stated = line.value(_PROMPT_CACHE)
        memory += int(stated) * MIB if stated.isdecimal() else DEFAULT_PROMPT_CACHE
    if layout.shares_host_memory:  # the device's part has the driver and the weights
        return memory
    return memory + _DRIVER_MEMORY * placement.count + _page_cache(placement)


def _within_node(memory: int, placement: Placement) -> int:
    """A Pod that asks for all of a node's memory would never be scheduled."""
    return min(memory, int(placement.pool.memory * _LARGEST_POD) or memory)


def least_memory(placement: Placement) -> int | None:
    """Return the bytes of RAM without room for the page cache; None if the Pod has no such room."""
    if placement.accelerator is None or placement.size is not None:
        return None
    fit = placement.fit
    held = max(held_on_host(placement), fit.estimate.host.total + _DRIVER_MEMORY)
    return math.ceil(max(held + fit.choice.spare_host_memory, placement.standby_memory) / GIB) * GIB


def held_on_host(placement: Placement) -> int:
    """Bytes of RAM for a model on accelerators that keeps a part there; 0 for any other."""
    fit, layout = placement.fit, placement.fit.layout
    if layout.shares_host_memory:
        capped = int(fit.choice.memory_fraction * sum(layout.memories))
        return fit.estimate.host.total + max(capped, fit.estimate.main.total)
    estimate = _real_estimate(placement)
    return estimate.host.total + _OFFLOAD_SLACK if estimate.offloaded > layout.model.input_weights else 0


def _real_estimate(placement: Placement) -> Estimate:
    """The engine spills by the memory that the device has, whatever --accelerator-memory says."""
    fit, device = placement.fit, placement.accelerator
    if device is None or not 0 < device.memory < placement.device_memory:
        return fit.estimate
    real = tuple(replace(each, memory=device.memory) for each in fit.layout.devices)
    return replace(fit.layout, devices=real).estimate(fit.context)


def _mebibytes(size: int) -> str:
    return canonical_quantity(f"{math.ceil(size / MIB)}Mi")
