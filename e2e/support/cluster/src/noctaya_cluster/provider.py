"""What all providers have in common."""

import hashlib
import os
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from noctaya_kit import Object
from noctaya_parts import Report, ToolError, ensure
from noctaya_parts.cache import locked

from .diagnostics import collect
from .health import find_faults
from .kubectl import Kubectl
from .loading import image_loader

FAKE_GPUS = {"status": {"capacity": {"noctaya.io/fake-gpu": "8"}}}
"""A merge patch for nodes."""


@dataclass(frozen=True, kw_only=True)
class NodePool:
    """What a node has when it joins."""

    labels: Mapping[str, str]
    taints: Sequence[Object]
    accelerators: Mapping[str, str]
    """The count of each extended resource."""
    images: Sequence[Path]
    """Archives of `docker save`."""


class Cluster(ABC):
    """A cluster with KEDA and a default StorageClass. Each state `folder` is a separate cluster."""

    name: str  # of the provider

    def __init__(self, folder: Path, *, report: Report = print) -> None:
        self._folder, self._report = folder.absolute(), report
        self.kubeconfig = self._folder / "kubeconfig"
        self.key = f"noctaya-{hashlib.sha256(str(folder.resolve()).encode()).hexdigest()[:6]}"

    @cached_property
    def kubectl(self) -> Kubectl:
        return Kubectl(ensure("kubectl", report=self._report)["kubectl"], self.kubeconfig)

    @property
    def nodes(self) -> list[str]:
        """The nodes that accept ordinary Pods."""
        nodes = self.kubectl.items("/api/v1/nodes")
        return sorted(node["metadata"]["name"] for node in nodes if _is_schedulable(node))

    @abstractmethod
    def start(self) -> None:
        """Create the cluster, or check the one that is running."""

    @abstractmethod
    def stop(self) -> None:
        """Remove everything that `start` created."""

    def load_image(self, *archives: Path) -> None:
        """Load `docker save` archives into every node."""
        # containerd fails with "already exists" if two processes import the same image at once.
        with locked(self._folder.with_name("images.lock"), waiting=lambda: None):
            self._load_image(*archives)

    def _load_image(self, *archives: Path) -> None:
        loader = image_loader(self.kubectl.run("config", "current-context").strip())
        for archive in archives:
            loader.load(archive)

    def faults(self) -> list[str]:
        """Raises ToolError if there is no cluster."""
        if not self.kubeconfig.exists():
            raise ToolError(f"no cluster is in use: `./dev cluster up --cluster {self.name}`")
        return list(find_faults(self.kubectl))

    def status(self) -> str:
        faults = self.faults()
        lines = [f"KUBECONFIG  {self.kubeconfig}", f"health      {'; '.join(faults) or 'well'}"]
        if not faults:
            lines.append(self.kubectl.run("get", "nodes", "-o", "wide").rstrip())
        return "\n".join(lines)

    def diagnostics(self, folder: Path, *, namespaces: tuple[str, ...] = ()) -> None:
        collect(self.kubectl, folder, namespaces)

    def on_node(self, node: str) -> list[str]:
        """Return the prefix that runs a command as root, where it sees the processes of a node's Pods."""
        if os.geteuid() != 0:
            raise ToolError(f"provider {self.name} needs root to reach the processes of {node}")
        return []

    def pause_component(self, name: str) -> AbstractContextManager[None]:
        """Suspend a process such as `node-1/kubelet`: its connections stay open and requests hang."""
        raise ToolError(f"provider {self.name} can't pause {name}: use provider host or kind")

    def added_node(self, pool: NodePool) -> AbstractContextManager[str]:
        """Add a node and yield its name. After the block, delete the node with its disk, without a drain."""
        raise ToolError(f"provider {self.name} can't add a node to a running cluster: use provider host")

    def kubelet_folder(self, node: str) -> Path:
        """The kubelet's root folder, as a hostPath of this node."""
        return Path("/var/lib/kubelet")

    def restart_component(self, name: str) -> None:
        """Kill a process such as `node-1/kubelet` and start it again. Doesn't wait until it is ready."""
        raise ToolError(f"provider {self.name} can't restart {name}: use provider host or kind")

    def pause_api_server(self) -> AbstractContextManager[None]:
        raise ToolError(f"provider {self.name} can't pause its API server: use provider host or kind")


def _is_schedulable(node: Object) -> bool:
    effects = {taint["effect"] for taint in node["spec"].get("taints") or []}
    return not effects & {"NoSchedule", "NoExecute"} and not node["spec"].get("unschedulable")
