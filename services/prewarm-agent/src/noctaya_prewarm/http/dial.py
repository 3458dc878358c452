"""Connections to servers, directly or through a proxy.

HTTP_PROXY, HTTPS_PROXY, ALL_PROXY and NO_PROXY say which proxy a URL goes through. As in other tools
lower-case names win.
"""

import base64
import http.client
import os
import socket
import ssl
import traceback
import urllib.parse
import urllib.request
from dataclasses import dataclass, field
from typing import Final

from noctaya_service.no_proxy import is_exempt
from noctaya_service.weights.socks import standard_proxy_url

from noctaya_prewarm.errors import BadSettings, NetworkFault
from noctaya_prewarm.http.retry import Retryable

_PROXY_PORTS: Final = {"http": 80, "socks5h": 1080, "socks4": 1080, "socks4a": 1080}
_VARIABLES: Final = frozenset({"http_proxy", "https_proxy", "all_proxy"})

_CONNECT_TIMEOUT: Final = 10.0
_PORTS: Final = {"http": 80, "https": 443}

Origin = tuple[str, str, int]
"""Scheme, host and port."""


@dataclass(frozen=True, kw_only=True)
class Proxy:
    """An HTTP or SOCKS proxy."""

    scheme: str
    host: str
    port: int
    user: str | None = None
    password: str = field(default="", repr=False)

    @property
    def is_socks(self) -> bool:
        """Whether it only relays connections, and reads no requests."""
        return self.scheme != "http"

    @property
    def authorization(self) -> str:
        """Value of Proxy-Authorization, or empty."""
        if self.user is None:
            return ""
        return "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()


def proxy_for(scheme: str, host: str, port: int) -> Proxy | None:
    """The proxy for requests to that server, or None for a direct connection.

    Raises:
        BadSettings: the variable holds something else than the URL of an HTTP or SOCKS proxy.
    """
    found = urllib.request.getproxies_environment()
    name = scheme if found.get(scheme) else "all"
    url = found.get(name)
    if not url or is_exempt(host, port, found.get("no", "")):
        return None
    parts = urllib.parse.urlsplit(standard_proxy_url(url) if "://" in url else f"http://{url}")
    variable = f"{name.upper()}_PROXY"
    if parts.scheme not in _PROXY_PORTS:
        raise BadSettings(
            f"{variable} names a proxy of the kind {parts.scheme}://; name its http:// or SOCKS port: what "
            "goes through that to an https:// hub is encrypted all the same"
        )
    if not parts.hostname:
        raise BadSettings(f"{variable} names no host")
    try:
        proxy_port = parts.port or _PROXY_PORTS[parts.scheme]
    except ValueError as error:
        raise BadSettings(f"{variable} has no valid port") from error
    user = None if parts.username is None else urllib.parse.unquote(parts.username)
    password = urllib.parse.unquote(parts.password or "")
    return Proxy(scheme=parts.scheme, host=parts.hostname, port=proxy_port, user=user, password=password)


def standardise_variables() -> None:
    """Respell the variables' SOCKS proxies for a library that reads them itself."""
    for name in [name for name in os.environ if name.lower() in _VARIABLES]:
        os.environ[name] = standard_proxy_url(os.environ[name])


class Connection:
    """One open connection. `target` is what to write into a request line for a URL of its origin."""

    def __init__(self, http_connection: http.client.HTTPConnection, proxy: Proxy | None) -> None:
        self.http = http_connection
        self._proxy = proxy

    def target(self, url: str) -> str:
        """The request line's target: a path, or the whole URL for a proxy that forwards."""
        parts = urllib.parse.urlsplit(url)
        path = urllib.parse.urlunsplit(("", "", parts.path or "/", parts.query, ""))
        return path if self._proxy is None else f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{path}"

    def headers(self) -> dict[str, str]:
        """What the proxy wants to see with each request."""
        if self._proxy is None or not self._proxy.authorization:
            return {}
        return {"Proxy-Authorization": self._proxy.authorization}


