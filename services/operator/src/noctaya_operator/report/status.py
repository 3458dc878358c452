"""The status of an LLMService: phase, conditions, and what else is true of it.

Pure: the status is computed from the plan, what was observed and the status before, of which only the times
of unchanged conditions, the activation going on and - when a pass failed - the last known facts stay.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import (
    ConditionStatus,
    ConditionType,
    FallbackReason,
    KeepReason,
    ObservationReason,
    Phase,
    Reason,
    StepReason,
)
from noctaya_api.keep import time_text
from noctaya_api.model_source import Scheme
from noctaya_api.v1alpha1.llmservice_status import (
    ActivationRecord,
    FailedStart,
    KeepStatus,
    LLMServiceStatus,
    ModelStatus,
    PrewarmState,
    StandbyState,
)
from noctaya_core.standby.plan import memory_note

from noctaya_operator.judge.activation_record import (
    ActivationFacts,
    follow_activation,
    recent,
    records_of,
    with_wakes,
)
from noctaya_operator.judge.admission import shows_pod_refusal
from noctaya_operator.judge.conditions import (
    Verdict,
    failure_of,
    find_condition,
    set_conditions,
    stored_status,
    with_stalled,
)
from noctaya_operator.judge.engine_failure import last_failure
from noctaya_operator.judge.failed_start import failed_start, in_force
from noctaya_operator.judge.pod_wait import is_passing
from noctaya_operator.judge.prewarm import prewarm_failure, with_progress
from noctaya_operator.judge.protection import protection, unreadable_keys
from noctaya_operator.judge.standby import describe, ready_phase, reason_of, waits_for_device
from noctaya_operator.judge.state import ServiceState
from noctaya_operator.judge.turns import MISSED_TURN, is_queued, missed_turn
from noctaya_operator.kube.objects import Object, generation_of
from noctaya_operator.plan.download import JobState
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.report.ignored_settings import ignored_settings
from noctaya_operator.report.turns import turn_status
from noctaya_operator.snapshot import FrontendSnapshot, Snapshot

KEDA_ABSENT: Final = (
    "the cluster has no kind ScaledObject (keda.sh/v1alpha1): install KEDA, and the service recovers "
    "automatically"
)
RETRYING: Final = "the download failed and is being tried again"
_OF_REQUESTS: Final = {ObservationReason.REQUESTS_FAILING, ObservationReason.STREAM_SILENT}
_NO_WAKE: Final = {Reason.SCALER_NOT_READY, Reason.SCALED_OBJECT_NOT_READY, Reason.SCALED_OBJECT_PAUSED}
"""Reasons of AutoscalingReady for which a request would start no replica."""


def succeeded(snapshot: Snapshot, state: ServiceState) -> LLMServiceStatus:
    """The status after a pass in which everything is as planned."""
    service, plan, before, now = snapshot.service, snapshot.plan, snapshot.status, snapshot.now
    failed = failed_start(snapshot, state)
    phase, autoscaling = _phase(plan, state), state.autoscaling
    notes = "; ".join((autoscaling.message, *plan.notes, *state.notes, *_memory_notes(plan, state)))
    verdicts = {
        ConditionType.READY: _ready(phase, plan, state),
        ConditionType.DEGRADED: _degraded(phase, state, snapshot),
        ConditionType.AUTOSCALING_READY: Verdict(autoscaling.holds, autoscaling.reason, notes),
    }
    if (failure := in_force(failed)) is not None and not verdicts[ConditionType.DEGRADED].holds:
        phase = Phase.DEGRADED if phase is Phase.SCALED_TO_ZERO else phase
        verdicts |= _after_failed_start(failure, phase, verdicts[ConditionType.READY])
    refusal = state.refusal
    if failure is not None and refusal is not None and not refusal.blocks:
        refusal = None  # a warning must not hide why a start has really failed
    if refusal is not None:
        verdicts[ConditionType.DEGRADED] = Verdict(True, refusal.reason, refusal.message)
        if refusal.blocks and not state.backend.ready:
            phase = Phase.DEGRADED
            verdicts[ConditionType.READY] = Verdict(False, refusal.reason, refusal.message)
    if (locked_out := unreadable_keys(snapshot)) is not None:
        verdicts[ConditionType.DEGRADED] = locked_out
        verdicts[ConditionType.READY] = locked_out._replace(holds=False)
    conditions = before.conditions
    if refusal is None and shows_pod_refusal(before):
        # Another failure gets its minute for a repair, however long the refusal has shown.
        conditions = set_conditions(service, conditions, {ConditionType.DEGRADED: None}, now)
    if failed is not None and failed.superseded and failed != before.failed_start:
        # A change of the runtime leaves the service's generation, and gets its minute all the same.
        conditions = with_stalled(service, conditions, None, now)
    records = _activations(snapshot, state, has_failed=failure is not None)
    status = LLMServiceStatus(
        observed_generation=generation_of(service),
        phase=phase,
        resolved_runtime=plan.runtime.name,
        endpoint_url=names.endpoint_url(plan.names.service, plan.names.namespace),
        conditions=set_conditions(service, conditions, verdicts, now),
        failed_start=failed,
        repair=snapshot.repair,
        model=_model(before, plan, state),
        prewarm=state.prewarm,
        last_activation=records[0] if records else None,
        recent_activations=recent(records),
    )
    return with_frontend(status, snapshot, replace(state, refusal=refusal))


def with_frontend(
    status: LLMServiceStatus, snapshot: FrontendSnapshot, state: ServiceState
) -> LLMServiceStatus:
    """The status with what also holds for a refused service: keys, gateway, replicas, pauses and turns."""
    plan, protected = snapshot.plan, protection(snapshot)
    # The time of KeysPending counts from its own beginning, though NoKeys before it was False too.
    before = [
        condition
        for condition in status.conditions
        if condition.type != ConditionType.PROTECTED or condition.reason == protected.reason
    ]
    verdicts = {
        ConditionType.KEPT: _kept(plan, state),
        ConditionType.PROTECTED: protected,
        ConditionType.FALLBACK: _fallback(snapshot),
        ConditionType.SETTINGS_APPLIED: ignored_settings(snapshot),
    }
    ours = set_conditions(snapshot.service, before, verdicts, snapshot.now)
    ours.sort(key=lambda condition: condition.type in verdicts)
    given_up = in_force(status.failed_start) is not None and not state.backend.desired
    update = {
        "conditions": with_stalled(
            snapshot.service, ours, _stalling(status, state), snapshot.now, final=given_up
        ),
        "phase": ready_phase(state.standby) if status.phase is Phase.READY else status.phase,
        "replicas": state.backend.ready,
        "desired_replicas": (state.backend.desired or None) if plan.scaling.max > 1 else None,
        "standby": state.standby,
        "variants": list(snapshot.variants),
        "keep": _keep(plan),
        "schedule": plan.override.schedule_status,
        "turn": turn_status(snapshot.turns, snapshot.status),
        "pod_wait": snapshot.pod_wait,
        "last_stop": snapshot.turns.stop,
        "trial": snapshot.trial.status,
        "last_failure": last_failure(
            snapshot.status.last_failure, snapshot.failure, snapshot.backend_pods, snapshot.now
        ),
        "gateway": plan.placement.name,
        "authentication": plan.keys.authentication,
    }
    return status.model_copy(update=update)


def failed(
    service: Object, reason: str, message: str, *, attached: bool = False, now: datetime
) -> LLMServiceStatus:
    """The status after a step that failed. `attached` says that the ScaledObject is in order."""
    verdicts = _failure(reason, message)
    if attached:
        applied = Verdict(True, Reason.SCALED_OBJECT_APPLIED, "the ScaledObject is applied")
        verdicts[ConditionType.AUTOSCALING_READY] = applied
    return _amended(service, verdicts, now, observed_generation=generation_of(service))


def unforeseen(service: Object, error: Exception, *, now: datetime) -> LLMServiceStatus:
    """The status after a bug. The error's text stays in the log, because it may hold a secret."""
    before = stored_status(LLMServiceStatus, service)
    message = f"{type(error).__name__} in the operator, whose log has the traceback"
    if not before.conditions:
        return failed(service, StepReason.INTERNAL_ERROR, message, now=now)
    verdicts = {ConditionType.DEGRADED: Verdict(True, StepReason.INTERNAL_ERROR, message)}
    phase = before.phase if before.phase in {Phase.READY, Phase.STANDBY} else Phase.DEGRADED
    return _amended(service, verdicts, now, phase=phase)


