"""What a service's update policy and `status.update` mean for `deploy`. Pure."""

from collections.abc import Iterator

from noctaya_api.conditions import Reason
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy, UpdateState

from noctaya_cli.errors import OptionError
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.update import update_of


def rolls_back(service: Object) -> bool:
    """Tell whether a service's policy keeps its last good revision."""
    return value_at(service, "spec.updatePolicy", "") in {UpdatePolicy.ROLLBACK, UpdatePolicy.VERIFY}


def good_source(service: Object) -> str:
    """Name the weights that a rollback would go back to; empty if there are none."""
    return value_at(service, "status.update.lastGood.source", "")


def served_source(service: Object) -> str:
    """Name the weights that clients rely on: the last good ones, or else those of the spec."""
    return good_source(service) or value_at(service, "spec.model.source.uri", "")


def update_state(service: Object) -> str:
    """Return the state of the update; empty without a policy, or if the status is of an earlier spec."""
    return "" if view_of(service).stale else value_at(service, "status.update.state", "")


def serves_former(service: Object) -> bool:
    """Tell whether a request would not get the revision that the spec asks for."""
    return update_state(service) in {UpdateState.DOWNLOADING, UpdateState.ROLLED_BACK, UpdateState.FAILED}


def awaits_verdict(service: Object) -> bool:
    """Tell whether the update goes on without a request."""
    state = update_state(service)
    if state != UpdateState.UNTRIED:
        return state in {UpdateState.DOWNLOADING, UpdateState.TRYING}
    is_awake = value_at(service, "status.replicas", 0) > 0
    is_awake |= bool(value_at(service, "status.turn.state", ""))  # a turn holds it at zero for a moment
    gets_trial = value_at(service, "spec.updatePolicy", "") == UpdatePolicy.VERIFY
    gets_trial = gets_trial and not _postponement(service) and not _is_paused(service)
    return (is_awake or gets_trial) and not view_of(service).asleep


def _is_paused(service: Object) -> bool:
    return any(each.reason == Reason.SCALED_OBJECT_PAUSED for each in view_of(service).problems)


def _postponement(service: Object) -> str:
    """Say why a trial can't run now, which may last as long as another model is busy; empty if it can."""
    is_postponed = value_at(service, "status.trial.state", "") == "Postponed"
    return value_at(service, "status.trial.message", "its trial is postponed") if is_postponed else ""


def check_update(service: Object) -> None:
    """Raise OptionError with the cause if the update has failed."""
    state = update_state(service)
    # A failed revision is Untried again after a pause, and the service stays Degraded until it has served.
    is_retried = state == UpdateState.UNTRIED and value_at(service, "status.update.reason", "")
    needs_request = is_retried and not awaits_verdict(service)
    if state not in {UpdateState.ROLLED_BACK, UpdateState.FAILED} and not needs_request:
        return
    view = view_of(service)
    update = service["status"]["update"]
    outcome = "was rolled back" if state == UpdateState.ROLLED_BACK else "failed"
    remedy = value_at(update, "failure.remedy", "")
    if view.update and view.update.next_try:
        outcome += f"; {view.update.next_try}"
    cause = update.get("cause", update.get("reason")) if needs_request else update.get("message", "")
    lines = (
        f"the update {outcome}",
        cause,
        value_at(update, "failure.message", ""),
        "" if remedy in cause else remedy,
        f"correct or undo the change, and deploy again; `noctaya explain {view.name} -n {view.namespace}` "
        "says more",
    )
    raise OptionError("\n".join(filter(None, lines)))


def update_notes(service: Object) -> Iterator[str]:
    """Say of a ready service that its change has not started yet, or has not answered."""
    update = update_of(value_at(service, "status", {}))
    if update and update.doubt:
        yield f"warning: {update.doubt}"
    if update_state(service) != UpdateState.UNTRIED:
        return
    advice = _postponement(service) or "--preload or --update-policy Verify tries it now"
    yield f"note: the change is untried until the next start; {advice}"
    if limitation := value_at(service, "status.update.limitation", ""):
        yield f"warning: {limitation}"
