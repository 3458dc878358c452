"""From a snapshot to everything that a pass does: writes, status, notices, and when to requeue.

For a refused service only the frontend is decided, and its engine and weights stay as they are.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus, PrewarmState
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.update.states import RECHECK, Seen, advance, next_look

from noctaya_operator.decide.adapters.steps import decide_adapters
from noctaya_operator.decide.autoscaling import decide_autoscaling
from noctaya_operator.decide.consent import remember_replaced
from noctaya_operator.decide.drift import owned_fields
from noctaya_operator.decide.failing import failing_replacement
from noctaya_operator.decide.image_pull import image_pull
from noctaya_operator.decide.kueue import kueue_labels, kueue_notes
from noctaya_operator.decide.lost_node import evictions, next_eviction
from noctaya_operator.decide.missed_webhook import missed_replacements
from noctaya_operator.decide.pull_route import route_pulls
from noctaya_operator.decide.repair.effects import (
    repair_recheck,
    repair_writes,
    repeats_download,
    state_in_repair,
    with_repair,
)
from noctaya_operator.decide.repair.record import remember_repair
from noctaya_operator.decide.repair.steps import next_repair
from noctaya_operator.decide.rollout import decide_rollout, unused_claim_templates, with_image_first
from noctaya_operator.decide.source_check import check_source
from noctaya_operator.decide.standby import (
    backend_waits,
    check_pod_security,
    switch_notes,
    switch_recheck,
    with_supervision,
    without_overlap,
)
from noctaya_operator.decide.update.evidence import probe_order, refusal_failure, seen_in_pass
from noctaya_operator.decide.update.gateways import with_gateway_view
from noctaya_operator.decide.update.pods import quick_removals, stamped
from noctaya_operator.decide.update.staging import decide_staging
from noctaya_operator.decide.update.trial import keeps_template
from noctaya_operator.decide.usage import with_usage
from noctaya_operator.decide.weights import (
    WeightsDecision,
    WeightsFacts,
    awaiting_check,
    decide_weights,
    is_cache_lost,
    owner_delay,
    remember_left_out,
    unused_claim,
)
from noctaya_operator.decide.writes import (
    Verb,
    Write,
    apply_if_drifted,
    create_or_adopt,
    delete_if_ours,
    needs_dry_run,
    owned,
    relabel_pods,
)
from noctaya_operator.judge.conditions import failure_of
from noctaya_operator.judge.diagnose import BackendState
from noctaya_operator.judge.engine_failure import unstable_for
from noctaya_operator.judge.probe import probe_recheck
from noctaya_operator.judge.protection import former_keys_grace_left
from noctaya_operator.judge.start import judge_start
from noctaya_operator.judge.state import backend_state, frontend_state, service_state
from noctaya_operator.kube.objects import Key, Object, annotations_of, controlled_by, deleting, metadata_of
from noctaya_operator.ownership import check_ownership
from noctaya_operator.plan.cache import check_shared_claim
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.error import BeingRecreated, PlanError
from noctaya_operator.plan.prewarm import mentions
from noctaya_operator.plan.refused import UNKNOWN_ENGINE
from noctaya_operator.plan.revision import Update, has_update_policy
from noctaya_operator.render import Rendered, WriteMode, render_all
from noctaya_operator.report import status
from noctaya_operator.report.document import DocumentUpdate, decide_document
from noctaya_operator.report.events import Event, cache_events
from noctaya_operator.report.notices import Notices, annotation_changes, notices_of
from noctaya_operator.report.update import rolled_back, with_update
from noctaya_operator.report.variants import with_variants
from noctaya_operator.snapshot import FrontendSnapshot, Snapshot, UsageFacts, pods_of, soonest

FOREIGN_RETRY: Final = 60.0
"""Seconds until the next look at an object that is in the way and that no watch shows."""
SECRET_RECHECK: Final = 1800.0
"""Seconds until the next look at the demand Secret, which is not watched."""
_DOWNLOAD_STEPS: Final = {StepReason.APPLY_CACHE_PVC, StepReason.APPLY_PREWARM_JOB}
_NOT_WATCHED: Final = {
    StepReason.NAME_CONFLICT,
    StepReason.DEMAND_AUTHENTICATION,
    StepReason.CACHE,
    StepReason.POD_TEMPLATE,
    StepReason.STANDBY,
    StepReason.DEVICE_CLAIM,
}


@dataclass(frozen=True, kw_only=True)
class Decision:
    """What a pass does, in this order."""

    service: Object
    """The LLMService as it was observed."""
    dry_runs: Sequence[Rendered] = ()
    """Objects that the API server has to accept before anything is written."""
    writes: Sequence[Write] = ()
    status: LLMServiceStatus
    """What is true once all writes have succeeded."""
    counted: UsageFacts | None = None
    """The facts behind `status.usage`; None if the pass left it as it was."""
    notices: Notices | None = None
    """For the gateways; None leaves them as they are."""
    pod_annotations: Mapping[Key, Mapping[str, str | None]] = field(default_factory=dict)
    """The changes that bring the notices to the service's own gateway Pods."""
    document: DocumentUpdate | None = None
    """The change that brings the service and its notices to its LLMGateway."""
    events: Sequence[Event] = ()
    """About writes that the status doesn't show."""
    requeue_after: float | None = None
    refused: bool = False
    """Whether the service can't be as planned. `decide_frontend` then completes the pass and its status."""
    awaits_deletion: bool = False
    """Whether it is refused only until an object has gone."""
    held: bool | None = None
    """Whether the backend is kept at zero for its weights; None if the pass ended before that was known."""


