"""Cross-origin access for browsers, when NOCTAYA_CORS_ORIGINS names who may (rule G3).

A preflight is answered here, before authentication: browsers send it without credentials. On real
responses, the gateway's own headers replace those of the backend, so that a browser never sees two.
With no origins configured, the gateway of a run allows this machine's pages and apps. Any other gateway
then adds and removes nothing, and OPTIONS is a request like any other.
"""

from __future__ import annotations

from collections.abc import Sequence

from noctaya_gateway.client.responses import Header, Reply
from noctaya_gateway.keys.origins import is_local_page

RESPONSE_HEADERS = frozenset(
    {
        b"access-control-allow-origin",
        b"access-control-allow-credentials",
        b"access-control-allow-methods",
        b"access-control-allow-headers",
        b"access-control-expose-headers",
        b"access-control-max-age",
    }
)
"""Lower-case names the gateway answers for while CORS is on; the backend's are dropped then."""

EXPOSED = (
    b"x-request-id, x-noctaya-cold-start, x-noctaya-wait-seconds, x-noctaya-activation-id, retry-after, "
    b"x-should-retry, x-ratelimit-limit-requests, x-ratelimit-remaining-requests, x-ratelimit-reset-requests"
    b", x-ratelimit-limit-tokens, x-ratelimit-remaining-tokens, x-ratelimit-reset-tokens, x-noctaya-service"
    b", x-noctaya-fallback"
)
METHODS = b"GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS"
MAX_AGE = b"600"
"""Seconds a browser may remember a preflight."""


class Cors:
    """The allowed origins; `*` allows all, and `local_pages` this machine's. With none, CORS is off."""

    def __init__(self, origins: Sequence[str], *, local_pages: bool = False) -> None:
        self._any = "*" in origins
        self._origins = frozenset(origin.encode("latin-1") for origin in origins)
        self.local_pages = local_pages
        self.enabled = bool(origins) or local_pages

    def preflight(self, method: bytes, headers: Sequence[Header]) -> Reply | None:
        """The answer to a preflight, or None when this is none or CORS is off.

        An origin that is not allowed gets an answer without permission, which the browser turns into
        its error.
        """
        if not self.enabled or method != b"OPTIONS":
            return None
        origin = requested_method = requested_headers = None
        for name, value in headers:
            lowered = name.lower()
            if lowered == b"origin":
                origin = value
            elif lowered == b"access-control-request-method":
                requested_method = value
            elif lowered == b"access-control-request-headers":
                requested_headers = value
        if origin is None or requested_method is None:
            return None
        granted: tuple[Header, ...] = ()
        if (allowed := self._allow(origin)) is not None:
            granted = (
                *allowed,
                (b"access-control-allow-methods", METHODS),
                (b"access-control-allow-headers", requested_headers or b"authorization, content-type"),
                (b"access-control-max-age", MAX_AGE),
            )
        vary = (b"vary", b"Origin, Access-Control-Request-Method, Access-Control-Request-Headers")
        return Reply(204, (*granted, vary), b"")

    def headers(self, headers: Sequence[Header]) -> tuple[Header, ...]:
        """What to add to the response of a request with these headers; `()` without an allowed origin."""
        if not self.enabled:
            return ()
        for name, value in headers:
            if len(name) == 6 and name.lower() == b"origin":
                allowed = self._allow(value)
                if allowed is None:
                    return ((b"vary", b"Origin"),)
                return (
                    *allowed,
                    (b"access-control-expose-headers", EXPOSED),
                    (b"vary", b"Origin"),
                )
        return ()

    def allows(self, origin: bytes) -> bool:
        """Whether pages of this origin may call."""
        return self._allow(origin) is not None

    def _allow(self, origin: bytes) -> tuple[Header, ...] | None:
        """Return the headers that permit this origin, or None if it is not allowed."""
        if self._any:
            return ((b"access-control-allow-origin", b"*"),)
        permission = (b"access-control-allow-origin", origin)
        if self.local_pages and is_local_page(origin):
            # llama-server allows `credentials: "include"`, so pages that were written for it may send that.
            return permission, (b"access-control-allow-credentials", b"true")
        return (permission,) if origin in self._origins else None
