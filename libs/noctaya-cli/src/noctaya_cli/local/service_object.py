"""A local service as the LLMService of a cluster, so that the same views show both. Pure."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any

from noctaya_api import names
from noctaya_api._shared.engine.tasks import stated_task
from noctaya_api.activation_timeline import swap_fields, wake_record
from noctaya_api.conditions import ConditionType, KeepReason, Phase, StepReason
from noctaya_api.duration import format_duration
from noctaya_api.keep import Keep, time_text
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, PrewarmState, StandbyState, StopState
from pydantic.alias_generators import to_camel

from noctaya_cli.local.replicas.failure import Failure
from noctaya_cli.local.status import ServiceStatus
from noctaya_cli.local.timeline import Activation, Mark
from noctaya_cli.local.trouble import Trouble
from noctaya_cli.views.local_remedies import REPLICA_FAILED
from noctaya_cli.views.waterfall import CALLED_OFF


def object_of(status: ServiceStatus) -> dict[str, Any]:
    """The fields of an LLMService that commands read. The annotation `keep` is the manifest's."""
    spec: dict[str, Any] = {"model": {"source": {"uri": status.model}}, "scaling": {"max": status.maximum}}
    annotations = {}
    if (plan := status.plan) is not None:
        if task := stated_task(plan.endpoint.optional):
            spec["model"]["task"] = task
        spec["endpoint"] = {"maxQueue": plan.endpoint.max_queue}
        spec["scaling"] |= {
            "min": plan.scaling.minimum,
            "activationTimeout": f"{plan.endpoint.activation_timeout:f}s",
            "scaleDownStabilization": f"{plan.scaling.stabilization:f}s",
            "schedules": list(plan.written_schedules),
        }
        if plan.scaling.keep_warm:
            spec["scaling"]["keepWarm"] = format_duration(plan.scaling.keep_warm)
        if plan.scaling.standby is not None:
            spec["scaling"]["standby"] = format_duration(plan.scaling.standby)
        annotations = {names.ANNOTATION_KEEP: plan.keep.text} if plan.keep is not None else {}
    fields = {
        "phase": status.phase,
        "resolvedRuntime": status.runtime,
        "replicas": status.ready,
        "endpointURL": status.url,
        "conditions": list(_conditions(status)),
        "keep": status.keep and _keep(status.keep, status.maximum),
        "prewarm": status.prewarm and status.prewarm.manifest(),
        "schedule": status.schedule and status.schedule.manifest(),
        "turn": status.turn and status.turn.manifest(),
        "standby": _standby(status),
        "lastStop": status.stop and {"state": status.stop, "message": _stop_message(status)},
        "lastFailure": status.failure and _failure(status.failure),
        "lastActivation": status.activation
        and _record(status.activation, failing=status.phase is Phase.DEGRADED),
        "recentActivations": [_record(each) for each in status.former],
        "usage": status.usage,
    }
    return {
        "metadata": {"namespace": status.namespace, "name": status.name, "annotations": annotations},
        "spec": spec,
        "status": _present(fields),
    }


