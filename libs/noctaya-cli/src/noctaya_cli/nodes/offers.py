"""What a cluster's nodes offer a model: accelerators with their memory, CPUs and RAM. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster import dra
from noctaya_core.cluster.cards import (
    AMD_PARTITION_LABELS,
    AMD_RESOURCE,
    ASCEND_RESOURCE,
    GPU_MEMORY,
    VOLCANO,
    Cards,
    label_prefix,
    memory_factor,
    read_cards,
)
from noctaya_core.engine.description import Device

from noctaya_cli.devices.products import find_product, is_ryzen, memory_by_name
from noctaya_cli.nodes.autoscaling import Autoscaling, admits, autoscaling_of, lasting_selector
from noctaya_cli.nodes.labels import (
    AMD_DEVICE_ID,
    ASCEND_MEMORY_LABELS,
    INSTANCE_TYPE,
    full_name,
    product_label,
    read_device,
)
from noctaya_cli.text.sizes import MIB

HOSTNAME: Final = "kubernetes.io/hostname"
VOLCANO_GPU: Final = VOLCANO.count
_INTEL_GPU: Final = re.compile(r"gpu\.intel\.com(/(i915|xe))?")
_VENDORS: Final = {
    Vendor.NVIDIA: re.compile(
        r"nvidia\.com/(gpu|mig-[\w.+-]+?)(\.shared)?|volcano\.sh/vgpu-number|gpu\.nvidia\.com"
    ),
    Vendor.AMD: re.compile(rf"{AMD_RESOURCE.pattern}|gpu\.amd\.com"),
    Vendor.INTEL: re.compile(rf"{_INTEL_GPU.pattern}|habana\.ai/gaudi"),
    Vendor.ASCEND: ASCEND_RESOURCE,
}
_WELL_KNOWN: Final = re.compile(
    r"((topology|node)\.kubernetes\.io|karpenter\.[a-z0-9.]+|eks\.amazonaws\.com)/.*|kubernetes\.io/(arch|os)"
)
"""Labels that Karpenter can give a node although its NodePool doesn't mention them."""
_ROUNDING: Final = 1.15
_SIZE_LABELS: Final = (
    *AMD_PARTITION_LABELS,
    "amd.com/gpu.vram",
    *ASCEND_MEMORY_LABELS,
    "nvidia.com/gpu.memory",
    INSTANCE_TYPE,
)
"""Labels that may tell cards of different sizes apart where no product label does."""
_DISTRIBUTIONS: Final = {"+k3s": "k3s", "+rke2": "RKE2", "+k0s": "k0s", "Talos": "Talos"}
"""Those that keep runc as the default beside NVIDIA's container runtime, by a part of the node's versions."""


@dataclass(frozen=True, kw_only=True)
class Accelerator:
    """The devices behind one extended resource or DeviceClass of a node."""

    resource: str
    count: int
    """How many one Pod can use together."""
    pods: int = 1
    """How many Pods can have one each."""
    memory: int = 0
    """Bytes of each device; 0 if the node doesn't say."""
    memory_source: str = ""
    usual_memory: int = 0
    """Bytes that the product is known to have, if a sharing plugin advertises clearly more; else 0."""
    product: str = ""
    shares_host_memory: bool = False
    needs_vulkan: bool = False
    """Whether llama.cpp reaches it through Vulkan, and not through its vendor's own libraries."""
    capability: tuple[int, ...] = ()
    gfx: str = ""
    driver: tuple[int, ...] = ()
    selector: Mapping[str, str] = field(default_factory=dict)
    """Labels that tell nodes with this product from others."""
    variant: str = ""
    """What tells it from others of its product, such as a partition mode."""
    shares: int = 1
    """Among how many Pods each device is shared, by time-slicing or MPS."""
    mps: bool = False
    """Whether each of them is limited to its part of the memory."""
    is_mig: bool = False
    """Whether each device is a partition with memory of its own."""
    may_be_shares: bool = False
    """Whether `count` is probably one device, offered several times."""
    sliced_cards: int = 0
    """How many whole cards are behind the shares; 0 if there are no shares, or the node doesn't say."""
    method: SharingMethod | None = None
    """What divides each device by memory."""
    memory_factor: int = 1
    """MiB in the unit by which `method` counts."""
    slots: int = 0
    """The most Pods on each device that is shared; 0 if no limit is known."""
    declared: int = 0
    """With the method ExtendedResource: the bytes of the card that models may use together."""
    claimed: dra.Device | None = None
    """The smallest device, if `resource` is a DeviceClass."""

    def device(self, vendor: Vendor = Vendor.NVIDIA) -> Device:
        """One whole device. `vendor` is the runtime's, for a resource that is not well known."""
        return Device(
            vendor=vendor_of(self.resource) or vendor,
            product=self.product,
            memory=self.memory,
            shares_host_memory=self.shares_host_memory,
            capability=self.capability,
            gfx=self.gfx,
            driver=self.driver,
        )

    def is_smaller_than(self, memory: int) -> bool:
        """Tell whether each device is known to lack this many bytes, by more than 24G differs from 24Gi."""
        return 0 < self.memory * _ROUNDING < memory

    @property
    def time_sliced(self) -> bool:
        """Whether several Pods get each device, and any of them may use all its memory."""
        return (self.shares > 1 or self.resource.endswith(".shared")) and not (self.mps or self.method)

    @property
    def memory_for_models(self) -> int:
        """Bytes of each device that models may use together; 0 if unknown."""
        return min(filter(None, (self.memory, self.declared)), default=0)


