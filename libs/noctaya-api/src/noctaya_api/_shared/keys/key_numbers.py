"""The names `key-N` of keys without `name=`, which stay with their keys while a key file changes.

A name that is derived from the key would be the same at every gateway, but would let any reader of the
metrics test guesses of the key.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

REMEMBERED: Final = 1000
"""Names that are remembered beside those in use."""

_NUMBERED: Final = re.compile(r"key-[1-9][0-9]*")


class KeyNumbers:
    """Names the keys of one file. A new key gets its position as its number, or else the next unused one."""

    def __init__(self) -> None:
        self._owners: dict[str, bytes] = {}
        """The digest of the last key with each name `key-N`, least recently used first."""
        self._highest = 0

    def assign(self, keys: Sequence[tuple[bytes, str]]) -> list[str]:
        """The names in a new version of the file, from each line's digest and its `name=` or empty text."""
        given = {name for _, name in keys}
        known = {digest: name for name, digest in self._owners.items() if name not in given}
        names = []
        for position, (digest, name) in enumerate(keys, 1):
            if not name and digest not in known:
                self._highest = max(self._highest + 1, position)
                while (number := f"key-{self._highest}") in given or number in self._owners:
                    self._highest += 1
                known[digest] = number
            names.append(name or known[digest])
            if _NUMBERED.fullmatch(names[-1]):
                self._owners.pop(names[-1], None)
                self._owners[names[-1]] = digest
        self._owners = dict(list(self._owners.items())[-len(keys) - REMEMBERED :])
        return names

    def owner(self, name: str) -> bytes:
        """The digest of the last key that was called `key-N`; empty for any other name."""
        return self._owners.get(name, b"")

    def renamed(self, names: Mapping[bytes, str]) -> dict[str, str]:
        """Each `key-N` whose key has another name in `names`, with that name; empty text if it is gone."""
        return {old: new for old, digest in self._owners.items() if (new := names.get(digest, "")) != old}
