"""The fourth value of a pass: its remedies, the writes that carry them out, and what is true afterwards.

For a refused service the frontend is decided, and what needs no plan: a stop for withdrawn access, a new Pod
for a broken one, and the deletion of removed adapters.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final, TypeVar

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_api.v1alpha1.llmservice_status import PrewarmState
from noctaya_core.standby.plan import pod_security_problem

from noctaya_operator.cluster.symptoms import BackendState
from noctaya_operator.decide.adapters.refused import remove_adapters
from noctaya_operator.decide.adapters.steps import decide_adapters
from noctaya_operator.decide.copies.steps import decide_copies
from noctaya_operator.decide.download_site import download_site
from noctaya_operator.decide.image_pull import image_pull
from noctaya_operator.decide.objects import frontend_writes, object_writes, render_orders
from noctaya_operator.decide.orders import Orders
from noctaya_operator.decide.outcome import Outcome, frontend_outcome, outcome_of
from noctaya_operator.decide.pull_route import route_pulls
from noctaya_operator.decide.repair.broken import examination_recheck, removals
from noctaya_operator.decide.repair.effects import remember_repair, repair_recheck, repair_writes
from noctaya_operator.decide.repair.refused import next_replacement
from noctaya_operator.decide.repair.retry import retry_recheck
from noctaya_operator.decide.repair.steps import next_repair
from noctaya_operator.decide.replacements import next_eviction, pod_replacements
from noctaya_operator.decide.rollout import decide_rollout, quick_removals, unused_claim_templates
from noctaya_operator.decide.source_check import check_source
from noctaya_operator.decide.standby import is_supervised, switch_recheck
from noctaya_operator.decide.update.evidence import UpdateStep, next_update, seen_in_pass, seen_in_refusal
from noctaya_operator.decide.update.gateways import (
    engine_for_gateways,
    engine_in_variables,
    variables_recheck,
)
from noctaya_operator.decide.update.staging import decide_staging
from noctaya_operator.decide.update.trial import decide_trial
from noctaya_operator.decide.variants import decide_variants
from noctaya_operator.decide.weights import (
    awaiting_check,
    decide_weights,
    owner_delay,
    remember_left_out,
    remember_replaced,
    unused_claim,
)
from noctaya_operator.decide.writes import Write, delete_if_ours, needs_dry_run
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.intent.repair import plan_in_repair, stored_repair
from noctaya_operator.intent.withdrawal import was_withdrawn
from noctaya_operator.judge.autoscaling_state import outage_shows_in, silence_ends_in
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.own_quota import next_attempt_in
from noctaya_operator.judge.slow_load import next_slow_load
from noctaya_operator.ownership import check_ownership
from noctaya_operator.plan.cache import check_shared_claim
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.error import KedaAbsent, PlanError, StepFailed
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.prewarm import mentions
from noctaya_operator.plan.refused import UNKNOWN_ENGINE
from noctaya_operator.plan.revision import Update, has_update_policy
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.trial import TrialOrders
from noctaya_operator.render import Rendered
from noctaya_operator.watched import soonest

FOREIGN_RETRY: Final = 60.0
"""Seconds until the next look at an object that is in the way and that no watch shows."""
SECRET_RECHECK: Final = 1800.0
"""Seconds until the next look at the demand Secret, which is not watched."""
_NEXT_STEP: Final = 1.0
"""Seconds until a step that may only follow this pass's writes."""
_NOT_WATCHED: Final = {
    StepReason.NAME_CONFLICT,
    StepReason.DEMAND_AUTHENTICATION,
    StepReason.CACHE,
    StepReason.POD_TEMPLATE,
    StepReason.STANDBY,
    StepReason.DEVICE_CLAIM,
}
P = TypeVar("P", bound=FrontendPlan)


@dataclass(frozen=True, kw_only=True)
class Changes:
    """What a pass changes in the cluster."""

    dry_runs: Sequence[Rendered]
    """Objects that the API server has to accept before anything is written."""
    writes: Sequence[Write]
    held: bool | None
    """Whether the backend is kept at zero for its weights; None if the pass ended before that was known."""


@dataclass(frozen=True, kw_only=True)
class Refusal(Changes):
    """A step that can't be done. The writes before it still count."""

    error: PlanError


@dataclass(frozen=True, kw_only=True)
class ClaimChange(Changes):
    """Another copy of the cache is mounted. Nothing else is decided, since the plan has the former claim."""


