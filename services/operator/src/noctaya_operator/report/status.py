"""The status of an LLMService: phase, conditions, and what else is true of it.

Pure: the status is computed from the plan, what was observed and the status before, of which only the times
of unchanged conditions, the activation going on and - when a pass failed - the last known facts stay.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any, Final, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import (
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
from noctaya_api.v1alpha1.base import Condition
from noctaya_api.v1alpha1.llmservice_status import (
    AwaitedDeletion,
    KeepStatus,
    LLMServiceStatus,
    ModelStatus,
    PrewarmState,
    StandbyState,
)

from noctaya_operator.cluster.conditions import (
    Verdict,
    failure_of,
    set_conditions,
    stored_status,
    with_stalled,
)
from noctaya_operator.cluster.symptoms import BackendState
from noctaya_operator.decide.outcome import Outcome
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.judge.activation_record import recent
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.judge.failed_start import in_force
from noctaya_operator.judge.outage import OF_REQUESTS
from noctaya_operator.judge.prewarm import prewarm_failure, with_progress
from noctaya_operator.judge.protection import protection, rotation_begins, unreadable_keys
from noctaya_operator.judge.standby import describe, ready_phase, reason_of, waits_for_device
from noctaya_operator.kube.objects import Object, deleting, generation_of
from noctaya_operator.plan.download import JobState
from noctaya_operator.plan.error import BeingRecreated, KedaAbsent, PlanError, StepFailed
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.report.copies import cache_status
from noctaya_operator.report.document import why_no_fallback
from noctaya_operator.report.ignored_settings import ignored_settings
from noctaya_operator.report.last_failure import last_failure, shown_repair
from noctaya_operator.report.turns import turn_status
from noctaya_operator.watched import Membership

_NO_WAKE: Final = {
    Reason.KEDA_OPERATOR_DOWN,
    Reason.SCALER_NOT_READY,
    Reason.SCALED_OBJECT_NOT_READY,
    Reason.SCALED_OBJECT_PAUSED,
}
"""Reasons of AutoscalingReady for which a request would start no replica."""
_OF_THE_SCALED_OBJECT: Final = {
    StepReason.NAME_CONFLICT,
    StepReason.APPLY_SCALED_OBJECT,
    StepReason.AUTOSCALING_UNAVAILABLE,
}


class _Trouble(NamedTuple):
    """One reason for which a service is Degraded."""

    degraded: Verdict
    ready: Verdict | None = None
    """The condition Ready, if the phase doesn't show this trouble."""
    refusal: PodRefusal | None = None
    stops: bool = False
    """Whether it makes any phase Degraded."""


def _troubles(facts: Facts, outcome: Outcome, phase: Phase) -> Iterator[_Trouble]:
    """List all that is wrong. Each condition shows the upper trouble that says something about it."""
    # The gateway refuses every request, whatever the engine does.
    if locked_out := unreadable_keys(facts, outcome.judgment.refusal):
        yield _Trouble(locked_out, ready=locked_out._replace(holds=False))

    # Admission refuses a Pod. Beside a replica that works, that is only a warning.
    if refusal := _shown_refusal(outcome):
        stops = refusal.blocks and not outcome.backend.ready
        degraded = Verdict(True, refusal.reason, refusal.message)
        ready = degraded._replace(holds=False) if stops else None
        yield _Trouble(degraded, ready=ready, refusal=refusal, stops=stops)

    if outcome.finding.hard:
        # A Pod, its Deployment, its node or the gateways show a failure.
        yield _Trouble(Verdict(True, outcome.finding.reason, outcome.finding.message))
    elif outcome.job is JobState.FAILED:
        yield _Trouble(Verdict(True, StepReason.PREWARM_FAILED, prewarm_failure(outcome.prewarm)))
    elif former := _lasting_download_failure(facts, outcome):
        yield _Trouble(Verdict(True, former.reason, former.message))
    elif failure := in_force(outcome.failed_start):
        # The Pod that failed has gone. In a new attempt, Ready shows the progress.
        stops = phase is Phase.SCALED_TO_ZERO
        at_zero = Verdict(
            False, failure.reason, f"no replica runs, and the last start failed: {failure.message}"
        )
        ready = at_zero if stops else _usual_ready(phase, facts.plan, outcome)._replace(holds=False)
        yield _Trouble(Verdict(True, failure.reason, failure.message), ready=ready, stops=stops)


