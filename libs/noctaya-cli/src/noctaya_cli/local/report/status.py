"""The facts about one service of a run, and the LLMService that they amount to, as a cluster would have it.

Views never read these facts: they get the `ServiceView` of that object. Pure.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from typing import Any, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import ConditionType, KeepReason, ObservationReason, Phase, Reason, StepReason
from noctaya_api.duration import format_duration, format_duration_ns
from noctaya_api.gateway_services import ListedService, ListedStandby
from noctaya_api.keep import Keep, time_text
from noctaya_api.messages.model_description import NO_DESCRIPTION
from noctaya_api.v1alpha1.llmservice_schedule import ScheduleStatus
from noctaya_api.v1alpha1.llmservice_status import (
    ActivationOutcome,
    ActivationRecord,
    PrewarmState,
    PrewarmStatus,
    StandbyState,
    StopState,
    TurnStatus,
)
from noctaya_api.v1alpha1.llmservice_update import UpdateStatus
from noctaya_api.v1alpha1.llmservice_variants import VariantStatus
from noctaya_core.activation_timeline import swap_fields, wake_record
from noctaya_core.engine.slow_load import SHORTEST_SLOW_LOAD, usual_load
from noctaya_core.turns.messages import CALLED_OFF
from noctaya_core.update.states import PENDING
from noctaya_service.demand.need import LOAD
from pydantic.alias_generators import to_camel

from noctaya_cli.fit.size import Size
from noctaya_cli.local.directory.runs import Needs, RunningService
from noctaya_cli.local.facts.ending import describe_ending, exit_code_of
from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.local.journal.events import Event, EventKind
from noctaya_cli.local.journal.timeline import Activation, Mark
from noctaya_cli.local.judge.trouble import Trouble
from noctaya_cli.local.plan.service_plan import EndpointPlan, ServicePlan
from noctaya_cli.local.report.sentences import describe
from noctaya_cli.text.flags import public_flags
from noctaya_cli.text.notes import shortage_annotation
from noctaya_cli.views.demand import GatewayNumbers, Line
from noctaya_cli.views.origin import Origin
from noctaya_cli.views.prompt_cache import PromptCacheView
from noctaya_cli.views.remedies import REPLICA_FAILED
from noctaya_cli.views.service_view import Happening

__all__ = [
    "Phase",
    "ServiceStatus",
    "VariantFields",
    "failure_fields",
    "object_of",
    "record_of",
    "variant_fields",
]

_WARNINGS = frozenset(
    {EventKind.WARNING, EventKind.REPLICA_EXITED, EventKind.REPLICA_UNREADY, EventKind.ENGINE_REPLACED}
)


class VariantFields(NamedTuple):
    """`spec.variants` and `status.variants` as JSON, which is made once and not for each snapshot."""

    spec: Sequence[Mapping[str, Any]] = ()
    status: Sequence[Mapping[str, Any]] = ()


def variant_fields(plan: ServicePlan, statuses: Sequence[VariantStatus]) -> VariantFields:
    """Describe a plan's variants. An adapter on this machine has its path in place of a claim."""
    spec = {each.name: each.manifest() for each in plan.variants}
    for name, wanted in plan.adapter_sources.items():
        spec[name]["adapter"] = {"uri": wanted.source.uri}
    return VariantFields(tuple(spec.values()), tuple(each.manifest() for each in statuses))