@dataclass(frozen=True, kw_only=True)
class Decision(Changes):
    """All that a pass has decided."""

    outcome: Outcome
    update: UpdateStep
    requeue_after: float | None


def decide(
    facts: Facts, judgment: Judgment, *, may_begin_trial: bool = False
) -> Decision | Refusal | ClaimChange:
    """Decide one pass."""
    # A Pod that gets no node at its cache may get one at a copy.
    copies = decide_copies(judgment.copies)
    if copies.changes_claim:
        return ClaimChange(dry_runs=(), writes=copies.writes, held=None)

    held = None
    writes: list[Write] = []
    dry_runs: list[Rendered] = []
    try:
        _check_cluster(facts)
        writes += copies.writes

        # A failed start or a broken replica gets a repair, which may ask for new weights or for another node.
        repair = next_repair(facts, judgment)
        writes += remember_repair(facts, repair)
        plan = plan_in_repair(_placed_plan(facts), repair)

        # The weights and the adapters say whether an engine may start.
        check = check_source(facts, plan)
        writes += [*remember_replaced(facts), *remember_left_out(facts), *check.writes]
        weights = awaiting_check(facts, plan) if check.pending else decide_weights(facts, plan, repair)
        adapters = decide_adapters(facts, judgment, plan, weights, repair)
        held = adapters.backend.held

        # These choices become objects. `precedence.py` lists why the ScaledObject starts or stops an engine.
        orders = _orders(
            facts,
            replace(plan, adapters=adapters.plan),
            decide_trial(facts, judgment.verdict, may_begin=may_begin_trial),
            held=held,
            wants_standby=plan.serving.standby is not None and not adapters.backend.kept,
            repair=repair,
        )
        rollout = decide_rollout(facts, judgment, orders.plan)
        may_prune = plan.consent.prune and plan.cache is not None and not plan.cache.shared
        rendered, objects_change_in = render_orders(facts, orders, prune=may_prune and weights.backend.held)
        objects = list(rollout.applied_to(rendered, facts, judgment.stamp))
        dry_runs = [new for new in objects if needs_dry_run(new, facts.objects.get(new.ref), plan)]
        writes += object_writes(facts, orders, objects, weights, kept=adapters.backend.kept)

        # The remedies for single Pods, the other Jobs, and what is no longer needed.
        writes += route_pulls(facts.pods)
        writes += image_pull(facts, orders.plan)
        writes += pod_replacements(facts, judgment)
        writes += repair_writes(facts, judgment, plan, repair)
        unused = (*unused_claim_templates(facts), *unused_claim(facts, judgment.backend, weights.state))
        writes += delete_if_ours(unused, facts.service, facts.objects)
        staging = decide_staging(facts, plan, weights.state)
        writes += [*staging.writes, *adapters.writes]
    except PlanError as error:
        return Refusal(error=error, dry_runs=dry_runs, writes=writes, held=held)

    # A new revision that fails is rolled back.
    outcome = outcome_of(
        facts, judgment, orders, weights=weights, rollout=rollout, copies=copies, writes=writes
    )
    update = UpdateStep()
    if facts.update is not None:
        seen = staging.seen or seen_in_pass(facts, facts.update, outcome, plan)
        if adapters.starts_anew:
            seen = replace(seen, failure=None)
        update = next_update(facts.update, seen, facts.now)
    return Decision(
        dry_runs=() if update.rolls_back else dry_runs,
        writes=() if update.rolls_back else [*quick_removals(facts, writes), *writes],
        held=held,
        outcome=outcome,
        update=update,
        requeue_after=soonest(
            objects_change_in,
            weights.retry_after,
            copies.requeue_after,
            *(each.requeue_after for each in (judgment.probe, orders.trial, rollout, staging, adapters)),
            silence_ends_in(outcome.scaled_object, facts.now),
            outage_shows_in(facts),
            switch_recheck(facts, orders.plan),
            variables_recheck(facts, orders.plan),
            next_eviction(facts, judgment),
            repair_recheck(facts, repair),
            retry_recheck(repair, facts, judgment),
            next_slow_load(facts),
            next_attempt_in(facts),
            examination_recheck(judgment),
            owner_delay(facts),
            _NEXT_STEP if orders.barred else None,
            SECRET_RECHECK if plan.aggregated else None,
        ),
    )