def _shown_refusal(outcome: Outcome) -> PodRefusal | None:
    """A warning of admission must not hide why a start has really failed."""
    refusal = outcome.refusal
    return refusal if refusal and (refusal.blocks or not in_force(outcome.failed_start)) else None


def succeeded(facts: Facts, outcome: Outcome) -> LLMServiceStatus:
    """The status after a pass in which everything is as planned."""
    service = facts.service
    before = facts.status
    failed = outcome.failed_start
    usual = _usual_phase(facts.plan, outcome)
    troubles = list(_troubles(facts, outcome, usual))
    phase = Phase.DEGRADED if any(each.stops for each in troubles) else usual
    not_ready = next((each.ready for each in troubles if each.ready), None)
    verdicts = {
        ConditionType.READY: not_ready or _usual_ready(usual, facts.plan, outcome),
        ConditionType.DEGRADED: troubles[0].degraded if troubles else _not_degraded(usual, outcome),
        ConditionType.AUTOSCALING_READY: _with_notes(outcome),
    }

    conditions = before.conditions
    if _shown_refusal(outcome) is None and before.refused_pod:
        # Another failure gets its minute for a repair, however long the refusal has shown.
        conditions = set_conditions(service, conditions, {ConditionType.DEGRADED: None}, facts.now)
    if failed is not None and failed.superseded and failed != before.failed_start:
        # A change of the runtime leaves the service's generation, and gets its minute all the same.
        conditions = with_stalled(service, conditions, None, facts.now)
    refusal = troubles[0].refusal if troubles else None
    deletion = outcome.awaited_deletion if _shows_notes(outcome) else ""
    status = LLMServiceStatus(
        observed_generation=generation_of(service),
        phase=phase,
        resolved_runtime=facts.plan.runtime.name,
        endpoint_url=names.endpoint_url(facts.names.service, facts.names.namespace),
        conditions=set_conditions(service, conditions, verdicts, facts.now),
        refused_pod=refusal.part if refusal else None,
        refused_in_dry_run=True if refusal and not refusal.is_real else None,
        awaited_deletion=AwaitedDeletion(message=deletion) if deletion else None,
        failed_start=failed,
        repair=shown_repair(facts, outcome.orders.repair),
        model=_model(before, facts.plan, outcome),
        prewarm=outcome.prewarm,
        cache=cache_status(facts, outcome),
        last_activation=next(iter(outcome.activations), None),
        recent_activations=recent(outcome.activations),
    )
    return _with_frontend(status, facts, outcome)


def _shows_notes(outcome: Outcome) -> bool:
    """Tell whether the status has the remarks on the spec. After an error they would read as its cause."""
    return bool(outcome.autoscaling.holds) or outcome.scaled_object is None


def _with_notes(outcome: Outcome) -> Verdict:
    """Add the remarks on the spec to AutoscalingReady."""
    verdict = outcome.autoscaling
    if not _shows_notes(outcome):
        return verdict
    return verdict._replace(message="; ".join((verdict.message, *outcome.notes)))


def refused(facts: FrontendFacts, outcome: Outcome, error: PlanError | StepFailed) -> LLMServiceStatus:
    """The status after a step that can't be done. The last known facts about the engine stay."""
    message = "; ".join((str(error), *_beside_the_refusal(facts, outcome)))
    verdicts = _failure(error.reason, message)
    fields: Object = {"observed_generation": generation_of(facts.service)}
    if isinstance(error, BeingRecreated):
        fields |= {"awaited_deletion": AwaitedDeletion(message=str(error), blocks=True)}
    if isinstance(error, KedaAbsent) and error.ready:
        verdicts[ConditionType.READY] = _available(error.ready)
        url = names.endpoint_url(facts.names.service, facts.names.namespace)
        fields |= {"phase": Phase.READY, "resolved_runtime": error.runtime, "endpoint_url": url}
    if facts.plan.withdrawn:
        verdicts[ConditionType.READY] = Verdict(False, StepReason.ACCESS_WITHDRAWN, message)
        fields |= {"phase": Phase.DEGRADED}
    if outcome.orders.repair is not None:
        fields |= {"repair": shown_repair(facts, outcome.orders.repair)}
    if outcome.backend.ready:
        fields |= {"failed_start": None}
    if facts.scaled_object is not None and error.reason not in _OF_THE_SCALED_OBJECT:
        applied = Verdict(True, Reason.SCALED_OBJECT_APPLIED, "the ScaledObject is applied")
        verdicts[ConditionType.AUTOSCALING_READY] = applied
    return _with_frontend(_amended(facts.service, verdicts, facts.now, **fields), facts, outcome)