@dataclass(frozen=True, kw_only=True)
class ServiceStatus:
    """A snapshot of a service."""

    plan: ServicePlan
    url: str
    phase: Phase
    reason: str
    ready: int
    wanted: int = 0
    """Replicas that it runs or would start, ready or not."""
    listed: ListedService | None
    """What the gateway says of it; None while the gateway doesn't answer."""
    activation: Activation | None
    schedule: ScheduleStatus | None = None
    turn: TurnStatus | None = None
    needs: Needs | None = None
    measured_size: Size | None = None
    """What a replica was seen to take, without any margin; 0 for a part that was not measured."""
    replica_names: tuple[str, ...] = ()
    """Of those that are not gone."""
    pids: tuple[int, ...] = ()
    load_seconds: Mapping[str, float] = field(default_factory=dict)
    """For how long each live replica has been loading."""
    without_room: int = 0
    """Further replicas that the load needs, and for which no accelerator or memory is free."""
    keep: Keep | None = None
    """The pin or sleep in force."""
    stop: StopState | None = None
    """The step of a `noctaya stop` that goes on."""
    prewarm: PrewarmStatus | None = None
    failure: Failure | None = None
    """The last one, until a replica is ready."""
    trouble: Trouble | None = None
    cpu_line: str = ""
    """The line in which a replica says that it serves from the CPU in place of its accelerators."""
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
    update: UpdateStatus | None = None
    repair: Mapping[str, Any] | None = None
    """`status.repair` as JSON."""
    variants: VariantFields = field(default_factory=VariantFields)
    routed: bool = True
    """False until the gateway has read the service's document."""

    def _prompt_cache(self) -> PromptCacheView:
        listed, cache = self.listed, self.plan.prompt_cache
        setting = "--prompt-cache-disk" if self.plan.origin is Origin.OPTIONS else "promptCacheDisk"
        return PromptCacheView(
            resumed=listed.resumed if listed else None,
            problem=cache.obstacle or (listed.prompt_cache_problem if listed else ""),
            unused_setting=setting if cache.is_possible else "",
        )

    @cached_property
    def published(self) -> RunningService:
        """The service as the run's file has it."""
        listed, plan = self.listed, self.plan
        description = plan.endpoint.served.description
        return RunningService(
            namespace=plan.namespace,
            name=plan.name,
            url=self.url,
            object=object_of(self),
            demand=listed.demand if listed else None,
            pending=listed.pending if listed else None,
            held=listed.held if listed else None,
            has_open_replica=listed.ready_endpoints > 0 if listed else None,
            line=Line.of(listed) if listed else Line(),
            unreadable_keys=listed.problem if listed else "",
            malformed_keys=listed is not None and listed.key_file_malformed,
            fallback_problem=listed.fallback_problem if listed else "",
            fallback_failure=listed.fallback_failure if listed else "",
            notes=listed.notes if listed else (),
            prompt_cache=self._prompt_cache(),
            needs=self.needs,
            routed=self.routed,
            planned_size=plan.turns.size,
            measured_size=self.measured_size,
            vendor=plan.turns.vendor,
            cpu_line=self.cpu_line,
            context=plan.context,
            replicas=self.replica_names,
            pids=self.pids,
            family=plan.family,
            engine_version=plan.engine_version,
            flags=public_flags(*plan.container.command, *plan.container.arguments),
            concurrency=plan.endpoint.line.concurrency,
            description="" if description == NO_DESCRIPTION else description.text(),
            origin=plan.origin,
            without_room=self.without_room,
            events=tuple(
                Happening(
                    at=_timestamp(event.wall),
                    reason=event.kind.title().replace("_", ""),
                    note=sentence.removeprefix(f"{event.kind}: "),
                    warning=event.kind in _WARNINGS,
                )
                for event in self.events
                if (sentence := describe(event))
            ),
        )