@dataclass(frozen=True, kw_only=True)
class Pool:
    """Where one replica can run: a node that takes Pods, nodes that may come, or this machine.

    `cpu` and `memory` are allocatable cores and bytes; 0 if unknown.
    """

    name: str
    cpu: float = 0
    memory: int = 0
    labels: Mapping[str, str] = field(default_factory=dict)
    taints: tuple[Mapping[str, Any], ...] = ()
    """Those that keep Pods away."""
    accelerators: Mapping[str, Accelerator] = field(default_factory=dict)
    """By resource name; every extended resource, since a runtime may name any."""
    withdrawn: tuple[str, ...] = ()
    """The accelerator resources of which it offers none now, as while their device plugin is down."""
    gpu_memory: int | None = None
    """Bytes of its one shared card that its owner gives the models; None if that is not declared."""
    cards: tuple[Device, ...] = ()
    """The accelerators of this machine, which may differ from each other. A node's are only counted."""
    distribution: str = ""
    needs_nvidia_class: bool = False
    """Whether its Pods may need a runtime class to see NVIDIA's GPUs."""
    autoscaling: Autoscaling | None = None
    """None for a node that stays."""
    is_coming: bool = False
    """Whether it describes nodes that don't exist yet."""

    @property
    def scales(self) -> bool:
        """Whether an autoscaler is known to add and remove its nodes."""
        return bool(self.autoscaling and not self.autoscaling.is_presumed)

    def matches(self, selector: Mapping[str, str | list[str]]) -> bool:
        """Tell whether a node has these labels, or may come with them. A list allows any of its values."""
        return all(self._may_have(key, wanted) for key, wanted in selector.items())

    def _may_have(self, key: str, value: str | list[str]) -> bool:
        if isinstance(value, list):
            return any(self._may_have(key, each) for each in value)
        if not (self.is_coming and self.autoscaling):
            return self.labels.get(key) == value
        requirements = self.autoscaling.requirements
        if not admits(requirements, {key: value}):
            return False
        if key in self.labels:
            return self.labels[key] == value
        return any(each["key"] == key for each in requirements) or bool(_WELL_KNOWN.fullmatch(key))

    def untolerated(self, tolerations: Iterable[Mapping[str, Any]]) -> list[str]:
        """The keys of the taints that keep a Pod with these tolerations away."""
        given = list(tolerations)
        return [str(taint.get("key")) for taint in self.taints if not any(tolerates(t, taint) for t in given)]


def vendor_of(resource: str) -> Vendor | None:
    """The vendor of a well-known accelerator resource or DeviceClass."""
    return next((vendor for vendor, names in _VENDORS.items() if names.fullmatch(resource)), None)


def is_intel_gpu(resource: str) -> bool:
    """Tell whether a resource or DeviceClass stands for Intel's graphics, integrated or on a card."""
    return bool(_INTEL_GPU.fullmatch(resource))


