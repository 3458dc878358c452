"""Reads or replaces members of one JSON object of any size and depth, in constant memory and linear time."""

from __future__ import annotations

import itertools
import json
import re
from array import array
from collections.abc import Iterable, Iterator
from contextlib import suppress

LOOKAHEAD = 8 * 1024
"""Bytes within which a member must have its whole value; twice as many are held at most."""

_DEPTH_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
"""Each bracket as a signed byte: what it adds to the depth."""
_NO_STRUCTURE = bytes(set(range(256)) - set(b'[]{}"'))

_ENVELOPES = (b"message", b"response")
"""Members of an event whose own members count as well."""

_decode_start = json.JSONDecoder().raw_decode

STRING = rb'"(?:[^"\\]++|\\.)*+"'

_VALUE = re.compile(STRING, re.DOTALL)


class JsonScanner:
    """A position in the object: within a string or not, and how deep. `keys` comes from `key_pattern`."""

    __slots__ = ("_depth", "_escaped", "_held", "_in_string", "_key_depth", "_keys")

    def __init__(self, keys: re.Pattern[bytes]) -> None:
        self._keys = keys
        self._held = bytearray()
        self._depth = 0
        self._key_depth = 1
        """Depth of the keys that count: 2 within an event's `message` or `response`."""
        self._in_string = self._escaped = False

    def _take_keys(self, data: bytes, count: int) -> Iterator[re.Match[bytes]]:
        """The keys that count and begin in the first `count` bytes of `data`, a copy of the held bytes.
        After the last key, those bytes are dropped."""
        position = 0
        for key in self._keys.finditer(data):
            if key.start() >= count:
                break
            self._advance(data[position : key.start()])
            position = key.start()
            if self._in_string or self._depth != self._key_depth:
                continue
            if key[1] not in _ENVELOPES:
                yield key
            elif self._depth == 1 and data.startswith(b"{", key.end()):
                self._key_depth = 2
        self._advance(data[position:count])
        del self._held[:count]

    def _advance(self, data: bytes) -> None:
        """Follow strings and brackets through `data`, without a step of Python for each."""
        if self._escaped or b"\\" in data:
            data = (b"\\" + data if self._escaped else data).replace(b"\\\\", b"").replace(b'\\"', b"")
            self._escaped = data.endswith(b"\\")
        parts = data.translate(_DEPTH_STEPS, _NO_STRUCTURE).split(b'"')
        steps = b"".join(parts[self._in_string :: 2])
        self._in_string ^= len(parts) % 2 == 0
        if self._key_depth == 2 and steps:
            depths = itertools.accumulate(array("b", steps))
            if self._depth + min(depths) < 2:
                self._key_depth = 1
        self._depth += 2 * steps.count(1) - len(steps)


def key_pattern(names: Iterable[str], *, event: bool = True) -> re.Pattern[bytes]:
    """The keys of the outermost members `names`; in an `event` also of those in `message` or `response`."""
    keys = (*map(str.encode, names), *(_ENVELOPES if event else ()))
    return re.compile(rb'"(%b)"\s*+:\s*+' % b"|".join(keys))


_MODEL_KEY = key_pattern(["model"], event=False)
_EVENT_KEYS = key_pattern(["model"])


class MemberScanner(JsonScanner):
    """Reads the outermost members that `keys` names, and those of the outermost `message` or `response`."""

    __slots__ = ("_inner", "_outer")

    def __init__(self, keys: re.Pattern[bytes]) -> None:
        super().__init__(keys)
        self._outer: dict[str, object] = {}
        self._inner: dict[str, object] = {}

    def feed(self, data: bytes) -> None:
        """Take the next bytes."""
        self._held += data
        if len(self._held) > 2 * LOOKAHEAD:
            self._scan(len(self._held) - LOOKAHEAD)

    def end(self) -> tuple[dict[str, object], dict[str, object]]:
        """The outer and the inner members that have come whole; only their ASCII text is right."""
        self._scan(len(self._held))
        return self._outer, self._inner

    def _scan(self, count: int) -> None:
        """Read the members whose keys begin in the first `count` held bytes, and drop those bytes."""
        data = bytes(self._held)
        for key in self._take_keys(data, count):
            members = self._outer if self._depth == 1 else self._inner
            text = data[key.end() : key.start() + LOOKAHEAD].decode("latin-1")
            with suppress(ValueError, RecursionError):
                value, end = _decode_start(text)
                if end < len(text):  # else it may be a number that was cut
                    members[key[1].decode()] = value


class ModelScanner(JsonScanner):
    """Gives the outermost `model` the JSON string `name`; in an `event` also that of `message` or `response`.

    Only the first is replaced. Text that is no JSON object passes unchanged.
    """

    __slots__ = ("_done", "_name")

    def __init__(self, name: bytes, *, event: bool = False) -> None:
        super().__init__(_EVENT_KEYS if event else _MODEL_KEY)
        self._name = name
        self._done = False

    def feed(self, data: bytes) -> bytes:
        """Take the next bytes; returns what can be sent, perhaps nothing."""
        if not (self._done or self._held):
            if not (first := data.lstrip()[:1]):
                return data
            self._done = first != b"{"
        if self._done:
            return data
        self._held += data
        return self._scan(len(self._held) - LOOKAHEAD) if len(self._held) > 2 * LOOKAHEAD else b""

    def end(self) -> bytes:
        """The object is complete; returns what is left."""
        return self._scan(len(self._held))

    def _scan(self, count: int) -> bytes:
        """Release the first `count` held bytes, or all if the model's key begins among them."""
        data = bytes(self._held)
        for key in self._take_keys(data, count):
            if value := _VALUE.match(data, key.end()):
                self._done = True
                self._held.clear()
                return data[: value.start()] + self._name + data[value.end() :]
        return data[:count]