def decide(snapshot: Snapshot) -> Decision:
    """The decision of one pass."""
    plan, now, backend = snapshot.plan, snapshot.now, backend_state(snapshot)
    if not snapshot.keda_installed:
        waiting = status.without_keda(snapshot, ready=backend.ready)
        return Decision(service=snapshot.service, status=waiting, refused=True)
    held = None
    writes: list[Write] = []
    dry_runs: list[Rendered] = []
    try:
        _check_names(snapshot)
        check_pod_security(snapshot)
        repair = next_repair(snapshot, is_cache_lost=is_cache_lost(plan, _weights_facts(snapshot, backend)))
        writes += remember_repair(snapshot, repair)
        snapshot = with_repair(snapshot, repair)
        plan = snapshot.plan
        facts = _weights_facts(snapshot, backend)
        check = check_source(snapshot, facts)
        writes += [*remember_replaced(snapshot), *remember_left_out(snapshot), *check.writes]
        weights = awaiting_check(plan, facts) if check.pending else decide_weights(plan, facts, now=now)
        prune = weights.held and plan.cache is not None and not plan.cache.shared and plan.consent.prune
        adapters = decide_adapters(snapshot, weights)
        snapshot, weights = replace(snapshot, plan=adapters.plan), adapters.weights
        supervised = plan.serving.standby is not None and not weights.kept
        snapshot = with_variants(with_gateway_view(with_supervision(snapshot, wanted=supervised)))
        held = weights.held
        objects, objects_change_in = _render_pass(snapshot, backend, hold=held, prune=prune)
        objects, stamp = stamped(objects, snapshot)
        snapshot = replace(snapshot, probe=probe_order(snapshot, stamp))
        backend = backend_state(snapshot)  # without the replicas that await the probe
        verdict = judge_start(snapshot, stamp)
        rollout = with_image_first(decide_rollout(snapshot, backend, verdict, stamp=stamp), snapshot, verdict)
        if rollout.pull is not None:
            verdict = rollout.pull
            objects = [each for each in objects if each.ref != plan.names.backend]
        objects = [rollout.applied_to(each) if each.ref == plan.names.backend else each for each in objects]
        dry_runs = [new for new in objects if needs_dry_run(new, snapshot.objects.get(new.ref), plan)]
        for write in _writes(snapshot, objects, weights):
            writes.append(write)  # those before a refusal still count
        staging = decide_staging(snapshot, weights.state)
        writes += [*staging.writes, *adapters.writes]
    except PlanError as error:
        attached = snapshot.scaled_object is not None
        refusal = refuse(snapshot.service, error.reason, error.message, attached=attached, now=now)
        awaits_deletion = isinstance(error, BeingRecreated)
        return replace(refusal, dry_runs=dry_runs, writes=writes, held=held, awaits_deletion=awaits_deletion)
    state = service_state(
        snapshot,
        backend,
        _scaled_object_after(writes, snapshot),
        held=weights.held,
        replacements=[replacement.note for replacement in weights.replaced],
        verdict=verdict,
    )
    state = replace(state, notes=(*state.notes, *switch_notes(snapshot), *kueue_notes(snapshot)))
    state = state_in_repair(state, snapshot)
    new_status = with_usage(status.succeeded(snapshot, state), snapshot)
    notices, notices_change_in = notices_of(snapshot, state, new_status, retry=weights.retry_after)
    decision = Decision(
        service=snapshot.service,
        dry_runs=dry_runs,
        writes=[*quick_removals(snapshot, writes), *writes],
        status=new_status,
        counted=snapshot.usage,
        notices=notices,
        pod_annotations=annotation_changes(snapshot, notices),
        document=decide_document(snapshot, notices),
        events=list(cache_events(snapshot)),
        requeue_after=soonest(
            snapshot.requeue_after,
            state.requeue_after,
            notices_change_in,
            objects_change_in,
            rollout.requeue_after,
            weights.retry_after,
            staging.requeue_after,
            adapters.requeue_after,
            plan.override.wait(now),
            switch_recheck(snapshot),
            probe_recheck(snapshot),
            next_eviction(snapshot),
            repair_recheck(snapshot),
            owner_delay(snapshot),
            unstable_for(snapshot.status.last_failure, snapshot.backend_pods, now),
            SECRET_RECHECK if plan.aggregated else None,
        ),
        held=held,
    )
    if (update := snapshot.update) is None:
        return decision
    seen = staging.seen or seen_in_pass(
        snapshot, update, state, stamp=stamp, start=new_status.last_activation
    )
    return _advanced(decision, update, seen, now)