def _beside_the_refusal(facts: FrontendFacts, outcome: Outcome) -> Iterator[str]:
    """List what else keeps a refused service from answering as its owner expects."""
    if (setting := facts.plan.withdrawn) and outcome.scaled_object is None:
        yield f"{setting} has changed, but the engine keeps its former access, since KEDA can't stop it"
    elif setting:
        yield f"{setting} has changed, so the engine is stopped rather than keep its former access"
    elif outcome.finding.hard:
        yield f"the engine fails too: {outcome.finding.message}"
    elif outcome.held and outcome.job is JobState.FAILED:
        yield f"the Job {facts.names.prewarm_job.key.name}, which downloads the weights, has failed too"
    elif not outcome.backend.ready and (failure := in_force(facts.status.failed_start)):
        yield f"the last start failed too: {failure.message}"


def _with_frontend(status: LLMServiceStatus, facts: FrontendFacts, outcome: Outcome) -> LLMServiceStatus:
    """The status with what also holds for a refused service: keys, gateway, replicas, pauses and turns."""
    plan, protected = facts.plan, protection(facts)
    # The time of KeysPending counts from the change of keys, though the condition was False before it too.
    lasting = None if rotation_begins(facts) else protected.reason
    before = [
        condition
        for condition in status.conditions
        if condition.type != ConditionType.PROTECTED or condition.reason == lasting
    ]
    verdicts = {
        ConditionType.KEPT: _kept(facts, outcome),
        ConditionType.PROTECTED: protected,
        ConditionType.FALLBACK: _fallback(outcome.orders.plan, facts.membership),
        ConditionType.SETTINGS_APPLIED: ignored_settings(facts),
    }
    ours = set_conditions(facts.service, before, verdicts, facts.now)
    ours.sort(key=lambda condition: condition.type in verdicts)
    given_up = in_force(status.failed_start) is not None and not outcome.backend.desired
    update = {
        "conditions": with_stalled(
            facts.service, ours, _stalling(status, outcome), facts.now, final=given_up
        ),
        "phase": ready_phase(outcome.judgment.standby) if status.phase is Phase.READY else status.phase,
        "replicas": outcome.backend.ready,
        "desired_replicas": (outcome.backend.desired or None) if plan.scaling.max > 1 else None,
        "standby": outcome.judgment.standby,
        "variants": list(outcome.orders.variants),
        "keep": _keep(plan),
        "schedule": plan.override.schedule_status,
        "turn": turn_status(outcome.judgment.turns, facts.status),
        "pod_wait": facts.pod_wait,
        "last_stop": facts.turn_orders.stop,
        "trial": outcome.orders.trial.status,
        "last_failure": last_failure(facts.status.last_failure, facts.failure, facts.backend_pods, facts.now),
        "gateway": plan.placement.name,
        "authentication": plan.keys.authentication,
    }
    return status.model_copy(update=update)


def unforeseen(service: Object, error: Exception, *, now: datetime) -> LLMServiceStatus:
    """The status after a bug. The error's text stays in the log, because it may hold a secret."""
    before = stored_status(LLMServiceStatus, service)
    message = f"{type(error).__name__} in the operator, whose log has the traceback"
    if not before.conditions:
        failure = _failure(StepReason.INTERNAL_ERROR, message)
        return _amended(service, failure, now, observed_generation=generation_of(service))
    verdicts = {ConditionType.DEGRADED: Verdict(True, StepReason.INTERNAL_ERROR, message)}
    phase = before.phase if before.phase in {Phase.READY, Phase.STANDBY} else Phase.DEGRADED
    return _amended(service, verdicts, now, phase=phase)