def timestamp(unix_time: float) -> str:
    """RFC 3339 with milliseconds."""
    return datetime.fromtimestamp(unix_time, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _conditions(status: ServiceStatus) -> Iterator[dict[str, str]]:
    if status.prewarm is not None and status.prewarm.state is PrewarmState.FAILED:
        yield _condition(ConditionType.DEGRADED, True, StepReason.PREWARM_FAILED, status.reason)
    elif status.phase is Phase.DEGRADED:
        trouble = status.trouble or Trouble(REPLICA_FAILED, status.reason)
        yield _condition(ConditionType.DEGRADED, True, trouble.reason, trouble.message)
    if status.keep is not None:
        yield _condition(ConditionType.KEPT, *_kept(status, status.keep))


def _kept(status: ServiceStatus, keep: Keep) -> tuple[bool, str, str]:
    """Whether the service is as it is to be kept, with reason and message."""
    until = f" until {time_text(keep.until)}" if keep.until is not None else ""
    if keep.asleep:
        if left := status.replicas + status.leaving:
            return False, KeepReason.FALLING_ASLEEP, f"{_replicas_are(left)} finishing requests"
        return True, KeepReason.ASLEEP, f"no replica runs{until}"
    wanted = min(keep.replicas, status.maximum)
    standby = _standby(status)
    if standby is not None and standby["state"] != StandbyState.AWAKE and status.ready:
        waits = standby.get("message") or f"its engine is {standby['state'].lower()}"
        return False, KeepReason.WAKING, f"not awake yet, kept{until}; {waits}"
    if status.policy_pending and status.ready:
        return False, KeepReason.WAKING, f"kept{until}; waiting for its supervisor to confirm that"
    if status.ready >= wanted:
        return True, KeepReason.AWAKE, f"at least {_replicas_are(wanted)} kept{until}"
    held = "; waiting for the weights" if status.phase is Phase.PREWARMING else ""
    turn = f"; {status.turn.message}" if status.turn is not None else ""
    message = f"{status.ready} of at least {_replicas_are(wanted)} ready, kept{until}{held}{turn}"
    return False, KeepReason.WAKING, message


def _standby(status: ServiceStatus) -> dict[str, Any] | None:
    if (listed := status.standby) is None:
        return None
    fields = {
        "state": listed.state.title(),
        "device": listed.device,
        "message": listed.message,
        "failedWakes": listed.failed_wakes,
        "failedSleeps": listed.failed_sleeps,
    }
    return {name: value for name, value in fields.items() if value}


def _stop_message(status: ServiceStatus) -> str:
    running = (status.pending or 0) - (status.held or 0)
    if status.stop is StopState.DRAINING and running:
        return f"waiting for {running} running answer{'s' if running > 1 else ''}"
    return "stopping its replicas"


def _condition(kind: ConditionType, holds: bool, reason: str, message: str) -> dict[str, str]:
    return {"type": kind, "status": str(holds), "reason": reason, "message": message}


def _keep(keep: Keep, maximum: int) -> dict[str, Any]:
    until = keep.until and time_text(keep.until)
    return _present({"state": keep.state, "replicas": min(keep.replicas, maximum), "until": until})


def _failure(failure: Failure) -> dict[str, Any]:
    message = failure.said or f"{failure.reason}; it printed nothing"
    if failure.said and not failure.by_itself:  # its last words are no error then
        message = f"{failure.reason}; it said: {failure.said}"
    return _present(
        {
            "time": timestamp(failure.at),
            "pod": failure.replica,
            "message": message,
            "cause": failure.cause and failure.cause.name,
            "remedy": failure.cause and failure.cause.remedy,
        }
    )


def _record(activation: Activation, *, failing: bool = False) -> dict[str, Any]:
    marks, listed = activation.marks, activation.listed
    if listed is not None and listed.resident:
        ended = activation.ended and timestamp(activation.epoch + activation.ended)
        return wake_record(listed).manifest() | _present({"ended": ended})
    moments = {
        "requested": min(marks.values()),
        "kedaTold": marks.get(Mark.ACTIVATED) if Mark.REQUESTED in marks else None,
        "scheduled": activation.placed,
        "started": marks.get(Mark.PROCESS_STARTED),
        "ready": marks.get(Mark.READY),
        "firstByte": marks.get(Mark.FIRST_BYTE),
        "ended": activation.ended,
    }
    over = activation.ended is not None
    outcome = ActivationOutcome.FAILED if over or failing else ActivationOutcome.IN_PROGRESS
    return _present(
        {
            "outcome": ActivationOutcome.SUCCEEDED if activation.ready else outcome,
            "message": None if activation.ready else activation.obstacle or (CALLED_OFF if over else None),
            **{name: timestamp(activation.epoch + at) for name, at in _present(moments).items()},
            **{to_camel(name): value for name, value in (swap_fields(listed) if listed else {}).items()},
        }
    )


def _present(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _replicas_are(count: int) -> str:
    return f"{count} replica{'s are' if count > 1 else ' is'}"
