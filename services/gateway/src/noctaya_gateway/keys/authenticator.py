"""Client authentication by API key (rule G10).

The key comes from a mounted Secret file that may hold several keys, one a line, each with a name and limits
(`keys`). A request presents one as `Authorization: Bearer <key>` (any case of the scheme), `x-api-key`,
`api-key` or, for a WebSocket, as a subprotocol (`subprotocols`); only the first header of each name counts.
Comparison is in constant time over digests. With authentication on, the credential headers never reach the
backend; with it off they pass through. An engine that has a key of its own is shown that one instead.

A file that was changed for one that can't be understood changes nothing: the keys read last stay good, the
fault is logged and shown as a metric. One that is missing or blank lets nobody in.
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import logging
from collections.abc import Callable, Sequence

from noctaya_api.process.token_file import TokenFile, TokenUnavailable

from noctaya_gateway.client.subprotocols import HEADER as SUBPROTOCOLS
from noctaya_gateway.client.subprotocols import keys_of
from noctaya_gateway.errors import AuthenticationUnavailable, Unauthorized
from noctaya_gateway.keys.key_file import UNLIMITED, ClientKey, KeyLimits, MalformedKeys, parse_keys

log = logging.getLogger(__name__)

CREDENTIAL_HEADERS = frozenset({b"authorization", b"x-api-key", b"api-key", SUBPROTOCOLS})
_LENGTHS = frozenset(len(name) for name in CREDENTIAL_HEADERS)
_FORMS = 4
"""Ways to present a key that are remembered, on average for each key."""
_BESIDE_KEY = 512
"""Bytes that remembered headers may have beside their key."""


class Authenticator:
    """Lets requests in by key.

    Args:
        file: the key file; None switches authentication off.
        engine: the file with the key that the engine asks for; None if it asks for none.
        default: limits of keys that have none of their own.
        on_names: called with the names of all keys whenever the file was read.
        on_problem: called with the reason when every request is refused from now on, with an empty one when
            that is over.
    """

    def __init__(
        self,
        file: TokenFile | None,
        *,
        engine: TokenFile | None = None,
        default: KeyLimits = UNLIMITED,
        on_names: Callable[[Sequence[str]], None] = lambda names: None,
        on_problem: Callable[[str], None] = lambda problem: None,
    ) -> None:
        self._file = file
        self.engine = engine
        """File with the engine's own key."""
        self._default = default
        self._on_names = on_names
        self._on_problem = on_problem
        self._problem = ""
        self._lines: tuple[bytes, ...] = ()
        self._keys: tuple[tuple[bytes, ClientKey], ...] = ()
        self._accepted: dict[tuple[tuple[bytes, bytes], ...], ClientKey] = {}
        """The keys of credential headers that were let in since the file last changed."""
        self.malformed = False
        """True while the file holds something that can't be understood."""
        self.credential_headers: frozenset[bytes] = CREDENTIAL_HEADERS if file or engine else frozenset()
        """Lower-case names of headers that must not be passed on."""

    @property
    def enabled(self) -> bool:
        """True when a key is asked for."""
        return self._file is not None

    def look(self) -> str:
        """Read the files now; the reason why every request is refused, empty when none is.

        Done at the start too: the keys may be spoilt when the first request comes, and these stay good.
        """
        with contextlib.suppress(AuthenticationUnavailable):
            if self._file is not None:
                self._current(self._file)
            self.engine_lines()
        return self._problem

    def engine_lines(self) -> tuple[bytes, ...]:
        """Header lines with the engine's own key.

        Raises:
            AuthenticationUnavailable: it can't be read.
        """
        if self.engine is None:
            return ()
        try:
            key = self.engine.tokens()[0]
        except TokenUnavailable as error:
            self._now(f"the key of the engine can't be read: {error}")
            raise AuthenticationUnavailable from error
        if self._problem:
            self._now("")
        return (b"Authorization: Bearer " + key,)

    def check(self, headers: Sequence[tuple[bytes, bytes]]) -> ClientKey | None:
        """The key the request came with, None when none is asked for.

        Raises:
            Unauthorized: it came with none that is known.
            AuthenticationUnavailable: the keys can't be read.
        """
        file = self._file
        if file is None:
            return None
        self._current(file)
        headers = tuple(headers)
        # Looked up by a keyed hash; only what the full comparison once accepted is ever found.
        if (key := self._accepted.get(headers)) is not None:
            return key
        for presented in _credentials(headers):
            if (key := self._find(presented)) is not None:
                self._remember(headers, key)
                return key
        raise Unauthorized

    def _current(self, file: TokenFile) -> None:
        try:
            lines = file.tokens()
        except TokenUnavailable as error:
            self._now(f"the API keys can't be read: {error}")
            raise AuthenticationUnavailable from error
        if lines is not self._lines:
            self._take(lines)

    def _take(self, lines: tuple[bytes, ...]) -> None:
        self._lines = lines
        try:
            keys = parse_keys(lines, default=self._default)
        except MalformedKeys as error:
            self.malformed = True
            if not self._keys:
                self._lines = ()
                self._now(f"the API keys can't be understood: {error}")
                raise AuthenticationUnavailable from error
            log.error("the key file can't be understood, the keys read before stay good: %s", error)  # noqa: TRY400
            return
        self.malformed = False
        self._now("")
        self._keys = tuple((hashlib.sha256(key.secret).digest(), key) for key in keys)
        self._accepted.clear()
        self._on_names([key.name for key in keys])

    def _now(self, problem: str) -> None:
        if problem != self._problem:
            self._problem = problem
            self._on_problem(problem)

    def _remember(self, headers: tuple[tuple[bytes, bytes], ...], key: ClientKey) -> None:
        if len(self._accepted) >= _FORMS * len(self._keys):
            self._accepted.clear()
        if sum(len(name) + len(value) for name, value in headers) <= len(key.secret) + _BESIDE_KEY:
            self._accepted[headers] = key

    def _find(self, presented: bytes) -> ClientKey | None:
        digest = hashlib.sha256(presented).digest()
        found: ClientKey | None = None
        for expected, key in self._keys:
            if hmac.compare_digest(expected, digest) and found is None:
                found = key
        return found


def _credentials(headers: Sequence[tuple[bytes, bytes]]) -> Sequence[bytes]:
    header_names: set[bytes] = set()
    found: list[bytes] = []
    for name, value in headers:
        if len(name) not in _LENGTHS:
            continue
        lowered = name.lower()
        if lowered not in CREDENTIAL_HEADERS or lowered in header_names:
            continue
        header_names.add(lowered)
        if lowered == SUBPROTOCOLS:
            found += keys_of(value)
        elif lowered == b"authorization":
            scheme, _, credential = value.partition(b" ")
            if scheme.lower() == b"bearer":
                found.append(credential)
        else:
            found.append(value)
    return found