def _stalling(status: LLMServiceStatus, outcome: Outcome) -> Verdict | None:
    """The failure that makes the service Stalled if it lasts. Failed requests fail no installation."""
    failure = failure_of(status)
    if failure is None or failure.reason in OF_REQUESTS:
        return None
    if _shown_refusal(outcome) and status.phase is not Phase.DEGRADED:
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
    former_causes = dict.fromkeys(("refused_pod", "refused_in_dry_run", "awaited_deletion"))
    changes = {"phase": Phase.DEGRADED, "conditions": conditions, **former_causes}
    return before.model_copy(update=changes | fields)


def _model(before: LLMServiceStatus, plan: ServicePlan, outcome: Outcome) -> ModelStatus | None:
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
        plan.source.scheme is not Scheme.OCI
        and outcome.job is JobState.COMPLETE
        and outcome.prewarm is not None
    ):
        revision = outcome.prewarm.revision or revision
    return ModelStatus(uri=uri, revision=revision, digest=digest) if revision or digest else None


def _usual_phase(plan: ServicePlan, outcome: Outcome) -> Phase:
    if outcome.backend.ready > 0 and not outcome.judgment.cut_off:
        return ready_phase(outcome.judgment.standby)
    if outcome.finding.hard or outcome.job is JobState.FAILED:
        return Phase.DEGRADED
    if outcome.held:
        return Phase.PREWARMING
    if outcome.backend.replicas > 0 or outcome.backend.pods:
        return Phase.PENDING if waits_for_device(outcome.judgment.standby) else Phase.LOADING
    if (plan.min_replicas == 0 or plan.override.asleep) and outcome.scaled_object:
        return Phase.SCALED_TO_ZERO
    return Phase.PENDING


def _usual_ready(phase: Phase, plan: ServicePlan, outcome: Outcome) -> Verdict:
    """Helm, Flux and Argo CD take Ready=False for an installation that is unfinished or has failed. So a
    service that may be at zero is Ready while it sleeps, and while a request wakes it."""
    if phase is Phase.READY:
        return _available(outcome.backend.ready)
    if outcome.judgment.standby is not None and outcome.backend.ready and not outcome.judgment.cut_off:
        return Verdict(True, reason_of(outcome.judgment.standby), describe(outcome.judgment.standby))
    cold = phase in {Phase.SCALED_TO_ZERO, Phase.LOADING, Phase.PENDING} and bool(outcome.scaled_object)
    wakes = plan.scaling.min == 0 and outcome.autoscaling.reason not in _NO_WAKE
    return Verdict(cold and (plan.override.asleep or wakes), *_why_no_replica(phase, plan, outcome))


def _why_no_replica(phase: Phase, plan: ServicePlan, outcome: Outcome) -> tuple[str, str]:
    if phase is Phase.SCALED_TO_ZERO:
        return _at_zero(plan, outcome.autoscaling)
    if phase is Phase.PREWARMING:
        awaited = "the model's revision is pinned" if plan.replicas_download else "the weights are downloaded"
        return Reason.PREWARMING, with_progress(f"replicas can start once {awaited}", outcome.prewarm)
    if phase is Phase.PENDING and outcome.judgment.standby is not None:
        return reason_of(outcome.judgment.standby), describe(outcome.judgment.standby)
    if phase is Phase.PENDING:
        waiting = f"no replica is started: {outcome.autoscaling.message}"
        return Reason.PENDING, "no replica was started yet" if outcome.scaled_object else waiting
    if not outcome.finding.hard and outcome.job is JobState.FAILED:
        return StepReason.PREWARM_FAILED, prewarm_failure(outcome.prewarm)
    reason, message = outcome.finding.reason, outcome.finding.message
    shows_download = outcome.judgment.downloading and reason is ObservationReason.MODEL_LOADING
    return reason, with_progress(message, outcome.prewarm) if shows_download else message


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


