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

from noctaya_core.cluster.cards import WHOLE, Card, Cards, lists_shares, read_cards
from noctaya_core.turns import Place

from noctaya_operator.kube.objects import Object, annotations_of, key_of, labels_of
from noctaya_operator.room.pods import Amounts

MAX_COMBINATIONS: Final = 70
"""Sets of GPUs that are considered on one node: all that eight GPUs have."""

_USE_TYPE, _AVOID_TYPE = "nvidia.com/use-gputype", "nvidia.com/nouse-gputype"
_USE_ID, _AVOID_ID = "nvidia.com/use-gpuuuid", "nvidia.com/nouse-gpuuuid"
FILTERS: Final = (_USE_TYPE, _AVOID_TYPE, _USE_ID, _AVOID_ID)
"""Annotations by which a Pod chooses among GPUs."""


class Share(NamedTuple):
    """The part of one GPU that a Pod was given."""

    gpu: str
    memory: int
    cores: int


@dataclass(frozen=True, kw_only=True)
class Gpu(Card):
    """A registered card on its node."""

    node: str

    @property
    def usable(self) -> bool:
        """False if it is unhealthy, cordoned, or in a mode that pools can't describe, such as MIG."""
        return self.takes_pods and self.is_divisible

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


def cards_of(node: Object, resource: str) -> Cards:
    """Read what is behind a resource of a pruned node, which is empty if it is unknown."""
    offered = node.get("status", {}).get("allocatable", {}).get(resource, 0)
    return read_cards(resource, offered, labels_of(node), annotations_of(node))


def most_for_one_pod(node: Object, resource: str, requests: Amounts) -> int:
    """Find how much of a resource a Pod with these requests can get on a pruned node that is empty."""
    if "/" in resource:
        return cards_of(node, resource).most_for(requests)
    return int(node["status"]["allocatable"].get(resource, 0))


def gpus_of(node: Object) -> list[Gpu]:
    """List the cards of a pruned node that a plugin shares."""
    return [
        Gpu(node=key_of(node).name, **vars(card))
        for resource in node["status"]["allocatable"]
        if "/" in resource
        for card in cards_of(node, resource).registered
    ]


def share_annotations(pod: Object) -> dict[str, str]:
    """Pick the annotations that say which cards a Pod wants, and which it was given."""
    return {key: text for key, text in annotations_of(pod).items() if key in FILTERS or lists_shares(key)}


def shares_of(annotations: Mapping[str, str]) -> list[Share]:
    """The shares that a Pod's annotations list."""
    records = (
        record.split(",")
        for key, text in annotations.items()
        if lists_shares(key)
        for record in text.replace(";", ":").split(":")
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
