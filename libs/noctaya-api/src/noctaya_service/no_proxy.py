"""NO_PROXY as Go programs read it, and so Kubernetes' own: names, their subdomains, addresses, each with an
optional port; networks such as 10.0.0.0/8; or `*`."""

from __future__ import annotations

import ipaddress


def is_exempt(host: str, port: int, entries: str) -> bool:
    """Whether a server is reached without a proxy; `entries` is the variable's value."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        address = None
    for raw in entries.split(","):
        entry = raw.strip().lower()
        if entry == "*" or (address is not None and _holds(entry, address)):
            return True
        name, _, wanted_port = entry.rpartition(":") if _has_port(entry) else (entry, "", "")
        name = name.removeprefix("*").removeprefix(".").strip("[]")
        named = host.lower() == name or host.lower().endswith(f".{name}")
        if name and named and wanted_port in {"", str(port)}:
            return True
    return False


def _has_port(entry: str) -> bool:
    return entry.startswith("[") and "]:" in entry if entry.count(":") != 1 else True


def _holds(entry: str, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    if "/" not in entry:
        return False
    try:
        return address in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        return False