def without_keda(snapshot: Snapshot, *, ready: int) -> LLMServiceStatus:
    """The status while KEDA is not installed. Replicas that are ready still serve."""
    plan, verdicts = snapshot.plan, _failure(StepReason.AUTOSCALING_UNAVAILABLE, KEDA_ABSENT)
    fields: Object = {"observed_generation": generation_of(snapshot.service)}
    if ready:
        verdicts[ConditionType.READY] = _available(ready)
        url = names.endpoint_url(plan.names.service, plan.names.namespace)
        fields |= {"phase": Phase.READY, "resolved_runtime": plan.runtime.name, "endpoint_url": url}
    return _amended(snapshot.service, verdicts, snapshot.now, **fields)


def open_failure(status: LLMServiceStatus) -> str | None:
    """The reason of a failure that the service has not recovered from. A retry is not yet a recovery."""
    degraded = find_condition(status.conditions, ConditionType.DEGRADED)
    if degraded is not None and degraded.status is ConditionStatus.TRUE:
        return degraded.reason
    return StepReason.PREWARM_FAILED if degraded is not None and degraded.message == RETRYING else None


def _after_failed_start(failure: FailedStart, phase: Phase, ready: Verdict) -> dict[ConditionType, Verdict]:
    """Ready and Degraded while no Pod shows the failure. In a new attempt Ready shows its progress."""
    if phase is Phase.DEGRADED:
        ready = Verdict(
            False, failure.reason, f"no replica runs, and the last start failed: {failure.message}"
        )
    degraded = Verdict(True, failure.reason, failure.message)
    return {ConditionType.READY: ready._replace(holds=False), ConditionType.DEGRADED: degraded}


