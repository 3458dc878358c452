"""Which services of a gateway a client may use. A client without a valid key costs the same, however many
services and keys there are."""

from __future__ import annotations

import heapq
import math
from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from typing import Final

from noctaya_service.keys.key_file import KeySet

from noctaya_gateway.errors import (
    LISTED_NAMES,
    AuthenticationUnavailable,
    GatewayError,
    Unauthorized,
    UnknownModel,
)
from noctaya_gateway.keys.authenticator import FORMS, is_cacheable, presented_digests
from noctaya_gateway.keys.shared_file import Clock, Credentials, KeyFile
from noctaya_gateway.routing.listing import there_are, unknown_model
from noctaya_gateway.routing.names import ListedService, Names
from noctaya_gateway.services.key_scope import granted_names
from noctaya_gateway.services.service import Service

_Group = list[tuple[int, Service]]
"""Services with their positions in the list of all."""

FEW_FILES: Final = 4
"""Up to this many files are checked for changes at every lookup."""
RESCAN_INTERVAL: Final = 1.0
"""Seconds between two checks of more files. Only a new key waits for it; a revoked one fails at once."""


class KeyIndex:
    """Finds the key files that hold a key, at a cost that does not grow with files or keys.

    `clock` is monotonic, in seconds.
    """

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


class Access:
    """The services of a gateway, grouped by their key file."""

    def __init__(self, names: Names, clock: Clock) -> None:
        self._names = names
        self._index = KeyIndex(clock)
        self._open: _Group = []
        self._by_file: dict[KeyFile, _Group] = {}
        self.has_keys = False
        """True if some service asks for a key."""
        self.known = self._index.known
        """Credentials that need no `require_key` before their body is read."""

    def update(self, services: Iterable[Service]) -> None:
        """Services came, went or changed; these are all of them now."""
        self._open, self._by_file = [], {}
        for position, service in enumerate(services):
            file = service.auth.file
            (self._open if file is None else self._by_file.setdefault(file, [])).append((position, service))
        self.has_keys = bool(self._by_file)
        self._index.follow(self._by_file)
        vars(self).pop("_open_models", None)

    def require_key(self, credentials: Credentials) -> set[KeyFile]:
        """The key files that accept these credentials; none is enough if some service asks for no key.

        Raises:
            Unauthorized: the credentials open no service, though there are some.
            AuthenticationUnavailable: the same, but their key file may be one that can't be read.
        """
        if not self.has_keys:
            return set()
        files = self._index.holders(credentials)
        if not files and not self._open:
            raise self._index.refusal(credentials)
        return files

    def is_keyless(self, credentials: Credentials) -> bool:
        """Whether a request with these credentials would be answered although it has no valid key."""
        return not self.has_keys or (bool(self._open) and not self._index.holders(credentials))

    def services(self, credentials: Credentials) -> Iterator[Service]:
        """The services that these credentials open. Raises as `require_key`."""
        return self._services(self.require_key(credentials))

    def granted(self, service: Service, credentials: Credentials) -> tuple[str, ...] | None:
        """Return the names of a limited key that lead to `service`; None if the credentials open all."""
        try:
            names = granted_names(service.auth.check(credentials), service.names)
        except (Unauthorized, AuthenticationUnavailable):
            return ()
        if names is None:
            return None
        return tuple(name for name in names if service.key in self._names.owners(name))

    def whole_services(self, credentials: Credentials) -> list[Service]:
        """Return the services that these credentials open with all their models. Raises as `require_key`."""
        return [each for each in self.services(credentials) if self.granted(each, credentials) is None]

    def models(self, credentials: Credentials) -> Iterator[str]:
        """The models that these credentials may use. Raises as `require_key`."""
        listed = self._listed(self.require_key(credentials), credentials)
        return (model_id for service in listed for model_id in service.ids)

    def unknown_model(self, name: str, credentials: Credentials) -> UnknownModel:
        """The error for a model that is not there, or not for this key. Raises as `require_key`."""
        files = self.require_key(credentials)
        if self.has_keys and not files and len(self._open) > LISTED_NAMES:
            # The search for a similar name takes the longer the more there are.
            return unknown_model(name, (), choices=self._open_models, keyed=True)
        return unknown_model(name, list(self._listed(files, credentials)), keyed=self.has_keys)

    @cached_property
    def _open_models(self) -> str:
        return there_are(list(self._listed((), ())))

    def _services(self, files: Iterable[KeyFile]) -> Iterator[Service]:
        return (service for _, service in heapq.merge(self._open, *(self._by_file[file] for file in files)))

    def _listed(self, files: Iterable[KeyFile], credentials: Credentials) -> Iterator[ListedService]:
        for service in self._services(files):
            if not service.leaving:
                listed, granted = self._names.listed(service.key), self.granted(service, credentials)
                yield listed if granted is None else listed._replace(ids=granted, names=granted)