def origin_of(url: str) -> Origin:
    """The server that a URL belongs to.

    Raises:
        NetworkFault: it is no URL with http or https, a host and a valid port.
    """
    try:
        parts = urllib.parse.urlsplit(url)
        port = parts.port
    except ValueError as error:
        raise NetworkFault(f"{shown(url)} is no URL: {error}") from error
    if parts.scheme not in _PORTS or not parts.hostname:
        raise NetworkFault(f"{shown(url)} is no http or https URL")
    return parts.scheme, parts.hostname, port or _PORTS[parts.scheme]


def connect(
    origin: Origin, *, context: ssl.SSLContext, timeout: float, through_proxy: bool = True
) -> Connection:
    """Open a connection; later reads and writes may block for `timeout` seconds each.

    Raises:
        Retryable: it can't be had now.
        NetworkFault: the server's certificate isn't trusted.
        BadSettings: the proxy variable is wrong, or the proxy wants a password.
    """
    scheme, host, port = origin
    proxy = proxy_for(scheme, host, port) if through_proxy else None
    forwarder = None if proxy is None or proxy.is_socks else proxy
    where = (host, port) if forwarder is None else (forwarder.host, forwarder.port)
    connect_timeout = min(timeout, _CONNECT_TIMEOUT)
    connection: http.client.HTTPConnection
    if scheme == "https":
        connection = http.client.HTTPSConnection(*where, timeout=connect_timeout, context=context)
        if forwarder is not None:
            secret = {"Proxy-Authorization": forwarder.authorization} if forwarder.authorization else {}
            connection.set_tunnel(host, port, headers=secret)
    else:
        connection = http.client.HTTPConnection(*where, timeout=connect_timeout)
    try:
        if proxy is not None and proxy.is_socks:
            connection.sock = _through_socks(proxy, host, port, timeout=connect_timeout)
            if scheme == "https":
                connection.sock = context.wrap_socket(connection.sock, server_hostname=host)
        else:
            connection.connect()
    except ssl.SSLCertVerificationError as error:
        connection.close()
        raise NetworkFault(
            f"the certificate of {host}:{port} is not trusted ({error.verify_message}); for a private "
            "authority set NOCTAYA_PREWARM_CA_FILE or SSL_CERT_FILE to its PEM file"
        ) from error
    except (OSError, http.client.HTTPException) as error:
        connection.close()
        # Python 3.11 leaves the response to a refused tunnel open, and its frame keeps the socket alive.
        traceback.clear_frames(error.__traceback__)
        if proxy is not None and " 407 " in f"{error} ":
            raise BadSettings(
                f"the proxy {proxy.host}:{proxy.port} wants other credentials: {error}"
            ) from error
        via = "" if proxy is None else f" through the proxy {proxy.host}:{proxy.port}"
        raise Retryable(f"can't connect to {host}:{port}{via}: {error or type(error).__name__}") from error
    assert connection.sock is not None
    connection.sock.settimeout(timeout)
    return Connection(connection, None if scheme == "https" else forwarder)


def _through_socks(proxy: Proxy, host: str, port: int, *, timeout: float) -> socket.socket:
    """Have a SOCKS proxy connect to a server. Raises OSError, or BadSettings for wrong credentials."""
    import socks  # noqa: PLC0415 - few networks need it

    try:
        connected: socket.socket = socks.create_connection(
            (host, port),
            timeout=timeout,
            proxy_type=socks.SOCKS5 if proxy.scheme == "socks5h" else socks.SOCKS4,
            proxy_addr=proxy.host,
            proxy_port=proxy.port,
            proxy_rdns=proxy.scheme != "socks4",
            proxy_username=proxy.user,
            proxy_password=proxy.password,
            socket_options=[(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)],
        )
    except socks.ProxyError as error:
        if isinstance(error.socket_err or error, socks.SOCKS5AuthError):
            raise BadSettings(f"the proxy {proxy.host}:{proxy.port} wants other credentials") from error
        raise
    return connected


def shown(url: str) -> str:
    """A URL for messages: without query, fragment and user, which may be credentials."""
    try:
        parts = urllib.parse.urlsplit(url)
    except ValueError:
        return "a malformed URL"
    return urllib.parse.urlunsplit((parts.scheme, parts.netloc.rpartition("@")[2], parts.path, "", ""))


def printable(text: object, *, limit: int = 200) -> str:
    """A server's text as it may stand in a message: short, and without control characters."""
    return "".join(letter for letter in str(text or "").strip() if letter.isprintable())[:limit]