def _stalling(status: LLMServiceStatus, state: ServiceState) -> Verdict | None:
    """The failure that makes the service Stalled if it lasts. Failed requests fail no installation."""
    failure = failure_of(status)
    if failure is None or failure.reason in _OF_REQUESTS:
        return None
    if state.refusal is not None and status.phase is not Phase.DEGRADED:
        return None  # Flux would roll back a service that works
    return Verdict(True, failure.reason, failure.message)


def _failure(reason: str, message: str) -> dict[ConditionType, Verdict | None]:
    kinds = (ConditionType.READY, ConditionType.DEGRADED, ConditionType.AUTOSCALING_READY)
    return {kind: Verdict(kind is ConditionType.DEGRADED, reason, message) for kind in kinds}


def _amended(
    service: Object, verdicts: Mapping[ConditionType, Verdict | None], now: datetime, **fields: Any
) -> LLMServiceStatus:
    """The stored status, Degraded unless `fields` has another phase."""
    before = stored_status(LLMServiceStatus, service)
    conditions = set_conditions(service, before.conditions, verdicts, now)
    return before.model_copy(update={"phase": Phase.DEGRADED, "conditions": conditions, **fields})


def _activations(snapshot: Snapshot, state: ServiceState, *, has_failed: bool) -> list[ActivationRecord]:
    """The records of cold starts and wakes, newest first."""
    before = snapshot.status
    if snapshot.trial.going_on and not (state.backend.ready or _has_open_record(before)):
        # Nobody waits for a trial, so only a success is recorded: it tells how long a start takes.
        return records_of(before)
    missed = MISSED_TURN if missed_turn(snapshot) else None
    wait = snapshot.pod_wait
    stuck = wait.message if wait and not (is_passing(wait) or is_queued(snapshot.turns)) else None
    facts = ActivationFacts(
        demanded=state.demanded and not state.held and not snapshot.plan.override.asleep,
        desired=state.backend.desired,
        ready=state.backend.ready,
        pods=state.backend.pods,
        pulled=snapshot.images_pulled,
        problem=state.finding.message if state.finding.hard else missed or stuck,
        nodes_requested=snapshot.nodes_requested,
        gateways=snapshot.activations,
        # A pass that failed may not have counted the replicas.
        was_cold=before.phase not in {None, Phase.DEGRADED} and not before.replicas,
        waits_for_device=waits_for_device(state.standby),
        has_failed=has_failed,
        held_since=snapshot.turns.held_since,
        downloading=state.held and state.job is not JobState.FAILED and not snapshot.plan.override.asleep,
    )
    last = before.last_activation
    current = follow_activation(last, facts, snapshot.now)
    replaced = last is not None and last.ended is not None and current is not None and current.ended is None
    records = filter(None, (current, last if replaced else None, *before.recent_activations))
    return with_wakes(list(records), snapshot.activations, complete=bool(snapshot.listed_services))


def _has_open_record(status: LLMServiceStatus) -> bool:
    return status.last_activation is not None and status.last_activation.ended is None


