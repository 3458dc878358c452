"""Loads images into kind, k3d or minikube."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path

from noctaya_parts import ensure
from noctaya_parts.commands import ToolError, run, say

CONTEXTS = "kind-NAME, k3d-NAME or the name of a minikube profile"


def image_loader(context: str) -> Callable[[Path], object]:
    """A function that loads an archive into a context's cluster. Raises ToolError if there is none."""
    tool, _, name = context.partition("-")
    if tool == "kind" and name:
        command = [_kind(), "load", "image-archive", f"--name={name}"]
    elif tool == "k3d" and name:
        command = ["k3d", "image", "import", f"--cluster={name}"]
    elif context == "minikube" or (shutil.which("minikube") and context in clusters_of("minikube")):
        tool, name = "minikube", context
        command = ["minikube", f"--profile={name}", "image", "load"]
    else:
        raise ToolError(
            f"{context} is not a cluster of kind, k3d or minikube, so it needs the images in a registry: "
            f"`./dev images push registry.example.com/team`. A local cluster is named {CONTEXTS}"
        )
    if name not in (names := clusters_of(tool)):
        raise ToolError(f"{tool} has no cluster {name!r}; it has {', '.join(names) or 'none'}")
    return lambda archive: run(*command, archive, timeout=600)


def clusters_of(tool: str) -> list[str]:
    if tool == "kind":
        return run(_kind(), "get", "clusters", timeout=300).split()
    if tool == "k3d":
        clusters = json.loads(run("k3d", "cluster", "list", "--output=json", timeout=300) or "[]")
        return [cluster["name"] for cluster in clusters]
    profiles = json.loads(run("minikube", "profile", "list", "--output=json", timeout=300) or "{}")
    return [profile["Name"] for profile in profiles.get("valid") or ()]


def _kind() -> str:
    """The user's own kind fits the clusters that it has made."""
    return shutil.which("kind") or str(ensure("kind", report=say)["kind"])
