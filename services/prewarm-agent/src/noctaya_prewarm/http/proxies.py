"""Which proxy a URL goes through, by the usual variables: HTTP_PROXY, HTTPS_PROXY, ALL_PROXY, NO_PROXY.

As in other tools lower-case names win.
"""

import base64
import os
import urllib.parse
import urllib.request
from dataclasses import dataclass, field
from typing import Final

from noctaya_api._shared.weights.socks import standard_proxy_url
from noctaya_api.no_proxy import is_exempt

from noctaya_prewarm.errors import BadSettings

_PORTS: Final = {"http": 80, "socks5h": 1080, "socks4": 1080, "socks4a": 1080}
_VARIABLES: Final = frozenset({"http_proxy", "https_proxy", "all_proxy"})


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
    if parts.scheme not in _PORTS:
        raise BadSettings(
            f"{variable} names a proxy of the kind {parts.scheme}://; name its http:// or SOCKS port: what "
            "goes through that to an https:// hub is encrypted all the same"
        )
    if not parts.hostname:
        raise BadSettings(f"{variable} names no host")
    try:
        proxy_port = parts.port or _PORTS[parts.scheme]
    except ValueError as error:
        raise BadSettings(f"{variable} has no valid port") from error
    user = None if parts.username is None else urllib.parse.unquote(parts.username)
    password = urllib.parse.unquote(parts.password or "")
    return Proxy(scheme=parts.scheme, host=parts.hostname, port=proxy_port, user=user, password=password)


def standardise_variables() -> None:
    """Respell the variables' SOCKS proxies for a library that reads them itself."""
    for name in [name for name in os.environ if name.lower() in _VARIABLES]:
        os.environ[name] = standard_proxy_url(os.environ[name])
