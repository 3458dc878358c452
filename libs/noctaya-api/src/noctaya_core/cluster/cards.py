"""The real cards behind the resources that a node advertises. Pure. See docs/decisions/0075.

One unit of a resource is often no card. HAMi and Volcano's vGPU advertise slots, and list the cards in an
annotation. Time-slicing advertises shares, and MIG and AMD advertise partitions, which labels describe.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import SharingMethod

WHOLE: Final = 100
"""The cores, and the percentage of memory, of a whole card."""
GPU_MEMORY: Final = names.RESOURCE_GPU_MEMORY
GKE_PARTITION: Final = "cloud.google.com/gke-gpu-partition-size"
AMD_PARTITION_LABELS: Final = ("amd.com/compute-memory-partition", "amd.com/gpu.compute-memory-partition")
AMD_RESOURCE: Final = re.compile(r"amd\.com/(gpu|[sdtqc]px_nps\d)")
ASCEND_RESOURCE: Final = re.compile(r"huawei\.com/(Ascend\d+\w*(?:-\d)?)")

_AMD_GPU: Final = "amd.com/gpu"
_AMD_PARTITIONS: Final = {"dpx": 2, "tpx": 3, "qpx": 4, "cpx": 8}
_GKE_SHARES: Final = "cloud.google.com/gke-max-shared-clients-per-gpu"
_GKE_STRATEGY: Final = "cloud.google.com/gke-gpu-sharing-strategy"
_MIG_PROFILE: Final = re.compile(r"(?:mig-| )(?:\dc\.)?([1-7])g\.\d+gb")
_MIG_SLICES: Final = 7
"""Compute slices of the largest cards, so that the parts of any card sum to at most one."""
_CORDON: Final = "hami.io/device-cordon"
_ASCEND_ALLOCATION: Final = re.compile(r"hami\.io/Ascend.+-devices-allocated")
_USUAL_FACTORS: Final = (2, 4, 5, 8, 10, 16, 20, 32, 50, 64, 100, 128)
_SMALLEST_GPU_MIB: Final = 6144


@dataclass(frozen=True, kw_only=True)
class Plugin:
    """The default names of one sharing plugin's resources and annotations."""

    name: str
    method: SharingMethod | None
    """How a runtime asks it for a fraction; None if it can't."""
    count: str
    memory: str
    percentage: str = ""
    cores: str
    node_annotation: str
    pod_annotation: str
    ignored: tuple[str, ...] = ()

    @property
    def per_gpu(self) -> tuple[str, ...]:
        """The resources that are not taken from the node as a whole."""
        return self.memory, self.percentage, self.cores, *self.ignored


HAMI: Final = Plugin(
    name="HAMi",
    method=SharingMethod.HAMI,
    count="nvidia.com/gpu",
    memory="nvidia.com/gpumem",
    percentage="nvidia.com/gpumem-percentage",
    cores="nvidia.com/gpucores",
    node_annotation="hami.io/node-nvidia-register",
    pod_annotation="hami.io/vgpu-devices-allocated",
    ignored=("nvidia.com/priority",),
)
VOLCANO: Final = Plugin(
    name="Volcano",
    method=SharingMethod.VOLCANO,
    count="volcano.sh/vgpu-number",
    memory="volcano.sh/vgpu-memory",
    percentage="volcano.sh/vgpu-memory-percentage",
    cores="volcano.sh/vgpu-cores",
    node_annotation="volcano.sh/node-vgpu-register",
    pod_annotation="volcano.sh/vgpu-ids-new",
)
PLUGIN_BY_METHOD: Final = {plugin.method: plugin for plugin in (HAMI, VOLCANO)}


def declaring_command(node: str, size: str = "SIZE") -> str:
    """Write the command by which a node's owner gives models this much of its shared card."""
    patch = json.dumps({"status": {"capacity": {GPU_MEMORY: size}}})
    return f"kubectl patch node {node} --subresource=status --type=merge -p '{patch}'"


def plugin_of(resource: str) -> Plugin | None:
    """Find the sharing plugin that may be behind a resource. HAMi has names for each Ascend chip."""
    if chip := ASCEND_RESOURCE.fullmatch(resource):
        return Plugin(
            name=HAMI.name,
            method=None,
            count=resource,
            memory=f"{resource}-memory",
            cores=f"{resource}-core",
            node_annotation=f"hami.io/node-register-{chip[1]}",
            pod_annotation=f"hami.io/{chip[1]}-devices-allocated",
        )
    return next((plugin for plugin in (HAMI, VOLCANO) if plugin.count == resource), None)


def describes_cards(annotation: str) -> bool:
    """Tell whether `read_cards` needs an annotation of a node."""
    is_ascend = annotation.startswith("hami.io/node-register-Ascend")
    return is_ascend or annotation in {HAMI.node_annotation, VOLCANO.node_annotation, _CORDON}


def lists_shares(annotation: str) -> bool:
    """Tell whether an annotation of a Pod lists the parts of cards that it was given."""
    is_ascend = bool(_ASCEND_ALLOCATION.fullmatch(annotation))
    return is_ascend or annotation in {HAMI.pod_annotation, VOLCANO.pod_annotation}


@dataclass(frozen=True, kw_only=True)
class Card:
    """One physical card that a sharing plugin has registered."""

    plugin: Plugin
    id: str
    model: str
    slots: int
    memory: int
    """In the unit of the plugin's resource: MiB, divided by Volcano's memory factor."""
    cores: int
    is_healthy: bool
    is_cordoned: bool
    is_divisible: bool
    """False in a mode that gives no part of just any size, such as MIG."""

    @property
    def takes_pods(self) -> bool:
        """Whether the scheduler hands it out."""
        return self.is_healthy and not self.is_cordoned


