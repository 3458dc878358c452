"""Keeps web pages away from what needs no API key, with NOCTAYA_REFUSE_WEB_PAGES.

A browser lets any site send requests to loopback, and a site can make its own name resolve there (DNS
rebinding). What a browser reveals of the page depends on the request:

    Origin          every POST and WebSocket, and each GET whose answer another origin could read
    Sec-Fetch-Site  every request to loopback or over TLS, but none to a rebound name
    Host            all that is left of a GET to a rebound name; User-Agent separates it from a proxy's
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final, Protocol

from starlette.responses import JSONResponse

from noctaya_gateway.client.responses import Header, error_document
from noctaya_gateway.errors import PERMISSION, GatewayError
from noctaya_gateway.keys.origins import address_of, host_of, is_local_page, is_loopback, split_url

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from noctaya_gateway.client.request import Request
    from noctaya_gateway.keys.authenticator import Authenticator
    from noctaya_gateway.keys.cors import Cors

log = logging.getLogger(__name__)

HIDDEN: Final = b"null"
"""The origin of a local file, of a sandboxed frame, and of a page that withholds its own."""
LOGGED_ORIGINS: Final = 20
"""The most origins that get a warning, since a page can make up any number."""

_SIGNS: Final = frozenset(
    (b"host", b"origin", b"referer", b"sec-fetch-mode", b"sec-fetch-site", b"upgrade", b"user-agent")
)
_CONTAINER_HOSTS: Final = ("host.docker.internal", "host.containers.internal")


class Guarded(Protocol):
    """The keys and the CORS origins of a service."""

    auth: Authenticator
    cors: Cors


class OriginNotAllowed(GatewayError):
    """A web page asked for something that needs no key (403); `origin` is empty if the page hides it."""

    status, code, type = 403, "origin_not_allowed", PERMISSION

    def __init__(self, origin: str) -> None:
        page, how = f"the web page {origin}", "To allow the page"
        if not origin:
            page = "a web page that hides its origin, such as a local file,"
            how = "Serve the page from localhost. To allow every site instead"
        super().__init__(
            f"A request of {page} was refused, since no API key protects what it asks for. {how}, add "
            f"{origin or '*'} to spec.endpoint.cors.origins, or start `noctaya run` with "
            f"--gateway-env 'NOCTAYA_CORS_ORIGINS={origin or '*'}'."
        )


class WebGuard:
    """Refuses the requests of web pages that are neither this machine's nor in the CORS origins."""

    def __init__(self) -> None:
        machine = socket.gethostname().lower()
        short = machine.partition(".")[0]
        self._own_names = frozenset((machine, short, f"{short}.local", *_CONTAINER_HOSTS))
        self._logged: set[str] = set()

    def check_service(self, request: Request, service: Guarded) -> None:
        """Set the fault of a foreign page's request for a service without keys."""
        if request.fault is None and not service.auth.enabled:
            request.fault = self.refusal(request.headers, (service.cors,))

    def is_foreign(self, headers: Iterable[Header]) -> bool:
        """Whether these are the headers of a web page that is not this machine's."""
        return bool(self._foreign_origins(headers))

    def refusal(self, headers: Iterable[Header], allowed: Iterable[Cors]) -> OriginNotAllowed | None:
        """The error for a request with these headers; None if it is a program's or an allowed page's."""
        origins = self._foreign_origins(headers)
        if not origins or any(cors.allows(origin) for cors in allowed for origin in origins):
            return None
        scheme, authority = split_url(origins[0])
        # The message suggests a command, so it repeats only what is safe in a shell.
        shown = f"{scheme.decode()}://{authority.decode()}" if host_of(authority) else ""
        error = OriginNotAllowed(shown)
        if shown not in self._logged and len(self._logged) < LOGGED_ORIGINS:
            self._logged.add(shown)
            log.warning(error.message)  # a browser hides the answer from the page
        return error

    def around(self, app: ASGIApp, services: Iterable[Guarded]) -> ASGIApp:
        """`app` for programs, and for the pages that one of `services` allows."""

        async def guarded(scope: Scope, receive: Receive, send: Send) -> None:
            error = self.refusal(scope.get("headers", ()), (service.cors for service in services))
            answer = app if error is None else JSONResponse(error_document(error), error.status)
            await answer(scope, receive, send)

        return guarded

    def _foreign_origins(self, headers: Iterable[Header]) -> tuple[bytes, ...]:
        """The origins that the sending page may have; none for a program or a page of this machine."""
        signs = {lower: value for name, value in headers if (lower := name.lower()) in _SIGNS}
        site, agent = signs.get(b"sec-fetch-site"), signs.get(b"user-agent", b"")
        # Node's fetch sends Sec-Fetch-Mode alone, and PowerShell calls itself Mozilla.
        is_browser = site is not None or (agent.startswith(b"Mozilla/") and b"PowerShell/" not in agent)
        if not is_browser and b"origin" not in signs:
            return ()
        host = signs.get(b"host", b"").strip().lower()
        if (origin := signs.get(b"origin")) is not None:
            # WebSocket libraries name the server as their origin. A page can't change its agent there.
            library = not is_browser and signs.get(b"upgrade", b"").lower() == b"websocket"
            return () if library and split_url(origin)[1] == host else self._unless_local(origin, host)
        if site == b"none":  # typed by the user, or sent by an app
            return ()
        if site != b"cross-site" and not self._is_own(host):
            return b"http://" + host, b"https://" + host  # a proxy may have ended TLS
        if site in (None, b"cross-site") and b"referer" in signs:
            return self._unless_local(signs[b"referer"], host)
        # Only apps and extensions make a CORS request to another site without Origin.
        return (HIDDEN,) if site == b"cross-site" and signs.get(b"sec-fetch-mode") != b"cors" else ()

    def _unless_local(self, url: bytes, host: bytes) -> tuple[bytes, ...]:
        """The origin of `url`, unless it is an app's own scheme, loopback, or the engine's page at `host`."""
        scheme, authority = split_url(url)
        if not scheme:
            return (HIDDEN,)
        if is_local_page(url):
            return ()
        return () if authority == host and self._is_own(host) else (scheme + b"://" + authority,)

    def _is_own(self, authority: bytes) -> bool:
        """Whether a Host header is an address or a name of this machine, which no site can rebind."""
        host = host_of(authority)
        return is_loopback(host) or host in self._own_names or address_of(host) is not None
