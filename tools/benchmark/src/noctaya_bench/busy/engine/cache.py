"""A KV cache that shares equal prefixes, and keeps them until it needs their room."""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Sequence
from typing import NamedTuple


class Block(NamedTuple):
    key: object
    """Stands for the whole prompt up to the block's end."""
    tokens: int
    is_warm: bool = False
    """Whether the engine is to behave as if it had read the block before the measure."""


class Cache:
    def __init__(self, size: int) -> None:
        self.size = size
        self.used = 0
        """The tokens of running requests. The scheduler adds those of the answers."""
        self._holders = Counter[object]()
        self._spare = OrderedDict[object, int]()
        self._spare_tokens = 0
        self._warmed: set[object] = set()

    def needed_for(self, blocks: Sequence[Block]) -> int:
        return sum(block.tokens for block in blocks if block.key not in self._holders)

    def take(self, blocks: Sequence[Block]) -> int:
        """Hold a prompt's blocks, and return how many of its first tokens were cached."""
        self.used += self.needed_for(blocks)
        cached, is_hit = 0, True
        for key, tokens, is_warm in blocks:
            if is_warm and key not in self._warmed:
                self._warmed.add(key)
            elif key not in self._holders and key not in self._spare:
                is_hit = False
            if is_hit:
                cached += tokens
            self._spare_tokens -= self._spare.pop(key, 0)
            self._holders[key] += 1
        return cached

    def release(self, blocks: Sequence[Block], *, were_read: bool) -> None:
        for key, tokens, _ in reversed(blocks):  # a prompt's end is evicted first
            self._holders[key] -= 1
            if self._holders[key]:
                continue
            del self._holders[key]
            self.used -= tokens
            if were_read:
                self._spare[key] = tokens
                self._spare_tokens += tokens

    def evict(self) -> None:
        while self._spare and self.used + self._spare_tokens > self.size:
            self._spare_tokens -= self._spare.popitem(last=False)[1]