def with_refused_update(
    refusal: Decision, update: Update | None, *, is_final: bool, now: datetime
) -> Decision:
    """Complete a refusal with the state of the update, or replace it with a rollback.

    `update` is None if the pass ended before it had chosen a revision. An error that a retry may overcome is
    not `is_final`.
    """
    if update is None:
        stored = refusal.status.update if has_update_policy(refusal.service) else None
        return replace(refusal, status=with_update(refusal.status, stored, refusal.service, now))
    cause = failure_of(refusal.status)
    failure = refusal_failure(cause.reason, cause.message) if cause and is_final else None
    if failure and update.status.state is UpdateState.DOWNLOADING and failure.reason not in _DOWNLOAD_STEPS:
        # The last good revision is refused, so it can't answer meanwhile, and the edit may be its repair.
        return _advanced(refusal, update, Seen(downloaded=True), now)
    return _advanced(refusal, update, Seen(failure=failure), now)


def _advanced(decision: Decision, update: Update, seen: Seen, now: datetime) -> Decision:
    """Complete a decision with the next state of the update."""
    service = decision.service
    after = advance(update.status, seen, can_go_back=update.good_plan is not None, now=now)
    has_moved = after.state is not update.status.state
    has_learned = after.last_good != update.status.last_good
    if has_moved and after.state is UpdateState.ROLLED_BACK:
        # Gateways must not hear of this failure: their requests wait for the last good revision.
        return Decision(service=service, status=rolled_back(after, service, now), requeue_after=0)
    return replace(
        decision,
        status=with_update(decision.status, after, service, now),
        requeue_after=0
        if has_moved
        else soonest(decision.requeue_after, next_look(after, now), RECHECK if has_learned else None),
    )


def refuse(
    service: Object, reason: StepReason, message: str, *, attached: bool = False, now: datetime
) -> Decision:
    """The decision to report a step that can't be done. `attached` says that the ScaledObject exists."""
    attached = attached and reason not in {StepReason.NAME_CONFLICT, StepReason.APPLY_SCALED_OBJECT}
    return Decision(
        service=service,
        status=status.failed(service, reason, message, attached=attached, now=now),
        requeue_after=FOREIGN_RETRY if reason in _NOT_WATCHED else None,
        refused=True,
    )


