"""What a trial under `updatePolicy: Verify` asks of one service."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from noctaya_api.v1alpha1.llmservice_update import TrialState, TrialStatus

from noctaya_operator.kube.objects import Object

_GOING_ON: Final = (TrialState.RUNNING, TrialState.ENDING)


@dataclass(frozen=True, kw_only=True)
class TrialOrders:
    """The trial's part in one pass."""

    status: TrialStatus | None = None
    """The next value of `status.trial`."""
    starts: bool = False
    """Whether KEDA is asked for a replica. That waits until the trial is in the stored status."""
    requeue_after: float | None = None

    @property
    def going_on(self) -> bool:
        """Whether the service's replica, if it has one, exists for nothing but the trial."""
        return is_going_on(self.status)

    @property
    def ends(self) -> bool:
        """Whether that replica is to stop."""
        return self.status is not None and self.status.state is TrialState.ENDING


NO_TRIAL: Final = TrialOrders()


def is_on_trial(service: Object | None) -> bool:
    """Read from an LLMService's status whether a trial is going on."""
    status = (service or {}).get("status") or {}
    return (status.get("trial") or {}).get("state") in _GOING_ON


def is_going_on(trial: TrialStatus | None) -> bool:
    """Tell whether a trial has begun, and its replica has not gone yet."""
    return trial is not None and trial.state in _GOING_ON