def object_of(status: ServiceStatus) -> dict[str, Any]:
    """The fields of an LLMService that commands read. The annotation `keep` is the manifest's."""
    plan, scaling = status.plan, status.plan.scaling
    has_several = scaling.maximum > 1
    spec = {
        "model": _present({"source": {"uri": plan.model}, "task": plan.endpoint.served.task}),
        "scaling": _present(
            {
                "max": scaling.maximum,
                "min": scaling.minimum,
                "metric": LOAD if scaling.scale_out.by_load else None,
                "target": scaling.target,
                "scaleUpStabilization": format_duration(scaling.scale_out.seconds) if has_several else None,
                "activationTimeout": f"{plan.endpoint.activation_timeout:f}s",
                "scaleDownStabilization": f"{scaling.stabilization:f}s",
                "schedules": list(plan.written_schedules),
                "keepWarm": format_duration(scaling.keep_warm) if scaling.keep_warm else None,
                "standby": None if scaling.standby is None else format_duration(scaling.standby),
            }
        ),
        "endpoint": _endpoint(plan.endpoint),
        "variants": list(status.variants.spec) or None,
    }
    annotations = {names.ANNOTATION_KEEP: plan.keep.text} if plan.keep is not None else {}
    annotations |= shortage_annotation(plan.notes)
    fields = {
        "phase": status.phase,
        "resolvedRuntime": plan.runtime,
        "replicas": status.ready,
        "desiredReplicas": status.wanted if has_several and status.wanted else None,
        "endpointURL": status.url,
        "conditions": list(_conditions(status)),
        "keep": status.keep and _keep(status.keep, scaling.maximum),
        "prewarm": status.prewarm and status.prewarm.manifest(),
        "schedule": status.schedule and status.schedule.manifest(),
        "turn": status.turn and status.turn.manifest(),
        "standby": _standby(status),
        "lastStop": status.stop and {"state": status.stop, "message": _stop_message(status)},
        "lastFailure": status.failure and failure_fields(status.failure),
        "lastActivation": status.activation
        and record_of(status.activation, failing=status.phase is Phase.DEGRADED),
        "recentActivations": [record_of(each) for each in status.former],
        "update": status.update and status.update.manifest(),
        "repair": status.repair,
        "usage": status.usage,
        "variants": list(status.variants.status) or None,
    }
    return {
        "metadata": {"namespace": plan.namespace, "name": plan.name, "annotations": annotations},
        "spec": _present(spec),
        "status": _present(fields),
    }


def _endpoint(endpoint: EndpointPlan) -> dict[str, Any]:
    fallback = endpoint.fallback
    overflow_after = fallback.overflow_after_ns
    return _present(
        {
            "maxQueue": endpoint.max_queue,
            "fallback": fallback.model or None,
            "fallbackAfter": format_duration_ns(fallback.after_ns) if fallback.after_ns else None,
            "overflowAfter": None if overflow_after is None else format_duration_ns(overflow_after),
            "requestsToWake": None if fallback.requests_to_wake == 1 else fallback.requests_to_wake,
        }
    )


