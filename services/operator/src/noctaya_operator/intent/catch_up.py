"""Brings an administrator's change of a runtime to a service whose own spec would never try it.

Such a spec is refused, or has failed on another runtime. The last good revision with today's runtime is then
tried like any other update, so a bad runtime is rolled back here too. Once it has served, it is the last good
revision, and the state is about the spec again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_update import UpdateState, UpdateStatus
from noctaya_core.update.access import NoWayBack

from noctaya_operator.intent.access import way_back
from noctaya_operator.intent.choice import Choice, choose
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.revision import Record, Update, inputs_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.watched import Watched


def caught_up(
    watched: Watched,
    of_spec: Choice,
    service: LLMService,
    *,
    runtimes: Sequence[InferenceRuntime],
    plan_former: Callable[[LLMService, InferenceRuntime, Record], ServicePlan],
) -> Choice:
    """Return the choice for the spec, or the one that tries a change of the runtime that it would miss."""
    stored = watched.status.update
    update = of_spec.update
    if update is None or update.good is None or stored is None:
        return of_spec
    try:
        plan = _plan_with_missed_change(update, update.good, service, runtimes, plan_former)
    except (NoWayBack, PlanError):
        return of_spec
    if plan is None:
        return of_spec

    # Any edit of the spec changes this hash, and so gets its own try first.
    inputs = inputs_of(plan.service, plan.runtime)
    revision = short_hash([inputs.revision, update.status.revision, update.status.attempt])
    has_begun = stored.revision == revision
    has_failed = update.wanted_plan is None or update.status.state is UpdateState.ROLLED_BACK
    if not (has_begun or has_failed):
        return of_spec
    choice = choose(
        watched, plan.service, plan, runtimes=[plan.runtime], plan_former=plan_former, revision=revision
    )
    return choice if has_begun else _still_degraded(choice, update.status, plan.runtime.name)


def _plan_with_missed_change(
    update: Update,
    good: Record,
    service: LLMService,
    runtimes: Sequence[InferenceRuntime],
    plan_former: Callable[[LLMService, InferenceRuntime, Record], ServicePlan],
) -> ServicePlan | None:
    """Plan the last good revision with today's runtime, if that differs. Raises NoWayBack or PlanError."""
    name = good.inputs.runtime_name
    if update.wanted_plan is not None and update.wanted.runtime_name == name:
        return None  # the spec's own try has the change
    runtime = next((each for each in runtimes if each.name == name), None)
    if runtime is None:
        return None
    patched = good.inputs.model_copy(update={"runtime": runtime.spec})
    former, todays = way_back(patched, update.wanted, service, runtime)
    if good.inputs.revision in {patched.revision, inputs_of(former, todays, patched.adapters).revision}:
        return None
    return plan_former(former, todays, good)


def _still_degraded(choice: Choice, failed: UpdateStatus, runtime: str) -> Choice:
    """Keep the spec's failure in the status."""
    if choice.update is None:
        return choice
    news = f"The previous revision gets the changes of the InferenceRuntime {runtime} first."
    fields = {
        "reason": StepReason.RUNTIME_RESOLUTION.value,
        "cause": f"{failed.cause or failed.message} {news}",
    }
    status = choice.update.status.model_copy(update=fields)
    return replace(choice, update=replace(choice.update, status=status))
