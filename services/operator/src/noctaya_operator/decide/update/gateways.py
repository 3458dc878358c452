"""Decides what gateways believe of the engine while it changes.

A gateway Pod that is replaced keeps its waiting requests, but hears nothing more, and KEDA no longer asks it.
So an own gateway keeps its variables while requests wait for a download, and until a new revision has served.
Meanwhile it learns of the engine from an annotation.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.aliases import is_model_name
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.kube.objects import time_of
from noctaya_operator.kube.pods import active, is_ready, template_of
from noctaya_operator.plan.download import completion_time, failure_time
from noctaya_operator.plan.frontend import EngineInterface, FrontendPlan
from noctaya_operator.plan.refused import initial_engine
from noctaya_operator.plan.revision import Update, changing_names, stamp_of
from noctaya_operator.render.gateway import BEFORE_0_10, has_outdated_variables

WAKE_SECONDS: Final = 60.0
"""How long after a download KEDA may take to hear of the waiting requests, and to start a replica."""


def engine_for_gateways(facts: FrontendFacts, *, supervised: bool) -> EngineInterface:
    """Describe the engine of the revision that answers."""
    engine = _with_both_names(_answering(facts, facts.update), facts) if facts.update else facts.plan.engine
    return replace(engine, supervised=supervised)


def engine_in_variables(
    facts: FrontendFacts, engine: EngineInterface, *, held: bool
) -> EngineInterface | None:
    """Choose what an own gateway starts with, if it learns of `engine` from an annotation; else None."""
    if BEFORE_0_10.search(facts.plan.defaults.images.gateway):
        return facts.plan.initial_engine
    if not isinstance(facts, Facts):
        return facts.plan.initial_engine or engine  # a refused service keeps what its gateway has
    if not (held or _wake_seconds_left(facts) or _is_updating(facts.update)):
        return engine
    present = initial_engine(facts.names.service, template_of(facts.objects.get(facts.names.gateway)))
    # What a key opens is not the annotation's to say.
    opened = names.ENV_ALLOWED_ADMIN_PATHS
    return present if present and present.variables.get(opened) == engine.variables.get(opened) else engine


def variables_recheck(facts: Facts, plan: FrontendPlan) -> float | None:
    """Count the seconds until the variables that a download has held back may follow the engine."""
    return _wake_seconds_left(facts) if has_outdated_variables(plan) else None


def _wake_seconds_left(facts: Facts) -> float | None:
    ended = completion_time(facts.job) or time_of(failure_time(facts.job or {}))
    if ended is None:
        return None
    left = WAKE_SECONDS - (facts.now - ended).total_seconds()
    return left if left > 0 else None


def _is_updating(update: Update | None) -> bool:
    return update is not None and update.status.state not in {UpdateState.UNPROVEN, UpdateState.VERIFIED}


def _answering(facts: FrontendFacts, update: Update) -> EngineInterface:
    """Choose the planned engine, unless a replica of the last good revision answers until that is proven."""
    planned = facts.plan.engine
    if update.good is None or update.good_plan is None or update.runs_former:
        return planned
    ready = {stamp_of(pod) for pod in facts.engines if active(pod) and is_ready(pod)}
    if update.good.stamp not in ready:
        return planned
    former = update.good_plan.engine
    # An older gateway that found the new replica by itself would ask it for the former name.
    by_probe = planned.ready_by_probe and former.models[:1] == planned.models[:1]
    return replace(former, ready_by_probe=by_probe)


def _with_both_names(engine: EngineInterface, facts: FrontendFacts) -> EngineInterface:
    """Let clients use the main name of either revision, since they can't know which one will answer.

    The other revision's name is only borrowed, so it yields to a service or an alias of the LLMGateway.
    """
    others = sorted(changing_names(facts.update).difference(engine.models, facts.taken_names))
    # In an alias, a star would match the names of other models.
    return replace(engine, aliases=tuple(name for name in others if is_model_name(name) and "*" not in name))