def _check_names(snapshot: Snapshot) -> None:
    """Raises PlanError when a name that the service needs has another owner, or a shared claim is unfit."""
    plan, existing = snapshot.plan, snapshot.objects
    for ref in plan.wanted():
        check_ownership(existing.get(ref), snapshot.service, ref=ref)
    if (shared := plan.shared_claim) is not None:
        claim = existing.get(shared)
        check_shared_claim(claim, ref=shared, service=plan.names.service, owner=snapshot.claim_owner)


def _weights_facts(snapshot: Snapshot, backend: BackendState) -> WeightsFacts:
    job = snapshot.objects.get(snapshot.plan.names.prewarm_job)
    return WeightsFacts(
        job=job,
        pods=pods_of(job, snapshot.pods),
        claim=backend.claim,
        backend=backend.deployment,
        serving=backend.serving,
        busy=backend.present or backend.desired > 0,
        growing=snapshot.growing_classes,
        lost=snapshot.node_lost or repeats_download(snapshot),
        awaits_owner=owner_delay(snapshot) is not None,
        stranded=bool(snapshot.stranded_cache),
        replicas=backend.pods,
        denied=bool(snapshot.job_denial),
    )


def _render_pass(
    snapshot: FrontendSnapshot, backend: BackendState, *, hold: bool, prune: bool = False
) -> tuple[Sequence[Rendered], float | None]:
    """The objects of the snapshot's plan, and the seconds after which time alone changes one of them."""
    autoscaling, requeue_after = decide_autoscaling(snapshot, hold=hold, replicas=backend.desired)
    grace_left = former_keys_grace_left(snapshot)
    objects = render_all(
        snapshot.plan,
        demand_token=snapshot.demand_token,
        autoscaling=autoscaling,
        prune=prune,
        stop_open_gateways=grace_left == 0,
        engine_labels=kueue_labels(snapshot),
    )
    return objects, soonest(requeue_after, grace_left or None)


def _writes(snapshot: Snapshot, objects: Sequence[Rendered], weights: WeightsDecision) -> Iterator[Write]:
    """The writes in their order. Raises PlanError at an object that can't follow the plan.

    An existing ScaledObject comes first, so that a service is held before its weights are replaced. A new
    one comes last.
    """
    plan, service, existing = snapshot.plan, snapshot.service, snapshot.objects
    replaced = {replacement.ref: replacement for replacement in weights.replaced}
    last: list[Write] = []
    for rendered in objects:
        ref, live = rendered.ref, existing.get(rendered.ref)
        if ref in replaced:
            if not replaced[ref].waits:
                yield Write(Verb.REPLACE, ref, rendered.step, existing[ref])
        elif rendered.mode is WriteMode.CREATE_ONCE:
            yield from create_or_adopt(rendered, snapshot)
        elif rendered.awaits_scaler and live is None:
            last += apply_if_drifted(rendered, service, None) if snapshot.may_attach else ()
        elif ref != plan.names.backend or not (
            weights.kept or backend_waits(snapshot) or keeps_template(snapshot)
        ):
            yield from apply_if_drifted(without_overlap(rendered, snapshot), service, live, plan)
    yield from _deletions(snapshot)
    yield from last
    yield from relabel_pods(objects, snapshot)
    yield from route_pulls(snapshot.pods)
    yield from image_pull(snapshot)
    yield from evictions(snapshot)
    yield from missed_replacements(snapshot)
    yield from failing_replacement(snapshot)
    yield from repair_writes(snapshot)
    yield from delete_if_ours(unused_claim_templates(snapshot), service, existing)
    yield from delete_if_ours(
        unused_claim(snapshot, backend_state(snapshot), weights.state), service, existing
    )