def read_nodes(objects: Iterable[Mapping[str, Any]]) -> tuple[Pool, ...]:
    """The nodes among raw Node objects, without cordoned ones."""
    nodes = [_node(each) for each in objects if not (each.get("spec") or {}).get("unschedulable")]
    return tuple(_with_own_selectors(node, nodes) for node in nodes)


def _with_own_selectors(node: Pool, nodes: Sequence[Pool]) -> Pool:
    if node.autoscaling:
        return node  # its selector must hold before a node exists
    narrowed = {name: _narrowed(each, node, nodes) for name, each in node.accelerators.items() if each.memory}
    return replace(node, accelerators={**node.accelerators, **narrowed})


def _narrowed(own: Accelerator, node: Pool, nodes: Sequence[Pool]) -> Accelerator:
    """Keep a selector from cards of another size, since a model is sized for the least that it may get."""
    unlike = [
        other
        for other in nodes
        if (card := other.accelerators.get(own.resource))
        and card.memory != own.memory
        and other.matches(own.selector)
        and (card.is_smaller_than(own.memory) or own.is_smaller_than(card.memory))
    ]
    if not unlike:
        return own
    # A model for the smallest card runs on any, so it is not worth tying to one host.
    is_hidden = any(other.accelerators[own.resource].memory < own.memory for other in unlike)
    for key in (*_SIZE_LABELS, HOSTNAME) if is_hidden else _SIZE_LABELS:
        value = node.labels.get(key)
        if value and all(other.labels.get(key) != value for other in unlike):
            return replace(own, selector={**own.selector, key: value}, variant=value)
    return own


def _node(raw: Mapping[str, Any]) -> Pool:
    metadata = raw.get("metadata") or {}
    labels = metadata.get("labels") or {}
    annotations = metadata.get("annotations") or {}
    status = raw.get("status") or {}
    allocatable, info = status.get("allocatable") or {}, status.get("nodeInfo") or {}
    versions = f"{info.get('kubeletVersion')} {info.get('osImage')}"
    distribution = next((name for part, name in _DISTRIBUTIONS.items() if part in versions), "")
    ram = int(amount_of(allocatable.get("memory")))
    taints = (raw.get("spec") or {}).get("taints") or ()
    counts = {name: int(amount_of(amount)) for name, amount in allocatable.items() if "/" in name}
    gpu_memory = counts.pop(GPU_MEMORY, None)
    # The kubelet makes a new declaration allocatable only some seconds later.
    if (declared := (status.get("capacity") or {}).get(GPU_MEMORY)) is not None:
        gpu_memory = int(amount_of(declared))
    return Pool(
        name=str(metadata.get("name")),
        cpu=amount_of(allocatable.get("cpu")),
        memory=ram,
        labels=labels,
        taints=tuple(taint for taint in taints if taint.get("effect") != "PreferNoSchedule"),
        accelerators={
            name: read_accelerator(read_cards(name, count, labels, annotations), labels, ram=ram)
            for name, count in counts.items()
            if count > 0
        },
        withdrawn=tuple(name for name, count in counts.items() if not count and vendor_of(name)),
        gpu_memory=gpu_memory,
        distribution=distribution,
        needs_nvidia_class=bool(distribution) and _has_optional_nvidia_handler(raw),
        autoscaling=autoscaling_of(labels),
    )


def _has_optional_nvidia_handler(raw: Mapping[str, Any]) -> bool:
    """False if the node lists its container runtimes without NVIDIA's, or k3s has that as the default."""
    handlers = [each.get("name") for each in (raw.get("status") or {}).get("runtimeHandlers") or ()]
    arguments = ((raw.get("metadata") or {}).get("annotations") or {}).get("k3s.io/node-args", "")
    return "nvidia" in (handlers or ["nvidia"]) and not re.search(
        r'--default-runtime[=", ]+nvidia', arguments
    )


