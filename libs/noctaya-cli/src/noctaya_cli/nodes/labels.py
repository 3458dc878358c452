"""A device's description from the labels of its node. Pure."""

import re
from collections.abc import Mapping
from typing import Final

from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.cards import ASCEND_RESOURCE, GKE_PARTITION
from noctaya_core.engine.description import Device

from noctaya_cli.devices.products import find_product, is_ryzen, memory_by_name, parse_version
from noctaya_cli.text.sizes import GIB, MIB

NVIDIA_GPU: Final = "nvidia.com/gpu"
INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
AMD_DEVICE_ID: Final = "amd.com/gpu.device-id"
AWS_GROUPS: Final = ("karpenter.k8s.aws", "eks.amazonaws.com")
"""The prefixes of the labels of Karpenter on AWS, and of EKS Auto Mode."""
AZURE_GROUP: Final = "karpenter.azure.com"
AWS_FAMILY_LABELS: Final = tuple(f"{group}/instance-family" for group in AWS_GROUPS)
FAMILY_LABELS: Final = (*AWS_FAMILY_LABELS, "karpenter.kwok.sh/instance-family")
CLOUD_PRODUCT_LABELS: Final = (
    "cloud.google.com/gke-accelerator",
    "karpenter.k8s.aws/instance-gpu-name",
    "k8s.amazonaws.com/accelerator",
    "eks.amazonaws.com/instance-gpu-name",
    "karpenter.azure.com/sku-gpu-name",
)
_CLOUD_MEMORY_LABELS: Final = (
    "karpenter.k8s.aws/instance-gpu-memory",
    "eks.amazonaws.com/instance-gpu-memory",
)
_ASCEND_PRODUCT_LABELS: Final = ("huawei.com/npu.chip.name", "node.kubernetes.io/npu.chip.name")
ASCEND_MEMORY_LABELS: Final = ("huawei.com/npu.chip.memory", "mind-cluster/npu-chip-memory")
_CARVED_OUT: Final = 1.15
"""An APU with so many times its node's RAM has got that memory from the firmware, and not from the node."""
_INSTANCE_TYPES: Final = {
    Vendor.NVIDIA: {
        # AWS
        r"g4dn\..*": "T4",
        r"g5g\..*": "T4G",
        r"g5\..*": "A10G",
        r"gr?6\..*": "L4",
        r"g6f\.x?large": "L4-3GB",
        r"g6f\.2xlarge": "L4-6GB",
        r"gr?6f\.4xlarge": "L4-12GB",
        r"g6e\..*": "L40S",
        r"g7e\..*": "RTX-PRO-6000",
        r"p3\..*": "V100",
        r"p3dn\..*": "V100-32GB",
        r"p4d\..*": "A100",
        r"p4de\..*": "A100-80GB",
        r"p5\..*": "H100",
        r"p5en?\..*": "H200",
        r"p6e?-g?b200\..*": "B200",
        r"p6e?-g?b300\..*": "B300",
        # Azure
        r"standard_nc\d+r?s_v3": "V100",
        r"standard_nd40rs_v2": "V100-32GB",
        r"standard_nc\d+as_t4_v3": "T4",
        r"standard_nv6ads_a10_v5": "A10-4GB",
        r"standard_nv12ads_a10_v5": "A10-8GB",
        r"standard_nv18ads_a10_v5": "A10-12GB",
        r"standard_nv(36|72)adm?s_a10_v5": "A10",
        r"standard_nd96asr_v4": "A100",
        r"standard_n(c\d+ads|d96amsr)_a100_v4": "A100-80GB",
        r"standard_ncc?\d+adi?s_h100_v5": "H100-NVL",
        r"standard_nd\w+_h100_v5": "H100",
        r"standard_nd\w+_h200_v5": "H200",
        r"standard_nd\w+_gb200_v6": "GB200",
    },
    Vendor.AMD: {r"standard_nd\w+_mi300x_v5": "MI300X"},
}
"""The product in each type of virtual machine, for EKS and AKS, whose nodes state nothing else."""


