"""What the operator reports about the claims that hold a model's weights."""

from __future__ import annotations

from enum import StrEnum

from pydantic import Field

from noctaya_api.v1alpha1.base import LIST_TYPE, KubeModel
from noctaya_api.v1alpha1.scalars import Timestamp


class CopyState(StrEnum):
    """Whether a replica could start from a claim."""

    COMPLETE = "Complete"
    FILLING = "Filling"
    INCOMPLETE = "Incomplete"
    FAILED = "Failed"


class CacheCopy(KubeModel):
    """One claim with the weights."""

    claim: str = Field(description="Name of the PersistentVolumeClaim.")
    state: CopyState = Field(
        description="Complete: it has the weights and adapters that serve. Filling: a Job brings them. "
        "Incomplete: it is filled when it is needed. Failed: its last Job has failed."
    )
    mounted: bool = Field(
        default_factory=bool,
        exclude_if=lambda value: not value,
        description="True for the claim that replicas mount.",
    )
    node: str | None = Field(
        default=None, description="The node for which its volume was made. Absent if zone is present."
    )
    zone: str | None = Field(default=None, description="The zone, if any node there can mount the volume.")
    last_used: Timestamp | None = Field(default=None, description="When another claim took its place.")
    message: str | None = Field(default=None, description="Why it is not complete.")


class CacheStatus(KubeModel):
    """Where the weights of a NodeLocalPVC are."""

    copies: list[CacheCopy] = Field(
        description="The service's claims, beginning with SERVICE-cache.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
