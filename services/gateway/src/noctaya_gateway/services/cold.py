"""What a service says while no backend is ready."""

from __future__ import annotations

from noctaya_api._shared.standby.messages import SupervisorState

from noctaya_gateway.client.responses import Reply
from noctaya_gateway.errors import ColdStart, GatewayError, PageNotFound
from noctaya_gateway.services.availability import can_wake, obstacle
from noctaya_gateway.services.models import answer_check, is_check
from noctaya_gateway.services.progress import Phase, render_progress
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.views import AdmittedView

_SUPERVISOR_PHASES = {
    SupervisorState.WAITING: Phase.QUEUED,
    SupervisorState.DRAINING: Phase.QUEUED,
    SupervisorState.SLEEPING: Phase.QUEUED,
    SupervisorState.STANDBY: Phase.WAKING,
    SupervisorState.WAKING: Phase.WAKING,
}


def cold_error(service: Service) -> GatewayError:
    """The refusal for a request that wants no wait, or may not wake the model."""
    if (notice := obstacle(service)) is not None:
        return service.prewarming.refusal(notice)
    service.turn.look(fresh=False)
    if service.turn.notice is not None or (service.activation.pending and service.waits_for):
        message = f"No replica takes requests now: {service.waits_for}."
    elif can_wake(service) and service.activation.pending:
        message = "The model is on standby; it is being woken."
    elif service.activation.pending or service.balancer.withheld:
        message = "The model is not loaded; it is being started."
    else:
        state, verb = ("on standby", "wake") if can_wake(service) else ("not loaded", "start")
        message = (
            f"The model is {state}, and this request does not {verb} it. One for inference does, such "
            "as POST /v1/chat/completions, unless it has x-noctaya-wake: off or goes to /noctaya/no-wake."
        )
    return ColdStart(retry_seconds=service.retry_after(), message=message)


def progress_comment(service: Service, waited: float) -> bytes:
    """The comment that tells a request held for `waited` seconds what it waits for."""
    notice = obstacle(service)
    balancer, turn = service.balancer, service.turn
    if balancer.ready:
        return render_progress(Phase.RELEASING, waited=waited)
    reply = None if service.standby is None else service.standby.reply
    if notice is None and reply is not None and turn.notice is None:
        phase = _SUPERVISOR_PHASES.get(reply.state, Phase.LOADING)
        return render_progress(phase, waited=waited, message=reply.message)
    if notice is None:
        phase = Phase.QUEUED if turn.queued else Phase.LOADING if balancer.unready else Phase.STARTING
        return render_progress(phase, waited=waited, left=turn.seconds_left, message=turn.message)
    phase = Phase.ASLEEP if notice.asleep else Phase.PREWARMING
    return render_progress(phase, waited=waited, left=notice.left, message=notice.message)


def unwoken_error(service: Service, request: AdmittedView) -> GatewayError:
    """The refusal of a request that wakes nothing. No retry mends a base URL with one `/v1` too many."""
    if request.target.startswith(b"/v1/v1/"):
        return PageNotFound("The path has /v1 twice. Give this client its base URL without /v1.")
    return cold_error(service)


def answer_unwoken(service: Service, request: AdmittedView) -> Reply:
    """The local answer to a request that wakes nothing on a cold service, or its refusal raised
    (rule G3)."""
    if not request.upgrade and is_check(request.method, request.target):
        return answer_check(service.state)
    raise unwoken_error(service, request)