@dataclass(frozen=True, kw_only=True)
class Cards:
    """What is behind one resource of a node."""

    resource: str
    offered: int
    """The units that the node advertises."""
    registered: tuple[Card, ...]
    """Empty unless the units are a sharing plugin's slots."""
    shares: int
    """Among how many Pods each device is shared, by time-slicing or MPS."""
    uses_mps: bool
    is_mig: bool
    part: float
    """The part of a card that one device is; less than 1 for a partition."""

    def most_for(self, requests: Mapping[str, int]) -> int:
        """Count the units that one Pod with these requests can get. It gets only one slot of each card."""
        if not self.registered:
            return self.offered
        memory = requests.get(self.registered[0].plugin.memory, 0)
        return sum(card.takes_pods and card.memory >= memory for card in self.registered)


def label_prefix(resource: str) -> str:
    """Name the resource under which feature discovery labels the cards of this one."""
    if resource == VOLCANO.count:
        return HAMI.count
    return _AMD_GPU if AMD_RESOURCE.fullmatch(resource) else resource.removesuffix(".shared")


def read_cards(
    resource: str, offered: int, labels: Mapping[str, str], annotations: Mapping[str, str]
) -> Cards:
    """Read what is behind a resource, of which a node with this metadata has `offered` allocatable units."""
    prefix = label_prefix(resource)
    registered = registered_cards(resource, annotations)
    # The annotation outlives its plugin, whose successor advertises fewer units.
    if offered < sum(card.slots for card in registered if card.is_healthy):
        registered = ()
    name = f"{prefix} {labels.get(f'{prefix}.product', '')} {labels.get(GKE_PARTITION, '')}".lower()
    profile = _MIG_PROFILE.search(name)
    shares = (labels.get(key, "") for key in (f"{prefix}.replicas", _GKE_SHARES))
    return Cards(
        resource=resource,
        offered=offered,
        registered=registered,
        shares=max([1, *(int(each) for each in shares if each.isdecimal())]),
        uses_mps="mps" in {labels.get(f"{prefix}.sharing-strategy"), labels.get(_GKE_STRATEGY)},
        is_mig="mig-" in name or bool(labels.get(GKE_PARTITION)),
        part=int(profile[1]) / _MIG_SLICES if profile else 1 / _amd_partitions(resource, labels),
    )


def registered_cards(resource: str, annotations: Mapping[str, str]) -> tuple[Card, ...]:
    """List the cards that a plugin has registered for a resource; none if its annotation can't be read."""
    plugin = plugin_of(resource)
    if plugin is None:
        return ()
    cordoned = {each.strip() for each in annotations.get(_CORDON, "").split(",")}
    try:
        return tuple(
            Card(
                plugin=plugin,
                id=str(entry["id"]),
                model=str(entry.get("type", "")),
                slots=_amount(entry, "count"),
                memory=_amount(entry, "devmem"),
                # Volcano registers no cores, and Ascend's figure is no percentage.
                cores=_amount(entry, "devcore") if plugin is HAMI else WHOLE,
                is_healthy=entry.get("health") in {True, "true"},
                is_cordoned=entry["id"] in cordoned,
                is_divisible=entry.get("mode") not in {"mig", "remote"},
            )
            for entry in _entries(plugin, annotations.get(plugin.node_annotation, ""))
        )
    except (ValueError, TypeError, KeyError, OverflowError, RecursionError):
        return ()


def memory_factor(card: Card, known_mib: int) -> int | None:
    """Infer the MiB in a unit of a card's memory from its known size, which may be 0; None if that fails.

    Volcano's plugin divides the memory by its gpuMemoryFactor, and no node states that factor.
    """
    if card.plugin is not VOLCANO or card.memory > 0.6 * (known_mib or _SMALLEST_GPU_MIB):
        return 1
    # A size that is known from a product's name is up to 8 % too small.
    fitting = (each for each in _USUAL_FACTORS if 0.99 * known_mib < card.memory * each < 1.1 * known_mib)
    return next(fitting, None)


def _entries(plugin: Plugin, text: str) -> list[dict[str, Any]]:
    """Read each card's fields, from JSON or from the records of Volcano and of older HAMi."""
    if text.startswith("["):
        # Go reads the keys in any case, and plugins rely on that.
        return [{str(key).lower(): value for key, value in dict(each).items()} for each in json.loads(text)]
    fields = (
        ("id", "count", "devmem", "type", "health", "mode")
        if plugin is VOLCANO
        else ("id", "count", "devmem", "devcore", "type", "numa", "health", "index", "mode")
    )
    return [dict(zip(fields, record.split(","), strict=False)) for record in text.split(":") if record]


def _amount(entry: Mapping[str, Any], field: str) -> int:
    """Read a card's number, which the plugins keep in 32 bits. Raises ValueError for any other."""
    amount = int(entry.get(field, 0))
    if not 0 <= amount < 2**31:
        raise ValueError(f"{field} is out of range")
    return amount


def _amd_partitions(resource: str, labels: Mapping[str, str]) -> int:
    """Count the partitions of each AMD card. Their mode, such as cpx_nps4, is the resource or a label."""
    mode = resource.removeprefix("amd.com/")
    if resource == _AMD_GPU:
        mode = next((labels[key] for key in AMD_PARTITION_LABELS if key in labels), "")
    return _AMD_PARTITIONS.get(mode.partition("_")[0], 1)
