"""What a service says while no backend is ready."""

from __future__ import annotations

import json
from enum import StrEnum
from typing import Any

from noctaya_api.messages.standby import SupervisorState

from noctaya_gateway.catalogue.model_names import answer_check, is_check
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.responses import Reply
from noctaya_gateway.errors import ColdStart, GatewayError, PageNotFound
from noctaya_gateway.services.service import Service


class Phase(StrEnum):
    """What a held request waits for."""

    PREWARMING = "prewarming"
    """The weights are being downloaded."""
    ASLEEP = "asleep"
    """The service is kept asleep for a while yet."""
    QUEUED = "queued"
    """The service waits for accelerators or a device that another one has, or yields its own."""
    NODE = "node"
    """An autoscaler is adding a node for the backend."""
    WAKING = "waking"
    """The model was on standby, and its weights move back to the device."""
    STARTING = "starting"
    """No pod of the backend is known: it is being scaled, scheduled, or its image pulled."""
    LOADING = "loading"
    """A pod is known and not ready: the model is being loaded."""
    RELEASING = "releasing"
    """A replica is ready, and the request waits for room there."""


_SUPERVISOR_PHASES = {
    SupervisorState.WAITING: Phase.QUEUED,
    SupervisorState.DRAINING: Phase.QUEUED,
    SupervisorState.SLEEPING: Phase.QUEUED,
    SupervisorState.STANDBY: Phase.WAKING,
    SupervisorState.WAKING: Phase.WAKING,
}


def render_progress(phase: Phase, *, waited: float, left: float | None = None, message: str = "") -> bytes:
    """Say how far a cold start has come, in a comment of the held stream.

    The text says what the gateway itself knows: that weights are being downloaded and for about how long,
    that no pod is there yet, that one is there and not ready, that it is this request's turn soon. One line,
    no blank line after it: parsers of event streams drop it (rule G1).

    Args:
        phase: what is waited for.
        waited: seconds this request has waited.
        left: seconds until the phase is expected to be over; None if unknown.
        message: what is known besides, such as how large the weights are.
    """
    progress: dict[str, Any] = {"phase": phase.value, "seconds": round(waited, 1)}
    if left is not None:
        progress["secondsLeft"] = round(left)
    if message:
        progress["message"] = message
    return b": progress %b\n" % json.dumps(progress).encode("ascii")


def cold_error(service: Service) -> GatewayError:
    """The refusal for a request that wants no wait, or may not wake the model."""
    if (notice := service.obstacle) is not None:
        return service.prewarming.refusal(notice)
    service.turn.look(fresh=False)
    if service.turn.notice is not None or (service.activation.pending and service.waits_for):
        message = f"The model takes no requests now: {service.waits_for}."
    elif service.can_wake and service.activation.pending:
        message = "The model is on standby; it is being woken."
    elif service.activation.pending or service.balancer.withheld:
        message = "The model is not loaded; it is being started."
    else:
        state, verb = ("on standby", "wake") if service.can_wake else ("not loaded", "start")
        message = (
            f"The model is {state}, and this request does not {verb} it. A request for inference does, such "
            "as POST /v1/chat/completions, unless it has the header `x-noctaya-wake: off` or its path "
            "begins with /noctaya/no-wake."
        )
    return ColdStart(retry_seconds=service.retry_after(), message=message)


def progress_comment(service: Service, waited: float) -> bytes:
    """The comment that tells a request held for `waited` seconds what it waits for."""
    notice = service.obstacle
    balancer, turn = service.balancer, service.turn
    if balancer.ready:
        is_busy = service.waiting and service.room.is_in_use
        return render_progress(Phase.RELEASING, waited=waited, message="the model is busy" if is_busy else "")
    reply = None if service.standby is None else service.standby.reply
    if notice is None and reply is not None and turn.notice is None:
        phase = _SUPERVISOR_PHASES.get(reply.state, Phase.LOADING)
        return render_progress(phase, waited=waited, message=reply.message)
    if notice is None:
        phase = Phase.QUEUED if turn.queued else Phase.LOADING if balancer.unready else Phase.STARTING
        if turn.queued and turn.notice is not None and turn.notice.node:
            phase = Phase.NODE
        if turn.queued and turn.notice is not None and turn.notice.download:
            phase = Phase.PREWARMING
        return render_progress(phase, waited=waited, left=turn.seconds_left, message=turn.message)
    phase = Phase.ASLEEP if notice.asleep else Phase.PREWARMING
    return render_progress(phase, waited=waited, left=notice.left, message=notice.message)


def unwoken_error(service: Service, request: Request) -> GatewayError:
    """The refusal of a request that wakes nothing. No retry mends a base URL with one `/v1` too many."""
    if request.target.startswith(b"/v1/v1/"):
        return PageNotFound("The path has /v1 twice. Give this client its base URL without /v1.")
    return cold_error(service)


def answer_unwoken(service: Service, request: Request) -> Reply:
    """The local answer to a request that wakes nothing on a cold service, or its refusal raised
    (rule G3)."""
    if not request.upgrade and is_check(request.method, request.target):
        return answer_check(request, service.state)
    raise unwoken_error(service, request)
