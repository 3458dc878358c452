"""What the tools that install things make of a custom resource: whether they wait, go on or complain.

Written after `pkg/kstatus/status` of sigs.k8s.io/cli-utils, by which Flux and `helm --wait` of Helm 4 go,
and after Argo CD's gitops-engine, `pkg/health/health.go`. Helm 3 (`pkg/kube/ready.go`) takes
every custom resource for ready as soon as it exists.
"""

from __future__ import annotations

import re
from enum import StrEnum
from pathlib import Path

from lupa.lua51 import LuaRuntime

from .kubernetes import Object, conditions_of

INSTALL_PAGE = Path(__file__).parents[4] / "docs" / "install.md"


class Health(StrEnum):
    CURRENT = "Current"
    IN_PROGRESS = "InProgress"
    FAILED = "Failed"
    TERMINATING = "Terminating"


def kstatus(resource: Object) -> Health:
    """The state of a custom resource. One that says nothing of itself is taken for done."""
    metadata, status = resource["metadata"], resource.get("status") or {}
    if metadata.get("deletionTimestamp"):
        return Health.TERMINATING
    generation = metadata.get("generation")
    if generation is not None and status.get("observedGeneration", generation) != generation:
        return Health.IN_PROGRESS
    conditions = conditions_of(resource)
    if conditions.get("Reconciling") == "True":
        return Health.IN_PROGRESS
    if conditions.get("Stalled") == "True":
        return Health.FAILED
    return Health.CURRENT if conditions.get("Ready", "True") == "True" else Health.IN_PROGRESS


def argo_health(resource: Object) -> str:
    """What the Lua health check in docs/install.md returns for an LLMService."""
    if resource["metadata"].get("deletionTimestamp"):
        return "Progressing"
    (script,) = re.findall(r"_LLMService: \|\n(.*?)```", INSTALL_PAGE.read_text(), re.DOTALL)
    lua = LuaRuntime()
    lua.globals().obj = lua.table_from(resource, recursive=True)
    return str(lua.execute(script).status)
