"""The weights that a checkpoint's index passes over. A model's size and its download both follow this."""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Final

MAX_INDEX_BYTES: Final = 32 * 2**20
_INDEXES: Final = {
    "model.safetensors.index.json": re.compile(r"[^/]*\.safetensors"),
    "pytorch_model.bin.index.json": re.compile(r"pytorch_model[^/]*\.bin"),
}
"""The files among which each index chooses."""
_SHARD_NUMBER: Final = re.compile(r"-\d+(?=-of-\d+\.)")


def unindexed_weights(sizes: Mapping[str, int], read: Callable[[str], bytes]) -> set[str]:
    """Find each series of shards, and each single file, of which the index names nothing.

    An index is read only if it has a choice. Errors of `read` pass through.
    """
    unindexed: set[str] = set()
    for index, pattern in _INDEXES.items():
        weights = set(filter(pattern.fullmatch, sizes))
        series = _series(weights)
        if len(series) < 2 or not 0 < sizes.get(index, 0) <= MAX_INDEX_BYTES:
            continue
        named = _named_files(read(index))
        # An index that names absent files may itself be the leftover.
        if named and named <= weights:
            unindexed.update(*filter(named.isdisjoint, series))
    return unindexed


def _series(paths: Iterable[str]) -> list[set[str]]:
    series: dict[str, set[str]] = defaultdict(set)
    for path in paths:
        series[_SHARD_NUMBER.sub("", path)].add(path)
    return list(series.values())


def _named_files(index: bytes) -> set[str]:
    with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return set(json.loads(index)["weight_map"].values())
    return set()
