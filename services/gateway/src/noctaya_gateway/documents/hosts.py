"""Host names as they are compared: of a `Host` header the letter case, the port and a trailing dot say
nothing about where a request wants to go.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
from typing import Final

_HOST: Final = re.compile(r"(?!-)[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
_LONGEST: Final = 253


def comparable_host(text: str) -> str:
    """The host of a `Host` header in the one form in which hosts are compared; empty when there is none."""
    text = text.strip().lower()
    if text.startswith("["):
        return _address(text[1:].partition("]")[0])
    host, _, port = text.rpartition(":")
    if ":" in host:  # an IPv6 address without brackets, and without a port
        return _address(text)
    return (host if port.isdecimal() else text.removesuffix(":")).removesuffix(".")


def parse_host(text: str) -> str:
    """Return the comparable form of a host in a document, without its port.

    Raises:
        ValueError: it is no host name and no IP address.
    """
    host = comparable_host(text)
    if not host.isascii():
        with contextlib.suppress(UnicodeError):
            host = host.encode("idna").decode("ascii")
    if len(host) > _LONGEST or not (_HOST.fullmatch(host) or _is_address(host)):
        raise ValueError(f"{text!r} is not a host name such as qwen.default.svc, nor an IP address")
    return host


def _address(text: str) -> str:
    """An IPv6 address in its shortest form, which clients need not use."""
    try:
        return ipaddress.IPv6Address(text).compressed
    except ValueError:
        return text


def _is_address(text: str) -> bool:
    try:
        ipaddress.IPv6Address(text)
    except ValueError:
        return False
    return True
