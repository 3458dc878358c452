"""Key files, each read and parsed once for all the services that use it."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final
from weakref import WeakValueDictionary

from noctaya_service.keys.key_file import SHORT, ClientKey, KeyLimits, KeyNumbers, KeySet, parse_keys
from noctaya_service.process.secret_file import WatchedFile, outgoing_secrets, provider_key, why_empty

from noctaya_gateway.keys.limits import Quotas, move_quotas

log = logging.getLogger(__name__)

Clock = Callable[[], float]
Credentials = tuple[tuple[bytes, bytes], ...]
"""The headers of a request that may hold a key."""

LOCKED: Final = Path(os.devnull, "locked")
"""Stands for the key file of a service whose document may ask for keys but is invalid; it can't exist."""

_LOGGED_LINES: Final = 10
"""Lines of one file that the log names."""


class KeyFile(WatchedFile[KeySet]):
    """A file of client keys, and what its keys have used at this gateway."""

    def __init__(self, path: Path, clock: Clock | None = None) -> None:
        super().__init__(path, self._load, clock)
        self.last = KeySet()
        """The last usable version."""
        self.accepted: dict[KeyLimits, dict[Credentials, ClientKey]] = {}
        """Cache of the credentials that this version accepted, by the default limits of the service."""
        self.quotas: Quotas = {}
        self._numbers = KeyNumbers()
        self.on_change: Callable[[KeyFile, KeySet], None] | None = None
        """Called with the file and its former version after a new one was read."""

    def unnamed_digest(self, name: str) -> bytes:
        """The digest of the key without `name=` that is or was called `name`; else empty."""
        numbered = all(line.numbered for line in self.last.by_name.get(name, ()))
        return self._numbers.owner(name) if numbered else b""

    def _load(self, content: bytes) -> KeySet:
        former = self.last
        self.last = keys = parse_keys(content, former.lines, self._numbers)
        move_quotas(self.quotas, former, keys)
        self.accepted = {}
        for error in keys.errors[:_LOGGED_LINES]:
            log.error("mistake in the key file %s, %s", self.path, error)
        if (rest := len(keys.errors) - _LOGGED_LINES) > 0:
            log.error("the key file %s has %d more mistakes", self.path, rest)
        if keys.weak and keys.weak != former.weak:
            log.warning(
                "the key file %s has keys that are shorter than %d characters or not ASCII, in line %s",
                self.path,
                SHORT,
                ", ".join(map(str, keys.weak[:_LOGGED_LINES])),
            )
        if self.on_change is not None:
            self.on_change(self, former)
        return keys


class EngineKeyFile(WatchedFile[tuple[bytes, ...]]):
    """The file with the key that an engine asks for; its value is the header lines to send."""

    def __init__(self, path: Path, clock: Clock | None = None, *, remote: bool = False) -> None:
        super().__init__(path, _provider_lines if remote else _engine_lines, clock)
        self.remote = remote


def _provider_lines(content: bytes) -> tuple[bytes, ...]:
    return (b"Authorization: Bearer " + provider_key(content),)


def _engine_lines(content: bytes) -> tuple[bytes, ...]:
    keys = outgoing_secrets(content)
    if not keys:
        raise ValueError(why_empty(content, "key"))
    return (b"Authorization: Bearer " + keys[0],)


_key_files: WeakValueDictionary[tuple[Path, Clock], KeyFile] = WeakValueDictionary()
_engine_files: WeakValueDictionary[tuple[Path, Clock, bool], EngineKeyFile] = WeakValueDictionary()


def shared_key_file(path: Path | None, clock: Clock) -> KeyFile | None:
    """The one KeyFile for `path` in the gateway whose event loop has this clock."""
    return None if path is None else _key_files.setdefault((path, clock), KeyFile(path, clock))


def shared_engine_file(path: Path | None, clock: Clock, *, remote: bool = False) -> EngineKeyFile | None:
    """The one EngineKeyFile for `path` in the gateway whose event loop has this clock."""
    if path is None:
        return None
    return _engine_files.setdefault((path, clock, remote), EngineKeyFile(path, clock, remote=remote))