def _memory_notes(plan: ServicePlan, state: ServiceState) -> list[str]:
    """A warning if the weights, whose size only the download shows, don't fit the memory of a sleeper."""
    note = memory_note(plan.service, plan.runtime, state.prewarm.bytes_total if state.prewarm else None)
    return [note] if note else []


def _model(before: LLMServiceStatus, plan: ServicePlan, state: ServiceState) -> ModelStatus | None:
    """What the URI stands for, as far as a download has told."""
    uri = plan.source.uri
    stored = before.model if before.model is not None and before.model.uri == uri else None
    source = plan.service.spec.model.source
    digest = f"sha256:{plan.source.digest}" if source is not None and source.allow_tags else None
    if digest is None or plan.source.tag or source is None or not source.parsed().tag:
        digest = stored.digest if stored is not None else None
    revision = stored.revision if stored is not None else None
    if plan.prewarm is not None and plan.prewarm.per_replica:
        revision = plan.prewarm.revision or None
    elif (
        plan.source.scheme is not Scheme.OCI and state.job is JobState.COMPLETE and state.prewarm is not None
    ):
        revision = state.prewarm.revision or revision
    return ModelStatus(uri=uri, revision=revision, digest=digest) if revision or digest else None


def _phase(plan: ServicePlan, state: ServiceState) -> Phase:
    if state.backend.ready > 0 and not state.cut_off:
        return ready_phase(state.standby)
    if state.finding.hard or state.job is JobState.FAILED:
        return Phase.DEGRADED
    if state.held:
        return Phase.PREWARMING
    if state.backend.replicas > 0 or state.backend.pods:
        return Phase.PENDING if waits_for_device(state.standby) else Phase.LOADING
    if (plan.min_replicas == 0 or plan.override.asleep) and state.attached:
        return Phase.SCALED_TO_ZERO
    return Phase.PENDING


def _ready(phase: Phase, plan: ServicePlan, state: ServiceState) -> Verdict:
    """Helm, Flux and Argo CD take Ready=False for an installation that is unfinished or has failed. So a
    service that may be at zero is Ready while it sleeps, and while a request wakes it."""
    if phase is Phase.READY:
        return _available(state.backend.ready)
    if state.standby is not None and state.backend.ready and not state.cut_off:
        return Verdict(True, reason_of(state.standby), describe(state.standby))
    cold = phase in {Phase.SCALED_TO_ZERO, Phase.LOADING, Phase.PENDING} and state.attached
    wakes = plan.scaling.min == 0 and state.autoscaling.reason not in _NO_WAKE
    return Verdict(cold and (plan.override.asleep or wakes), *_why_no_replica(phase, plan, state))


def _why_no_replica(phase: Phase, plan: ServicePlan, state: ServiceState) -> tuple[str, str]:
    if phase is Phase.SCALED_TO_ZERO:
        return _at_zero(plan, state.autoscaling)
    if phase is Phase.PREWARMING:
        awaited = "the model's revision is pinned" if plan.replicas_download else "the weights are downloaded"
        return Reason.PREWARMING, with_progress(f"replicas can start once {awaited}", state.prewarm)
    if phase is Phase.PENDING and state.standby is not None:
        return reason_of(state.standby), describe(state.standby)
    if phase is Phase.PENDING:
        waiting = f"no replica is started: {state.autoscaling.message}"
        return Reason.PENDING, "no replica was started yet" if state.attached else waiting
    if not state.finding.hard and state.job is JobState.FAILED:
        return StepReason.PREWARM_FAILED, prewarm_failure(state.prewarm)
    reason, message = state.finding.reason, state.finding.message
    shows_download = state.downloading and reason is ObservationReason.MODEL_LOADING
    return reason, with_progress(message, state.prewarm) if shows_download else message


def _at_zero(plan: ServicePlan, autoscaling: Verdict) -> tuple[str, str]:
    if plan.override.asleep:
        return KeepReason.ASLEEP, f"{plan.override.asleep_message}; requests are refused"
    if autoscaling.reason in _NO_WAKE:
        return autoscaling.reason, f"no replica runs, and requests can't start one: {autoscaling.message}"
    return Reason.SCALED_TO_ZERO, "no replica runs; the next request starts one"