def _timestamp(unix_time: float) -> str:
    """RFC 3339 with milliseconds."""
    return datetime.fromtimestamp(unix_time, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _conditions(status: ServiceStatus) -> Iterator[dict[str, str]]:
    failed = status.phase is Phase.DEGRADED
    if failed and status.prewarm is not None and status.prewarm.state is PrewarmState.FAILED:
        yield _condition(ConditionType.DEGRADED, True, StepReason.PREWARM_FAILED, status.reason)
    elif failed:
        trouble = status.trouble or Trouble(REPLICA_FAILED, status.reason)
        yield _condition(ConditionType.DEGRADED, True, trouble.reason, trouble.message)
    elif status.reason and status.turn is None and not (status.standby and status.standby.message):
        yield _condition(ConditionType.READY, False, Reason.PENDING, status.reason)
    if not failed and (complaint := _slow_load(status)):
        yield _condition(ConditionType.DEGRADED, False, ObservationReason.SLOW_LOAD, complaint)
    if status.keep is not None:
        yield _condition(ConditionType.KEPT, *_kept(status, status.keep))


def _slow_load(status: ServiceStatus) -> str:
    """Name a replica that has been loading for much longer than usual; empty if none has."""
    replica, seconds = max(status.load_seconds.items(), key=lambda each: each[1], default=("", 0.0))
    is_tried = status.update is not None and status.update.state in PENDING
    # An update and a supervisor have time limits of their own.
    if seconds < SHORTEST_SLOW_LOAD or is_tried or status.plan.standby is not None:
        return ""
    starts = filter(None, (status.activation, *status.former))
    usual = usual_load(ActivationRecord.model_validate(record_of(each)) for each in starts)
    return usual.complaint(replica) if usual and seconds >= usual.limit else ""


def _kept(status: ServiceStatus, keep: Keep) -> tuple[bool, str, str]:
    """Whether the service is as it is to be kept, with reason and message."""
    until = f" until {time_text(keep.until)}" if keep.until is not None else ""
    if keep.asleep:
        if status.replica_names:
            return False, KeepReason.FALLING_ASLEEP, "finishing its requests"
        return True, KeepReason.ASLEEP, f"kept asleep{until}"
    wanted = min(keep.replicas, status.plan.scaling.maximum)
    standby = _standby(status)
    if standby is not None and standby["state"] != StandbyState.AWAKE and status.ready:
        waits = standby.get("message") or f"its engine is {standby['state'].lower()}"
        return False, KeepReason.WAKING, f"not awake yet, kept{until}; {waits}"
    if status.policy_pending and status.ready:
        return False, KeepReason.WAKING, f"kept{until}; waiting for its engine to confirm that"
    if status.ready >= wanted:
        return True, KeepReason.AWAKE, f"kept awake{until}"
    held = "; waiting for the weights" if status.phase is Phase.PREWARMING else ""
    turn = f"; {status.turn.message}" if status.turn is not None else ""
    ready = f"{status.ready} of {wanted} replicas are ready" if wanted > 1 else "not awake yet"
    return False, KeepReason.WAKING, f"{ready}, kept{until}{held}{turn}"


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
    running = GatewayNumbers.of(status.listed).running if status.listed else 0
    if status.stop is StopState.DRAINING and running:
        return f"waiting for {running} running answer{'s' if running > 1 else ''}"
    return "stopping its engine"


def _condition(kind: ConditionType, holds: bool, reason: str, message: str) -> dict[str, str]:
    return {"type": kind, "status": str(holds), "reason": reason, "message": message}


def _keep(keep: Keep, maximum: int) -> dict[str, Any]:
    until = keep.until and time_text(keep.until)
    return _present({"state": keep.state, "replicas": min(keep.replicas, maximum), "until": until})


def failure_fields(failure: Failure) -> dict[str, Any]:
    """Describe a failure as an EngineFailure."""
    return _present(
        {
            "time": _timestamp(failure.at),
            "pod": failure.replica,
            "exitCode": exit_code_of(failure.ending),
            "message": _failure_message(failure),
            "cause": failure.cause and failure.cause.name,
            "remedy": failure.cause and failure.cause.remedy,
        }
    )


def _failure_message(failure: Failure) -> str:
    if failure.said_why:
        return failure.said
    last_words = f"it said: {failure.said}" if failure.said else "it printed nothing"
    return f"{describe_ending(failure.ending)}; {last_words}"


def record_of(activation: Activation, *, failing: bool = False) -> dict[str, Any]:
    """Describe an activation as an ActivationRecord; with `failing`, one that goes on counts as failed."""
    marks, listed = activation.marks, activation.listed
    if listed is not None and listed.resident:
        ended = activation.ended and _timestamp(activation.epoch + activation.ended)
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
    obstacle = None if activation.ready else activation.obstacle or None
    is_called_off = over and not activation.ready and obstacle is None
    return _present(
        {
            "outcome": ActivationOutcome.SUCCEEDED if activation.ready else outcome,
            "message": CALLED_OFF if is_called_off else obstacle,
            "calledOff": is_called_off or None,
            **{name: _timestamp(activation.epoch + at) for name, at in _present(moments).items()},
            **{to_camel(name): value for name, value in (swap_fields(listed) if listed else {}).items()},
        }
    )


def _present(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}
