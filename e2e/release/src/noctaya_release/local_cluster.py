"""Bringing images to a cluster on this machine: kind, k3d, minikube, or that of `./dev cluster`."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_cluster import ClusterError, choose_provider
from noctaya_cluster.commands import must, run_command

from noctaya_release.destination import EXAMPLE
from noctaya_release.errors import ReleaseError

OWN: Final = "noctaya"
"""The context of `./dev cluster up` without Docker."""
KINDS: Final = "kind-NAME, k3d-NAME or the name of a minikube profile"


@dataclass(frozen=True)
class Tool:
    """A program, with its arguments to list clusters and to load an archive."""

    program: str
    clusters: tuple[str, ...]
    load: tuple[str, ...]

    def names(self) -> list[str]:
        try:
            listing = must([self.program, *self.clusters])
        except ClusterError as error:
            raise ReleaseError(f"{self.program} can't say which clusters there are: {error}") from error
        if self.program == "kind":
            return listing.split()
        found = json.loads(listing or "[]")
        if isinstance(found, dict):  # minikube
            return [str(profile["Name"]) for profile in found.get("valid") or ()]
        return [str(cluster["name"]) for cluster in found]


TOOLS: Final = {
    "kind": Tool("kind", ("get", "clusters"), ("load", "image-archive", "--name={}")),
    "k3d": Tool("k3d", ("cluster", "list", "--output=json"), ("image", "import", "--cluster={}")),
    "minikube": Tool("minikube", ("profile", "list", "--output=json"), ("--profile={}", "image", "load")),
}


def current_context() -> str:
    kubectl = shutil.which("kubectl") or noctaya_parts.ensure("kubectl")["kubectl"]
    context = run_command([str(kubectl), "config", "current-context"]).stdout.strip()
    if not context:
        raise ReleaseError(f"the kubeconfig names no cluster: set KUBECONFIG, or name one: {KINDS}")
    return context


def loader(context: str) -> Callable[[Path], object]:
    """What brings an archive to every node of the cluster that a context names."""
    if context == OWN:
        return choose_provider("host").load_image
    kind, _, name = context.partition("-")
    if kind not in {"kind", "k3d"} or not name:
        kind, name = "minikube", context
        if context != "minikube" and (not shutil.which("minikube") or name not in TOOLS[kind].names()):
            raise ReleaseError(
                f"{context} is no cluster of kind, k3d or minikube: it takes its images from a registry, "
                f"`./dev images push {EXAMPLE}` brings them there. A local cluster is named {KINDS}"
            )
    tool = TOOLS[kind]
    names = tool.names()
    if name not in names:
        raise ReleaseError(f"{kind} has no cluster {name!r}; it has {', '.join(names) or 'none'}")
    command = [tool.program, *(word.format(name) for word in tool.load)]
    return lambda archive: must([*command, str(archive)], timeout=600.0)
