"""What the status says of the annotation `keep`: the condition `Kept`, and the field `keep`."""

from __future__ import annotations

from noctaya_api.conditions import KeepReason
from noctaya_api.keep import Keep, time_text
from noctaya_api.v1alpha1.llmservice_status import KeepStatus

from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.report.conditions import Verdict
from noctaya_operator.report.state import ServiceState


def keep_status(plan: ServicePlan) -> KeepStatus | None:
    """What is asked for and holds; None when demand decides."""
    keep = plan.override.keep
    if keep is None:
        return None
    until = time_text(keep.until) if keep.until is not None else None
    return KeepStatus(state=keep.state, replicas=_wanted(plan, keep), until=until)


def kept(plan: ServicePlan, state: ServiceState) -> Verdict | None:
    """Whether the service is as its annotation asks; None without one that holds."""
    keep = plan.override.keep
    if plan.override.invalid:
        message = f"the keep annotation is ignored: {plan.override.invalid}"
        return Verdict(holds=False, reason=KeepReason.INVALID, message=message)
    if keep is None:
        return None
    return _asleep(keep, state) if keep.asleep else _awake(plan, keep, state)


def ending(keep: Keep | None) -> str:
    """` until TIME`, or nothing where there is no end."""
    return f" until {time_text(keep.until)}" if keep is not None and keep.until is not None else ""


def _wanted(plan: ServicePlan, keep: Keep) -> int:
    return min(keep.replicas, plan.scaling.max)


def _awake(plan: ServicePlan, keep: Keep, state: ServiceState) -> Verdict:
    wanted, ready = _wanted(plan, keep), state.backend.ready
    if ready >= wanted:
        message = f"at least {_replicas(wanted)} kept{ending(keep)}"
    else:
        message = f"{ready} of at least {_replicas(wanted)} ready, kept{ending(keep)}"
        if state.held:
            message += "; waiting for the weights"
    if wanted < keep.replicas:
        message += f"; {keep.replicas} are asked for, and scaling.max is {plan.scaling.max}"
    return Verdict(
        holds=ready >= wanted,
        reason=KeepReason.AWAKE if ready >= wanted else KeepReason.WAKING,
        message=message,
    )


def _asleep(keep: Keep, state: ServiceState) -> Verdict:
    # Pods may be seen gone before the Deployment says so, and the phase follows the Deployment.
    backend, draining = state.backend, len(state.terminating)
    running = max(len(backend.pods), backend.desired, backend.replicas, backend.ready)
    if not running and not draining:
        return Verdict(holds=True, reason=KeepReason.ASLEEP, message=f"no replica runs{ending(keep)}")
    parts = []
    if running:
        parts.append(f"{running} {'replicas are' if running > 1 else 'replica is'} still to be stopped")
    if draining:
        parts.append(f"{draining} Pod{'s are' if draining > 1 else ' is'} finishing requests")
    return Verdict(holds=False, reason=KeepReason.FALLING_ASLEEP, message="; ".join(parts) + ending(keep))


def _replicas(count: int) -> str:
    return f"{count} replica{'s are' if count > 1 else ' is'}"
