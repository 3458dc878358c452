"""What a gateway reports about a replica that passes its health checks and may have stopped answering.

The gateway only gathers evidence. `noctaya_core.examination` decides what follows from it.
"""

from __future__ import annotations

from enum import StrEnum

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel


class Symptom(StrEnum):
    """How a replica fails."""

    ERRORS = "errors"
    SILENCE = "silence"


class Stage(StrEnum):
    """How far one gateway is with a replica. The last three need a notice that closes the replica."""

    FAILED_BESIDE = "failedBeside"
    """The probe has failed, or been silent for a minute, while clients could reach the replica."""
    CLOSED = "closed"
    """The replica gets no new requests. Its running ones have not ended yet, or the probe runs alone."""
    FAILED_ALONE = "failedAlone"
    """The probe has failed, or been silent for `stallTimeout`, after this gateway's last request there."""
    CLEARED = "cleared"
    """The replica has answered a probe or a client, and gets this gateway's requests again."""


class SuspectReplica(BaseModel):
    """One gateway's evidence on one replica."""

    model_config = ConfigDict(alias_generator=to_camel, validate_by_name=True, frozen=True)

    address: str = Field(description="host and port")
    id: str = Field(description="names the suspicion; the notice's id once a notice closes the replica")
    stage: Stage
    symptom: Symptom | None = Field(default=None, description="of the last probe; absent before its result")
    status: int | None = Field(default=None, description="of the probe that failed; 0 if it broke off")
    # This is no stage, because an older operator refuses a report with a stage that it doesn't know.
    stuck: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="whether the closed replica has made no progress for `stallTimeout`",
    )

    @property
    def is_condemned(self) -> bool:
        """Whether this gateway has no reason left to keep the replica."""
        return self.stuck or self.stage is Stage.FAILED_ALONE
