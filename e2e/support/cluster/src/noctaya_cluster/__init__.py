"""A Kubernetes cluster with KEDA for tests: `choose_provider()`, `python -m noctaya_cluster up`."""

from noctaya_parts import ToolError as ClusterError

from .choice import choose_provider
from .kubectl import Kubectl
from .provider import Cluster, NodePool

__all__ = ["Cluster", "ClusterError", "Kubectl", "NodePool", "choose_provider"]