def decide_frontend(
    facts: FrontendFacts,
    judgment: Judgment,
    error: PlanError | StepFailed,
    update: Update | None,
    *,
    held: bool | None,
) -> Decision:
    """Decide for a refused service. No write depends on another.

    `update` and `held` are those of the pass that has met the `error`, or None if it didn't get that far.
    """
    held = _waits_for_weights(facts, judgment.backend) if held is None else held
    trial = decide_trial(facts, None, may_begin=False)
    repair = next_replacement(facts, judgment)
    orders = _orders(facts, facts.plan, trial, held=held, wants_standby=False, repair=repair)
    step = UpdateStep(facts.status.update if has_update_policy(facts.service) else None)
    if update is not None:
        step = next_update(update, seen_in_refusal(update, error), facts.now)

    # A service that no gateway has served yet gets no objects.
    gets_objects = facts.plan.engine != UNKNOWN_ENGINE and not step.rolls_back
    objects, objects_change_in = render_orders(facts, orders) if gets_objects else ((), None)
    writes = list(frontend_writes(facts, orders.plan, objects)) if gets_objects else []
    of_adapters, deletion_in = remove_adapters(facts)
    if gets_objects:
        # A replica goes only once an earlier pass has recorded that.
        writes += [*remember_repair(facts, repair), *removals(judgment, stored_repair(facts)), *of_adapters]
    is_unrecorded = repair is not None and repair != stored_repair(facts)
    retry = FOREIGN_RETRY if error.reason in _NOT_WATCHED else None
    return Decision(
        dry_runs=[new for new in objects if needs_dry_run(new, facts.objects.get(new.ref))],
        writes=writes,
        held=held,
        outcome=frontend_outcome(facts, judgment, orders, writes),
        update=step,
        requeue_after=soonest(
            retry,
            objects_change_in,
            trial.requeue_after,
            deletion_in,
            examination_recheck(judgment),
            _NEXT_STEP if is_unrecorded else None,
        ),
    )


def _placed_plan(facts: Facts) -> ServicePlan:
    """Complete the intended plan with the nodes for its download, and with the size of whole devices."""
    plan = facts.plan
    return replace(
        plan,
        download_site=download_site(facts, plan, facts.cache.for_download),
        device_claim=plan.device_claim and replace(plan.device_claim, whole=facts.whole_devices),
    )


def _orders(
    facts: FrontendFacts,
    plan: P,
    trial: TrialOrders,
    *,
    held: bool,
    wants_standby: bool,
    repair: RepairStatus | None = None,
) -> Orders[P]:
    """Complete the choices with what the gateways are to believe of the engine and its variants."""
    engine = engine_for_gateways(facts, supervised=is_supervised(facts, wanted=wants_standby))
    table, variants = decide_variants(facts, engine)
    initial = engine_in_variables(facts, engine, held=held)
    plan = replace(plan, engine=engine, initial_engine=initial, variants=table)
    # A whole pass may yet be refused, so only the one after its success lets the engine start.
    barred = was_withdrawn(facts) if isinstance(facts, Facts) else bool(plan.withdrawn)
    return Orders(plan=plan, held=held, barred=barred, trial=trial, repair=repair, variants=variants)


def _check_cluster(facts: Facts) -> None:
    """Raises PlanError without KEDA, or if a name, a shared claim or the namespace is unfit."""
    plan, existing = facts.plan, facts.objects
    if not facts.keda_installed:
        raise KedaAbsent(ready=facts.backend.ready, runtime=plan.runtime.name)
    for ref in plan.wanted():
        check_ownership(existing.get(ref), facts.service, ref=ref)
    if (shared := plan.shared_claim) is not None:
        claim = existing.get(shared)
        check_shared_claim(claim, ref=shared, service=plan.names.service, owner=facts.claim_owner)
    # A supervised Pod that the namespace refuses might replace one that works.
    if problem := pod_security_problem(plan.names.namespace, facts.namespace_labels):
        raise PlanError(StepReason.STANDBY, f"{problem.field}: {problem.message}")


def _waits_for_weights(facts: FrontendFacts, backend: BackendState) -> bool:
    """Whether a replica would hold its accelerators while it waits for a download."""
    waits = mentions((backend.deployment or {}).get("spec"), names.CONTAINER_WAIT_FOR_PREWARM)
    job, last = job_state(facts.job), facts.status.prewarm
    cleaned_up = job is JobState.ABSENT and last is not None and last.state is PrewarmState.COMPLETE
    downloaded = job is JobState.COMPLETE or cleaned_up
    return not backend.serving and (job is JobState.RUNNING or (waits and not downloaded))
