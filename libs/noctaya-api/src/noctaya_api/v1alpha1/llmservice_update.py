"""How a change of the engine or its weights is applied, and what became of the last one."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final

from pydantic import Field

from noctaya_api.v1alpha1._engine_failure import EngineFailure
from noctaya_api.v1alpha1.base import KubeModel
from noctaya_api.v1alpha1.scalars import Int32, Timestamp

MAX_INPUTS_LENGTH: Final = 131_072
"""Enough for the largest `runtime.files`, even if they don't compress."""


class UpdatePolicy(StrEnum):
    """What happens when the engine or its weights change."""

    REPLACE = "Replace"
    ROLLBACK = "Rollback"
    VERIFY = "Verify"


class UpdateState(StrEnum):
    """What is known of the revision that the spec asks for."""

    UNPROVEN = "Unproven"
    VERIFIED = "Verified"
    DOWNLOADING = "Downloading"
    UNTRIED = "Untried"
    TRYING = "Trying"
    ROLLED_BACK = "RolledBack"
    FAILED = "Failed"


class GoodRevision(KubeModel):
    """A revision that has served."""

    revision: str = Field(description="Identifies the revision.")
    source: str | None = Field(default=None, description="URI of its weights.")
    runtime: str = Field(description="Name of its InferenceRuntime.")
    image: str = Field(description="Image of its engine.")
    served_at: Timestamp = Field(description="When it was first known to have served.")
    unanswered: str | None = Field(
        default=None, description="Why it was accepted without an answer; absent once a client has got one."
    )
    inputs: Annotated[str, Field(max_length=MAX_INPUTS_LENGTH)] = Field(
        description="What the operator needs to start it again. The format is internal."
    )


class UpdateStatus(KubeModel):
    """What became of the last change of the engine or its weights."""

    state: UpdateState = Field(
        description="Unproven: no revision has served yet. Verified: this one has. Downloading: lastGood "
        "runs until the new weights are there. Untried: the next start tries it. Trying: it is starting. "
        "RolledBack: it failed, and lastGood runs. Failed: it failed, and lastGood cannot run."
    )
    revision: str = Field(description="Identifies the revision that the service and its runtime ask for.")
    attempt: str | None = Field(
        default=None,
        description="Identifies other settings that may repair a failed revision, such as pull Secrets and "
        "the annotation serving.noctaya.io/retry-update. When it changes, the revision is tried again.",
    )
    since: Timestamp = Field(description="When this state began.")
    message: str = Field(description="The state in words.")
    reason: str | None = Field(default=None, description="Why the revision failed, in CamelCase.")
    cause: str | None = Field(default=None, description="Why the revision failed, as a sentence.")
    failure: EngineFailure | None = Field(default=None, description="What its engine said when it failed.")
    retry_at: Timestamp | None = Field(
        default=None, description="The earliest time of another try, after a failure that may pass."
    )
    retry_when_asleep: bool | None = Field(
        default=None,
        description="True if the next try waits until the model sleeps, because the last one found "
        "no capacity beside the serving replicas.",
    )
    shared_failure: bool | None = Field(
        default=None, description="True if lastGood has failed in the same way since the rollback."
    )
    failed_tries: Int32 | None = Field(
        default=None,
        description="Counts the failed tries that held an accelerator. The pause before retryAt "
        "grows with it.",
    )
    blocked_since: Timestamp | None = Field(
        default=None,
        description="Since when the start has made no progress. If that lasts, the revision fails.",
    )
    limitation: str | None = Field(default=None, description="What cannot be rolled back, and why.")
    last_good: GoodRevision | None = Field(default=None, description="The last revision that served.")


class TrialState(StrEnum):
    """How far a trial has come."""

    RUNNING = "Running"
    ENDING = "Ending"
    POSTPONED = "Postponed"
    FINISHED = "Finished"


class TrialStatus(KubeModel):
    """A start that no request has asked for, to learn whether a revision works."""

    state: TrialState = Field(
        description="Running: a replica is asked for. Ending: it is being stopped. Postponed: there is no "
        "result, and another trial follows. Finished: there is a result, or the replica came into use."
    )
    revision: str = Field(description="Identifies the revision that is tried.")
    since: Timestamp = Field(description="When this state began.")
    message: str = Field(description="The state in words.")
    attempt: Int32 = Field(description="Counts the trials of this revision, from 1.")
    retry_at: Timestamp | None = Field(default=None, description="The earliest time of the next trial.")
    last_active: Timestamp | None = Field(
        default=None, description="When KEDA had last seen demand before the trial."
    )
