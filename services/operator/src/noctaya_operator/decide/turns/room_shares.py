"""GPUs that HAMi or Volcano's vGPU plugin divide among Pods.

Such a node advertises each GPU many times, so its allocatable resources don't show when it is full. The real
GPUs are in an annotation of the node, and the shares of each Pod in an annotation of the Pod. Each GPU gives
three pools: its slots, its memory and its cores.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Final, NamedTuple

from noctaya_core.cluster.sharing import registered_gpus
from noctaya_core.turns import Place

from noctaya_operator.decide.turns.room_pods import Amounts

WHOLE: Final = 100
"""The cores, and the percentage of memory, of a whole GPU."""
MAX_COMBINATIONS: Final = 70
"""Sets of GPUs that are considered on one node: all that eight GPUs have."""


@dataclass(frozen=True)
class Plugin:
    """The default names of one sharing plugin's resources and annotations."""

    count: str
    memory: str
    percentage: str
    cores: str
    node_annotation: str
    pod_annotation: str
    ignored: tuple[str, ...] = ()

    @property
    def per_gpu(self) -> tuple[str, ...]:
        """The resources that are not taken from the node as a whole."""
        return self.memory, self.percentage, self.cores, *self.ignored


HAMI: Final = Plugin(
    count="nvidia.com/gpu",
    memory="nvidia.com/gpumem",
    percentage="nvidia.com/gpumem-percentage",
    cores="nvidia.com/gpucores",
    node_annotation="hami.io/node-nvidia-register",
    pod_annotation="hami.io/vgpu-devices-allocated",
    ignored=("nvidia.com/priority",),
)
VOLCANO: Final = Plugin(
    count="volcano.sh/vgpu-number",
    memory="volcano.sh/vgpu-memory",
    percentage="volcano.sh/vgpu-memory-percentage",
    cores="volcano.sh/vgpu-cores",
    node_annotation="volcano.sh/node-vgpu-register",
    pod_annotation="volcano.sh/vgpu-ids-new",
)
PLUGINS: Final = {plugin.count: plugin for plugin in (HAMI, VOLCANO)}

_CORDON: Final = "hami.io/device-cordon"
_USE_TYPE, _AVOID_TYPE = "nvidia.com/use-gputype", "nvidia.com/nouse-gputype"
_USE_ID, _AVOID_ID = "nvidia.com/use-gpuuuid", "nvidia.com/nouse-gpuuuid"
FILTERS: Final = (_USE_TYPE, _AVOID_TYPE, _USE_ID, _AVOID_ID)
"""Annotations by which a Pod chooses among GPUs."""
POD_ANNOTATIONS: Final = (*FILTERS, HAMI.pod_annotation, VOLCANO.pod_annotation)
NODE_ANNOTATIONS: Final = (_CORDON, HAMI.node_annotation, VOLCANO.node_annotation)


class Share(NamedTuple):
    """The part of one GPU that a Pod was given."""

    gpu: str
    memory: int
    cores: int


@dataclass(frozen=True, kw_only=True)
class Gpu:
    """One physical GPU."""

    plugin: Plugin
    node: str
    id: str
    model: str
    slots: int
    memory: int
    cores: int
    usable: bool
    """False if it is unhealthy, cordoned, or in a mode that pools can't describe, such as MIG."""

    def pools(self, slots: int, memory: int, cores: int) -> dict[Place, int]:
        """Amounts of its three pools."""
        where, plugin = f"{self.node}/{self.id}", self.plugin
        return {(plugin.count, where): slots, (plugin.memory, where): memory, (plugin.cores, where): cores}

    def taken(self, memory: int, cores: int) -> dict[Place, int]:
        """What one share takes. A share with all cores admits no other, so it takes all slots."""
        return self.pools(self.slots if cores == self.cores == WHOLE else 1, memory, cores)

    def needed(self, requests: Amounts) -> dict[Place, int]:
        """What a Pod with these requests needs of it."""
        percentage = requests.get(self.plugin.percentage, WHOLE)
        memory = requests.get(self.plugin.memory) or self.memory * percentage // WHOLE
        # A Pod that asks for no cores is still kept off a GPU that has none left.
        return self.taken(memory, requests.get(self.plugin.cores) or min(1, self.cores))

    def passes(self, filters: Mapping[str, str]) -> bool:
        """Whether a Pod's annotations allow it."""
        use, avoid, use_ids, avoid_ids = (_listed(filters.get(name, "")) for name in FILTERS)
        model = self.model.upper()
        return (
            (not use or any(part.upper() in model for part in use))
            and not any(part.upper() in model for part in avoid)
            and (not use_ids or self.id in use_ids)
            and self.id not in avoid_ids
        )


def gpus_of(node: str, annotations: Mapping[str, str]) -> list[Gpu]:
    """The shared GPUs that a node's annotations list. An annotation that can't be read lists none."""
    cordoned = _listed(annotations.get(_CORDON, ""))
    found: list[Gpu] = []
    for plugin in PLUGINS.values():
        try:
            found += [
                Gpu(
                    plugin=plugin,
                    node=node,
                    id=str(entry["id"]),
                    model=str(entry.get("type", "")),
                    slots=int(entry.get("count", 0)),
                    memory=int(entry.get("devmem", 0)),
                    cores=int(entry.get("devcore", WHOLE if plugin is VOLCANO else 0)),
                    usable=entry.get("health") in {True, "true"}
                    and entry.get("mode") not in {"mig", "remote"}
                    and entry["id"] not in cordoned,
                )
                for entry in registered_gpus(
                    annotations.get(plugin.node_annotation, ""), volcano=plugin is VOLCANO
                )
            ]
        except (ValueError, TypeError, KeyError, OverflowError):
            continue
    return found


def shares_of(annotations: Mapping[str, str]) -> list[Share]:
    """The shares that a Pod's annotations list."""
    records = (
        record.split(",")
        for plugin in PLUGINS.values()
        for record in annotations.get(plugin.pod_annotation, "").replace(";", ":").split(":")
    )
    return [
        Share(fields[0], int(fields[2]), int(fields[3]))
        for fields in records
        if len(fields) >= 4 and all(field.isdecimal() and len(field) < 20 for field in fields[2:4])
    ]


def taken_by(shares: Iterable[Share], gpus: Sequence[Gpu]) -> Counter[Place]:
    """What shares take of the pools of a node's GPUs."""
    total = Counter[Place]()
    for share in shares:
        for gpu in gpus:
            if gpu.id == share.gpu:
                total.update(gpu.taken(share.memory, share.cores))
    return total


def choices(needs: Sequence[Mapping[Place, int]], count: int) -> Iterator[dict[Place, int]]:
    """The ways to take `count` different GPUs, given what each would need; only neighbours if too many."""
    sets: Iterable[Sequence[Mapping[Place, int]]] = combinations(needs, count)
    if math.comb(len(needs), count) > MAX_COMBINATIONS:
        sets = (needs[first : first + count] for first in range(len(needs) - count + 1))
    for chosen in sets:
        total = Counter[Place]()
        for gpu in chosen:
            total.update(gpu)
        yield dict(total)


def _listed(text: str) -> list[str]:
    return [part for part in map(str.strip, text.split(",")) if part]