def _keep(plan: FrontendPlan) -> KeepStatus | None:
    if (keep := plan.override.keep) is None:
        return None
    until = time_text(keep.until) if keep.until is not None else None
    return KeepStatus(state=keep.state, replicas=min(keep.replicas, plan.scaling.max), until=until)


def _fallback(snapshot: FrontendSnapshot) -> Verdict | None:
    if (fallback := snapshot.plan.endpoint.fallback) is None:
        return None
    if problem := snapshot.fallback_problem:
        return Verdict(False, FallbackReason.IGNORED, f"the service works without its fallback: {problem}")
    return Verdict(True, FallbackReason.CONFIGURED, f"{fallback} answers while this service can't")


def _kept(plan: FrontendPlan, state: ServiceState) -> Verdict | None:
    """Whether the service is as its annotation `keep` asks; None without one that holds."""
    if plan.override.invalid:
        return Verdict(False, KeepReason.INVALID, f"the keep annotation is ignored: {plan.override.invalid}")
    if (keep := plan.override.keep) is None:
        return None
    until = f" until {time_text(keep.until)}" if keep.until is not None else ""
    if keep.asleep:
        return _kept_asleep(state, until)
    wanted, ready = min(keep.replicas, plan.scaling.max), state.backend.ready
    capped = f"; {keep.replicas} are asked for, and scaling.max is {wanted}" if wanted < keep.replicas else ""
    if state.standby is not None and state.standby.state is not StandbyState.AWAKE:
        return Verdict(False, KeepReason.WAKING, f"{describe(state.standby)}; kept{until}{capped}")
    if ready >= wanted:
        return Verdict(True, KeepReason.AWAKE, f"at least {_replicas_are(wanted)} kept{until}{capped}")
    held = "; waiting for the weights" if state.held else ""
    message = f"{ready} of at least {_replicas_are(wanted)} ready, kept{until}{held}{capped}"
    return Verdict(False, KeepReason.WAKING, message)


def _kept_asleep(state: ServiceState, until: str) -> Verdict:
    backend, left = state.backend, []
    # Pods may be seen gone before the Deployment says so, and the phase follows the Deployment.
    if running := max(len(backend.pods), backend.desired, backend.replicas, backend.ready):
        left.append(f"{_replicas_are(running)} still to be stopped")
    if draining := len(state.terminating):
        left.append(f"{draining} Pod{'s are' if draining > 1 else ' is'} finishing requests")
    if left:
        return Verdict(False, KeepReason.FALLING_ASLEEP, "; ".join(left) + until)
    return Verdict(True, KeepReason.ASLEEP, f"no replica runs{until}")


def _replicas_are(count: int) -> str:
    return f"{count} replica{'s are' if count > 1 else ' is'}"


def _available(count: int) -> Verdict:
    return Verdict(True, Reason.AVAILABLE, f"{_replicas_are(count)} ready")


def _during_retry(state: ServiceState, snapshot: Snapshot) -> Verdict:
    """Keep showing a download's failure until a try receives data, or its owner has asked for that try."""
    failure = failure_of(snapshot.status)
    before = snapshot.status.prewarm
    # The pass in which the operator deletes a failed Job already reports the next one as pending.
    is_deleted_by_owner = snapshot.job is None and before is not None and before.state is PrewarmState.FAILED
    is_edited = snapshot.status.observed_generation != generation_of(snapshot.service)
    receives_data = state.prewarm is not None and bool(state.prewarm.bytes_done)
    if failure is None or is_deleted_by_owner or is_edited or receives_data:
        return Verdict(False, Reason.PROGRESSING, RETRYING)
    return Verdict(True, failure.reason, failure.message)


def _degraded(phase: Phase, state: ServiceState, snapshot: Snapshot) -> Verdict:
    if state.finding.hard:
        return Verdict(True, state.finding.reason, state.finding.message)
    if state.job is JobState.FAILED:
        message = prewarm_failure(state.prewarm)
        return Verdict(True, StepReason.PREWARM_FAILED, message)
    downloading = state.prewarm is not None and state.job is not JobState.COMPLETE
    if downloading and open_failure(snapshot.status) == StepReason.PREWARM_FAILED:
        return _during_retry(state, snapshot)
    if phase is Phase.SCALED_TO_ZERO:
        return Verdict(False, Reason.INACTIVE, "no replica is running")
    if phase in {Phase.READY, Phase.STANDBY}:
        return Verdict(False, Reason.HEALTHY, "nothing is wrong")
    return Verdict(False, Reason.PROGRESSING, "no failure detected")
