"""Shows an update in the conditions, while the rest of a pass reports on the revision that runs."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api.conditions import ConditionType, KeepReason, ObservationReason, Phase, Reason, StepReason
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy, UpdateState, UpdateStatus
from noctaya_core.update.states import WENT_BACK, with_outcome

from noctaya_operator.cluster.conditions import Verdict, failure_of, set_conditions, stored_status
from noctaya_operator.kube.objects import Object

_FAILS_TOO: Final = "The previous revision has taken its place, but fails too."
_OWN_FAILURES: Final = {*ObservationReason, StepReason.PREWARM_FAILED} - {ObservationReason.UPDATE_FAILED}


def with_update(
    status: LLMServiceStatus, update: UpdateStatus | None, service: Object, now: datetime
) -> LLMServiceStatus:
    """Add `status.update`, and make the service Degraded and Stalled if the update has failed."""
    if update is not None and update.state is UpdateState.ROLLED_BACK:
        update = _as_clients_fare(update, status)
    status = status.model_copy(update={"update": update})
    status = _with_reconciling(status, service, now)
    if update is None or update.reason is None:
        return status
    message = update.message
    if update.state not in {UpdateState.ROLLED_BACK, UpdateState.FAILED}:
        message = f"{update.cause or 'The update has failed.'} The update is tried again."
    verdict = Verdict(True, ObservationReason.UPDATE_FAILED, message)
    verdicts = {ConditionType.STALLED: verdict}
    # If the last good revision fails too, that is the more urgent news.
    if failure_of(status) is None or update.state is UpdateState.FAILED:
        verdicts = {ConditionType.DEGRADED: verdict, **verdicts}
        status = status.model_copy(update={"refused_pod": None, "refused_in_dry_run": None})
    stored = [each for each in stored_status(LLMServiceStatus, service).conditions if each.type in verdicts]
    conditions = (*status.conditions, *set_conditions(service, stored, verdicts, now))
    return status.model_copy(update={"conditions": list({each.type: each for each in conditions}.values())})


def rolled_back(update: UpdateStatus, service: Object, now: datetime) -> LLMServiceStatus:
    """Make the status that records a rollback, before anything acts on it."""
    stored = stored_status(LLMServiceStatus, service)
    others = [each for each in stored.conditions if each.type != ConditionType.DEGRADED]
    cleared = stored.model_copy(update={"conditions": others, "failed_start": None})
    return with_update(cleared, update, service, now)


def _as_clients_fare(update: UpdateStatus, status: LLMServiceStatus) -> UpdateStatus:
    """Say that the previous revision answers only as long as it can."""
    failure = failure_of(status)
    has_own_failure = failure is not None and failure.reason in _OWN_FAILURES
    fails_too = has_own_failure and status.phase is Phase.DEGRADED
    return with_outcome(update, _FAILS_TOO if fails_too else WENT_BACK)


def _with_reconciling(status: LLMServiceStatus, service: Object, now: datetime) -> LLMServiceStatus:
    """Make Helm and Flux wait for an update's result. Ready can't, because the old revision keeps it true."""
    kind = ConditionType.RECONCILING
    conditions = [each for each in status.conditions if each.type != kind]
    if status.update is not None and _is_result_coming(status.update, status, service):
        before = [each for each in status.conditions if each.type == kind]
        verdict = Verdict(True, status.update.state, status.update.message)
        conditions += set_conditions(service, before, {kind: verdict}, now)
    return status.model_copy(update={"conditions": conditions})


def _is_result_coming(update: UpdateStatus, status: LLMServiceStatus, service: Object) -> bool:
    """Tell whether the update goes on without a request."""
    if update.reason is not None or failure_of(status) is not None:
        return False  # Reconciling would hide Stalled from those tools
    if update.state is not UpdateState.UNTRIED:
        return update.state in {UpdateState.DOWNLOADING, UpdateState.TRYING}
    if any(each.reason == KeepReason.ASLEEP for each in status.conditions):
        return False
    is_paused = any(each.reason == Reason.SCALED_OBJECT_PAUSED for each in status.conditions)
    gets_trial = service["spec"].get("updatePolicy") == UpdatePolicy.VERIFY and not is_paused
    return bool(status.replicas) or gets_trial