def read_accelerator(cards: Cards, labels: Mapping[str, str], *, ram: int) -> Accelerator:
    """Describe the devices behind a resource of a node with these labels."""
    if cards.registered:
        return _registered(cards, labels, ram=ram)
    resource = cards.resource
    devices = cards.offered // cards.shares
    if vendor_of(resource) is Vendor.AMD:
        own = _as_partition(whole_devices(resource, cards.offered, labels, ram=ram // max(1, devices)), cards)
    else:
        own = whole_devices(resource, cards.offered, labels, ram=ram)
    is_shared = cards.shares > 1
    # A Pod gains nothing from a second share, and engines can't span MIG devices.
    is_single = is_shared or resource.endswith(".shared") or cards.is_mig
    return replace(
        own,
        count=1 if is_single else cards.offered,
        shares=cards.shares,
        slots=cards.shares if is_shared else 0,
        sliced_cards=devices if is_shared and not cards.is_mig else 0,
        mps=cards.uses_mps,
        is_mig=cards.is_mig,
    )


def _as_partition(own: Accelerator, cards: Cards) -> Accelerator:
    """Give an AMD partition its part of the memory, unless a label has stated that part already."""
    if own.resource != label_prefix(own.resource):
        own = replace(own, variant=own.resource.partition("/")[2])
    part = replace(own, memory=int(memory_by_name(own.product) * cards.part), memory_source="its partition")
    return part if cards.part < 1 and part.is_smaller_than(own.memory) else own


def _registered(cards: Cards, labels: Mapping[str, str], *, ram: int) -> Accelerator:
    """Describe the cards behind the slots of HAMi or Volcano by the smallest that a Pod may get."""
    working = [card for card in cards.registered if card.takes_pods] or cards.registered
    usable = [card for card in working if card.is_divisible] or working
    least = min(usable, key=lambda card: (card.memory, card.model, card.slots))
    product = least.model.removeprefix("NVIDIA-")
    own = whole_devices(cards.resource, len(usable), labels, ram=ram, product=product)
    if not least.is_divisible:
        own = replace(own, count=1)  # engines can't span MIG devices
    factor = memory_factor(least, own.memory // MIB)
    if factor is None or least.memory <= 0:
        return own
    memory = least.memory * factor * MIB
    # HAMi can be configured to advertise more memory than there is.
    if not (own.memory_source.startswith("label") and own.memory < memory):
        # A name is less certain than a label, since a product may have a larger variant.
        usual = own.memory if own.is_smaller_than(memory) else 0
        source = f"{least.plugin.name}'s annotation"
        own = replace(own, memory=memory, memory_source=source, usual_memory=usual)
    if least.is_divisible and least.plugin.method:
        own = replace(own, method=least.plugin.method, memory_factor=factor, slots=least.slots)
    return own


def whole_devices(
    resource: str, count: int, labels: Mapping[str, str], *, ram: int, product: str = "", published: int = 0
) -> Accelerator:
    """Describe devices of a resource or DeviceClass. What their driver says wins over the labels."""
    is_class = "/" not in resource
    vendor = vendor_of(resource) or (Vendor.NVIDIA if is_class else Vendor.CPU)
    prefix = f"{vendor}.com/gpu" if is_class else label_prefix(resource)
    named = {f"{prefix}.product": product} if product else {}
    device, source = read_device(prefix, vendor, {**labels, **named}, ram=ram, published=published)
    is_apu = is_ryzen(vendor, find_product(full_name(prefix, vendor, {**labels, **named})))
    selector = card_selector(prefix, labels)
    if is_apu and not (selector or is_class) and AMD_DEVICE_ID in labels:
        selector = {AMD_DEVICE_ID: labels[AMD_DEVICE_ID]}  # its runtime has another image than a card's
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
        needs_vulkan=is_apu or is_intel_gpu(resource),
        selector=selector,
    )


def card_selector(resource: str, labels: Mapping[str, str]) -> dict[str, str]:
    """Choose the labels that lead to a node's card. Only for a node that stays may a DaemonSet's label do."""
    return lasting_selector(labels) if autoscaling_of(labels) else product_label(resource, labels)


def tolerates(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    """Whether a toleration matches a taint."""
    same_value = (toleration.get("value") or "") == (taint.get("value") or "")
    return (
        toleration.get("effect") in {None, "", taint.get("effect")}
        and toleration.get("key") in {None, "", taint.get("key")}
        and (toleration.get("operator") == "Exists" or same_value)
    )


def amount_of(quantity: object) -> float:
    """Read a quantity; 0 for anything else."""
    try:
        return float(parse_quantity(str(quantity)))
    except ValueError:
        return 0