def product_label(resource: str, labels: Mapping[str, str]) -> dict[str, str]:
    """The label that names the product behind a resource; empty if there is none."""
    names = [f"{resource}.product", f"{resource}.product-name"]
    if resource == NVIDIA_GPU:
        names += CLOUD_PRODUCT_LABELS
    if ASCEND_RESOURCE.fullmatch(resource):
        names += _ASCEND_PRODUCT_LABELS
    return next(({name: labels[name]} for name in names if labels.get(name)), {})


def instance_product(labels: Mapping[str, str], vendor: Vendor = Vendor.NVIDIA) -> str:
    """Name the product in a node's instance type or family; empty if that is unknown or has none."""
    family = next((labels[name] for name in FAMILY_LABELS if name in labels), "")
    instance = (labels.get(INSTANCE_TYPE) or labels.get(f"{AZURE_GROUP}/sku-name") or f"{family}.").lower()
    types = _INSTANCE_TYPES.get(vendor, {})
    return next((product for pattern, product in types.items() if re.fullmatch(pattern, instance)), "")


def full_name(resource: str, vendor: Vendor, labels: Mapping[str, str]) -> str:
    """Join all that names a device, from the whole card to its slice, since the last size counts."""
    named = next(iter(product_label(resource, labels).values()), "")
    device_id = labels.get(AMD_DEVICE_ID, "").removeprefix("0x") if vendor is Vendor.AMD else ""
    partition = labels.get(GKE_PARTITION, "")
    return f"0x{device_id} {instance_product(labels, vendor)} {named} {partition} {resource}"


def read_device(
    resource: str, vendor: Vendor, labels: Mapping[str, str], *, ram: int, published: int = 0
) -> tuple[Device, str]:
    """One device behind a resource, and the source of its memory.

    `ram` is the node's, for each device. `published` is the memory in the device's ResourceSlice.
    """
    named = next(iter(product_label(resource, labels).values()), "")
    built_in = instance_product(labels, vendor)
    name = full_name(resource, vendor, labels)
    product = find_product(name)
    memory, source = (published, "its ResourceSlice") if published else _stated_memory(resource, labels)
    if not memory and (memory := memory_by_name(name)):
        source = "its name" if named or not built_in else "its instance type"
    is_carved_out = is_ryzen(vendor, product) and 0 < ram * _CARVED_OUT < memory
    is_integrated = product.shares_host_memory and not is_carved_out
    # AMD's driver maps half of the RAM by default.
    least = ram // 2 if vendor is Vendor.AMD else ram
    if is_integrated and ram and (memory < least or published > ram):
        memory = min(max(memory, least), ram)
        source = "the node's RAM"
    capability, driver = product.capability, parse_version(labels.get(f"{resource}.driver-version", ""))
    if vendor is Vendor.NVIDIA:
        capability = _version(labels, f"{NVIDIA_GPU}.compute", "major", "minor") or capability
        driver = _version(labels, "nvidia.com/cuda.driver-version", "major", "minor", "revision")
        driver = driver or _version(labels, "nvidia.com/cuda.driver", "major", "minor", "rev")
    device = Device(
        vendor=vendor,
        product=named or built_in,
        memory=memory,
        shares_host_memory=is_integrated,
        capability=capability if vendor is Vendor.NVIDIA and len(capability) > 1 and any(capability) else (),
        gfx=product.gfx,
        driver=driver,
    )
    return device, source


def _stated_memory(resource: str, labels: Mapping[str, str]) -> tuple[int, str]:
    for label in (f"{resource}.memory", *(_CLOUD_MEMORY_LABELS if resource == NVIDIA_GPU else ())):
        if re.fullmatch(r"[1-9][0-9]{2,6}", labels.get(label, "")):
            return int(labels[label]) * MIB, f"label {label}"
    for label in ASCEND_MEMORY_LABELS if ASCEND_RESOURCE.fullmatch(resource) else (f"{resource}.vram",):
        if found := re.fullmatch(r"([0-9]{1,4})G", labels.get(label, "")):
            return int(found[1]) * GIB, f"label {label}"
    return 0, ""


def _version(labels: Mapping[str, str], prefix: str, *parts: str) -> tuple[int, ...]:
    return parse_version(".".join(labels.get(f"{prefix}.{part}", "") for part in parts))
