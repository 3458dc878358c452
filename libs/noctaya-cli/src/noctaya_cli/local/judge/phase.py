"""The phase of a service, with the sentence that explains it."""

from typing import Final

from noctaya_api.conditions import Phase
from noctaya_api.messages.standby import SupervisorState
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus

from noctaya_cli.local.facts.facts import AWAITS_FILES, Facts
from noctaya_cli.local.judge.trouble import Trouble

_RESIDENT_PHASES: Final[dict[str, Phase]] = {
    SupervisorState.AWAKE: Phase.READY,
    SupervisorState.DRAINING: Phase.READY,
    SupervisorState.STARTING: Phase.LOADING,
}
"""In its supervisor's other states, a resident is on standby."""


def find_phase(facts: Facts, trouble: Trouble | None) -> tuple[Phase, str]:
    """Return the phase and, when there is something to say, why."""
    files, turn = facts.files, facts.turn
    if files.holds:
        return (Phase.DEGRADED, files.problem) if files.problem else (Phase.PENDING, AWAITS_FILES)
    phase, reason = prewarm_phase(facts.prewarm) or _phase_of_replicas(facts, trouble)
    if reason or not turn.explanation:
        return phase, reason
    waits_for_room = not facts.live and not turn.is_giving
    return Phase.PENDING if waits_for_room else phase, turn.explanation


def prewarm_phase(prewarm: PrewarmStatus | None) -> tuple[Phase, str] | None:
    """Phase and reason of a service whose weights are missing; None if they are not."""
    if prewarm is None or prewarm.state is PrewarmState.COMPLETE:
        return None
    if prewarm.state is PrewarmState.FAILED:
        return Phase.DEGRADED, prewarm_failure(prewarm)
    return Phase.PREWARMING, ""


def prewarm_failure(prewarm: PrewarmStatus) -> str:
    """Why a download has failed, as a sentence."""
    return f"the download failed: {prewarm.message or prewarm.reason or 'no reason is known'}"


def _phase_of_replicas(facts: Facts, trouble: Trouble | None) -> tuple[Phase, str]:
    failure, standby = facts.failure, facts.gateway.standby
    if trouble is not None:
        return Phase.DEGRADED, trouble.message if trouble.stalls or failure is None else failure.message()
    state = SupervisorState.AWAKE if standby is None else standby.state
    waits = standby.message if standby is not None and state == SupervisorState.WAITING else ""
    if facts.ready:
        return _RESIDENT_PHASES.get(state, Phase.STANDBY), waits
    if facts.live:
        return Phase.PENDING if waits else Phase.LOADING, waits
    return (Phase.SCALED_TO_ZERO, "") if facts.demand.minimum == 0 else (Phase.PENDING, "")
