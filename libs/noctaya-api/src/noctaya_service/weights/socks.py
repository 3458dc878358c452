"""The URLs of SOCKS proxies, as desktops and proxy programs write them. Pure."""

from typing import Final

_REMOTE_NAMES: Final = frozenset({"socks", "socks5"})


def standard_proxy_url(url: str) -> str:
    """Spell the URL of a SOCKS 5 proxy as `socks5h://`, and leave any other URL as it is.

    Libraries don't know GNOME's `socks://`. With `socks5h://` the proxy resolves names, as it does for Go
    programs; a network that needs a proxy often can't resolve them.
    """
    scheme, separator, rest = url.partition("://")
    return f"socks5h://{rest}" if separator and scheme.lower() in _REMOTE_NAMES else url