def _deletions(snapshot: FrontendSnapshot) -> Iterator[Write]:
    """The deletions of the objects that the plan has no use for."""
    plan = snapshot.plan
    # The Secret is looked for only while its scaler exists, so the scaler goes after it.
    obsolete = sorted(plan.obsolete(), key=lambda unused: unused.ref == plan.names.scaler)
    return delete_if_ours(obsolete, snapshot.service, snapshot.objects)


def _scaled_object_after(writes: Sequence[Write], snapshot: FrontendSnapshot) -> Object | None:
    """The ScaledObject as the status has to see it: created, paused or released by these writes."""
    write = next((write for write in writes if write.ref == snapshot.plan.names.scaled_object), None)
    if write is None:
        return snapshot.scaled_object
    live = write.live or write.body
    ours = owned_fields(live).get("f:metadata", {}).get("f:annotations", {})
    foreign = {name: value for name, value in annotations_of(live).items() if f"f:{name}" not in ours}
    metadata = {"creationTimestamp": snapshot.now.isoformat(), **metadata_of(live)}
    return {**live, "metadata": {**metadata, "annotations": {**foreign, **annotations_of(write.body)}}}


def decide_frontend(snapshot: FrontendSnapshot, refusal: Decision) -> Decision:
    """The refusal with the writes, status and notices of the frontend. No write depends on another.

    A service that no gateway has served yet gets no objects.
    """
    backend = backend_state(snapshot)
    held = _waits_for_weights(snapshot, backend) if refusal.held is None else refusal.held
    served = snapshot.plan.engine != UNKNOWN_ENGINE
    snapshot = with_variants(with_supervision(snapshot, wanted=False))
    objects, objects_change_in = _render_pass(snapshot, backend, hold=held) if served else ((), None)
    writes = [*_frontend_writes(snapshot, objects), *_deletions(snapshot)] if served else []
    state = frontend_state(snapshot, backend, _scaled_object_after(writes, snapshot), held=held)
    new_status = with_usage(status.with_frontend(refusal.status, snapshot, state), snapshot)
    notices, notices_change_in = notices_of(snapshot, state, new_status, retry=None)
    override_changes_in = snapshot.plan.override.wait(snapshot.now)
    return replace(
        refusal,
        dry_runs=[new for new in objects if needs_dry_run(new, snapshot.objects.get(new.ref))],
        writes=writes,
        status=new_status if served else new_status.model_copy(update={"gateway": None}),
        counted=snapshot.usage,
        notices=notices if served else None,
        pod_annotations=annotation_changes(snapshot, notices) if served else {},
        document=decide_document(snapshot, notices) if served else None,
        requeue_after=soonest(
            refusal.requeue_after,
            snapshot.requeue_after,
            objects_change_in,
            notices_change_in,
            override_changes_in,
        ),
    )


def _waits_for_weights(snapshot: FrontendSnapshot, backend: BackendState) -> bool:
    """Whether a replica would hold its accelerators while it waits for a download."""
    waits = mentions((backend.deployment or {}).get("spec"), names.CONTAINER_WAIT_FOR_PREWARM)
    job, last = job_state(snapshot.job), snapshot.status.prewarm
    cleaned_up = job is JobState.ABSENT and last is not None and last.state is PrewarmState.COMPLETE
    downloaded = job is JobState.COMPLETE or cleaned_up
    return not backend.serving and (job is JobState.RUNNING or (waits and not downloaded))


def _frontend_writes(snapshot: FrontendSnapshot, objects: Sequence[Rendered]) -> Iterator[Write]:
    """Objects that belong to others or are being deleted are left out; the full pass reports them."""
    service = snapshot.service
    scalable = snapshot.keda_installed and snapshot.plan.names.backend in snapshot.objects
    for rendered in objects:
        live = snapshot.objects.get(rendered.ref)
        if live is not None and (deleting(live) or not controlled_by(live, service)):
            continue
        if rendered.mode is WriteMode.CREATE_ONCE:
            if live is None:
                yield Write(Verb.CREATE, rendered.ref, rendered.step, owned(rendered.object, service))
        elif not rendered.awaits_scaler or live is not None or (scalable and snapshot.may_attach):
            yield from apply_if_drifted(rendered, service, live)
