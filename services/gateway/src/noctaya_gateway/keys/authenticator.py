"""Client authentication by API key (rule G10).

A request presents a key as `Authorization: Bearer <key>` (any case of the scheme), `x-api-key`, `api-key` or,
for a WebSocket, as a subprotocol (`subprotocols`); only the first header of each name counts. With
authentication on, the credential headers never reach the backend; with it off they pass through. An engine
that has a key of its own is shown that one instead.

A key file that is missing or has no usable key lets no client in.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Container, Iterator
from typing import Final, NoReturn

from noctaya_service.keys.bearer import bearer_token
from noctaya_service.keys.key_file import UNLIMITED, ClientKey, KeyLimits, KeySet, digest_of

from noctaya_gateway.client.subprotocols import HEADER as SUBPROTOCOLS
from noctaya_gateway.client.subprotocols import keys_of
from noctaya_gateway.errors import AuthenticationUnavailable, Unauthorized
from noctaya_gateway.keys.shared_file import LOCKED, Credentials, EngineKeyFile, KeyFile

log = logging.getLogger(__name__)

CREDENTIAL_HEADERS = frozenset({b"authorization", b"x-api-key", b"api-key", SUBPROTOCOLS})
FORMS: Final = 4
"""Ways to present a key that are cached, on average for each key."""
_LARGEST_CACHED: Final = 2048
"""Bytes of credential headers that are cached."""
_MOST_SUBPROTOCOL_KEYS: Final = 4
"""Keys that are tried of one header; else a single head could try thousands."""


class Authenticator:
    """Checks the keys of one service's requests.

    Args:
        file: the key file; None switches authentication off.
        engine: the file with the key that the engine asks for; None if it asks for none.
        default: limits of keys that have none of their own.
        on_names: called with the names of all keys when they have changed.
        on_problem: called with the reason when every request is refused from now on, with an empty one when
            that is over.
    """

    def __init__(
        self,
        file: KeyFile | None,
        *,
        engine: EngineKeyFile | None = None,
        default: KeyLimits = UNLIMITED,
        on_names: Callable[[Container[str]], None] = lambda names: None,
        on_problem: Callable[[str], None] = lambda problem: None,
    ) -> None:
        self.file = file
        self.engine = engine
        self._default = default
        self._on_names = on_names
        self._on_problem = on_problem
        self._problem = ""
        self._keys = KeySet()
        self._accepted: dict[Credentials, ClientKey] = {}
        self.credential_headers: frozenset[bytes] = CREDENTIAL_HEADERS if file or engine else frozenset()
        """Lower-case names of headers that must not be passed on."""

    @property
    def enabled(self) -> bool:
        """True when a key is asked for."""
        return self.file is not None

    @property
    def malformed(self) -> bool:
        """True while the key file in use has a mistake."""
        return self.file is not None and (keys := self.file.read()) is not None and bool(keys.errors)

    @property
    def renamed(self) -> dict[str, str]:
        """`KeySet.renamed` of the key file as it is now."""
        return {} if self.file is None else (self.file.read() or self.file.last).renamed

    def look(self) -> str:
        """Read the files now; returns the reason why every request is refused, empty when none is."""
        with contextlib.suppress(AuthenticationUnavailable):
            if self.file is not None and (keys := self.file.read()) is not self._keys:
                self._switch(self.file, keys)
            self.engine_lines()
        return self._problem

    def engine_lines(self) -> tuple[bytes, ...]:
        """Header lines with the engine's own key.

        Raises:
            AuthenticationUnavailable: it can't be read.
        """
        if self.engine is None:
            return ()
        lines = self.engine.read()
        if lines is None and self.engine.remote:
            self._report(f"the key for the remote model can't be read: {self.engine.problem}")
            raise AuthenticationUnavailable("The key that is configured for the remote model can't be read.")
        if lines is None:
            self._fail(f"the key of the engine can't be read: {self.engine.problem}")
        if self._problem:
            self._report("")
        return lines

    def check(self, credentials: Credentials) -> ClientKey | None:
        """The key the request came with, None when none is asked for.

        Raises:
            Unauthorized: it came with none that is known.
            AuthenticationUnavailable: the keys can't be read.
        """
        file = self.file
        if file is None:
            return None
        if (keys := file.read()) is not self._keys:
            self._switch(file, keys)
        # Looked up by a keyed hash; only what was once accepted by its digest is ever found.
        if (key := self._accepted.get(credentials)) is not None:
            return key
        for digest in presented_digests(credentials):
            if (key := self._keys.find(digest, self._default)) is not None:
                if len(self._accepted) >= FORMS * len(self._keys.lines):
                    self._accepted.clear()
                if is_cacheable(credentials):
                    self._accepted[credentials] = key
                return key
        raise Unauthorized

    def _switch(self, file: KeyFile, keys: KeySet | None) -> None:
        """Use another version of the key file."""
        if file.path == LOCKED:
            self._fail("its document may ask for API keys, but is invalid or unreadable")
        if keys is None:
            self._fail(f"the API keys can't be read: {file.problem}")
        self._keys = keys
        self._accepted = file.accepted.setdefault(self._default, {})
        self._report("")
        self._on_names(keys.by_name)

    def _fail(self, problem: str) -> NoReturn:
        self._report(problem)
        raise AuthenticationUnavailable

    def _report(self, problem: str) -> None:
        if problem != self._problem:
            self._problem = problem
            self._on_problem(problem)


def is_cacheable(credentials: Credentials) -> bool:
    """Whether the headers are small enough to be kept in a cache."""
    return sum(len(name) + len(value) for name, value in credentials) <= _LARGEST_CACHED


def presented_digests(credentials: Credentials) -> Iterator[bytes]:
    """The digests of the keys in a request's headers."""
    seen: set[bytes] = set()
    for name, value in credentials:
        lowered = name.lower()
        if lowered not in CREDENTIAL_HEADERS or lowered in seen:
            continue
        seen.add(lowered)
        if lowered == SUBPROTOCOLS:
            yield from map(digest_of, keys_of(value)[:_MOST_SUBPROTOCOL_KEYS])
        elif lowered == b"authorization":
            if token := bearer_token(value):
                yield digest_of(token)
        else:
            yield digest_of(value)


def log_key_problem(problem: str, *, remote: str) -> None:
    """Log why keys can't be read, or that they can again. `remote` names a remote model."""
    if problem and remote:
        log.error("all requests for %s are refused: %s", remote, problem)
    elif problem:
        log.error("all requests are refused: %s", problem)
    else:
        log.info("the API keys can be read again")
