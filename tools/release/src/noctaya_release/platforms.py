"""Which kinds of processors the images are built for: those that the user names, else those of the nodes."""

import argparse
import shutil
from collections.abc import Sequence
from typing import Final

from noctaya_engine.images import NATIVE
from noctaya_parts.commands import Report, ToolError, probe

SUPPORTED: Final = ("amd64", "arm64")
_LINUX_NODES: Final = (
    'jsonpath={.items[?(@.status.nodeInfo.operatingSystem=="linux")].status.nodeInfo.architecture}'
)


def parse_platforms(text: str) -> list[str]:
    """Read the architectures in `linux/amd64,linux/arm64`."""
    named = {each.strip().removeprefix("linux/") for each in text.split(",")}
    if not named <= set(SUPPORTED):
        raise argparse.ArgumentTypeError(f"{text!r} is not linux/amd64, linux/arm64, or both with a comma")
    return sorted(named)


def node_architectures(context: str | None = None) -> list[str]:
    """Ask a cluster of the user's kubeconfig, by default the current one. Empty if it gives no answer."""
    if not (program := shutil.which("kubectl")):
        return []
    kubectl = [program, *([f"--context={context}"] if context else [])]
    # Without a server in the kubeconfig, kubectl would try an address of its own choice.
    if not probe(*kubectl, "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}"):
        return []
    nodes = ("get", "nodes", "--request-timeout=10s", f"--output={_LINUX_NODES}")
    return sorted(set(probe(*kubectl, *nodes, timeout=30).split()))


def choose_architectures(named: Sequence[str], nodes: Sequence[str], *, report: Report) -> list[str]:
    """Choose what to build for, and say which nodes that leaves out."""
    chosen = list(named) or [each for each in nodes if each in SUPPORTED]
    if not chosen and nodes:
        raise ToolError(
            f"the cluster's nodes are {', '.join(nodes)}, and Noctaya runs on {' and '.join(SUPPORTED)}. "
            "If the images are for another cluster, add --platform"
        )
    if not chosen:
        report(
            f"kubectl lists no nodes, so the images are for {NATIVE}, like this machine. "
            "For other nodes, add --platform linux/amd64 or --platform linux/arm64"
        )
        return [NATIVE]
    if left_out := [each for each in nodes if each not in chosen]:
        report(f"warning: the images won't run on the cluster's {' and '.join(left_out)} nodes")
    elif not named:
        report(f"the cluster's nodes are {' and '.join(nodes)}; --platform builds for others, or for fewer")
    return chosen
