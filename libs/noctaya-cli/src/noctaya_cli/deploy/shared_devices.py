"""Accelerators that a node's resources don't describe: those of HAMi, Volcano's vGPU and DRA. Pure."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from noctaya_api._shared.cluster import dra
from noctaya_api._shared.cluster.sharing import registered_gpus
from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.models.devices.labels import INSTANCE_TYPE, NVIDIA_GPU, product_label, read_device
from noctaya_cli.models.nodes import HOSTNAME, VOLCANO_GPU, Accelerator, Pool, vendor_of
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_cli.views.objects import Object

_PLUGINS: Final = (
    (SharingMethod.HAMI, NVIDIA_GPU, "hami.io/node-nvidia-register"),
    (SharingMethod.VOLCANO, VOLCANO_GPU, "volcano.sh/node-vgpu-register"),
)
_SMALLEST_GPU: Final = 6 * GIB
"""Assumed of an unknown product, to tell whether Volcano counts in MiB."""


def with_virtual_gpus(node: Pool) -> Pool:
    """The node with the real GPUs behind the slots that HAMi or Volcano advertise."""
    found = dict(node.accelerators)
    for method, resource, annotation in _PLUGINS:
        is_volcano, gpus = method is SharingMethod.VOLCANO, []
        with suppress(ValueError, TypeError, KeyError, OverflowError):
            gpus = [
                (int(each["devmem"]) * MIB, str(each.get("type", "")), int(each["count"]))
                for each in registered_gpus(node.annotations.get(annotation, ""), volcano=is_volcano)
                if each.get("health") in {True, "true"} and each.get("mode") not in {"mig", "remote"}
            ]
        # The annotation outlives its plugin.
        if not gpus or resource not in found or found[resource].pods < sum(each[2] for each in gpus):
            continue
        memory, product, slots = min(gpus)
        own = _accelerator(node, resource, product.removeprefix("NVIDIA-"), len(gpus))
        # With a gpuMemoryFactor, Volcano would multiply each size.
        if memory > (0.6 * (own.memory or _SMALLEST_GPU) if is_volcano else 0):
            # HAMi can be told to advertise more memory than there is.
            if not (own.memory_source.startswith("label") and own.memory < memory):
                own = replace(own, memory=memory, memory_source=f"{method}'s annotation")
            own = replace(own, method=method, slots=slots)
        found[resource] = own
    return replace(node, accelerators=found)


def with_device_classes(
    nodes: Sequence[Pool], classes: Sequence[Object], slices: Sequence[Object]
) -> tuple[Pool, ...]:
    """The nodes with an accelerator for each DeviceClass that has devices there, under the class's name."""
    devices = [each for each in dra.devices_of(slices) if not each.taints]
    found = {node.name: dict(node.accelerators) for node in nodes}
    for device_class in classes:
        name, by_node = device_class["metadata"]["name"], defaultdict(list)
        with suppress(dra.SelectorError):
            for device in dra.of_class(device_class, devices):
                by_node[device.node].append(device)
        own = {node.name: _claimed(node, name, by_node[node.name]) for node in nodes if by_node[node.name]}
        for node, selector in _selectors(nodes, own):
            found[node][name] = replace(own[node], selector=selector)
    return tuple(replace(node, accelerators=found[node.name]) for node in nodes)


def _claimed(node: Pool, name: str, devices: Sequence[dra.Device]) -> Accelerator:
    least = min(devices, key=lambda each: each.memory or 0)
    own = _accelerator(node, name, least.product, len(devices))
    if least.memory:
        own = replace(own, memory=least.memory, memory_source="its ResourceSlice")
    method = SharingMethod.DRA if all(each.shareable for each in devices) else None
    # Engines can't span MIG devices.
    return replace(own, method=method, claimed=least, count=1 if name.startswith("mig.") else own.count)


def _selectors(nodes: Sequence[Pool], own: Mapping[str, Accelerator]) -> Iterator[tuple[str, dict[str, str]]]:
    """For each node a label that only nodes with its product have, or none if all nodes have that product.

    The download claims no device, and binds the cache to the node on which it runs.
    """
    for product in {each.product for each in own.values()}:
        alike = {name for name, each in own.items() if each.product == product}
        elsewhere = {label for node in nodes if node.name not in alike for label in node.labels.items()}
        for node in (each for each in nodes if each.name in alike):
            keys = [*own[node.name].selector, f"{NVIDIA_GPU}.present"]
            keys += [INSTANCE_TYPE, HOSTNAME] * (len(alike) < len(nodes))
            labels = [(key, node.labels[key]) for key in keys if key in node.labels]
            yield node.name, dict([each for each in labels if each not in elsewhere][:1])


def _accelerator(node: Pool, resource: str, product: str, count: int) -> Accelerator:
    vendor = vendor_of(resource) or Vendor.NVIDIA
    prefix = f"{vendor}.com/gpu"
    labels = {**node.labels, **({f"{prefix}.product": product} if product else {})}
    device, source = read_device(prefix, vendor, labels, ram=node.memory)
    return Accelerator(
        resource=resource,
        count=count,
        pods=count,
        memory=device.memory,
        memory_source=source,
        product=device.product,
        shares_host_memory=device.shares_host_memory,
        capability=device.capability,
        gfx=device.gfx,
        driver=device.driver,
        selector=product_label(prefix, node.labels),
    )
