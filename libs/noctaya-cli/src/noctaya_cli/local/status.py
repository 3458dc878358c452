"""What is shown of a service, and the rules that name its phase (the ones of `status.phase` in a cluster).

Pure.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from noctaya_api._shared.standby.messages import SupervisorState
from noctaya_api.conditions import Phase
from noctaya_api.gateway_services import ListedStandby
from noctaya_api.keep import Keep
from noctaya_api.v1alpha1.llmservice_schedule import ScheduleStatus
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus, StopState, TurnStatus

from noctaya_cli.local.events import Event
from noctaya_cli.local.notices import prewarm_failure
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.failure import Failure
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.local.runs import Needs
from noctaya_cli.local.timeline import Activation
from noctaya_cli.local.trouble import Trouble
from noctaya_cli.models.size import Size

__all__ = ["Phase", "ServiceStatus", "classify_phase", "prewarm_phase"]

_RESIDENT_PHASES: dict[str, Phase] = {
    SupervisorState.AWAKE: Phase.READY,
    SupervisorState.DRAINING: Phase.READY,
    SupervisorState.STARTING: Phase.LOADING,
}
"""In its supervisor's other states, a resident is on standby."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceStatus:
    """A snapshot. `demand`, `pending` and `held`, those of `pending` that wait for a replica, are None while
    the gateway doesn't answer.
    """

    name: str
    namespace: str
    url: str
    model: str
    runtime: str
    phase: Phase
    reason: str
    ready: int
    replicas: int
    maximum: int
    leaving: int
    demand: int | None
    pending: int | None
    held: int | None
    activation: Activation | None
    schedule: ScheduleStatus | None = None
    turn: TurnStatus | None = None
    plan: ServicePlan | None = None
    needs: Needs | None = None
    measured_size: Size | None = None
    """What a replica was seen to take, without any margin; 0 for a part that was not measured."""
    replica_names: tuple[str, ...] = ()
    """Of those that are not gone."""
    keep: Keep | None = None
    """The pin or sleep in force."""
    stop: StopState | None = None
    """The step of a `noctaya stop` that goes on."""
    prewarm: PrewarmStatus | None = None
    failure: Failure | None = None
    """The last one, until a replica is ready."""
    trouble: Trouble | None = None
    standby: ListedStandby | None = None
    """What the supervisor of its replica says."""
    policy_pending: bool = False
    """Whether `standby` is older than the last pin or edit, so that the engine may have yielded since."""
    former: tuple[Activation, ...] = ()
    """The activations before the last, the newest first."""
    events: tuple[Event, ...] = ()
    """The latest that matter to people, the newest first."""
    usage: Mapping[str, Any] | None = None
    """`status.usage` as JSON."""
    unreadable_keys: str = ""
    """Why the gateway refuses all its requests; empty if it doesn't."""
    malformed_keys: bool = False
    """Whether a line of its key file is invalid."""
    routed: bool = True
    """False until the gateway has read the service's document."""

    @property
    def remedy(self) -> str:
        """What to do about a failure whose cause is a known one; else empty."""
        return self.failure.cause.remedy if self.failure is not None and self.failure.cause else ""


def prewarm_phase(prewarm: PrewarmStatus | None) -> tuple[Phase, str] | None:
    """Phase and reason of a service whose weights are missing; None if they are not."""
    if prewarm is None or prewarm.state is PrewarmState.COMPLETE:
        return None
    if prewarm.state is PrewarmState.FAILED:
        return Phase.DEGRADED, prewarm_failure(prewarm)
    return Phase.PREWARMING, ""


def classify_phase(
    replicas: list[Replica],
    *,
    minimum: int,
    trouble: Trouble | None = None,
    failure: Failure | None = None,
    standby: ListedStandby | None = None,
) -> tuple[Phase, str]:
    """Phase and, when there is something to say, why. `replicas` are the live ones.

    `standby` is what the supervisor says, and None for a service that has none.
    """
    if trouble is not None:
        return Phase.DEGRADED, trouble.message if trouble.stalls or failure is None else failure.message()
    state = SupervisorState.AWAKE if standby is None else standby.state
    waits = standby.message if standby is not None and state == SupervisorState.WAITING else ""
    if any(replica.phase is ReplicaPhase.READY for replica in replicas):
        return _RESIDENT_PHASES.get(state, Phase.STANDBY), waits
    if replicas:
        return Phase.PENDING if waits else Phase.LOADING, waits
    return (Phase.SCALED_TO_ZERO, "") if minimum == 0 else (Phase.PENDING, "")
