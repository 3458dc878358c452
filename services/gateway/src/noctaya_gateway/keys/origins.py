"""Reads the origins of web pages, and tells those of this machine from others."""

import ipaddress
import re
from typing import Final

_SCHEME: Final = re.compile(rb"([a-z][a-z0-9+.-]*)://([^/?#]*)")
_AUTHORITY: Final = re.compile(rb"(?:\[([0-9a-f:.]{2,45})\]|([a-z0-9_.-]{1,253}))(?::[0-9]{1,5})?")
_WEB_SCHEMES: Final = (b"http", b"https", b"ftp", b"ipfs", b"ipns")
"""With these, a browser loads other people's pages. Any other scheme belongs to an installed app."""


def is_local_page(url: bytes) -> bool:
    """Tell whether a page comes from loopback, or from an app with a scheme of its own."""
    scheme, authority = split_url(url)
    if scheme in _WEB_SCHEMES:
        return is_loopback(host_of(authority))
    return bool(scheme)


def split_url(url: bytes) -> tuple[bytes, bytes]:
    """The scheme and the authority in lower case; empty if `url` has none."""
    found = _SCHEME.match(url.strip().lower())
    return (found[1], found[2]) if found else (b"", b"")


def host_of(authority: bytes) -> str:
    """The name or address without the port; empty if it is malformed."""
    found = _AUTHORITY.fullmatch(authority)
    return (found[1] or found[2]).decode() if found else ""


def is_loopback(host: str) -> bool:
    """Tell whether a name or an address always means this machine."""
    if host in ("127.0.0.1", "localhost") or host.endswith(".localhost"):
        return True
    address = address_of(host)
    return address is not None and (address.is_loopback or address.is_unspecified)


def address_of(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parse an IP address; None for a name."""
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None
