"""Which key files of a gateway hold a key, at a cost that does not grow with files or keys."""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Final

from noctaya_api._shared.keys.key_file import KeySet

from noctaya_gateway.errors import AuthenticationUnavailable, GatewayError, Unauthorized
from noctaya_gateway.keys.authenticator import FORMS, is_cacheable, presented_digests
from noctaya_gateway.keys.shared_file import Clock, Credentials, KeyFile

FEW_FILES: Final = 4
"""Up to this many files are checked for changes at every lookup."""
RESCAN_INTERVAL: Final = 1.0
"""Seconds between two checks of more files. Only a new key waits for it; a revoked one fails at once."""


class KeyIndex:
    """The keys of all key files, by digest; `clock` is monotonic, in seconds."""

    def __init__(self, clock: Clock) -> None:
        self.known: set[Credentials] = set()
        """Credentials that held a key when last checked. They may have their body read, and no more: their
        service checks them again."""
        self._clock = clock
        self._files: set[KeyFile] = set()
        self._by_digest: dict[bytes, set[KeyFile]] = {}
        """Has the last usable keys of a file that is unreadable now."""
        self._scanned_at = -math.inf
        self._any_readable = False

    def follow(self, files: Collection[KeyFile]) -> None:
        """Index these files from now on, and no others."""
        for file in self._files.difference(files):
            file.on_change = None
            self._remove(file, file.last)
        for file in set(files) - self._files:
            file.on_change = self._replace
            self._replace(file, KeySet())
        self._files = set(files)
        self._scanned_at = -math.inf

    def holders(self, credentials: Credentials) -> set[KeyFile]:
        """The files that hold one of the presented keys now."""
        now = self._clock()
        if len(self._files) <= FEW_FILES or now - self._scanned_at >= RESCAN_INTERVAL:
            self._scanned_at = now
            self._any_readable = sum(file.read() is not None for file in self._files) > 0
        found = {
            file
            for digest in presented_digests(credentials)
            for file in tuple(self._by_digest.get(digest, ()))  # reading a changed file updates the index
            if (keys := file.read()) is not None and digest in keys.lines
        }
        if not found:
            self.known.discard(credentials)
        elif is_cacheable(credentials):
            if len(self.known) >= FORMS * len(self._by_digest):
                self.known.clear()
            self.known.add(credentials)
        return found

    def refusal(self, credentials: Credentials) -> GatewayError:
        """The error for credentials without `holders`. One unreadable file does not turn the wrong keys of
        all other services into 503, which clients retry."""
        was_valid = any(digest in self._by_digest for digest in presented_digests(credentials))
        return AuthenticationUnavailable() if was_valid or not self._any_readable else Unauthorized()

    def _replace(self, file: KeyFile, former: KeySet) -> None:
        self._remove(file, former)
        for digest in file.last.lines:
            self._by_digest.setdefault(digest, set()).add(file)

    def _remove(self, file: KeyFile, keys: KeySet) -> None:
        self.known.clear()
        for digest in keys.lines:
            files = self._by_digest[digest]
            files.remove(file)
            if not files:
                del self._by_digest[digest]
