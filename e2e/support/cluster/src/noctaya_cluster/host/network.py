"""Addresses and network namespaces. The README has a diagram."""

import json
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_network
from pathlib import Path

from noctaya_parts.commands import ToolError, run

CONTROL = "control"
NODES = ("node-1", "node-2")
SPARE_NODES = tuple(f"node-{number}" for number in range(3, 240))
"""Names for the nodes that join later. Each name, and so its address, is used once."""
MACHINES = (CONTROL, *NODES)
BLOCKS = (200, 204, 208, 212, 216, 220, 224, 228, 184, 180, 176, 172)
"""Candidates for x in 10.x.0.0/14. They avoid the common 10.244 and 10.96."""


def addresses(block: int, machine: str = CONTROL) -> dict[str, str]:
    """The addresses in a machine's configuration files."""
    values = {
        "all": f"10.{block}.0.0/14",
        "control": f"10.{block}.0.1",
        "node_1": f"10.{block}.0.11",
        "node_2": f"10.{block}.0.12",
        "outside": f"10.{block}.0.254",
        "pods": f"10.{block + 1}.0.0/16",
        "pods_1": f"10.{block + 1}.1.0/24",
        "pods_2": f"10.{block + 1}.2.0/24",
        "services": f"10.{block + 2}.0.0/16",
        "api_service": f"10.{block + 2}.0.1",
        "dns": f"10.{block + 2}.0.10",
    }
    if machine != CONTROL:
        own = int(machine.removeprefix("node-"))
        peer = 2 if own == 1 else 1
        values.update(node_address=f"10.{block}.0.{10 + own}", node_pods=f"10.{block + 1}.{own}.0/24")
        values.update(peer_address=values[f"node_{peer}"], peer_pods=values[f"pods_{peer}"])
    return values


def enter(machine: str) -> list[str]:
    """The command prefix for a machine's network namespace."""
    return ["nsenter", f"--net=/run/netns/{machine}", "--"]


def connect(link: str) -> int:
    """Create the namespaces and this machine's link to them. Returns the block that is routed there."""
    for machine in MACHINES:
        run("ip", "netns", "add", machine)
    # The kernel removes both ends together with the namespace.
    run("ip", "link", "add", link, "type", "veth", "peer", "name", "outside", "netns", CONTROL)
    run("ip", "link", "set", link, "up")
    block = _claim_block(link)
    run("ip", "address", "add", f"{addresses(block)['outside']}/24", "dev", link)
    return block


def configure(machine: str, folder: Path) -> None:
    run("ip", "-netns", machine, "-batch", folder / "links.ip")
    run(*enter(machine), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
    if machine in NODES:
        run(*enter(machine), "iptables-restore", "--noflush", folder / "iptables.rules")


def _claim_block(link: str) -> int:
    routes = json.loads(run("ip", "-json", "-4", "route", "show", "table", "all"))
    for block in free_blocks(route["dst"] for route in routes if route.get("type") != "multicast"):
        address = addresses(block)
        with suppress(ToolError):  # another cluster has just added this route
            run("ip", "route", "add", address["all"], "via", address["control"], "dev", link, "onlink")
            return block
    taken = ", ".join(addresses(block)["all"] for block in BLOCKS)
    raise ToolError(f"this machine has routes for every network that the cluster could use: {taken}")


def free_blocks(destinations: Iterable[str]) -> list[int]:
    taken = [ip_network(text, strict=False) for text in destinations if text != "default"]
    return [block for block in BLOCKS if not any(map(ip_network(addresses(block)["all"]).overlaps, taken))]
