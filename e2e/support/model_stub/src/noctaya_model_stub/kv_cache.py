"""An engine's KV cache: the blocks of running requests, and recent prefixes in the space that is left."""

import math
from collections import Counter, OrderedDict
from collections.abc import Sequence
from itertools import takewhile

BLOCK = 512  # tokens


def blocks_of(words: Sequence[str], total: int) -> list[object]:
    """Name the blocks of a request with `total` tokens. Equal names mean an equal prompt up to there."""
    blocks: list[object] = []
    prefix = 0
    for end in range(BLOCK, len(words) + 1, BLOCK):
        prefix = hash((prefix, *words[end - BLOCK : end]))
        blocks.append(prefix)
    return blocks + [object() for _ in range(math.ceil(total / BLOCK) - len(blocks))]


class KvCache:
    def __init__(self, tokens: int) -> None:
        self._capacity = tokens // BLOCK
        self._used: Counter[object] = Counter()
        self._kept: OrderedDict[object, None] = OrderedDict()  # the oldest first

    @property
    def usage(self) -> float:
        """The share that running requests use; as in vLLM, kept prefixes count as free."""
        return min(1.0, len(self._used) / self._capacity) if self._capacity else 0

    def fits(self, blocks: Sequence[object]) -> bool:
        new = sum(block not in self._used for block in blocks)
        return not self._used or len(self._used) + new <= self._capacity

    def take(self, blocks: Sequence[object]) -> int:
        """Use these blocks, and return how many tokens at their beginning were there already."""
        found = len(list(takewhile(lambda block: block in self._used or block in self._kept, blocks)))
        self._used.update(blocks)
        for block in blocks:
            self._kept.pop(block, None)
        while self._kept and len(self._used) + len(self._kept) > self._capacity:
            self._kept.popitem(last=False)
        return found * BLOCK

    def release(self, blocks: Sequence[object]) -> None:
        for block in reversed(blocks):  # so that a prefix loses its end first
            self._used[block] -= 1
            if not self._used[block]:
                del self._used[block]
                if isinstance(block, int):
                    self._kept[block] = None