def _fallback(plan: FrontendPlan, member: Membership) -> Verdict | None:
    if (fallback := plan.endpoint.fallback) is None:
        return None
    if problem := why_no_fallback(plan, member):
        return Verdict(False, FallbackReason.IGNORED, f"the service works without its fallback: {problem}")
    return Verdict(True, FallbackReason.CONFIGURED, f"{fallback} answers while this service can't")


def _kept(facts: FrontendFacts, outcome: Outcome) -> Verdict | None:
    """Whether the service is as its annotation `keep` asks; None without one that holds."""
    plan = facts.plan
    if plan.override.invalid:
        return Verdict(False, KeepReason.INVALID, f"the keep annotation is ignored: {plan.override.invalid}")
    if (keep := plan.override.keep) is None:
        return None
    until = f" until {time_text(keep.until)}" if keep.until is not None else ""
    if keep.asleep:
        return _kept_asleep(outcome.backend, until, draining=sum(map(deleting, facts.engines)))
    wanted, ready = min(keep.replicas, plan.scaling.max), outcome.backend.ready
    capped = f"; {keep.replicas} are asked for, and scaling.max is {wanted}" if wanted < keep.replicas else ""
    if outcome.judgment.standby is not None and outcome.judgment.standby.state is not StandbyState.AWAKE:
        return Verdict(False, KeepReason.WAKING, f"{describe(outcome.judgment.standby)}; kept{until}{capped}")
    if ready >= wanted:
        return Verdict(True, KeepReason.AWAKE, f"at least {_replicas_are(wanted)} kept{until}{capped}")
    held = "; waiting for the weights" if outcome.held else ""
    message = f"{ready} of at least {_replicas_are(wanted)} ready, kept{until}{held}{capped}"
    return Verdict(False, KeepReason.WAKING, message)


def _kept_asleep(backend: BackendState, until: str, *, draining: int) -> Verdict:
    left = []
    # Pods may be seen gone before the Deployment says so, and the phase follows the Deployment.
    if running := max(len(backend.pods), backend.desired, backend.replicas, backend.ready):
        left.append(f"{_replicas_are(running)} still to be stopped")
    if draining:
        left.append(f"{draining} Pod{'s are' if draining > 1 else ' is'} finishing requests")
    if left:
        return Verdict(False, KeepReason.FALLING_ASLEEP, "; ".join(left) + until)
    return Verdict(True, KeepReason.ASLEEP, f"no replica runs{until}")


def _replicas_are(count: int) -> str:
    return f"{count} replica{'s are' if count > 1 else ' is'}"


def _available(count: int) -> Verdict:
    return Verdict(True, Reason.AVAILABLE, f"{_replicas_are(count)} ready")


def _lasting_download_failure(facts: Facts, outcome: Outcome) -> Condition | None:
    """Keep showing a download's failure until a try receives data, or its owner has asked for that try."""
    if outcome.prewarm is None or not outcome.prewarm.retry:
        return None
    before = facts.status.prewarm
    # The pass in which the operator deletes a failed Job already reports the next one as pending.
    is_deleted_by_owner = facts.job is None and before is not None and before.state is PrewarmState.FAILED
    is_edited = facts.status.observed_generation != generation_of(facts.service)
    receives_data = bool(outcome.prewarm.bytes_done)
    return None if is_deleted_by_owner or is_edited or receives_data else failure_of(facts.status)


def _not_degraded(phase: Phase, outcome: Outcome) -> Verdict:
    if outcome.prewarm and outcome.prewarm.retry:
        return Verdict(False, Reason.PROGRESSING, "the download failed and is being tried again")
    if outcome.finding.reason is ObservationReason.SLOW_LOAD:
        return Verdict(False, outcome.finding.reason, outcome.finding.message)
    if phase is Phase.SCALED_TO_ZERO:
        return Verdict(False, Reason.INACTIVE, "no replica is running")
    if phase in {Phase.READY, Phase.STANDBY}:
        return Verdict(False, Reason.HEALTHY, "nothing is wrong")
    return Verdict(False, Reason.PROGRESSING, "no failure detected")
