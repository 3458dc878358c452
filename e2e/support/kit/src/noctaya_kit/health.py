"""How Flux, `helm --wait` and Argo CD judge the health of a custom resource."""

import re
from enum import StrEnum
from pathlib import Path

import yaml
from lupa.lua51 import LuaRuntime

from .kubernetes import Object, conditions_of

INSTALL_PAGE = Path(__file__).parents[5] / "docs" / "operate" / "install.md"


class Health(StrEnum):
    CURRENT = "Current"
    IN_PROGRESS = "InProgress"
    FAILED = "Failed"
    TERMINATING = "Terminating"


def kstatus(resource: Object) -> Health:
    """The rules of `pkg/kstatus/status` in sigs.k8s.io/cli-utils, which Flux and Helm 4 use."""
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
    """What the Lua health check in docs/operate/install.md returns for an LLMService or LLMGateway."""
    if resource["metadata"].get("deletionTimestamp"):
        return "Progressing"
    (checks,) = re.findall(r"```yaml\n(resource\.customizations.*?)```", INSTALL_PAGE.read_text(), re.DOTALL)
    script = yaml.safe_load(checks)[f"resource.customizations.health.serving.noctaya.io_{resource['kind']}"]
    lua = LuaRuntime()
    lua.globals().obj = lua.table_from(resource, recursive=True)
    return str(lua.execute(script).status)
