"""The first value of a pass: the revision that should run, and its plan."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Generic, TypeVar

from noctaya_operator.intent.choice import UpdateRefused
from noctaya_operator.intent.jobs import assign_jobs
from noctaya_operator.intent.move import Move, keys_of, next_move
from noctaya_operator.intent.planner import Planner
from noctaya_operator.intent.withdrawal import was_withdrawn, withdrawn_access
from noctaya_operator.kube.objects import Object, controlled_by
from noctaya_operator.plan.error import BeingRecreated, PlanError, StepFailed
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.refused import plan_refused
from noctaya_operator.plan.revision import Update
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.watched import Watched

P = TypeVar("P", bound=FrontendPlan)


@dataclass(frozen=True)
class Intent(Generic[P]):
    """What a pass works towards."""

    plan: P
    """Of the revision that should run, which under an update policy may not be the spec's."""
    update: Update | None
    """Both revisions; None without an update policy."""
    move: Move


def intend(watched: Watched, planner: Planner) -> Intent[ServicePlan]:
    """Choose the revision and plan it. Raises PlanError when its spec or its runtime can't work."""
    choice = planner.plan(watched)
    if isinstance(choice.plan, PlanError):
        raise UpdateRefused(choice.plan, choice.update) if choice.update else choice.plan
    plan, update = _at_mounted_copy(watched, choice.plan, choice.update)
    plan, update = assign_jobs(plan, update, watched.objects)
    return _in_cluster(watched, plan, update)


def _at_mounted_copy(
    watched: Watched, plan: ServicePlan, update: Update | None
) -> tuple[ServicePlan, Update | None]:
    """Give all revisions the same claim, so that a change of the claim is no update."""
    if watched.copies is None:
        return plan, update
    number = watched.copies.mounted
    if update is not None:
        update = replace(
            update,
            wanted_plan=update.wanted_plan and update.wanted_plan.at_copy(number),
            good_plan=update.good_plan and update.good_plan.at_copy(number),
            barred_plan=update.barred_plan and update.barred_plan.at_copy(number),
        )
    return plan.at_copy(number), update


def intend_frontend(
    watched: Watched, document: Object, planner: Planner, error: PlanError | StepFailed
) -> Intent[FrontendPlan]:
    """Plan only the frontend of a refused service. `document` is the one at its LLMGateway, or empty."""
    ours = {ref: obj for ref, obj in watched.objects.items() if controlled_by(obj, watched.service)}
    plan = plan_refused(watched.service, ours, document, defaults=planner.defaults, now=watched.now)
    # A good edit that only meets a passing error stops no engine.
    may_pass = isinstance(error, BeingRecreated) or (isinstance(error, StepFailed) and error.error.transient)
    if not may_pass or was_withdrawn(watched):
        plan = replace(plan, withdrawn=withdrawn_access(watched, planner.runtimes.all()))
    return _in_cluster(watched, plan, None)


def _in_cluster(watched: Watched, plan: P, update: Update | None) -> Intent[P]:
    """Add what the spec doesn't say: the namespace's limits, the keys in force, and which gateway serves."""
    templates = replace(plan.pod_templates, bounds=watched.bounds)
    plan = replace(plan, pod_templates=templates, keys=keys_of(watched, plan.service))
    move = next_move(watched, plan)
    return Intent(replace(plan, placement=move.placement), update, move)
