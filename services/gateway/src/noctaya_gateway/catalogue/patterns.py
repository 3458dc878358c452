"""Aliases with `*`, which stands for any text."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

WILDCARD: Final = "*"
LONGEST_NAME: Final = 512
"""Characters of a model's name; a longer one matches no pattern."""
_CACHED_NAMES: Final = 256


def is_pattern(alias: str) -> bool:
    """Whether an alias stands for many names."""
    return WILDCARD in alias


class _Node:
    """One position in the patterns that begin alike."""

    __slots__ = ("after_wildcard", "children", "pattern")

    def __init__(self) -> None:
        self.children: dict[str, _Node] = {}
        self.after_wildcard: _Node | None = None
        self.pattern: str | None = None


class Patterns:
    """A fixed set of patterns in a trie: a match reads the name once, and visits only the patterns whose
    beginning fits it."""

    def __init__(self, patterns: Iterable[str] = ()) -> None:
        self._root: _Node | None = None
        self._cache: dict[str, str | None] = {}
        for pattern in sorted(patterns, reverse=True):
            node = self._root = self._root or _Node()
            for index, piece in enumerate(_pieces(pattern)):
                if index:
                    node.after_wildcard = node.after_wildcard or _Node()
                    node = node.after_wildcard
                for letter in piece:
                    node = node.children.setdefault(letter, _Node())
            node.pattern = pattern

    def match(self, name: str) -> str | None:
        """The matching pattern with the most literal characters, of equals the first by the alphabet."""
        if self._root is None or not 0 < len(name) <= LONGEST_NAME:
            return None
        if name not in self._cache:
            if len(self._cache) >= _CACHED_NAMES:
                self._cache.clear()
            self._cache[name] = min(_matches(self._root, name), key=_precedence, default=None)
        return self._cache[name]


def _pieces(pattern: str) -> list[str]:
    """The literal texts around the wildcards; several wildcards in a row are one."""
    first, *middle, last = pattern.split(WILDCARD)
    return [first, *filter(None, middle), last]


def _matches(root: _Node, name: str) -> list[str]:
    within = [root]
    # A wildcard that was reached can take all further text, so its node stays.
    wildcards = {root.after_wildcard} if root.after_wildcard else set()
    for letter in name:
        within = [child for node in (*within, *wildcards) if (child := node.children.get(letter))]
        wildcards.update(node.after_wildcard for node in within if node.after_wildcard)
        if not within and not wildcards:
            break
    return [node.pattern for node in (*within, *wildcards) if node.pattern is not None]


def _precedence(pattern: str) -> tuple[int, str]:
    return pattern.count(WILDCARD) - len(pattern), pattern
