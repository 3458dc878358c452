"""What the operator reports about the repair of a model that doesn't start, or has stopped answering."""

from __future__ import annotations

from enum import StrEnum

from pydantic import Field

from noctaya_api.v1alpha1.base import LIST_TYPE, KubeModel
from noctaya_api.v1alpha1.scalars import Timestamp


class RepairState(StrEnum):
    """How far a repair is."""

    REPAIRING = "Repairing"
    STARTING = "Starting"
    REPAIRED = "Repaired"
    FAILED = "Failed"
    SUPERSEDED = "Superseded"


class RepairStep(StrEnum):
    """One thing that the operator tries."""

    REFILL = "Refill"
    CHECK = "Check"
    WEIGHTS = "Weights"
    KERNELS = "Kernels"
    NODE = "Node"
    POD = "Pod"


class ReplacedEngine(KubeModel):
    """A running engine that was replaced because it had stopped answering."""

    pod: str = Field(description="Its Pod, or its replica on one machine.")
    time: Timestamp = Field(description="When it was replaced.")
    reason: str = Field(description="RequestsFailing or EngineSilent.")
    message: str = Field(description="Why it was replaced.")
    count: int = Field(ge=1, description="Replacements in a row, each within two hours of the one before.")
    node: str | None = Field(default=None, description="The node on which it ran.")
    log: str | None = Field(default=None, description="The end of its log, with known secrets masked.")


class RepairStatus(KubeModel):
    """What the operator has tried for one failure."""

    state: RepairState = Field(
        description="Repairing while a Job works, Starting until a start shows the result, and then Repaired "
        "or Failed. The successor of a replaced engine must answer too. Superseded after an edit."
    )
    steps: list[RepairStep] = Field(
        description="What was tried, in order.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
    since: Timestamp = Field(description="When the state or the step began.")
    message: str = Field(description="What is being done, or what came of it.")
    revision: str = Field(description="Identifies the engine's settings.")
    weights: str = Field(description="Identifies the weights and their place.")
    node: str | None = Field(default=None, description="The node on which the engine failed.")
    avoided_node: str | None = Field(default=None, description="The node that new replicas stay away from.")
    avoided_labels: dict[str, str] | None = Field(
        default=None,
        description="The zone and instance type of that node, if they stand for its name. Karpenter adds no "
        "node for a Pod that names one.",
    )
    commit: str | None = Field(default=None, description="The commit that a download asks for first.")
    job: str | None = Field(default=None, description="UID of the Job whose download is repeated.")
    obstacle: str | None = Field(default=None, description="Why the download fails.")
    patched: bool | None = Field(
        default=None, description="True if the weights are intact, but a file like config.json has changed."
    )
    replaced: ReplacedEngine | None = Field(
        default=None, description="The last running engine that this repair has replaced."
    )
    retry_since: Timestamp | None = Field(
        default=None, description="Since when a new Pod is being tried, although the repair has failed."
    )
    retry_held_until: Timestamp | None = Field(
        default=None, description="Until when the model stays at zero, because that Pod has found no room."
    )
    check_error: str | None = Field(default=None, description="Why the last check could not do its work.")
    owner: int | None = Field(
        default=None,
        ge=1,
        le=2**31 - 1,
        description="The user who owns files that the check could not remove. It runs again as that user.",
    )
