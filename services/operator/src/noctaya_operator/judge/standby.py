"""`status.standby`, and what the state of a resident replica means for the phase and the conditions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import Phase, Reason
from noctaya_api.gateway_services import ListedStandby
from noctaya_api.v1alpha1.llmservice_status import StandbyState, StandbyStatus
from noctaya_service.text.log_text import safe_line

from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.activation_record import TEXT_LIMIT
from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.kube.pods import address_of, is_ready

SERVING: Final = frozenset({StandbyState.AWAKE, StandbyState.DRAINING})
UNREPORTED: Final = "no gateway reports whether the engine is awake"
_MAX_COUNT: Final = 2**31
_STATES: Final = {state.lower(): state for state in StandbyState}
_EXPLAINED: Final = frozenset({StandbyState.WAITING, StandbyState.STARTING, StandbyState.DOWN})
"""The states whose message is kept. That of others may change with the neighbours, at a write each."""
_DESCRIPTIONS: Final[Mapping[StandbyState, str]] = {
    StandbyState.WAITING: "the replica waits for its device",
    StandbyState.STARTING: "the engine is starting",
    StandbyState.AWAKE: "the engine is awake",
    StandbyState.DRAINING: "the engine finishes its answers and then goes on standby",
    StandbyState.SLEEPING: "the engine is going on standby; the next request wakes it",
    StandbyState.STANDBY: "the engine is on standby; the next request wakes it",
    StandbyState.WAKING: "the engine is waking",
    StandbyState.DOWN: "the engine was ended after a failed sleep; the next request starts it",
    StandbyState.UNKNOWN: "the replica is resident",
}


def residents(facts: FrontendFacts) -> list[Object]:
    """The running Pods of the backend that have a supervisor."""
    return [pod for pod in facts.backend_pods if names.LABEL_STANDBY in labels_of(pod) and address_of(pod)]


def standby_status(facts: FrontendFacts) -> StandbyStatus | None:
    """The value of `status.standby`; None without a replica that has a supervisor."""
    before, listed, pods = facts.status.standby, facts.listed_services, residents(facts)
    if not pods:
        return None
    if listed is None and before is not None:
        return before  # a new operator writes nothing until the gateways have had time to answer
    if reported := [_reported(service.standby) for service in listed or () if service.standby is not None]:
        # Gateways disagree only for a moment, in which the engine may be on its way to sleep.
        return min(reported, key=lambda status: status.state in SERVING)
    if not any(map(is_ready, pods)):
        return None
    unknown = {"state": StandbyState.UNKNOWN, "message": UNREPORTED}
    return before.model_copy(update=unknown) if before is not None else StandbyStatus.model_validate(unknown)


def ready_phase(standby: StandbyStatus | None) -> Phase:
    """The phase of a service whose Pod is ready."""
    if standby is None or standby.state in SERVING:
        return Phase.READY
    return Phase.LOADING if standby.state is StandbyState.STARTING else Phase.STANDBY


def waits_for_device(standby: StandbyStatus | None) -> bool:
    """Whether the replica can neither start nor wake its engine yet."""
    return standby is not None and standby.state is StandbyState.WAITING


def reason_of(standby: StandbyStatus) -> Reason:
    """The reason of the condition Ready for a replica that does not serve."""
    return Reason.WAITING_FOR_DEVICE if waits_for_device(standby) else Reason.STANDBY


def describe(standby: StandbyStatus) -> str:
    """The state in words, for a condition."""
    return ": ".join(filter(None, (_DESCRIPTIONS[standby.state], standby.message)))


def _reported(listed: ListedStandby) -> StandbyStatus:
    state = _STATES.get(listed.state, StandbyState.UNKNOWN)
    return StandbyStatus(
        state=state,
        device=safe_line(listed.device, limit=TEXT_LIMIT) or None,
        message=safe_line(listed.message, limit=TEXT_LIMIT) or None if state in _EXPLAINED else None,
        failed_wakes=min(listed.failed_wakes, _MAX_COUNT) or None,
        failed_sleeps=min(listed.failed_sleeps, _MAX_COUNT) or None,
    )
