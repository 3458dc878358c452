"""Selects the provider."""

import os
from pathlib import Path

from noctaya_parts.commands import Report, ToolError, probe

from .existing import FLAG, ExistingCluster
from .host.cluster import HostCluster
from .host.requirements import cache_folder, missing_for_host
from .kind import KindCluster
from .provider import Cluster

PROVIDERS = ("kind", "host", "existing")
ENVIRONMENT = "NOCTAYA_E2E_CLUSTER"
STATE = "NOCTAYA_CLUSTER_STATE"


def choose_provider(name: str | None = None, *, confirmed: bool = False, report: Report = print) -> Cluster:
    """`confirmed` allows the provider `existing` to use the kubeconfig's cluster."""
    folder, state = cache_folder(), os.environ.get(STATE)
    match name or os.environ.get(ENVIRONMENT) or _detect():
        case "kind":
            return KindCluster(Path(state or folder / "kind"), report=report)
        case "host":
            return HostCluster(Path(state or folder / "state"), report=report)
        case "existing":
            return ExistingCluster(folder / "existing", confirmed=confirmed, report=report)
        case other:
            raise ToolError(f"there is no provider {other!r}; there are {', '.join(PROVIDERS)}")


def _detect() -> str:
    # Without a daemon, some versions of docker print nothing and succeed.
    if probe("docker", "info", "--format", "{{.ServerVersion}}", timeout=15):
        return "kind"
    if not missing_for_host():
        return "host"
    raise ToolError(
        f"no cluster can be made here. kind lacks a Docker that answers; host lacks {missing_for_host()}; "
        f"or name a cluster of your own: --cluster existing {FLAG}"
    )
